"""Tests for the gate's mutation testing, on a sample of mutants. ``make gate`` runs all mutants of all procedures."""

import re
from dataclasses import replace
from types import SimpleNamespace

import pytest

from harness.gate.mutation import mutants, runs, scoring
from harness.gate.mutation.runs import EQUIVALENT, LINT, MONITOR, RUN, SURVIVED, MutantResult
from harness.gate.mutation.scoring import MutationScore, explain_equivalence
from harness.gate.report.mutants import format_mutation_scores, mutants_data
from harness.gate.settings import GateSettings
from harness.gate.subject import built_in_subjects
from harness.invariants.procedure.deletions import FilesAfterRemoval
from harness.procedures import mutations
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.single_run import Verdict
from tests.support.cli import ovnswap
from tests.support.messages import labeled, mentions, numbers_in

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("faults_of_0_6")]

OLD_NODE = "kube-ovn-control-plane3"


def run_mutant(item: tuple[runs.MutantClusters, str]) -> MutantResult:
    """Run a mutant's test cases until one detects it. ``item`` holds the test clusters and the mutation."""
    result = runs.run_first_pass(item)
    return runs.run_remaining_cases((item[0], result)) if result.outcome in (SURVIVED, EQUIVALENT) else result


def test_mutant_is_not_killed_without_running_unless_it_has_lint_error() -> None:
    default_cluster = mutants.mutant_clusters(built_in_subjects("guarded:remove")[0])[0]
    for mutation in ("drop Backup(nb)", "drop SetMinReadySeconds(ovn-central, 30)"):
        assert scoring.evaluate_without_running(default_cluster, mutation) is None
    result = scoring.evaluate_without_running(default_cluster, "drop Remove(nb, 172.18.0.5)")
    assert result is not None
    assert (result.outcome, result.reason) == (LINT, "ONE-DATABASE")


@pytest.mark.sampled("searches", 6)
@pytest.mark.parametrize(
    ("mutant", "how", "by"),
    [
        (
            f"unawaited RollNextPod(1, 3, {OLD_NODE})",
            MONITOR,
            r"C2: step 'roll pod 1 of 3' .*: pod ovn-central-",
        ),
        (
            f"unchecked RollNextPod(1, 3, {OLD_NODE})",
            RUN,
            r"unsafe: P1: \d+ s: operator: resume ovn-central\b.*\bnb\b",
        ),
        ("leader-only AwaitInOrder()", MONITOR, r"C2: step 'check nb and sb on every member'"),
    ],
)
def test_fault_injection_kills_mutants_that_lint_misses(mutant: str, how: str, by: str) -> None:
    (subject,) = built_in_subjects("guarded:remove")
    where = mutants.mutant_clusters(subject)
    assert mutant in mutations.list_mutations(where[0].plan, where[0].view)
    result = run_mutant((where, mutant))
    assert result.outcome == how
    assert re.match(by, result.reason), result.reason


EQUIVALENTS = {
    "twice PauseRollout(ovn-central)": "skipped",
    "later Backup(nb)": "read-only",
    "later Remove(nb, 172.18.0.5)": "neither writes",
    "later SetMinReadySeconds(ovn-central)": "",
    "reversed SetEnv(DaemonSet, ovs-ovn, OVN_DB_IPS, 172.18.0.3,172.18.0.4)": "",
    "reversed SetEnv(Deployment, ovn-central, NODE_IPS, 172.18.0.3,172.18.0.4)": "",
    "unchecked Remove(nb, 172.18.0.5)": "",
    "leader-only Remove(nb, 172.18.0.5)": "three members",
    "drop Unlabel(kube-ovn-control-plane3, kube-ovn/role)": "",
}


@pytest.mark.parametrize("mutant", EQUIVALENTS)
def test_only_mutants_without_effect_are_classified_as_equivalent(mutant: str) -> None:
    (subject,) = built_in_subjects("guarded:remove")
    default_cluster = mutants.mutant_clusters(subject)[0]
    assert mutant in mutations.list_mutations(default_cluster.plan, default_cluster.view)
    reason = explain_equivalence(default_cluster.plan, mutant, 3)
    assert EQUIVALENTS[mutant] in reason
    assert bool(EQUIVALENTS[mutant]) == bool(reason)


