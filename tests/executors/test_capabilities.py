"""Tests that each backend implements the methods of its capabilities, and for file checks that do not finish."""

from contextlib import closing
from types import SimpleNamespace

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness import executors
from harness.cluster import Database
from harness.cluster.file_states import FileProblem, FileState
from harness.cluster.spec import ClusterSpec
from harness.errors import StepFailed
from harness.executor import Capability, Reply
from harness.executors.base import ClusterExecutor
from harness.executors.kind.executor import KindExecutor
from harness.executors.kube.executor import KubernetesExecutor
from harness.executors.ovsdb.executor import OvsdbExecutor
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.rules.remaining_files import require_remaining_files
from harness.procedures.steps import CheckCopy
from harness.procedures.stop.live import check_stop_once
from harness.runner.executor_wrapper import ExecutorWrapper

FIRST, SECOND, _ = ClusterSpec(versions=V1_13_OVS_3_1).node_names()[:3]
METHODS_BY_CAPABILITY = {
    Capability.NODE_COMMANDS: ("stop_machine", "readdress", "convert_file", "use_converted"),
    Capability.SIMULATED_SERVERS: ("choose_leader", "retry_write", "copies"),
    Capability.REAL_ROWS: ("restore_rows",),
    Capability.PORTS: ("query_ports", "delete_ports", "list_port_owners"),
}


class ForwardingExecutor:
    """A user's executor that forwards everything to ``lab``, except the methods in ``replaced``."""

    def __init__(self, lab, **replaced):
        self._lab = lab
        vars(self).update(replaced)

    def __getattr__(self, name):
        return getattr(self._lab, name)


@pytest.fixture
def simulator():
    with closing(executors.create("sim", ClusterSpec(versions=V1_16_2))) as lab:
        yield lab


def list_refusals(executor, node):
    return [check for check in check_stop_once(executor, [node]) if check.verdict == "refused"]


@pytest.mark.parametrize("backend", [SimulatedExecutor, OvsdbExecutor, KindExecutor, KubernetesExecutor])
def test_backend_implements_exactly_the_methods_of_its_capabilities(backend):
    capabilities = backend.capabilities.fget(SimpleNamespace(_network=SimpleNamespace(supports_partitions=True)))
    for capability, names in METHODS_BY_CAPABILITY.items():
        for name in names:
            is_implemented = getattr(backend, name, None) is not getattr(ClusterExecutor, name, None)
            assert is_implemented == (capability in capabilities), name


def test_stop_is_allowed_if_file_check_is_forwarded(simulator):
    assert not list_refusals(ForwardingExecutor(simulator), FIRST)


@pytest.mark.parametrize("is_wrapped", [False, True])
def test_stop_is_refused_if_no_file_check_finishes(simulator, is_wrapped):
    executor = ForwardingExecutor(simulator, file_damage=lambda *_: None)
    (refusal,) = list_refusals(ExecutorWrapper(executor) if is_wrapped else executor, FIRST)
    assert "file-not-verified" in refusal.todo


def test_unfinished_file_check_refuses_only_stop_of_that_node(simulator):
    executor = ForwardingExecutor(simulator)
    executor.file_damage = lambda _database, node: None if node == FIRST else ""
    assert list_refusals(executor, FIRST)
    assert not list_refusals(executor, SECOND)


def test_old_member_is_given_up_only_if_file_checks_finish(simulator):
    view, old_address = simulator.view(), simulator.spec.address(FIRST)
    require_remaining_files(ForwardingExecutor(simulator), view, old_address)
    with pytest.raises(StepFailed, match=f"failed to verify the nb file on {SECOND}"):
        require_remaining_files(ForwardingExecutor(simulator, file_damage=lambda *_: None), view, old_address)


def test_copy_is_accepted_only_if_conversion_check_passes(simulator):
    view = simulator.view()
    step = CheckCopy(Database.NB, FIRST, view.directory)
    assert step.act(ForwardingExecutor(simulator), view).ok
    with pytest.raises(StepFailed, match="cannot check the copy"):
        step.act(ForwardingExecutor(simulator, check_conversion=lambda *_: Reply(1, "cannot check the copy")), view)


@pytest.mark.parametrize(("state", "expected"), [(FileState.UNREAD, None), (FileState.DAMAGED, "error")])
def test_kube_executor_distinguishes_unverified_from_damaged_file(simulator, state, expected):
    executor = ForwardingExecutor(simulator)
    executor._check_file = lambda _node, database: FileProblem(database.file, state, "error")
    executor._file_check_errors = {}
    assert KubernetesExecutor.file_damage(executor, Database.NB, FIRST) == expected
    cause = KubernetesExecutor.last_file_check_error(executor, Database.NB, FIRST)
    assert cause == ("error" if expected is None else "")
