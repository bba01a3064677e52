"""Tests that a rehearsal names the releases that it tested, and warns about those that were not examined."""

import json
import re

import pytest

from tests.support.cli import OLD_NODE, ovnswap

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

EXAMINED = ("--kube-ovn", "v1.15.24", "--kubernetes", "1.33")
UNEXAMINED = ("--kube-ovn", "v1.20.1", "--kubernetes", "1.60")
WARNING = "ovnswap has not been checked against Kube-OVN v1.20.1 and Kubernetes 1.60"
ONE_FAULT = ("--runs", "1", "--jobs", "1", "--faults", "crash")


@pytest.mark.parametrize("options", [ONE_FAULT, (*ONE_FAULT, "-v"), ("--no-faults",)], ids=["short", "long", "single"])
def test_rehearse_warns_about_unexamined_releases_and_passes(options):
    result = ovnswap("rehearse", "remove", OLD_NODE, *UNEXAMINED, *options)
    assert result.exit_code == 0
    assert "tested: Kube-OVN v1.17.6 (in place of v1.20.1); Kubernetes 1.60\n" in result.output
    assert re.search(r"(?m)^warning: .*Kube-OVN v1.20.1 and Kubernetes 1.60", result.output.replace("\n  ", " "))


def test_rehearse_names_examined_releases_without_warning():
    output = ovnswap("rehearse", "remove", OLD_NODE, *EXAMINED, *ONE_FAULT).stdout
    assert "tested: Kube-OVN v1.15.24; Kubernetes 1.33\n" in output
    assert not re.search(r"(?m)^warning: .*(Kube-OVN|Kubernetes)", output)


@pytest.mark.parametrize(
    ("releases", "options", "warning"),
    [(UNEXAMINED, ONE_FAULT, WARNING), (UNEXAMINED, ("--no-faults",), WARNING), (EXAMINED, ("--no-faults",), None)],
)
def test_rehearse_json_has_releases_and_warning(releases, options, warning):
    report = json.loads(ovnswap("rehearse", "remove", OLD_NODE, *releases, *options, "-o", "json").stdout)
    assert report["releases"] == {"kubeOvn": releases[1], "kubernetes": releases[3]}
    assert report["modeledKubeOvn"] == ("v1.17.6" if warning else releases[1])
    assert report["unexamined"] == warning


@pytest.mark.parametrize("options", [("--runs", "1", "--jobs", "1"), ("--no-faults",)], ids=["full", "single"])
@pytest.mark.parametrize("output_format", ["text", "json"])
def test_rehearse_as_is_warns_about_unexamined_releases(tmp_path, options, output_format):
    script = tmp_path / "kick.sh"
    script.write_text(f"#!/bin/bash\nkubectl label node {OLD_NODE} kube-ovn/role-\n")
    result = ovnswap("rehearse", str(script), "--as-is", *UNEXAMINED, *options, "-o", output_format)
    if output_format == "json":
        assert json.loads(result.stdout)["unexamined"] == WARNING
    else:
        assert result.output.count(f"warning: {WARNING}") == 1
