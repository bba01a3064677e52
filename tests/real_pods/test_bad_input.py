"""Tests that a wrong cluster selection or an unusable cluster causes a one-line error and no change."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from harness.cluster import CENTRAL, Database
from harness.errors import ExitCode
from harness.executors.kind.executor import KindExecutor
from scenarios import support
from tests.support.kind.objects import objects
from tests.support.kind.operators import CommandResult, Operator
from tests.support.kind.restricted_users import Users

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(1200)]


@pytest.fixture
def refused(shared_lab: KindExecutor, shared_operator: Operator, tmp_path: Path) -> Iterator[object]:
    """Return a function that runs ``apply remove`` with overridden variables. Check afterwards that nothing changed."""
    before = objects(shared_lab)
    node = shared_lab.view().labelled()[-1].name
    number = iter(range(100))

    def apply(node: str = node, **changed: str) -> CommandResult:
        env = {**shared_operator.env, **{f"OVNSWAP_{key.upper()}": value for key, value in changed.items()}}
        operator = Operator(shared_lab, env, tmp_path / f"other-{next(number)}")
        try:
            return operator.type("apply", "remove", node)
        finally:
            operator.close()

    yield apply
    assert objects(shared_lab) == before, "the command must not change the cluster"


def test_apply_rejects_invalid_cluster_selection(shared_lab: KindExecutor, refused, tmp_path: Path, ovn_record) -> None:
    cases = {
        "no kubeconfig": ({"kubeconfig": str(tmp_path / "nowhere")}, ExitCode.USAGE, "no kubeconfig"),
        "no context": ({"context": ""}, ExitCode.USAGE, "no context specified"),
        "wrong context": ({"context": "prod"}, ExitCode.USAGE, "context 'prod' not found"),
        "no cluster": ({"allow_cluster": ""}, ExitCode.USAGE, shared_lab.installation.uid),
        "another cluster": ({"allow_cluster": "0000"}, ExitCode.USAGE, "0000"),
        "no such node": ({"node": "nowhere"}, ExitCode.USAGE, "node nowhere not found"),
        "another namespace": ({"namespace": "default"}, ExitCode.REFUSED, "default"),
    }
    errors = {}
    for name, (changed, code, expected) in cases.items():
        result = refused(**changed)
        assert result.code == code, f"{name}: {result.err}"
        assert expected in result.complaint, name
        errors[name] = result.complaint
    ovn_record(told=errors)


def test_apply_is_refused_with_revoked_credentials(
    shared_lab: KindExecutor, users: Users, refused, tmp_path: Path
) -> None:
    """Deleting the service account invalidates its token."""
    kubeconfig = users.with_permissions("ovnswap-gone", (), tmp_path / "gone")
    users.close()

    def not_accepted() -> CommandResult | None:
        result = refused(kubeconfig=str(kubeconfig))
        return result if "authentication failed" in result.err else None

    result = shared_lab.wait(not_accepted, 60.0, "the API servers to reject the token")
    assert result.code == ExitCode.REFUSED
    assert "log in again" in result.complaint


def test_apply_is_refused_without_any_permission(users: Users, refused, tmp_path: Path) -> None:
    result = refused(kubeconfig=str(users.with_permissions("ovnswap-nobody", (), tmp_path / "nobody")))
    assert result.code == ExitCode.REFUSED
    assert "ci/rbac.yaml" in result.complaint


def test_apply_fails_if_api_server_is_unreachable(shared_operator: Operator, refused, tmp_path: Path) -> None:
    config = yaml.safe_load(Path(shared_operator.env["OVNSWAP_KUBECONFIG"]).read_text(encoding="utf-8"))
    for item in config["clusters"]:
        item["cluster"]["server"] = "https://127.0.0.1:1"
    (tmp_path / "elsewhere").write_text(yaml.safe_dump(config), encoding="utf-8")
    result = refused(kubeconfig=str(tmp_path / "elsewhere"))
    assert result.code == ExitCode.FAILED
    assert "cannot reach the API server" in result.complaint
    assert "nothing was changed" in result.complaint


def test_status_is_refused_without_ovn_central_deployment(shared_lab: KindExecutor, shared_operator: Operator) -> None:
    with without_deployment(shared_lab):
        result = shared_operator.type("status")
        assert result.code == ExitCode.REFUSED
        assert f"deployment/{CENTRAL} not found" in result.complaint
    support.wait_until_healthy(shared_lab)


@contextmanager
def without_deployment(lab: KindExecutor) -> Iterator[None]:
    """Temporarily delete the Deployment and orphan its pods. The re-created Deployment adopts them again."""
    where = lab.installation.namespace
    item = lab.api.read("apps", "read_namespaced_deployment", CENTRAL, where)
    pods = sorted(pod.name for pod in lab.view().pods_of(CENTRAL))
    body = {"propagationPolicy": "Orphan"}
    lab.api.request("apps", "delete_namespaced_deployment", CENTRAL, where, body=body)
    try:
        lab.wait(
            lambda: lab.api.find("apps", "read_namespaced_deployment", CENTRAL, where) is None, 60.0, "the deletion"
        )
        yield
    finally:
        meta = {key: item["metadata"][key] for key in ("name", "namespace", "labels") if key in item["metadata"]}
        again = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": meta, "spec": item["spec"]}
        lab.api.request("apps", "create_namespaced_deployment", where, again)

    def back() -> bool:
        workload = lab.view().workload(CENTRAL)
        return workload is not None and workload.ready == workload.replicas

    lab.wait(back, 120.0, "the Deployment to adopt its pods")
    assert sorted(pod.name for pod in lab.view().pods_of(CENTRAL)) == pods, "no pod should be replaced"


def test_removal_is_refused_if_other_pod_is_not_ready(
    shared_lab: KindExecutor, shared_operator: Operator, refused
) -> None:
    """Suspending a follower's servers makes its readiness probe fail."""
    leader = support.leader(shared_lab, Database.NB)
    others = [node.name for node in shared_lab.view().labelled() if node.name != leader]
    stopped, target = others[0], others[1]

    def ready() -> bool:
        pod = shared_lab.view().central_pod(stopped)
        return pod is not None and pod.ready

    with suspended_servers(stopped):
        shared_lab.wait(lambda: not ready(), 180.0, "the pod to be NotReady")
        result = shared_operator.type("plan", "remove", target)
        assert result.code == ExitCode.REFUSED
        assert "REFUSED" in result.out
        result = refused(node=target)
        assert result.code == ExitCode.REFUSED
    shared_lab.wait(ready, 300.0, "the pod to be Ready again")
    support.wait_until_healthy(shared_lab)


