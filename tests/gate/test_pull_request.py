"""Tests of the fixed list of cases and of inherited failures. The runs themselves are scripted."""

from dataclasses import replace
from itertools import takewhile

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster import Database, Versions
from harness.cluster.runs.events import Event, EventKind
from harness.emulator.sandbox.unsupported import UnsupportedCommand
from harness.gate.baselines.approvals import PullRequestApproval, _hash_comparison, add_expired_approvals
from harness.gate.baselines.case_mapping import map_faults
from harness.gate.baselines.compare import explain_new_failure
from harness.gate.baselines.inheritance import OTHER_SEEDS, BaseRuns, inherit_gaps
from harness.gate.report.github import format_annotations, format_job_summary
from harness.gate.report.json_data import gate_data
from harness.gate.report.junit import format_junit
from harness.gate.report.page import gate_page
from harness.gate.report.text import describe_base_failure, format_gate_report
from harness.gate.result import FAILED, INCONCLUSIVE, PASSED, BaseFailure
from harness.gate.settings import GateSettings, PullRequest
from harness.gate.stage_runner import StageRunner
from harness.gate.stages import StageCase, build_stages
from harness.gate.subject import Subject, built_in_subjects
from harness.invariants import Violation
from harness.invariants.liveness import WriteOutage
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.receipt import INTERRUPTED
from harness.rehearsal.single_run import Verdict
from harness.report.page import render
from harness.runbooks.lint.rules import NOT_REACHED, NOT_TRIED, build_line_finding
from tests.support.cli import ovnswap
from tests.support.gate import succeed
from tests.support.messages import mentions

(SUBJECT,) = built_in_subjects("guarded:remove")
VARIANT = SUBJECT.select_clusters()[0]
CASE = Case(PlanRequest("guarded", "remove", "old"))
PROFILES = (
    V1_13_OVS_3_1,
    Versions(kubernetes=(1, 22), kube_ovn="v1.16.2", ovs="3.5.4"),
    Versions(kubernetes=(1, 27), kube_ovn="master", ovs="newest"),
    Versions(kubernetes=(1, 20), kube_ovn="v1.15.9", ovs="3.5.4"),
    Versions(kubernetes=(1, 22), kube_ovn="v1.15.24", ovs="3.5.4"),
)
"""The releases for which the digests in this file were printed. A digest covers the tested releases."""
SETTINGS = GateSettings(profiles=PROFILES, pull_request=PullRequest())
OLD, NEW = (Subject("a.md", "remove", file="a.md", data=data) for data in (b"old", b"new"))
ALL_FAILURES_DIGEST = "84aaab8047df2e20"
"""The widest digest that ovnswap 0.8.0 printed for the change from ``OLD`` to ``NEW``."""


def generate_faults():
    for step in (1, 2, 3):
        for node in "abc":
            case = replace(CASE, planned_faults=(PlannedFault(step, Position.BEFORE, "crash", node),))
            yield StageCase("faults", VARIANT, case, 3, is_revealing=step == 1 and node != "c")


STAGES = build_stages(
    lambda: iter([StageCase("calm", VARIANT, CASE)]),
    lambda: iter([StageCase("corpus", VARIANT, replace(CASE, moved=True))]),
    lambda: (StageCase("schedules", VARIANT, replace(CASE, seed=seed)) for seed in range(40)),
    generate_faults,
    lambda: iter([StageCase("pairs", VARIANT, replace(CASE, pace=1))]),
    (),
)


def violate(*properties, case=CASE, **fields):
    reasons = tuple(Violation(name, "details") for name in properties)
    return replace(succeed(case), **{"verdict": Verdict.UNSAFE, "problems": reasons, "without": 40.0, **fields})


def lose_quorum(case):
    return violate("P2", case=case)


def stall(case, seconds=100.0):
    if case.planned_faults:
        return succeed(case)
    violation = WriteOutage(Database.SB, 0.0, seconds, 18.0, None).violation
    return replace(succeed(case), verdict=Verdict.STUCK, problems=(violation,), stalls=(0.0, seconds))