def test_score_excludes_equivalent_mutants() -> None:
    (subject,) = built_in_subjects("guarded:remove")
    case = mutants.default_mutant_case(subject)
    kinds = (LINT, RUN, MONITOR, SURVIVED, EQUIVALENT)
    results = tuple(MutantResult(f"drop {how}", how, f"{how}: why", 1, case) for how in kinds)
    score = MutationScore("guarded:remove", 9, results)
    assert score.percent == 75.0
    text = "\n".join(format_mutation_scores([score]))
    assert numbers_in(labeled(text, "mutants")[0]) == [9, 5]
    assert "drop lives (survived 1 run)" in text
    assert mutants_data([score])["subjects"][0]["counts"] == dict.fromkeys(kinds, 1)


@pytest.mark.sampled("searches", 6)
def test_run_limit_and_time_budget_restrict_mutants_tested() -> None:
    (subject,) = built_in_subjects("guarded:remove")
    sample = scoring.score_plan_mutants(subject, GateSettings(runs=3, budget=None), run_limit=1)
    assert len(sample.results) == 3
    assert not sample.has_too_few_mutants
    assert len(scoring.score_plan_mutants(subject, replace(GateSettings(), budget=0.0)).results) == 0


def test_score_is_inconclusive_if_too_few_mutants_are_tested() -> None:
    result = ovnswap(
        "gate", "guarded:remove", "--mutants", "--members", "3", "--time-budget", "0.000001s", "--jobs", "1"
    )
    assert result.exit_code == 7
    assert numbers_in(labeled(result.stdout, "mutants")[0])[1:] == [0]
    (score,) = labeled(result.stdout, "score")
    assert score.startswith("inconclusive")
    assert mentions(score, 0, "--time-budget")


@pytest.mark.parametrize(
    ("failing_seeds", "how"),
    [
        ({7}, SURVIVED),
        ({7, 11}, SURVIVED),
        ({7, 11, 12}, RUN),
        ({7, 12, 13}, RUN),
        ({7, 11, 13}, RUN),
        ({11, 12, 13}, SURVIVED),
    ],
)
def test_mutant_counts_as_killed_only_if_failure_reproduces_with_other_seeds(
    monkeypatch: pytest.MonkeyPatch, failing_seeds: set[int], how: str
) -> None:
    default_cluster = mutants.mutant_clusters(built_in_subjects("guarded:remove")[0])[0]
    mutant = "drop Backup(nb)"

    def evaluate(summary: SimpleNamespace, base: Case) -> tuple[str, str]:
        assert summary.case.mutation == mutant
        return (RUN, "unsafe: some reason") if base.seed in failing_seeds and not base.planned_faults else ("", "")

    def fake_run(case: Case) -> SimpleNamespace:
        return SimpleNamespace(case=case, bad=False, broken=(), lowest=0)

    monkeypatch.setattr(runs, "evaluate_mutant_run", evaluate)
    monkeypatch.setattr(runs.single_run, "run", fake_run)
    result = run_mutant(((default_cluster,), mutant))
    assert result.outcome == how
    assert result.runs == (2 if how == RUN else len(list(mutants.generate_mutant_cases(default_cluster, mutant))))


def test_apply_mutation_keeps_fault_attached_to_its_step() -> None:
    default_cluster = mutants.mutant_clusters(built_in_subjects("guarded:remove")[0])[0]
    names = mutations.make_step_keys(default_cluster.plan)
    third, last = names[2], names[-1]

    def moved(kind: str, planned_fault: str) -> str:
        case = mutants.apply_mutation(
            default_cluster, replace(default_cluster.case, planned_faults=(PlannedFault.parse(planned_fault),)), kind
        )
        plan = mutations.apply_mutation(default_cluster.plan, case.mutation, default_cluster.view)
        (fault,) = case.planned_faults
        before, after = int(planned_fault.partition(":")[0]), mutations.make_step_keys(plan)[fault.step - 1]
        if names[before - 1] != kind.partition(" ")[2]:
            assert after.partition("#")[0] == names[before - 1].partition("#")[0], "the fault moved to another step"
        return str(fault)

    assert moved(f"drop {third}", "2:during:reset") == "2:during:reset"
    assert moved(f"drop {third}", "4:during:reset") == "3:during:reset"
    assert moved(f"drop {third}", "3:during:reset") == "3:before:reset"
    assert moved(f"drop {last}", f"{len(names)}:before:reset") == f"{len(names) - 1}:after:reset"
    assert moved(f"twice {third}", "4:before:reset") == "5:before:reset"
    assert moved(f"twice {third}", "3:after:reset") == "4:after:reset"
    assert moved(f"later {third}", "3:before:reset") == "4:before:reset"
    assert moved(f"later {third}", "4:before:reset") == "3:before:reset"
    assert moved(f"unchecked {third}", "4:before:reset") == "4:before:reset"


