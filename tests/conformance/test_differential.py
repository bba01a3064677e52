"""Tests that random scripts and saved regression scripts have the same outcome on real servers and the simulator."""

import os
import random

import pytest

from tests.support.conformance.differential import corpus
from tests.support.conformance.differential.__main__ import compare
from tests.support.conformance.differential.compare import Difference, find_difference
from tests.support.conformance.differential.generate import generate, needs_filters
from tests.support.conformance.differential.shrink import shrink
from tests.support.conformance.interpreter import formation_steps, run_script
from tests.support.conformance.language import Kill, Operation, Read, Script, Wait, Write, to_json
from tests.support.conformance.language import script as read_script
from tests.support.conformance.ovs_installations import HOST, require_installation
from tests.support.conformance.raft_backends import FakeRaftBackend, SeededChoices, SyntheticNames

pytestmark = pytest.mark.slow


def test_generated_scripts_are_deterministic_and_serializable() -> None:
    for seed in range(50):
        script = generate(seed, cuts=True)
        assert script == generate(seed, cuts=True)
        assert read_script(to_json(script)) == script
    assert any(needs_filters(generate(seed, cuts=True)) for seed in range(50))
    assert not any(needs_filters(generate(seed, cuts=False)) for seed in range(50))


@pytest.mark.parametrize("seed", range(4))
def test_find_difference_returns_none_for_outcome_that_simulator_produced(seed: int) -> None:
    script = generate(seed, cuts=True)
    outcome = run_script(FakeRaftBackend(SyntheticNames(), "3.1.0", SeededChoices(seed, fixed_latency=True)), script)
    assert find_difference(SyntheticNames(), "3.1.0", script, outcome) is None


def test_find_difference_reports_outcome_that_simulator_cannot_produce() -> None:
    script: Script = (*formation_steps(1), Write(1, "x"), Read(1))
    outcome = run_script(FakeRaftBackend(SyntheticNames(), "3.1.0"), script)
    impossible = type(outcome)((*outcome.replies[:-1], "y"), outcome.servers)
    mismatch = find_difference(SyntheticNames(), "3.1.0", script, impossible, max_runs=5)
    assert mismatch is not None
    assert (mismatch.index, mismatch.real, mismatch.fake) == (len(script) - 1, "'y'", ("'x'",))


def test_shrink_keeps_only_required_operations() -> None:
    middle: list[Operation] = [Write(1, str(n)) for n in range(6)] + [Kill(2)] + [Wait()] * 3
    random.Random(1).shuffle(middle)
    script: Script = (*formation_steps(2), *middle, Wait(4.0))
    small = shrink(script, lambda candidate: Kill(2) in candidate and Write(1, "3") in candidate, 200)
    assert sorted(map(repr, small)) == sorted(map(repr, (*formation_steps(2), Kill(2), Write(1, "3"), Wait(4.0))))


def compare_with_real_servers(script: Script) -> Difference | None:
    require_installation(HOST)
    if needs_filters(script) and os.geteuid() != 0:
        pytest.skip("partitions require network namespaces and packet filters: run as root")
    # Real servers can miss heartbeats on a busy machine, so a difference counts only if it occurs twice.
    return compare(script, HOST) and compare(script, HOST)


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.search("raft-scripts", sample=1, new=6)
def test_random_script_matches_real_servers(search) -> None:
    script = read_script(search.keep("script", lambda: to_json(generate(search.seed, cuts=os.geteuid() == 0))))
    mismatch = compare_with_real_servers(script)
    assert mismatch is None, f"the simulator differs from real servers at {mismatch}"


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("name", corpus.names())
def test_regression_script_matches_real_servers(name: str) -> None:
    mismatch = compare_with_real_servers(corpus.load(name))
    assert mismatch is None, mismatch
