"""Tests for the way in which an online restore handles the reply to its transaction, against a stub executor."""

import hashlib
import json
from dataclasses import replace

import pytest

from harness.cluster import Database
from harness.cluster.backups.row_difference import DatabaseRows
from harness.cluster.backups.scripts import NOT_SENT
from harness.errors import Inconclusive, Refused, StepFailed
from harness.executor import Capability, Reply
from harness.procedures.steps import restore as restore_module
from tests.support.views import healthy

NB = Database.NB
SCHEMA = {"name": NB.schema, "tables": {"T": {"isRoot": True, "columns": {"name": {"type": "string"}}}}}
EMPTY, BACKUP = DatabaseRows(SCHEMA, {}), DatabaseRows(SCHEMA, {"T": {"1": b'{"name":"a"}'}})
COMMITTED = Reply(0, "[{},{}]")


class StubExecutor:
    """An executor with an empty nb. It serves ``result`` after a commit, and raises values that are errors."""

    capabilities = frozenset({Capability.REAL_ROWS})

    def __init__(self, *replies, result=BACKUP, later_view=None):
        self.replies, self.result, self.later_view = replies, result, later_view
        self.rows, self.current_view, self.sent = EMPTY, healthy(3).view(), 0

    def view(self):
        return self.current_view

    def sleep(self, _seconds):
        self.current_view = self.later_view or self.current_view

    def copy_rows(self):
        if isinstance(self.rows, Exception):
            raise self.rows
        return self.rows

    def restore_rows(self, _database, _node, _transaction):
        reply = self.replies[self.sent]
        self.sent += 1
        if isinstance(reply, Exception):
            raise reply
        if reply is COMMITTED:
            self.rows = self.result
        return reply


@pytest.fixture
def restore(tmp_path, monkeypatch):
    """Return a function that runs the step. The stubs replace the functions that need ovsdb-tool or a real backend."""
    monkeypatch.setattr(restore_module, "check_readable", lambda _path: None)
    monkeypatch.setattr(restore_module, "_read_backup_rows", lambda _file, _digest: BACKUP)
    monkeypatch.setattr(restore_module, "_copy_rows", lambda executor, _view, _database: executor.copy_rows())
    file = tmp_path / "nb.db"
    file.write_bytes(b"backup")
    step = restore_module.RestoreBackup(NB, str(file), hashlib.sha256(b"backup").hexdigest())
    return lambda executor: step.act(executor, executor.view())


def reject(error):
    return Reply(0, json.dumps([{}, {"error": error}, None]))


def test_restore_succeeds_if_committed_rows_are_served(restore):
    assert restore(StubExecutor(COMMITTED)) == Reply(0, "restored: T: 1 added")


@pytest.mark.parametrize("error", ["constraint violation", "referential integrity violation"])
def test_restore_retries_after_conflict(restore, error):
    executor = StubExecutor(reject(error), COMMITTED)
    assert restore(executor) == Reply(0, "restored: T: 1 added")
    assert executor.sent == 2


def test_restore_is_refused_if_transaction_was_not_sent(restore):
    with pytest.raises(Refused, match="too large") as raised:
        restore(StubExecutor(Reply(NOT_SENT, "too large")))
    assert raised.value.todo.endswith("--offline")


@pytest.mark.parametrize(
    ("reply", "problem"),
    [
        (Inconclusive("no response"), "no response"),
        (Reply(1, "connection reset"), "nb from the backup: connection reset"),
        (Reply(0, "[{},"), "invalid response"),
        (Reply(0, "null"), "invalid response"),
        (reject("duplicate uuid"), "duplicate uuid"),
    ],
    ids=["lost", "failed", "truncated", "not a list", "not a conflict"],
)
def test_restore_does_not_resend_transaction_that_may_be_committed(restore, reply, problem):
    executor = StubExecutor(reply, COMMITTED)
    with pytest.raises(Inconclusive, match=problem) as raised:
        restore(executor)
    assert executor.sent == 1
    assert "ovnswap resume" in raised.value.todo


@pytest.mark.parametrize(
    ("result", "problem"),
    [(StepFailed("no copy"), "failed to verify the result: no copy"), (EMPTY, "does not serve the restored rows")],
    ids=["unreadable", "reverted"],
)
def test_restore_is_inconclusive_if_committed_rows_are_not_confirmed(restore, result, problem):
    executor = StubExecutor(COMMITTED, result=result)
    with pytest.raises(Inconclusive, match=problem):
        restore(executor)
    assert executor.sent == 1


def test_restore_is_inconclusive_if_cluster_id_changes(restore):
    cluster = healthy(3)
    leader, _ = cluster.view().leader(NB)
    cluster.overrides[NB, leader] = lambda status: replace(status, cluster_id="0c1d0c1d")
    with pytest.raises(Inconclusive, match="cluster ID of nb changed"):
        restore(StubExecutor(COMMITTED, later_view=cluster.view()))