def gate(simulate=succeed, simulate_base=succeed, *, seconds_per_run=1, budget=1000):
    started = []
    settings = replace(SETTINGS, budget=budget, started_at=0, clock=lambda: len(started) * seconds_per_run)

    def run(cases, simulate=simulate):
        for case in takewhile(lambda _: not settings.is_expired(), cases):
            started.append(case)
            yield simulate(case)

    base = BaseRuns(
        SUBJECT, SUBJECT, lambda cases, *_: ((old.case, old) for old in run(cases, simulate_base)), settings
    )
    runner = StageRunner(STAGES, settings, lambda *_: None, 0, base=base)
    runner.run_cases(run)
    return runner.result(SUBJECT, "")


def test_fixed_list_does_not_depend_on_speed():
    fast, slow = gate(), gate(seconds_per_run=45)
    assert fast.pull_request == slow.pull_request
    runs = {stage.name: stage.total_runs for stage in slow.stages}
    assert runs == {"calm": 1, "schedules": 16, "faults": 4, "corpus": 1, "pairs": 0}
    assert (slow.verdict, slow.has_first_round) == (PASSED, True)


@pytest.mark.parametrize(("simulate", "runs"), [(succeed, 22), (lose_quorum, 44)])
def test_timeout_at_any_run_is_inconclusive(simulate, runs):
    assert {gate(simulate, simulate, budget=budget).verdict for budget in range(1, runs)} == {INCONCLUSIVE}
    assert gate(simulate, simulate, budget=runs + 1).verdict == PASSED


def test_new_failure_blocks_although_gate_times_out_afterwards():
    result = gate(lambda case: lose_quorum(case) if case.planned_faults else succeed(case), budget=28)
    assert (result.verdict, result.has_missing_runs) == (FAILED, True)
    assert mentions("\n".join(format_gate_report([result])), "approve: not possible", result.incomplete_reason)


def test_rare_failure_of_base_is_inherited_unless_it_now_occurs_with_usual_timing():
    def fail_with(seed):
        return lambda case: lose_quorum(case) if case.seed == seed else succeed(case)

    assert gate(fail_with(3), fail_with(OTHER_SEEDS[-1])).verdict == PASSED
    assert gate(fail_with(3), succeed).verdict == FAILED
    assert gate(fail_with(None), fail_with(OTHER_SEEDS[-1])).verdict == FAILED


def test_fault_at_new_change_keeps_its_distance_from_previous_change():
    placements = map_faults([PlannedFault.parse("2:after:crash@a")], "axb", "ab", first_step=0, times=(1, 10, 40))
    assert [(fault.step, fault.delay) for (fault,) in placements] == [(1, 9), (2, 0)]


def test_stall_of_plan_is_inherited_unless_it_is_longer():
    assert gate(stall, stall).verdict == PASSED
    assert gate(stall, lambda case: stall(case, 30.0)).verdict == FAILED
    assert gate(stall, succeed).verdict == FAILED


@pytest.mark.parametrize("simulate", [stall, lose_quorum])
def test_every_format_shows_inherited_failure_with_replay(simulate):
    results = [gate(simulate, simulate)]
    lines = (format_gate_report(results), format_gate_report(results, details=False), format_annotations(results))
    for report in (
        *map("\n".join, lines),
        format_job_summary(results),
        format_junit(results),
        render(gate_page(results)),
    ):
        assert "inherited" in report
        assert "ovnswap replay" in report
        assert "fails in the same case" in report


