"""Conditions under which a new pod gets no network although nb and sb have leaders.

:mod:`harness.cluster.pod_network` lists the requirements. Each finding that shows a missing one fails ``status`` and
``verify``. The conditions for the address lists are ``no-northd`` and ``client-cannot-connect``.
"""

import math
from collections.abc import Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, Workload, health, pod_network
from harness.cluster.client_lists import is_write_client
from harness.cluster.controller_hang import find_suspected_hang
from harness.cluster.names import CONTROLLER
from harness.cluster.northd_report import NorthdReport
from harness.cluster.preflight import WARN, Check, Omission
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.conditions.quorum import detect_missing_northd
from harness.util.phrases import join_names
from harness.util.quoting import clean, word

NORTHD = "NORTHD"

_EFFECT = "new pods get no network until it runs"


@condition(NORTHD)
def detect_inactive_northd(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report that no ovn-northd is active, or warn if a failed query leaves that unknown."""
    report = view.northd
    if report is None or report.active_node is not None:
        return
    evidence = tuple(f"ovn-northd on {node}: {_quote(text)}" for node, text in report.responses.items())
    if report.proves_outage:
        finding = replace(_describe_inactive_northd(view, report), evidence=evidence)
        # A failed member can keep the lock, so the finding must not block the repair or the removal of that member.
        may_be_symptom = not report.is_all_paused and bool(health.all_problems(view))
        yield replace(finding, verdict=WARN) if may_be_symptom else finding
    elif unknown := report.unknown_nodes:
        error = _quote(report.responses[unknown[0]])
        why = f"no other instance is active, and the query failed on {join_names(unknown)}: {error}"
        todo = "rerun this command, because the instance may be busy; ovnswap verify --canary shows whether it works"
        yield Check(NORTHD, WARN, "ovn-northd NOT CHECKED", why, todo, evidence=evidence, omission=Omission.NOT_CHECKED)


def _quote(response: str) -> str:
    return clean(response[:200]) or "no response"


def _describe_inactive_northd(view: ClusterView, report: NorthdReport) -> Check:
    why = "no change in nb reaches sb, so new pods get no network"
    if paused := report.paused_nodes:
        commands = tuple(advice_commands.in_pod(view, node, "ovn-appctl -t ovn-northd resume") for node in paused)
        seen = f"no ovn-northd is active, and it is paused on {join_names(paused)}"
        return Observation(seen, why, "resume it", commands)
    commands = tuple(
        advice_commands.in_pod(view, node, "tail /var/log/ovn/ovn-northd.log") for node in report.responses
    )
    todo = "check in the logs why no instance reaches the leader of sb (ovnswap explain no-northd)"
    return Observation("no ovn-northd is active: all instances are on standby", why, todo, commands)


@condition("controller-stopped", has_plan_check=True)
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
    # Without a Deployment in the input, the replica count is only known if a table has replaced the assumed one.
    is_count_known = view.knows(Fact.CLIENTS) or controller.replicas != controller.current
    if controller.replicas == 0 and is_count_known:
        # Kube-OVN's installers run one replica for each member.
        scale = f"kubectl scale {controller.ref} -n {namespace} --replicas={max(len(view.node_ips), 1)}"
        todo = "scale it up, unless a maintenance that is still running has stopped it"
        yield Observation(f"{controller.ref} is scaled to 0", _EFFECT, todo, (scale,), _count_ready_pods(controller))
    elif _has_no_ready_pod(controller) and all(view.leader(database) for database in DATABASES):
        # The controller cannot start without both leaders, so an outage is reported only by its own finding.
        yield _describe_unready_pods(view, controller)


def _is_deleted(view: ClusterView) -> bool:
    """Return whether the cluster runs ovs-ovn without any write client. With ``controlPlaneOnly``, it runs neither."""
    clients = [workload for workload in view.workloads if "OVN_DB_IPS" in workload.env]
    return view.has_all_deployments and bool(clients) and not any(map(is_write_client, clients))


def _has_no_ready_pod(workload: Workload) -> bool:
    # A manifest without a status also counts no pods, but that says nothing about the cluster.
    has_status = workload.is_status_current or workload.current > 0
    return has_status and workload.replicas > 0 and workload.ready == 0


@condition("ovs-stopped", has_plan_check=True)
def detect_stopped_switches(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each DaemonSet of ovn-controllers that has no Ready pod. A rollout restarts only some of its pods."""
    if not all(view.leader(database) for database in DATABASES):
        return  # The outage has its own finding, and may be the cause.
    for workload in filter(pod_network.is_needed, view.workloads):
        if not is_write_client(workload) and _has_no_ready_pod(workload):
            yield _describe_unready_pods(view, workload)


def _describe_unready_pods(view: ClusterView, workload: Workload) -> Check:
    describe = f"kubectl describe pod -n {word(view.namespace)} -l app={word(workload.app)}"
    seen, todo = f"{workload.ref} has no Ready pod", "check why its pods do not start"
    return Observation(seen, _EFFECT, todo, (describe,), _count_ready_pods(workload))


def _count_ready_pods(workload: Workload) -> tuple[str, ...]:
    return (f"{workload.ref}: {workload.ready} of {workload.replicas} replicas are Ready",)


@condition("controller-may-hang", blocks_plans=False)
def detect_controller_hang(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn that kube-ovn-controller probably still waits for a lost leader of nb. No query can confirm that."""
    if (hang := find_suspected_hang(view)) is None:
        return
    node, names = view.name_at(hang.host), [pod.name for pod in hang.pods]
    if len(names) == 1:
        todo = f"delete the pod {names[0]}, so that its successor connects to the new leader"
    else:
        todo = f"delete the pods of {CONTROLLER}; only the holder of its Lease hangs, and the others are on standby"
    # Without --wait=false, kubectl would wait forever for a pod on the lost node.
    selection = " ".join(map(word, names)) or f"-l app={CONTROLLER} --wait=false"
    yield Observation(
        f"{CONTROLLER} probably hangs, because the former leader of nb on {node} stopped responding",
        "it keeps its connection to that server, so new pods get no network until the server responds "
        f"or the controller exits, which takes up to {math.ceil(hang.max_seconds / 60)} minutes from the loss",
        todo,
        (f"kubectl delete pod -n {word(view.namespace)} {selection}",),
        (f"nb: an election followed the last message from {node}, {hang.seconds_ago:.0f} s ago",),
    )


_ALLOWING_CHANGES = (detect_missing_northd, detect_stopped_controller, detect_stopped_switches)

CHANGE_ALLOWED_IDS = tuple(allowing.id for allowing in _ALLOWING_CHANGES)
"""The findings that only warn before a change or a stop. A maintenance may cause them on purpose, or may fix them."""


def detect_warnings(view: ClusterView) -> list[Check]:
    """Return the findings about new pods that do not block a plan, as warnings for its preflight checks."""
    warnings = [replace(check, verdict=WARN) for allowing in _ALLOWING_CHANGES for check in allowing.detect(view)]
    warnings += detect_controller_hang.detect(view)
    return warnings + [check for check in detect_inactive_northd.detect(view) if check.verdict == WARN]
