"""Follow the advice about standalone copies and deleted files on real servers, with the real kubectl."""

import json
import re
import shlex
import shutil
from pathlib import Path

import pytest

from harness.cluster import CENTRAL, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from tests.support.cli import ovnswap
from tests.support.lab.kube_backend import CONTEXT
from tests.support.lab.session import needs_kubectl, start_lab
from tests.support.operations.backend_adapter import RECENT
from tests.support.views import A, B, C

pytestmark = [pytest.mark.slow, needs_kubectl]
NB = Database.NB


@pytest.fixture
def lab(real_ovsdb, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    with start_lab(tmp_path, ClusterSpec(versions=RECENT), 4.0, "ovsdb") as running:
        wait_until_healthy(running.cluster)
        yield running


def wait_until_healthy(cluster):
    def is_healthy():
        view = cluster.view()
        return not health.all_problems(view) and [pod.ready for pod in view.pods_of(CENTRAL)] == [True] * 3

    cluster.wait(is_healthy, 900, "a healthy cluster")


def run_ovnswap(lab, *arguments):
    env = {"OVNSWAP_BACKEND": "kube", "OVNSWAP_CONTEXT": CONTEXT, "OVNSWAP_ALLOW_CLUSTER": lab.server.cluster_uid()}
    return ovnswap(*arguments, "--kubeconfig", str(lab.kubeconfig), env=env)


def run_shell(lab, line):
    result = lab.type(line)
    assert result.returncode == 0, f"{line}: {result.stderr}"
    return result.stdout


def read_steps(result):
    return re.findall(r"(?m)^ +\d\. (.*)$", result.stderr)


def run_nbctl(lab, arguments):
    view = lab.cluster.view()
    pod = view.central_pod(view.leader(NB)[0]).name
    return run_shell(lab, f"kubectl exec -n {view.namespace} {pod} -c {CENTRAL} -- ovn-nbctl {arguments}")


def test_advice_of_recover_restores_rows_from_standalone_copy(lab):
    cluster, directory = lab.cluster, lab.cluster.machines.require_machine(C).databases
    run_nbctl(lab, "ls-add tenant -- lsp-add tenant web")
    saved = Path(cluster.backup(NB, cluster.view().leader(NB)[0]).text)
    run_nbctl(lab, "ls-del tenant")
    # The start script gives damaged and clustered files the same kind of name. These two are newer than the copy.
    clustered, damaged = directory / f"{NB.file}.backup-1800000002-b", directory / f"{NB.file}.backup-1800000003-c"
    shutil.copy(directory / NB.file, clustered)
    damaged.write_bytes(bytes(300))
    nothing = run_ovnswap(lab, "apply", "recover", "--copy", C, "--yes")
    assert (nothing.exit_code, read_steps(nothing)) == (ExitCode.USAGE, [])

    name = f"{NB.file}.backup-1800000001-a"
    shutil.copy(saved, directory / name)
    found = run_ovnswap(lab, "apply", "recover", "--yes")
    assert found.exit_code == ExitCode.USAGE
    assert [file in found.stderr for file in (name, clustered.name, damaged.name)] == [True, False, False]
    assert read_steps(run_ovnswap(lab, "apply", "recover", "--copy", f"{C}/{name}", "--yes")) == read_steps(found)
    assert name in run_ovnswap(lab, "plan", "recover").stderr

    download, restore = read_steps(found)
    run_shell(lab, download)
    _, *arguments = shlex.split(restore)
    planned = run_ovnswap(lab, *arguments)
    assert planned.exit_code == ExitCode.OK, planned.output
    assert "tenant" not in run_nbctl(lab, "ls-list")
    applied = run_ovnswap(lab, "apply", *arguments[1:], "--yes")
    assert applied.exit_code == ExitCode.OK, applied.output
    assert "web" in run_nbctl(lab, "lsp-list tenant")


def test_advice_of_status_rewrites_deleted_files_of_two_members(lab):
    cluster = lab.cluster
    run_nbctl(lab, "ls-add tenant")
    for node in (A, B):
        cluster.machines.require_machine(node).database_path(NB).unlink()
    findings = json.loads(run_ovnswap(lab, "status", "-o", "json").stdout)["findings"]
    commands = [line for item in findings if item["id"] == "file-check-failed" for line in item["commands"]]
    assert len(commands) == 4
    for line in commands:
        run_shell(lab, line)
    assert run_ovnswap(lab, "status", "--exit-code").exit_code == ExitCode.OK
    assert cluster.inject(Fault(FaultKind.CRASH, (A, B)))
    cluster.wait(lambda: all(cluster.view().central_pod(node).restarts for node in (A, B)), 600, "the restarts")
    wait_until_healthy(cluster)
    assert "tenant" in run_nbctl(lab, "ls-list")
