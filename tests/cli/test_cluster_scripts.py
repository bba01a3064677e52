"""Tests for status, plan, rehearse and gate on clusters that are recognized by their scripts, or have unknown ones."""

import json
import re
from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, create_cluster
from harness.cluster.kube_ovn_scripts import find_checksums
from harness.errors import ExitCode
from tests.support.cli import OLD_NODE, ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.collect.script_checksums import format_checksums

pytestmark = pytest.mark.slow

UNKNOWN = {**find_checksums("v1.17.6"), "start-db.sh": "0f" * 32}
ONE_RUN = ("--runs", "1", "--jobs", "1", "--faults", "crash")


@pytest.fixture(scope="module")
def collected(tmp_path_factory):
    with closing(create_cluster("sim", ClusterSpec(spares=1, versions=V1_17_6))) as lab:
        return create_fake_kubectl(lab, tmp_path_factory.mktemp("collect")).collect().stdout


@pytest.fixture
def write_cluster(collected, tmp_path):
    def write(tag, checksums):
        text = collected.replace(format_checksums(find_checksums("v1.17.6")), format_checksums(checksums))
        (tmp_path / "cluster.txt").write_text(text.replace(":v1.17.6", f":{tag}"))
        return str(tmp_path / "cluster.txt")

    return write


def unwrapped(result):
    return " ".join(result.output.split())


def find_option(result):
    return re.search(r"--accept-finding unknown-scripts:\w+", unwrapped(result))[0].split()


def test_newer_patch_names_leader_checker_instead_of_unexamined_release(write_cluster):
    file = write_cluster("v1.17.9", find_checksums("v1.17.6"))
    status, rehearsal = ovnswap("status", file), ovnswap("rehearse", "remove", OLD_NODE, file, *ONE_RUN)
    for result in (status, rehearsal):
        assert result.exit_code == ExitCode.OK
        assert "its leader checker was not compared" in unwrapped(result)
        assert "not been checked" not in unwrapped(result)
    assert "tested: Kube-OVN v1.17.6 (in place of v1.17.9);" in rehearsal.stdout


@pytest.mark.parametrize(("scripts_of", "modeled"), [("v1.16.2", "v1.16.1"), ("v1.16.10", "v1.16.7")])
def test_plan_and_rehearsal_use_release_of_scripts_if_tag_has_none(write_cluster, scripts_of, modeled):
    by_tag = ovnswap("plan", "remove", OLD_NODE, write_cluster(modeled, find_checksums(modeled)), "-o", "json")
    file = write_cluster("acme-7", find_checksums(scripts_of))
    plan = json.loads(ovnswap("plan", "remove", OLD_NODE, file, "-o", "json").stdout)
    rehearsal = json.loads(ovnswap("rehearse", "remove", OLD_NODE, file, *ONE_RUN, "-o", "json").stdout)
    assert plan["digest"] == rehearsal["planDigest"] == json.loads(by_tag.stdout)["digest"]
    assert plan["lab"]["kubeOvn"] == rehearsal["modeledKubeOvn"] == modeled


def test_stated_release_selects_among_releases_with_same_scripts(write_cluster):
    file = write_cluster("acme-7", find_checksums("v1.16.2"))
    assert "deletes its database" in unwrapped(ovnswap("status", file))
    assert "deletes its database" not in unwrapped(ovnswap("status", file, "--kube-ovn", "v1.16.2"))


def test_unknown_scripts_do_not_block_status_or_plan(write_cluster):
    file = write_cluster("v1.17.6", UNKNOWN)
    for result in (ovnswap("status", file, "--exit-code"), ovnswap("plan", "remove", OLD_NODE, file)):
        assert result.exit_code == ExitCode.OK
        assert "scripts match no examined Kube-OVN release" in unwrapped(result)


@pytest.mark.parametrize(
    "error",
    ["sh: 2: sha256sum: not found", "sha256sum: /kube-ovn/start-db.sh: Permission denied"],
    ids=["no-program", "denied"],
)
def test_rehearsal_is_inconclusive_if_image_does_not_allow_reading_checksums(collected, tmp_path, error):
    file = tmp_path / "cluster.txt"
    file.write_text(collected.replace(format_checksums(find_checksums("v1.17.6")), f"{error}\n"))
    assert ovnswap("rehearse", "remove", OLD_NODE, str(file), *ONE_RUN).exit_code == ExitCode.INCONCLUSIVE


def test_rehearsal_and_receipt_need_acceptance_of_these_unknown_scripts(write_cluster, tmp_path):
    file, plan, receipt = write_cluster("v1.17.6", UNKNOWN), str(tmp_path / "plan.json"), tmp_path / "receipt.json"
    ovnswap("plan", "remove", OLD_NODE, file, "-o", "json", "-f", plan)
    command = ("rehearse", plan, file, *ONE_RUN, "--report", str(tmp_path))
    check = ("rehearse", plan, "--check", str(receipt), "--depth", "standard")

    refused = ovnswap(*command, "--kube-ovn", "v1.17.6", "--accept-finding", "unknown-scripts:0123456789ab")
    assert refused.exit_code == ExitCode.INCONCLUSIVE
    rejection = ovnswap(*check)
    assert "scripts match no examined" in unwrapped(rejection)
    assert (rejection.exit_code, find_option(rejection)) == (ExitCode.FAILED, find_option(refused))

    accepted = ovnswap(*command, *find_option(rejection))
    assert (accepted.exit_code, "release (accepted)" in unwrapped(accepted)) == (ExitCode.OK, True)
    assert json.loads(receipt.read_text())["scripts"]["accepted"] is True
    assert "scripts match no examined" not in unwrapped(ovnswap(*check))


@pytest.mark.parametrize("size", [(), ("--members", "3")], ids=["copy", "other-size"])
def test_gate_is_inconclusive_until_unknown_scripts_are_accepted(write_cluster, tmp_path, monkeypatch, size):
    write_cluster("v1.17.9", UNKNOWN)
    monkeypatch.chdir(tmp_path)
    Path("ovnswap.toml").write_text('[cluster]\nfile = "cluster.txt"\n')
    command = ("gate", "guarded:remove", "--runs", "2", "--jobs", "1", "--replays", "0", *size)

    refused = ovnswap(*command)
    accepted = ovnswap(*command, *find_option(refused))
    assert (refused.exit_code, accepted.exit_code) == (ExitCode.INCONCLUSIVE, ExitCode.OK), accepted.output
    assert "Kube-OVN v1.17.6 (in place of v1.17.9)" in unwrapped(accepted)
    assert re.search(r"limits: .*accepted", unwrapped(accepted))
