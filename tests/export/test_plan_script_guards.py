"""Run single steps of plan.sh on a simulated cluster, and check what they do before they act and when they stop."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.export.script import render_script, required_functions, step_calls, variable_assignments
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import Step
from harness.rehearsal.faults.initial import inject_initial_faults
from harness.runner import Runner
from harness.tape import Tape
from tests.support.truth.lab import Lab
from tests.support.truth.plan_script import run
from tests.support.truth.terminal import Terminal

pytestmark = pytest.mark.slow

A, B, C, D = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))
ADDRESSES = {name: f"172.18.0.{number}" for number, name in enumerate((A, B, C, D), start=3)}
DIRECTORY = "/etc/origin/ovn"
PROMPTED = 42
SHORT_WAITS = "sleep() { case ${left-} in [2-9][0-9] | [1-9][0-9][0-9]) left=9 ;; esac; command sleep $1; }"
"""A stub that skips each long wait to its last polls."""


def create_lab(members: int = 3, ovs: str = "3.5", begin: tuple[tuple[str, str], ...] = ()) -> Lab:
    spec = ClusterSpec(members=members, spares=1, begin=begin, versions=replace(V1_17_6, ovs=ovs))
    lab = Lab(spec, Tape(seed=5))
    lab.sleep(60.0)
    inject_initial_faults(lab, spec)
    return lab


def run_call(lab: Lab, path: Path, call: str, setup: str) -> tuple[int, str]:
    """Run ``setup`` and then ``call``. Return the exit code and the kubectl calls. A prompt exits with PROMPTED."""
    prompt = f"person() {{ exit {PROMPTED}; }}"
    with Terminal(lab, path) as terminal:
        code = terminal.run(["sh", "-c", f"{required_functions([call])}\n{prompt}\n{setup}\n{call}"])
    assert terminal.unknown == []
    return code, "\n".join(map(" ".join, terminal.calls))


def run_single_step(lab: Lab, path: Path, step: Step) -> tuple[int, str]:
    setup = "\n".join([SHORT_WAITS, *variable_assignments([step], lab.view())])
    return run_call(lab, path, step_calls([step], lab.view())[0], setup)


class Change:
    """A plan that the runner has applied up to the first step of the type ``kind``."""

    def __init__(self, lab: Lab, request: tuple[str, ...], kind: type[Step], **options: bool) -> None:
        self.lab, self.view = lab, lab.view()
        self.plan = build_plan(PlanRequest("guarded", *request, **options), self.view, lab.files)
        assert not self.plan.refusals
        self.index = next(index for index, step in enumerate(self.plan.steps) if isinstance(step, kind))
        Runner(lab, replace(self.plan, steps=self.plan.steps[: self.index])).run()

    def run_step(self, path: Path, stubs: str = SHORT_WAITS) -> tuple[int, str]:
        """Run the script's call for the step. Return its exit code and its kubectl calls."""
        call = step_calls(self.plan.steps, self.view)[self.index]
        return run_call(self.lab, path, call, "\n".join([stubs, *variable_assignments(self.plan.steps, self.view)]))


def leaders(lab: Lab) -> set[str]:
    return {lab.view().leader(database)[0] for database in DATABASES}


def make_leader(lab: Lab, database: Database, node: str) -> None:
    for _ in range(30):
        if (leader := lab.view().leader(database)[0]) == node:
            return
        lab.move_leadership(database, leader)
        lab.sleep(3.0)
    raise AssertionError(f"{node} did not become the leader")


def test_old_node_leads_no_database_when_new_pod_starts(tmp_path: Path) -> None:
    change = Change(create_lab(), ("replace", C, D), steps.RollNextPod)
    for database in DATABASES:
        make_leader(change.lab, database, C)
    code, _ = change.run_step(tmp_path, "advance_rollout() { person; }")
    assert code == PROMPTED
    assert leaders(change.lab) <= {A, B}


