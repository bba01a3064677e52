"""Show a planner the workers that a lab does not simulate, so that it builds the plan for the whole cluster.

One simulated worker is the stand-in for the omitted ones, which are assumed to be in its state.
"""

from dataclasses import replace

from harness.cluster.rollout_order import is_updated
from harness.cluster.view import ClusterView, Workload


def count_omitted_pods(view: ClusterView) -> ClusterView:
    """Return ``view`` with the omitted workers in the pod counts of its DaemonSets. The result omits nothing."""
    if view.omitted_workers is None:
        return view
    stand_in, count = view.omitted_workers.stand_in, len(view.omitted_workers.nodes)

    def enlarge(workload: Workload) -> Workload:
        pods = [pod for pod in view.pods_of(workload.app) if pod.node == stand_in]
        if workload.kind != "DaemonSet" or not pods:
            return workload
        ready = count if pods[0].ready else 0
        updated = count if is_updated(pods[0], workload) else 0
        return replace(
            workload,
            replicas=workload.replicas + count,
            current=workload.current + count,
            updated=workload.updated + updated,
            ready=workload.ready + ready,
            available=workload.available + ready,
        )

    return replace(view, workloads=tuple(map(enlarge, view.workloads)), omitted_workers=None)


def list_omitted_objects(view: ClusterView) -> ClusterView:
    """Return ``view`` with the omitted workers' counts, nodes and DaemonSet pods, for code that may iterate over them.

    Each added pod is named ``DAEMONSET-NODE``.
    """
    omitted = view.omitted_workers
    if omitted is None or (stand_in := view.node(omitted.stand_in)) is None:
        return view
    nodes = [replace(stand_in, name=name, address=address) for name, address in omitted.nodes]
    pods = []
    for daemonset in (workload for workload in view.workloads if workload.kind == "DaemonSet"):
        model = next((pod for pod in view.pods_of(daemonset.app) if pod.node == stand_in.name), None)
        if model is not None:
            pods += [
                replace(model, name=f"{daemonset.name}-{node.name}", node=node.name, address=node.address)
                for node in nodes
            ]
    return replace(count_omitted_pods(view), nodes=(*view.nodes, *nodes), pods=(*view.pods, *pods))
