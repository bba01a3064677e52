"""Run one case of a search that follows the advice of ``ovnswap status``."""

import random
from collections.abc import Callable

from ci.searches.state import SearchCase
from tests.support.truth.advice import run_state
from tests.support.truth.advice_follower import RunOutcome


def run_search_case(
    search: SearchCase, generate: Callable[[int], tuple[str, random.Random]], *, is_pasted: bool | None = None
) -> RunOutcome:
    """Follow the advice in the case's state, and classify the failures.

    ``generate`` turns a seed into a new state, and the generator for the choices of its faults. By default, every
    fourth new state uses pasted output.
    """
    generated, rng = generate(search.seed)
    state = search.keep("faults", lambda: generated)
    is_pasted = search.keep("pasted", lambda: search.seed % 4 == 0 if is_pasted is None else is_pasted)
    outcome = run_state(search.seed, state, use_pasted_input=is_pasted, rng=rng)
    search.state["faults"] = outcome.state  # This form includes the choices of each fault.
    log = "\n".join([*outcome.events, outcome.summary()])
    assert not outcome.find_inexcusable(), log
    search.expect(not outcome.list_signatures(), log)
    return outcome
