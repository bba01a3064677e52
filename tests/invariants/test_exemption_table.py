"""Test each row of the exemption table in docs/reference/rehearsals.md in both directions.

Each drill runs three times: as the exempt case, as the same case with the exemption disabled, and as the nearest case
that is not exempt. The properties that need a plan's purpose use ``swap``, which is ``observe`` around one plan.
"""

import re
from collections.abc import Callable
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, replace
from functools import partial

import pytest

from ci.pinned import V1_17_6
from harness import Fault, FaultKind, Plan, create_cluster, procedures, scenario
from harness.cluster import CENTRAL, DATABASES, Database
from harness.cluster.addresses import raft_address
from harness.cluster.faults import FaultPlan, TimedFault
from harness.cluster.raft_events import EventSource, ProcessExited, RaftEvent, TermRecorded
from harness.cluster.spec import ClusterSpec
from harness.invariants.actions import AUTOMATION
from harness.invariants.base import find_invariant_id
from harness.procedures import steps
from harness.procedures.diagnosis import findings
from harness.procedures.guarded import PlanOptions
from harness.procedures.restore import restore
from harness.runbooks.execution.script_run import run_script
from harness.runner.session import end_state
from harness.scenario.observation import ObservedBlock
from tests.support.backups import insert, write_backup
from tests.support.paths import ROOT
from tests.support.views import names_of

A, B, C, SPARE = names_of(4)
NB = Database.NB
SPEC = ClusterSpec(spares=1, versions=V1_17_6)


class Lab:
    """A simulated cluster, with the actions that the drills share."""

    def __init__(self, cluster, monkeypatch, folder):
        self.cluster, self.monkeypatch, self.folder = cluster, monkeypatch, folder

    def observe(self):
        return scenario.observe(self.cluster, settle=False)

    def inject(self, kind, *nodes):
        assert self.cluster.inject(Fault(kind, nodes))

    def delete_pod_on(self, node):
        self.cluster.delete_pod(self.cluster.view().central_pod(node).name)

    def kick(self, node, *, via):
        self.cluster.kick(NB, via, raft_address(SPEC.address(node), NB.raft_port))

    @contextmanager
    def as_automation(self, observation):
        """Attribute the changes in the block to another actor, which only a rehearsal has."""
        with self.monkeypatch.context() as patch:
            patch.setattr(observation._session, "_actor", AUTOMATION)
            patch.setattr(observation._session, "acts", 0)
            yield


def create_step(action, *, has_precondition=False):
    @dataclass(frozen=True)
    class _Action(steps.Step):
        heading = "act"

        def commands(self, view):
            return ()

        def act(self, executor, view):
            action()

    class _CheckedAction(_Action):
        def blocked(self, *_arguments):
            return None

    return _CheckedAction() if has_precondition else _Action()


def create_plan(*plan_steps, procedure=""):
    return Plan(procedure, "drill", None, None, plan_steps)


def list_violated(outcome):
    return {violation.invariant for violation in scenario.non_exempt_violations(outcome)}


def list_violated_during_run(outcome):
    return {violation.invariant for violation in outcome.monitor.violations}


# -- Drills. Each returns the IDs of the violated properties. --


def act_after_fault(lab, is_exempt, *, pause=10, procedure="", has_precondition=False):
    """The options describe the case that is not exempt."""
    if is_exempt:
        pause, procedure, has_precondition = 10, "", False
    deletion = create_step(partial(lab.delete_pod_on, C), has_precondition=has_precondition)
    with lab.observe() as run:
        lab.cluster.arm(FaultPlan((TimedFault(2, Fault(FaultKind.NODE_DOWN, (B,))),)))
        run.run(create_plan(steps.Sleep(pause), deletion, procedure=procedure))
    return list_violated_during_run(run.outcome)


def kick_after_losing_leader(lab, is_exempt):
    with lab.observe() as run:
        lab.inject(FaultKind.NODE_DOWN, A, B)
        run.run(create_plan(steps.Sleep(13 if is_exempt else 17), create_step(partial(lab.kick, B, via=C))))
    return list_violated(run.outcome)


def run_commands(lab, commands, spec):
    (path := lab.folder / "drill.sh").write_text("\n".join(["#!/bin/bash", *commands, ""]))
    return set(map(find_invariant_id, run_script(path, spec).problems))


