"""Tests for the Lease lock of the Kubernetes executor, against the lab's API server and in virtual time."""

# ruff: noqa: F811
from contextlib import nullcontext
from datetime import timedelta

import pytest

from harness.cluster import CENTRAL
from harness.errors import BadInput, ExitCode, Locked, StepFailed
from harness.executors.backend import ApiRequestError
from harness.executors.kube import lease
from harness.executors.kube.executor import KubernetesExecutor
from harness.operations import apply, replan
from tests.support.operations.backend_adapter import LabApi, lab, real  # noqa: F401

pytestmark = pytest.mark.slow


@pytest.fixture
def other(lab, real):
    """Return a factory for another operator's executor, whose API server clock is ``ahead`` seconds fast."""

    def made(ahead: float = 0.0) -> KubernetesExecutor:
        api = LabApi(lab)
        now = api.server_now
        api.server_now = lambda: now() + timedelta(seconds=ahead)
        return KubernetesExecutor(api, real.installation)

    return made


def no_renewals(real: KubernetesExecutor, patch: pytest.MonkeyPatch) -> None:
    original = real.api.request

    def request(api, *args, **options):
        if api == "leases":
            raise ApiRequestError(503, "busy", sent=False)
        return original(api, *args, **options)

    patch.setattr(real.api, "request", request)


def test_acquire_fails_and_names_lock_holder(lab, real, other) -> None:
    real.lock.current_step = "3/9 kick"
    lab.sleep(lease.RENEW_INTERVAL)
    with pytest.raises(Locked, match=r"on .* \(process \d+\), run this-run, .*at step 3/9 kick") as refused:
        other().acquire("run-2")
    assert refused.value.exit_code is ExitCode.LOCKED


def test_lock_is_taken_over_after_ttl_without_renewal(lab, real, other) -> None:
    with pytest.MonkeyPatch.context() as patch:
        no_renewals(real, patch)
        lab.sleep(lease.TTL + 1.0)
        began = lab.now()
        left = other().acquire("run-2")
    assert (left.run_id, left.is_valid) == ("this-run", False)
    assert lab.now() - began >= lease.TTL
    with pytest.raises(StepFailed, match=r"run-2.*ovnswap lock show"):
        real.scale(CENTRAL, 2)


@pytest.mark.parametrize("ahead", [70.0, -70.0, 3600.0])
def test_live_run_keeps_lock_despite_clock_skew(real, other, ahead: float) -> None:
    with pytest.raises(Locked, match=r"run this-run, .*; renewed 0 s ago"):
        other(ahead).acquire("run-2")
    real.check_can_change()


def test_run_stops_trusting_unrenewed_lock_before_it_expires(lab, real) -> None:
    real.api.base_retry_timeout = 0.0
    with pytest.MonkeyPatch.context() as patch:
        no_renewals(real, patch)
        lab.sleep(55.0)
        with pytest.raises(lease.NotRenewed):
            real.scale(CENTRAL, 2)
    real.scale(CENTRAL, 2)  # The lock is renewed on demand.


def test_only_one_of_two_racing_runs_acquires_lock(real, other) -> None:
    real.close()
    second, third = other(), other()
    find = second.api.find

    def slow(*args):
        result, second.api.find = find(*args), find
        third.acquire("run-3")
        return result

    second.api.find = slow
    with pytest.raises(Locked, match="run run-3"):
        second.acquire("run-2")


def test_release_requires_matching_run_id(real) -> None:
    where = real.installation.namespace
    with pytest.raises(BadInput, match=r"run-9.*-> use --run-id this-run"):
        lease.release(real.api, where, "run-9")
    assert lease.release(real.api, where, "this-run").run_id == "this-run"
    assert lease.read(real.api, where) is None


def test_close_releases_lock(real) -> None:
    real.close()
    assert lease.read(real.api, real.installation.namespace) is None


@pytest.mark.parametrize("arrives", [True, False])
def test_acquire_succeeds_if_first_response_is_lost(real, other, arrives: bool) -> None:
    """Otherwise this run would fail, and its leftover Lease would block the next run."""
    real.close()
    second, lost = other(), []
    original = second.api.request

    def request(api, method, *args, **options):
        if method.startswith("replace") and not lost:
            lost.append(arrives and original(api, method, *args, **options))
            raise ApiRequestError(504, "the server was unable to return a response in the time allotted", sent=True)
        return original(api, method, *args, **options)

    second.api.request = request
    assert second.acquire("run-2") is None, "the run must not mistake its own Lease for a stale one"
    second.check_can_change()
    with pytest.raises(Locked, match="run run-2"):
        other().acquire("run-3")


@pytest.mark.parametrize(
    ("notes", "taken"),
    [({}, True), ({"pids": None}, True), ({"pids": "pid:[4026532777]"}, False), ({"host": "elsewhere"}, False)],
    ids=["here", "of an earlier release", "in a container with the host's name", "on another machine"],
)
def test_lock_holder_is_considered_dead_only_in_same_pid_namespace(lab, real, other, notes, taken: bool) -> None:
    notes = {f"ovnswap/{key}": value for key, value in (notes | {"pid": str(2**22 + 1)}).items()}
    lab.kube.store.patch("Lease", "kube-system", lease.LEASE_NAME, {"metadata": {"annotations": notes}})
    with nullcontext() if taken else pytest.raises(Locked, match="run this-run"):
        assert other().acquire("run-2").run_id == "this-run"


@pytest.mark.core
@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_locked_out_run_changes_nothing_and_does_not_affect_holder(operators, monkeypatch, tmp_path) -> None:
    """The second run starts while the first is planning, and again before it changes replicas and labels."""
    store, codes, plan = operators.lab.kube.store, [], replan.replan

    def second() -> None:
        before = store.version
        journal = "--journal", str(tmp_path / "second")
        codes.append(operators.type("apply", "remove", "kube-ovn-control-plane2", "--yes", *journal).exit_code)
        assert store.version == before

    monkeypatch.setattr(apply, "replan", lambda *args, **options: second() or plan(*args, **options))
    for change in ("scale", "label_node"):
        operators.before(change, second)
    first = operators.type("apply", "remove", "kube-ovn-control-plane3", "--yes", "--no-write-probe")
    assert (first.exit_code, codes) == (ExitCode.OK, [ExitCode.LOCKED] * 3), first.output
