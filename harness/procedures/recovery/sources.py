"""Choose the nodes from whose copies the lost databases are rebuilt, and the order in which those nodes start.

If nb and sb are rebuilt on different nodes, one node has only the rebuilt nb file (the nb node), and another has only
the rebuilt sb file (the sb node). Each must get its missing database by joining the other node's Raft cluster. However,
Kube-OVN's start script bootstraps a missing database as a new, empty cluster if it runs on the first node of NODE_IPS
and finds no nb leader. The plan uses this order so that the two conditions never hold together:

1. List the sb node first in NODE_IPS.
2. Start the nb node. It is not first in NODE_IPS, so it tries to join sb instead of bootstrapping it.
3. Start the sb node once nb has a leader. Its start script finds that leader, so it joins nb.
"""

from collections.abc import Iterable, Sequence

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Node
from harness.errors import BadInput
from harness.procedures import steps
from harness.procedures.planning import lookup
from harness.procedures.recovery.facts import RecoveryFacts, copy_choice_error, format_request, is_uninspected
from harness.procedures.recovery.losses import DatabaseLoss
from harness.procedures.recovery.missing_copies import (
    explain_uninspected_files,
    format_container_command,
    needs_access_error,
    recommend_apply,
)
from harness.procedures.steps import Step


def choose_sources(facts: RecoveryFacts, losses: list[DatabaseLoss]) -> tuple[Node, Node | None]:
    """Return the source node, and the node to rebuild sb from if the source node provides only nb."""
    separate = _choose_separate_sources(facts, losses)
    return separate or (choose_source_node(facts, losses), None)


def _choose_separate_sources(facts: RecoveryFacts, losses: list[DatabaseLoss]) -> tuple[Node, Node] | None:
    """Return the source nodes of nb and sb if both must be rebuilt and the preferred node has only one of them.

    The preferred node is the one that ``--copy`` names, or else a node with the most recent copy of nb. Return None if
    one node is enough, or if the most recent copy cannot be determined.
    """
    view, copy = facts.view, facts.choice.node
    if len(losses) < len(DATABASES) or not all(loss.is_lost or len(loss.best.members) == 1 for loss in losses):
        return None
    nb, sb = ([c.node for c in loss.copies if all(map(c.covers, loss.copies))] for loss in losses)
    holds_nb, holds_sb = ({candidate.node for candidate in loss.copies} for loss in losses)
    if copy in holds_nb:
        nb = [copy]
    elif copy in holds_sb:
        sb = [copy]
    elif copy:
        return None
    if not (nb and sb) or (copy not in holds_sb - holds_nb and holds_sb.intersection(nb)):
        return None
    if uninspected := [node for node in (nb[0], sb[0]) if is_uninspected(facts.files, node)]:
        # The node may have the other database too, so no choice of a copy could be accepted yet.
        raise explain_uninspected_files(view, (), uninspected, format_request(facts.gone))
    return lookup.find_node(view, nb[0]), lookup.find_node(view, sb[0])


def choose_source_node(facts: RecoveryFacts, losses: list[DatabaseLoss]) -> Node:
    """Return the node to rebuild all lost databases from. Raise :class:`BadInput` if no single node qualifies."""
    if facts.choice.node:
        return _require_copies_on_chosen_node(facts, losses)
    for candidate in losses[0].copies:
        rivals = [(loss, loss.find_copy_on(candidate.node)) for loss in losses]
        if all(own is not None and all(map(own.covers, loss.copies)) for loss, own in rivals):
            return lookup.find_node(facts.view, candidate.node)
    for loss in losses:
        if not any(all(map(candidate.covers, loss.copies)) for candidate in loss.copies):
            raise report_unknown_terms(facts.view, loss, format_request(facts.gone))
    names = "; ".join(f"{loss.database}: {loss.best.node}" for loss in losses)
    todo = f"choose one node and accept its older copy of the other database, for example: --copy {losses[0].best.node}"
    raise copy_choice_error("no single node has the most recent copy of both databases", reason=names, remediation=todo)


