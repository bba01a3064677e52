"""``resume`` and ``abort --rollback`` do not act on a run that a later run has superseded."""

from datetime import datetime
from types import SimpleNamespace

import pytest

from harness.cluster import health, run_record
from harness.cluster.run_record import CONTINUED, DONE, STOPPED, RunRecord
from harness.errors import ExitCode
from harness.operations import settings
from tests.support.operations.operators import LEASE, Operators

pytestmark = pytest.mark.slow

MEMBER = "kube-ovn-control-plane3"
OPEN = RunRecord("1", "add", MEMBER)


@pytest.mark.parametrize(
    ("later", "is_superseded"),
    [
        (RunRecord("2", "replace", "a", "b", state=DONE), True),
        (RunRecord("2", "remove", "a", state=DONE), True),
        (RunRecord("2", "remove", "a", state=DONE, reconcile=True), False),
        (RunRecord("2", "repair", "a", state=DONE), False),
    ],
)
def test_completed_membership_change_supersedes_open_run(later: RunRecord, is_superseded: bool) -> None:
    assert run_record.unfinished([OPEN, later]) == (None if is_superseded else OPEN)
    assert (run_record.upsert_record([OPEN], later)[0].state == CONTINUED) is is_superseded


def test_stopped_run_does_not_supersede_open_run() -> None:
    assert run_record.upsert_record([OPEN], RunRecord("2", "remove", "a", state=STOPPED))[0].is_open


@pytest.mark.parametrize(
    "later",
    [RunRecord("2", "replace", "a", "b", state=DONE), RunRecord("2", "repair", "a", state=DONE)],
    ids=["replace", "repair"],
)
def test_abort_back_does_not_remove_member_added_by_superseded_run(operators: Operators, later: RunRecord) -> None:
    """The older run was killed in its last step, so it is open although ``status`` does not show it."""
    kind, namespace, name = LEASE
    metadata = {
        "name": name,
        "namespace": namespace,
        "annotations": {run_record.ANNOTATION: run_record.dump([OPEN, later])},
    }
    operators.lab.kube.store.create(kind, namespace, {"kind": kind, "metadata": metadata, "spec": {}})
    result = operators.type("abort", "--rollback", "--yes", "--no-write-probe", "--accept-stall")
    assert result.exit_code == ExitCode.USAGE, result.output
    assert len(health.all_member_hosts(operators.lab.view())) == 3


def test_runs_started_in_same_second_get_different_ids(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(settings, "datetime", SimpleNamespace(now=lambda zone: datetime(2026, 1, 1, tzinfo=zone)))
    assert len({settings.new_run_stamp() for _ in range(3)}) == 3
