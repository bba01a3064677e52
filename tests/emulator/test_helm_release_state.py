"""Tests for the options and values of ``helm upgrade`` whose effect depends on the installed release."""

from dataclasses import replace

import pytest

from harness.emulator.helm.command import FieldConflicts, UnsupportedHelmInput
from harness.shell.errors import KnownHarm
from tests.support import helm
from tests.support.views import healthy


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("", FieldConflicts.POSSIBLE),
        ("--force-conflicts=false", FieldConflicts.POSSIBLE),
        ("--force-conflicts", FieldConflicts.OVERWRITTEN_OR_REJECTED),
        ("--server-side=false", FieldConflicts.OVERWRITTEN),
        ("--server-side=true --server-side false", FieldConflicts.OVERWRITTEN),
        ("--force-conflicts --server-side=true", FieldConflicts.OVERWRITTEN),
    ],
)
def test_upgrade_reads_how_conflicts_are_handled(options: str, expected: FieldConflicts) -> None:
    assert helm.read(options.split()).field_conflicts is expected


@pytest.mark.parametrize(
    "options",
    [
        "--server-side=true",
        "--server-side=true --force-conflicts=false",
        "--server-side=false --force-conflicts",
        "--server-side=auto",
        "--server-side=auto --force-conflicts",
        "--server-side=False",
    ],
)
def test_other_forms_of_server_side_are_not_simulated(options: str) -> None:
    with pytest.raises(UnsupportedHelmInput, match="--server-side"):
        helm.read(options.split())


@pytest.mark.parametrize(
    ("release", "members", "options", "expected"),
    [
        ("v1.12.8", 3, "", "harmful"),
        ("v1.11.20", 3, "", "harmful"),
        ("v1.13.0", 3, "", "accepted"),
        ("v1.12.8", 1, "", "accepted"),
        ("v1.12.8", 3, "--set replicaCount=null", "harmful"),
        ("v1.12.8", 3, "--reuse-values --set replicaCount=1", "harmful"),
        ("v1.12.8", 3, "--set replicaCount=2", "not simulated"),
        ("v1.12.8", 3, "--set replicaCount=many", "not simulated"),
        ("v1.12.8", 3, "--set-string replicaCount=3", "accepted"),
        ("v1.12.8", 3, "--reuse-values", "accepted"),
        ("v1.12.8", 2, "--reuse-values", "not simulated"),
        ("v1.12.8", 4, "--reuse-values", "not simulated"),
    ],
)
def test_replica_count_must_match_list_in_old_chart(release: str, members: int, options: str, expected: str) -> None:
    view = healthy(3).view()
    view = replace(view, versions=replace(view.versions, kube_ovn=release))
    addresses = ",".join(f"10.1.0.{number + 1}" for number in range(members))
    change = helm.read(["--set-literal", f"MASTER_NODES={addresses}", *options.split()]).describe_unsimulated(view)
    assert (f"set replicaCount to {members}" in str(change)) is (expected != "accepted")
    assert bool(change) is (expected != "accepted")
    assert isinstance(change, KnownHarm) is (expected == "harmful")