def test_inherited_failure_shows_schedule_and_problem_of_base():
    def fail_with(seed, *violations):
        return lambda case: violate(case=case, problems=violations) if case.seed == seed else succeed(case)

    seed, other, same = OTHER_SEEDS[2], Violation("P5", "another bug"), Violation("P2", "nb lost quorum in the base")
    result = gate(fail_with(3, Violation("P2", "sb lost quorum")), fail_with(seed, other, same))
    assert f"  base: fails with --seed {seed} instead: nb lost quorum in the base (P2)" in format_gate_report([result])
    (inherited,) = gate_data([result])["subjects"][0]["pullRequest"]["inherited"]
    assert (inherited["baseFailure"]["seed"], inherited["baseFailure"]["problem"]) == (seed, str(same))


def test_base_failure_names_only_fault_and_release_that_differ():
    (failure,) = gate(lose_quorum, lose_quorum).inherited_failures
    case = failure.shortest_run.case
    spec = replace(case.spec, versions=replace(case.spec.versions, kube_ovn="v1.14.9"))
    own = replace(case, spec=spec, planned_faults=(PlannedFault.parse("7:after:crash@a"),))
    text = describe_base_failure(replace(failure, base_failure=BaseFailure(own, "no leader")))
    assert text == "fails with --kube-ovn v1.14.9 --at 7:after:crash@a instead: no leader"


def test_new_failure_has_no_base_failure():
    (failure,) = gate(lose_quorum).failures
    assert not describe_base_failure(failure)


@pytest.mark.parametrize(
    ("run", "is_inherited"),
    [
        (violate("P1", "P2"), True),
        (violate("P2", without=5.0), True),
        (violate("P2", without=62.0), True),
        (violate("P2", without=63.0), False),
        (violate("P2", "P5"), False),
        (violate("P1", "P1"), False),
        (violate("P2", leftovers=(Violation("P9", "details"),)), False),
        (violate("P2", ends_without_quorum=True), False),
        (violate("P2", lowest=0), False),
        (violate("P2", stalls=(30.0, 100.0)), False),
        (violate("P2", stalls=(0.0, 150.0)), False),
        (violate("P2", stalls=(0.0, 150.0), northd_backoff=30.0), True),
        (violate("P2", at_zero=100.0), False),
    ],
)
def test_failure_is_inherited_only_if_base_fails_as_badly(run, is_inherited):
    assert (not explain_new_failure(run, violate("P1", "P2", stalls=(0.0, 100.0)))) == is_inherited


def test_number_of_quorum_losses_counts_only_without_fault():
    losses = (Event(1.0, "lost", EventKind.NO_QUORUM),) * 2
    base = violate("P2", story=losses[:1])
    assert explain_new_failure(violate("P2", story=losses), base)
    assert not explain_new_failure(violate("P2", story=losses, case=next(generate_faults()).case), base)


def test_incomplete_change_is_new_if_script_no_longer_reports_error():
    silent, reported = (violate("P9", verdict=Verdict.STUCK, ends=(code,)) for code in "01")
    assert explain_new_failure(silent, reported)
    assert not explain_new_failure(reported, silent)


@pytest.mark.parametrize(
    ("fault", "steps", "expected"),
    [
        ("0:before", "xabc", ["0:before"]),
        ("3:tolerance=0", "xabc", ["2:tolerance=0"]),
        ("2:during", "ac", ["3:during"]),
        ("2:during", "axc", ["2:during"]),
        ("2:during", "axbc", ["1:after", "2:before"]),
        ("1:after", "xabc", ["0:before", "1:before"]),
        ("4:before", "abcx", ["3:after"]),
        ("3:during", "axyc", ["2:during", "1:after", "3:before"]),
    ],
)
def test_fault_follows_its_step_to_base(fault, steps, expected):
    placements = map_faults([PlannedFault.parse(f"{fault}:crash@a")], steps, "abc", first_step=0)
    assert [str(planned_fault) for (planned_fault,) in placements] == [f"{position}:crash@a" for position in expected]


def approve(result, digest="", subject=NEW):
    settings = replace(SETTINGS, pull_request=PullRequest({digest: "ticket 3"}))
    return PullRequestApproval(subject, OLD, settings).apply(result)


