"""Tests that the Raft simulator reproduces its golden traces, with and without a message hook."""

import json

import pytest

from fake_raft.network import US_PER_MS
from fake_raft.state import NO_DEADLINE_MS
from tests.support.fake_raft.golden_traces import GOLDEN, SEEDS, Run


class WakeUpCheckingRun(Run):
    """A run that asserts that each running server has a wake-up scheduled by its next deadline."""

    def sample_state(self, when: str) -> None:
        clock = self.cluster.clock
        for process in self.cluster.processes.values():
            if process._running and not process.paused:
                due = process._state.deadline()
                calls = [
                    at for at, _, fn, argument in clock._heap if fn == process._on_wake and argument == process._wake
                ]
                assert due == NO_DEADLINE_MS or min(calls) <= max(due * US_PER_MS, clock.now), (
                    when,
                    process.name,
                    due,
                    calls,
                )


@pytest.mark.parametrize("seed", SEEDS[::3])
def test_server_wakes_up_by_its_next_deadline(seed: int) -> None:
    WakeUpCheckingRun(seed, watched=False).play()


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_run_matches_golden_trace(seed: int) -> None:
    notes, messages = json.loads(GOLDEN.read_text())[str(seed)]
    watched = Run(seed, watched=True).play()
    assert (watched.notes.hash(), watched.messages.hash()) == (notes, messages)


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_run_without_message_hook_matches_golden_trace(seed: int) -> None:
    """The random choices, their times and all sampled states must be the same as with the hook."""
    assert Run(seed, watched=False).play().notes.hash() == json.loads(GOLDEN.read_text())[str(seed)][0]