def _require_copies_on_chosen_node(facts: RecoveryFacts, losses: list[DatabaseLoss]) -> Node:
    """Return the node that ``--copy`` names. Raise :class:`BadInput` if it lacks a copy of a lost database."""
    node = lookup.find_node(facts.view, facts.choice.node)
    lacking = [loss for loss in losses if loss.find_copy_on(node.name) is None]
    if not lacking:
        return node
    names, option = " and ".join(str(loss.database) for loss in lacking), f"--copy {lacking[0].best.node}"
    if len(lacking) == len(losses):
        todo = f"use {option}"
    else:
        # Include the file name, because the node name alone would discard the copy of the other database.
        todo = f"recover {names} first: ovnswap plan {format_request(facts.gone)} {option}/{lacking[0].database.file}"
    raise copy_choice_error(f"{facts.choice.node} has no copy of {names}", remediation=todo)


def report_unknown_terms(view: ClusterView, loss: DatabaseLoss, arguments: str) -> BadInput:
    """Return an error for an undetermined best copy, with the commands that show each copy's last term and index."""
    rivals = [copy for copy in loss.copies if not loss.best.covers(copy) or not copy.covers(loss.best)]
    names = " or ".join(copy.node for copy in rivals)
    command = f"ovsdb-tool show-log /etc/ovn/{loss.database.file} | grep -B1 -E '^ (index|prev_term)' | tail -n 2"
    lines = [format_container_command(view, copy.node, command) for copy in rivals]
    alternative = (
        "; without cluster access, compare the copies with the following commands. The highest term wins, then the "
        "highest index. "
    )
    alternative += f"Pass that node as --copy NODE: {'; '.join(lines)}"
    return needs_access_error(
        f"{loss.database}: cannot determine whether {names} has the most recent copy",
        why="cluster/status does not show the term of the last entry, and a longer log from an older term can lack "
        "newer writes",
        recommendation=recommend_apply(arguments),
        alternative=alternative,
    )


def order_members(nb_source: Node, sb_source: Node, others: Iterable[Node]) -> list[Node]:
    """Return the members in the order of NODE_IPS: the node with sb, the node with nb, and then the remaining nodes."""
    return [sb_source, nb_source, *(node for node in others if node not in (nb_source, sb_source))]


def build_start_steps(view: ClusterView, members: Sequence[Node]) -> list[Step]:
    """Return the steps that start ``members``, which :func:`order_members` has sorted, while none of them runs."""
    start: list[Step] = [steps.Label(members[1].name, *view.label), steps.Scale(CENTRAL, 1)]
    start += build_sb_start_steps(view, members)
    for replicas, node in enumerate(members[2:], start=3):
        start += [steps.Label(node.name, *view.label), steps.Scale(CENTRAL, replicas)]
        start.append(steps.AwaitVoter(node.name, node.address))
    return start


def build_sb_start_steps(view: ClusterView, members: Sequence[Node]) -> list[Step]:
    """Return the steps that start the node with sb as soon as nb has a leader, and wait until both nodes are voters."""
    sb_source, nb_source = members[:2]
    return [
        steps.AwaitLeader(Database.NB, nb_source.name, nb_source.address),
        steps.Label(sb_source.name, *view.label),
        steps.Scale(CENTRAL, 2),
        *(steps.AwaitVoter(node.name, node.address) for node in (sb_source, nb_source)),
    ]


def describe_start_order(nb_source: Node, sb_source: Node) -> str:
    """Return a note for operators who run the plan manually or step by step."""
    return (
        f"start {sb_source.name} as soon as nb has a leader. Until then, the pod on {nb_source.name} lacks sb and "
        f"restarts repeatedly. If {sb_source.name} starts while nb is down, it creates a second, empty nb"
    )
