"""The condition of a kube-ovn-controller that does not run."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, Workload
from harness.cluster.client_lists import is_write_client
from harness.cluster.names import CONTROLLER
from harness.cluster.preflight import Check
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.util.quoting import word

_EFFECT = "new pods get no network until it runs"


@condition("controller-stopped", blocks_plans=False)
def detect_stopped_controller(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report a controller that is deleted, is scaled to zero or has no Ready pod.

    This finding does not block plans, because a maintenance may stop the controller on purpose.
    """
    controller, namespace = view.workload(CONTROLLER), word(view.namespace)
    if controller is None:
        if _is_deleted(view):
            seen = f"deployment/{CONTROLLER} not found among the clients of {CENTRAL}"
            todo = "re-create it with the installer of Kube-OVN, using the current members"
            evidence = (f"workloads: {', '.join(workload.ref for workload in view.workloads)}",)
            yield Observation(seen, _EFFECT, todo, (), evidence)
        return
    evidence = (f"{controller.ref}: {controller.ready} of {controller.replicas} replicas are Ready",)
    # Without a Deployment in the input, the replica count is only known if a table has replaced the assumed one.
    is_count_known = view.knows(Fact.CLIENTS) or controller.replicas != controller.current
    if controller.replicas == 0 and is_count_known:
        # Kube-OVN's installers run one replica for each member.
        scale = f"kubectl scale {controller.ref} -n {namespace} --replicas={max(len(view.node_ips), 1)}"
        todo = "scale it up, unless a maintenance that is still running has stopped it"
        yield Observation(f"{controller.ref} is scaled to 0", _EFFECT, todo, (scale,), evidence)
    elif _has_no_ready_pod(controller) and all(view.leader(database) for database in DATABASES):
        # The controller cannot start without both leaders, so an outage is reported only by its own finding.
        describe = f"kubectl describe pod -n {namespace} -l app={word(controller.app)}"
        todo = "check why its pods do not start"
        yield Observation(f"{controller.ref} has no Ready pod", _EFFECT, todo, (describe,), evidence)


def _is_deleted(view: ClusterView) -> bool:
    """Return whether the cluster runs ovs-ovn without any write client. With ``controlPlaneOnly``, it runs neither."""
    clients = [workload for workload in view.workloads if "OVN_DB_IPS" in workload.env]
    return view.has_all_deployments and bool(clients) and not any(map(is_write_client, clients))


def _has_no_ready_pod(controller: Workload) -> bool:
    # A manifest without a status also counts no pods, but that says nothing about the cluster.
    has_status = controller.is_status_current or controller.current > 0
    return has_status and controller.replicas > 0 and controller.ready == 0
