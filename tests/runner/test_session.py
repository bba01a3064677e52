"""Tests that every mutation passes through ``ExecutorWrapper.perform`` and is known to the invariants."""

import inspect
from contextlib import closing
from typing import Any, cast

import pytest

from ci.pinned import V1_17_6
from harness.cluster import Database
from harness.cluster.spec import ClusterSpec
from harness.executor import MUTATING_METHODS, Executor, LabExecutor, RowAccess
from harness.executors import create
from harness.procedures import guarded
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper
from harness.runner.recorder import RunRecorder
from harness.runner.session import MonitoredExecutor
from tests.support.cli import OLD_NODE

UNMONITORED = {"control_northd", "reconnect_sb_clients"}
"""The changes on which no property depends."""


def methods(protocol: type) -> list[str]:
    return [name for name in vars(protocol) if not name.startswith("_")]


def test_wrapper_forwards_every_executor_method() -> None:
    for name in (*methods(Executor), *methods(LabExecutor), *methods(RowAccess)):
        assert name in vars(ExecutorWrapper), f"ExecutorWrapper has no {name}"


def test_every_mutating_method_is_intercepted_and_known_to_invariants() -> None:
    """``Executor`` declares its mutating methods between ``kick`` and ``wait``."""
    names = methods(Executor)
    changes = {
        *names[names.index("kick") : names.index("wait")],
        *("stop_machine", "convert_file", "use_converted"),
        *("restore_rows", "delete_ports"),
    } - UNMONITORED
    intercepted: list[str] = []

    class Listener(ExecutorWrapper):
        def perform(self, action: ExecutorCall[Any]) -> Any:
            intercepted.append(action.method_name)

    for name in changes:
        method = getattr(Listener(cast(LabExecutor, None)), name)
        method(
            *(
                parameter.name
                for parameter in inspect.signature(method).parameters.values()
                if parameter.default is parameter.empty
            )
        )
    assert changes == {*MUTATING_METHODS}
    # Faults and properties treat both ways to set a variable alike.
    expected = ["set_env" if name == "set_env_in_all_containers" else name for name in changes]
    assert intercepted == expected


def test_session_rejects_unknown_mutation() -> None:
    calls: list[str] = []

    def reboot(_lab: Executor, node: str) -> None:
        calls.append(node)

    with closing(create("sim", ClusterSpec(members=3, versions=V1_17_6))) as lab:
        session = MonitoredExecutor(lab)
        with pytest.raises(TypeError, match=r"'reboot'.*executor\.MUTATING_METHODS"):
            session.perform(ExecutorCall(reboot, OLD_NODE))
        assert (calls, session.acts) == ([], 0)


def test_session_monitors_and_records_whole_run() -> None:
    with closing(create("sim", ClusterSpec(members=3, versions=V1_17_6))) as lab:
        plan = guarded.remove(lab.view(), OLD_NODE)
        recorder = RunRecorder()
        session = MonitoredExecutor(lab, plan=plan, recorder=recorder)
        attempt = session.attempt(plan)
        lab.sleep(5.0)
        session.ended(attempt.outcome)
        assert recorder.view is lab.view(), "the recording includes the final view"
        assert (attempt.outcome, attempt.error) == ("done", None)
        assert session.acts >= 2, "there is a kick for each database"
        assert session.monitor.violations == []
        assert session.lowest_tolerance == {database.value: 0 for database in Database}
