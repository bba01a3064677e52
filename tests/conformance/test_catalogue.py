"""Run every catalogue case on the simulator, for each release family, and on real servers."""

import pytest

from tests.support.conformance.catalogue import CASES, FAMILIES, Case, recorded
from tests.support.conformance.catalogue.compare import (
    check_simulator,
    family_of,
    find_difference,
    find_unexpected_reply,
)
from tests.support.conformance.catalogue.labels import (
    SAMPLES,
    STUDIED,
    SUBTLE,
    UPSTREAM,
    cases_for_label,
    cases_for_point,
    cases_for_upstream_line,
)
from tests.support.conformance.language import script, to_json
from tests.support.conformance.ovs_installations import HOST, SUITES, require_installation

pytestmark = pytest.mark.slow

NAMES = [case.name for case in CASES]


def test_case_names_are_unique() -> None:
    assert len(set(NAMES)) == len(NAMES)


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_case_script_round_trips_through_json(case: Case) -> None:
    assert script(to_json(case.script)) == case.script


def test_every_required_behavior_has_conformance_case() -> None:
    """The catalogue must cover the studied cases, OVS's own tests, the subtle behaviors and the status samples."""
    assert [label for label in STUDIED if not cases_for_label(label)] == []
    assert [line for line in UPSTREAM if not cases_for_upstream_line(line)] == []
    assert [number for number in SUBTLE if not cases_for_point(number)] == []
    assert [name for names in SAMPLES.values() for name in names if name not in NAMES] == []
    assert (len(STUDIED), len(UPSTREAM), len(SUBTLE), len(SAMPLES)) == (21, 43, 28, 14)


def test_conformance_case_lookup_does_not_match_partial_labels() -> None:
    assert (cases_for_label("K9"), cases_for_upstream_line(865 + 100), cases_for_point(29)) == ([], [], [])
    assert cases_for_point(1) == ["J8-stranded"], "point 1 must not match point 10"


RECORDS = {release: recorded.load(release) for release in recorded.releases()}
RECORD_COMMAND = "python -m tests.support.conformance.catalogue.recorded"


def test_every_conformance_case_has_current_recording_for_each_ovs_release_family() -> None:
    assert {family_of(release) for release in RECORDS} == set(FAMILIES)
    for release, records in RECORDS.items():
        assert {name: recording.script for name, recording in records.items()} == {
            case.name: recorded.checksum(case.script) for case in CASES
        }, f"{release}: {RECORD_COMMAND}"


@pytest.mark.core
@pytest.mark.parametrize("release", RECORDS)
@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_simulator_matches_recording_of_real_servers(case: Case, release: str) -> None:
    recording = RECORDS[release][case.name]
    assert not find_unexpected_reply(case, recording.real, family_of(release))
    assert not find_difference(case, recording.real, release, recording)


@pytest.mark.sampled("cases of the catalogue", 6)
@pytest.mark.parametrize("family", FAMILIES)
@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_simulator_produces_all_allowed_replies_and_no_others(case: Case, family: str) -> None:
    assert not check_simulator(case, family)


LIVE_RUNS = [(name, case) for name in (HOST, *SUITES) for case in CASES]


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize(("name", "case"), LIVE_RUNS, ids=[f"{name}-{case.name}" for name, case in LIVE_RUNS])
def test_simulator_matches_live_servers(name: str, case: Case) -> None:
    installation = require_installation(name)
    # This tries up to three times, because real servers can miss heartbeats on a busy machine.
    result = recorded.record_case(case, installation)
    if result == recorded.NEEDS_ROOT:
        pytest.skip("partitions require network namespaces and packet filters: run as root")
    assert not isinstance(result, str), result
