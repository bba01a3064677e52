"""A cluster file records the checksums of ovn-central's scripts, which identify the release."""

import re
import shlex
from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, Text, create_cluster, diagnose, read_cluster
from harness.cluster.kube_ovn_scripts import CHECKSUM_COMMAND, SCRIPT_NAMES, find_checksums
from harness.pasted.collect import script
from harness.pasted.collect.redaction import redact
from harness.tape import Tape
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.collect.script_checksums import format_checksums
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab

pytestmark = pytest.mark.slow

OUTPUT = format_checksums(find_checksums("v1.16.2"))


@pytest.fixture(scope="module")
def collected(tmp_path_factory):
    with closing(create_cluster("sim", ClusterSpec(spares=1, versions=V1_16_2))) as lab:
        text = create_fake_kubectl(lab, tmp_path_factory.mktemp("collect")).collect().stdout
    assert OUTPUT in text
    return text


def read_view(text):
    cluster = read_cluster([Text("cluster.txt", text)])
    assert not cluster.unread
    return cluster.view


def test_collect_reads_checksums_once_and_missing_scripts_are_not_faults(collected):
    assert collected.count(f" -- {' '.join(CHECKSUM_COMMAND)}\n") == 1
    view = read_view(collected)
    assert view.versions.scripts.releases == ("v1.16.0", "v1.16.1", "v1.16.2")
    assert (view.versions.kube_ovn, view.remarks, list(diagnose(view))) == ("v1.16.2", (), [])


def test_lab_reports_checksums_of_its_release_to_script_of_collect():
    inside = re.search(r"(?ms)^inside='(.*?)'$", script())[1]
    with closing(Lab(ClusterSpec(versions=V1_16_2), Tape())) as lab:
        pod = lab.view().pods_of("ovn-central")[0].name
        command = ["kubectl", "-n", "kube-system", "exec", pod, "--", "sh", "-c", inside, "sh", "PREFIX", ""]
        assert f"$ PREFIX {' '.join(CHECKSUM_COMMAND)}\n{OUTPUT}" in run_command(lab, shlex.join(command)).out


@pytest.mark.parametrize("checksums", [find_checksums("v1.16.2"), dict.fromkeys(SCRIPT_NAMES, "5" * 64), {}])
def test_redaction_keeps_checksums_even_if_node_is_named_like_script(collected, checksums):
    text = collected.replace(OUTPUT, format_checksums(checksums)).replace("kube-ovn-control-plane4", "sh")
    scripts = read_view(text).versions.scripts
    assert scripts is not None
    assert read_view(redact(text, "cluster.txt")).versions.scripts == scripts


@pytest.mark.parametrize(
    "output",
    ["sh: 40: sha256sum: not found\n", OUTPUT.replace("No such file or directory", "Permission denied", 1)],
    ids=["no program", "denied"],
)
def test_image_that_prevents_read_has_unknown_scripts(collected, output):
    text = collected.replace(OUTPUT, output)
    for variant in (text, redact(text, "cluster.txt")):
        assert [finding.id for finding in diagnose(read_view(variant))] == ["unknown-scripts"]


def test_redaction_removes_other_output_of_sha256sum(collected):
    text = collected.replace(OUTPUT, f"{'5' * 64}  /kube-ovn/acme.sh\nsha256sum: /acme: Is a directory\n")
    redacted = redact(text, "cluster.txt")
    assert "acme" not in redacted
    assert read_view(redacted).versions.scripts is None


@pytest.mark.parametrize(
    "output",
    [
        "",
        "".join(OUTPUT.splitlines(keepends=True)[:2]),
    ],
)
def test_failed_read_leaves_release_of_tag_and_causes_no_finding(collected, output):
    view = read_view(collected.replace(OUTPUT, output))
    assert (view.versions.scripts, view.versions.kube_ovn, list(diagnose(view))) == (None, "v1.16.2", [])
