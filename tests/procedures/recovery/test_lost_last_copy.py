"""Follow the advice after the only intact sb is lost with its node, and the first member has bootstrapped a new sb."""

import pytest

from tests.support.truth.advice import run_state

pytestmark = [pytest.mark.slow, pytest.mark.essential]

SEED = 947700016
"""A state in which the second member still waits to join the lost sb, and the lost node is still a member of nb."""


@pytest.mark.parametrize("pastes", [False, True], ids=["cluster access", "pasted output"])
def test_advice_makes_waiting_server_join_new_sb_if_last_copy_is_lost(pastes: bool) -> None:
    outcome = run_state(SEED, use_pasted_input=pastes, outage=True)
    assert (outcome.kind, outcome.damage) == ("healthy", []), "\n".join([*outcome.events, outcome.summary()])
    assert any("--gone" in event and "apply recover" in event for event in outcome.events)
