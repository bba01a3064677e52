"""DISK-SPACE refuses a change before it can lose quorum, but does not stop one that is safe to finish."""

from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import Database, Versions, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.preflight import parse_acceptance
from harness.errors import ExitCode
from harness.export.commands import step_commands
from harness.export.script import required_functions, variable_assignments
from harness.procedures import steps
from harness.procedures.diagnosis import blocking_findings, findings
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.rules import disk_space
from harness.runner import Runner
from harness.tape import Tape
from tests.support.operations.operators import Operators
from tests.support.safety_rules.disturbances import REMOVE, REPLACE, SPEC, A, B, C
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab

pytestmark = pytest.mark.slow


def create_lab(release: str = "v1.13.15") -> Lab:
    lab = Lab(replace(SPEC, versions=Versions((1, 30), release, "3.5")), Tape(seed=5))
    lab.sleep(30.0)
    return lab


def fill_disk(lab: Lab, node: str) -> None:
    assert lab.inject(Fault(FaultKind.DISK_FULL, (node,)))


@pytest.mark.parametrize("runs_script", [True, False], ids=["real-script", "canned-status"])
def test_check_and_apply_refuse_removal_if_remaining_disk_is_full(
    runs_script: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab = create_lab()
    operators = Operators(lab, tmp_path, monkeypatch)
    operators.runs_status_script = runs_script
    assert operators.type("check", "remove", B).exit_code == ExitCode.OK
    fill_disk(lab, A)
    pods = lab.view().pods
    for command in (("check", "remove", B), ("apply", "remove", B, "--yes", "--no-write-probe")):
        result = operators.type(*command)
        assert result.exit_code == ExitCode.REFUSED
        assert f"low-disk-space:{A}" in result.output
    assert lab.view().pods == pods
    assert operators.type("check", "remove", B, "--accept-finding", f"low-disk-space:{A}").exit_code == ExitCode.OK


@pytest.mark.parametrize("release", ["v1.12.30", "v1.13.15", "v1.16.1", "v1.16.2"])
@pytest.mark.parametrize("request_", [REMOVE, REPLACE], ids=["remove", "replace"])
def test_full_disk_of_old_node_blocks_no_step(request_: PlanRequest, release: str) -> None:
    lab = create_lab(release)
    # The planner chooses this order if the disk is already full, because the other one restarts the old node.
    plan = build_plan(replace(request_, fewest_restarts=True), lab.view(), lab.files)
    checked = []
    for step in plan.steps:
        view = lab.view()
        reports = tuple(replace(report, free_bytes=0) if report.node == C else report for report in view.reports)
        for guard in step.guards:
            if disk_space.RULE in guard.rules:
                checked.append(guard.check(step, replace(view, reports=reports)))
        if isinstance(step, steps.Remove):
            break
        Runner(lab, replace(plan, steps=(step,))).run()
    assert checked
    assert not any(checked)


def test_full_disk_does_not_block_second_kick() -> None:
    lab = create_lab()
    plan = build_plan(REPLACE, lab.view(), lab.files)
    second_kick = plan.steps.index(steps.Remove(Database.SB, SPEC.address(C)))
    Runner(lab, replace(plan, steps=plan.steps[:second_kick])).run()
    fill_disk(lab, A)
    view = lab.view()
    assert "low-disk-space" in {check.id for check in findings(view)}
    assert "low-disk-space" not in {finding.check.id for finding in blocking_findings(view, [SPEC.address(C)])}
    assert disk_space.before_kick.check(plan.steps[second_kick], view) is None
    assert SPEC.address(C) in health.member_hosts(view, Database.SB)


def test_full_disk_is_reported_before_member_that_it_makes_unresponsive() -> None:
    lab = create_lab()
    fill_disk(lab, C)
    lab.client().start()
    lab.sleep(20.0)
    ids = [check.id for check in findings(lab.view())]
    assert ids.index("low-disk-space") < ids.index("ALIVE")


@pytest.mark.parametrize(("node", "passes"), [(A, False), (C, True)], ids=["remaining node", "old node"])
def test_first_step_of_exports_fails_only_if_remaining_disk_is_full(node: str, passes: bool) -> None:
    lab = create_lab()
    view = lab.view()
    plan = build_plan(REPLACE, view, lab.files)
    fill_disk(lab, node)
    (printed,) = (line.command for line in step_commands(plan.steps, view)[0] if line.rule == "DISK-SPACE")
    assert (run_command(lab, printed).code == 0) is passes
    script = [required_functions(["look"]), *variable_assignments(plan.steps, view)]
    result = run_command(lab, "\n".join([*script, plan.steps[0].called(view, first=True) + " 2>&1"]))
    assert (result.code == 0, "DISK-SPACE" in result.out) == (passes, not passes), result.out


@pytest.mark.parametrize(("accepted", "passes"), [(A, True), (B, False)])
def test_exports_pass_only_if_node_with_full_disk_is_accepted(accepted: str, passes: bool) -> None:
    lab = create_lab()
    fill_disk(lab, A)
    value = f"low-disk-space:{accepted}"
    (printed,) = map(str, disk_space.print_check(replace(lab.view(), accepted=(parse_acceptance(value),)), []))
    assert (run_command(lab, printed).code == 0) is passes
    script = f"{required_functions(['low_disk_space'])}\nns=kube-system OVNSWAP_ACCEPT_FINDING={value}\nlow_disk_space"
    assert (run_command(lab, script).code == 0) is passes


def test_exports_only_warn_if_check_cannot_run() -> None:
    lab = create_lab()
    (printed,) = map(str, disk_space.print_check(lab.view(), []))
    assert lab.inject(Fault(FaultKind.KUBELET_STOP, (A,)))
    for command in (printed, f"{required_functions(['low_disk_space'])}\nns=kube-system\nlow_disk_space 2>&1"):
        result = run_command(lab, command)
        assert result.code == 0
        assert "warning" in result.out
