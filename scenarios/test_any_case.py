"""Property test: the guarded procedures are safe for any cluster, release and schedule, with up to two faults.

A fault can occur at any point of the run. The test excludes faults that lose data stored on disk, and concurrent
changes by other operators.
"""

import pytest
from hypothesis import event, given

from harness import strategies
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.single_run import Verdict

pytestmark = pytest.mark.ovn(backends=["sim"])

NODE_FAULTS = ("crash", "restart", "node-loss", "partition", "one-way", "pause")
OPERATOR_FAULTS = ("operator-dies", "operator-pauses", "lost-answer", "stale-view")
CASES = strategies.cases(
    [FAULTS[name] for name in (*NODE_FAULTS, *OPERATOR_FAULTS)], names=("guarded",), releases=strategies.RELEASES
)


@given(case=CASES)
def test_guarded_procedures_are_safe_with_up_to_two_faults(ovn_backend: str, case: Case) -> None:
    summary = single_run.run(case, ovn_backend)
    event(summary.verdict.value)
    assert summary.verdict is not Verdict.UNSAFE, summary.reasons
    assert summary.switch_restarts is not None
    assert summary.switch_restarts.skipped_handovers == 0
