"""The lab runs each Helm command in a plan's notes, and reports the result as Helm does."""

import re
from contextlib import closing
from dataclasses import replace

import pytest

from harness.cluster.spec import TODAY, ClusterSpec
from harness.procedures import guarded
from harness.tape import Tape
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("release", "chart"), [("v1.12.35", "kube-ovn"), ("v1.15.24", "kube-ovn-v2")])
def test_lab_runs_printed_helm_commands(release: str, chart: str) -> None:
    spec = ClusterSpec(spares=1, versions=replace(TODAY, kube_ovn=release), chart_v2=chart != "kube-ovn")
    with closing(Lab(spec, Tape())) as lab:
        label = "kubectl -n kube-system label deploy ovn-central app.kubernetes.io/managed-by=Helm"
        assert run_command(lab, label).code == 0
        notes = "\n".join(guarded.add(lab.view(), spec.node_names()[3]).notes)
        (listing,), (upgrade,) = re.findall(r"\((helm list.*?)\)", notes), re.findall(r"helm upgrade .*", notes)
        run_command(lab, f"RELEASE=kube-ovn RELEASE_NAMESPACE=kube-system CHART={chart} CONTEXT=lab")
        assert f"deployed\t{chart}-{release}" in run_command(lab, listing).out

        failed = run_command(lab, f"{upgrade} --wait --timeout 1s")  # The new member's node has no label.
        assert (failed.code, "STATUS" in failed.out) == (1, False), failed.out
        assert "\tfailed\t" in run_command(lab, listing).out

        stored = run_command(lab, upgrade)
        assert (stored.code, stored.out) == (0, "STATUS: deployed\n")
        assert "\tdeployed\t" in run_command(lab, listing).out
        assert lab.view().node_ips == spec.addresses()