@contextmanager
def suspended_servers(node: str) -> Iterator[None]:
    """Suspend the ovsdb-server processes on ``node`` for the duration of the block."""

    def send(signal: str) -> None:
        script = f"kill -{signal} $(pidof ovsdb-server) 2>/dev/null || true"
        subprocess.run(["docker", "exec", node, "sh", "-c", script], check=True, timeout=60)

    send("STOP")
    try:
        yield
    finally:
        send("CONT")


def test_lock_blocks_second_run_and_is_released_only_by_run_id(
    shared_lab: KindExecutor, shared_operator: Operator, refused
) -> None:
    run_id = "20260101-000000-1"
    held = shared_lab.acquire(run_id)
    assert held is None or not held.is_valid or held.run_id
    try:
        shown = shared_operator.type("lock", "show")
        assert shown.code == ExitCode.OK
        assert f"run {run_id}" in shown.out
        second = refused_by_lock(shared_operator)
        assert run_id in second.complaint
        wrong = shared_operator.type("lock", "release", "--run-id", "another")
        assert wrong.code == ExitCode.USAGE
        released = shared_operator.type("lock", "release", "--run-id", run_id)
        assert released.code == ExitCode.OK
        assert shared_operator.type("lock", "show").out == "the cluster is not locked\n"
    finally:
        shared_lab.release_lock()


def refused_by_lock(operator: Operator) -> CommandResult:
    node = operator.lab.view().labelled()[-1].name
    result = operator.type("apply", "remove", node)
    assert result.code == ExitCode.LOCKED, result.err
    return result
