"""Tests for running runbook documents through the gate with injected faults."""

import json
import re
import shlex

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.rehearsal.case import PlannedFault
from harness.runbooks.execution import program, script_run
from harness.runbooks.execution import result as execution_result
from harness.runbooks.infer_cluster import InferredCluster
from harness.runbooks.runbook import format_execution_method
from tests.support.cli import ovnswap
from tests.support.documented_runbooks import build_page
from tests.support.gate_programs import RECOVERY, in_a_sandbox
from tests.support.lab.session import needs_kubectl
from tests.support.messages import labeled
from tests.support.paths import RUNBOOKS_DIR

pytestmark = pytest.mark.slow

OPERATOR_RUNBOOKS = RUNBOOKS_DIR / "operators"
QUICK_GATE_OPTIONS = (
    "--runs",
    "1",
    "--jobs",
    "1",
    "--replays",
    "0",
    "--kube-ovn",
    "v1.13.15",
    "--kubernetes",
    "1.20",
    "--ovs",
    "3.1",
)


def run_gate(path, *options):
    (subject,) = json.loads(ovnswap("gate", str(path), *QUICK_GATE_OPTIONS, "-o", "json", *options).stdout)["subjects"]
    return subject


def run_with_fault(fault, path=OPERATOR_RUNBOOKS / "replace.zh.md", method=execution_result.INTERPRETED):
    cluster = program.infer_program_cluster(path, ClusterSpec(spares=1, versions=V1_16_2))
    return script_run.run_script(path, cluster, [PlannedFault.parse(fault)], execution_method=method)


def test_correct_runbook_passes_every_stage():
    # If the new member wins nb's election, this runbook stalls sb for longer than the default limit.
    subject = run_gate(OPERATOR_RUNBOOKS / "replace.zh.md", "--max-stall", "90", "--depth", "full", "--runs", "8")
    assert (subject["verdict"], subject["verb"], subject["way"]) == ("passed", "replace", "played")
    assert [stage["name"] for stage in subject["stages"] if stage["tried"]] == ["calm", "schedules", "faults", "pairs"]


def test_event_log_explains_version_specific_quorum_loss():
    """In Kube-OVN v1.15.9, the leader deletes its database if a member is kicked before NODE_IPS is updated."""
    output = ovnswap(
        "rehearse", str(OPERATOR_RUNBOOKS / "replace.zh.md"), "--as-is", "--no-faults", "--kube-ovn", "v1.15.9"
    ).stdout
    assert re.search(r"leader.checker.*\bnb\b\D+2\D+3\D+NODE_IPS", output)


def test_gate_reports_consequence_of_failed_command():
    """The runbook kicks from sb with the nb server ID, and the simulated operator continues after the error."""
    (failure,) = run_gate(OPERATOR_RUNBOOKS / "shrink.zh.md")["stories"]
    assert (failure["what"].startswith("P5: "), failure["line"]) == (True, 32)
    assert any(reason.endswith("does not respond") for reason in failure["reasons"])
    assert failure["replay"].startswith(f"ovnswap rehearse {OPERATOR_RUNBOOKS / 'shrink.zh.md'} --as-is")


def test_gate_runs_procedure_selected_by_verb_option_on_cluster_inferred_from_runbook(tmp_path):
    (path := tmp_path / "page.md").write_bytes(build_page("english.md").encode())
    assert run_gate(path, "--verb", "add")["way"] == "played"
    failure = run_gate(path, "--verb", "remove")["stories"][0]
    replayed = ovnswap(*shlex.split(failure["replay"])[1:])
    assert (replayed.exit_code, labeled(replayed.stdout, "method")) == (
        1,
        [format_execution_method(execution_result.INTERPRETED)],
    )
    assert re.search(r"\bunsafe: P2: \d+ s: nb .*\b(majority|quorum)\b", replayed.stdout)


def test_example_runbook_is_adapted_to_larger_cluster(tmp_path):
    (path := tmp_path / "page.md").write_bytes(build_page("english.md").encode())
    options = ("--as-is", "--verb", "remove", "--members", "5", "--node", "kube-ovn-control-plane4", "--no-faults")
    result = ovnswap("rehearse", str(path), *options)
    assert "NODE_IPS=172.18.0.3,172.18.0.4,172.18.0.5,172.18.0.7" in result.stdout
    assert (result.exit_code, "--replicas=4" in result.stdout) == (0, True), result.stdout


