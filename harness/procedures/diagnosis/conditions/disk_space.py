"""Conditions for the safety rule DISK-SPACE."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, health
from harness.cluster.logs.acceptance import LOW_DISK_SPACE
from harness.cluster.preflight import REFUSED, WARN, Check
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.rules import disk_space


@condition(LOW_DISK_SPACE)
def detect_low_space(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each member with too little disk space. The finding does not block the removal of that member."""
    # The remaining steps of a change may be safe, such as the second kick. The guards stop those that are not.
    verdict = WARN if _is_change_incomplete(view) else REFUSED
    members = health.all_member_hosts(view)
    for node in view.nodes:
        if node.address in members and (problem := disk_space.check_node(view, node.name)):
            evidence = tuple(
                f"df on {node.name}: {report.free_bytes} bytes available for {report.database}"
                for report in view.reports
                if report.node == node.name and report.free_bytes is not None
            )
            check = Observation(problem.seen, problem.why, problem.todo, evidence=evidence, hosts=(node.address,))
            yield replace(check, verdict=verdict)


def _is_change_incomplete(view: ClusterView) -> bool:
    central = view.workload(CENTRAL)
    if view.has_final_steps or view.unfinished_run is not None or (central is not None and central.paused):
        return True
    return any(set(health.member_hosts(view, database)) != set(view.node_ips) for database in DATABASES)


@condition("disk-space-not-checked", blocks_plans=False)
def detect_unchecked_space(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn if df has failed in a member's pod."""
    if nodes := dict.fromkeys(report.node for report in view.reports if report.has_df_failed):
        yield Observation(
            f"failed to check the free disk space on {', '.join(nodes)}",
            "a member with a full disk looks healthy until the next write",
            f"run df on {view.directory} on each such node",
            evidence=tuple(f"df on {node}: no result" for node in nodes),
        )
