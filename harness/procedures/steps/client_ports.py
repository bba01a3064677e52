"""Probe the client ports of the members through an executor."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from harness.cluster import ClusterView
from harness.cluster.client_ports.probes import PortProbe, PortState
from harness.cluster.client_ports.problems import list_serving_members
from harness.errors import WaitTimeout
from harness.executor import Executor

_RETRY_SECONDS = 60.0


def probe_members(executor: Executor, view: ClusterView, *, skipped_address: str = "") -> tuple[PortProbe, ...]:
    """Connect from the pod of each live member in ``view`` to the client ports of the others."""
    members = [node for node in list_serving_members(view) if node.address != skipped_address]
    if len(members) < 2:
        return ()
    probes = executor.probe_client_ports(members)
    if all(probe.state is not PortState.BLOCKED for probe in probes):
        return probes
    # A server that has stopped since the view was taken refuses connections too, which is not the firewall's fault.
    before, after = _identify_containers(view), _identify_containers(executor.view())
    unchanged = {address for address, container in before.items() if after.get(address) == container}
    return tuple(probe for probe in probes if {probe.source, probe.target} <= unchanged)


def probe_until_open(executor: Executor) -> tuple[PortProbe, ...]:
    """Repeat :func:`probe_members` for a while if a port is blocked, and return the last results.

    After a run, a server can be too busy to respond, because every restarted client downloads its database.
    """
    probes: tuple[PortProbe, ...] = ()

    def are_open() -> bool:
        nonlocal probes
        probes = probe_members(executor, executor.view())
        return all(probe.state is not PortState.BLOCKED for probe in probes)

    with suppress(WaitTimeout):
        executor.wait(are_open, _RETRY_SECONDS, "the members' client ports to accept connections")
    return probes


def add_port_probes(executor: Executor, view: ClusterView) -> ClusterView:
    """Return ``view`` with the results of :func:`probe_members`, which the diagnosis reports."""
    return replace(view, port_probes=probe_members(executor, view))


def _identify_containers(view: ClusterView) -> dict[str, tuple[str, int]]:
    """Map the address of each member that responds to the name and the restart count of its pod."""
    failed = {report.node for report in view.reports if report.status is None}
    pods = (view.central_pod(report.node) for report in view.reports if report.node not in failed)
    return {pod.address: (pod.name, pod.restarts) for pod in pods if pod is not None and pod.address is not None}
