"""Follow the advice while the member that bootstrapped the cluster is down and has a damaged file."""

import pytest

from harness.procedures.advice import search
from tests.support.truth.advice import run_state

pytestmark = pytest.mark.slow

STATES = {
    "three members": "3+1@v1.16.4 off:1=90 damaged:1=nb-damaged,90",
    "five members": "5+0@v1.14.25 off:1=300 damaged:1=sb-damaged,30",
    "restarted members": "3+1@v1.16.4 scaled:3=90 off:1=90 damaged:1=nb-damaged,90",
    "no pod": "3+1@v1.16.4 unlabelled:1=30 node-ips:2=0.71,300 damaged:1=nb-damaged,90",
}
SEEDS = (11, 12, 13, 14)


def find_damage(state: str, *, is_pasted: bool) -> list[str]:
    """Return the damage on several schedules."""
    outcomes = [run_state(seed, state, use_pasted_input=is_pasted) for seed in SEEDS]
    assert [outcome.kind for outcome in outcomes] == ["healthy"] * len(SEEDS)
    assert all(outcome.rounds for outcome in outcomes), "the member should have been down until the operator acted"
    return [item for outcome in outcomes for item in outcome.damage]


@pytest.mark.sampled("returning first members", 3)
@pytest.mark.parametrize("is_pasted", [False, True], ids=["live", "pasted"])
@pytest.mark.parametrize("state", STATES.values(), ids=STATES)
def test_advice_keeps_acknowledged_writes_if_first_member_returns_damaged(state: str, is_pasted: bool) -> None:
    assert find_damage(state, is_pasted=is_pasted) == []


@pytest.mark.parametrize("name", ["three members", "no pod"])
def test_start_without_compaction_loses_acknowledged_writes(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(search, "compact_before_start", lambda _view, start: start)
    assert find_damage(STATES[name], is_pasted=False)
