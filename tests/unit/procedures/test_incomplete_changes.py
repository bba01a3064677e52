"""Tests for planning from clusters that interrupted runs or stray commands have left partially changed.

``python -m tests.unit.procedures.test_incomplete_changes 200`` prints the outcomes for 200 random clusters.
"""

from __future__ import annotations

import random
import sys
from collections import Counter
from contextlib import closing, suppress
from dataclasses import replace

import pytest

from harness import executors
from harness.cluster import CENTRAL, DATABASES
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.forecast import Forecast
from harness.cluster.spec import EXAMPLE_VERSIONS, ClusterSpec
from harness.errors import BadInput, NothingToDo, OvnswapError
from harness.executor import LabExecutor, WaitTimeout
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import Verdict
from harness.runner import Progress, Runner
from harness.runner.session import MonitoredExecutor
from tests.support.step_lookup import hit
from tests.support.truth.seeds import shift_number

HISTORIES = (
    *(("guarded",), ("documented",), ("guarded", "stray"), ("documented", "stray"), ("stray",), ("stray", "stray")),
    *(("guarded", "down"), ("documented", "down"), ("down", "stray")),
)


class Stopped(BaseException):
    """The operator abandoned the run."""


def random_request(draw: random.Random, spec: ClusterSpec) -> PlanRequest:
    names = spec.node_names()
    members, spares = names[: spec.members], names[spec.members :]
    verb = draw.choice(("remove", "add", "replace", "replace") if spec.members > 2 else ("add", "replace"))
    if verb == "add":
        return PlanRequest("guarded", verb, draw.choice(spares))
    return PlanRequest("guarded", verb, draw.choice(members), draw.choice(spares) if verb == "replace" else "")


def run_partially(lab: LabExecutor, wanted: PlanRequest, steps: int) -> None:
    """Run the plan and abandon it after ``steps`` mutating steps."""
    done = 0

    def watch(progress: Progress) -> None:
        nonlocal done
        done += progress.kind == "done" and not progress.step.read_only
        if done >= steps:
            raise Stopped

    with suppress(Stopped, OvnswapError, WaitTimeout):
        Runner(lab, build_plan(wanted, lab.view(), lab.files), watch=watch).run()


def run_stray_command(draw: random.Random, lab: LabExecutor, spec: ClusterSpec) -> None:
    """Run one random command that is unrelated to the requested change."""
    view, node = lab.view(), draw.choice(spec.node_names())
    central, address, (key, value) = view.workload(CENTRAL), spec.address(node), view.label
    assert central is not None
    match draw.choice(("label", "unlabel", "scale", "list", "list", "hold", "kick", "kick", "pod")):
        case "label":
            lab.label_node(node, key, value)
        case "unlabel":
            lab.label_node(node, key, None)
        case "scale":
            lab.scale(CENTRAL, max(1, central.replicas + draw.choice((-1, 1))))
        case "list":
            rest = tuple(host for host in view.node_ips if host != address)
            listed = rest if address in view.node_ips else (*rest, address)
            lab.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(listed or view.node_ips))
        case "hold":
            (lab.resume if central.paused else lab.pause)(CENTRAL)
        case "kick":
            for database in draw.choice((DATABASES, DATABASES[:1], DATABASES[1:])):
                pair = lab.view().leader(database)
                if pair is not None and (entries := pair[1].entry_at(address)):
                    lab.kick(database, pair[0], entries[0].address)
                    lab.sleep(5.0)
        case "pod":
            if (pod := view.central_pod(node)) is not None:
                lab.delete_pod(pod.name)


def build_partially_changed_cluster(number: int) -> tuple[LabExecutor, PlanRequest]:
    """Return a random partially changed cluster that has quorum, and a request that is not yet fulfilled."""
    for attempt in range(50):
        rng = random.Random(f"{number}/{attempt}")
        versions = replace(EXAMPLE_VERSIONS, kubernetes=(1, rng.choice((20, 30))))
        spec = ClusterSpec(members=rng.choice((2, 3, 3, 3, 4, 5)), spares=2, versions=versions)
        lab, request = executors.create("sim", spec), random_request(rng, spec)
        for kind in rng.choice(HISTORIES):
            if kind == "stray":
                run_stray_command(rng, lab, spec)
            elif kind == "down":
                node = rng.choice((request.node, rng.choice(spec.node_names()[: spec.members])))
                lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
            else:
                run_partially(lab, replace(request, procedure=kind, accept_stall=kind == "guarded"), rng.randint(1, 14))
            lab.sleep(rng.choice((5.0, 60.0, 400.0)))
        lab.sleep(200.0)
        if Forecast.from_view(lab.view()).worst_margin >= 0:
            try:
                build_plan(request, lab.view(), lab.files)
            except NothingToDo:
                pass
            except BadInput:
                return lab, request
            else:
                return lab, request
        lab.close()
    raise AssertionError("no such cluster")


