"""Tests that verdicts read violations as data, and not from the text of their messages."""

import math
import pickle
from dataclasses import replace

from ci.pinned import V1_17_6
from harness.cluster import Database
from harness.cluster.problems import NO_LEADER, HealthProblem, Symptom
from harness.cluster.spec import ClusterSpec
from harness.emulator.practice import is_tidiness_violation
from harness.invariants import Violation
from harness.invariants.base import RunNote, find_violation_time
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import violated_invariants

CASE = Case(
    PlanRequest("guarded", "remove", ClusterSpec(versions=V1_17_6).node_names()[0]),
    ClusterSpec(versions=V1_17_6),
)
UNSAFE_KICK = Violation("P3", "there is no leader", Database.NB, 41.6, symptom=Symptom("early kick"))
NO_SB_LEADER = HealthProblem("sb has no leader", NO_LEADER, Database.SB)
FAILED = RunSummary(CASE, Verdict.UNSAFE, (UNSAFE_KICK, NO_SB_LEADER), (), (0.0, 0.0), 0.0, 0.0, 0, (), "", 0.0)


def test_summary_keeps_violations_when_sent_between_processes():
    received = pickle.loads(pickle.dumps(FAILED))
    assert received.violations == (UNSAFE_KICK,)
    assert [problem.symptom for problem in received.problems] == [UNSAFE_KICK.symptom, NO_LEADER]


def test_rewording_does_not_change_property_or_time():
    reworded = replace(UNSAFE_KICK, text="P9: 7 s: unrelated text")
    assert violated_invariants(replace(FAILED, problems=(reworded,))) == ["P3"]
    assert find_violation_time(reworded) == 41.6
    assert not is_tidiness_violation(reworded)


def test_duration_in_description_is_not_taken_for_time_of_violation():
    assert find_violation_time(Violation("P10", "timed out after 600 s: no leader")) == math.inf


def test_note_that_looks_like_violation_names_no_property():
    note = RunNote("S15: 3 s: nb has 2 cluster IDs")
    assert violated_invariants(replace(FAILED, problems=(note,))) == [FAILED.verdict.value]
