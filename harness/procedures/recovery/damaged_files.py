"""Recover from damaged database files: choose what to salvage, and create an empty sb if no copy of it is intact.

ovn-northd and the ovn-controllers regenerate all of sb, so an empty sb loses no configuration. That is not true of nb.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, DatabaseCopy, Node, NodeFiles, health
from harness.cluster.database_copy import all_copies, candidate_nodes, describe_copies, rank_copies
from harness.cluster.file_states import FileState
from harness.cluster.preflight import WARN, Check
from harness.cluster.rejected_files import is_file_rejected
from harness.errors import BadInput
from harness.procedures import steps
from harness.procedures.diagnosis.base import Files
from harness.procedures.planning import lookup
from harness.procedures.recovery.missing_copies import (
    CopyProblem,
    format_node_script,
    is_searched_completely,
    quote_directory,
)
from harness.procedures.repair import build_node_ips_steps
from harness.procedures.steps import Step
from harness.procedures.steps.command_lines import with_private_files
from harness.util.quoting import clean, word

SB = Database.SB
EMPTY_SB = Check(
    "EMPTY-SB",
    WARN,
    "no node has an intact copy of sb, so the plan creates an empty sb",
    "ovn-northd fills it again from nb and assigns new tunnel keys, so pod traffic is interrupted until every node has "
    "claimed its ports again and replaced its flows",
)
EMPTY_SB_NOTE = f"the old sb files stay on their nodes as {SB.file}.aside-TIME"
_COUNT_RECORDS = (
    "/^record / { n++ } /^ index: / && $2 > last + 1 || /^ commit_index: / && $2 > last { n--; exit } "
    "/^ (prev_)?index: / { last = $2 } END { print n + 0 }"
)


def discount_damaged_copies(view: ClusterView, files: Files, chosen: str) -> dict[str, NodeFiles]:
    """Return ``files`` without the damaged copies of each database that needs a rebuild because of the damage.

    Neither Kube-OVN's start script nor the conversion accepts a damaged file. A file that only ends in zeros has all
    its records, and remains a copy. If enough intact copies remain, a damaged one is omitted only if the start script
    would not replace it.

    The readable records of a damaged file may include rows that no intact copy has. In that case, raise
    :class:`BadInput` with the command that salvages these records. Do not raise it if ``chosen``, the node given with
    ``--copy``, has an intact copy.
    """
    result = dict(files)
    for database in (database for database in DATABASES if view.leader(database) is None):
        for copy in _find_copies_to_discount(view, files, database, chosen):
            node_files = result[copy.node]
            result[copy.node] = replace(node_files, copies=tuple(c for c in node_files.copies if c.name != copy.name))
    return result


def _find_copies_to_discount(view: ClusterView, files: Files, database: Database, chosen: str) -> list[DatabaseCopy]:
    """Return the damaged copies of ``database`` from which no server will start."""
    copies = [copy for copy in all_copies(view, files) if copy.database is database and copy.members]
    damaged = [copy for copy in copies if _is_damaged(view, files, copy)]
    intact = [copy for copy in copies if copy not in damaged]
    rejected = {node for node in files if is_file_rejected(view, files[node], database, node)}
    accepted = [copy for copy in intact if copy.node not in rejected]
    if any(_has_quorum(copy, accepted) for copy in damaged if not copy.is_kept):
        return [copy for copy in damaged if copy.node in rejected and not copy.is_kept]
    if all(copy.node != chosen for copy in intact):
        _require_salvage(view, database, damaged, intact)
    return damaged


def _require_salvage(
    view: ClusterView, database: Database, damaged: list[DatabaseCopy], intact: list[DatabaseCopy]
) -> None:
    """Raise :class:`BadInput` if a damaged copy has readable records that no intact copy has."""
    if database is SB and not intact:
        return  # The recovery creates an empty sb instead.
    candidates = [copy for copy in damaged if not copy.is_kept]
    if not candidates and not intact:
        candidates = damaged
    ahead = [
        copy
        for copy in candidates
        if not any(other.cluster_id == copy.cluster_id and other.covers(copy) for other in intact)
    ]
    if ahead:
        raise _explain_salvage(view, rank_copies(ahead)[0], intact)


def _is_damaged(view: ClusterView, files: Files, copy: DatabaseCopy) -> bool:
    """Check whether ovsdb-tool rejected the file of ``copy``, and no server has managed to start from it."""
    problems = files[copy.node].problems if copy.node in files else ()
    is_running = not copy.is_kept and copy.node in dict(view.statuses(copy.database))
    damaged = {problem.name for problem in problems if problem.state is FileState.DAMAGED and not problem.is_zero_tail}
    return not is_running and copy.name in damaged


def _has_quorum(copy: DatabaseCopy, intact: Iterable[DatabaseCopy]) -> bool:
    """Check whether a majority of the members of ``copy`` can start from intact files."""
    servers = {other.server_id for other in intact if other.cluster_id == copy.cluster_id and not other.is_kept}
    return len(servers.intersection(dict(copy.members))) >= health.majority(len(copy.members))


def _explain_salvage(view: ClusterView, best: DatabaseCopy, intact: Sequence[DatabaseCopy]) -> BadInput:
    """Return an error whose suggested command copies the readable records of the damaged copy ``best`` to a new file.

    The command counts the records that ``ovsdb-tool show-log`` can read before it reaches the damage or a gap in the
    log. Each record takes two lines in the file, so for N readable records, the command copies the first 2 * N lines.
    """
    name, node = word(best.name), clean(best.node)
    records = f"$(ovsdb-tool show-log {name} 2>/dev/null | awk '{_COUNT_RECORDS}')"
    copy = with_private_files(f"head -n $((2 * {records})) {name} >{best.database.file}.aside-intact")
    command = f"cd {quote_directory(view)} && {copy}"
    instructions = [f"on {node}, in a container of the {CENTRAL} image with the database directory mounted: {command}"]
    if view.from_input:
        instructions.append(f"add the new output to the input: {format_node_script(view, [best.node])}")
    instructions.append("ovnswap plan recover")
    other = f" (to use the older, intact copy instead, pass --copy {word(intact[0].node)})" if intact else ""
    listed = "; ".join(f"({number}) {text}" for number, text in enumerate(instructions, 1))
    return BadInput(
        f"the most recent copy of {best.database}, {clean(best.name)} on {node}, is damaged",
        why=f"only the records before the damage are readable; {describe_copies([best])}",
        todo=f"save its readable records and rebuild {best.database} from them{other}: {listed}",
        kind=CopyProblem.NONE_LEFT,
    )


def find_unsearched_nodes(view: ClusterView, files: Files, lost_nodes: Sequence[str]) -> list[str]:
    """Return the nodes and addresses that may still have a copy of sb, except for those declared permanently lost."""
    names = [host for host in lookup.read_node_ips(view) if view.node_at(host) is None and host not in lost_nodes]
    if len(names) == len(lookup.read_node_ips(view)):
        names = []  # All addresses have changed, so the candidate nodes below are the same machines.
    for node in candidate_nodes(view):
        node_files = files.get(node.name)
        is_searched = (
            node_files is not None
            and is_searched_completely(node_files, SB)
            and all(p.state is FileState.DAMAGED for p in node_files.problems if p.name.startswith(SB.file))
        )
        if not is_searched and (node.ready or {node.name, node.address}.isdisjoint(lost_nodes)):
            names.append(node.name)
    return names


def list_members(view: ClusterView, first: Node) -> list[Node]:
    """Return ``first``, followed by the other Ready nodes that are listed or labeled for ovn-central."""
    hosts = [first.address, *lookup.read_node_ips(view), *(node.address for node in view.labelled())]
    return [node for host in dict.fromkeys(hosts) if (node := view.node_at(host)) is not None and node.ready]


def set_sb_aside(view: ClusterView, members: Sequence[Node]) -> list[Step]:
    """Return the steps that rename the sb files on all ``members``, of which the first will create the new sb."""
    return [
        steps.SetOldAside(SB, node.name, node.address, view.directory, bootstraps=node is members[0])
        for node in members
    ]


def build_bootstrap_steps(view: ClusterView, members: Sequence[Node], lost_nodes: tuple[str, ...]) -> list[Step]:
    """Return the steps that create an empty sb on the first of ``members``, without changing any nb file.

    Kube-OVN's start script creates a cluster only on the first node in NODE_IPS, and only if it finds no nb leader.
    That node must therefore start alone.
    """
    first = members[0]
    return [
        steps.StopCentral((SB.value,), lost_nodes),
        *(steps.Unlabel(node.name, view.label[0]) for node in view.labelled() if node.name != first.name),
        *build_node_ips_steps(view, tuple(node.address for node in members)),
        *set_sb_aside(view, members),
        steps.Label(first.name, *view.label),
        steps.Scale(CENTRAL, 1),
        steps.AwaitBootstrap(SB, first.name, first.address),
    ]


def build_join_steps(view: ClusterView, members: Sequence[Node], down: tuple[str, ...]) -> list[Step]:
    """Return the steps that start the other ``members`` together, because nb needs a quorum of them."""
    return [
        *(steps.Label(node.name, *view.label) for node in members[1:]),
        steps.Scale(CENTRAL, len(members)),
        *(steps.AwaitVoter(node.name, node.address, down) for node in members),
        steps.ResetAgents(),
    ]
