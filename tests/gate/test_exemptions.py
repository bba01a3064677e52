"""Tests of the control runs that decide whether a failed run is exempt, and of the cluster with old files."""

from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_16_2, V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.gate.engine import run_gate
from harness.gate.exemptions import GateJudge
from harness.gate.result import is_failed_run
from harness.gate.scripts import SCRIPT_REQUEST, Script
from harness.gate.stages import select_applicable_clusters
from harness.gate.subject import Subject, built_in_subjects
from harness.procedures import steps
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.single_run import RunSummary, Verdict
from tests.support.gate import SINGLE_RUN
from tests.support.messages import build_reasons
from tests.support.paths import RUNBOOKS_DIR

FIRST, SECOND, THIRD = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3))
THREE_MEMBERS = ClusterSpec(members=3, spares=1, versions=V1_17_6)


def build_script_case(*faults: str) -> Case:
    return Case(SCRIPT_REQUEST, THREE_MEMBERS, tuple(map(PlannedFault.parse, faults)))


@pytest.mark.slow
@pytest.mark.parametrize(("second_fault", "is_exempt"), [("crash", False), ("node-loss", True)])
def test_script_pair_without_quorum_is_exempt_only_if_idle_cluster_loses_quorum(
    second_fault: str, is_exempt: bool
) -> None:
    case = build_script_case(f"1:after:node-loss@{FIRST}", f"2:after:{second_fault}@{SECOND}")
    problems = build_reasons("L1: nb has no leader")
    run = RunSummary(case, Verdict.STUCK, problems, ("1",), (0, 0), 0, 0, 0, (), "", 0, ends_without_quorum=True)
    assert (GateJudge()("pairs", run).verdict is Verdict.LAID) is is_exempt


@pytest.mark.slow
def test_script_failure_is_exempt_only_if_fault_causes_it_without_script() -> None:
    data = b"#!/bin/bash\nkubectl -n kube-system scale deployment ovn-central --replicas=0\n"
    stop_all, read_only = (Script(Path("a.sh"), data=text) for text in (data, b"#!/bin/bash\nkubectl get nodes\n"))
    for script, fault, is_exempt in ((stop_all, "crash", False), (read_only, "wipe", True)):
        # A wiped disk is a failure only if the leader checker does not kick the stale member.
        case = replace(build_script_case(f"0:before:{fault}@{SECOND}"), spec=replace(THREE_MEMBERS, versions=V1_16_2))
        run = script.run(case).summary(case)
        assert run.has_failed
        assert (GateJudge()("faults", run).verdict is Verdict.LAID) is is_exempt


@pytest.mark.slow
def test_plan_that_keeps_old_files_of_new_node_fails_on_one_gate_cluster() -> None:
    (guarded,) = built_in_subjects("guarded:add", (2,))
    plan = guarded.plan(guarded.select_clusters()[0])[0]
    edited = replace(plan, steps=tuple(step for step in plan.steps if not isinstance(step, steps.ClearFiles)))
    subject = Subject("plan.json", "add", file="plan.json", member_counts=(2,), saved_plan=(edited, ()))
    variants, _ = select_applicable_clusters(subject, VERSION_PROFILES[:1])
    failed = [variant for variant in variants if is_failed_run(single_run.run(subject.case(variant)), variant)]
    assert [bool(variant.node_with_old_files) for variant in failed] == [True]


@pytest.mark.slow
def test_gate_fails_program_that_keeps_old_files_of_new_node(tmp_path: Path) -> None:
    text = (RUNBOOKS_DIR / "operators/replace.zh.md").read_text(encoding="utf-8")
    (path := tmp_path / "replace.md").write_text(text.replace("ssh sh-m4 rm", "ssh sh-m4 ls"), encoding="utf-8")
    subject = Subject.program(str(path), path.read_bytes(), THREE_MEMBERS, ())
    result = run_gate(replace(subject, max_stall=90), replace(SINGLE_RUN, runs=12))  # The runbook can also stall sb.
    assert [bool(failure.variant.node_with_old_files) for failure in result.failures] == [True]
