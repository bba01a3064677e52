"""Tests for identifying a Kube-OVN release from the checksums of its scripts."""

from dataclasses import replace

import pytest

from fake_kube.profile import kube_ovn_profile
from harness.cluster import Versions
from harness.cluster.kube_ovn_scripts import SCRIPT_NAMES, find_checksums, list_known_versions, parse_checksums
from harness.cluster.running_releases import add_scripts, describe_unexamined, find_modeled_release
from harness.cluster.script_caveats import describe_uncompared_checker
from harness.cluster.script_recognition import recognize_scripts
from tests.support.collect.script_checksums import format_checksums


def recognize(tag, scripts_of):
    return add_scripts(Versions(kube_ovn=tag), recognize_scripts(find_checksums(scripts_of), tag))


def test_every_examined_release_is_recognized_as_itself():
    for version in list_known_versions():
        checksums = parse_checksums(format_checksums(version.checksums))
        for tag in version.releases:
            versions = add_scripts(Versions(kube_ovn=tag), recognize_scripts(checksums, tag))
            assert (versions.kube_ovn, versions.scripts.releases) == (tag, version.releases)
            assert describe_uncompared_checker(versions) == ""


@pytest.mark.parametrize(("tag", "scripts_of"), [("v1.17.9", "v1.17.6"), ("v1.14.60", "v1.14.49")])
def test_newer_patch_with_known_scripts_names_only_leader_checker(tag, scripts_of):
    versions = recognize(tag, scripts_of)
    assert (versions.kube_ovn, describe_unexamined([versions])) == (tag, "")
    assert f"has the scripts of {scripts_of}, but its leader checker" in describe_uncompared_checker(versions)


def test_release_stays_unexamined_if_scripts_do_not_cover_it():
    unknown = add_scripts(Versions(kube_ovn="v1.17.9"), recognize_scripts({"start-db.sh": "0" * 64}, "v1.17.9"))
    overridden = replace(recognize("v1.17.9", "v1.17.6"), kube_ovn="v1.17.10")
    for versions in (Versions(kube_ovn="v1.17.9"), unknown, overridden, recognize("v1.18.0", "v1.17.6")):
        assert versions.kube_ovn in describe_unexamined([versions])


@pytest.mark.parametrize(
    ("tag", "scripts_of", "expected"),
    [
        ("", "v1.17.5", "v1.17.6"),
        ("v4.2.0", "v1.16.23", "v1.16.24"),
        ("v1.17.9", "v1.17.0", "v1.17.1"),
        pytest.param("v1.14.3", "v1.15.0", "v1.14.49", id="branch-of-tag"),
        pytest.param("", "v1.16.2", "v1.16.1", id="leader-checker-may-delete-database"),
        pytest.param("", "v1.15.16", "v1.15.10", id="older-leader-checker-may-delete-database"),
        pytest.param("", "v1.16.17", "v1.16.7", id="controller-may-fail"),
        pytest.param("v1.16.1", "v1.17.6", "v1.16.1", id="tag-has-known-bug"),
    ],
)
def test_scripts_select_release_if_tag_disagrees(tag, scripts_of, expected):
    versions = recognize(tag, scripts_of)
    assert versions.kube_ovn == expected
    assert "leader checker" in describe_uncompared_checker(versions)


def test_scripts_of_outdated_pod_do_not_change_release_of_template():
    scripts = recognize_scripts(find_checksums("v1.16.24"), "v1.16.24")
    assert add_scripts(Versions(kube_ovn="v1.17.6"), scripts).kube_ovn == "v1.17.6"


@pytest.mark.parametrize("name", SCRIPT_NAMES)
def test_changed_or_missing_script_is_unknown_and_has_own_fingerprint(name):
    known = dict(find_checksums("v1.17.6"))
    variants = (known, known | {name: "0" * 64}, {key: value for key, value in known.items() if key != name})
    results = [recognize_scripts(checksums, "v1.17.6") for checksums in variants]
    assert [bool(scripts.releases) for scripts in results] == [True, False, False]
    assert len({scripts.fingerprint for scripts in results}) == 3


def test_parse_checksums_reads_errors_of_busybox():
    checksums = find_checksums("v1.16.2")
    output = (
        format_checksums(checksums)
        .replace("sha256sum: /", "sha256sum: can't open '/")
        .replace(": No such", "': No such")
    )
    assert parse_checksums(output) == checksums


@pytest.mark.parametrize(
    ("release", "modeled"),
    [("v1.17.9", "v1.17.6"), ("v1.18.0", "v1.17.6"), ("v1.15.50", "v1.15.39"), ("v1.16.2", "v1.16.2")],
)
def test_modeled_release_has_rules_that_simulator_applies(release, modeled):
    assert find_modeled_release(release) == modeled
    assert replace(kube_ovn_profile(release), release=modeled) == kube_ovn_profile(modeled)
