"""Tests for the optional methods of executors, and for executors that lack them."""

from __future__ import annotations

from contextlib import closing
from importlib import import_module

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness import executors
from harness.cluster import Database
from harness.cluster.file_problem import FileProblem, FileState
from harness.cluster.spec import ClusterSpec
from harness.errors import StepFailed
from harness.executor import EventLog, FileChecks, FileContents, InitialFaults, LabResources, NorthdControl
from harness.executors.kube.executor import KubernetesExecutor
from harness.procedures.rules.remaining_files import require_remaining_files
from harness.procedures.steps import CheckCopy
from harness.procedures.stop.live import check_stop_once
from harness.runner.executor_wrapper import ExecutorWrapper

PROTOCOLS = (FileChecks, FileContents, EventLog, InitialFaults, LabResources, NorthdControl)
OPTIONAL_METHODS = {name for protocol in PROTOCOLS for name in vars(protocol) if not name.startswith("_")}
COMMON = {"file_damage", "check_conversion", "previous_log", "control_northd", "reconnect_sb_clients"}
LOCAL = COMMON | {"rows_aside", "told", "readdress"}
FIRST, SECOND, _ = ClusterSpec(versions=V1_13_OVS_3_1).node_names()[:3]


class ForwardingExecutor:
    """A user's executor that forwards everything to ``lab``, except the methods in ``missing``."""

    def __init__(self, lab, *missing):
        self._lab, self._missing = lab, missing

    def __getattr__(self, name):
        if name in self._missing:
            raise AttributeError(name)
        return getattr(self._lab, name)


@pytest.fixture
def simulator():
    with closing(executors.create("sim", ClusterSpec(versions=V1_16_2))) as lab:
        yield lab


def list_refusals(executor, node):
    return [check for check in check_stop_once(executor, [node]) if check.verdict == "refused"]


@pytest.mark.parametrize(
    ("backend", "class_name", "expected"),
    [
        ("sim", "SimulatedExecutor", LOCAL | {"copies", "retry_write", "choose_leader"}),
        ("ovsdb", "OvsdbExecutor", LOCAL | {"where", "leftovers"}),
        ("kube", "KubernetesExecutor", COMMON),
        ("kind", "KindExecutor", COMMON | {"where"}),
    ],
)
def test_backend_implements_its_optional_methods(backend, class_name, expected):
    executor_class = getattr(import_module(f"harness.executors.{backend}.executor"), class_name)
    assert {name for name in OPTIONAL_METHODS if hasattr(executor_class, name)} == expected


def test_stop_is_allowed_if_file_check_is_forwarded(simulator):
    assert not list_refusals(ForwardingExecutor(simulator), FIRST)


@pytest.mark.parametrize("is_wrapped", [False, True])
def test_stop_is_refused_if_executor_has_no_file_check(simulator, is_wrapped):
    executor = ForwardingExecutor(simulator, "file_damage")
    (refusal,) = list_refusals(ExecutorWrapper(executor) if is_wrapped else executor, FIRST)
    assert "file-not-verified" in refusal.todo


def test_unfinished_file_check_refuses_only_stop_of_that_node(simulator):
    executor = ForwardingExecutor(simulator)
    executor.file_damage = lambda _database, node: None if node == FIRST else ""
    assert list_refusals(executor, FIRST)
    assert not list_refusals(executor, SECOND)


def test_old_member_is_given_up_only_if_executor_has_file_check(simulator):
    view, old_address = simulator.view(), simulator.spec.address(FIRST)
    require_remaining_files(ForwardingExecutor(simulator), view, old_address)
    with pytest.raises(StepFailed, match=f"failed to verify the nb file on {SECOND}"):
        require_remaining_files(ForwardingExecutor(simulator, "file_damage"), view, old_address)


def test_copy_is_accepted_only_if_executor_has_conversion_check(simulator):
    view = simulator.view()
    step = CheckCopy(Database.NB, FIRST, view.directory)
    assert step.act(ForwardingExecutor(simulator), view).ok
    with pytest.raises(StepFailed, match="cannot check the copy"):
        step.act(ForwardingExecutor(simulator, "check_conversion"), view)


@pytest.mark.parametrize(("state", "expected"), [(FileState.UNREAD, None), (FileState.DAMAGED, "error")])
def test_kube_executor_distinguishes_unverified_from_damaged_file(simulator, state, expected):
    executor = ForwardingExecutor(simulator)
    executor._check_file = lambda _node, database: FileProblem(database.file, state, "error")
    executor._file_check_errors = {}
    assert KubernetesExecutor.file_damage(executor, Database.NB, FIRST) == expected
    cause = KubernetesExecutor.last_file_check_error(executor, Database.NB, FIRST)
    assert cause == ("error" if expected is None else "")
