"""Compare the model of Kube-OVN's scripts with the outcomes that ``make upstream`` has recorded."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from ci.upstream.scripts.comparison import list_changes, list_disagreements, list_profiles
from ci.upstream.scripts.record import OLDEST_RECORDED, RECORD_PATH, Record, group_revisions
from ci.upstream.scripts.states import File, Header, Node, list_probe_states, list_start_states
from fake_kube.profile import ScriptGeneration, kube_ovn_profile
from harness.cluster.kube_ovn_releases import NEWEST_KUBE_OVN, parse_release
from harness.cluster.kube_ovn_scripts import list_known_versions

RECORD = Record.read()
VERSIONS = group_revisions(RECORD.scripts)
RERECORD = "run make upstream KUBE_OVN=CHECKOUT RECORD=1"


@pytest.mark.parametrize("revisions", VERSIONS.values(), ids=lambda revisions: revisions[0])
def test_model_matches_recorded_outcomes(revisions: list[str]) -> None:
    observation = RECORD.observations[RECORD.scripts[revisions[0]]]
    for profile in list_profiles(revisions):
        assert list(list_disagreements(observation, profile)) == []


def list_unrecorded_releases(record: Record) -> Iterator[str]:
    for version in list_known_versions():
        for release in version.releases:
            is_recorded = record.scripts.get(release) == dict(version.checksums) and record.reviewed_files.get(release)
            if parse_release(release) >= parse_release(OLDEST_RECORDED) and not is_recorded:
                yield release


def test_record_has_every_shipped_version_and_master() -> None:
    assert list(list_unrecorded_releases(RECORD)) == [], RERECORD
    assert {*NEWEST_KUBE_OVN, "master"} <= RECORD.scripts.keys(), RERECORD


def test_version_without_observation_is_unrecorded(tmp_path: Path) -> None:
    record = Record.read()
    del record.observations[record.scripts["v1.16.3"]]
    record.write(tmp_path / "record.json")
    assert list(list_unrecorded_releases(Record.read(tmp_path / "record.json"))) == ["v1.16.3"]


def test_record_is_unchanged_after_reading_and_writing(tmp_path: Path) -> None:
    RECORD.write(tmp_path / "record.json")
    assert (tmp_path / "record.json").read_bytes() == RECORD_PATH.read_bytes()


@pytest.mark.slow
def test_record_has_generated_states() -> None:
    observation = RECORD.observations[RECORD.scripts["master"]]
    assert list(observation.starts) == list_start_states(), RERECORD
    assert list(observation.probes) == list_probe_states(), RERECORD


def test_recorded_states_have_every_input() -> None:
    states = RECORD.observations[RECORD.scripts["master"]].starts
    assert {file for state in states for file in state.files} == set(File)
    assert {header for state in states for header in state.headers} == set(Header)
    assert {node for state in states for node in state.nodes} == set(Node)
    assert {len(state.nodes) for state in states} == set(range(5))


@pytest.mark.parametrize(
    ("release", "field", "value"),
    [
        ("v1.14.0", "generation", ScriptGeneration.HEADER),
        ("v1.14.0", "gate_strips_spaces", True),
        ("v1.14.0", "sets_version_compatibility", False),
        ("v1.14.0", "rebuild_cluster", False),
        ("v1.14.0", "health_checks_status", False),
        ("v1.14.49", "generation", ScriptGeneration.LIVE_CID),
        ("v1.14.49", "replaces_unreadable_file", False),
        ("v1.15.16", "health_accepts_standalone", True),
        ("v1.15.18", "health_accepts_standalone", False),
        ("v1.15.39", "fix_cluster", False),
        ("v1.15.39", "health_checks_files", False),
        ("v1.15.39", "rebuild_needs_quorum", True),
        ("v1.16.18", "accepts_zero_tail", True),
        ("v1.16.24", "joining_is_healthy", False),
        ("v1.16.24", "selects_mode_by_files", True),
        ("v1.17.6", "accepts_zero_tail", False),
        ("v1.17.6", "bootstrap_writes", ("nb",)),
        ("v1.17.6", "joining_is_healthy", True),
        ("v1.17.6", "keeps_exit_code", False),
        ("v1.17.6", "purge_unjoined", 30.0),
        ("v1.17.6", "purge_unjoined", 130.0),
        ("v1.17.6", "rebuild_needs_quorum", False),
        ("v1.17.6", "rejects_unreadable_file", False),
        ("v1.17.6", "selects_mode_by_files", False),
        ("v1.17.6", "sets_version_compatibility", True),
    ],
)
def test_mutated_profile_disagrees_with_record(release: str, field: str, value: object) -> None:
    mutant = replace(kube_ovn_profile(release), **{field: value})
    assert list(list_disagreements(RECORD.observations[RECORD.scripts[release]], mutant))


@pytest.mark.parametrize(
    ("revision", "files_of", "is_reported"),
    [
        ("v1.17.6", "v1.17.6", False),
        ("master", "master", False),
        ("v1.17.99", "v1.17.6", False),
        ("v1.17.6", "v1.14.0", True),
        ("master", "v1.17.6", True),
        ("v1.18.0", "master", True),
    ],
)
def test_list_changes_reports_changed_and_unknown_files(revision: str, files_of: str, is_reported: bool) -> None:
    for recorded in (RECORD.scripts, RECORD.reviewed_files):
        assert len(list(list_changes(recorded, {revision: recorded[files_of]}))) == int(is_reported)


def test_list_changes_names_only_changed_file() -> None:
    path = "pkg/ovn_leader_checker/ovn.go"
    (change,) = list_changes(RECORD.reviewed_files, {"v1.17.99": RECORD.reviewed_files["v1.17.6"] | {path: "0"}})
    assert change.endswith(f": {path}")
