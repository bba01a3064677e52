"""Explain a membership change to the operator: the order of its steps, and what to do besides them.

The notes also describe the stalls and risks of leadership transfers, which one simulated run does not show.
"""

from collections.abc import Sequence

from harness.cluster import DATABASES, ClusterView, Node, health, nb_leader, placement
from harness.cluster.costs import cluster_costs
from harness.cluster.failed_queries import find_unqueried_voters
from harness.cluster.health import margin
from harness.cluster.kube_ovn_releases import rebuild_needs_quorum
from harness.cluster.running_releases import find_central_releases, find_deleting_release
from harness.cluster.sizes import database_sizes
from harness.cluster.transfer_risk import can_transfer_stop_leader
from harness.procedures.planning import lookup
from harness.procedures.planning.change import Change, is_alive
from harness.procedures.planning.order.model import CommandKind, contains, size
from harness.procedures.planning.order.to_steps import ChosenOrder, choose_order
from harness.procedures.steps import RollNextPod, Step
from harness.util.phrases import count_noun

_ADDITION = (
    "start the new node's pod, wait until it is a caught-up voter in both databases, then restart the other pods one "
    "at a time"
)
_LISTED_ADDITION = "restart the pods one at a time with the new node's address, let that node join"

_MAX_BACKOFF = 8
"""The seconds between the connection attempts of an ovn-northd that has backed off. Each attempt tries one address."""

KICK_FIRST_DRAWBACK = "Kicking the old node first would avoid that, but the cluster would tolerate fewer failures"


def explain_order(view: ClusterView, change: Change, best: ChosenOrder) -> str:
    """Explain the position of the join and the kicks in the plan."""
    explanation = _explain_positions(view, change, best)
    if (release := find_deleting_release(view)) and not best.lists_every_voter:
        explanation += f". NODE_IPS is not extended first, because the leader of {release} would delete its database"
    return explanation


def _explain_positions(view: ClusterView, change: Change, best: ChosenOrder) -> str:
    old, adds_node = change.old, change.new is not None
    addition = _LISTED_ADDITION if best.lists_every_voter else _ADDITION
    if old is None:
        return addition
    if not lookup.is_member(view, old):
        remaining_work = addition if adds_node else "run the remaining cleanup steps"
        return f"{old.name} is already removed from Raft: {remaining_work}"
    if not is_alive(view, old):
        reason = f"{old.name} is down in at least one database"
        if all(old.address in find_unqueried_voters(view, database) for database in DATABASES):
            reason = f"{old.name} cannot be queried (it still votes, but the plan does not rely on that)"
        if adds_node:
            return f"remove first, because {reason} and adding a member first would only raise the quorum"
        return f"kick first, because {reason} and its pod would block the rollout"
    if best.change.lists_first and best.lists_every_voter:
        kick = f"kick {old.name}, and then restart the pods without its address"
        summary = f"add first: {_LISTED_ADDITION}, {kick}" if adds_node else f"kick first: {kick}"
        return f"{summary}. Every running pod therefore always lists every voter"
    return _explain_order_for_live_member(old, best, adds_node=adds_node)


def _explain_order_for_live_member(old: Node, best: ChosenOrder, *, adds_node: bool) -> str:
    remaining = max(size(best.change.target_members), 1)  # Removing the only member is refused.
    tolerance_with_old = margin(remaining + 1, remaining + 1)
    tolerance_without_old = margin(remaining, remaining)
    does_old_node_help = tolerance_without_old < tolerance_with_old
    tolerated = f"{remaining + 1} servers tolerate {count_noun(tolerance_with_old, 'failure')}"
    rolled_after_kick = _list_nodes_rolled_after_kick(best)

    if any(contains(best.change.target_members, node) for node in rolled_after_kick):
        summary = f"add first, and kick {old.name} before the other pods restart" if adds_node else "kick first"
        if does_old_node_help:
            return f"{summary}. This is the safest order from the cluster's current state"
        return f"{summary}. Keeping the old member would only add restarts, because {tolerated} and so do {remaining}"

    first = "add" if adds_node else "update the addresses"
    when = "the other pods have restarted" if rolled_after_kick else f"the pod on {old.name} is deleted"
    explanation = f"{first} first, and kick after {when}. This keeps all voters during the restarts"
    if does_old_node_help:
        explanation += f" ({tolerated}, but {remaining} would tolerate {tolerance_without_old})"
    return explanation