@pytest.mark.parametrize("leader", [A, B])
def test_pod_leads_no_database_when_deleted_although_its_successor_is_unlisted(leader: str, tmp_path: Path) -> None:
    """OVSDB may pass leadership back and forth between the old node and the pod that is about to be deleted."""
    change = Change(create_lab(ovs="3.1"), ("remove", leader), steps.RollNextPod)
    code, calls = change.run_step(tmp_path, "advance_rollout() { person; }")
    assert code == PROMPTED
    victim = re.search(r"annotate pod (\S+)", calls)[1]
    assert {pod.node for pod in change.lab.view().pods_of(CENTRAL) if pod.name == victim}.isdisjoint(
        leaders(change.lab)
    )
    assert calls.count("ovnnb_db.ctl cluster/failure-test") <= 4


def test_northd_of_new_node_is_active_before_leader_of_nb_restarts(tmp_path: Path) -> None:
    """OVSDB may choose the new node to lead nb, and only the new node's ovn-northd lists it."""
    change = Change(create_lab(), ("replace", C, D), steps.ScaleIn, fewest_restarts=True)
    Runner(change.lab, replace(change.plan, steps=(change.plan.steps[change.index],))).run()
    change.index += 1
    assert isinstance(change.plan.steps[change.index], steps.RollNextPod)
    (tmp_path / "trial").mkdir()
    _, calls = change.run_step(tmp_path / "trial", "advance_rollout() { person; }")
    victim = re.search(r"annotate pod (\S+)", calls)[1]
    (node,) = (pod.node for pod in change.lab.view().pods_of(CENTRAL) if pod.name == victim)
    make_leader(change.lab, Database.NB, node)
    make_leader(change.lab, Database.SB, B if node == A else A)
    code, _ = change.run_step(tmp_path, "advance_rollout() { person; }")
    assert code == PROMPTED
    assert "active" in change.lab.control_northd(D, "status").text
    assert node not in leaders(change.lab)


def test_sb_leader_leaves_old_node_before_nb_kick(tmp_path: Path) -> None:
    change = Change(create_lab(), ("replace", C, D), steps.Remove)
    make_leader(change.lab, Database.SB, C)
    code, calls = change.run_step(tmp_path)
    assert code == 0
    assert C not in leaders(change.lab)
    assert re.search(r"ovnsb_db.ctl cluster/failure-test.*cluster/kick", calls, re.DOTALL)


def test_kick_is_not_sent_if_member_fails_during_transfer(tmp_path: Path) -> None:
    change = Change(create_lab(), ("replace", C, D), steps.Remove)
    lab = change.lab
    make_leader(lab, Database.NB, A)
    make_leader(lab, Database.SB, C)

    def fail_after_transfer() -> None:
        if C not in dict(lab.view().leaders(Database.SB)):
            lab.watches.clear()
            lab.inject(Fault(FaultKind.NODE_DOWN, (B,)))

    lab.watches.append(fail_after_transfer)
    code, calls = change.run_step(tmp_path)
    assert (code, lab.watches) == (1, [])
    assert "cluster/kick" not in calls


@pytest.mark.parametrize("accept_stall", [False, True])
def test_one_of_two_members_is_restarted_only_if_stall_is_accepted(accept_stall: bool, tmp_path: Path) -> None:
    lab = create_lab(members=2)
    lab.pause(CENTRAL)
    lab.set_env("Deployment", CENTRAL, "NODE_IPS", f"{ADDRESSES[B]},{ADDRESSES[A]}")
    variables = variable_assignments([steps.RollNextPod(1, 2, accept_stall=accept_stall)], lab.view())
    code, _ = run_call(lab, tmp_path, "roll_next 1", "\n".join([*variables, "advance_rollout() { person; }"]))
    assert code == (PROMPTED if accept_stall else 1)


def test_first_step_fails_if_file_has_gap(tmp_path: Path) -> None:
    change = Change(create_lab(), ("remove", C), steps.AwaitInOrder)
    lab = change.lab
    follower = min({A, B, C} - leaders(lab))
    client = lab.client()
    client.start()
    for kind in (FaultKind.DISK_FULL, FaultKind.MEND):
        lab.inject(Fault(kind, (follower,)))
        lab.sleep(12.0)
    client.stop()
    assert health.all_problems(lab.view()) == []
    assert change.run_step(tmp_path)[0] == 1


