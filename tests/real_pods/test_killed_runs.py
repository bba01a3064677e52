"""Tests that a run can be finished after it was killed with SIGKILL.

The first test kills the run at each step in turn and reruns the same command. Completed steps are skipped, so each kill
only adds the startup time. The delays vary, so that kills happen before, during and after a step's change.

The second test kills the run at random steps, and continues with ``ovnswap resume`` from another state directory.
"""

import os
import random
import re
import time
from itertools import cycle

import pytest

from harness.cluster import CENTRAL, Database, run_record
from harness.errors import ExitCode
from harness.executors.kind.executor import KindExecutor
from harness.operations import connection
from harness.procedures.request import PlanRequest, build_plan
from tests.support.kind.operators import ObservedStep, Operator, RunningCommand
from tests.support.kind.outcomes import Client, assert_ended, summary

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(5400)]

DELAYS = (0.0, 0.3, 0.05, 1.5, 0.1, 5.0)
"""Delays between the start of a step and the kill, in seconds. If the step finishes earlier, the kill comes then."""

NOTHING_LEFT = re.compile(r"is not an ovn-central member|is already an ovn-central member")
MAY_BE_SKIPPED = {"KeepPodForLast", "KeepTogether", "RestartOutdated", "Scale", "ScaleIn"}
"""Steps that may be skipped, because there is nothing to do or the work is already done.

For example, the rolling update of ovs-ovn continues after a kill, and can finish before the next run waits for it.
"""

NOT_YET = re.compile(r"PODS: .* -> wait until the pod is Ready")
"""Matches the temporary refusal while a rollout that the killed run had resumed is still replacing a pod."""

MAX_ATTEMPTS = 80
"""The maximum number of attempts. Reaching it means that the runs make no progress."""


def chain(operator: Operator, *arguments: str) -> tuple[list[ObservedStep], int]:
    """Rerun a command, killing it once at each step, until it finishes.

    Return the killed steps and the number of runs that were refused because a pod was not Ready. After a kill in the
    last step, the next run may report that there is nothing to do.
    """
    killed: list[ObservedStep] = []
    waited = 0
    delays = cycle(DELAYS)
    while True:
        assert len(killed) + waited < MAX_ATTEMPTS, [step.title for step in killed]
        run = operator.begin(*arguments)
        known = {step.key for step in killed}
        for event in run.events():
            if event["event"] == "step" and run.steps[-1].key not in known:
                killed.append(run.steps[-1])
                run.kill_within(next(delays))
                break
        else:
            result = run.end()
            if result.code == ExitCode.REFUSED and NOT_YET.search(result.err):
                waited += 1
                continue
            nothing_left = killed and NOTHING_LEFT.search(result.err)
            assert result.code == ExitCode.OK or nothing_left, result.err
            return killed, waited


@pytest.mark.parametrize("verb", ["remove", "add", "replace"])
def test_apply_finishes_after_kill_at_every_step(
    fresh_lab: KindExecutor, operator: Operator, client: Client, ovn_record, verb: str
) -> None:
    """``add`` makes the spare a fourth member. ``remove`` and ``replace`` act on the first member."""
    first, *_, spare = (node.name for node in fresh_lab.view().nodes)
    request = {
        "remove": PlanRequest("guarded", "remove", first),
        "add": PlanRequest("guarded", "add", spare),
        "replace": PlanRequest("guarded", "replace", first, spare),
    }[verb]
    plan = build_plan(request, fresh_lab.view(), fresh_lab.files)
    killed, waited = chain(operator, "apply", verb, request.node, *(("--with", spare) if request.spare else ()))
    ovn_record(killed=[step.title for step in killed], kills=len(killed), waited=waited, end=summary(fresh_lab.view()))
    assert_ended(fresh_lab, plan, client.history())
    changing = {str(step.as_dict()["step"]) for step in plan.steps if not step.read_only}
    never = changing - {step.title for step in killed} - MAY_BE_SKIPPED
    assert not never, "every mutating step should be killed at least once"
    ovn_record(stall=client.stop().longest_stall(Database.NB))


def kill_after_resume(lab: KindExecutor, run: RunningCommand) -> None:
    """Kill the command as soon as it has resumed the rollout of ovn-central."""
    was_paused = False
    while run.process.is_alive():
        is_paused = lab.objects.find("Deployment", lab.installation.namespace, CENTRAL)["spec"].get("paused", False)
        if was_paused and not is_paused:
            return run.kill()
        was_paused = is_paused
        time.sleep(0.05)
    pytest.fail(run.end().err)


