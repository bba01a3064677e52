"""Tests that verdicts read violations as data, and not from the text of their messages."""

from __future__ import annotations

import pickle
from dataclasses import replace

from ci.pinned import V1_13_OVS_3_1
from harness.addons.lab.practice import is_tidiness_violation
from harness.cluster import Database
from harness.cluster.spec import ClusterSpec
from harness.invariants import Violation
from harness.invariants.base import find_violation_time
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import violated_invariants
from harness.util.tagged_text import keep_tags

CASE = Case(
    PlanRequest("guarded", "remove", ClusterSpec(versions=V1_13_OVS_3_1).node_names()[0]),
    ClusterSpec(versions=V1_13_OVS_3_1),
)
UNSAFE_KICK = Violation("P3", "there is no leader", Database.NB, 41.6)
FAILED = RunSummary(CASE, Verdict.UNSAFE, (str(UNSAFE_KICK), "sb is down"), (), (0.0, 0.0), 0.0, 0.0, 0, (), "", 0.0)


def test_summary_keeps_violations_when_sent_between_processes():
    assert pickle.loads(pickle.dumps(FAILED)).violations == (UNSAFE_KICK,)


def test_rewording_does_not_change_property_or_time():
    reworded = keep_tags("P9: 7 s: unrelated text", FAILED.reasons[0])
    assert violated_invariants(replace(FAILED, reasons=(reworded,))) == ["P3"]
    assert find_violation_time(reworded) == 42
    assert not is_tidiness_violation(reworded)


def test_duration_in_description_is_not_taken_for_time_of_violation():
    assert find_violation_time(str(Violation("P10", "timed out after 600 s: no leader"))) is None


def test_plain_reason_still_names_its_property():
    assert violated_invariants(replace(FAILED, reasons=("S15: 3 s: nb has 2 cluster IDs",))) == ["S15"]
