"""Tests that ``observe`` passes only if its faults and deletions had an effect, and that exemptions are narrow."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import pytest

from harness import Fault, FaultKind, Plan, create_cluster, procedures, run, scenario
from harness.cluster import CENTRAL, DATABASES
from harness.cluster.faults import FaultPlan, TimedFault
from harness.cluster.spec import ClusterSpec
from harness.cluster.view import Versions
from harness.procedures import steps
from tests.support.messages import mentions
from tests.support.views import names_of

A, B, C, SPARE = names_of(4)


@pytest.fixture
def cluster():
    with closing(create_cluster("sim", ClusterSpec(spares=1, versions=Versions((1, 36), "v1.16.2", "3.5.4")))) as lab:
        yield lab


def inject(cluster, kind, *nodes):
    return cluster.inject(Fault(kind, nodes))


def delete_pod_on(cluster, node):
    cluster.delete_pod(cluster.view().central_pod(node).name)


def list_violated(observation):
    return {violation.invariant for violation in scenario.non_exempt_violations(observation.outcome)}


def delete_while_powered_off(cluster):
    inject(cluster, FaultKind.NODE_DOWN, SPARE)
    assert not cluster.remove_directory(SPARE).ok
    inject(cluster, FaultKind.NODE_UP, SPARE)


WITHOUT_EFFECT = {
    "unknown label": (lambda cluster: cluster.delete_pods("central"), (CENTRAL, "ovs")),
    "unknown file": (lambda cluster: cluster.remove_directory(C, ("nb.db",)), ("nb.db", "ovnnb_db.db")),
    "rejected deletion": (delete_while_powered_off, (SPARE, "No route to host")),
    "no node": (lambda cluster: inject(cluster, FaultKind.STOP), (A, SPARE)),
    "no server": (lambda cluster: inject(cluster, FaultKind.CRASH, SPARE), (SPARE, A, B, C)),
    "never due": (lambda cluster: cluster.arm(FaultPlan((TimedFault(900, Fault(FaultKind.CRASH, (C,))),))), (C,)),
}
"""Requests that have no effect, each with the names that the failure must mention."""


@pytest.mark.parametrize("name", WITHOUT_EFFECT)
def test_request_without_effect_fails_and_lists_choices(cluster, name):
    request, names = WITHOUT_EFFECT[name]
    with scenario.observe(cluster) as observation:
        request(cluster)
    assert list_violated(observation) == {"M2"}
    with pytest.raises(AssertionError) as raised:
        scenario.assert_end(observation.outcome)
    assert mentions(str(raised.value), *names)


@pytest.mark.parametrize("name", WITHOUT_EFFECT)
def test_expected_lack_of_effect_passes(cluster, name):
    with scenario.observe(cluster) as observation, observation.expect_no_effect():
        WITHOUT_EFFECT[name][0](cluster)
    scenario.assert_end(observation.outcome)


def test_expected_lack_of_effect_fails_if_request_has_one(cluster):
    with (
        scenario.observe(cluster, settle=False) as observation,
        pytest.raises(AssertionError, match="without an effect"),
        observation.expect_no_effect(),
    ):
        inject(cluster, FaultKind.CRASH, C)


def retry_deletion(cluster):
    delete_while_powered_off(cluster)
    assert cluster.remove_directory(SPARE).ok


def replace_dead_member(cluster):
    scenario.power_off(cluster, C)
    run(cluster, procedures.guarded.replace(cluster.view(), C, SPARE))


WITH_EFFECT = {
    "known label": lambda cluster: cluster.delete_pods("ovs"),
    "empty directory": lambda cluster: cluster.remove_directory(SPARE),
    "retry": retry_deletion,
    "needless ending": lambda cluster: inject(cluster, FaultKind.HEAL),
    "plan for dead member": replace_dead_member,
}


@pytest.mark.parametrize("name", WITH_EFFECT)
def test_effective_or_routine_request_passes(cluster, name):
    with scenario.observe(cluster) as observation:
        WITH_EFFECT[name](cluster)
    scenario.assert_end(observation.outcome)


@pytest.mark.parametrize("is_retried", [False, True])
def test_rejected_deletion_of_member_is_reported_as_attempt(cluster, is_retried):
    with scenario.observe(cluster, settle=False) as observation:
        inject(cluster, FaultKind.NODE_DOWN, C)
        cluster.remove_directory(C)
        inject(cluster, FaultKind.NODE_UP, C)
        if is_retried:
            cluster.remove_directory(C)
    messages = [violation.text for violation in observation.outcome.monitor.violations if violation.invariant == "P5"]
    assert "rejected" in messages[0]
    assert any("deleted" in message for message in messages) is is_retried


def test_python_error_in_block_gets_no_cause(cluster):
    def fail_after_harm():
        cluster.delete_pods(CENTRAL)
        cluster.sleep(5)
        raise KeyError

    with pytest.raises(KeyError) as raised, scenario.observe(cluster):
        fail_after_harm()
    (note,) = raised.value.__notes__
    assert ("caused by" in note, "fix:" in note, CENTRAL in note) == (False, False, True)


# -- The limits of exemptions. test_exemptions.py covers each row of their table. --


@pytest.mark.parametrize(
    ("fault", "ending", "pause"),
    [
        (FaultKind.CRASH, None, 100),
        (FaultKind.CRASH, None, 260),
        (FaultKind.NODE_DOWN, FaultKind.NODE_UP, 260),
        (FaultKind.SLOW_START, None, 260),
        (FaultKind.SLOW_START, FaultKind.MEND, 260),
        (FaultKind.DELAY, FaultKind.HEAL, 260),
        (FaultKind.NB_DAMAGED, None, 260),
    ],
)
def test_fault_does_not_exempt_deletion_of_running_servers(cluster, fault, ending, pause):
    with scenario.observe(cluster, settle=False) as observation:
        inject(cluster, fault, C)
        if ending is not None:
            inject(cluster, ending, *([] if ending is FaultKind.HEAL else [C]))
        cluster.sleep(pause)
        for node in (B, C):
            delete_pod_on(cluster, node)
        cluster.sleep(10)
    assert observation.outcome.worst_margin < 0
    assert "P2" in list_violated(observation)


@pytest.mark.parametrize("delay", [1, 400])
def test_scheduled_fault_does_not_exempt_deletions_at_another_time(cluster, delay):
    with scenario.observe(cluster, settle=False) as observation:
        cluster.arm(FaultPlan((TimedFault(delay, Fault(FaultKind.CRASH, (C,))),)))
        cluster.sleep(40)
        for node in (B, C):
            delete_pod_on(cluster, node)
        cluster.sleep(10)
    assert observation.outcome.worst_margin < 0
    assert "P2" in list_violated(observation)


def test_failure_has_one_line_per_property_and_server(cluster, monkeypatch):
    monkeypatch.setattr(cluster, "fired", tuple)  # Hide the fault, so that S9 applies to every entry.
    inject(cluster, FaultKind.DISK_FULL, B)
    with scenario.observe(cluster, settle=False) as observation:
        cluster.sleep(90)
    with pytest.raises(AssertionError) as raised:
        scenario.assert_end(observation.outcome)
    lines = str(raised.value).splitlines()
    assert sum(line.startswith("  S9: ") for line in lines) == len(DATABASES)
    assert len(lines) < 20


def test_drill_with_full_disk_passes(cluster):
    with scenario.observe(cluster) as observation:
        inject(cluster, FaultKind.DISK_FULL, B)
        cluster.sleep(45)
        inject(cluster, FaultKind.MEND, B)
    scenario.assert_end(observation.outcome)


def test_power_failure_of_every_member_violates_no_raft_property(cluster):
    with scenario.observe(cluster) as observation:
        inject(cluster, FaultKind.NODE_DOWN, A, B, C)
        inject(cluster, FaultKind.NODE_UP, A, B, C)
    scenario.assert_end(observation.outcome)


@pytest.mark.parametrize("caller", ["saved method", "wait condition", "thread", "step"])
def test_indirect_deletion_of_member_file_violates_p5(cluster, caller):
    delete = partial(cluster.remove_directory, B, ("ovnsb_db.db",))

    class _Delete(steps.Sleep):
        def act(self, executor, view):
            delete()

    with scenario.observe(cluster, settle=False) as observation, ThreadPoolExecutor(1) as pool:
        callers = {
            "saved method": delete,
            "wait condition": lambda: cluster.wait(delete, 5, "the deletion"),
            "thread": lambda: pool.submit(delete).result(),
            "step": lambda: observation.run(Plan("", "drill", None, None, (_Delete(1),))),
        }
        callers[caller]()
    scenario.assert_violates(observation.outcome, "P5")
