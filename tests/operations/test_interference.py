"""Tests for the Kubernetes executor with unresponsive nodes, slow responses and concurrent changes by other tools.

The cluster is simulated, so all durations are in virtual time.
"""

# ruff: noqa: F811
import math
import re
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from harness.cluster import CENTRAL, Database, health, rollout_order
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import Refused, StepFailed
from harness.executors.backend import ApiRequestError
from harness.executors.kube import lease
from harness.executors.kube.executor import KubernetesExecutor
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.advice.search import diagnose
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import Remove, ResumeRollout, RollNextPod, Scale
from harness.runner import Progress, run
from harness.runner.session import MonitoredExecutor
from tests.support.messages import mentions
from tests.support.operations.backend_adapter import RECENT, connect_kube_executor, lab, real  # noqa: F401
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

NODES = [f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4)]


class StopRun(Exception):
    """Stops a run once the test has observed enough."""


def build_allowed_plan(executor: KubernetesExecutor, verb: str, node: str, spare: str = "") -> Plan:
    plan = build_plan(PlanRequest("guarded", verb, node, spare), executor.view(), executor.files)
    assert not plan.refusals
    return plan


def outdated(lab: SimulatedExecutor) -> int:
    """Return the number of pods that the rollout has yet to replace."""
    view = lab.view()
    central = view.workload(CENTRAL)
    assert central is not None
    return len(rollout_order.outdated_pods(view, central))


def is_paused(lab: SimulatedExecutor) -> bool:
    central = lab.view().workload(CENTRAL)
    return central is not None and central.paused


@pytest.mark.parametrize("case", ["a machine drops all packets", "each server needs 15 s for an answer"])
def test_each_roll_step_replaces_one_pod_despite_slow_responses(
    lab: SimulatedExecutor, real: KubernetesExecutor, case: str
) -> None:
    if "packets" in case:
        lab.inject(Fault(FaultKind.NODE_DOWN, (NODES[2],)))
        lab.sleep(60.0)
    real.api.takes = {NODES[2]: math.inf} if "packets" in case else dict.fromkeys(NODES, 15.0)  # type: ignore[attr-defined]
    plan, left = build_allowed_plan(real, "replace", NODES[2], NODES[3]), []

    def watch(now: Progress) -> None:
        if now.kind == "done" and isinstance(now.step, RollNextPod):
            left.append((now.step.number, now.step.total - outdated(lab)))
            if now.step.number == 2:
                raise StopRun

    with suppress(StopRun):
        MonitoredExecutor(real, plan=plan).attempt(plan, watch=watch)
    assert left == [(1, 1), (2, 2)]


def test_only_first_poll_waits_full_timeout_for_unresponsive_node(
    lab: SimulatedExecutor, real: KubernetesExecutor
) -> None:
    real.api.takes = {NODES[1]: math.inf}  # type: ignore[attr-defined]
    took = []
    for _ in range(3):
        started = lab.now()
        assert len([report for report in real.view().reports if report.status is None]) == 2
        took.append(round(lab.now() - started))
    assert took == [30, 2, 2]
    real.api.takes = {}  # type: ignore[attr-defined]
    assert all(report.status is not None for report in real.view().reports), (
        "the node should be queried again at each poll"
    )


