"""Tests for the lifetime of the helper pods through which a run accesses the nodes' files."""

# ruff: noqa: F811
import pytest

from harness.cluster import Database
from harness.errors import ExitCode
from harness.executors.kube.node_directory import POD_LIFETIME, NodeDirectories
from tests.support.operations.backend_adapter import lab, real  # noqa: F401
from tests.support.operations.operators import Operators
from tests.support.views import A, B, C

pytestmark = pytest.mark.slow


def list_helper_pods(lab):
    pods = lab.kube.store.list("Pod", "kube-system", "app=ovnswap-files")
    return {pod["metadata"]["name"]: pod["spec"]["nodeName"] for pod in pods}


@pytest.mark.parametrize(
    ("had_lock", "lifetime", "is_kept"),
    [(True, POD_LIFETIME, False), (False, 4 * 3600, False), (False, POD_LIFETIME, True)],
    ids=["earlier run", "run of 0.4.0", "command without lock"],
)
def test_new_lock_holder_deletes_only_pods_of_earlier_holders(lab, real, had_lock, lifetime, is_kept):
    other = NodeDirectories(real.api, real.installation, lambda: None, may_create=True)
    if had_lock:
        other.delete_abandoned_pods()
    name = other._create_helper_pod(A, lifetime)
    real.directories.delete_abandoned_pods()
    assert (name in list_helper_pods(lab)) == is_kept


def test_shared_pod_is_replaced_if_deleted_and_ends_with_block(lab, real):
    with real.directories.share_pods():
        for node in (A, B, A):
            assert real.directories.list_files(node, [])
        pods = list_helper_pods(lab)
        assert sorted(pods.values()) == [A, B]
        real.delete_pod(next(name for name, node in pods.items() if node == A))
        lab.sleep(5)
        with real.directories.reserve_pod(A) as result:
            assert result.ok
    assert not list_helper_pods(lab)


@pytest.mark.usefixtures("real_ovsdb")
def test_resumed_restore_starts_one_pod_per_node_and_leaves_none(lab, real, tmp_path, monkeypatch):
    backup = real.backup(Database.NB, A).text
    real.close()
    operators = Operators(lab, tmp_path, monkeypatch)
    with monkeypatch.context() as patch:
        patch.setattr(NodeDirectories, "_delete_helper_pod", lambda *_: None)
        operators.killed_at("bootstrap nb", "apply", "restore", backup, "--offline", "--yes")
    assert list_helper_pods(lab)
    started, wait = [], NodeDirectories._wait_until_running
    monkeypatch.setattr(NodeDirectories, "_wait_until_running", lambda *args: started.append(args[2]) or wait(*args))
    assert operators.type("resume", "--yes").exit_code == ExitCode.OK
    assert [started.count(node) for node in (A, B, C)] == [1, 1, 1]
    assert not list_helper_pods(lab)
