"""Tests for ``apply --unattended``, which a Job's controller reruns in a new pod after each failure."""

import signal
import socket
from dataclasses import replace
from datetime import datetime
from types import SimpleNamespace
from typing import Any

import pytest
from click.testing import Result

from harness.cluster import CENTRAL, DATABASES, health, run_record
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.run_record import CONTINUED, DONE, RunRecord
from harness.errors import BadInput, ExitCode, Refused, StepFailed
from harness.executors.backend import ApiRequestError
from harness.executors.kube import lease
from harness.executors.kube.executor import KubernetesExecutor
from harness.invariants import Violation
from harness.operations import apply, execution, settings
from harness.procedures.request import PlanRequest, build_plan
from harness.runner import end_check
from tests.support.cli import error_of, ovnswap
from tests.support.in_cluster import FINAL_EXIT_CODES
from tests.support.messages import mentions
from tests.support.operations.backend_adapter import LabApi, connect_kube_executor
from tests.support.operations.operators import LEASE, Operators

pytestmark = pytest.mark.slow

FIRST, OLD, THIRD, SPARE = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))
JOB = ("apply", "replace", OLD, "--with", SPARE, "--yes", "--unattended", "--no-write-probe")
STEPS = 28
"""The number of distinct step titles in the replacement."""


def run_pod(operators: Operators, *options: str) -> Result:
    """Run the Job's command with an empty state directory."""
    operators.state = operators.state.with_name(f"{operators.state.name}+")
    return operators.type(*JOB, *options)


def kill_pod(operators: Operators, step: str, host: str = "another-node") -> None:
    """Kill the Job's command at ``step``. Its Lease stays valid, and its successor cannot see its process."""
    operators.killed_at(step, *JOB)
    operators.edit_lock({"host": host, "pid": "1", "pids": "another PID namespace"})


def records(operators: Operators) -> tuple[RunRecord, ...]:
    return lease.read_holder_and_runs(LabApi(operators.lab), "kube-system")[1]


def cluster_state(operators: Operators) -> object:
    view = operators.lab.view()
    pods = [pod.name for pod in view.pods if not pod.terminating]  # A deleted pod can disappear at any time.
    return [(w.name, w.env, w.replicas, w.paused) for w in view.workloads], view.labelled(), pods


def assert_replaced(operators: Operators) -> None:
    view = operators.lab.view()
    assert health.all_problems(view) == []
    for database in DATABASES:
        assert {view.name_at(host) for host in health.member_hosts(view, database)} == {FIRST, THIRD, SPARE}
    assert (view.workload(CENTRAL).paused, view.workload(CENTRAL).min_ready_seconds) == (False, 0)
    assert run_record.unfinished(records(operators)) is None


def record_replacement(operators: Operators, state: str) -> None:
    """Record a run of the Job's command in an unlocked Lease, without changing the cluster."""
    runs = run_record.dump([RunRecord("kube-1", "replace", OLD, SPARE, state=state)])
    metadata = {"name": lease.LEASE_NAME, "annotations": {run_record.ANNOTATION: runs}}
    operators.lab.kube.store.create(*LEASE[:2], {"kind": "Lease", "metadata": metadata, "spec": {}})


def stop_node(operators: Operators, node: str) -> None:
    operators.lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    operators.lab.wait(lambda: not operators.lab.view().node(node).ready, 120, "the node to be NotReady")


@pytest.mark.parametrize("host", ["another-node", socket.gethostname()], ids=["other host", "same host"])
def test_successor_waits_one_lease_duration_and_takes_over_from_killed_pod(operators: Operators, host: str) -> None:
    kill_pod(operators, "label ", host)
    killed_at, first_step_at = operators.lab.now(), []
    operators.before("backup", lambda: first_step_at.append(operators.lab.now()))
    assert run_pod(operators, "--until", "back up nb").exit_code == ExitCode.STOPPED_SAFE
    assert lease.TTL <= first_step_at[0] - killed_at < 2 * lease.TTL


