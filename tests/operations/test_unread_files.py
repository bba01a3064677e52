"""A database file that cannot be read never counts as an empty disk."""

import json
from contextlib import closing

import pytest

from harness import executors
from harness.cluster import Database, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.file_states import FileState
from harness.cluster.spec import ClusterSpec
from harness.emulator.nodes.containers import Containers
from harness.errors import ExitCode, StepFailed
from harness.procedures.steps import ClearFiles
from tests.support.operations.backend_adapter import connect_kube_executor
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

A, B, C, D = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))
NB = Database.NB
APPLY = ("--yes", "--no-write-probe")


def kill_program(monkeypatch, program: str, argument: str, is_affected) -> list[str]:
    """Make ``program`` exit with 137 in the selected pods. Return the list that records their ``app`` labels."""
    inside, killed = Containers.container_shell, []

    def patched(self, pod, container):
        shell = inside(self, pod, container)
        original = shell.programs[program]

        async def run(call):
            if argument not in call.words:
                return await original(call)
            killed.append(pod["metadata"]["labels"]["app"])
            return 137

        if is_affected(pod):
            shell.programs = {**shell.programs, program: run}
        return shell

    monkeypatch.setattr(Containers, "container_shell", patched)
    return killed


def on(node: str):
    return lambda pod: pod["spec"]["nodeName"] == node


def inject(lab, kind: FaultKind, *nodes: str) -> None:
    lab.inject(Fault(kind, nodes))
    lab.sleep(60)


def leave_files_on_spare(lab) -> None:
    lab.machines.require_machine(D).disks.update(
        {db: disk.clone() for db, disk in lab.machines.require_machine(C).disks.items()}
    )


def strand_newest_copy_on_b(lab) -> set[str]:
    """A has an old copy, C is gone, and no server runs on B. Return the rows that A lacks."""
    inject(lab, FaultKind.NODE_DOWN, A)
    client = lab.client()
    client.start()
    lab.sleep(5)
    rows = set(client.stop().acknowledged(NB))
    inject(lab, FaultKind.NODE_DOWN, B, C)
    lab.kube.store.patch("Node", "", B, {"metadata": {"labels": {"kube-ovn/role": None}}})
    inject(lab, FaultKind.NODE_UP, A, B)
    lab.sleep(60)
    assert rows
    return rows


@pytest.mark.parametrize(("program", "argument"), [("ovsdb-tool", "show-log"), ("ovsdb-tool", "db-cid"), ("ls", "-1A")])
def test_recover_is_refused_if_newest_copy_is_unread(operators, monkeypatch, program, argument):
    strand_newest_copy_on_b(operators.lab)
    kill_program(monkeypatch, program, argument, on(B))
    result = operators.type("apply", "recover", "--gone", C, *APPLY)
    assert result.exit_code == ExitCode.REFUSED, result.output
    assert "unread-file" in result.output
    assert "137" in result.output
    assert operators.lab.view().workload("ovn-central").replicas == 3


def test_recover_proceeds_without_unreadable_copy_if_its_node_is_declared_gone(operators, monkeypatch):
    strand_newest_copy_on_b(operators.lab)
    kill_program(monkeypatch, "ovsdb-tool", "show-log", on(B))
    result = operators.type("apply", "recover", "--gone", C, "--gone", B, *APPLY)
    assert result.exit_code == ExitCode.OK, result.output


def test_add_is_refused_until_unreadable_files_on_new_node_are_explicitly_abandoned(operators, monkeypatch):
    leave_files_on_spare(operators.lab)
    kill_program(monkeypatch, "ovsdb-tool", "show-log", on(D))
    assert operators.type("apply", "add", D, *APPLY).exit_code == ExitCode.REFUSED
    assert NB in operators.lab.machines.require_machine(D).disks
    result = operators.type("apply", "recover", "--copy", A, "--gone", D, *APPLY)
    assert result.exit_code == ExitCode.OK, result.output
    result = operators.type("apply", "add", D, *APPLY)
    assert result.exit_code == ExitCode.OK, result.output


@pytest.mark.parametrize(("program", "argument"), [("ovsdb-tool", "show-log"), ("ls", "-1A")])
def test_clear_files_leaves_unread_files_in_place(operators, tmp_path, monkeypatch, program, argument):
    lab = operators.lab
    leave_files_on_spare(lab)
    executor = connect_kube_executor(lab, tmp_path, monkeypatch)
    kill_program(monkeypatch, program, argument, on(D))
    with pytest.raises(StepFailed):
        ClearFiles(D, lab.machines.require_machine(D).address, lab.spec.directory).act(executor, executor.view())
    assert NB in lab.machines.require_machine(D).disks


def test_file_is_read_in_helper_pod_if_ovn_central_lacks_memory(operators, tmp_path, monkeypatch):
    executor = connect_kube_executor(operators.lab, tmp_path, monkeypatch)
    killed = kill_program(monkeypatch, "ovsdb-tool", "show-log", lambda pod: "ovn-central" in pod["metadata"]["name"])
    files = executor.files(A)
    assert killed
    assert ({copy.database for copy in files.copies}, files.problems) == (set(Database), ())


def test_ovsdb_tool_never_runs_in_ovs_ovn(tmp_path, monkeypatch):
    """Before Kube-OVN v1.13, ovs-ovn mounts the database directory."""
    spec = ClusterSpec(members=3, spares=1, versions=Versions((1, 30), "v1.12.22", "3.1"))
    with closing(executors.create("sim", spec)) as lab:
        leave_files_on_spare(lab)
        calls = kill_program(monkeypatch, "ovsdb-tool", "db-cid", lambda pod: pod["metadata"]["labels"]["app"] == "ovs")
        status = Operators(lab, tmp_path, monkeypatch).type("status", "-o", "json")
        assert "FILES" in json.dumps(json.loads(status.stdout)), "the directory is still listed in ovs-ovn"
        files = connect_kube_executor(lab, tmp_path, monkeypatch).files(D)
    assert calls == []
    assert len(files.copies) == 2


def test_damaged_file_is_reported_as_damaged_rather_than_unknown(operators, tmp_path, monkeypatch):
    operators.lab.machines.require_machine(D).damaged.add(NB)
    files = connect_kube_executor(operators.lab, tmp_path, monkeypatch).files(D)
    assert [(problem.name, problem.state) for problem in files.problems] == [(NB.file, FileState.DAMAGED)]
    assert files.is_known(NB)