def find_allowed_plan(lab: LabExecutor, wanted: PlanRequest) -> Plan | None:
    """Return the allowed plan that needs the fewest options, or None."""
    rest = PlanRequest("guarded", "add", wanted.spare)  # This finishes a replacement whose old node is already removed.
    verbs = (wanted, rest) if wanted.spare else (wanted,)
    for reconcile in (False, True):
        for candidate in verbs:
            for stall in (False, True):
                with suppress(BadInput):
                    plan = build_plan(replace(candidate, mend=reconcile, accept_stall=stall), lab.view(), lab.files)
                    if not plan.refusals:
                        return plan
    return None


def run_case(number: int) -> str:
    """Run the plan for cluster ``number``. Return ``done``, the reason for stopping, or "" if no plan is allowed."""
    lab, request = build_partially_changed_cluster(number)
    with closing(lab):
        plan = find_allowed_plan(lab, request)
        if plan is None:
            return ""
        session = MonitoredExecutor(lab, plan=plan)
        accepts = any(getattr(step, "accept_stall", False) for step in plan.steps)
        try:
            Runner(session, plan).run()
        except OvnswapError as error:
            return f"stopped: {error}"
        finally:
            assert accepts or min(session.lowest_tolerance.values()) >= 0, (
                f"{number}: {request.description} lost quorum"
            )
    return "done"


@pytest.mark.sampled("half-done clusters", 30)
@pytest.mark.parametrize("number", range(60))
def test_plan_for_partially_changed_cluster_never_loses_quorum(number: int, pytestconfig: pytest.Config) -> None:
    run_case(shift_number(number, pytestconfig))


def test_most_partially_changed_clusters_have_allowed_plan() -> None:
    """This ensures that the previous test does not pass only because every plan is refused."""
    has_plan = []
    for number in range(8):
        lab, request = build_partially_changed_cluster(number)
        with closing(lab):
            has_plan.append(find_allowed_plan(lab, request) is not None)
    assert sum(has_plan) >= 6


def test_removal_restarts_only_one_member_after_helm_reverts_node_ips() -> None:
    """Helm restores NODE_IPS and the replica count, which leaves a Pending pod.

    The plan pauses the rollout first, so only one member's pod has to restart.
    """
    old_node = "kube-ovn-control-plane2"
    with closing(executors.create("sim", ClusterSpec(members=5))) as lab:
        values = lab.view().node_ips
        Runner(lab, build_plan(PlanRequest("guarded", "remove", old_node), lab.view(), lab.files)).run()
        members = {pod.name for pod in lab.view().pods_of(CENTRAL)}
        lab.scale(CENTRAL, 5)
        lab.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(values))
        lab.sleep(60)
        Runner(lab, build_plan(PlanRequest("guarded", "remove", old_node), lab.view(), lab.files)).run()
        assert len(members - {pod.name for pod in lab.view().pods_of(CENTRAL)}) == 1


@pytest.mark.parametrize(
    ("fault", "needs_reconcile"),
    [
        ("from nb:before:helm", True),  # Kubernetes deletes a member's pod just before the kick.
        ("last OVN_DB_IPS of kube-ovn-controller:before:helm", False),  # The new node's pod cannot start.
        ("minReadySeconds to 30:during:wipe@kube-ovn-control-plane3", True),
        ("resume ovn-central:during:wipe@kube-ovn-control-plane2", True),
        ("restore minReadySeconds:before:wipe@kube-ovn-control-plane4", True),
    ],
)
def test_replacement_finishes_after_interference(fault: str, needs_reconcile: bool) -> None:
    request = PlanRequest("guarded", "replace", "kube-ovn-control-plane3", "kube-ovn-control-plane4")
    run = single_run.run(hit(Case(request, ClusterSpec(spares=1), pace=15.0), fault), tell=True)
    assert (run.verdict, run.without) == (Verdict.DONE, 0.0)
    assert needs_reconcile == any("--reconcile" in event for _, event in run.story)


def test_rollout_step_pauses_rollout_again_despite_stale_views() -> None:
    """The stale views still show the rollout as paused."""
    request = PlanRequest("guarded", "replace", "kube-ovn-control-plane3", "kube-ovn-control-plane4")
    run = single_run.run(hit(Case(request, ClusterSpec(spares=1), pace=15), "roll pod 1 of:during:stale-view"))
    assert (run.verdict, run.reasons) == (Verdict.DONE, ())


def test_wiped_first_member_is_not_restarted_where_it_could_bootstrap() -> None:
    first = "kube-ovn-control-plane"
    request = PlanRequest("guarded", "replace", f"{first}3", f"{first}4")
    run = single_run.run(hit(Case(request, ClusterSpec(spares=1), pace=15), f"ovn-central to 3:during:wipe@{first}"))
    assert run.verdict is Verdict.REFUSED
    assert run.reasons[0].startswith("ALIVE:")
    assert run.reasons[0].endswith("both databases have quorum; failures tolerated: 0)")


if __name__ == "__main__":
    ends = Counter(run_case(number).partition(":")[0] or "no plan" for number in range(int(sys.argv[1])))
    print(dict(ends))
