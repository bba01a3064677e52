"""Tests for the model of ``kubectl ko``, in particular how it selects the leader's pod."""

import os
import subprocess
from pathlib import Path

import pytest

from harness import emulator
from harness.cluster import Database
from harness.procedures.steps import kubectl_ko
from tests.support.stub_executor import StubExecutor
from tests.support.views import Cluster, healthy, names_of

A, B, C = names_of(3)


def set_leader_label(cluster: Cluster, component: str, name: str, value: str) -> Cluster:
    pod = cluster.pod_on(name)
    return cluster.put_pod(pod.name, labels={**pod.labels, kubectl_ko.leader_label(component): value})


@pytest.mark.parametrize("database", list(Database))
def test_lab_plugin_prints_same_error_without_leader(tmp_path: Path, database: Database) -> None:
    (tmp_path / "kubectl").write_text("#!/bin/sh\n")
    (tmp_path / "kubectl").chmod(0o755)
    plugin = Path(emulator.__file__).parent / "programs" / "kubectl-ko"
    path = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    process = subprocess.run(
        ["sh", plugin, database.value, "status"], env=path, capture_output=True, text=True, check=False
    )
    assert (process.returncode, process.stdout) == (1, f"{database} leader not exists\n")


@pytest.mark.parametrize("component", ["nb", "sb", "northd"])
def test_status_and_kick_fail_if_any_leader_label_is_missing(component: str) -> None:
    executor = StubExecutor(set_leader_label(healthy(3), component, A, "false"), still=True)
    for database in Database:
        reply = kubectl_ko.status(executor, database)
        assert (reply.code, reply.text) == (1, f"{component} leader not exists")
        reply = kubectl_ko.kick(executor, database, "d64b")
        assert (reply.code, reply.text) == (1, f"{component} leader not exists")
    assert executor.mutations == []


def test_leader_lookup_retries_for_ten_seconds_since_v1_16() -> None:
    old = StubExecutor(set_leader_label(healthy(3).kube_ovn("v1.15.39"), "northd", A, "false"), still=True)
    assert not kubectl_ko.status(old, Database.NB).ok
    assert old.now() < 1.0
    executor = StubExecutor(set_leader_label(healthy(3).kube_ovn("v1.16.2"), "northd", A, "false"), still=True)
    executor.at(5.0, lambda: set_leader_label(executor.cluster, "northd", B, "true"))
    assert kubectl_ko.status(executor, Database.NB).ok
    assert 5.0 <= executor.now() <= 6.0
    slow = StubExecutor(set_leader_label(healthy(3).kube_ovn("v1.16.2"), "northd", A, "false"), still=True)
    slow.at(11.0, lambda: set_leader_label(slow.cluster, "northd", B, "true"))
    assert not kubectl_ko.status(slow, Database.NB).ok


def test_first_labeled_pod_by_name_is_used_even_if_not_leader() -> None:
    cluster = healthy(3)
    cluster.lead(Database.NB, B)
    set_leader_label(cluster, "nb", B, "true")
    pod = kubectl_ko.find_leader_pod(cluster.view(), Database.NB)
    assert pod is not None
    assert pod.node == A


@pytest.mark.parametrize("changes", [{"ready": False}, {"phase": "Pending"}, {"terminating": True}])
def test_labeled_pod_is_ignored_unless_ready_and_running(changes: dict[str, object]) -> None:
    # kubectl prints Terminating, not Running, for a pod that is being deleted.
    cluster = healthy(3)
    cluster.put_pod(cluster.pod_on(A).name, **changes)
    assert kubectl_ko.find_leader_pod(cluster.view(), Database.NB) is None


def test_each_database_uses_its_own_leader_label() -> None:
    cluster = healthy(3)
    set_leader_label(set_leader_label(cluster, "sb", A, "false"), "sb", C, "true")
    view = cluster.view()
    nb, sb = (kubectl_ko.find_leader_pod(view, db) for db in Database)
    assert nb is not None
    assert sb is not None
    assert (nb.node, sb.node) == (A, C)


def test_status_appends_storage_line_only_on_success() -> None:
    executor = StubExecutor(healthy(3))
    assert kubectl_ko.status(executor, Database.NB).text.splitlines()[-1] == "status: ok"
    executor.cluster.raft[Database.NB].remove("172.18.0.3")  # The label still points at the kicked leader.
    reply = kubectl_ko.status(executor, Database.NB)
    assert (reply.code, reply.text) == (2, "unknown cluster")


def test_kick_is_sent_to_labeled_pod_even_if_leader_changed() -> None:
    executor = StubExecutor(healthy(3))
    executor.cluster.lead(Database.NB, B)
    reply = kubectl_ko.kick(executor, Database.NB, "d64b")
    assert reply.text == "sent removal request to leader"
    assert executor.mutations == [("kick", Database.NB, A, "d64b")]
