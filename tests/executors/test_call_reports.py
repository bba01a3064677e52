"""Tests that no method of a lab can change the cluster without reporting it."""

import inspect
from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness import executors, scenario
from harness.cluster import CENTRAL
from harness.cluster.spec import ClusterSpec
from harness.executor import MUTATING_METHODS
from harness.executors.call_reports import FAULT_METHODS, POLLING_METHODS, enable_call_reports
from harness.executors.kind.executor import KindExecutor
from harness.executors.ovsdb.executor import OvsdbExecutor
from harness.executors.sim.executor import SimulatedExecutor
from harness.runner.executor_wrapper import ExecutorWrapper

SPEC = ClusterSpec(versions=V1_16_2)
NODE = SPEC.node_names()[2]
UNREPORTED = {
    "they only read": """
        ask backup check_conversion check_files configuration connect_as_client copies count_fault_effects file_damage
        files fired identity last_file_check_error list_events list_logs list_port_owners now pod_stops previous_log
        probe_client_ports query_ports query_server raft_events read_northd_probe rollout_status rows rows_aside status
        status_text verify_files watch_quorum watch_switches
    """,
    "they manage the lab, its lock or its clock": """
        acquire at_next_election check_can_change client close dry_run guard leftovers release_lock require
        reset_time_origin subscribe_to_messages where
    """,
    "they prepare a cluster before a run": "choose_leader readdress retry_write",
    "no property depends on which ovn-northd is active": "control_northd reconnect_sb_clients",
    "it only calls pause, which is reported": "pause_delayed_rollout",
    "it is the transport of reported methods, and is not part of the executor interface": "send_command",
}


def list_methods(lab_class):
    names = (name for name in dir(lab_class) if not name.startswith("_"))
    return {name for name in names if inspect.isfunction(inspect.getattr_static(lab_class, name))}


@pytest.mark.parametrize("lab_class", [SimulatedExecutor, OvsdbExecutor, KindExecutor])
def test_every_method_of_lab_is_reported_or_listed_with_reason(lab_class):
    enable_call_reports(lab_class)
    reported = {name for name in list_methods(lab_class) if hasattr(getattr(lab_class, name), "reports_calls")}
    assert reported == list_methods(lab_class) & {*MUTATING_METHODS, *POLLING_METHODS, *FAULT_METHODS}
    unclassified = list_methods(lab_class) - reported - set(" ".join(UNREPORTED.values()).split())
    assert not unclassified, "add each method to MUTATING_METHODS, or to UNREPORTED if it changes nothing"


class OverridingLab(SimulatedExecutor):
    def remove_directory(self, node, names=()):
        return super().remove_directory(node, names)


class Forwarder:
    def __init__(self, lab):
        self._lab = lab

    def __getattr__(self, name):
        return getattr(self._lab, name)


class IndependentLab(Forwarder):
    """A user's executor with its own methods, which are not derived from one of ovnswap's labs."""

    def now(self):
        return self._lab.now()

    def remove_directory(self, node, names=()):
        return self._lab.remove_directory(node, names)


EXECUTORS = {
    "subclass": lambda: OverridingLab(SPEC),
    "wrapper": lambda: ExecutorWrapper(executors.create("sim", SPEC)),
    "forwarder": lambda: Forwarder(executors.create("sim", SPEC)),
    "independent": lambda: IndependentLab(executors.create("sim", SPEC)),
}


@pytest.mark.parametrize("kind", EXECUTORS)
def test_change_through_users_executor_is_reported_once(kind):
    with closing(EXECUTORS[kind]()) as cluster:
        with scenario.observe(cluster, settle=False) as observation:
            cluster.remove_directory(NODE)
        cluster.pause(CENTRAL)  # The observation has ended.
    scenario.assert_violates(observation.outcome, "P5")
    assert [change.action.what for change in observation.outcome._session.trace.changes] == ["remove_directory"]
