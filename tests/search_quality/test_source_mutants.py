"""Inject bugs that once passed the whole suite into the source, and check that a specific test now detects each one."""

import inspect
import sys
import textwrap
from collections.abc import Generator
from dataclasses import dataclass, field
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest

from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")


EVEN_MEMBERS = "tests/procedures/diagnosis/test_even_members.py"
BIG_CLUSTER = "tests/operations/test_big_cluster.py"
INTERFERENCE = "tests/operations/test_interference.py"
LOCK = "tests/operations/test_lock.py"
KUBE_CHANGES = "tests/executors/kube/test_changes.py"
EDGE_CASES = "tests/procedures/test_edge_cases.py"
RUNNER = "tests/runner/test_runner.py"
GUARDED_STEPS = "tests/procedures/steps/test_guarded_steps.py"
ESCAPING = "tests/export/test_escaping.py"


@dataclass(frozen=True)
class SourceMutant:
    """A mutant that replaces ``old`` with ``new`` in the function ``module:name``, and the node ID of its test."""

    where: str
    old: str
    new: str
    test: str


MUTANTS = {
    "runner acts on stale view": SourceMutant(
        "harness.runner.runner:Runner._perform_step",
        "view = self._await_precondition(",
        "self._await_precondition(",
        f"{RUNNER}::test_step_receives_cluster_view_in_which_its_precondition_became_true",
    ),
    "no recheck before resuming rollout": SourceMutant(
        "harness.procedures.steps.rollout:RollNextPod.act",
        "lambda: _can_restart_next(self, executor)",
        "lambda: True",
        f"{GUARDED_STEPS}::test_pod_is_not_deleted_if_member_dies_during_leadership_transfer[roll]",
    ),
    "no recheck before deleting pod": SourceMutant(
        "harness.procedures.steps.rollout_control:restart_member_pod",
        "can_restart, deadline",
        "lambda: True, deadline",
        f"{GUARDED_STEPS}::test_pod_is_not_deleted_if_member_dies_during_leadership_transfer[restart]",
    ),
    "scale-down checks only nb": SourceMutant(
        "harness.procedures.rules.scale_in_surplus:_find_live_hosts",
        "in DATABASES",
        "in DATABASES[:1]",
        f"{GUARDED_STEPS}::test_scale_in_step_deletes_pending_or_dead_pod_but_never_live_member",
    ),
    "half of even cluster counts as quorum": SourceMutant(
        "harness.procedures.diagnosis.servers:quorum_size",
        "majority(len(servers))",
        "(len(servers) + 1) // 2",
        f"{EVEN_MEMBERS}::test_half_of_members_down_is_reported_as_quorum_loss[4]",
    ),
    "files moved without lock": SourceMutant(
        "harness.executors.kube.node_directory:NodeDirectories._modify_files",
        "self._guard()",
        "pass",
        f"{KUBE_CHANGES}::test_every_mutating_method_fails_without_lock[set_aside]",
    ),
    "lock trusted for too long": SourceMutant(
        "harness.executors.kube.lease:LeaseLock.check",
        "> TTL - RENEW_INTERVAL / 2:\n        self._renew()",
        "> TTL + RENEW_INTERVAL / 2:\n        self._renew()",
        f"{LOCK}::test_run_stops_trusting_unrenewed_lock_before_it_expires",
    ),
    "milliseconds used as seconds": SourceMutant(
        "harness.executors.kube.executor:KubernetesExecutor.ask",
        "default=5000) / 1000",
        "default=5000)",
        f"{INTERFERENCE}::test_election_timeout_follows_election_timer_of_servers",
    ),
    "lock acquired without precondition": SourceMutant(
        "harness.executors.kube.lease:_write_lease",
        'meta["resourceVersion"] = item["metadata"]["resourceVersion"]',
        "pass",
        f"{LOCK}::test_only_one_of_two_racing_runs_acquires_lock",
    ),
    "unquoted name in plan": SourceMutant(
        "harness.procedures.steps.command_lines:copy_database_out",
        "{word(path)}",
        "{path}",
        f"{ESCAPING}::test_plan_formats_do_not_execute_payload_in_names[expansion]",
    ),
    "unquoted name in advice": SourceMutant(
        "harness.procedures.diagnosis.advice_commands:save_file",
        'word(f"./{node}-{database.file}")',
        'f"./{node}-{database.file}"',
        f"{ESCAPING}::test_finding_commands_do_not_execute_payload_in_names[expansion]",
    ),
    "connected server treated as down": SourceMutant(
        "harness.procedures.diagnosis.servers:ConfiguredServer.is_down",
        "if self.is_running:",
        "if self.is_participating:",
        f"{EDGE_CASES}::test_connected_peers_count_as_running_although_their_status_query_fails",
    ),
    "recovery allowed without data loss": SourceMutant(
        "harness.procedures.recovery.decide:_decide_without_leader",
        "if not _needs_rebuild(facts.view, assessed) and has_all_databases:",
        "if False:",
        f"{EDGE_CASES}::test_recover_is_refused_during_election_with_all_members_up",
    ),
    "command index out of range": SourceMutant(
        "harness.procedures.recovery.missing_copies:_advise_empty_bootstrap",
        "(view)[0]",
        "(view)[1]",
        f"{EDGE_CASES}::test_recover_advises_labeling_node_first_if_no_copy_or_labeled_node_exists",
    ),
    "node name and address swapped": SourceMutant(
        "harness.procedures.steps.retire:StopMachine.commands",
        'self.node, self.address, "systemctl',
        'self.address, self.node, "systemctl',
        f"{EDGE_CASES}::test_each_command_to_stop_machine_checks_node_address",
    ),
    "change treated as read-only": SourceMutant(
        "harness.procedures.steps.projection:explain_swappable",
        " and other.read_only",
        "",
        f"{EDGE_CASES}::test_read_only_step_cannot_be_reordered_with_change_of_unknown_effect",
    ),
    "log of wrong container": SourceMutant(
        "harness.procedures.diagnosis.advice_commands:log",
        "not pod.ready",
        "pod.ready",
        f"{EDGE_CASES}::test_log_command_uses_previous_only_for_crashed_container",
    ),
    "mixed status of two servers accepted": SourceMutant(
        "harness.pasted.raft_status:_missing_parts",
        'status.leader != "self"',
        "False",
        f"{EDGE_CASES}::test_leader_status_that_names_other_leader_is_reported_as_inconsistent",
    ),
    "pod problem hides database problem": SourceMutant(
        "harness.procedures.rules.others_healthy:_check_servers_then_pod",
        "if problems:",
        "if problems and view.central_pod(node).ready:",
        f"{EDGE_CASES}::test_keep_pod_for_last_step_reports_missing_leader_before_unready_pod",
    ),
    "no final poll": SourceMutant(
        "harness.runner.session:MonitoredExecutor.ended",
        "self.view()\n    super().ended(how, reason)",
        "ObservedExecutor.ended(self, how, reason)",
        f"{EDGE_CASES}::test_ending_run_passes_final_view_to_observer",
    ),
    "lock not released": SourceMutant(
        "harness.executors.kube.executor:KubernetesExecutor.close",
        "lock.release()",
        "pass",
        f"{LOCK}::test_close_releases_lock",
    ),
    "polls not used for Raft invariants": SourceMutant(
        "harness.runner.session:Observer.look",
        "=not self",
        "=self",
        f"{EDGE_CASES}::test_raft_invariants_receive_statuses_if_backend_has_no_raft_events",
    ),
    "timeline starts at zero": SourceMutant(
        "harness.runner.recorder:RunRecorder.recording",
        "self._started or 0.0",
        "0.0",
        f"{EDGE_CASES}::test_recording_starts_at_first_view_and_shows_joining_server",
    ),
    "wrong word recorded as role": SourceMutant(
        "harness.runner.recorder:RunRecorder.observe",
        "split()[0]",
        "split()[1]",
        f"{EDGE_CASES}::test_recording_starts_at_first_view_and_shows_joining_server",
    ),
    "pods projected for wrong workload": SourceMutant(
        "harness.procedures.steps.documented:Scale.after",
        "!= CENTRAL",
        "== CENTRAL",
        f"{EDGE_CASES}::test_predicted_view_gains_pod_on_scale_up_only_for_ovn_central",
    ),
    "healthy files set aside": SourceMutant(
        "harness.procedures.steps.repair:SetAside.idle",
        ") or not",
        ") and not",
        f"{EDGE_CASES}::test_renaming_database_files_is_unnecessary_for_healthy_server",
    ),
    "volume without hostPath not handled": SourceMutant(
        "harness.executors.kube.node_directory:list_host_mounts",
        '"hostPath") or {}',
        '"hostPath")',
        f"{KUBE_CHANGES}::test_file_listing_works_in_pod_with_volumes_other_than_host_path",
    ),
    "exec thread blocks exit": SourceMutant(
        "harness.executors.kube.pod_exec:ExecJob.__init__",
        "daemon=True",
        "daemon=False",
        f"{KUBE_CHANGES}::test_exec_uses_daemon_thread_so_hung_command_cannot_block_exit",
    ),
    "full object list never read": SourceMutant(
        "harness.executors.kube.executor:KubernetesExecutor._poll_objects",
        "include_all=True",
        "include_all=False",
        f"{BIG_CLUSTER}::test_view_shows_current_state_of_members_labeled_nodes_and_inspected_spares",
    ),
}


