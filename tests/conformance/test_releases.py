"""Tests for behavior that differs between OVS releases, on real servers and on each simulator profile."""

from collections.abc import Iterator
from dataclasses import fields, replace
from functools import cache
from itertools import islice

import pytest

from fake_raft import by_version
from fake_raft.profile import OVS_3_1, OVS_3_5, OVS_NEWEST, PreVote, Profile
from tests.support.conformance.catalogue.known import KNOWN_RATE_DIFFERENCES
from tests.support.conformance.ovs_installations import Installation
from tests.support.conformance.raft_backends import FakeRaftBackend, RealRaftBackend, SeededChoices, SyntheticNames
from tests.support.conformance.raft_helpers import Observations
from tests.support.conformance.release_cases import DIFFERENCES, SCENARIOS, ReleaseExpectation, Scenario

pytestmark = pytest.mark.slow

FAMILIES = ("3.1", "3.5", "newest")
SEEDED_RUNS = 40
"""The number of seeded runs. Together, they must produce every allowed result, including the real one."""

MUTANT_RUNS = 15


def runs(scenario: Scenario, release: str | Profile) -> Iterator[Observations]:
    """Yield the scenario's observations for each seed."""
    return (
        scenario(FakeRaftBackend(SyntheticNames(), release, SeededChoices(seed, fixed_latency=True)))
        for seed in range(SEEDED_RUNS)
    )


@cache
def cached_runs(scenario: Scenario, family: str) -> tuple[Observations, ...]:
    return tuple(runs(scenario, family))


@pytest.mark.sampled("releases", 4)
@pytest.mark.parametrize("family", FAMILIES)
@pytest.mark.parametrize("expectation", DIFFERENCES, ids=lambda d: f"{d.scenario.__name__}-{d.note.replace(' ', '_')}")
def test_simulated_ovs_release_produces_all_allowed_results_and_no_others(
    expectation: ReleaseExpectation, family: str
) -> None:
    allowed = expectation.values[FAMILIES.index(family)]
    assert {observations[expectation.note] for observations in cached_runs(expectation.scenario, family)} == set(
        allowed
    )


def test_simulator_produces_several_results_if_ovs_releases_differ_only_in_their_frequency() -> None:
    names = {scenario.__name__: scenario for scenario in SCENARIOS}
    for name, family in KNOWN_RATE_DIFFERENCES:
        expectation = next(
            expectation
            for expectation in DIFFERENCES
            if expectation.scenario is names[name] and len(expectation.values[FAMILIES.index(family)]) > 1
        )
        results = {observations[expectation.note] for observations in cached_runs(expectation.scenario, family)}
        assert len(results) > 1, (name, family)


OTHERWISE = (
    *(replace(OVS_3_1, pre_vote=PreVote.EARLY), replace(OVS_3_1, join_by_commit=True)),
    *(replace(OVS_3_1, patient_leave=True), replace(OVS_3_1, resets_strangers=True)),
    *(replace(OVS_3_5, pre_vote=PreVote.NONE), replace(OVS_3_5, pre_vote=PreVote.FULL)),
    *(replace(OVS_3_5, join_by_commit=False), replace(OVS_3_5, patient_leave=True)),
    *(replace(OVS_3_5, drops_disruptive=True), replace(OVS_3_5, resets_strangers=True)),
    *(replace(OVS_NEWEST, pre_vote=PreVote.NONE), replace(OVS_NEWEST, pre_vote=PreVote.EARLY)),
    *(replace(OVS_NEWEST, join_by_commit=False), replace(OVS_NEWEST, patient_leave=False)),
    *(replace(OVS_NEWEST, drops_disruptive=False), replace(OVS_NEWEST, resets_strangers=False)),
)
"""Profiles in which one setting is taken from another release family."""


def profile_id(profile: Profile) -> str:
    original = next(original for original in (OVS_3_1, OVS_3_5, OVS_NEWEST) if original.name == profile.name)
    return f"{profile.name}-" + next(
        f"{field.name}={getattr(profile, field.name)}"
        for field in fields(Profile)
        if getattr(profile, field.name) != getattr(original, field.name)
    )


@pytest.mark.sampled("releases", 4)
@pytest.mark.parametrize("profile", OTHERWISE, ids=profile_id)
def test_scenarios_detect_simulated_ovs_release_with_one_wrong_setting(profile: Profile) -> None:
    family = FAMILIES.index(profile.name)

    def detects_mutant(expectation: ReleaseExpectation) -> bool:
        sample = islice(runs(expectation.scenario, profile), MUTANT_RUNS)
        return any(observations[expectation.note] not in expectation.values[family] for observations in sample)

    assert any(map(detects_mutant, DIFFERENCES))


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.__name__)
def test_real_release_matches_its_profile(
    real: RealRaftBackend, installation: Installation, scenario: Scenario
) -> None:
    expected = scenario(real)
    profile = by_version(installation.version)
    if profile.name in FAMILIES:
        for expectation in DIFFERENCES:
            if expectation.scenario is scenario:
                assert expected[expectation.note] in expectation.values[FAMILIES.index(profile.name)], expectation.note
    if scenario(FakeRaftBackend(real, installation.version)) != expected:
        others = (
            FakeRaftBackend(real, installation.version, SeededChoices(seed, fixed_latency=True))
            for seed in range(SEEDED_RUNS)
        )
        assert expected in map(scenario, others), f"no match in {SEEDED_RUNS} simulator runs"
