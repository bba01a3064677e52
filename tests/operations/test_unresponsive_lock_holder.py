"""Tests that a guarded run frees ovn-northd's lock if its holder stops responding, and only then."""

from contextlib import closing, nullcontext, suppress
from dataclasses import dataclass, replace

import pytest

from ci.pinned import V1_16_2
from harness.cluster import CENTRAL, Database, northd
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode, Inconclusive, Interrupted, StepFailed
from harness.executor import Reply
from harness.executors.kube.lease import LeaseLock
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import guarded
from harness.procedures.plan import Plan
from harness.procedures.steps import Label, PauseRollout, RolloutStatus, Sleep, Step
from harness.procedures.steps.leadership import transfer_leadership_away
from harness.procedures.steps.transfer import is_lock_stuck
from harness.rehearsal import single_run
from harness.rehearsal.control_run import create_control_case
from harness.rehearsal.damage import DamageLevel
from harness.rehearsal.verdict import Verdict
from harness.runner import Runner
from harness.runner.guards import LockGuard
from harness.scenario import leader
from tests.support.idle_cases import idle_cluster_case
from tests.support.northd_lock import give_lock_to, give_lock_to_follower
from tests.support.operations.operators import Operators
from tests.support.operations.step_hooks import call_before_steps

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(spares=1, versions=V1_16_2)
FIRST, SECOND, THIRD, SPARE = SPEC.node_names()


@pytest.fixture
def lab():
    with closing(SimulatedExecutor(SPEC)) as lab:
        lab.sleep(20)
        assert give_lock_to_follower(lab) == THIRD
        yield lab


@pytest.fixture
def reconnects(lab, monkeypatch):
    """Return the list of the nodes whose sb clients are disconnected."""
    nodes, send = [], lab.reconnect_sb_clients
    monkeypatch.setattr(lab, "reconnect_sb_clients", lambda node: nodes.append(node) or send(node))
    return nodes


def replace_with_fault(lab, fault):
    """Replace a member, and inject ``fault`` after the first change. Return the run's notes and the stall of sb."""
    notes, faults = [], [fault] if fault else []

    def watch(progress):
        if progress.kind == "note":
            notes.append(progress.text)
        if progress.kind == "done" and isinstance(progress.step, PauseRollout) and faults:
            assert lab.inject(faults.pop())

    lab.client().start()
    with suppress(StepFailed):
        Runner(lab, guarded.replace(lab.view(), SECOND, SPARE), watch=watch).run()
    assert not faults
    lab.sleep(130)
    return notes, lab.client().stop().longest_stall(Database.SB)


def is_stuck(lab):
    view = lab.view()
    return is_lock_stuck(lab, view, northd.find_unresponsive_hosts(view))


@pytest.mark.parametrize("kind", [FaultKind.NODE_DOWN, FaultKind.PARTITION, FaultKind.PAUSE])
@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_run_frees_lock_of_unresponsive_holder(lab, reconnects, kind):
    notes, stall = replace_with_fault(lab, Fault(kind, (THIRD,)))
    assert stall <= 25
    assert reconnects == [FIRST]
    assert [note for note in notes if f"held its lock on an unresponsive node: {THIRD}" in note]


def test_run_stalls_for_two_minutes_if_backend_cannot_disconnect_clients(lab, monkeypatch):
    monkeypatch.setattr(lab, "reconnect_sb_clients", lambda _node: Reply(1, "not supported"))
    notes, stall = replace_with_fault(lab, Fault(FaultKind.NODE_DOWN, (THIRD,)))
    assert stall >= 119
    assert not [note for note in notes if "lock" in note]


@pytest.mark.parametrize(
    "fault",
    [
        None,
        Fault(FaultKind.NODE_DOWN, (SECOND,)),
        Fault(FaultKind.CRASH, (THIRD,)),
        Fault(FaultKind.KUBELET_STOP, (THIRD,)),
        Fault(FaultKind.SB_CUT, (THIRD,)),
    ],
    ids=str,
)
def test_run_does_not_disconnect_clients_while_northd_works(lab, reconnects, fault):
    _, stall = replace_with_fault(lab, fault)
    assert stall <= 20
    assert not reconnects


def test_lock_is_not_stuck_if_ready_instance_may_be_busy(lab, monkeypatch):
    lab.inject(Fault(FaultKind.NODE_DOWN, (THIRD,)))
    lab.sleep(12)
    assert is_stuck(lab)
    send = lab.control_northd
    monkeypatch.setattr(
        lab, "control_northd", lambda node, *args: Reply(142, "") if node == SECOND else send(node, *args)
    )
    assert not is_stuck(lab)


def test_lock_is_not_stuck_if_every_instance_is_paused(lab):
    for node in (FIRST, SECOND, THIRD):
        lab.control_northd(node, "pause")
    lab.inject(Fault(FaultKind.NODE_DOWN, (THIRD,)))
    lab.sleep(12)
    assert not is_stuck(lab)


@pytest.mark.parametrize(("kind", "expected"), [(FaultKind.NODE_DOWN, [FIRST]), (FaultKind.KUBELET_STOP, [])])
def test_stopping_run_frees_lock_of_holder_that_has_just_failed(lab, reconnects, kind, expected):
    term = lab.view().leader(Database.SB)[1].term
    lab.inject(Fault(kind, (THIRD,)))
    lab.client().start()
    with pytest.warns(RuntimeWarning, match="held its lock") if expected else nullcontext():
        LockGuard(lab).check_before_stop()
    lab.sleep(30)
    assert lab.client().stop().longest_stall(Database.SB) <= 13
    assert reconnects == expected
    assert (leader(lab, Database.SB), lab.view().leader(Database.SB)[1].term) == (FIRST, term)


