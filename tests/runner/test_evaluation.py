"""The rules of evaluate_run that the table of routes in tests/runner/test_damage_table.py does not cover."""

import re
import shlex
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, Fault, FaultKind, executors, rehearse, scenario
from harness.cluster import Database
from harness.cluster.names import CONTROLLER
from harness.cluster.sizes import DatabaseSizes
from harness.errors import BadInput
from harness.invariants import EndState, violations
from harness.invariants.liveness import WorkloadsServe
from harness.operations.custom.start_checks import add_start_checks
from harness.procedures import documented, guarded
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.verdict import Verdict
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap

SPEC = ClusterSpec(members=3, spares=1, versions=V1_16_2)
FIRST, _, THIRD, SPARE = SPEC.node_names()


@pytest.fixture
def lab():
    with closing(executors.create("sim", SPEC)) as cluster:
        yield cluster


def list_refusals(lab, request, view=None, **options):
    view = view or lab.view()
    plan = add_start_checks(request, build_plan(request, view, lab.files), view, lab.files, **options)
    return [f"{check.id}: {check.seen}" for check in plan.refusals]


def test_assert_end_explains_stall_of_documented_addition_unless_it_is_accepted(lab):
    outcome = scenario.swap(lab, documented.add(lab.view(), SPARE), pace=5)
    with pytest.raises(AssertionError, match=r"(?s)nb acknowledged no writes.*caused by step.*fix: .*L2: "):
        scenario.assert_end(outcome)
    scenario.assert_violates(outcome, "L2")
    scenario.assert_end(outcome, accept=["L2"])
    scenario.assert_end(outcome, max_stall=outcome.stall() + 1)
    with pytest.raises(AssertionError, match="L2: "):
        scenario.assert_end(outcome, max_stall=outcome.stall() - 1, accept=["P2"])


@pytest.mark.parametrize(
    ("options", "error"),
    [({"accept": ["P99"]}, ValueError), ({"accept": "P2"}, ValueError), ({"max_stall": float("nan")}, BadInput)],
)
def test_assert_end_rejects_invalid_acceptance(lab, options, error):
    with scenario.observe(lab) as observation:
        lab.sleep(15)
    with pytest.raises(error):
        scenario.assert_end(observation.outcome, **options)


def test_stall_after_fault_is_measured_in_both_databases_but_not_limited(lab):
    with scenario.observe(lab) as observation:
        lab.sleep(15)
        lab.inject(Fault(FaultKind.SB_CUT, (scenario.leader(lab, Database.SB),)))
        lab.sleep(40)
        lab.inject(Fault(FaultKind.HEAL))
    outcome = observation.outcome
    assert outcome.stall() == outcome.stall(Database.SB) > outcome.stall(Database.NB) > 3
    scenario.assert_end(outcome, max_stall=3)


def test_start_checks_refuse_documented_procedure_only_if_it_does_damage(lab):
    assert list_refusals(lab, PlanRequest("documented", "remove", THIRD))[0].startswith("Q-PLAN: nb would lose quorum")
    addition = PlanRequest("documented", "add", SPARE)
    assert "acknowledged no writes" in list_refusals(lab, addition)[0]
    assert list_refusals(lab, addition, max_stall=300) == []


@pytest.mark.slow
@pytest.mark.parametrize(("sizes", "is_refused"), [(DatabaseSizes(10, 40), False), (DatabaseSizes(150, 600), True)])
def test_start_checks_refuse_guarded_plan_if_large_database_stalls_writes(sizes, is_refused):
    request = PlanRequest("guarded", "replace", FIRST, SPARE)
    with closing(executors.create("sim", replace(SPEC, sizes=sizes))) as lab:
        refusals = list_refusals(lab, request)
        assert ["acknowledged no writes" in refusal for refusal in refusals] == [True] * is_refused
        assert list_refusals(lab, request, max_stall=600) == []
        assert list_refusals(lab, request, has_started=True) == []