def list_ready_pods(lab: KindExecutor) -> set[tuple[str, int]]:
    return {(pod.name, pod.restarts) for pod in lab.view().pods_of(CENTRAL) if pod.active and pod.ready}


def test_rollout_holds_after_kill_and_resume_finishes(
    fresh_lab: KindExecutor, operator: Operator, client: Client, ovn_record
) -> None:
    _, old, *_, spare = (node.name for node in fresh_lab.view().nodes)
    plan = build_plan(PlanRequest("guarded", "replace", old, spare), fresh_lab.view(), fresh_lab.files)
    members = list_ready_pods(fresh_lab)
    kill_after_resume(fresh_lab, operator.begin("apply", "replace", old, "--with", spare))
    fresh_lab.sleep(300.0)  # Without the hold, Kubernetes would restart every member in this time.
    assert fresh_lab.view().workload(CENTRAL).is_held
    assert members < list_ready_pods(fresh_lab)

    result = operator.type("resume")
    assert result.code == ExitCode.OK, result.err
    assert_ended(fresh_lab, plan, client.history())
    assert fresh_lab.view().workload(CENTRAL).settings.progress_deadline == 600
    history = client.stop()
    ovn_record(nb_stall=history.longest_stall(Database.NB), sb_stall=history.longest_stall(Database.SB))


KILLS = int(os.environ.get("KIND_KILLS", "3"))
"""The total number of kills, which are spread over alternating removals and additions."""
MAX_KILLS_PER_CHANGE = 4


def kill_in_random_step(run: RunningCommand, rng: random.Random) -> str | None:
    """Kill the command in a random step, and return the step's name. Return None if the command exits first."""
    target_step, late = rng.randint(1, 8), rng.choice((0.0, 0.1, 0.5, 2.0, 6.0))
    for event in run.events():
        if event["event"] == "step" and len(run.steps) == target_step:
            run.kill_within(late)
            return run.steps[-1].title
    return None


def winner(runs: list[RunningCommand]) -> RunningCommand:
    """Check that one of two concurrent commands is rejected without running a step, and return the other one."""
    while all(run.process.is_alive() for run in runs):
        time.sleep(0.05)
    ended = next(run for run in runs if not run.process.is_alive())
    other = next(run for run in runs if run is not ended)
    result = ended.end()
    if result.code == ExitCode.OK:  # The winner finished first because no work remained.
        ended, other = other, ended
        result = ended.end()
    assert result.code in (ExitCode.LOCKED, ExitCode.USAGE), result.err
    assert not ended.steps
    return other


def test_resume_finishes_run_killed_at_random_step_from_other_machine(
    fresh_lab: KindExecutor, operator: Operator, client: Client, ovn_record, ovn_seed: int
) -> None:
    """After each kill, two operators resume concurrently, and one of them must be rejected."""
    rng = random.Random(ovn_seed)
    node = fresh_lab.view().nodes[0].name
    people = [operator]
    swaps: list[dict[str, object]] = []
    left = KILLS
    try:
        for verb in cycle(("remove", "add")):
            plan = build_plan(PlanRequest("guarded", verb, node), fresh_lab.view(), fresh_lab.files)
            killed: list[str] = []
            started = time.monotonic()
            run = people[-1].begin("apply", verb, node)
            while (
                len(killed) < min(left, MAX_KILLS_PER_CHANGE) and (title := kill_in_random_step(run, rng)) is not None
            ):
                killed.append(title)
                pair = [people[-1].elsewhere(), people[-1].elsewhere()]
                people += pair
                # A run that was killed before its first change is closed.
                is_open = run_record.unfinished(connection.read_lock(fresh_lab)[1]) is not None
                command = ("resume",) if is_open else ("apply", verb, node)
                run = winner([user.begin(*command) for user in pair])
            result = run.end()
            assert result.code == ExitCode.OK, result.err
            assert_ended(fresh_lab, plan, client.history())
            swaps.append({"verb": verb, "killed": killed, "seconds": round(time.monotonic() - started)})
            print(swaps[-1], flush=True)
            left -= max(len(killed), 1)
            if left <= 0:
                break
    finally:
        for user in people[1:]:
            user.close()
        ovn_record(swaps=swaps)
    ovn_record(stall=client.stop().longest_stall(Database.NB))
