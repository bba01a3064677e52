"""Test before the first change that a real cluster allows the execs and helper pods that a plan needs.

A helper pod is a temporary pod that mounts a node's database directory. Checking RBAC permissions is not enough,
because admission policies, quotas or an unreachable kubelet can still block the plan.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.database_copy import FileInspector
from harness.cluster.kube_objects import is_container_running
from harness.cluster.preflight import OK, REFUSED, Check
from harness.cluster.view import OVS_POD_SELECTOR
from harness.errors import Refused, StepFailed
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.rules.queries import is_node_ready
from harness.procedures.steps.documented import CheckDirectory, RemoveDirectory

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

HELPER_POD, EXEC = "HELPER-POD", "EXEC"
MAX_EXEC_ATTEMPTS = 3
EXEC_TIMEOUT = 20.0
_FILE_STEPS = (steps.ClearFiles, steps.SetAside, steps.CheckCopy, steps.FoundCluster, RemoveDirectory, CheckDirectory)
_ALLOW_EXEC = "allow pods/exec for these pods (admission policies, proxies), then rerun the command"


def stops_central(plan: Plan) -> bool:
    """Check whether ``plan`` scales ovn-central to zero, after which a failure leaves no database running."""
    return any(isinstance(step, steps.StopCentral) for step in plan.steps)


def helper_nodes(plan: Plan, view: ClusterView, inspect_files: FileInspector) -> list[str]:
    """Return the Ready nodes on which ``plan`` needs a helper pod."""
    nodes = []
    for step in plan.steps:
        if not isinstance(step, _FILE_STEPS) or not is_node_ready(view, step.node):
            continue
        files = inspect_files(step.node) if isinstance(step, steps.ClearFiles | CheckDirectory) else None
        if files is None or files.names is None or files.databases:
            nodes.append(step.node)
    return list(dict.fromkeys(nodes))


def check_capabilities(
    executor: KubernetesExecutor, plan: Plan, view: ClusterView, inspect_files: FileInspector
) -> list[Check]:
    """Test exec in the pods that ``plan`` uses, and submit its helper pods as dry runs. Return the check results."""
    checks = [_check_exec(executor, f"app={CENTRAL}", executor.installation.container, view)]
    if any(isinstance(step, steps.ResetAgents) for step in plan.steps):
        from harness.executors.kube.executor import OVS_CONTAINER

        checks.append(_check_exec(executor, OVS_POD_SELECTOR, OVS_CONTAINER, view))
    for node in helper_nodes(plan, view, inspect_files):
        try:
            executor.directories.dry_run_pod(node)
        except StepFailed as error:
            checks.append(Check(HELPER_POD, REFUSED, error.seen, error.why, error.todo))
        else:
            checks.append(Check(HELPER_POD, OK, f"the API server accepts the helper pod for {node}"))
    return [check for check in checks if check is not None]


def _check_exec(executor: KubernetesExecutor, selector: str, container: str, view: ClusterView) -> Check | None:
    """Run ``true`` in the selected pods until it works in one. Return None if no such container is running."""
    from harness.executors.kube import pod_exec

    namespace, errors = executor.installation.namespace, list[str]()
    for pod in executor.objects.list("Pod", namespace, selector):
        if (
            len(errors) < MAX_EXEC_ATTEMPTS
            and is_container_running(pod, container)
            and is_node_ready(view, pod["spec"].get("nodeName", ""))
        ):
            name = pod["metadata"]["name"]
            result = pod_exec.run(
                executor.api, pod_exec.ContainerRef(namespace, name, container), ["true"], EXEC_TIMEOUT
            )
            if result.ok:
                return Check(EXEC, OK, f"exec works in {name}")
            if result.has_exec_failed:
                errors.append(f"exec failed in {name}: {result.text}")
    return Check(EXEC, REFUSED, errors[0], "the plan runs commands in these pods", _ALLOW_EXEC) if errors else None


@contextmanager
def helper_pods(
    executor: KubernetesExecutor, plan: Plan, nodes: list[str], notify: Callable[[str], None]
) -> Iterator[None]:
    """Start a helper pod on each of ``nodes`` and try exec in it. A dry run cannot prove that either works.

    If the plan stops ovn-central, the pods keep running until the block ends. Raises :class:`Refused` on a failure,
    unless the departing node is merely unhealthy, which may be the reason for its removal.
    """
    departing = plan.old.node if plan.old is not None and not stops_central(plan) else None
    with ExitStack() as pods:
        for node in nodes:
            try:
                result = pods.enter_context(executor.directories.reserve_pod(node))
            except StepFailed as error:
                if node != departing:
                    raise Refused(error.seen, why=error.why, todo=error.todo) from None
                notify(f"warning: {error.seen}; clearing the files on {node} may fail")
                continue
            problem = f"exec failed in the helper pod on {node}: {result.text}"
            if not result.ok and not (node == departing and result.is_outcome_unknown):
                raise Refused(problem, why="the plan needs it to reach the database files", todo=_ALLOW_EXEC)
            if not result.ok:
                notify(f"warning: {problem}; clearing the files on {node} may fail")
        if not stops_central(plan):
            pods.close()
        yield