SECOND_OPERATOR = ("4:before:second-operator", "4:before:operator-pauses")


@pytest.mark.sampled("searches", 6)
def test_mutant_that_clears_files_without_check_is_detected_with_second_operator() -> None:
    default_cluster = mutants.mutant_clusters(built_in_subjects("guarded:add")[0])[0]
    clear = next(name for name in mutations.make_step_keys(default_cluster.plan) if name.startswith("ClearFiles"))
    base = replace(default_cluster.case, planned_faults=tuple(map(PlannedFault.parse, SECOND_OPERATOR)))
    assert base in list(mutants.generate_mutant_cases(default_cluster, f"unchecked {clear}"))
    baseline = single_run.run(base)
    assert (baseline.verdict, baseline.broken) == (Verdict.DONE, ())
    mutant_run = single_run.run(replace(base, mutation=f"unchecked {clear}"))
    assert mutant_run.verdict is Verdict.UNSAFE
    assert any(
        reason.startswith(f"{FilesAfterRemoval.id}: ") and mentions(reason, "kube-ovn-control-plane4")
        for reason in mutant_run.reasons
    )


def test_mutation_is_translated_to_matching_step_in_plan_for_other_cluster() -> None:
    default_cluster, first, dead = mutants.mutant_clusters(built_in_subjects("guarded:remove")[0])
    assert (
        mutants.translate_mutation("drop ScaleIn(ovn-central, 2)", default_cluster.plan, dead.plan)
        == "drop ScaleIn(ovn-central, 3)"
    )
    keep = next(name for name in mutations.make_step_keys(default_cluster.plan) if name.startswith("KeepPodForLast"))
    assert (
        mutants.translate_mutation(f"drop {keep}", default_cluster.plan, first.plan)
        == "drop KeepPodForLast(kube-ovn-control-plane)"
    )
    assert mutants.translate_mutation(f"drop {keep}", default_cluster.plan, dead.plan) == ""


def test_leadership_transfer_by_runner_does_not_violate_precondition_of_blocked_step() -> None:
    default_cluster = mutants.mutant_clusters(built_in_subjects("guarded:replace")[0])[0]
    step = mutations.make_step_keys(default_cluster.plan).index("ResumeRollout(ovn-central)") + 1
    run = single_run.run(replace(default_cluster.case, planned_faults=(PlannedFault.parse(f"{step}:before:reset"),)))
    assert (run.verdict, run.broken) == (Verdict.DONE, ())


def test_mutant_without_precondition_also_skips_repeated_check_inside_step() -> None:
    default_cluster = mutants.mutant_clusters(built_in_subjects("guarded:add")[0])[0]
    roll = next(name for name in mutations.make_step_keys(default_cluster.plan) if name.startswith("RollNextPod"))
    step = mutations.make_step_keys(default_cluster.plan).index(roll) + 1
    fault = PlannedFault.parse(f"{step}:before:pause@kube-ovn-control-plane2")
    run = single_run.run(replace(default_cluster.case, planned_faults=(fault,), mutation=f"unchecked {roll}"))
    assert any(violation.startswith("C1: step 'roll pod 1 of 3' ") for violation in run.broken)


def test_mutant_is_not_equivalent_if_confirmation_run_detects_it() -> None:
    default_cluster = mutants.mutant_clusters(built_in_subjects("guarded:remove")[0])[0]
    remove = next(name for name in mutations.make_step_keys(default_cluster.plan) if name.startswith("Remove(sb"))
    claim = MutantResult(f"unawaited {remove}", EQUIVALENT, "a false claim", 0, default_cluster.case)
    assert runs.confirm_equivalence(((default_cluster,), claim)).killed


@pytest.mark.sampled("searches", 6)
def test_mutant_is_not_equivalent_if_only_run_with_fault_detects_it() -> None:
    default_cluster = mutants.mutant_clusters(built_in_subjects("guarded:remove")[0])[0]
    check = f"unchecked RollNextPod(1, 3, {OLD_NODE})"
    assert not any(
        runs.evaluate_mutant_run(single_run.run(replace(default_cluster.case, mutation=check)), default_cluster.case)
    )
    claim = MutantResult(check, EQUIVALENT, "a false claim", 0, default_cluster.case)
    result = runs.confirm_equivalence(((default_cluster,), claim))
    assert result.killed
    assert result.case.planned_faults
