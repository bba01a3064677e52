"""Follow the advice while the leader is adding a server whose file belongs to another cluster."""

import pytest

from tests.support.truth.advice import run_state

pytestmark = pytest.mark.slow

SEED = 811010
"""A state in which one member has the only intact nb, three have bootstrapped a new nb, and the fifth cannot join."""


def test_advice_from_pasted_output_does_not_wait_for_server_that_cannot_join() -> None:
    outcome = run_state(SEED, use_pasted_input=True, outage=True, deletes_damaged_files=True)
    assert (outcome.kind, outcome.damage) == ("healthy", []), "\n".join([*outcome.events, outcome.summary()])
    assert any("apply recover --copy kube-ovn-control-plane2" in event for event in outcome.events)