def stop_servers_in_script(lab, is_exempt):
    file = f"{SPEC.directory}/{NB.file}"
    commands = [
        f"ssh {C} rm {file}",
        f"ssh {C} reboot",
        f"ssh {B} reboot",
        f"ssh {A} cp {file} {file}.saved",
        *([f"ssh {A} mv {file}.saved {file}"] if is_exempt else []),
        "sleep 60",
    ]
    return run_commands(lab, commands, SPEC)


def delete_node_in_script(lab, is_exempt):
    return run_commands(lab, [f"kubectl delete node {C}"], replace(SPEC, down=(B, C) if is_exempt else (C,)))


def delete_files_without_leader(lab, is_exempt):
    def lose_leader():
        lab.inject(FaultKind.NODE_DOWN, A, B)
        lab.cluster.sleep(20)

    if is_exempt:
        lose_leader()
    with lab.observe() as run:
        if not is_exempt:
            lose_leader()
        lab.cluster.remove_directory(C)
    return list_violated(run.outcome)


def lose_quorum_with_crash(lab, is_exempt):
    """Without the exemption, the crashed server has restarted, and the scenario stops it again."""
    with lab.observe() as run:
        if is_exempt:
            lab.delete_pod_on(B)
            lab.inject(FaultKind.CRASH, C)
        else:
            lab.inject(FaultKind.CRASH, C)
            lab.cluster.sleep(40)
            lab.delete_pod_on(B)
            lab.delete_pod_on(C)
        lab.cluster.sleep(10)
    return list_violated(run.outcome)


def exit_after_outage(lab, is_exempt):
    """The lab hides the second crash, so the servers seem to exit by themselves."""
    with lab.observe() as run:
        lab.inject(FaultKind.CRASH, B, C)
        lab.cluster.sleep(150 if is_exempt else 230)
        lab.monkeypatch.setattr(lab.cluster, "fired", partial(tuple, lab.cluster.fired()))
        lab.inject(FaultKind.CRASH, A, B, C)
        lab.cluster.sleep(10)
    return list_violated(run.outcome)


def lose_state(lab, is_exempt, *, sequence=(), initial_fault=None):
    """Apply faults, pauses and actions to C. A fault that the lab reports for another node must not exempt C."""
    if not is_exempt:
        fired = lab.cluster.fired

        def report_for_spare():
            return tuple((at, Fault(fault.kind, (SPARE,)), had_effect) for at, fault, had_effect in fired())

        lab.monkeypatch.setattr(lab.cluster, "fired", report_for_spare)
    if initial_fault is not None:
        lab.inject(initial_fault, C)
    with lab.observe() as run:
        for item in sequence:
            if isinstance(item, FaultKind):
                lab.inject(item, C)
            elif callable(item):
                item(lab)
            else:
                lab.cluster.sleep(item)
        lab.cluster.sleep(60)
    return list_violated(run.outcome)


def remove_nb_file(lab):
    """Remove the damaged file, which the start script of this release keeps."""
    assert lab.cluster.set_aside(C, (NB.file,)).ok


def elect_other_leader(lab):
    scenario.target(lab.cluster, "first")


def power_off_other_follower(lab):
    lab.inject(FaultKind.NODE_DOWN, B)


def drop_records(lab):
    """Drop the records of C, because a leader rarely commits an entry only after a follower has lost it."""
    read_events = lab.cluster.raft_events
    lab.monkeypatch.setattr(
        lab.cluster, "raft_events", lambda: [event for event in read_events() if event.source.node != C]
    )


def vote_twice(lab):
    """Add two votes to the records of C, because two candidates rarely compete across its restart."""
    status, read_events = lab.cluster.status(NB, C).status, lab.cluster.raft_events
    source = EventSource(NB, C, status.server_id)
    votes = (RaftEvent(lab.cluster.now(), source, TermRecorded(status.term, vote)) for vote in ("aaaa", "bbbb"))
    lab.monkeypatch.setattr(lab.cluster, "raft_events", lambda: [*read_events(), *votes])


def lose_power(lab, is_exempt):
    """Without the exemption, a disk has also lost a term that its peers know. The lab hides that fault."""
    lab.monkeypatch.setattr(lab.cluster, "fired", tuple)
    with lab.observe() as run:
        lab.inject(FaultKind.SLOW_DISK if is_exempt else FaultKind.FORGET, C)
        elect_other_leader(lab)
        lab.cluster.sleep(5)
        lab.inject(FaultKind.NODE_DOWN, C)
        lab.inject(FaultKind.NODE_UP, C)
        lab.cluster.sleep(40)
    return list_violated(run.outcome)


