"""Tests for lint and gate on runbooks with hard-coded server IDs and addresses."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness import executors
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.gate.engine import run_gate
from harness.gate.exemptions import GateJudge
from harness.gate.result import FAILED, INCONCLUSIVE, PASSED
from harness.gate.settings import GateSettings
from harness.gate.stages import partition_clusters
from harness.gate.subject import subjects_from_file
from harness.rehearsal import single_run
from harness.rehearsal.case import PlannedFault
from harness.rehearsal.single_run import Verdict
from harness.runbooks import reader
from harness.runbooks.execution.result import INTERPRETED
from harness.runbooks.lint import ERROR, lint
from tests.support.messages import mentions, numbers_in
from tests.support.paths import RUNBOOKS_DIR

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

RUNBOOKS = RUNBOOKS_DIR / "literal"
UNCHECKED_REMOVAL_RULES = {
    "KICK-HEALTH",
    "SCALE-EARLY",
    "STALL",
    "NO-ROLLOUT-STATUS",
    "FILES-LEFT",
    "CLIENTS-FORGOTTEN",
}
"""Rules violated by a removal from three members that kicks, scales and sets NODE_IPS without any checks."""
EXPECTED_ERRORS: dict[str, set[str]] = {
    "out-of-five.sh": set(),
    "out-one-too-many.sh": {"NODE-IPS"},
    "out-wrong-id.md": UNCHECKED_REMOVAL_RULES - {"KICK-HEALTH"} | {"WRONG-SERVER"},
    "out-same-id.txt": UNCHECKED_REMOVAL_RULES | {"WILL-FAIL", "ONE-DATABASE"},
    "in-fourth.md": set(),
    "in-fourth-reachable.md": set(),
    "in-first.sh": {"NEW-FIRST"},
    "in-from-windows.sh": {"SAVED-FOR-WINDOWS"},
    "repair-file.sh": set(),
    "node-gone.md": UNCHECKED_REMOVAL_RULES | {"NODE-GONE", "KICK-UNCONFIRMED", "LABEL-KEPT"},
    "inside-a-pod.md": UNCHECKED_REMOVAL_RULES | {"ONE-DATABASE", "LABEL-RETURNS"},
    "chart-after.sh": UNCHECKED_REMOVAL_RULES - {"CLIENTS-FORGOTTEN"},  # Helm updates the clients from the labels.
    "applied.md": set(),
}
"""The rules that each sample runbook deliberately violates."""


def test_every_sample_runbook_has_expected_errors() -> None:
    assert {path.name for path in RUNBOOKS.iterdir()} == set(EXPECTED_ERRORS)


@pytest.mark.slow
@pytest.mark.parametrize("name", EXPECTED_ERRORS)
def test_lint_reports_exactly_expected_errors(name: str) -> None:
    data = (RUNBOOKS / name).read_bytes()
    (cluster,) = reader.infer_clusters(data, name)
    with closing(executors.create("sim", cluster.spec)) as lab:
        view = lab.view()
    (parsed,) = reader.read_runbook(data, name, view, cluster.node, lab=True)
    findings = lint(parsed, view)
    assert {finding.rule for finding in findings if finding.level == ERROR} == EXPECTED_ERRORS[name]
    warnings = {"chart-after.sh": {"CHART-LATER", "ROLLOUT-UNAWAITED"}, "applied.md": {"NOT-TRIED"}}
    reported = {finding.rule for finding in findings if finding.level == "warning"}
    without_backup = ("out-wrong-id.md", "out-same-id.txt", "node-gone.md", "inside-a-pod.md", "chart-after.sh")
    assert reported == warnings.get(name, set()) | ({"NO-BACKUP"} if name in without_backup else set())


@pytest.mark.sampled("runbooks", 6)
@pytest.mark.parametrize("name", EXPECTED_ERRORS)
def test_gate_runs_runbook_on_inferred_cluster(name: str) -> None:
    (subject,) = subjects_from_file((RUNBOOKS / name).read_bytes(), name)
    result = run_gate(subject, GateSettings(budget=None, runs=1, max_real_replays=0, profiles=VERSION_PROFILES[:1]))
    assert subject.is_cluster_specific is (name != "applied.md"), (
        "applied.md names only one node, which does not define a cluster"
    )
    assert not subject.is_cluster_specific or {shape.members for shape in result.variants} == {subject.base.members}
    assert result.runs
    if EXPECTED_ERRORS[name]:
        assert result.verdict == FAILED
    if name == "applied.md":
        assert result.verdict == INCONCLUSIVE


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "verdict", "why"),
    [
        ("out-of-five.sh", PASSED, ""),
        ("in-fourth-reachable.md", PASSED, ""),
        ("in-fourth.md", FAILED, "acknowledged no writes for"),
    ],
)
def test_gate_fails_runbook_only_if_clients_cannot_reach_new_leader(name: str, verdict: str, why: str) -> None:
    (subject,) = subjects_from_file((RUNBOOKS / name).read_bytes(), name)
    # Neither addition moves the leader of nb off the new node, so the limit must allow the shorter stall of sb.
    subject = replace(subject, max_stall=55.0)
    result = run_gate(subject, GateSettings(budget=None, runs=1, max_real_replays=0, profiles=VERSION_PROFILES[:1]))
    assert result.verdict == verdict, result.reasons
    assert [why in failure.description for failure in result.failures] == [True] * bool(why)
    assert not result.errors


@pytest.mark.slow
def test_gate_runs_repair_script_past_its_precondition_check() -> None:
    """The script removes a file without waiting for its kick to commit, which a fault at its fourth change reveals."""
    (subject,) = subjects_from_file((RUNBOOKS / "repair-file.sh").read_bytes(), "repair-file.sh")
    result = run_gate(subject, GateSettings(budget=None, runs=8, max_real_replays=0, profiles=(V1_13_OVS_3_1,)))
    assert result.execution_method.startswith(INTERPRETED)
    assert numbers_in(result.execution_method) == [5]
    with_fault = [failure.shortest_run for failure in result.failures if failure.stages == ("faults",)]
    assert any(reason.startswith("P4") for run in with_fault for reason in run.reasons)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kubernetes", "has_other_leader", "bootstraps"),
    [((1, 27), False, True), ((1, 27), True, False), ((1, 22), False, False)],
)
def test_first_node_bootstraps_new_cluster_if_pod_restarts_before_nb_election(
    kubernetes: tuple[int, int], has_other_leader: bool, bootstraps: bool
) -> None:
    """Since Kubernetes 1.27, a deleted pod is replaced immediately, whereas an election takes five seconds."""
    (subject,) = subjects_from_file((RUNBOOKS / "repair-file.sh").read_bytes(), "repair-file.sh")
    shape = subject.select_clusters((replace(V1_16_2, kubernetes=kubernetes),))[has_other_leader]
    run = single_run.run(subject.case(shape))
    assert run.verdict is (Verdict.UNSAFE if bootstraps else Verdict.DONE)
    assert any("sb has 2 cluster ids" in reason for reason in run.reasons) is bootstraps


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["13:before:auto-kick", "12:before:node-loss@10.44.8.13"])
def test_runbook_is_not_blamed_for_stopping_after_unrelated_fault(fault: str) -> None:
    name = "in-fourth-reachable.md"
    (subject,) = subjects_from_file((RUNBOOKS / name).read_bytes(), name)
    shape = subject.select_clusters(VERSION_PROFILES[:1])[0]
    run = single_run.run(replace(subject.case(shape), planned_faults=(PlannedFault.parse(fault),), pace=60.0))
    assert (run.has_failed, GateJudge()("faults", run).has_failed) == (True, False)


@pytest.mark.slow
def test_repair_is_not_blamed_if_its_target_node_is_lost() -> None:
    (subject,) = subjects_from_file((RUNBOOKS / "repair-file.sh").read_bytes(), "repair-file.sh")
    case = subject.case(subject.select_clusters((V1_13_OVS_3_1,))[0])
    run = single_run.run(replace(case, planned_faults=(PlannedFault.parse("9:before:node-loss@edge-b"),)))
    assert (run.has_failed, GateJudge()("faults", run).has_failed) == (True, False)


def test_gate_skips_repair_on_versions_where_kick_deletes_database() -> None:
    (subject,) = subjects_from_file((RUNBOOKS / "repair-file.sh").read_bytes(), "repair-file.sh")
    bad = next(profile for profile in VERSION_PROFILES if profile.kube_ovn == "v1.15.9")
    supported, others = partition_clusters(subject, subject.select_clusters((VERSION_PROFILES[0], bad)))
    assert {shape.versions.kube_ovn for shape in supported} == {VERSION_PROFILES[0].kube_ovn}
    assert [(shape.versions, mentions(reason, "v1.15.9", "NODE_IPS")) for shape, reason in others] == [(bad, True)]