def test_rehearsal_reports_stall_of_idle_cluster_as_ending_by_itself():
    # The lock starts on the first node, and stays there when the leaders move.
    case = idle_cluster_case(SPEC, "node-loss", FIRST, move_leader=True)
    control = single_run.run(create_control_case(single_run.run(case)))
    assert 119 <= max(control.stalls) <= 123
    assert (control.verdict, control.damage) == (Verdict.DONE, DamageLevel.STALL)


def run_steps(lab, *steps):
    """Run ``steps`` after a first change, and lose the lock's holder right after that change."""

    def watch(progress):
        if progress.kind == "done" and progress.number == 1:
            assert lab.inject(Fault(FaultKind.NODE_DOWN, (THIRD,)))

    plan = Plan("guarded", "remove", None, None, (Label(SPARE, "example.com/test", "yes"), *steps))
    lab.client().start()
    Runner(lab, plan, watch=watch).run()


def measure_stall(lab):
    lab.sleep(130)
    return lab.client().stop().longest_stall(Database.SB)


def build_failing_step(error):
    @dataclass(frozen=True)
    class _Failing(Step):
        read_only = True

        def act(self, executor, view):
            raise error

    return _Failing()


def test_run_frees_lock_after_last_step(lab, reconnects):
    run_steps(lab)
    assert measure_stall(lab) <= 13
    assert reconnects == [FIRST]


@pytest.mark.parametrize(
    "error", [StepFailed("x"), Inconclusive("x"), Interrupted("x"), BadInput("x"), ValueError("x")], ids=repr
)
def test_run_frees_lock_after_any_error(lab, error):
    with pytest.raises(type(error)):
        run_steps(lab, build_failing_step(error))
    assert measure_stall(lab) <= 13


def test_run_frees_lock_between_steps_that_do_not_wait(lab):
    run_steps(lab, *[Sleep(6)] * 10)
    assert measure_stall(lab) <= 15


def test_run_frees_lock_while_step_polls_only_rollout_status(lab, monkeypatch):
    read_status, end = lab.rollout_status, lab.now() + 90
    monkeypatch.setattr(lab, "rollout_status", lambda *names: replace(read_status(*names), done=lab.now() > end))
    run_steps(lab, RolloutStatus("Deployment", "kube-ovn-controller"))
    assert measure_stall(lab) <= 15


def test_transfer_frees_lock_while_it_waits_for_former_leader(lab, monkeypatch):
    def lose_former_leader():
        lab.sleep(3)
        give_lock_to(lab, FIRST)
        lab.inject(Fault(FaultKind.NODE_DOWN, (FIRST,)))

    def transfer(database, node):
        reply = send(database, node)
        if database is Database.SB:
            lose_former_leader()
        return reply

    send = lab.move_leadership
    monkeypatch.setattr(lab, "move_leadership", transfer)
    lab.client().start()
    with pytest.warns(RuntimeWarning, match="held its lock"):
        transfer_leadership_away(lab, FIRST)
    assert measure_stall(lab) <= 30


def test_forced_interruption_does_not_wait_for_lock(lab, reconnects):
    started = lab.now()
    with pytest.raises(Interrupted):
        run_steps(lab, build_failing_step(KeyboardInterrupt()))
    assert (lab.now(), reconnects) == (started, [])


@pytest.mark.parametrize("steps", [(), (build_failing_step(StepFailed("the cause")),)], ids=["done", "failed"])
def test_interruption_of_last_check_is_reported_as_interrupted_run(lab, monkeypatch, steps):
    def interrupt(_node):
        raise KeyboardInterrupt

    monkeypatch.setattr(lab, "reconnect_sb_clients", interrupt)
    with pytest.raises(Interrupted) as raised:
        run_steps(lab, *steps)
    assert ("the cause" in raised.value.why) == bool(steps)


def apply_until_holder_fails(operators, monkeypatch, number, then=lambda: None):
    """Lose the lock's holder after step ``number`` of a replacement, at which ``--until`` stops the run."""

    def fail(next_number, _total, _title):
        if next_number == number + 1:
            operators.lab.client().start()
            assert operators.lab.inject(Fault(FaultKind.NODE_DOWN, (THIRD,)))
            then()

    call_before_steps(monkeypatch, fail)
    options = ("--yes", "--no-write-probe", "--until", str(number))
    return operators.type("apply", "replace", SECOND, "--with", SPARE, *options)


def find_pause(lab):
    return guarded.replace(lab.view(), SECOND, SPARE).steps.index(PauseRollout(CENTRAL)) + 1


def test_apply_frees_lock_before_requested_stop(lab, tmp_path, monkeypatch):
    result = apply_until_holder_fails(Operators(lab, tmp_path, monkeypatch), monkeypatch, find_pause(lab))
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    assert measure_stall(lab) <= 15


def test_apply_leaves_lock_if_it_has_changed_nothing(lab, tmp_path, monkeypatch):
    result = apply_until_holder_fails(Operators(lab, tmp_path, monkeypatch), monkeypatch, 1)
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    assert measure_stall(lab) >= 119


def test_apply_leaves_lock_if_it_has_lost_its_lease(lab, tmp_path, monkeypatch):
    operators = Operators(lab, tmp_path, monkeypatch)
    locks, acquire = [], LeaseLock.acquire
    monkeypatch.setattr(LeaseLock, "acquire", lambda lock, **options: locks.append(lock) or acquire(lock, **options))

    def break_lease():
        operators.edit_lock({}, holderIdentity="")
        locks[0].refresh()

    result = apply_until_holder_fails(operators, monkeypatch, find_pause(lab), then=break_lease)
    assert result.exit_code != ExitCode.OK, result.output
    assert measure_stall(lab) >= 119
