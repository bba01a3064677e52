"""Check that clients can connect to every member, on ports 6641 (nb) and 6642 (sb).

Raft uses other ports, so a member whose firewall blocks these looks healthy. Clients write only to a leader, so all
writes stop when that member wins an election.

This module selects the members to probe, and attributes the failed probes to the nodes whose firewall must change. All
advice names both the client ports and the Raft ports, because a firewall that blocks one of the four usually blocks the
others too.
"""

from collections.abc import Sequence
from typing import NamedTuple

from harness.cluster import DATABASES, ClusterView, Node, health
from harness.cluster.client_port_probes import PortProbe, PortState
from harness.util.phrases import join_names

_CLIENT_PORTS = [str(database.client_port) for database in DATABASES]
_RAFT_PORTS = [str(database.raft_port) for database in DATABASES]

ALL_PORTS = f"TCP ports {', '.join(_CLIENT_PORTS)}, {join_names(_RAFT_PORTS)}"
"""The ports on which the members connect to each other."""


def describe_rules(node: str) -> str:
    """Return the connections that the firewall of ``node`` must allow. Only members need the Raft ports."""
    return (
        f"TCP ports {join_names(_CLIENT_PORTS)} between {node} and all cluster nodes, "
        f"and ports {join_names(_RAFT_PORTS)} between it and the other members"
    )


MANUAL_CHECK = f"check that the firewalls allow {describe_rules('each member')}"
"""The advice if the probes could not run."""


class PortProblem(NamedTuple):
    """The blocked connections that are attributed to the member at ``host``, as a problem, its cause and its fix."""

    host: str
    seen: str
    why: str
    todo: str
    probes: tuple[PortProbe, ...]


def list_serving_members(view: ClusterView) -> list[Node]:
    """Return the nodes whose nb and sb servers are live. Other checks report the members that are down."""
    live = frozenset.intersection(*(health.live_hosts(view, database) for database in DATABASES))
    return [node for node in view.nodes if node.address in live and not health.is_terminating(view, node.address)]


def ignore_departing_member(probes: Sequence[PortProbe], address: str) -> list[PortProbe]:
    """Return ``probes`` without the failures that the removal of the member at ``address`` ends.

    If only one member remains, the departing member's pod is the only source of evidence about it.
    """
    remaining = {probe.target for probe in probes} - {address}
    ignored_source = address if len(remaining) > 1 else ""
    return [
        probe
        for probe in probes
        if probe.state is PortState.OPEN or (probe.target != address and probe.source != ignored_source)
    ]


def find_port_problems(view: ClusterView, probes: Sequence[PortProbe]) -> list[PortProblem]:
    """Return one problem for each member that blocked connections are attributed to.

    A firewall can block both directions, so one node can fail probes of every member. Failures are attributed first to
    the nodes that no pod reaches, then to the nodes that reach no other member, and otherwise to their target.
    """
    blocked = [probe for probe in probes if probe.state is PortState.BLOCKED]
    opened = [probe for probe in probes if probe.state is PortState.OPEN]
    reached = {(probe.target, probe.port) for probe in opened}
    reaching = {(probe.source, probe.port) for probe in opened}
    by_host: dict[str, list[PortProbe]] = {}
    for probe in blocked:
        is_target_reached = (probe.target, probe.port) in reached
        is_source_at_fault = (probe.source, probe.port) not in reached or (probe.source, probe.port) not in reaching
        host = probe.source if is_target_reached and is_source_at_fault else probe.target
        by_host.setdefault(host, []).append(probe)
    return [_describe(view, host, failures) for host, failures in by_host.items()]


def _describe(view: ClusterView, host: str, failures: Sequence[PortProbe]) -> PortProblem:
    name = view.name_at(host)
    numbers = sorted({probe.port for probe in failures})
    ports = f"{'ports' if len(numbers) > 1 else 'port'} {join_names(map(str, numbers))}"
    if incoming := [probe for probe in failures if probe.target == host]:
        sources = join_names(dict.fromkeys(view.name_at(probe.source) for probe in incoming))
        seen = f"clients on {sources} cannot connect to {ports} of {name} ({host}): {incoming[0].error}"
        why = "clients write only to a leader, so writes stop whenever this member is elected"
    else:
        targets = join_names(dict.fromkeys(view.name_at(probe.target) for probe in failures))
        seen = f"clients on {name} ({host}) cannot connect to {ports} of {targets}: {failures[0].error}"
        why = "ovn-northd and the start script on this node must reach the leaders"
    todo = f"in the firewall of {name}, allow {describe_rules('that node')}"
    return PortProblem(host, seen, why, todo, tuple(failures))


def describe_unchecked_ports(view: ClusterView, probes: Sequence[PortProbe]) -> str:
    """Describe the probes that could not run, or return "" if all of them have a result."""
    unknown = [probe for probe in probes if probe.state is PortState.UNKNOWN]
    if not unknown:
        return ""
    sources = join_names(dict.fromkeys(view.name_at(probe.source) for probe in unknown))
    return f"failed to check the members' client ports from the pod on {sources}: {unknown[0].error}"
