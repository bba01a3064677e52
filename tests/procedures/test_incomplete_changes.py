"""Tests for planning from clusters that interrupted runs or stray commands have left partially changed.

``python -m tests.procedures.test_incomplete_changes 200`` prints the outcomes for 200 random clusters.
"""

import random
import sys
from collections import Counter
from contextlib import closing, suppress
from dataclasses import replace
from typing import Any

import pytest

from ci.pinned import V1_17_6
from ci.searches.state import SearchCase
from harness import executors
from harness.cluster import CENTRAL, Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.forecast import Forecast
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, NothingToDo, OvnswapError, WaitTimeout
from harness.executor import LabExecutor
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import Verdict
from harness.runner import Progress, Runner
from harness.runner.session import MonitoredExecutor
from tests.support.step_lookup import with_fault

pytestmark = pytest.mark.slow

HISTORIES = (
    *(("guarded",), ("documented",), ("guarded", "stray"), ("documented", "stray"), ("stray",), ("stray", "stray")),
    *(("guarded", "down"), ("documented", "down"), ("down", "stray")),
)
STRAY_COMMANDS = ("label", "unlabel", "scale", "list", "list", "hold", "kick", "kick", "pod")


class Stopped(BaseException):
    """The operator abandoned the run."""


def choose_state(rng: random.Random) -> dict[str, Any]:
    """Return a random cluster, a request, and the events that leave the cluster partially changed."""
    minor, count = rng.choice((20, 30)), rng.choice((2, 3, 3, 3, 4, 5))
    names = ClusterSpec(members=count, spares=2, versions=V1_17_6).node_names()
    members, spares = names[:count], names[count:]
    verb = rng.choice(("remove", "add", "replace", "replace") if count > 2 else ("add", "replace"))
    node = rng.choice(spares if verb == "add" else members)
    request = [verb, node, rng.choice(spares) if verb == "replace" else ""]
    events = []
    for kind in rng.choice(HISTORIES):
        event = {"kind": kind, "pause": rng.choice((5.0, 60.0, 400.0))}
        if kind == "stray":
            event |= {"command": rng.choice(STRAY_COMMANDS), "node": rng.choice(names)}
            if event["command"] == "scale":
                event["by"] = rng.choice((-1, 1))
            elif event["command"] == "kick":
                event["databases"] = rng.choice((["nb", "sb"], ["nb"], ["sb"]))
        elif kind == "down":
            event["node"] = rng.choice((node, rng.choice(members)))
        else:
            event["steps"] = rng.randint(1, 14)
        events.append(event)
    return {"kubernetes_minor": minor, "members": count, "request": request, "events": events}


def run_partially(lab: LabExecutor, request: PlanRequest, steps: int) -> None:
    """Run the plan and abandon it after ``steps`` mutating steps."""
    done = 0

    def watch(progress: Progress) -> None:
        nonlocal done
        done += progress.kind == "done" and not progress.step.read_only
        if done >= steps:
            raise Stopped

    with suppress(Stopped, OvnswapError, WaitTimeout):
        Runner(lab, build_plan(request, lab.view(), lab.files), watch=watch).run()


def run_stray_command(event: dict[str, Any], lab: LabExecutor, spec: ClusterSpec) -> None:
    """Run one command that is unrelated to the requested change."""
    view, node = lab.view(), event["node"]
    central, address, (key, value) = view.workload(CENTRAL), spec.address(node), view.label
    assert central is not None
    match event["command"]:
        case "label":
            lab.label_node(node, key, value)
        case "unlabel":
            lab.label_node(node, key, None)
        case "scale":
            lab.scale(CENTRAL, max(1, central.replicas + event["by"]))
        case "list":
            rest = tuple(host for host in view.node_ips if host != address)
            listed = rest if address in view.node_ips else (*rest, address)
            lab.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(listed or view.node_ips))
        case "hold":
            (lab.resume if central.paused else lab.pause)(CENTRAL)
        case "kick":
            for database in map(Database, event["databases"]):
                pair = lab.view().leader(database)
                if pair is not None and (entries := pair[1].entry_at(address)):
                    lab.kick(database, pair[0], entries[0].address)
                    lab.sleep(5.0)
        case "pod":
            if (pod := view.central_pod(node)) is not None:
                lab.delete_pod(pod.name)


def build_partially_changed_cluster(state: dict[str, Any]) -> tuple[LabExecutor, PlanRequest]:
    versions = replace(V1_17_6, kubernetes=(1, state["kubernetes_minor"]))
    spec = ClusterSpec(members=state["members"], spares=2, versions=versions)
    lab, request = executors.create("sim", spec), PlanRequest("guarded", *state["request"])
    for event in state["events"]:
        kind = event["kind"]
        if kind == "stray":
            run_stray_command(event, lab, spec)
        elif kind == "down":
            lab.inject(Fault(FaultKind.NODE_DOWN, (event["node"],)))
        else:
            run_partially(lab, replace(request, procedure=kind, accept_stall=kind == "guarded"), event["steps"])
        lab.sleep(event["pause"])
    lab.sleep(200.0)
    return lab, request


