"""Rules and commands for ovn-northd: the handover of its lock, and the interval at which it probes its connections.

The lock is handed to an instance that lists every member.

The leader of sb grants the lock in the order of the requests. ``pause`` withdraws an instance's request, and ``resume``
repeats it, so the two commands move that instance to the end of the queue. The queue is rebuilt in an unpredictable
order whenever sb gets a new leader. An instance whose node stops responding keeps its place for up to 120 s.

The probe interval in NB_Global is authoritative. Kube-OVN copies OVN_NORTHD_PROBE_INTERVAL there only when the first
node starts without a leader (dist/images/start-db.sh), so the variable can differ from it.
"""

import re
from collections.abc import Collection

from harness.cluster import CENTRAL, ClusterView, Database, Pod, health, nb_leader
from harness.cluster.addresses import host_of

REQUEUE = ("pause", "resume")
"""The control commands that move an ovn-northd to the end of the lock's queue."""

STATUS_PREFIX = "Status: "

ACTIVE_STATUS = "Status: active"
"""The reply to the control command ``status`` from the instance that holds the lock."""

STATUS_COMMANDS = ("status", "nb-connection-status", "sb-connection-status")
"""The control commands that show whether an ovn-northd holds the lock, and whether it is connected to both leaders."""

CONNECTED = "connected"
NOT_CONNECTED = "not connected"
"""The reply to a connection query from an instance that is searching for a leader."""

DEFAULT_PROBE_INTERVAL_MS = 5000
"""The default of both ovn-northd and Kube-OVN's OVN_NORTHD_PROBE_INTERVAL."""

MIN_PROBE_INTERVAL_MS = 1000
"""The shortest probe interval that OVS uses. It rounds lower values up, except for 0, which disables the probe."""

_PROBE_INTERVAL_KEY = "northd_probe_interval"
PROBE_INTERVAL_OPTION = f"NB_Global . options:{_PROBE_INTERVAL_KEY}"

PROBE_INTERVAL_QUERY = f"ovn-nbctl --no-leader-only --timeout=5 --if-exists get {PROBE_INTERVAL_OPTION}"
"""The command that prints the interval in an ovn-central container. collect.sh runs the same command."""


def is_running(reply: str) -> bool:
    """Return whether ``reply`` to :data:`STATUS_COMMANDS` is from an instance that holds or awaits the lock."""
    return ACTIVE_STATUS in reply or "Status: standby" in reply


def build_northd_script(*commands: str) -> str:
    """Return a shell script that sends ``commands`` to the ovn-northd of a pod.

    Each command is sent even if the previous one failed, because a busy instance still runs a ``pause`` that timed out.
    """
    return "; ".join(f"ovn-appctl -T 5 -t ovn-northd {command}" for command in commands)


def is_handover_needed(view: ClusterView, stopping: Collection[str]) -> bool:
    """Return whether a node in ``stopping`` is a leader of a healthy cluster, while some pods lack the new node."""
    leaders = {pair[0] for database in Database if (pair := view.leader(database)) is not None}
    if leaders.isdisjoint(stopping) or not nb_leader.preferred_sb_leaders(view) or health.all_problems(view):
        return False
    complete, _ = partition_pods(view)
    return any(pod.node not in stopping for pod in complete)


def partition_pods(view: ClusterView, hosts: Collection[str] | None = None) -> tuple[list[Pod], list[Pod]]:
    """Return the members' pods whose NODE_IPS lists all ``hosts``, and those whose NODE_IPS does not.

    By default, ``hosts`` are the live members of nb.
    """
    live = health.live_hosts(view, Database.NB)
    required = live if hosts is None else frozenset(hosts)
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.address in live]
    listing = [pod for pod in pods if required.issubset(nb_leader.node_ips_of(pod))]
    return listing, [pod for pod in pods if pod not in listing]


def find_kicked_pods(view: ClusterView) -> list[Pod]:
    """Return the Ready pods that are not members of nb.

    The ovn-northd of a kicked member keeps the lock until its container exits. Pods that exec did not reach are left
    out, because each further exec would wait for its timeout.
    """
    members = health.member_hosts(view, Database.NB)
    return [pod for pod in _find_reachable_pods(view) if pod.address not in members]


def find_pods_of_failed_members(view: ClusterView) -> list[Pod]:
    """Return the Ready pods whose nb server is a member, but is not live.

    Such a server may have a full disk, or may be partitioned from the leader of nb. The pod's ovn-northd still keeps
    the lock, because that needs only a connection to the leader of sb.
    """
    failed = set(health.member_hosts(view, Database.NB)) - health.live_hosts(view, Database.NB)
    return [pod for pod in _find_reachable_pods(view) if pod.address in failed]


def _find_reachable_pods(view: ClusterView) -> list[Pod]:
    unreachable = {report.node for report in view.reports if report.has_exec_failed}
    return [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.ready and pod.node not in unreachable]


def find_suspect_hosts(view: ClusterView) -> frozenset[str]:
    """Return the hosts of the members and pods that may have stopped without closing their connections.

    A host is left out if its node responds and shows that the container has exited, as in every planned restart.
    """
    pods = view.pods_of(CENTRAL)
    hosts = {*health.member_hosts(view, Database.SB), *(pod.address for pod in pods if pod.address)}
    ready = {pod.address for pod in pods if pod.active and pod.ready}

    def may_still_run(host: str) -> bool:
        node = view.node_at(host)
        if host in ready or node is None or not node.ready:
            return True
        report = view.report(Database.SB, node.name)
        return report is not None and (report.query_failed or report.status is not None)

    return frozenset(filter(may_still_run, hosts - health.live_hosts(view, Database.SB)))


def find_unresponsive_hosts(view: ClusterView) -> frozenset[str]:
    """Return the suspect hosts from which the leader of sb has not received a recent message either.

    A failed query alone proves nothing, because ovn-northd keeps working on a node whose kubelet is down.
    """
    if (pair := view.leader(Database.SB)) is None:
        return frozenset()
    _, leader = pair
    heard = {host_of(entry.address) for entry in leader.servers if leader.has_heard_from(entry)}
    return find_suspect_hosts(view) - heard


def has_incomplete_pods(view: ClusterView) -> bool:
    """Return whether the NODE_IPS of some member's pod lacks a live member. Otherwise, any instance can be active."""
    _, incomplete = partition_pods(view)
    return bool(incomplete)


def parse_probe_interval(output: str) -> int | None:
    """Return the milliseconds from :data:`PROBE_INTERVAL_QUERY`, or None if it failed or the option is not set."""
    match = re.fullmatch(r'"?([0-9]{1,9})"?', output.strip())
    return int(match[1]) if match is not None else None


def get_probe_interval(view: ClusterView) -> int:
    """Return the interval in milliseconds that ovn-northd uses, or the default if it is unknown. 0 means no probe."""
    if view.northd_probe_ms is None:
        return DEFAULT_PROBE_INTERVAL_MS
    return max(view.northd_probe_ms, MIN_PROBE_INTERVAL_MS) if view.northd_probe_ms else 0


def build_probe_change(milliseconds: int | None) -> list[str]:
    """Return the command that sets the probe interval in an ovn-central container, or removes the option for None."""
    if milliseconds is None:
        change = f"remove NB_Global . options {_PROBE_INTERVAL_KEY}"
    else:
        change = f"set {PROBE_INTERVAL_OPTION}={milliseconds}"
    return f"ovn-nbctl --no-leader-only --timeout=5 {change}".split()
