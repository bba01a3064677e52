"""Preflight finds a rejected helper pod or exec before the first change."""

from types import SimpleNamespace

import pytest

from harness.cluster import CENTRAL
from harness.cluster.faults import Fault, FaultKind
from harness.errors import ExitCode
from harness.executors.backend import ApiRequestError
from harness.executors.kube import pod_exec
from harness.executors.kube.pod_exec import ExecOutcome, ExecResult
from tests.support.operations.backend_adapter import LabApi, connect_kube_executor

pytestmark = pytest.mark.slow

A, B, C, D = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))
APPLY = ("--yes", "--no-write-probe")
RECOVER = ("recover", "--gone", B, "--gone", C)


def before_pod_creation(monkeypatch, hook) -> None:
    """Call ``hook(is_dry_run)`` before each request that creates a pod."""
    request = LabApi.request

    def patched(self, api, method, *args, **options):
        if method == "create_namespaced_pod":
            hook("dry_run" in options)
        return request(self, api, method, *args, **options)

    monkeypatch.setattr(LabApi, "request", patched)


def reject(_is_dry_run: bool = False) -> None:
    raise ApiRequestError(403, "hostPath volumes are forbidden", sent=False)


def prepare(operators, change) -> None:
    if change == RECOVER:
        operators.lab.inject(Fault(FaultKind.NODE_DOWN, (B, C)))
        operators.lab.sleep(120)


def central(operators):
    return operators.lab.kube.store.get("Deployment", "kube-system", CENTRAL)


def helper_pods(operators):
    return operators.lab.kube.store.list("Pod", "kube-system", "app=ovnswap-files")


@pytest.mark.parametrize("change", [RECOVER, ("remove", C), ("replace", C, "--with", D)], ids=lambda change: change[0])
def test_command_is_refused_before_any_change_if_helper_pod_is_forbidden(operators, monkeypatch, change):
    prepare(operators, change)
    before_pod_creation(monkeypatch, reject)
    generation = central(operators)["metadata"]["generation"]
    for command in (("check", *change), ("apply", *change, "--dry-run", "server"), ("apply", *change, *APPLY)):
        result = operators.type(*command)
        assert result.exit_code == ExitCode.REFUSED, result.output
        assert "forbidden" in result.output
    assert central(operators)["metadata"]["generation"] == generation


def test_check_creates_no_pod(operators, monkeypatch):
    dry_runs: list[bool] = []
    before_pod_creation(monkeypatch, dry_runs.append)
    assert operators.type("check", "remove", C).exit_code == ExitCode.OK
    assert dry_runs == [True]
    assert not helper_pods(operators)


@pytest.mark.parametrize(
    ("change", "pod_prefix"), [(RECOVER, "ovnswap-files"), (RECOVER, "ovs-ovn"), (("remove", C), "ovnswap-files")]
)
def test_apply_is_refused_before_any_change_if_exec_is_forbidden(operators, monkeypatch, change, pod_prefix):
    prepare(operators, change)
    job, refusal = pod_exec.ExecJob, ExecResult(ExecOutcome.NOT_STARTED, None, b"", b"", "exec is forbidden")

    def patched(api, place, *rest):
        return SimpleNamespace(result=lambda: refusal) if place.pod.startswith(pod_prefix) else job(api, place, *rest)

    monkeypatch.setattr(pod_exec, "ExecJob", patched)
    generation = central(operators)["metadata"]["generation"]
    result = operators.type("apply", *change, *APPLY)
    assert result.exit_code == ExitCode.REFUSED, result.output
    assert central(operators)["metadata"]["generation"] == generation
    assert not helper_pods(operators)


def test_recovery_creates_no_pod_after_ovn_central_is_stopped(operators, monkeypatch):
    prepare(operators, RECOVER)
    before_pod_creation(monkeypatch, lambda _: reject() if central(operators)["spec"]["replicas"] == 0 else None)
    result = operators.type("apply", *RECOVER, *APPLY)
    assert result.exit_code == ExitCode.OK, result.output
    assert not helper_pods(operators)


@pytest.mark.parametrize(("status", "is_created"), [(429, False), (504, True)])
def test_helper_pod_creation_is_retried_after_transient_error(operators, tmp_path, monkeypatch, status, is_created):
    executor = connect_kube_executor(operators.lab, tmp_path, monkeypatch)
    request, failures = LabApi.request, [ApiRequestError(status, "try again", sent=is_created)]

    def patched(self, api, method, *args, **options):
        if method != "create_namespaced_pod" or not failures:
            return request(self, api, method, *args, **options)
        if is_created:
            request(self, api, method, *args, **options)
        raise failures.pop()

    monkeypatch.setattr(LabApi, "request", patched)
    assert executor.set_aside(D, ("ovnnb_db.db",)).ok
    assert not failures
    assert not helper_pods(operators)
