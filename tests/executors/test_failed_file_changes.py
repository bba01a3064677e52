"""Tests that a backend reports a failed restore or file replacement correctly, and keeps the existing data."""

# ruff: noqa: F811
import gzip
import subprocess
from contextlib import closing, nullcontext
from unittest.mock import Mock

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import CENTRAL, Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, Inconclusive, StepFailed
from harness.executors.kube import ovsdb_commands, pod_exec
from harness.executors.kube.pod_exec import ContainerRef, ExecOutcome, ExecResult
from harness.operations.backups.files import convert_backup
from tests.support.operations.backend_adapter import lab, real  # noqa: F401
from tests.support.views import A, B, D

NB = Database.NB
CONTAINER = ContainerRef("kube-system", "ovn-central-0", CENTRAL)
DONE = ExecResult(ExecOutcome.DONE, 0, b"[{}]", b"")
NO_GUNZIP = ExecResult(ExecOutcome.NONZERO, ovsdb_commands.NO_GUNZIP, b"", b"")
BROKEN = ExecResult(ExecOutcome.BROKEN, None, b"", b"", "connection reset")
NOT_STARTED = ExecResult(ExecOutcome.NOT_STARTED, None, b"", b"", "container not found")


@pytest.fixture
def backup(tmp_path):
    path = tmp_path / "nb.backup"
    path.write_bytes(b"rows")
    return path


@pytest.fixture
def single():
    """Provide a simulated cluster with one member and a spare."""
    with closing(executors.create("sim", ClusterSpec(members=1, spares=1, versions=V1_17_6))) as executor:
        yield executor


def script_execs(monkeypatch, *results):
    monkeypatch.setattr(pod_exec, "run", Mock(side_effect=results))
    return pod_exec.run


@pytest.mark.parametrize(("result", "error_type"), [(DONE, None), (NOT_STARTED, StepFailed), (BROKEN, Inconclusive)])
def test_restore_rows_distinguishes_unsent_transaction_from_lost_response(monkeypatch, result, error_type):
    run = script_execs(monkeypatch, result)
    with pytest.raises(error_type) if error_type else nullcontext():
        assert ovsdb_commands.restore_rows(None, CONTAINER, NB, b"[]").text == "[{}]"
    assert run.call_count == 1


@pytest.mark.parametrize("results", [[DONE], [BROKEN], [NO_GUNZIP, DONE], [NO_GUNZIP, NO_GUNZIP]])
def test_full_restore_is_sent_again_only_if_pod_lacks_gunzip(monkeypatch, backup, results):
    run = script_execs(monkeypatch, *results)
    with pytest.raises(Inconclusive) if BROKEN in results else nullcontext():
        assert ovsdb_commands.restore(None, CONTAINER, NB, backup).ok == (DONE in results)
    compressed, *plain = (call.kwargs["stdin"] for call in run.call_args_list)
    assert [gzip.decompress(compressed), *plain] == [b"rows"] * len(results)


@pytest.mark.parametrize("is_ready", [True, False])
def test_kube_backend_prepares_bootstrap_only_on_ready_node(lab, real, monkeypatch, backup, is_ready):
    if not is_ready:
        lab.inject(Fault(FaultKind.NODE_DOWN, (D,)))
        lab.sleep(60)
    run = script_execs(monkeypatch, DONE, DONE)
    assert real.stage_backup(NB, D, backup, "staged.db").ok == is_ready
    assert real.check_conversion(NB, D).ok == is_ready
    assert run.called == is_ready


@pytest.mark.parametrize("backend", ["sim", pytest.param("ovsdb", marks=pytest.mark.real_ovsdb)])
def test_bootstrap_from_missing_file_keeps_current_file(backend):
    with closing(executors.create(backend, ClusterSpec(members=1, versions=V1_17_6))) as executor:
        executor.scale(CENTRAL, 0)
        executor.wait(lambda: not executor.view().pods_of(CENTRAL), 120, "the pod to stop")
        before = executor.files(A)
        assert not executor.check_conversion(NB, A, "missing.db").ok
        assert not executor.found_cluster(NB, A, "missing.db").ok
        assert not executor.use_converted(NB, A).ok
        assert executor.files(A) == before
        assert executor.found_cluster(NB, A).text in set(executor.files(A).names) - set(before.names)


def test_simulated_bootstrap_on_full_disk_keeps_current_file(single):
    single.inject(Fault(FaultKind.DISK_FULL, (A,)))
    before = single.files(A)
    assert not single.found_cluster(NB, A).ok
    assert single.files(A) == before


@pytest.mark.parametrize(("node", "is_member"), [(A, True), (B, False)])
def test_simulated_restore_and_conversion_require_database_on_node(single, backup, node, is_member):
    assert single.restore(NB, node, backup).ok == is_member
    assert single.stage_backup(NB, node, backup, "staged.db").ok == is_member
    assert single.convert_file(NB, node).ok == is_member
    assert [name in single.files(node).names for name in ("staged.db", NB.standalone)] == [is_member] * 2


@pytest.mark.real_ovsdb
def test_failed_conversion_keeps_member_file_and_creates_nothing(tmp_path):
    joining = tmp_path / NB.file
    subprocess.run(["ovsdb-tool", "join-cluster", joining, NB.schema, "unix:own", "unix:peer"], check=True)
    before = {path: path.read_bytes() for path in tmp_path.iterdir()}
    with pytest.raises(BadInput, match=NB.file):
        convert_backup(joining, tmp_path / "new.db", drop_overwritten=False)
    assert {path: path.read_bytes() for path in tmp_path.iterdir()} == before
