"""Choose the nodes from whose copies the lost databases are rebuilt."""

from __future__ import annotations

from harness.cluster import DATABASES, ClusterView, Node
from harness.errors import BadInput
from harness.procedures.planning import lookup
from harness.procedures.recover_errors import (
    explain_uninspected_files,
    format_container_command,
    needs_access_error,
    recommend_apply,
)
from harness.procedures.recovery.facts import RecoveryFacts, format_request, is_uninspected
from harness.procedures.recovery.losses import DatabaseLoss
from harness.procedures.recovery.questions import copy_choice_error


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
