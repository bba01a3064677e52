"""Tests that a change can be interrupted at any step, and then be continued, rolled back or left alone without harm.

A case is named VERB-MEMBERS-INTERRUPTION-POINT-NUMBER-FOLLOWUP, so ``-k`` can select any part of the matrix. The point
``start-N`` is before step N, ``change-N`` is after its first change, and ``rollout-N`` is after the Nth resume of the
rollout. A known failure of the search ``interruptions`` stores the name in ``state.case``.
"""

import signal
from pathlib import Path

import pytest

from tests.support.known_failures import KnownFailure, find_unlisted, stored_cases
from tests.support.operations.interruption_matrix import RESTORES, SIZES, Case, list_cases, measure_size, run_case
from tests.support.restores.clusters import needs_ovsdb_tool

pytestmark = pytest.mark.slow

ALWAYS = {
    "replace-3-kill-start-17-resume",  # The new node has joined, and the old one is still a member.
    "replace-5-kill-start-19-same",
    "replace-3-kill-change-19-rollback",  # The old node is a member of only one database.
    "replace-3-ctrl_c-change-15-nothing",
    "replace-3-kill-rollout-1-nothing",  # Kubernetes must not restart a second member.
    "remove-5-kill-rollout-2-nothing",  # Kubernetes restarts the remaining members by itself.
    "replace-3-pause-rollout-1-nothing",
    "remove-3-pause-change-7-resume",  # The run wakes up after another one has finished its change.
    "add-3-pause-change-7-nothing",
    "repair-3-kill-change-4-resume",
    "recover-3-kill-change-4-resume",
    "restore_offline-5-pause-change-3-rollback",  # The rollback closes a restore that has changed nothing.
}
"""The cases that CI runs."""


def list_requirements(verb: str) -> list[pytest.MarkDecorator]:
    return [needs_ovsdb_tool] if verb in RESTORES else []


def to_parameter(case: Case) -> object:
    marks = list_requirements(case.verb)
    if str(case) in ALWAYS:
        marks.append(pytest.mark.unsampled)
    return pytest.param(case, id=str(case), marks=marks)


@pytest.fixture(autouse=True)
def _default_sigint_handler():
    """Restore the default handler, because a background job inherits an ignored SIGINT."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


def list_parameters() -> list[object]:
    """Return the cases of the matrix, and the stored case of each known failure, which is part of every sample."""
    stored = [
        pytest.param(*known.values, id=known.id, marks=[*known.marks, pytest.mark.unsampled])
        for known in stored_cases("interruptions")
    ]
    return [*map(to_parameter, list_cases()), *stored]


@pytest.mark.sampled("interruptions", 150)
@pytest.mark.parametrize("case", list_parameters())
def test_interrupted_change_does_no_harm(case: Case | KnownFailure, tmp_path: Path) -> None:
    if isinstance(case, KnownFailure):
        case.raise_if_reproduced(run_case(Case.parse(case.state["case"]), tmp_path))
        return
    problems = find_unlisted("interruptions", run_case(case, tmp_path))
    assert not problems, "\n".join(problems)


@pytest.mark.parametrize(("verb", "members"), [pytest.param(*key, marks=list_requirements(key[0])) for key in SIZES])
def test_matrix_covers_every_step(verb: str, members: int, tmp_path: Path) -> None:
    assert measure_size(verb, members, tmp_path) == SIZES[verb, members], "update SIZES"


def test_cases_for_ci_exist() -> None:
    assert {str(case) for case in list_cases()} >= ALWAYS