@pytest.mark.slow
@pytest.mark.parametrize(("max_stall", "failed_runs"), [(None, 1), (300, 0)])
def test_rehearsal_of_built_in_procedure_fails_if_it_stalls_without_fault(lab, max_stall, failed_runs):
    plan = documented.add(lab.view(), SPARE)
    result = rehearse(plan, cluster=SPEC, faults=["delay"], runs=2, jobs=1, max_stall=max_stall)
    assert result.tally.by_invariant["L2"] == result.tally.failed_runs == failed_runs


def list_workload_problems(before, view):
    return [violation.text for violation in violations(EndState(view, frozenset(), before=before), [WorkloadsServe])]


def change_controller(view, **changes):
    workloads = (replace(item, **changes) if item.name == CONTROLLER else item for item in view.workloads)
    return replace(view, workloads=tuple(workloads))


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"replicas": 0, "ready": 0}, "was left at 0 replicas"),
        ({"ready": 0}, "has no Ready pod"),
        ({"env": {"OVN_DB_IPS": "192.0.2.1,192.0.2.2"}}, "cannot reach the members"),
    ],
)
def test_workload_problem_counts_only_if_it_is_new(lab, changes, problem):
    healthy = lab.view()
    broken = change_controller(healthy, **changes)
    assert [problem in text for text in list_workload_problems(healthy, broken)] == [True]
    assert list_workload_problems(broken, broken) == list_workload_problems(broken, healthy) == []


def test_crashing_workload_must_not_be_left_stopped(lab):
    crashing = change_controller(lab.view(), ready=0)
    assert len(list_workload_problems(crashing, change_controller(crashing, replicas=0))) == 1


def test_workload_may_be_unready_while_all_its_nodes_are_down(lab):
    healthy = lab.view()
    down = replace(change_controller(healthy, ready=0), nodes=tuple(replace(n, ready=False) for n in healthy.nodes))
    assert list_workload_problems(healthy, down) == []


def test_guarded_plan_passes_with_default_limit(lab):
    outcome = scenario.swap(lab, guarded.replace(lab.view(), FIRST, SPARE))
    assert outcome.evaluate(None).violations == ()
    assert outcome.evaluate(0.5).violations[0].invariant == "L2"


@pytest.mark.parametrize("workload", [f"deployment/{CONTROLLER}", "daemonset/ovs-ovn"])
def test_script_may_end_with_restart_of_client(tmp_path, workload):
    script = tmp_path / "restart.sh"
    script.write_text(f"#!/bin/bash\nkubectl -n kube-system rollout restart {workload}\n")
    assert run_script(script, SPEC).verdict == (Verdict.DONE, ())


@pytest.mark.parametrize("cause", ["paused northd", "unlisted members"])
def test_client_that_skips_writes_measures_whole_stall_of_sb(lab, cause):
    def set_broken(is_broken):
        if cause == "paused northd":
            for node in SPEC.node_names()[: SPEC.members]:
                assert lab.control_northd(node, "pause" if is_broken else "resume").ok
        else:
            lab.set_env("DaemonSet", "ovs-ovn", "OVN_DB_IPS", "192.0.2.7" if is_broken else members)
            lab.delete_pods("ovs")

    members, client = ",".join(lab.view().node_ips), lab.client()
    client.start(skips_idle_writes=True)
    lab.sleep(33)
    set_broken(True)
    lab.sleep(25)
    set_broken(False)
    lab.sleep(30)
    assert client.stop().without_backoff().longest_stall(Database.SB) >= 23


@pytest.mark.slow
def test_next_command_of_check_keeps_accepted_stall():
    checked = ovnswap("check", "add", SPARE, "--procedure", "documented", "--backend", "sim", "--max-stall", "300")
    assert "but writes stalled for" in checked.stdout
    command = re.search(r"next: ovnswap (.*)", checked.stdout)[1]
    assert (checked.exit_code, ovnswap(*shlex.split(command)).exit_code) == (0, 0)
