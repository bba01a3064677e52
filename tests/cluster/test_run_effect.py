"""The effect in a run record, and the records of releases that did not store it."""

import json
from dataclasses import replace

import pytest

from harness.cluster import run_record
from harness.cluster.run_record import CONTINUED, KICKED, NO_EFFECT, PREPARED, STARTED, RunRecord, close_unchanged_runs

REPLACEMENT = RunRecord("1", "replace", "old", "new")


def load_without_effect(**values: object) -> tuple[RunRecord, ...]:
    stored = {"run_id": "2", "verb": "replace", "node": "old", "spare": "new", "state": "running", **values}
    return run_record.load(json.dumps([stored]))


@pytest.mark.parametrize(
    ("values", "is_open"),
    [
        ({"step": "1/31 check nb and sb on every member"}, False),
        ({"step": "3/31 back up sb", "state": "stopped"}, False),
        ({"step": "3/20 check that the copy of nb on a loads completely", "verb": "recover"}, False),
        ({}, True),
        ({"step": "2/31"}, True),
        ({"step": "4/20 stop ovn-central", "verb": "recover"}, True),
        ({"step": "24/31 clear the files on old"}, True),
        ({"step": "2/31 back up nb", "back": True}, True),
        ({"step": "2/31 back up nb", "command": "ovnswap resume journal.jsonl"}, True),
        ({"step": "2/31 back up nb", "procedure": "site:replace"}, True),
        ({"step": "1/20 back up nb", "verb": "recover", "unconfirmed": ["nb"]}, True),
    ],
)
def test_record_without_effect_is_closed_only_if_its_step_shows_no_change(values: dict, is_open: bool) -> None:
    (record,) = close_unchanged_runs(load_without_effect(**values))
    assert record.is_open == is_open


def test_record_without_effect_stays_open_if_it_continues_another_run() -> None:
    records = (replace(REPLACEMENT, state=CONTINUED), *load_without_effect(step="2/18 back up nb"))
    assert close_unchanged_runs(records) == records


def test_stored_effect_takes_precedence_over_outdated_step() -> None:
    records = load_without_effect(step="3/31 back up sb", effect=STARTED)
    assert close_unchanged_runs(records) == records


def test_unchanged_run_is_open_only_while_it_holds_lock() -> None:
    records = (replace(REPLACEMENT, effect=NO_EFFECT),)
    assert close_unchanged_runs(records, "1")[0].is_open
    assert not close_unchanged_runs(records, "2")[0].is_open


@pytest.mark.parametrize(("earlier", "expected"), [("", STARTED), (PREPARED, PREPARED), (KICKED, KICKED)])
@pytest.mark.parametrize("run_id", ["1", "2"], ids=["same run", "later run"])
def test_record_inherits_effect(run_id: str, earlier: str, expected: str) -> None:
    new = replace(REPLACEMENT, run_id=run_id, effect=NO_EFFECT)
    assert run_record.upsert_record([replace(REPLACEMENT, effect=earlier)], new)[-1].effect == expected


def test_rollback_does_not_inherit_kick_of_other_node() -> None:
    rollback = RunRecord("2", "replace", "new", "old", effect=NO_EFFECT)
    assert run_record.upsert_record([replace(REPLACEMENT, effect=KICKED)], rollback)[-1].effect == STARTED
