"""Tests that reports show the limits of their measurements on a real cluster."""

import re
from dataclasses import replace

import pytest

from harness.cluster import Database
from harness.cluster.client_history import Write
from harness.procedures import guarded
from harness.rehearsal.comparison import Aspect, find_disagreements
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.report.rehearsal.comparison import _format_cells
from harness.report.run_outcome import RunOutcome, client_lines, outcome_data, outcome_lines
from harness.runner.write_probe import ProbeHistory
from tests.support.messages import numbers_in
from tests.support.views import D, healthy

NB, SB = Database.NB, Database.SB


@pytest.fixture
def outcome():
    return RunOutcome(guarded.add(healthy(3, 1).view(), D), "a cluster", "kube", (), 100.0, "then", "now", "journal")


def summarize(without, unobserved=0.0):
    return RunSummary(
        None, Verdict.DONE, (), ("done",), (0.0, 0.0), 0.0, without, 0, (), "", 0.0, unobserved=unobserved
    )


def test_outcome_reports_unobserved_periods_only_if_there_are_any(outcome):
    partly_observed = replace(outcome, unobserved={NB: ((10.0, 25.0), (40.0, 48.0)), SB: ()})
    (line,) = set(outcome_lines(partly_observed)) - set(outcome_lines(replace(outcome, unobserved={NB: (), SB: ()})))
    assert set(numbers_in(line)) == {23, 2}
    periods = [{"from": 10.0, "until": 25.0}, {"from": 40.0, "until": 48.0}]
    assert outcome_data(partly_observed)["unobserved"] == {"nb": periods, "sb": []}


def test_outcome_reports_probe_interval_next_to_stalls(outcome):
    history = ProbeHistory(0.0, 100.0, (Write(NB, "1", 1.0, 3.0),), interval=47.0)
    (line,) = client_lines(history, None)
    assert 47 in numbers_in(line)
    assert outcome_data(replace(outcome, history=history))["client"]["probeIntervalSeconds"] == 47.0


@pytest.mark.parametrize(
    ("without", "unobserved", "agrees"), [(0.0, 0.0, False), (0.0, 60.0, True), (0.0, 7.0, False), (50.0, 7.0, False)]
)
def test_comparison_allows_for_unobserved_time(without, unobserved, agrees):
    disagreements = find_disagreements(summarize(19.0), summarize(without, unobserved))
    assert disagreements == (() if agrees else (Aspect.NO_QUORUM,))


def test_comparison_shows_unobserved_time():
    assert re.findall(r"[\d.]+", _format_cells(summarize(12.0, 7.0))[Aspect.NO_QUORUM]) == ["12.0", "7.0"]