def is_unfulfilled(lab: LabExecutor, request: PlanRequest) -> bool:
    try:
        build_plan(request, lab.view(), lab.files)
    except BadInput as error:
        return not isinstance(error, NothingToDo)
    return True


def find_state(number: int) -> dict[str, Any]:
    """Return a random state in which the cluster has quorum, and the request is not yet fulfilled."""
    for attempt in range(50):
        state = choose_state(random.Random(f"{number}/{attempt}"))
        lab, request = build_partially_changed_cluster(state)
        with closing(lab):
            if Forecast.from_view(lab.view()).worst_margin >= 0 and is_unfulfilled(lab, request):
                return state
    raise AssertionError("no such cluster")


def find_allowed_plan(lab: LabExecutor, request: PlanRequest) -> Plan | None:
    """Return the allowed plan that needs the fewest options, or None."""
    rest = PlanRequest(
        "guarded", "add", request.spare
    )  # This finishes a replacement whose old node is already removed.
    verbs = (request, rest) if request.spare else (request,)
    for reconcile in (False, True):
        for candidate in verbs:
            for stall in (False, True):
                with suppress(BadInput):
                    plan = build_plan(
                        replace(candidate, reconcile=reconcile, accept_stall=stall), lab.view(), lab.files
                    )
                    if not plan.refusals:
                        return plan
    return None


def run_case(state: dict[str, Any]) -> str:
    """Run the plan for ``state``. Return ``done``, the reason for stopping, or "" if no plan is allowed."""
    lab, request = build_partially_changed_cluster(state)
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
            assert accepts or min(session.lowest_tolerance.values()) >= 0, f"{request.description} lost quorum"
    return "done"


# About 74 % of the plans are allowed. The bound is three standard deviations lower for this number of new states.
@pytest.mark.search("incomplete-changes", sample=30, new=300, at_least={"allowed": 0.66})
def test_plan_for_partially_changed_cluster_never_loses_quorum(search: SearchCase) -> None:
    outcome = run_case(search.keep("cluster", lambda: find_state(search.seed)))
    search.count(allowed=outcome)
    search.expect(outcome in ("", "done"), outcome)


def test_removal_restarts_only_one_member_after_helm_reverts_node_ips() -> None:
    """Helm restores NODE_IPS and the replica count, which leaves a Pending pod.

    The plan pauses the rollout first, so only one member's pod has to restart.
    """
    old_node = "kube-ovn-control-plane2"
    with closing(executors.create("sim", ClusterSpec(members=5, versions=V1_17_6))) as lab:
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
        ("from nb:before:helm", False),  # Kubernetes deletes a member's pod just before the kick.
        ("last OVN_DB_IPS of kube-ovn-controller:before:helm", False),  # The new node's pod cannot start.
        ("minReadySeconds to 30:during:wipe@kube-ovn-control-plane3", True),
        ("resume ovn-central:during:wipe@kube-ovn-control-plane2", True),
        ("restore minReadySeconds:before:wipe@kube-ovn-control-plane4", True),
    ],
)
def test_replacement_finishes_after_interference(fault: str, needs_reconcile: bool) -> None:
    request = PlanRequest("guarded", "replace", "kube-ovn-control-plane3", "kube-ovn-control-plane4")
    run = single_run.run(
        with_fault(Case(request, ClusterSpec(spares=1, versions=V1_17_6), pace=15.0), fault), tell=True
    )
    assert (run.verdict, run.without) == (Verdict.DONE, 0.0)
    assert needs_reconcile == any("--reconcile" in event.text for event in run.story)


def test_rollout_step_pauses_rollout_again_despite_stale_views() -> None:
    """The stale views still show the rollout as paused."""
    request = PlanRequest("guarded", "replace", "kube-ovn-control-plane3", "kube-ovn-control-plane4")
    run = single_run.run(
        with_fault(Case(request, ClusterSpec(spares=1, versions=V1_17_6), pace=15), "roll pod 1 of:during:stale-view")
    )
    assert (run.verdict, run.reasons) == (Verdict.DONE, ())


def test_wiped_first_member_is_not_restarted_where_it_could_bootstrap() -> None:
    first = "kube-ovn-control-plane"
    request = PlanRequest("guarded", "replace", f"{first}3", f"{first}4", fewest_restarts=True)
    run = single_run.run(
        with_fault(
            # Without deletion costs, this is the step after which the plan restarts the first member.
            Case(request, ClusterSpec(spares=1, versions=replace(V1_17_6, kubernetes=(1, 20))), pace=15),
            f"ovn-central to 3:during:wipe@{first}",
        )
    )
    assert run.verdict is Verdict.REFUSED
    assert run.reasons[0].startswith("ALIVE:")
    assert run.reasons[0].endswith("both databases have quorum; fault tolerance: 0)")


if __name__ == "__main__":
    ends = Counter(run_case(find_state(number)).partition(":")[0] or "no plan" for number in range(int(sys.argv[1])))
    print(dict(ends))
