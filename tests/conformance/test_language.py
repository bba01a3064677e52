"""Tests for the conformance script language and its interpreter, using only the simulator."""

import json

import pytest

from tests.support.conformance.backends.fake import FakeRaftBackend, SeededChoices, SyntheticNames
from tests.support.conformance.interpreter import CONDITIONS, HANDLERS, formation_steps, run_script
from tests.support.conformance.language import (
    KINDS,
    Call,
    Create,
    Kick,
    Kill,
    Leave,
    Partition,
    Pause,
    Read,
    Start,
    Until,
    Wait,
    Write,
    script,
    to_json,
)

pytestmark = pytest.mark.slow

MIXED = (*formation_steps(3), Partition(((1,), (2, 3))), Call("new", "leader", (2, 3)), Kick("new", 1), Wait())


def test_script_round_trips_through_json() -> None:
    assert script(json.loads(json.dumps(to_json(MIXED)))) == MIXED


def test_interpreter_handles_every_operation() -> None:
    assert set(HANDLERS) == set(KINDS.values())


@pytest.mark.parametrize("condition", sorted(CONDITIONS))
def test_docstring_of_until_operation_lists_every_condition(condition: str) -> None:
    assert f"``{condition}``" in (Until.__doc__ or "")


def test_outcome_is_deterministic_for_seed() -> None:
    assert len({run_script(FakeRaftBackend(SyntheticNames(), "3.1", SeededChoices(7)), MIXED) for _ in range(3)}) == 1


def test_operation_on_paused_or_stopped_server_replies_paused_or_not_running() -> None:
    script = (*formation_steps(2), Pause(2), Leave(2), Read(2), Kill(1), Write(1, "x"), Leave(1), Start(1))
    outcome = run_script(FakeRaftBackend(SyntheticNames(), "3.1"), script)
    assert outcome.replies[-6:] == ("paused", "paused", "", "not running", "not running", "")


def test_outcome_uses_server_names_instead_of_ids() -> None:
    outcome = run_script(FakeRaftBackend(SyntheticNames(), "3.1"), MIXED)
    view = dict(outcome.servers)["new"]
    assert (view.role, view.members, view.rows) == ("leader", ("new", "s3"), ())


def test_outcome_reports_that_server_refused_its_database_file_at_start() -> None:
    script = (*formation_steps(2), Leave(2), Until("gone", (2,)), Kill(2), Start(2))
    outcome = run_script(FakeRaftBackend(SyntheticNames(), "3.1"), script)
    assert outcome.replies[-1].startswith("refused: indicates server has left the cluster")
    assert dict(outcome.servers)["s2"].process == outcome.replies[-1]


def test_create_sets_initial_election_timer() -> None:
    outcome = run_script(FakeRaftBackend(SyntheticNames(), "3.1"), (Create(1, 2000), Until("timer", (1,), 2000)))
    assert outcome.replies[-1] == "yes"
