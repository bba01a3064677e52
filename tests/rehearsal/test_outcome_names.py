"""Tests for the names of outcomes in human-readable output."""

import pytest

from harness.cluster import Database
from harness.cluster.problems import NO_LEADER
from harness.cluster.runs.recording import STALL_OUTCOME
from harness.invariants import Violation
from harness.invariants.liveness import WriteOutage
from harness.rehearsal.verdict import Verdict, name_outcome

STALL = WriteOutage(Database.NB, start=40.0, seconds=31.0, limit=18.0, lost_quorum_at=None)
LEADERLESS = Violation("L1", "sb has no leader", symptom=NO_LEADER)


@pytest.mark.parametrize(
    ("verdict", "problems", "expected"),
    [
        (Verdict.STUCK, [STALL.violation], STALL_OUTCOME),
        (Verdict.STUCK, [STALL._replace(lost_quorum_at=41.0).violation], STALL_OUTCOME),
        (Verdict.STUCK, [STALL.violation, LEADERLESS], "stuck"),
        (Verdict.STUCK, [LEADERLESS], "stuck"),
        (Verdict.UNSAFE, [STALL.violation], "unsafe"),
        (Verdict.LAID, [STALL.violation], "exempt"),
    ],
)
def test_run_is_named_stuck_only_if_more_than_stall_is_wrong(verdict, problems, expected) -> None:
    assert name_outcome(verdict, problems) == expected