@pytest.mark.core
def test_successor_finishes_replacement_and_reruns_change_nothing(operators: Operators) -> None:
    kill_pod(operators, "from sb")
    result = run_pod(operators)
    assert result.exit_code == ExitCode.OK, result.output
    assert_replaced(operators)
    assert [record.state for record in records(operators)] == [CONTINUED, DONE]

    before = cluster_state(operators), records(operators)
    assert run_pod(operators).exit_code == ExitCode.OK
    assert (cluster_state(operators), records(operators)) == before
    assert operators.type(*JOB[:6]).exit_code == ExitCode.USAGE, "without --unattended, a rerun is still an error"

    operators.lab.kube.store.delete("Node", "", OLD)
    assert run_pod(operators).exit_code == ExitCode.OK
    stop_node(operators, THIRD)
    assert run_pod(operators).exit_code == ExitCode.NEEDS_ATTENTION, "success must imply healthy databases"


@pytest.mark.sampled("killed pods", 6)
@pytest.mark.parametrize("number", range(STEPS))
def test_successor_finishes_replacement_after_kill_at_any_step(operators: Operators, number: int) -> None:
    plan = build_plan(PlanRequest("guarded", "replace", OLD, SPARE), operators.lab.view(), operators.lab.files)
    titles = list(dict.fromkeys(step.title for step in plan.steps))
    assert len(titles) == STEPS
    kill_pod(operators, titles[number])
    result = run_pod(operators)
    assert result.exit_code == ExitCode.OK, result.output
    assert_replaced(operators)


def test_successor_is_locked_out_while_predecessor_renews_lease(operators: Operators) -> None:
    codes = []

    def start_successor() -> None:
        before = cluster_state(operators)
        codes.append(run_pod(operators).exit_code)
        assert cluster_state(operators) == before

    operators.before("label_node", start_successor)
    assert run_pod(operators, "--until", f"label {SPARE}").exit_code == ExitCode.STOPPED_SAFE
    assert codes == [ExitCode.LOCKED]


@pytest.mark.parametrize("successor", ["running", "finished"])
def test_partitioned_run_changes_nothing_after_takeover(operators: Operators, tmp_path, monkeypatch, successor) -> None:
    """The partition heals between two requests, while the run retries to pause the rollout that it had resumed."""
    lab = operators.lab
    partitioned = connect_kube_executor(lab, tmp_path, monkeypatch)
    partitioned.resume(CENTRAL)
    send, lost_requests = partitioned.api.request, [1000]

    def request(*args: Any, **options: Any) -> Any:
        if lost_requests[0]:
            lost_requests[0] -= 1
            raise ApiRequestError(0, "timed out", sent=False)
        return send(*args, **options)

    monkeypatch.setattr(partitioned.api, "request", request)
    second = KubernetesExecutor(LabApi(lab), partitioned.installation)
    second.acquire("run-2", outwait_holder=True)
    if successor == "finished":
        second.lock.save_record(RunRecord("run-2", "replace", OLD, SPARE, state=DONE))
        second.close()
    before, lost_requests[0] = cluster_state(operators), 1
    partitioned.pause(CENTRAL)
    with pytest.raises(StepFailed):
        partitioned.scale(CENTRAL, 2)
    assert cluster_state(operators) == before


