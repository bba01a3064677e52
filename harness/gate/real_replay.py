"""Replay a simulated failure on real ovsdb-server processes, and decide whether the replay confirms it."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from math import inf

from harness import executors
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.runs.recording import Recording
from harness.errors import OvnswapError, WaitTimeout
from harness.gate.locations import first_failed_step
from harness.gate.result import FailureMode
from harness.invariants.base import find_invariant_id
from harness.invariants.procedure.quorum import WorstMargin
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.rebind import translate_to_backend
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import normalize_reason
from harness.rehearsal.verdict import Verdict
from harness.tape import ScheduleSource
from harness.util.signals import Halted, StopFlag, allow_interruption

MIN_REPLAY_SECONDS = 120.0
MAX_REPLAY_SLOWDOWN = 1.5
"""The time limit of a replay on real servers, as a multiple of the duration that the simulation predicts."""


def replay_failure(failure: FailureMode, case: Case, time_scale: float, stop: Callable[[], bool]) -> FailureMode:
    """Run ``case`` on real servers, and return the simulated failure ``failure`` with the replay's result added.

    If the replay has no result, the reason is added instead. A replay that takes much longer than expected is
    stopped.
    """
    if reason := executors.unavailable_reason("ovsdb"):
        return replace(failure, replay_skip_reason=f"not run on real servers: {reason}")
    case = replace(case, spec=replace(case.spec, time_scale=time_scale)).with_schedule(ScheduleSource())
    case = replace(case, export=None)  # The built-in shell runs only in simulated time, so replay an export's steps.
    simulated = failure.simulated_recording or single_run.run_recorded(failure.shortest_run.case)[1]
    failure = replace(failure, simulated_recording=simulated)
    expected = (simulated.ended - simulated.started) * time_scale
    seconds = max(MIN_REPLAY_SECONDS, MAX_REPLAY_SLOWDOWN * expected)
    try:
        with _time_limit(stop, seconds), allow_interruption():
            real, recording = single_run.run_recorded(translate_to_backend(case, "ovsdb"), "ovsdb")
    except Halted:
        if stop():
            return replace(failure, replay_skip_reason="not run on real servers: interrupted")
        return replace(
            failure, replay_skip_reason=f"on real servers: inconclusive: the replay timed out after {seconds:.0f} s"
        )
    except (OvnswapError, WaitTimeout, OSError) as error:
        return replace(failure, replay_skip_reason=f"not run on real servers: {error}")
    return replace(
        failure, real_server_run=real, recording=recording, replay_mismatch=find_mismatch(failure, real, recording)
    )


@contextmanager
def _time_limit(stop: Callable[[], bool], seconds: float) -> Iterator[None]:
    # The deadline relies on a SIGALRM handler, which is installed only if `stop` is the command line's StopFlag.
    if not isinstance(stop, StopFlag):
        yield
        return
    previous = stop.deadline
    stop.set_deadline(min(previous or inf, time.monotonic() + seconds))
    try:
        yield
    finally:
        stop.set_deadline(previous)


def find_mismatch(failure: FailureMode, real: RunSummary, recording: Recording) -> str:
    """Return why the replay ``real`` does not confirm the simulated failure ``failure``, or "" if it does.

    The replay must fail the same check, because real servers also fail for unrelated reasons, such as timeouts on an
    overloaded machine.
    """
    if real.verdict in (Verdict.DONE, Verdict.VOID):
        return "the failure did not occur"
    stopped_at = first_failed_step(recording)
    if failure.verdict is not Verdict.UNSAFE and failure.shortest_run.case.request.procedure != ProcedureName.SCRIPT:
        # A timeout at any step gives the same "incomplete" result, so also require that the same step failed.
        simulated = first_failed_step(
            failure.simulated_recording or single_run.run_recorded(failure.shortest_run.case)[1]
        )
        simulated_step, real_step = (f"step {step.number}" if step else "no step" for step in (simulated, stopped_at))
        if simulated_step != real_step:
            return f"{real_step} failed, but {simulated_step} failed in the simulator"
        if failure.verdict is real.verdict is Verdict.REFUSED:
            return ""
    expected, actual = _failed_properties(failure.shortest_run), _failed_properties(real)
    if real.has_failed and expected[0] in actual:
        return ""
    where = f", and the run stopped at step {stopped_at.number}" if stopped_at else ""
    return f"a different check failed ({actual[0]} instead of {expected[0]}){where}"


def _failed_properties(run: RunSummary) -> list[str]:
    """Return the names of the checks that ``run`` failed, starting with the one that is reported as its failure.

    A name is the ID of a violated property, such as P1. For any other problem, it is the generalized message.
    """
    properties = []
    for problem in run.problems:
        properties.append(find_invariant_id(problem) or normalize_reason(str(problem), run.case.spec.node_names()))
    if run.case.request.procedure == ProcedureName.SCRIPT and run.verdict is Verdict.UNSAFE and run.lowest < 0:
        # The replay runs the parsed steps at another pace, so a different rule may be the first to report the loss.
        properties.insert(0, WorstMargin.id)
    return properties or [run.verdict.value]
