"""Errors that explain why a recovery found no copy of a database, and which command to run next."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, Node
from harness.cluster.database_copy import LAST_COPY, Look, places
from harness.errors import BadInput
from harness.procedures.advice_tags import (
    Advice,
    InlineCommand,
    NeedsAccess,
    request_output,
)
from harness.procedures.planning import lookup
from harness.procedures.steps import Label, Scale, SetEnv
from harness.procedures.steps import command_lines as lines
from harness.util.quoting import clean, only_on, word
from harness.util.tagged_text import tag

LOOKS = "looks, and asks before it changes anything"
"""The text that follows a suggested ``apply`` command when reading the files requires a helper pod."""


def recommend_apply(command: str, *, before: str = "", after: str = "") -> str:
    """Return the advice to run ``ovnswap apply COMMAND``, which can read the database files in the cluster.

    ``before`` introduces the recommendation, and ``after`` offers alternatives.
    """
    recommendation = f"{before}ovnswap apply {command} {LOOKS}"
    return tag(recommendation + after, NeedsAccess(recommendation))


def no_copy(
    view: ClusterView, missing: Sequence[Database], gone: tuple[str, ...], look: Look, typed: str = "recover"
) -> BadInput:
    """Return the error for databases that have no known copy, with the most specific advice available.

    Args:
        missing: The databases without a copy.
        gone: The nodes or addresses that the operator declares permanently lost.
        typed: The verb and options of the command, for use in advice.
    """
    which = _and(missing)
    left = f"no copy of {which} is left on any node that can be reached"
    if kept := _put_back(view, look):
        return BadInput(left, todo=tag(kept, Advice.NO_COPY))
    here = [node for node in places(view) if node.ready]
    unseen = [node for node in here if not _is_known(look, node, missing)]
    if waiting := [node.name for node in unseen if not {node.name, node.address}.intersection(gone)]:
        return not_seen(view, missing, waiting, typed)
    if unseen:
        named = " ".join(f"--gone {name}" for name in gone if name in {n for o in unseen for n in (o.name, o.address)})
        seen = f"{named}: {_and(node.name for node in unseen)} can be reached, and nobody else has a copy of {which}"
        return BadInput(seen, why="--gone is for disks that are lost for good", todo=f"the same without {named}")
    # Find the unreachable members that are not declared lost. Use the address if no node has it.
    at = {host: view.node_at(host) for host in (*lookup.node_ips(view), *(one.address for one in places(view)))}
    down = {host: node.name if node is not None else host for host, node in at.items() if not (node and node.ready)}
    if away := [name for host, name in down.items() if not {host, name}.intersection(gone)]:
        lost = " ".join(f"--gone {name}" for name in away)
        todo = f"start {_and(away)}, and look again; where a disk is lost for good: ovnswap apply {typed} {lost}"
        return BadInput(left, why=f"{_and(away)} may have one", todo=todo)
    placed = [node for node in here if node in view.labelled()]
    backup = f"{_anew(view, missing, placed)}; then put a backup back: ovnswap plan restore FILE"
    for database in missing:
        if newest := next((copy for copy in view.backups if copy.database is database), None):
            backup += f"; the newest of {database} is {clean(newest.name)}, of {newest.written}"
    unread = [(node, database) for node in here for database in missing if _is_unread(view, node, database, look)]
    if not unread:
        former = "a node that was a member once may still have files, and --copy NODE looks there"
        return BadInput(left, why=former, todo=tag(f"begin with empty databases: {backup}", Advice.NO_COPY))
    asked = (in_container(view, node.name, f"ovsdb-tool db-cid /etc/ovn/{db.file}") for node, db in unread)
    todo = f"see what is wrong with them: {'; '.join(asked)}; if nothing mends them, begin without: {backup}"
    return BadInput(
        f"no copy of {which} could be read from {_and(f'{db.file} on {node.name}' for node, db in unread)}",
        why="the files are there: they are damaged, or their servers have never joined",
        todo=tag(todo, Advice.NO_COPY),
    )


def in_container(view: ClusterView, node: str, command: str) -> str:
    """Return a command or an instruction that runs ``command`` with ovn-central's tools and files on ``node``.

    The result is an instruction to use a separate container if the node has no ovn-central pod.
    """
    pod = view.central_pod(node)
    if pod is not None:
        return lines.in_pod(view, pod.name, command)
    return f"on {clean(node)}, in a container of the {CENTRAL} image that has the directory: {command}"


def _and(words: Iterable[object]) -> str:
    return " and ".join(map(str, words))


def _names(look: Look, node: Node) -> tuple[str, ...] | None:
    """Return the file names in the node's database directory, or None if it could not be inspected."""
    files = look(node.name)
    return files.names if files is not None else None


