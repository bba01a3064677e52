"""The default installation for the tests on the kind cluster, and a check that its rollouts have finished."""

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.executors.kind.executor import KindExecutor

SPEC = ClusterSpec(members=3, spares=1, versions=V1_17_6)


def is_settled(lab: KindExecutor) -> bool:
    """Return whether no pod is terminating and every workload has its desired number of Ready, updated pods."""
    view = lab.view()
    counts = [(w.updated if w.strategy == "RollingUpdate" else w.current, w.ready, w.current) for w in view.workloads]
    desired = [(w.replicas,) * 3 for w in view.workloads]
    return not any(pod.terminating for pod in view.pods) and counts == desired
