"""The notes on the work that remains after a plan has replaced a database with older data."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import ClusterView, Fact
from harness.procedures import steps
from harness.procedures.notes.timing import NoteTiming, Task
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup

# The controller skips an object whose status is filled in (pkg/controller/vip.go and ovn_*.go). It rewrites the ACLs of
# a security group only if one is missing (security_group.go).
_UNREPAIRED_KINDS = (
    "re-create each Vip, OvnEip, OvnFip, OvnSnatRule, OvnDnatRule and SecurityGroup that is newer than the restored "
    "nb, or has changed since. kube-ovn-controller does not repair their rows, so newer VIPs and NAT rules are "
    "missing, and removed security group rules apply again"
)
_REMOTE_CONTROLLER = (
    "restart kube-ovn-controller in the cluster that uses this ovn-central, because it has no clients in this cluster "
    "(installMode=controlPlaneOnly)"
)


def describe_unrepaired_rows(view: ClusterView, plan: Plan) -> Iterator[Task]:
    """Yield the tasks that follow ``plan`` if it replaces nb."""
    if steps.RemoveOutdatedPorts() not in plan.steps:
        return
    if view.knows(Fact.CLIENTS) and not lookup.find_clients(view):
        yield Task(f"after the run, {_REMOTE_CONTROLLER}", NoteTiming.AFTER)
    yield Task(f"after the run, {_UNREPAIRED_KINDS}", NoteTiming.AFTER)