def test_released_approval_covers_difference_but_no_failure():
    slower = replace(gate(), subject=NEW, regressions=("slower",))
    digest = _hash_comparison(NEW, OLD, SETTINGS.profiles)
    assert approve(slower, digest).verdict == PASSED
    assert approve(gate(lose_quorum), digest).verdict == FAILED


def fail_in_many_ways(case):
    if not case.planned_faults:
        return stall(case)
    step, node = case.planned_faults[0].step, case.planned_faults[0].node
    return violate(f"P{step + 1}", case=case, without=900.0 if node == "b" else 2.0)


def test_one_digest_accepts_every_kind_of_failure_that_summary_lists():
    failed = replace(gate(fail_in_many_ways), regressions=("slower",))
    offered = approve(failed)
    assert offered.approval_digest == approve(replace(gate(), regressions=("slower",))).approval_digest
    listed = format_job_summary([offered]).partition("an approval would accept:")[2].partition("approve:")[0]
    for problem in ("P2", "P3", "P4", "L2", "slower", "up to 900 s"):
        assert problem in listed
    assert approve(failed, offered.approval_digest).verdict == PASSED


@pytest.mark.parametrize("has_base_commit", [False, True])
def test_digest_of_comparison_approves_changed_library_only_outside_pull_request(has_base_commit, tmp_path):
    (tmp_path / "lib.sh").write_text("sleep 1\n")
    (path := tmp_path / "a.sh").write_text(". ./lib.sh\n")
    subject = Subject("a.sh", "remove", file=str(path), data=path.read_bytes())
    slower = replace(gate(), subject=subject, regressions=("slower",))
    digest = _hash_comparison(subject, subject, PROFILES)
    settings = replace(SETTINGS, pull_request=PullRequest({digest: "ticket"}, tmp_path if has_base_commit else None))
    assert bool(PullRequestApproval(subject, subject, settings).apply(slower).approval) != has_base_commit


@pytest.mark.parametrize("digest", ["d160835b3ca62928", ALL_FAILURES_DIGEST], ids=["fault-free", "all-failures"])
def test_digest_of_0_8_is_reported_as_expired_beside_new_one(digest):
    (result,) = add_expired_approvals([approve(gate(stall), digest)], PullRequest({digest: "ticket 3"}))
    assert (result.verdict, result.expired_approvals) == (FAILED, ("ticket 3",))
    report = format_job_summary([result])
    assert "expired: ticket 3" in report
    assert result.approval_digest in report


def test_only_unmerged_approval_of_same_procedure_is_reported_as_expired(tmp_path):
    failed, other = replace(gate(stall), subject=NEW), replace(NEW, file="b.md")
    earlier, merged = (approve(failed, subject=replace(NEW, data=data)).approval_digest for data in (b"1", b"2"))
    (tmp_path / "gate-approvals.txt").write_text(f"{merged} merged\n")
    approvals = {earlier: "earlier", merged: "merged", approve(failed, subject=other).approval_digest: "other"}
    results = add_expired_approvals([approve(failed), replace(gate(), subject=other)], PullRequest(approvals, tmp_path))
    assert [result.expired_approvals for result in results] == [("earlier",), ()]


def test_approval_covers_neither_lost_write_nor_other_cluster():
    failed = gate(lambda case: lose_quorum(case) if case.planned_faults else succeed(case))
    digest = approve(failed).approval_digest
    assert approve(failed, digest).verdict == PASSED
    assert approve(failed, digest, replace(NEW, member_counts=(5,))).verdict == FAILED
    lost = gate(lambda case: violate("P2", "S17", case=case) if case.planned_faults else succeed(case))
    assert approve(lost, digest).verdict == FAILED


