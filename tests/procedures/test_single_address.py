"""Tests for changes that pass through one address, with which a new pod of Kube-OVN v1.17 is a standalone leader."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_16_24, V1_17_6
from harness import ClusterSpec, create_cluster, run
from harness.cluster import DATABASES, health
from harness.executors.sim.machine import SimulatedMachine
from harness.procedures import guarded, steps
from harness.procedures.blocks import MemberChange
from harness.procedures.guarded import PlanOptions
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.verdict import Verdict
from harness.runner import Runner
from tests.support.step_lookup import with_fault
from tests.support.views import healthy, names_of

A, B = names_of(2)
STALL = PlanOptions(accept_stall=True)
FEWEST = PlanOptions(accept_stall=True, fewest_restarts=True)
CHANGES = {"add": (None, B), "replace": (A, B), "remove": (B, None)}
"""The old and the new node of each change."""


def plan_change(view, old, new, options=STALL):
    if old is None:
        return guarded.add(view, new, options)
    if new is None:
        return guarded.remove(view, old, options)
    return guarded.replace(view, old, new, options)


def extends_list_before_scaling(plan):
    first_roll = next(index for index, step in enumerate(plan.steps) if isinstance(step, steps.RollNextPod))
    return first_roll < plan.steps.index(steps.Scale("ovn-central", 2))


@pytest.fixture
def standalone_starts(monkeypatch):
    """Return a list that collects the name of each machine that starts a standalone server."""
    names, start = [], SimulatedMachine._start_standalone

    def record(machine, database):
        names.append(machine.name)
        return start(machine, database)

    monkeypatch.setattr(SimulatedMachine, "_start_standalone", record)
    return names


@pytest.mark.parametrize(("verb", "options"), [("replace", STALL), ("replace", FEWEST), ("add", FEWEST)])
@pytest.mark.parametrize(("release", "is_extended_first"), [("v1.17.0", True), ("v1.17.6", True), ("v1.16.24", False)])
def test_only_member_restarts_before_second_pod_exists_since_1_17(verb, options, release, is_extended_first):
    plan = plan_change(healthy(1, 1).kube_ovn(release).view(), *CHANGES[verb], options)
    assert not plan.refusals
    assert extends_list_before_scaling(plan) is is_extended_first


@pytest.mark.parametrize(("members", "release", "count"), [(1, "", 1), (1, "v1.16.24", 0), (3, "", 0)])
def test_plan_warns_about_single_address_if_release_is_unknown(members, release, count):
    view = healthy(members, 1).kube_ovn(release).view()
    plan = guarded.replace(view, A, view.nodes[-1].name, STALL)
    assert sum("one address" in check.seen for check in plan.checks) == count


@pytest.mark.parametrize(("versions", "refusals"), [(V1_17_6, ["VERSION"]), (V1_16_24, [])])
def test_adding_to_only_member_is_refused_if_platform_manages_label(versions, refusals):
    spec = ClusterSpec(members=1, spares=1, versions=versions, label=("node-role.kubernetes.io/control-plane", ""))
    with closing(create_cluster("sim", spec)) as lab:
        assert [check.id for check in guarded.add(lab.view(), B, STALL).refusals] == refusals


def test_blocks_replace_only_member_without_standalone_server(standalone_starts):
    with closing(create_cluster("sim", ClusterSpec(members=1, spares=1, versions=V1_17_6))) as lab:
        change = MemberChange(lab.view(), old=A, new=B, options=STALL)
        phases = ("start", "join_member", "remove_member", "restart_central", "update_clients", "finish")
        run(lab, change.plan(*(getattr(change, phase)() for phase in phases)))
        assert health.all_member_hosts(lab.view()) == {lab.view().node(B).address}
    assert standalone_starts == []


@pytest.mark.parametrize("has_old_order", [False, True])
def test_rehearsal_fails_if_standalone_server_becomes_ready(has_old_order, monkeypatch):
    if has_old_order:
        monkeypatch.setattr(
            "harness.procedures.planning.order.to_steps.is_standalone_with_one_address", lambda _: False
        )
    request = PlanRequest("guarded", "replace", A, B, accept_stall=True)
    result = single_run.run(Case(request, ClusterSpec(members=1, spares=1, versions=V1_17_6)))
    assert {violation.invariant for violation in result.violations} == ({"S15"} if has_old_order else set())
    assert result.verdict is (Verdict.UNSAFE if has_old_order else Verdict.DONE)


@pytest.mark.parametrize("step", ["set OVN_DB_IPS of kube-ovn-controller", "roll pod 1"])
def test_reverted_node_ips_starts_no_standalone_server(step, standalone_starts):
    request = PlanRequest("guarded", "add", B, accept_stall=True)
    case = Case(request, ClusterSpec(members=1, spares=1, versions=V1_17_6))
    assert single_run.run(with_fault(case, f"{step}:before:reset")).verdict is Verdict.DONE
    assert standalone_starts == []


LAST_STEPS = {"add": 18, "replace": 29, "remove": 18}
"""The number of the last step of each change that concerns ovn-central."""


@pytest.mark.slow
@pytest.mark.sampled("single address", 12)
@pytest.mark.parametrize("is_rollback", [False, True], ids=["resume", "rollback"])
@pytest.mark.parametrize(("verb", "stop"), [(verb, n) for verb, last in LAST_STEPS.items() for n in range(5, last + 1)])
def test_interrupted_change_starts_no_standalone_server(verb, stop, is_rollback, standalone_starts):
    old, new = CHANGES[verb]
    members = 2 if verb == "remove" else 1
    with closing(create_cluster("sim", ClusterSpec(members=members, spares=2 - members, versions=V1_17_6))) as lab:
        plan = plan_change(lab.view(), old, new)
        if is_rollback and not plan.steps[stop - 1].safe_point and isinstance(plan.steps[stop - 1], steps.Remove):
            stop += 1  # A rollback between the two kicks finishes the removal first.
        Runner(lab, replace(plan, steps=plan.steps[:stop])).run()
        lab.sleep(30.0)
        if is_rollback:
            old, new = new, old
        run(lab, plan_change(lab.view(), old, new))
        view = lab.view()
    expected = {view.node(name).address for name in (A, B) if name != old}
    assert all(set(health.member_hosts(view, database)) == expected for database in DATABASES)
    assert standalone_starts == []