@pytest.mark.parametrize(
    ("members", "node", "expected"),
    [(3, 0, r"plane 4\,5 2 0.3"), (5, 1, r"plane2 3\,5\,6\,7 4 0.4"), (2, 1, "plane2 3 1 0.4")],
)
def test_retarget_adapts_node_names_addresses_and_replicas_to_other_cluster(members, node, expected):
    nodes = (("a1", "10.0.0.1"), ("a11", "10.0.0.11"), ("a2", "10.0.0.2"))
    spec, cluster = (
        ClusterSpec(members, versions=V1_13_OVS_3_1),
        InferredCluster("remove", 1, "a11", ClusterSpec(nodes=nodes, versions=V1_13_OVS_3_1), False, True),
    )
    text = r"a11 10.0.0.1\,10.0.0.2 ovn-central --replicas=2 grep 10.0.0.11."
    name, listed, replicas, address = expected.split()
    listed = re.sub(r"\d", r"172.18.0.\g<0>", listed)
    retargeted = f"kube-ovn-control-{name} {listed} ovn-central --replicas={replicas} grep 172.18.{address}."
    assert cluster.retarget(text, spec, spec.node_names()[node])[0] == retargeted


def test_runbook_that_checks_both_databases_does_not_kick_while_member_is_down(tmp_path):
    run = run_with_fault("0:before:node-loss@sh-m2")
    assert (run.code, run.failures, [entry for entry in run.changes if "kick" in entry.typed]) == (1, (), [])
    (path := tmp_path / "page.md").write_text(
        (OPERATOR_RUNBOOKS / "replace.zh.md").read_text().replace("# kubectl ko sb status", "# date")
    )
    assert run_with_fault("0:before:node-loss@sh-m2", path).has_lost_quorum


@pytest.mark.parametrize(
    ("fault", "method"),
    [
        ("5:before:nb-only@sh-m1", execution_result.INTERPRETED),
        ("6:before:node-loss@sh-m2", execution_result.INTERPRETED),
        pytest.param("6:before:node-loss@sh-m2", execution_result.SANDBOX, marks=[in_a_sandbox, needs_kubectl]),
    ],
)
def test_runbook_stops_at_command_that_fails_after_fault(fault, method):
    """After the node loss, the operator stops between the two kicks. The member that was not kicked is harmless."""
    run = run_with_fault(fault, method=method)
    assert (run.code, run.failures) == (1, ())
    assert not any("label" in entry.typed for entry in run.changes)


def test_runbook_that_ignores_errors_is_unsafe_with_fault(tmp_path):
    lines = (OPERATOR_RUNBOOKS / "replace.zh.md").read_text().splitlines()
    hidden = (f"{line} || true" if line.startswith(("kubectl", "POD=")) else line for line in lines)
    (path := tmp_path / "page.md").write_text("\n".join(hidden))
    assert run_with_fault("6:before:node-loss@sh-m2", path).has_harmed_cluster


@in_a_sandbox
@needs_kubectl
def test_missing_manifest_makes_verdict_inconclusive():
    assert run_gate(OPERATOR_RUNBOOKS.parent / "literal" / "applied.md")["verdict"] == "nothing"


@pytest.fixture
def recovery(tmp_path):
    (path := tmp_path / "lost.md").write_text(RECOVERY)
    return path


def test_recovered_database_survives_full_disk(recovery):
    fault = PlannedFault.parse("2:after:disk-full@kube-ovn-control-plane")
    assert (
        script_run.run_script(
            recovery, ClusterSpec(versions=V1_13_OVS_3_1), [fault], execution_method=execution_result.INTERPRETED
        ).failures
        == ()
    )


def test_client_stops_writing_before_recovery_starts(recovery):
    """Otherwise a follower's copy could lack the last write through no fault of the runbook."""
    run = script_run.run_script(
        recovery, ClusterSpec(versions=V1_13_OVS_3_1), seed=1, moved=True, execution_method=execution_result.INTERPRETED
    )
    writes = run.judged.history.writes
    assert run.failures == ()
    assert writes
    assert max(entry.invoked for entry in writes) < run.changes[0].at - 10
