"""Check what ``plan``, ``check`` and ``apply`` report about the ports in a backup, on real servers."""

import json
import shutil

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from harness.cluster.spec import ClusterSpec
from tests.support.cli import ovnswap
from tests.support.lab.kube_backend import CONTEXT
from tests.support.lab.session import start_lab
from tests.support.operations.backend_adapter import RECENT
from tests.support.operations.pod_ports import NB, RealPodPorts

pytestmark = pytest.mark.slow


def test_restore_names_ports_before_confirmation_and_in_result(real_ovsdb, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with start_lab(tmp_path, ClusterSpec(versions=RECENT), 3.0, "ovsdb") as lab:
        ports = RealPodPorts(lab.cluster)
        for number, name in enumerate(("steady", "job", "starting"), 2):
            assert ports.create_pod(name, f"10.16.0.{number}")
        backup = shutil.copy(lab.cluster.backup(NB, lab.cluster.view().leader(NB)[0]).text, tmp_path / "backup")
        arguments = ["restore", str(backup), "--backend", "kube", "--kubeconfig", str(lab.kubeconfig)]
        arguments += ["--context", CONTEXT, "--allow-cluster", lab.server.cluster_uid()]
        assert ports.delete_pod("job")
        with lab.cluster.guard():
            lab.cluster.kube.store.patch("Pod", "default", "starting", {"metadata": {"annotations": None}})

        for command in ("plan", "check", "apply"):  # Without --yes, apply stops at the confirmation.
            output = ovnswap(command, *arguments).output
            named = [name for name in ("steady", "job", "starting") if f"{name}.default" in output]
            assert named == ["job", "starting"], output

        result = ovnswap("apply", *arguments, "--yes", "-o", "json")
        assert result.exit_code == 0, result.output
        report = json.loads(result.stdout)["ports"]
        assert [port["name"] for port in report["deleted"]] == ["job.default"]
        assert set(ports.read_ports()) == {"steady.default", "starting.default"}
        (in_doubt,) = report["inDoubt"]
        assert in_doubt["command"] in ovnswap("apply", *arguments, "--yes").stdout