def abandon_second_cluster(lab, is_exempt):
    cluster = lab.cluster
    lab.inject(FaultKind.WIPE, A)
    lab.inject(FaultKind.CRASH, A)
    cluster.sleep(60)
    with scenario.observe(cluster) as run:
        cluster.sleep(20)
        discard = cluster.set_aside if is_exempt else cluster.remove_directory
        scenario.kick(cluster, A)
        discard(A, tuple(database.file for database in DATABASES))
        lab.delete_pod_on(A)
        cluster.sleep(120)
    return list_violated(run.outcome)


def restart_during_plan(lab, is_exempt, *, create):
    """Restart all members as the last step of a plan that accepts an outage, or else after that plan."""
    plan, restart = create(lab), (create_step(partial(lab.cluster.delete_pods, CENTRAL)), steps.Sleep(10))
    with lab.observe() as run:
        run.run(replace(plan, steps=(*plan.steps, *restart)) if is_exempt else plan)
        if not is_exempt:
            lab.cluster.sleep(60)
            run.run(create_plan(*restart))
    return list_violated_during_run(run.outcome)


def plan_removal_with_stall(lab):
    scenario.power_off(lab.cluster, C)
    return procedures.guarded.remove(lab.cluster.view(), C, PlanOptions(accept_stall=True))


def plan_offline_restore(lab):
    return restore(lab.cluster.view(), str(write_backup(lab.folder / "nb.db", insert(1, "a"))), offline=True)


def kick_before_first_commit(lab, is_exempt):
    def find_new_leader():
        leader = lab.cluster.view().leader(NB)
        return leader[0] if leader is not None and not leader[1].own_term_committed else None

    def kick_on_new_leader():
        lab.cluster.move_leadership(NB, A)
        lab.kick(A, via=lab.cluster.wait(find_new_leader, 30, "a new leader"))

    with lab.observe() as run:
        lab.inject(FaultKind.SLOW_DISK, A, B, C)
        run.run(create_plan(create_step(kick_on_new_leader), procedure="" if is_exempt else "guarded"))
    return list_violated(run.outcome)


def break_rules_for_actions(lab, is_exempt):
    with lab.observe() as run, lab.as_automation(run) if is_exempt else ExitStack():
        lab.cluster.remove_directory(B)
        lab.kick(C, via=A)
        lab.kick(B, via=A)
        lab.cluster.delete_pods(CENTRAL)
        lab.cluster.delete_node(B)
    return list_violated_during_run(run.outcome)


def restore_files_of_removed_node(lab, is_exempt):
    plan = procedures.guarded.remove(lab.cluster.view(), C)
    lab.inject(FaultKind.KEEP_COPY, C)
    kept = [step for step in plan.steps if is_exempt or not isinstance(step, steps.ClearFiles | steps.ConfirmEnd)]
    fault = create_step(partial(lab.inject, FaultKind.STALE_DISK, C))
    return list_violated(scenario.swap(lab.cluster, replace(plan, steps=(*kept, fault))))


def leave_files_on_unreachable_node(lab, is_exempt):
    plan = procedures.guarded.remove(lab.cluster.view(), C)
    kept = [step for step in plan.steps if not isinstance(step, steps.ClearFiles)]
    kept += [create_step(partial(lab.inject, FaultKind.KUBELET_STOP, C)), steps.Sleep(90)]
    kept.append(create_step(partial(lab.inject, FaultKind.KUBELET_START, C)))
    if not is_exempt:
        kept.append(steps.Sleep(30))
    outcome = scenario.swap(lab.cluster, replace(plan, steps=tuple(kept)))
    lab.cluster.wait(lambda: lab.cluster.view().node(C).ready, 60, "the node to return")
    assert "FILES" in {check.id for check in findings(lab.cluster.view(), {C: lab.cluster.files(C)})}
    # A rehearsal reads the end state later than a scenario, when the node is back.
    end = end_state(lab.cluster, None, retired=(C,))
    return {violation.invariant for violation in outcome.monitor.at_end(end)}


def delete_pods_without_kubelets(lab, is_exempt):
    with lab.observe() as run:
        lab.inject(FaultKind.KUBELET_STOP, B, C)
        if is_exempt:
            lab.inject(FaultKind.CRASH, B, C)
        for node in (B, C):
            lab.delete_pod_on(node)
        lab.cluster.sleep(60)
        lab.inject(FaultKind.KUBELET_START, B, C)
        lab.cluster.sleep(60)
    return list_violated_during_run(run.outcome)


