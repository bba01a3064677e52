"""Find the Kubernetes, Kube-OVN and OVS releases that a command's stored input records."""

from __future__ import annotations

from harness import tape
from harness.cluster import Versions
from harness.procedures.plan import Plan, parse_versions
from harness.runbooks.formats.exported_plans import read_export_releases


def find_recorded_releases(plan: Plan | None, runbook: bytes, schedule: str | None) -> Versions | None:
    """Return the releases of a schedule, or else those of a saved plan or an exported runbook, or else None.

    The schedule takes precedence, because it reproduces its run only on the releases of that run.
    """
    planned = plan.lab if plan is not None else read_export_releases(runbook)
    if not schedule:
        return planned
    releases = tape.parse(schedule, plan_releases=tuple(planned.options().values()) if planned else ()).releases
    if not releases:
        return planned
    kubernetes, kube_ovn, ovs = releases
    return parse_versions({"kubernetes": kubernetes, "kubeOvn": kube_ovn, "ovs": ovs})