def test_run_pauses_rollout_after_losing_lock(
    lab: SimulatedExecutor, real: KubernetesExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Another operator releases the lock while a pod is being replaced."""
    resume = real.resume

    def lose(workload: str) -> None:
        resume(workload)
        lease.release(real.api, real.installation.namespace, "this-run")
        lab.sleep(lease.RENEW_INTERVAL)

    monkeypatch.setattr(real, "resume", lose)
    with pytest.raises(StepFailed, match="ovnswap lock show"):
        run(real, build_allowed_plan(real, "replace", NODES[2], NODES[3]))
    assert is_paused(lab)
    assert outdated(lab) == 2


def test_failed_run_pauses_rollout_that_another_tool_resumed(
    lab: SimulatedExecutor, real: KubernetesExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refused(*_: object) -> None:
        lab.kube.store.patch("Deployment", "kube-system", CENTRAL, {"spec": {"paused": False}}, manager="kubectl")
        raise StepFailed("no")

    monkeypatch.setattr(real, "kick", refused)
    with pytest.raises(StepFailed, match=r"^no$"):
        run(real, build_allowed_plan(real, "replace", NODES[2], NODES[3]))
    assert is_paused(lab)


@pytest.mark.parametrize(("minutes", "end"), [(5, ""), (60, "cannot reach"), (0, "authentication failed")])
def test_pause_is_retried_until_it_succeeds_or_times_out(
    lab: SimulatedExecutor, real: KubernetesExecutor, monkeypatch: pytest.MonkeyPatch, minutes: int, end: str
) -> None:
    """Right after the rollout is resumed, the API server becomes unreachable or rejects the credentials."""
    original, resume, back = real.api.request, real.resume, [0.0]

    def request(*args: Any, **options: Any) -> Any:
        if lab.now() < back[0]:
            raise ApiRequestError(0 if minutes else 401, "no answer", sent=False)
        return original(*args, **options)

    def go_away(workload: str) -> None:
        resume(workload)
        back[0] = lab.now() + (minutes or 60) * 60.0

    monkeypatch.setattr(real.api, "request", request)
    monkeypatch.setattr(real, "resume", go_away)
    plan, ended = build_allowed_plan(real, "remove", NODES[2]), ""
    try:
        run(real, plan)
    except StepFailed as error:
        ended = str(error)
    assert end in ended
    assert mentions(ended.partition(" -> ")[0], "rollout", CENTRAL) == bool(end)
    assert ended.endswith("kubectl rollout pause deployment/ovn-central -n kube-system") == bool(end)


def change(lab: SimulatedExecutor, tag: str = "v1.16.2", **spec: Any) -> None:
    """Change the image, as a chart upgrade does."""
    box = {"name": CENTRAL, "image": f"docker.io/kubeovn/kube-ovn:{tag}"}
    patch = {"spec": {"template": {"spec": {"containers": [box]}}, **spec}}
    lab.kube.store.patch("Deployment", "kube-system", CENTRAL, patch, manager="helm")


def images(lab: SimulatedExecutor) -> set[str]:
    pods = lab.kube.store.list("Pod", "kube-system", f"app={CENTRAL}")
    return {pod["spec"]["containers"][0]["image"].rpartition(":")[2] for pod in pods}


@pytest.mark.parametrize("step", ["remove 172.18.0.5 from nb", "roll pod 2 of 3", "resume ovn-central"])
def test_run_does_not_roll_out_concurrent_template_change(
    lab: SimulatedExecutor, real: KubernetesExecutor, step: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def helm(now: Progress) -> None:
        if now.kind == "started" and now.step.title == step:
            change(lab)

    with pytest.raises(StepFailed, match=r"modified by helm at .*: template.*ovn-central\.image"):
        run(real, build_allowed_plan(real, "remove", NODES[2]), watch=helm)
    assert images(lab) == {"v1.17.6"}
    assert is_paused(lab)
    lab.sleep(5.0)
    assert outdated(lab) >= 2, "the changed template should make the members' pods outdated"
    change(lab, "v1.17.6")
    real.close()
    again = connect_kube_executor(lab, tmp_path, monkeypatch)
    run(again, build_allowed_plan(again, "remove", NODES[2]))
    assert (images(lab), health.all_problems(lab.view())) == ({"v1.17.6"}, [])


def test_plan_is_refused_if_paused_rollout_has_pending_change(lab: SimulatedExecutor, real: KubernetesExecutor) -> None:
    change(lab, paused=True)
    with pytest.raises(Refused, match=r"containers\.ovn-central\.image.*helm.*kubectl rollout resume"):
        build_allowed_plan(real, "remove", NODES[2])


def test_run_stops_and_suggests_scale_up_after_external_scale_down(
    lab: SimulatedExecutor, real: KubernetesExecutor
) -> None:
    """The chart derives the replica count from the labeled nodes, and the run has just unlabeled one."""
    resume, plan = real.resume, build_allowed_plan(real, "remove", NODES[2])

    def upgrade(workload: str) -> None:
        resume(workload)
        lab.kube.store.patch("Deployment", "kube-system", CENTRAL, {"spec": {"replicas": 2}}, manager="helm")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(real, "resume", upgrade)
        with pytest.raises(StepFailed, match=r"-> kubectl scale .* --replicas=3\b"):
            run(real, plan)
    assert is_paused(lab)
    assert lab.now() < 60.0
    lab.sleep(60.0)
    first, *_ = diagnose(lab.view(), begun=True)
    compact_nb, compact_sb, *remaining = first.commands
    assert "ovsdb-server/compact OVN_Northbound" in compact_nb
    assert "ovsdb-server/compact OVN_Southbound" in compact_sb
    assert tuple(remaining) == Scale(CENTRAL, 3).commands(lab.view())


def test_error_about_externally_removed_field_names_no_unrelated_field_manager(
    lab: SimulatedExecutor, real: KubernetesExecutor
) -> None:
    real.pause(CENTRAL)
    lab.kube.store.patch("Deployment", "kube-system", CENTRAL, {"spec": {"paused": None}}, manager="kubectl")
    with pytest.raises(StepFailed, match=r"generation.*: paused") as failed:
        real.scale(CENTRAL, 4)
    assert set(re.findall(r"(\S+) at \d{4}-", failed.value.seen)) <= {"kubectl"}
    assert not mentions(failed.value.seen, "ovnswap")


def test_stale_list_response_does_not_cause_skipped_step(
    real: KubernetesExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An API server with a lagging cache still returns the Deployment from before the pause."""
    original, old = real.api.request, real.api.request("apps", "list_namespaced_deployment", "kube-system")

    def request(api: str, method: str, *args: Any, **options: Any) -> Any:
        return old if method == "list_namespaced_deployment" else original(api, method, *args, **options)

    monkeypatch.setattr(real.api, "request", request)
    real.view()
    real.pause(CENTRAL)
    assert not ResumeRollout(CENTRAL).satisfied(real.view())


def test_election_timeout_follows_election_timer_of_servers(lab: SimulatedExecutor, real: KubernetesExecutor) -> None:
    real.view()
    assert real.timing.election == lab.spec.election_timer_ms / 1000 + 4.0


def test_node_can_be_removed_if_its_addition_stopped_after_it_became_voter() -> None:
    """Its pod is replaced while the node still has the label, and the new pod never starts there."""
    with closing(SimulatedExecutor(ClusterSpec(members=5, spares=1, versions=RECENT))) as lab:
        *_, new_node = lab.spec.node_names()

        def cut(now: Progress) -> None:
            if now.kind == "done" and isinstance(now.step, RollNextPod):
                raise StopRun

        with suppress(StopRun):
            run(lab, build_plan(PlanRequest("guarded", "add", new_node), lab.view(), lab.files), watch=cut)
        run(lab, build_plan(PlanRequest("guarded", "remove", new_node), lab.view(), lab.files))
        assert not health.all_problems(lab.view())
        assert len(lab.view().node_ips) == 5


def test_replace_succeeds_with_election_timer_of_one_minute(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The leader crashes just before the second pod is replaced."""
    with closing(SimulatedExecutor(ClusterSpec(spares=1, versions=RECENT, election_timer_ms=60_000))) as lab:
        real = connect_kube_executor(lab, tmp_path, monkeypatch)

        def kill(now: Progress) -> None:
            if now.kind == "started" and now.step.title == "roll pod 2 of 4":
                lab.inject(Fault(FaultKind.CRASH, (lab.view().leader(Database.NB)[0],)))

        run(real, build_allowed_plan(real, "replace", NODES[2], NODES[3]), watch=kill)
        assert not health.all_problems(lab.view())


def test_delete_pods_ignores_pod_that_is_already_gone(
    lab: SimulatedExecutor, real: KubernetesExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    listed = real.objects.list
    gone = {"metadata": {"name": "ovs-ovn-gone"}}
    monkeypatch.setattr(real.objects, "list", lambda *args: [gone, *listed(*args)])
    assert len(real.delete_pods("ovs")) == 1 + len(NODES)
    assert not [pod for pod in lab.view().pods_of("ovs") if pod.active and pod.ready]


def test_second_kick_is_sent_promptly_although_member_is_partitioned(
    lab: SimulatedExecutor, real: KubernetesExecutor
) -> None:
    """Without nb, the departing member's pod soon fails its health check. sb would then have only 2 of 4 servers."""
    run(real, build_allowed_plan(real, "add", NODES[3]))
    old_address = lab.view().node(NODES[2]).address
    plan = replace(build_allowed_plan(real, "remove", NODES[2]), steps=(Remove(Database.NB, old_address),))
    run(real, plan)
    lab.inject(Fault(FaultKind.PARTITION, (NODES[3],)))
    lab.sleep(20.0)
    assert "disconnected" in real.view().report(Database.SB, NODES[3]).status.status
    done = run(real, replace(plan, steps=(Remove(Database.SB, old_address),)))
    assert done.ended - done.started < 10.0


def test_run_replaces_no_pod_if_member_dies_during_min_ready_seconds(
    lab: SimulatedExecutor, real: KubernetesExecutor
) -> None:
    """Kubernetes still reports the pod on a dead node as Ready for 40 seconds."""

    def watch(now: Progress) -> None:
        if now.kind == "started" and now.step.title == "roll pod 2 of 3":
            # The replaced pod can still be terminating, and has no ready time.
            ready = [pod for pod in lab.view().pods_of(CENTRAL) if pod.ready]
            new = max(ready, key=lambda pod: pod.ready_since)
            lab.kube.clock.call_later(10.0, lambda: lab.inject(Fault(FaultKind.NODE_DOWN, (new.node,))))

    plan = build_allowed_plan(real, "remove", NODES[2])
    session = MonitoredExecutor(real, plan=plan)
    assert session.attempt(plan, watch=watch).outcome == "stopped"
    assert (is_paused(lab), session.lowest_tolerance) == (True, {"nb": 0, "sb": 0})


def test_run_moves_leadership_to_node_in_ovn_db_ips_before_it_stops(operators: Operators) -> None:
    """A chart upgrade reverts OVN_DB_IPS while the new node leads, which would block writes until ``resume``."""
    lab, old, new = operators.lab, "kube-ovn-control-plane3", "kube-ovn-control-plane4"
    before, done = ",".join(lab.view().node_ips), []

    def upgrade() -> None:
        for _ in range(10):
            if not done and (leader := lab.view().leader(Database.NB)[0]) != new:
                lab.move_leadership(Database.NB, leader)
                lab.sleep(10.0)
        for name, variable in () if done else ((CENTRAL, "NODE_IPS"), ("kube-ovn-controller", "OVN_DB_IPS")):
            box = {"name": name, "env": [{"name": variable, "value": before}]}
            patch = {"spec": {"template": {"spec": {"containers": [box]}}}}
            lab.kube.store.patch("Deployment", "kube-system", name, patch, manager="helm")
        done.append(lab.view().leader(Database.NB)[0])

    operators.killed_at("to be NotReady", "apply", "replace", old, "--with", new, "--yes", "--no-write-probe")
    operators.before("scale", upgrade)
    output = operators.type("resume", "--yes", "--no-write-probe").output
    assert re.search(r"\bhelm\b.*generation", output)
    assert re.search(r"STALL: .*kube-ovn-controller cannot write", output)
    assert done[0] == new
    assert new not in [lab.view().leader(database)[0] for database in Database]
