"""A run honors a request to stop before its first change. Afterwards, it stops where it said that it would."""

import re
import signal
from collections.abc import Iterator
from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, DATABASES, health
from harness.cluster.faults import Fault, FaultKind
from harness.errors import ExitCode
from harness.executors.kube import lease
from harness.operations.stop_control import RunControl, StopConditions
from harness.procedures import guarded
from harness.procedures.recover import recover
from harness.procedures.steps import StopCentral
from tests.support.cli import error_message
from tests.support.messages import labeled, numbers_in
from tests.support.operations.operators import Operators
from tests.support.views import healthy

pytestmark = pytest.mark.slow

A, B, C, D = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))
RUN = ("--yes", "--no-write-probe")
RECOVER = ("apply", "recover", "--gone", A, "--gone", C, *RUN)
REPLACE = ("apply", "replace", B, "--with", D, *RUN)


@pytest.fixture(autouse=True)
def _default_signal_handler() -> Iterator[None]:
    """Restore the handler of SIGINT, because a background job inherits an ignored signal."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


def inject(operators: Operators, kind: FaultKind, *nodes: str) -> None:
    operators.lab.inject(Fault(kind, nodes))
    operators.lab.sleep(120)


def read_state(operators: Operators) -> tuple[object, ...]:
    """Return the settings that plans change, and the cluster IDs in the files of the surviving node."""
    view = operators.lab.view()
    workloads = [(item.replicas, item.env, item.paused, item.min_ready_seconds) for item in view.workloads]
    files = [(copy.name, copy.cluster_id) for copy in operators.lab.files(B).copies]
    return workloads, [node.name for node in view.labelled()], files


def signal_at_step(monkeypatch: pytest.MonkeyPatch, number: int, signal_number: int = signal.SIGINT) -> None:
    """Send one signal when the step ``number`` starts."""
    current_step, unsent = lease.LeaseLock.current_step, [signal_number]

    def start_step(lock: lease.LeaseLock, text: str) -> None:
        current_step.fset(lock, text)
        if text.startswith(f"{number}/") and unsent:
            signal.raise_signal(unsent.pop())

    monkeypatch.setattr(lease.LeaseLock, "current_step", property(current_step.fget, start_step))


def find_last_step(message: str) -> int:
    return int(re.findall(r"after step (\d+)", message)[0])


def test_request_during_checks_of_first_change_stops_run(operators: Operators, monkeypatch: pytest.MonkeyPatch) -> None:
    inject(operators, FaultKind.NODE_DOWN, A, C)
    before = read_state(operators)
    plan = recover(operators.lab.view(), (A, C), "", operators.lab.files)
    number = next(number for number, step in enumerate(plan.steps, start=1) if isinstance(step, StopCentral))
    signal_at_step(monkeypatch, number)
    result = operators.type(*RECOVER)
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    assert read_state(operators) == before


@pytest.mark.parametrize("stop_method", ["SIGINT", "SIGTERM", "--step", "--until", "abort"])
def test_recovery_stops_before_first_change(
    operators: Operators, monkeypatch: pytest.MonkeyPatch, stop_method: str
) -> None:
    inject(operators, FaultKind.NODE_DOWN, A, C)
    before = read_state(operators)
    if stop_method.startswith("SIG"):
        signal_at_step(monkeypatch, 2, signal.Signals[stop_method])
    elif stop_method == "abort":
        operators.before("backup", lambda: operators.type("abort"))
    options = {"--step": ("--step",), "--until": ("--until", "2")}.get(stop_method, ())
    result = operators.type(*RECOVER, *options, stdin="n\n")
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    assert read_state(operators) == before
    for announcement in labeled(result.stderr, "stopping"):
        assert find_last_step(announcement) == find_last_step(error_message(result))


def test_guided_recovery_changes_nothing_if_first_change_is_declined(operators: Operators) -> None:
    inject(operators, FaultKind.NODE_DOWN, A, C)
    before = read_state(operators)
    steps = recover(operators.lab.view(), (A, C), "", operators.lab.files).steps
    first_change = next(number for number, step in enumerate(steps, 1) if isinstance(step, StopCentral))
    result = operators.type("guide", "recover", "--gone", A, "--gone", C, stdin="r\n" * (first_change - 1) + "q\n")
    assert result.exit_code == ExitCode.OK, result.output
    assert re.findall(r"(?m)^step (\d+) of", result.stderr)[-1] == str(first_change)
    assert read_state(operators) == before


@pytest.mark.parametrize("offset", [1, 3, 6])
def test_recovery_stops_at_announced_step_after_first_change(
    operators: Operators, monkeypatch: pytest.MonkeyPatch, offset: int
) -> None:
    inject(operators, FaultKind.NODE_DOWN, A, C)
    steps = recover(operators.lab.view(), (A, C), "", operators.lab.files).steps
    first_change = next(number for number, step in enumerate(steps, 1) if isinstance(step, StopCentral))
    signal_at_step(monkeypatch, first_change + offset)
    result = operators.type(*RECOVER)
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    (announcement,) = labeled(result.stderr, "stopping")
    assert find_last_step(announcement) == find_last_step(error_message(result)) > first_change + offset
    assert all(operators.lab.view().leader(database) for database in DATABASES)


@pytest.mark.parametrize(
    "change", [("add", D), ("remove", B), ("replace", B, "--with", D), ("repair", C)], ids=lambda change: change[0]
)
def test_declined_first_change_leaves_cluster_unchanged(operators: Operators, change: tuple[str, ...]) -> None:
    if change[0] == "repair":
        inject(operators, FaultKind.SB_DAMAGED, C)
    before = read_state(operators), health.members(operators.lab.view(), DATABASES[1])
    result = operators.type("apply", *change, *RUN, "--step", stdin="n\n")
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    assert read_state(operators) == before[0]
    assert len(health.members(operators.lab.view(), DATABASES[1])) == len(before[1])


@pytest.mark.parametrize("command", [("resume",), ("abort",), ("abort", "--rollback")], ids=" ".join)
def test_continued_run_stops_before_first_change_without_claiming_safety(
    operators: Operators, command: tuple[str, ...]
) -> None:
    operators.killed_at("confirm NODE_IPS", *REPLACE, "--fewest-restarts")  # This is not a safe point.
    before = read_state(operators)
    result = operators.type(*command, *RUN, "--step", stdin="n\n")
    assert result.exit_code == ExitCode.INTERRUPTED, result.output
    assert read_state(operators) == before
    assert len(health.all_member_hosts(operators.lab.view())) == 4
    assert operators.type(*command, *RUN).exit_code == ExitCode.OK
    assert len(health.all_member_hosts(operators.lab.view())) == 3


def test_resumed_recovery_stops_while_central_is_stopped(operators: Operators) -> None:
    inject(operators, FaultKind.NODE_DOWN, A, C)
    operators.killed_at("bootstrap nb", *RECOVER)
    before = read_state(operators)
    result = operators.type("resume", *RUN, "--step", stdin="n\n")
    assert result.exit_code == ExitCode.INTERRUPTED, result.output
    assert read_state(operators) == before
    assert operators.type("resume", *RUN).exit_code == ExitCode.OK
    assert operators.lab.view().workload(CENTRAL).replicas == 1


def test_run_control_announces_new_point_if_leader_is_missing() -> None:
    view, messages = healthy(3).view(), []
    control = RunControl(guarded.remove(view, B), StopConditions(), messages.append)
    control.before(1, view)
    control.before(5, view)
    control.request_stop("test")
    assert numbers_in(messages[-1])[0] == 5
    leaderless = replace(view, reports=())
    assert control.before(6, leaderless) == ""
    assert numbers_in(messages[-1])[0] == 6
    assert control.before(7, view) == "test"


def test_live_display_promises_no_change_before_first_step() -> None:
    view = healthy(3).kill(A).kill(C).view()
    control = RunControl(recover(view, (A, C), "", lambda _node: None), StopConditions(), print)
    control.stops_gracefully = True
    assert "without a change" in control.stop_status()