def lose_new_member(lab, is_exempt):
    plan = procedures.guarded.add(lab.cluster.view(), SPARE)
    fault = create_step(partial(lab.inject, FaultKind.NODE_DOWN, SPARE)), steps.Sleep(170 if is_exempt else 190)
    violated = list_violated(scenario.swap(lab.cluster, replace(plan, steps=plan.steps + fault), settle=False))
    assert "P8" in violated
    return violated


def join_old_node_slowly(lab, is_exempt):
    """The servers on the old node cannot reach the others. Without the exemption, the procedure has started them."""
    plan = replace(procedures.guarded.remove(lab.cluster.view(), C), steps=(steps.Sleep(700),))
    assert scenario.kick(lab.cluster, C, DATABASES)
    lab.cluster.sleep(10)
    with ObservedBlock(lab.cluster, plan, settle=False, own=()) as run:
        lab.inject(FaultKind.PARTITION, C)
        with lab.as_automation(run):
            lab.cluster.remove_directory(C)
            lab.delete_pod_on(C)
        context = run._session.observer.monitor.context
        if is_exempt:
            context.record_foreign_rollout(lab.cluster.now())
        run.run(plan)
    return list_violated_during_run(run.outcome)


def leave_change_to_others(lab, is_exempt):
    plan = replace(procedures.guarded.remove(lab.cluster.view(), C), steps=(steps.Sleep(15),))
    with ObservedBlock(lab.cluster, plan, settle=False, own=()) as run:
        with lab.as_automation(run):
            assert scenario.kick(lab.cluster, C, DATABASES if is_exempt else (NB,))
        run.run(plan)
    return list_violated(run.outcome)


# -- Ways to disable an exemption --


def pin_context(name, create_value):
    """Return a function that makes the field ``name`` of the run's context ignore all updates."""
    return patch(f"harness.invariants.RunContext.{name}", property(lambda _: create_value(), lambda *_: None))


def patch(target, value):
    return lambda lab: lab.monkeypatch.setattr(target, value)


def hide_unsynced_records(lab):
    read_events = lab.cluster.raft_events

    def hide(event):
        return event._replace(fact=event.fact._replace(lost=())) if isinstance(event.fact, ProcessExited) else event

    lab.monkeypatch.setattr(lab.cluster, "raft_events", lambda: [hide(event) for event in read_events()])


def disk_drill(*sequence):
    return partial(lose_state, sequence=sequence)


@dataclass(frozen=True)
class Row:
    """A row of the table, identified by its first cell and a phrase in its second.

    ``drills`` maps a name to the properties that the drill violates without the exemption, and to the drill.
    """

    properties: str
    phrase: str
    disable: Callable
    drills: dict[str, tuple[str, Callable]]