def _is_known(look: Look, node: Node, databases: Sequence[Database]) -> bool:
    files = look(node.name)
    return files is not None and all(files.is_known(database) for database in databases)


def not_seen(view: ClusterView, missing: Sequence[Database], nodes: Sequence[str], typed: str) -> BadInput:
    """Return an error that requests information about nodes with uninspected files and unresponsive servers."""
    pods = [pod for name in nodes if (pod := view.central_pod(name)) and pod.phase == "Running" and not pod.reason]
    if not (pods and missing and view.unknown):  # More command output can only be added to pasted input.
        return BadInput(
            f"nobody has looked at the databases' files on {_and(nodes)}",
            why="where ovn-central does not run, a look takes a pod there, and a plan makes none",
            todo=recommend_apply(typed),
        )
    asked = [
        f"until {lines.status(view, pod.name, database)}; do sleep 2; done" for database in missing for pod in pods
    ]
    was_asked = all(view.report(database, str(pod.node)) is not None for database in missing for pod in pods)
    request, command = request_output(", once they answer"), "; ".join(asked)
    todo = tag(f"{request}: {command}", InlineCommand(request, command))
    return BadInput(
        f"no status of {_and(missing)} from {' or '.join(str(pod.node) for pod in pods)}",
        why="it tells what the copy there has; without a majority the servers end and start again",
        todo=recommend_apply(typed, after=f"; or, without that access, {todo}") if was_asked else todo,
    )


def _is_unread(view: ClusterView, node: Node, database: Database, look: Look) -> bool:
    """Return whether the database file exists but could not be read, and no server on the node reports its status."""
    files = look(node.name)
    if files is None or database.file not in (files.names or ()) or node.name in dict(view.statuses(database)):
        return False
    return all(copy.name != database.file for copy in files.copies)


def _directory(view: ClusterView) -> str:
    return word(view.directory) if view.knows(Fact.DIRECTORY) else lines.placeholder("DIRECTORY")


def _put_back(view: ClusterView, look: Look) -> str:
    """Return instructions to restore copies saved by an earlier recovery or Kube-OVN's start script, or "" if none
    exist.
    """
    here, typed = _directory(view), []
    for node in places(view):
        names = sorted(_names(look, node) or ())
        for database in DATABASES:
            kinds = f"{database.file}{LAST_COPY}", f"{database.file}.backup-"
            kept = [name for name in names if name.startswith(kinds)]
            if kept and view.leader(database) is None:
                copied = f"{lines.set_aside(here, database)} && cp {here}/{word(kept[-1])} {here}/{database.file}"
                typed.append(f"on {clean(node.name)}: {only_on(node.address, copied)}")
    stop = Scale(CENTRAL, 0).commands(view)
    return f"one was set aside: {'; '.join([*stop, *typed])}; then the same again" if typed else ""


def _anew(view: ClusterView, missing: Sequence[Database], here: Sequence[Node]) -> str:
    """Return instructions that make Kube-OVN bootstrap empty databases, into which a backup can be restored.

    The instructions rename the old files, because Kube-OVN bootstraps on the first node in NODE_IPS only if it has no
    file.
    """
    if not here:
        label = Label(lines.placeholder("NODE"), *view.label).commands(view)[0]
        return f"{label} for each node that is to run {CENTRAL}, and the same again"
    aside = lines.set_aside(_directory(view), *missing)
    hosts = tuple(node.address for node in here)
    typed = [*Scale(CENTRAL, 0).commands(view), *(f"on {clean(n.name)}: {only_on(n.address, aside)}" for n in here)]
    typed += SetEnv("Deployment", CENTRAL, "NODE_IPS", hosts).commands(view)
    return "; ".join([*typed, *Scale(CENTRAL, len(hosts)).commands(view)])
