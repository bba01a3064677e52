"""Tests that run or paste exported recovery scripts in a real shell, against a damaged simulated cluster."""

import re
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import DATABASES, health
from harness.cluster.spec import ClusterSpec
from harness.export.script import render_script
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import StopCentral
from harness.rehearsal.faults.initial import inject_initial_faults
from harness.tape import Tape
from tests.support.truth.lab import Lab
from tests.support.truth.plan_script import run
from tests.support.truth.terminal import Terminal

pytestmark = pytest.mark.slow

FIRST, SECOND, THIRD = "kube-ovn-control-plane", "kube-ovn-control-plane2", "kube-ovn-control-plane3"
LOST = (("wipe", SECOND), ("wipe", THIRD))


@pytest.mark.sampled("scripts of recoveries", 3)
@pytest.mark.parametrize("pasted", [False, True], ids=["run", "pasted"])
@pytest.mark.parametrize(
    ("faults", "plan_request"),
    [
        ((("new-address", SECOND),), PlanRequest("guarded", "readdress", SECOND)),
        (LOST, PlanRequest("guarded", "recover", "", gone=(SECOND, THIRD))),
    ],
    ids=["readdress", "recover"],
)
def test_recovery_script_restores_three_members(
    faults: tuple[tuple[str, str], ...], plan_request: PlanRequest, pasted: bool, tmp_path: Path
) -> None:
    spec = ClusterSpec(members=3, spares=1, begin=faults, versions=V1_17_6)
    lab = Lab(spec, Tape(seed=3))
    inject_initial_faults(lab, spec)
    view = lab.view()
    plan = build_plan(plan_request, view, lab.files)
    text = render_script(plan, plan.forecast(view), view)
    head, _, body = text.partition("next=${1:-1}\n")
    pieces = [f"{head}next=1\n", *re.split(r"(?m)^(?=phase |step )", body)] if pasted else None
    run(lab, text, tmp_path, pieces)
    left = [node.address for node in lab.view().labelled()]
    assert len(left) == 3
    assert [sorted(health.member_hosts(lab.view(), database)) for database in DATABASES] == [sorted(left)] * 2


def test_recovery_script_accepts_other_order_in_daemonset(tmp_path: Path) -> None:
    """The only copy is on the last member, which therefore moves to the front of NODE_IPS."""
    faults = (("wipe", FIRST), ("wipe", SECOND))
    spec = ClusterSpec(members=3, begin=faults, versions=V1_17_6)
    lab = Lab(spec, Tape(seed=3))
    inject_initial_faults(lab, spec)
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", "recover", THIRD), view, lab.files)
    (tmp_path / "plan.sh").write_text(render_script(plan, plan.forecast(view), view))
    with Terminal(lab, tmp_path) as terminal:
        assert terminal.run(("sh", "plan.sh")) == 0, terminal.screen[-2000:]
    assert health.all_problems(lab.view()) == []
    listed = lab.view().workload("ovs-ovn").env["OVN_DB_IPS"]
    assert listed == view.workload("ovs-ovn").env["OVN_DB_IPS"] != ",".join(lab.view().node_ips)


def read_state(lab: Lab) -> tuple[object, ...]:
    """Return the settings that a recovery changes, and the cluster IDs in the files of the surviving node."""
    view = lab.view()
    workloads = [(item.replicas, item.env, item.paused, item.min_ready_seconds) for item in view.workloads]
    files = [(copy.name, copy.cluster_id) for copy in lab.files(FIRST).copies]
    return workloads, [node.name for node in view.labelled()], files


def test_recovery_script_changes_nothing_if_first_change_is_declined(tmp_path: Path) -> None:
    spec = ClusterSpec(members=3, begin=(("node-loss", SECOND), ("node-loss", THIRD)), versions=V1_17_6)
    lab = Lab(spec, Tape(seed=3))
    inject_initial_faults(lab, spec)
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", "recover", "", gone=(SECOND, THIRD)), view, lab.files)
    (tmp_path / "plan.sh").write_text(render_script(plan, plan.forecast(view), view))
    first_change = next(number for number, step in enumerate(plan.steps, 1) if isinstance(step, StopCentral))
    before = read_state(lab)
    with Terminal(lab, tmp_path) as terminal:
        # The first two prompts belong to the checks of the copies.
        assert terminal.run(("sh", "plan.sh"), go=2) != 0
    assert f"STOPPED at step {first_change}." in terminal.screen, terminal.screen[-2000:]
    assert terminal.unknown == []
    assert read_state(lab) == before
