"""RESUME-UPDATED: resume the rollout only after every pod is updated.

A resumed rollout replaces the outdated pods as fast as they become Ready, without checking Raft.
"""

from collections.abc import Sequence
from typing import Protocol

from harness.cluster import (
    CENTRAL,
    ClusterView,
    rollout_order,
)
from harness.procedures.rules.base import WITHHELD_BY_GUIDE, Precondition, Problem
from harness.procedures.rules.printed import (
    NODE_IPS_PATH,
    RuleCheck,
    describe_check,
    read_node_ips,
    wait_until,
)
from harness.util.quoting import word

RULE = Precondition(
    "RESUME-UPDATED",
    "The rollout is resumed permanently only if no outdated pod is running.",
    apply="Stops if a scheduled pod uses an old template.",
    guide=WITHHELD_BY_GUIDE,
    script="Stops unless the Deployment counts every scheduled pod as updated.",
    commands="Wait until the Deployment counts every running pod as updated.",
    script_functions=("require_updated", "uncounted_pods"),
)


class _ResumeStep(Protocol):
    workload: str


@RULE.guard
def before_resuming(step: _ResumeStep, view: ClusterView) -> Problem | None:
    """Check that no scheduled pod is outdated. An unscheduled pod has no server to restart."""
    workload = view.workload(step.workload)
    if workload is None:
        return None
    names = [pod.name for pod in rollout_order.outdated_pods(view, workload) if pod.node]
    if not names:
        return None
    return Problem(
        f"some pods still use the old template: {', '.join(names)}",
        why="resuming would restart them without Raft health checks",
    )


def are_pods_updated(view: ClusterView) -> str:
    """Return a test that every running pod has the Deployment's template, unless it is terminating.

    The Deployment's status covers the whole template. NODE_IPS is compared too, because the status can lag behind.
    """
    row = f'{{range .items[*]}}{{.metadata.deletionTimestamp}}={{{NODE_IPS_PATH}}}{{"\\n"}}{{end}}'
    where = f"-n {word(view.namespace)} -l app={CENTRAL} --field-selector status.phase=Running"
    outdated = f'echo "$rows" | grep ^= | grep -vFx "=$({read_node_ips(view)})"'
    updated = f"kubectl get deployment {CENTRAL} -n {word(view.namespace)} -o 'jsonpath={{.status.updatedReplicas}}'"
    are_counted = f'[ "$(echo "$rows" | grep -c ^=)" -le "0$({updated})" ]'
    return f"rows=$(kubectl get pod {where} -o 'jsonpath={row}') && ! {outdated} && {are_counted}"


def print_check(view: ClusterView, commands: Sequence[str]) -> RuleCheck:
    """Return the wait and then ``commands``. Use one line, because lint would not notice a removed separate wait."""
    line = " && ".join((wait_until(are_pods_updated(view)), *commands))
    return describe_check(RULE, line, "wait until no running pod is outdated, then resume")
