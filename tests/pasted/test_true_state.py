"""Compare ovnswap's findings and plans for pasted output with the true state of random clusters.

A new state is the situation whose number is its seed. To inspect it, run
``python -m tests.support.truth show NUMBER``.
"""

import re
from dataclasses import replace

import pytest

from ci.searches.state import SearchCase
from fake_kube import leader_checker
from harness.cluster.preflight import REFUSED
from harness.errors import BadInput
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures import diagnosis
from tests.support.known_failures import KnownFailure, stored_cases
from tests.support.paths import ROOT
from tests.support.truth.answers import evaluate_situation, is_justified
from tests.support.truth.console import run_command
from tests.support.truth.situations import situation
from tests.support.truth.table import describe_mistakes, result, result_columns, summarize

pytestmark = pytest.mark.slow


@pytest.mark.search("pasted-status", sample=60, new=2000, at_least={"reported": 0.4, "allowed": 0.15})
def test_findings_and_plans_for_pasted_output_match_true_state(search: SearchCase) -> None:
    evaluation = evaluate_situation(search.seed, search=search)
    summary = summarize(evaluation)
    columns, mistakes = result_columns(summary), describe_mistakes(summary)
    search.count(reported="reported" in columns, allowed=evaluation.verdict == "allowed")
    assert "allowed wrongly" not in columns, mistakes
    # A missed problem is a false "safe", unless another finding already blocks all work.
    is_blocked = any(check.verdict == REFUSED for check in evaluation.findings)
    assert is_blocked or "missed" not in columns, mistakes
    search.expect(
        {"missed", "false", "rejected", "refused without cause", "allowed and stuck"}.isdisjoint(columns), mistakes
    )


@pytest.mark.parametrize("failure", stored_cases("pasted"))
def test_stored_input_is_accepted(failure: KnownFailure) -> None:
    path = ROOT / failure.state["file"]
    try:
        assert read_cluster([Text(path.name, path.read_text(encoding="utf-8"))]).view.reports
    except BadInput as error:
        failure.raise_if_reproduced([f"{failure.state['form']}: {error}"])


def test_warning_about_error_is_justified_only_if_input_lacks_its_command() -> None:
    """The query failed during an outage that has since ended."""
    evaluation = evaluate_situation(202701010200219, run_plan=False)
    warning = next(check for check in evaluation.findings if check.id == "not-understood")
    assert (evaluation.situation.wrong, evaluation.false) == ((), [])
    assert not is_justified(replace(warning, evidence=("file1.txt, line 3: Role: leader",)), (), evaluation)
    evaluation.pasted = replace(evaluation.pasted, bare_errors=())
    assert not is_justified(warning, (), evaluation)


def test_printed_removal_from_four_members_does_not_wait_for_kicked_pod() -> None:
    evaluation = evaluate_situation(5000118)
    assert (evaluation.plan.verb, len(evaluation.known.view.node_ips)) == ("remove", 4)
    assert (evaluation.plan_result.stopped, evaluation.plan_result.broken) == ("", ())


def test_diagnosis_evaluation_counts_more_misses_if_one_detector_is_removed(monkeypatch: pytest.MonkeyPatch) -> None:
    def missed() -> int:
        summaries = [result(number, "damaged storage", run_plan=False) for number in range(15)]
        return sum("damaged storage" in summary.missed for summary in summaries)

    before = missed()
    left = tuple(summary for summary in diagnosis.CATALOGUE if summary.id != "inconsistent-data")
    assert len(left) == len(diagnosis.CATALOGUE) - 1
    monkeypatch.setattr(diagnosis, "CATALOGUE", left)
    assert missed() > before + 1


@pytest.mark.parametrize("number", [4, 7, 30, 39])
def test_first_plan_step_detects_damaged_storage_that_pasted_input_does_not_show(number: int) -> None:
    evaluation = evaluate_situation(number, "damaged storage")
    assert evaluation.verdict == "allowed"
    assert evaluation.plan_result is not None
    assert evaluation.plan_result.only_looked
    assert "inconsistent data" in evaluation.plan_result.stopped


def test_first_step_detects_partition_between_followers() -> None:
    """The input has only the leaders' statuses, which do not show this partition."""
    evaluation = evaluate_situation(2826)
    assert evaluation.verdict == "allowed"
    assert evaluation.plan_result is not None
    assert evaluation.plan_result.only_looked
    assert "cannot connect to each other" in evaluation.plan_result.stopped


def test_recently_partitioned_leader_is_reported_although_all_servers_respond() -> None:
    """The leader and its followers have missed three heartbeats from each other."""
    evaluation = result(8619, run_plan=False)
    assert evaluation.named.count("unresponsive server") == 4
    assert evaluation.why.startswith("leader-alone: ")
    assert re.search(r"\bsb\b[^,]*? a-rack2\.dc2\.example\.net\b", evaluation.why)


def test_plan_commands_do_not_proceed_past_pod_that_never_becomes_ready() -> None:
    """The printed command keeps waiting for the pod until the operator interrupts it."""
    evaluation = evaluate_situation(5223)
    assert evaluation.plan_result is not None
    assert evaluation.plan_result.stopped.startswith(("the command timed out", "timed out"))
    assert not evaluation.plan_result.broken


def test_operator_keeps_waiting_if_no_pod_has_leader_label(monkeypatch: pytest.MonkeyPatch) -> None:
    """Just after an election, the printed status command finds no leader pod and fails."""
    # This cluster has no deletion costs, so a restart of the old node's container would change the order of the pods.
    monkeypatch.setattr(leader_checker, "_STALE_FLAG_SECONDS", (0.0,))
    evaluation = evaluate_situation(1516)
    assert evaluation.plan_result is not None
    assert (evaluation.plan_result.broken, evaluation.plan_result.stopped) == ((), "")


def test_captured_yaml_is_valid_if_scheduler_message_has_apostrophe() -> None:
    evaluation = evaluate_situation(1664, run_plan=False)
    assert any("''s " in text.content for text in evaluation.pasted.texts)
    assert not evaluation.input_error


@pytest.mark.parametrize("number", [1, 2, 3])
def test_same_seed_generates_same_faulty_cluster(number: int) -> None:
    def printed() -> str:
        lab = situation(number, "dead node").lab
        return run_command(lab, "kubectl get pod -A -o wide; kubectl get node -o yaml").out

    assert printed() == printed()