UNREACHED = build_line_finding(NOT_REACHED, "lib/steps.sh", 31, "kubectl ko sb kick 1a2b", "pass arguments")
GAPS = {
    "unreached": {"findings": (UNREACHED,)},
    "not-tried": {"findings": (build_line_finding(NOT_TRIED, "lib/steps.sh", 31, "kubectl edit x", "stub it"),)},
    "refused": {"refused": (UnsupportedCommand("aws ec2 stop", 31, changes=True, decides=False, file="lib/steps.sh"),)},
    "idle": {"is_idle": True, "stages": ()},
    "not-run": {"not_run_reason": "it changes nothing", "stages": ()},
    "export": {"unexecuted_export": "unknown module"},
}


@pytest.mark.parametrize("name", GAPS)
def test_only_current_digest_approves_gap(name):
    result = replace(gate(), subject=NEW, **GAPS[name])
    offered = approve(result)
    assert offered.verdict == INCONCLUSIVE
    assert f"untested: {result.gaps[0].description}" in format_job_summary([offered])
    assert approve(result, offered.approval_digest).verdict == PASSED
    assert approve(result, ALL_FAILURES_DIGEST).verdict == INCONCLUSIVE


@pytest.mark.parametrize("name", GAPS)
def test_gap_is_inherited_unless_untested_code_or_arguments_changed(name, tmp_path):
    (path := tmp_path / "a.sh").write_text("first\n")
    base = Subject("a.sh", "remove", file=str(path), data=path.read_bytes())

    def inherit(**changes):
        return inherit_gaps(replace(gate(), subject=replace(base, **changes), **GAPS[name]), base, PullRequest())

    assert inherit(data=b"# Reviewed.\nfirst\n").verdict == PASSED
    assert inherit(data=b"first\nsecond\n").verdict == INCONCLUSIVE
    assert inherit(arguments=("--force",)).verdict == INCONCLUSIVE


def test_unreached_command_is_inherited_only_as_often_as_base_has_it():
    result = replace(gate(), subject=NEW, findings=(UNREACHED,), base_unreached_commands=(UNREACHED.seen,))
    assert inherit_gaps(result, OLD, PullRequest()).verdict == PASSED
    twice = replace(result, findings=(UNREACHED, replace(UNREACHED, line=40)))
    assert [gap.line for gap in inherit_gaps(twice, OLD, PullRequest()).gaps] == [40]


@pytest.mark.parametrize("name", ["unreached", "not-tried", "refused"])
def test_every_format_names_file_and_line_of_gap_before_and_after_approval(name):
    result = replace(gate(), subject=NEW, **GAPS[name])
    assert "lib/steps.sh:31" in result.inconclusive_reason
    results = [approve(result, approve(result).approval_digest)]
    lines = (format_gate_report(results), format_gate_report(results, details=False), format_annotations(results))
    visible_summary = format_job_summary(results).partition("<details>")[0]
    for report in (*map("\n".join, lines), visible_summary, format_junit(results), render(gate_page(results))):
        assert "1 untested part approved" in report
        assert "lib/steps.sh:31" in report


def test_incomplete_gate_is_neither_inherited_nor_approved():
    digest = approve(gate(stall)).approval_digest
    for incomplete in (gate(budget=20), replace(gate(), incomplete_reason=INTERRUPTED, is_interrupted=True)):
        result = replace(incomplete, subject=NEW, findings=(UNREACHED,))
        assert not approve(result).approval_digest
        assert approve(result, digest).verdict == INCONCLUSIVE
        assert inherit_gaps(result, NEW, PullRequest()).verdict == INCONCLUSIVE


def test_summary_shows_name_of_procedure_as_text():
    result = replace(gate(), subject=replace(SUBJECT, label="[a](b)<i>*c*"))
    assert format_job_summary([result]).startswith(r"### \[a\](b)&lt;i>\*c\*:")


@pytest.mark.parametrize("mode", ["--mutants", "--controller=true"])
def test_depth_is_rejected_in_mode_that_would_ignore_it(mode):
    result = ovnswap("gate", "guarded:remove", "--depth", "quick", mode)
    assert result.exit_code == 2
    assert "--depth" in result.stderr