REBOOT = FaultKind.NODE_DOWN, FaultKind.NODE_UP
ROWS = (
    Row(
        "P1, P3",
        "within 15 s",
        pin_context("reaction_seconds", float),
        {
            "late step": ("P1", partial(act_after_fault, pause=20)),
            "guarded step": ("P1", partial(act_after_fault, procedure="guarded")),
            "step with precondition": ("P1", partial(act_after_fault, has_precondition=True)),
            "late kick": ("P3", kick_after_losing_leader),
        },
    ),
    Row(
        "P1 to P6, P15",
        "script",
        patch("harness.runbooks.execution.result._MEMBERSHIP_RULES", ()),
        {
            "script that rebuilds": ("P1 P2 P5 P6", stop_servers_in_script),
            "script without leader": ("P15", delete_node_in_script),
        },
    ),
    Row("P5", "no leader", pin_context("last_copies", dict), {"no leader": ("P5", delete_files_without_leader)}),
    Row(
        "P2",
        "fault is responsible",
        pin_context("forgiven", frozenset),
        {
            "faulty node": ("P2", lose_quorum_with_crash),
            "stopped kubelets": ("P2", delete_pods_without_kubelets),
            "after outage": ("P2", exit_after_outage),
        },
    ),
    Row(
        "S2, S7, S9, P6, M1",
        "disk",
        pin_context("forgetful", set),
        {
            "wiped": ("P6", disk_drill(FaultKind.WIPE, *REBOOT)),
            "damaged": ("P6", disk_drill(FaultKind.NB_DAMAGED, remove_nb_file, *REBOOT)),
            "reverted": ("S9", disk_drill(FaultKind.KEEP_COPY, 30, FaultKind.STALE_DISK)),
            "full": ("S9", disk_drill(FaultKind.DISK_FULL, 20, FaultKind.CRASH, FaultKind.MEND)),
            "full at start": ("S9 M1", partial(lose_state, initial_fault=FaultKind.DISK_FULL)),
            "lost acknowledgment": (
                "S7",
                disk_drill(power_off_other_follower, FaultKind.FORGET, drop_records),
            ),
            "ignored syncs": ("S9", disk_drill(FaultKind.FORGET, elect_other_leader, *REBOOT)),
            "second vote": ("S2", disk_drill(FaultKind.FORGET, vote_twice)),
        },
    ),
    Row("Raft properties", "power failure", hide_unsynced_records, {"power failure": ("S9", lose_power)}),
    Row(
        "S17, S18",
        "second cluster",
        pin_context("set_aside", lambda: None),
        {"second cluster": ("S17 S18", abandon_second_cluster)},
    ),
    Row(
        "P1, P2",
        "--accept-stall",
        pin_context("waived", bool),
        {
            "accepted stall": ("P1 P2", partial(restart_during_plan, create=plan_removal_with_stall)),
            "offline restore": ("P1 P2", partial(restart_during_plan, create=plan_offline_restore)),
        },
    ),
    Row("S11", "guarded", pin_context("gated", lambda: True), {"early kick": ("S11", kick_before_first_commit)}),
    Row(
        "Rules for actions, except P11 and S16",
        "automation",
        patch("harness.invariants.OperatorAction.is_own", True),
        {"other actor": ("P1 P3 P4 P5 P15", break_rules_for_actions)},
    ),
    Row(
        "P5", "restores files", pin_context("put_back", dict), {"restored files": ("P5", restore_files_of_removed_node)}
    ),
    Row("P5", "NotReady", pin_context("gated", bool), {"unreachable node": ("P5", leave_files_on_unreachable_node)}),
    Row("P7", "three minutes", pin_context("has_recent_fault", bool), {"lost voter": ("P7", lose_new_member)}),
    Row("L3", "installer", pin_context("is_rollout_foreign", bool), {"slow join": ("L3", join_old_node_slowly)}),
    Row(
        "P12",
        "Other actors",
        patch("harness.invariants.procedure.NotVacuous._was_done_by_others", lambda *_: False),
        {"done by others": ("P12", leave_change_to_others)},
    ),
)

each_drill = pytest.mark.parametrize(
    ("row", "properties", "drill"),
    [pytest.param(row, set(ids.split()), drill, id=name) for row in ROWS for name, (ids, drill) in row.drills.items()],
)


@pytest.fixture
def lab(monkeypatch, tmp_path):
    with closing(create_cluster("sim", SPEC)) as cluster:
        yield Lab(cluster, monkeypatch, tmp_path)


def test_every_row_of_table_has_drills():
    section = (ROOT / "docs/reference/rehearsals.md").read_text().partition("### Exemptions")[2].partition("\n## ")[0]
    _header, *documented = re.findall(r"(?m)^\| *([^-|][^|]*?) *\|([^|]*)\|", section)
    assert [properties for properties, _ in documented] == [row.properties for row in ROWS]
    for (_, case), row in zip(documented, ROWS, strict=True):
        tested = {name for properties, _ in row.drills.values() for name in properties.split()}
        assert row.phrase in case
        assert tested
        assert tested >= set(re.findall(r"[SPLM]\d+", row.properties.partition("except")[0]))


@pytest.mark.slow
@each_drill
def test_exempt_case_satisfies_properties(lab, row, properties, drill):
    assert not properties & drill(lab, is_exempt=True)


@pytest.mark.slow
@each_drill
def test_exempt_case_violates_properties_if_exemption_is_disabled(lab, row, properties, drill):
    row.disable(lab)
    assert properties <= drill(lab, is_exempt=True)


@pytest.mark.slow
@each_drill
def test_nearest_other_case_violates_properties(lab, row, properties, drill):
    assert properties <= drill(lab, is_exempt=False)


def test_other_actor_is_not_exempt_from_p11_and_s16(lab):
    with lab.observe() as run:
        lab.kick(C, via=A)
        with lab.as_automation(run):
            lab.kick(B, via=A)
            lab.cluster.found_cluster(NB, B)
    assert {"P11", "S16"} <= list_violated(run.outcome)
