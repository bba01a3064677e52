"""Tests of the steps that keep a node from bootstrapping a second cluster, or from serving one again."""

import subprocess
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness.cluster import CENTRAL, Database
from harness.cluster.spec import ClusterSpec
from harness.export.script import required_functions
from harness.procedures import steps
from harness.procedures.repair import repair
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.lab_setup import open_lab
from tests.support.cli import SIM, ovnswap
from tests.support.messages import labeled, mentions
from tests.support.views import healthy, names_of

FIRST, SECOND, THIRD, OLD = names_of(4)
RELEASES = [word for option in V1_16_2.options().items() for word in option]

RESTORED_STATES = pytest.mark.parametrize(
    ("is_first", "has_label", "is_paused", "is_blocked"),
    [(True, True, False, True), (False, True, False, False), (True, False, False, False), (True, True, True, False)],
    ids=["pod is about to start", "not first", "no label", "rollout paused"],
)


def repair_case(fault: str, node: str) -> Case:
    return Case(PlanRequest("guarded", "repair", node), ClusterSpec(versions=V1_16_2, begin=((fault, node),)))


@RESTORED_STATES
def test_clear_files_is_blocked_only_if_next_pod_could_bootstrap(
    is_first: bool, has_label: bool, is_paused: bool, is_blocked: bool
) -> None:
    cluster = healthy(3, spares=1).put_workload(CENTRAL, paused=is_paused)
    listed = (OLD, SECOND, THIRD) if is_first else (SECOND, OLD, THIRD)
    cluster.set_env(CENTRAL, "NODE_IPS", ",".join(map(cluster.address, listed)))
    if has_label:
        cluster.label(OLD)
    problem = steps.ClearFiles(OLD, cluster.address(OLD), "/etc/origin/ovn").blocked(cluster.view())
    assert (problem is not None) is is_blocked


@RESTORED_STATES
def test_script_reports_node_only_if_next_pod_could_bootstrap(
    is_first: bool, has_label: bool, is_paused: bool, is_blocked: bool
) -> None:
    stubs = f"""
    live_nodes() {{ echo ' old kept '; }}
    pods() {{ echo 'one|kept|10.0.0.2|Running|True|2026-01-01||10.0.0.2,10.0.0.3'; }}
    ips() {{ echo {"10.0.0.1,10.0.0.2" if is_first else "10.0.0.2,10.0.0.1"}; }}
    central() {{ echo {"true" if is_paused else ""}; }}
    kubectl() {{ echo kept {"old" if has_label else ""}; }}
    """
    script = f"{required_functions(['can_start_on'])}\n{stubs}\ncan_start_on old 10.0.0.1"
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True, timeout=60)
    assert mentions(done.stdout, "old", "NODE_IPS") is is_blocked


@pytest.mark.parametrize(
    ("fault", "node", "has_second_cluster"),
    [("wipe", FIRST, True), ("nb-deleted", FIRST, True), ("kicked", SECOND, False)],
)
def test_repair_stops_crash_looping_pod_first_only_if_files_show_second_cluster(
    fault: str, node: str, has_second_cluster: bool
) -> None:
    with closing(open_lab(repair_case(fault, node))) as lab:
        view = lab.view()
        assert node not in dict(view.statuses(Database.NB))
        plan = repair(view, node, lab.files)
    assert not plan.refusals
    assert any(isinstance(step, steps.DeletePod) for step in plan.steps) is has_second_cluster
    assert not (has_second_cluster and any(isinstance(step, steps.AwaitReturn) for step in plan.steps))


@pytest.mark.parametrize("fault", ["wipe", "nb-deleted"])
def test_apply_repair_loses_no_rows_to_crash_looping_second_cluster(fault: str) -> None:
    result = ovnswap("apply", "repair", FIRST, "--initial-fault", f"{fault}@{FIRST}", *SIM, *RELEASES)
    assert result.exit_code == 0, result.output
    assert not labeled(result.stdout, "LOST")


@pytest.mark.slow
def test_repair_passes_if_second_cluster_restarts_before_first_step() -> None:
    """The rows that clients write to that cluster in the meantime stay in its renamed files."""
    pause = PlannedFault(1, Position.BEFORE, "operator-pauses")
    run = single_run.run(replace(repair_case("wipe", FIRST), planned_faults=(pause,)), tell=True)
    assert any(mentions(event.text, FIRST, "multiple leaders") for event in run.story)
    assert run.verdict is single_run.Verdict.DONE, run.reasons