def _list_nodes_rolled_after_kick(best: ChosenOrder) -> list[int]:
    """Return the nodes of the model whose pod is replaced after the last kick."""
    nodes: list[int] = []
    for step in best.order.steps:
        if step.command.verb is CommandKind.KICK_SB:
            nodes.clear()
        elif step.command.verb is CommandKind.ROLL:
            nodes.append(step.command.what)
    return nodes


def build_node_notes(view: ClusterView, change: Change) -> list[str]:
    """Return the notes for the operator about the old and the new node."""
    old, new, notes = change.old, change.new, []
    if old is not None and not lookup.has_node_object(view, old):
        notes.append(f"no Node has the address {old.address}. Clear that machine's database files before it reconnects")
    if new is not None:
        notes.append(f"stop any automation that kicks unknown servers; it would remove {new.name}")
    return notes


def compare_orders(view: ClusterView, change: Change) -> tuple[str, ...]:
    """Return a note with the cost of both orders, if the databases are large enough for the restarts to matter."""
    if (sizes := database_sizes(view)) is None:
        return ()
    default, fewest = (choose_order(view, change.after, fewest_restarts=choice) for choice in (False, True))
    restarts, fewest_restarts = default.order.cost.restarts, fewest.order.cost.restarts
    if restarts <= fewest_restarts:
        return ()
    seconds = cluster_costs(view).download * (sizes.nb + sizes.sb)
    note = (
        f"each restarted pod downloads {sizes}, which keeps the leaders busy for about {seconds:.0f} s. The default "
        f"order restarts {restarts} pods ({restarts * seconds:.0f} s). --fewest-restarts restarts {fewest_restarts} "
        f"({fewest_restarts * seconds:.0f} s), but is not safe to stop between the join and the last restart"
    )
    return (note,)


def warn_about_rebuilds(view: ClusterView, best: ChosenOrder) -> tuple[str, ...]:
    """Return a note if the change keeps the start script from rebuilding a damaged file, as it could before."""
    if not any(map(rebuild_needs_quorum, find_central_releases(view))):
        return ()
    can_rebuild = [best.change.can_members_rebuild(state) for state in best.states]
    if not can_rebuild[0] or all(can_rebuild):
        return ()
    when = "during parts of the change" if can_rebuild[-1] else "from the first restart on"
    return (f"{when}, Kube-OVN cannot rebuild a damaged file by itself. Such a member then needs ovnswap apply repair",)


def warn_about_small_cluster(view: ClusterView, *, members: int) -> tuple[str, ...]:
    if members >= 3:
        return ()
    remaining = "the remaining member" if members == 1 else f"the {members} remaining members"
    note = f"{remaining} cannot tolerate a failure. Add a node soon"
    if not placement.is_reserved(view.label[0]):  # A replacement would have to move the label.
        note += ", or keep 3 voters throughout by replacing this one instead: ovnswap plan replace NODE --with SPARE"
    return (note,)


def build_transfer_notes(view: ClusterView, steps: Sequence[Step]) -> tuple[str, ...]:
    """Return a note for each harm that the leadership transfers of ``steps`` can cause in some schedules."""
    rolls = [step for step in steps if isinstance(step, RollNextPod)]
    members = health.all_member_hosts(view)
    notes = []
    if voter_counts := [step.total for step in rolls if step.apart]:
        note = (
            f"sb can stall for about {_MAX_BACKOFF * len(members)} s in some runs, because no ovn-northd lists both "
            "the old and the new node while the pods restart"
        )
        # A rollback can need this order although the old node adds no fault tolerance, as with six voters.
        if any(health.margin(voters - 1, voters - 1) < health.margin(voters, voters) for voters in voter_counts):
            note += f". {KICK_FIRST_DRAWBACK}"
        notes.append(note)
    has_unlisted_member = any(step.newcomer for step in rolls) and any(step.leaver for step in rolls)
    needs_transfer = has_unlisted_member and nb_leader.is_required_at_start(view)
    if len(members) == 2 and needs_transfer and can_transfer_stop_leader(view):
        notes.append(
            "if the old node leads nb, it must transfer leadership before the new pod can start. Kube-OVN's leader "
            "checker may then restart it, and two members lose quorum until it is back. To avoid that, add the new "
            "node first, and then remove the old one"
        )
    return tuple(notes)
