"""Build the printed commands for the rules about order. Those of the preconditions are in ``procedures/rules/``."""

from __future__ import annotations

from collections.abc import Sequence

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, nb_leader, northd_lock
from harness.cluster.transfer_risk import CHECKER_ROUND, can_transfer_stop_leader, is_release_known_to_be_affected
from harness.procedures.rules.printed import (
    EACH_POD,
    are_following,
    format_node_patterns,
    format_patterns,
    in_pods_on,
    list_running_pods,
    select_nodes,
    stop_unless,
    wait_until,
)
from harness.procedures.safety_rules import LEADERS_LISTED
from harness.procedures.steps import command_lines
from harness.util.quoting import word

_MAX_TRANSFERS = 16


def is_removed_by_leader(view: ClusterView, nodes: Sequence[str], database: Database, address: str) -> str:
    """Return a test that the leader is on one of ``nodes``, and has committed the removal of the server at ``address``.

    Until then, the leader's status has the address in the line ``Removing server``.
    """
    patterns = format_patterns(("Role: leader", f":[{address}]:", f":{address}:"))
    summary = f"{command_lines.query_status(view, EACH_POD, database)} | grep -oF {patterns} | tr -d '\\n'; echo"
    return f"{in_pods_on(view, nodes, summary)} | grep -cx 'Role: leader' | grep -qx 1"


def is_leader_elsewhere(view: ClusterView, nodes: Sequence[str], database: Database) -> str:
    """Return a test that a server outside ``nodes`` reports that it is the leader of ``database``."""
    pods = f"{list_running_pods(view)} | grep -vF {format_node_patterns(nodes)}"
    statuses = f"{pods} | while read -r p rest; do {command_lines.query_status(view, EACH_POD, database)}; done"
    return f"{statuses} | grep -c '^Role: leader' | grep -qx 1"


def move_leader_off(
    view: ClusterView, nodes: Sequence[str], database: Database, members: Sequence[str], outdated: Sequence[str] = ()
) -> str:
    """Return a command that transfers leadership until the leader of ``database`` is not on one of ``nodes``.

    The attempts are limited, because older OVS releases always choose the same successor. Two of the nodes can then
    pass the leadership back and forth. If a transfer cannot stop the leader, a failed request also ends the attempts,
    because a later transfer is safe.

    If a transfer can stop the leader, each attempt first waits for the pods on ``members``. Only one node then
    transfers, and the command waits for the leader checker. These releases choose a random successor, so they get more
    attempts. During the wait, ovn-northd's lock leaves the ``outdated`` nodes, whose pods may not list the successor.
    Only a leader on another node ends the attempts early. On a release that is known to be affected, the command fails
    if it finds no such leader, because leadership would then have to move while another member is down.
    """
    is_leader = f"{command_lines.query_status(view, EACH_POD, database)} | grep -q '^Role: leader'"
    if not can_transfer_stop_leader(view):
        transfers = in_pods_on(
            view, nodes, f"{is_leader} && {command_lines.transfer_leadership(view, EACH_POD, database)}"
        )
        return f"for try in 1 2 3 4; do {transfers} | grep . || break; sleep 2; done"
    wait = wait_until(are_following(view, members, DATABASES, is_ready=True))
    # Move both databases, because the other one would need an election if the container exited. If pods need the
    # leader of nb to start, nb moves alone (see harness.cluster.transfer_risk.select_databases).
    databases = (database,) if nb_leader.is_required_at_start(view) else DATABASES
    transfers = "; ".join(command_lines.transfer_leadership(view, EACH_POD, selected) for selected in databases)
    from_one_node = in_pods_on(view, nodes, f"{is_leader} || continue; {transfers}; break")
    pause = f"sleep {CHECKER_ROUND}"
    if outdated:
        script = word(northd_lock.build_northd_script(*northd_lock.REQUEUE))
        requeue = in_pods_on(view, outdated, command_lines.in_pod(view, EACH_POD, f"sh -c {script}"))
        pause = f"sleep 1; {requeue}; {pause}"
    has_moved = is_leader_elsewhere(view, nodes, database)
    loop = f"for try in $(seq {_MAX_TRANSFERS}); do {wait}; {has_moved} && break; {from_one_node}; {pause}; done"
    if not is_release_known_to_be_affected(view):
        # So many failed attempts indicate an OVS with a fixed successor, which only the unaffected releases ship.
        # A failure would stop their operators at every retry.
        return loop
    problem = (
        f"the leader of {database} may still be on {' or '.join(nodes)}, so the next restart could cost quorum -> "
        "fix any kubectl error above, check whether the other members lag behind, and run this command again"
    )
    return f"{loop}; {stop_unless(has_moved, LEADERS_LISTED, problem)}"


def wait_for_server_stop(view: ClusterView, node: str) -> str:
    """Return a command that waits up to a minute until the nb server in the terminating pod on ``node`` has stopped."""
    pods = f"kubectl get pod -n {word(view.namespace)} -l app={CENTRAL} -o wide | grep ' Terminating '"
    query = command_lines.query_status(view, EACH_POD, Database.NB)
    statuses = f"{pods} | {select_nodes([node])} | while read -r p rest; do {query}; done"
    return f"for try in $(seq 60); do {statuses} | grep ^Role: || break; sleep 1; done"