def test_pods_started_in_same_second_get_different_run_ids(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    times = iter(datetime(2026, 1, 1, microsecond=microsecond) for microsecond in (1, 2))
    monkeypatch.setattr(settings, "datetime", SimpleNamespace(now=lambda _zone: next(times)))
    first = settings.new_run_stamp()
    settings._ISSUED_STAMPS.clear()  # The second pod has its own process, with the same process ID.
    assert settings.new_run_stamp() != first


def test_sigterm_stops_at_safe_point_with_retryable_exit_code(operators: Operators) -> None:
    operators.before("label_node", lambda: signal.raise_signal(signal.SIGTERM))
    assert run_pod(operators).exit_code == ExitCode.INTERRUPTED
    holder, (record,) = lease.read_holder_and_runs(LabApi(operators.lab), "kube-system")
    assert (holder, record.is_open, record.safe) == (None, True, True)


def test_abort_stops_run_with_final_exit_code_even_if_sigterm_follows(operators: Operators) -> None:
    def abort() -> None:
        assert operators.type("abort").exit_code == ExitCode.OK
        operators.lab.sleep(lease.RENEW_INTERVAL)

    operators.before("label_node", abort)
    operators.before("scale", lambda: signal.raise_signal(signal.SIGTERM))
    assert run_pod(operators).exit_code == ExitCode.STOPPED_SAFE


def test_retry_does_not_override_rollback(operators: Operators) -> None:
    operators.killed_at("scale ovn-central to 4", *JOB)
    assert operators.type("abort", "--rollback", "--yes", "--no-write-probe").exit_code == ExitCode.OK
    before = cluster_state(operators)
    assert mentions(error_of(run_pod(operators), Refused).seen, records(operators)[-1].run_id)
    assert cluster_state(operators) == before


@pytest.mark.parametrize(("earlier", "code"), [(None, ExitCode.REFUSED), ("running", ExitCode.NEEDS_ATTENTION)])
def test_refusal_is_final_unless_earlier_attempt_is_unfinished(operators: Operators, earlier, code) -> None:
    if earlier:
        record_replacement(operators, earlier)
    stop_node(operators, SPARE)
    result = run_pod(operators)
    assert result.exit_code == code, result.output
    assert (code in FINAL_EXIT_CODES) == (earlier is None)


def test_successor_waits_for_transient_refusal_to_clear(operators: Operators) -> None:
    record_replacement(operators, "running")
    operators.lab.delete_pod(operators.lab.view().central_pod(THIRD).name)
    result = run_pod(operators, "--until", "back up nb")
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output


def test_unreachable_api_server_has_retryable_exit_code(operators: Operators, monkeypatch: pytest.MonkeyPatch) -> None:
    def request(*_args: object, **_options: object) -> None:
        raise ApiRequestError(0, "connection refused", sent=False)

    monkeypatch.setattr(LabApi, "request", request)
    assert operators.type(*JOB[:6]).exit_code == ExitCode.FAILED
    assert run_pod(operators).exit_code == ExitCode.NEEDS_ATTENTION


def test_failed_final_check_has_final_exit_code(operators: Operators, monkeypatch: pytest.MonkeyPatch) -> None:
    """A retry would find nothing to do, and would report success."""
    check = end_check.check_end_state
    monkeypatch.setattr(
        execution, "check_end_state", lambda *a, **k: replace(check(*a, **k), lost=(Violation("S17", "a lost write"),))
    )
    assert operators.type("apply", "add", SPARE, *JOB[5:]).exit_code == ExitCode.FAILED
    assert ExitCode.FAILED in FINAL_EXIT_CODES


def test_unknown_node_is_invalid_input_unless_its_replacement_is_recorded(operators: Operators) -> None:
    record_replacement(operators, DONE)
    assert operators.type("apply", "replace", "typo", *JOB[3:]).exit_code == ExitCode.USAGE


@pytest.mark.parametrize(
    "arguments",
    [
        ("repair", OLD),
        ("remove", OLD, "--from-kubernetes"),
        ("remove", OLD, "--procedure", "documented"),
        ("remove", OLD, "--require-rehearsal", "receipt.json"),
        ("remove", OLD, "--dry-run", "server"),
        ("remove", OLD, "--step"),
    ],
    ids=" ".join,
)
def test_unattended_rejects_command_that_cannot_be_repeated(operators: Operators, arguments: tuple[str, ...]) -> None:
    error_of(operators.type("apply", *arguments, "--yes", "--unattended"), BadInput)
    assert operators.opened == []


def test_unattended_rejects_lab() -> None:
    """A Job that lacks ``--backend kube`` would otherwise succeed without changing the cluster."""
    assert ovnswap(*JOB).exit_code == ExitCode.USAGE


@pytest.mark.parametrize("target", ["name", "address"])
def test_pod_refuses_to_remove_own_node(operators: Operators, monkeypatch: pytest.MonkeyPatch, target: str) -> None:
    monkeypatch.setenv(apply.NODE_NAME_VARIABLE, OLD)
    node = OLD if target == "name" else operators.lab.view().node(OLD).address
    before = cluster_state(operators)
    assert mentions(error_of(operators.type("apply", "replace", node, *JOB[3:]), Refused).seen, OLD)
    assert (cluster_state(operators), records(operators)) == (before, ())


@pytest.mark.parametrize(("context", "code"), [("in-cluster", ExitCode.REFUSED), ("lab", ExitCode.STOPPED_SAFE)])
def test_host_name_identifies_own_node_only_in_pod(operators: Operators, monkeypatch, context: str, code: int) -> None:
    monkeypatch.setattr(socket, "gethostname", OLD.upper)
    operators._api.connection.context = context
    assert run_pod(operators, "--until", "1").exit_code == code


def test_pod_may_run_on_new_node(operators: Operators, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(apply.NODE_NAME_VARIABLE, SPARE)
    assert run_pod(operators, "--until", "1").exit_code == ExitCode.STOPPED_SAFE
