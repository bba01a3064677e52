"""Tests for rare cases that detect the mutants in ``tests/search_quality/test_source_mutants.py``."""

from contextlib import closing
from dataclasses import dataclass, replace

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import DATABASES, Database, NodeFiles, Report
from harness.cluster.spec import ClusterSpec
from harness.cluster.view import PeerConnection
from harness.errors import BadInput
from harness.invariants import Invariant
from harness.pasted.raft_status import find_missing_part
from harness.pasted.transcript import ParsedCommand
from harness.procedures.advice.search import diagnose
from harness.procedures.diagnosis import advice_commands
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import KeepPodForLast, Scale, SetAside, Step, StopMachine, projection
from harness.runner.executor_wrapper import ExecutorWrapper
from harness.runner.recorder import RunRecorder
from harness.runner.session import MonitoredExecutor
from tests.support.views import healthy, names_of

A, B, C = names_of(3)


def test_connected_peers_count_as_running_although_their_status_query_fails() -> None:
    cluster = healthy(3)
    for database in DATABASES:
        peers = tuple(PeerConnection(item.sid4, outgoing=True) for item in cluster.raft[database].servers[1:])
        cluster.leaderless(database).tell(database, A, connections=peers)
    view = cluster.view()
    reports = tuple(
        item if item.node == A else Report(item.node, item.database, None, "no answer") for item in view.reports
    )
    finding_ids = {check.id for check in diagnose(replace(view, reports=reports))}
    assert "LEADER" in finding_ids
    assert "majority-away" not in finding_ids


def test_recover_is_refused_during_election_with_all_members_up() -> None:
    view = healthy(3).leaderless(Database.NB).leaderless(Database.SB).view()
    assert build_plan(
        PlanRequest("guarded", "recover", ""),
        view,
        lambda node: NodeFiles(node, tuple(item.file for item in DATABASES)),
    ).refusals


def test_recover_advises_labeling_node_first_if_no_copy_or_labeled_node_exists() -> None:
    view = healthy(3).set_env("ovn-central", "NODE_IPS", "192.0.2.7").view()
    bare = replace(view, nodes=tuple(replace(node, labels={}) for node in view.nodes), pods=(), reports=())
    with pytest.raises(BadInput, match=r"empty databases: [^;]*kubectl label node.*ovnswap plan restore FILE"):
        build_plan(PlanRequest("guarded", "recover", "", gone=("192.0.2.7",)), bare, lambda node: NodeFiles(node, ()))


def test_each_command_to_stop_machine_checks_node_address() -> None:
    for line in StopMachine(C, "172.18.0.5", "/etc/origin/ovn").commands(healthy(3).view()):
        command, _, comment = line.partition("  # on ")
        assert "172.18.0.5" in command
        assert comment.startswith(C)


@dataclass(frozen=True)
class _ReadOnly(Step):
    read_only = True


@dataclass(frozen=True)
class _Change(Step):
    pass


def test_read_only_step_cannot_be_reordered_with_change_of_unknown_effect() -> None:
    assert projection.explain_swappable(_ReadOnly(), _ReadOnly())
    assert not projection.explain_swappable(_ReadOnly(), _Change())
    assert not projection.explain_swappable(_Change(), _ReadOnly())


def test_kubectl_get_of_named_object_is_not_complete_list() -> None:
    assert ParsedCommand("kubectl", ("get", f"node/{A}")).lists_some
    assert not ParsedCommand("kubectl", ("get", "node")).lists_some


def test_leader_status_that_names_other_leader_is_reported_as_inconsistent() -> None:
    _, status = healthy(3).view().leader(Database.NB)
    assert "Leader: abcd" in find_missing_part(replace(status, leader="abcd"))


def test_log_command_uses_previous_only_for_crashed_container() -> None:
    cluster = healthy(3)
    cluster.put_pod(cluster.pod_on(A).name, restarts=2).put_pod(cluster.pod_on(B).name, restarts=2, ready=False)
    assert [advice_commands.log(cluster.view(), node).endswith(" --previous") for node in (A, B)] == [False, True]


def test_keep_pod_for_last_step_reports_missing_leader_before_unready_pod() -> None:
    cluster = healthy(3).leaderless(Database.NB)
    view = cluster.put_pod(cluster.pod_on(C).name, ready=False).view()
    assert "no leader" in KeepPodForLast(C).blocked(view).seen


def test_ending_run_passes_final_view_to_observer() -> None:
    views = []
    with closing(executors.create("sim", ClusterSpec(versions=V1_17_6))) as lab:
        MonitoredExecutor(lab, views.append).ended("done")
    assert len(views) == 1


def test_raft_invariants_receive_statuses_if_backend_has_no_raft_events() -> None:
    received = []

    class Listens(Invariant):
        id = "OURS-1"

        def on_status(self, view):
            received.append(view)

    class Real(ExecutorWrapper):
        capabilities = frozenset()

    with closing(executors.create("sim", ClusterSpec(versions=V1_17_6))) as lab:
        observed_view = MonitoredExecutor(Real(lab), own=(Listens,)).view()
    assert received == [observed_view]


def test_recording_starts_at_first_view_and_shows_joining_server() -> None:
    recorder = RunRecorder()
    recorder.observe(replace(healthy(3).tell(Database.NB, C, status="joining cluster").view(), at=7.0))
    recording = recorder.recording("sim", "done", ())
    assert recording.started == 7.0
    assert "joining" in {state.role for lane in recording.server_timelines for state in lane.states}


def test_predicted_view_gains_pod_on_scale_up_only_for_ovn_central() -> None:
    view = healthy(3).view()
    assert len(Scale("ovn-central", 4).after(view).pods_of("ovn-central")) == 4
    assert Scale("kube-ovn-controller", 4).after(view) == view


def test_renaming_database_files_is_unnecessary_for_healthy_server() -> None:
    step = SetAside(Database.NB, C, "172.18.0.5", "/etc/origin/ovn")
    assert step.idle(healthy(3).view(), lambda node: NodeFiles(node, step.names))
    assert not step.idle(healthy(3).crash(C).view(), lambda node: NodeFiles(node, step.names))