def test_stopped_script_pauses_rollout_and_moves_leaders_to_listed_members(tmp_path: Path) -> None:
    change = Change(create_lab(), ("remove", C), steps.RollNextPod)
    lab = change.lab
    script = render_script(change.plan, change.plan.forecast(change.view), change.view)
    failing_step = "roll_next() { release; false; }"  # Another client resumes the rollout, and the step fails.
    (tmp_path / "plan.sh").write_text(script.replace("\nphase ", f"\n{failing_step}\nphase ", 1))
    make_leader(lab, Database.NB, A)
    lab.set_env("Deployment", "kube-ovn-controller", "OVN_DB_IPS", f"{ADDRESSES[B]},{ADDRESSES[C]}")
    with Terminal(lab, tmp_path) as terminal:
        assert terminal.run(["sh", "plan.sh", str(change.index + 1)]) == 1
    assert "rollout resume" in " ".join(map(" ".join, terminal.calls))
    assert lab.view().workload(CENTRAL).paused
    lab.wait(lambda: all(map(lab.view().leader, DATABASES)), 30.0, "both databases to have a leader")
    assert A not in leaders(lab)


@pytest.mark.parametrize("fault", ["wipe", "sb-damaged", "kicked"])
def test_script_repairs_member(fault: str, tmp_path: Path) -> None:
    lab = create_lab(begin=((fault, B),))
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", "repair", B), view, lab.files)
    run(lab, render_script(plan, plan.forecast(view), view), tmp_path)
    assert all(health.is_voter(lab.view(), database, ADDRESSES[B]) for database in DATABASES)


REPAIR_STEPS = (
    steps.RemoveStale(Database.SB, B, ADDRESSES[B]),
    steps.SetAside(Database.SB, B, ADDRESSES[B], DIRECTORY),
    steps.RestartPod(B, ADDRESSES[B], ("sb",)),
)


@pytest.mark.parametrize("step", REPAIR_STEPS, ids=lambda step: type(step).__name__)
@pytest.mark.parametrize("has_recovered", [True, False])
def test_repair_does_not_touch_member_that_has_recovered_or_is_needed(
    step: Step, has_recovered: bool, tmp_path: Path
) -> None:
    lab = create_lab()
    if not has_recovered:
        lab.damaged.add((Database.SB, B))
        lab.inject(Fault(FaultKind.NODE_DOWN, (C,)))
        lab.sleep(20.0)
    code, calls = run_single_step(lab, tmp_path, step)
    assert code == (0 if has_recovered else 1)
    assert not re.search(r"cluster/kick|\bmv\b|\bdelete\b", calls)


@pytest.mark.parametrize(
    "step",
    [
        steps.DrainNode(C, ADDRESSES[C]),
        steps.StopMachine(C, ADDRESSES[C], DIRECTORY),
        steps.RemoveChassis(C),
        steps.ForgetNode(C, ADDRESSES[C]),
        steps.FoundCluster(Database.NB, C, ADDRESSES[C], DIRECTORY),
        steps.SetOldAside(Database.NB, C, ADDRESSES[C], DIRECTORY),
    ],
    ids=lambda step: type(step).__name__,
)
def test_literal_command_is_not_run_on_live_member(step: Step, tmp_path: Path) -> None:
    code, calls = run_single_step(create_lab(), tmp_path, step)
    assert code == 1
    assert not re.search(r"\b(drain|delete|chassis-del)\b", calls)


def test_make_room_replaces_one_pod_of_stuck_rollout(tmp_path: Path) -> None:
    lab = create_lab(members=4)
    *remaining, old = lab.view().node_ips
    manual_steps = (
        *(steps.Remove(database, old) for database in DATABASES),
        steps.Unlabel(D, "kube-ovn/role"),
        steps.AwaitNotReady(D),
        steps.SetMinReadySeconds(CENTRAL, 30),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", tuple(remaining)),
    )
    Runner(lab, Plan("manual steps", "remove", None, None, manual_steps)).run()
    lab.sleep(60.0)
    code, calls = Change(lab, ("remove", D), steps.MakeRoom).run_step(tmp_path, "")
    assert code == 0
    assert re.search(r"check-cluster.*scale deployment", calls, re.DOTALL)
    assert [pod.ready for pod in lab.view().pods_of(CENTRAL) if pod.active] == [True] * 3
