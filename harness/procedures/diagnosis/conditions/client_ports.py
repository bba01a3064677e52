"""Conditions for members to which clients cannot connect, although Raft is healthy."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import ClusterView
from harness.cluster.client_ports import problems
from harness.cluster.client_ports.probes import PortState
from harness.cluster.preflight import Advice, Check
from harness.procedures.diagnosis.base import Files, Observation, condition


@condition("client-port-blocked")
def detect_blocked_port(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each member whose client ports are blocked. The finding does not block the removal of that member."""
    for problem in problems.find_port_problems(view, view.port_probes):
        evidence = tuple(
            f"from {view.name_at(probe.source)} to {probe.target} port {probe.port}: {probe.error}"
            for probe in problem.probes
        )
        todo = f"{problem.todo}, then {'run collect.sh' if view.from_input else 'check the status'} again"
        yield Observation(
            problem.seen, problem.why, todo, evidence=evidence, hosts=(problem.host,), advice=Advice.OPEN_PORTS
        )


@condition("client-ports-not-checked", blocks_plans=False)
def detect_unchecked_ports(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn if a connection attempt could not be made."""
    if seen := problems.describe_unchecked_ports(view, view.port_probes):
        why = "if a firewall blocks these ports, writes stop whenever that member is elected"
        unknown = (probe for probe in view.port_probes if probe.state is PortState.UNKNOWN)
        evidence = dict.fromkeys(f"port check from {view.name_at(probe.source)}: {probe.error}" for probe in unknown)
        yield Observation(seen, why, problems.MANUAL_CHECK, evidence=tuple(evidence))