def apply_mutant(mutant: SourceMutant, patch: pytest.MonkeyPatch) -> None:
    """Replace the target function with its mutated version, including in modules that imported it by name."""
    module, _, path = mutant.where.partition(":")
    owner: Any = import_module(module)
    *classes, name = path.split(".")
    for item in classes:
        owner = getattr(owner, item)
    original = getattr(owner, name)
    source = textwrap.dedent(inspect.getsource(original))
    assert source.count(mutant.old) == 1, "the source has changed -> update the mutant"
    namespace: dict[str, Any] = {}
    exec(compile(source.replace(mutant.old, mutant.new), mutant.where, "exec"), original.__globals__, namespace)
    importers = [item for item in [*sys.modules.values()] if not classes and vars(item).get(name) is original]
    for item in importers or [owner]:
        patch.setattr(item, name, namespace[name])


@dataclass(eq=False)
class MutantPlugin:
    """A pytest plugin that applies a mutant while a test function runs, and records the outcomes."""

    mutant: SourceMutant
    outcomes: list[str] = field(default_factory=list)
    is_applied: bool = False

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self) -> Generator[None]:
        with pytest.MonkeyPatch.context() as patch:
            apply_mutant(self.mutant, patch)
            self.is_applied = True
            yield

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.when == "call":
            self.outcomes.append(report.outcome)


@pytest.mark.parametrize("name", MUTANTS)
def test_source_mutant_is_killed_by_its_test(name: str, tmp_path: Path) -> None:
    plugin = MutantPlugin(MUTANTS[name])
    # The outer run owns the timeout and the fault handler.
    options = ["-qx", "--tb=line", "--timeout=0", "-pno:cacheprovider", "-pno:faulthandler", f"--basetemp={tmp_path}"]
    pytest.main([f"{ROOT}/{plugin.mutant.test}", *options], plugins=[plugin])
    assert plugin.is_applied
    assert "failed" in plugin.outcomes
