"""Select the worst problem of a failed run, and assemble its explanation.

ovnswap's own frames are removed from the traceback of an error that the explanation already describes.
"""

from collections.abc import Sequence
from dataclasses import replace
from itertools import takewhile
from math import inf
from types import TracebackType

from harness.cluster import Database
from harness.cluster.addresses import split_list
from harness.cluster.client_history import WRITE_INTERVAL, History
from harness.cluster.runs.events import Event
from harness.cluster.runs.explanation import Explanation
from harness.cluster.runs.lab_state import CheckerActionKind
from harness.cluster.runs.quorum import QuorumSample
from harness.errors import OvnswapError, Refused, WaitTimeout
from harness.invariants import Violation, rate_damage
from harness.invariants.base import Damage, Reason, SetBy, find_invariant_id, find_setter
from harness.invariants.liveness import WriteOutage
from harness.invariants.procedure.end_state import SameMembers
from harness.invariants.procedure.kicks import KickConfirmed
from harness.invariants.procedure.quorum import QuorumMargin, WorstMargin
from harness.procedures.custom.own_steps import StepsNotRun
from harness.procedures.steps import ClearFiles, ConfirmEnd
from harness.procedures.steps.command import CommandFailed
from harness.runner.explain import remedies
from harness.runner.explain.causes import REPORTING_DELAY, Cause, CauseFinder
from harness.runner.explain.known_issues import find_known_issues
from harness.runner.explain.remedies import Remedy
from harness.runner.explain.trace import Change, RunTrace, Stop, select_stall
from harness.runner.session import Observer
from harness.util.durations import format_clock, format_positive_seconds

MAX_EVENTS = 7
"""The maximum number of events in an explanation. The latest ones are kept."""
RECENT_CHANGES = 3
"""The number of changes that are listed if the cause of a problem is unknown."""
PREDICTION_SECONDS = 30.0
"""The seconds on the executor's clock within which a quorum loss counts as the one that property P1 predicted."""

_TEMPORARY_CHANGES = ("pause", "patch_rollout")
"""The executor methods whose changes are correct in themselves, but must be undone before the plan ends."""


def _find_recovery(loss: QuorumSample, samples: Sequence[QuorumSample]) -> float | None:
    """Return the time at which the database had quorum again after ``loss``, which is one of ``samples``."""
    later = (sample for sample in samples[samples.index(loss) :] if sample.database is loss.database)
    return next((sample.at for sample in later if sample.margin >= 0), None)


class FailureExplainer:
    """The explainer of the run that ``observer`` has traced. It does not query the cluster or advance its clock.

    If ``names_step_classes`` is true, a fix also names the step classes that a Python procedure can use.
    """

    def __init__(self, observer: Observer, *, names_step_classes: bool) -> None:
        assert observer.trace is not None, "the run must have been traced"
        self._trace: RunTrace = observer.trace
        self._samples = observer.monitor.get_property(WorstMargin).samples
        self._meter = observer.monitor.get_property(WorstMargin).meter
        self._causes = CauseFinder(observer.lab, self._trace, self._samples, observer.last)
        self._ended = max(observer.monitor.context.at or 0.0, observer.last.at if observer.last is not None else 0.0)
        self._departing = observer.monitor.context.leaves
        self._joining = observer.monitor.context.comes
        self._names_step_classes = names_step_classes
        self._checker_actions = [action for action in observer.lab.list_events() if action.at >= self._trace.started]
        self._known_issues = find_known_issues(observer)

    def explain(self, violations: Sequence[Violation], end_problems: Sequence[Reason]) -> Explanation:
        """Explain the worst of ``violations``, or else the step that did not finish, or else the first end problem.

        ``violations`` occurred during the run, and ``end_problems`` describe what is wrong after it.
        """
        if violations:
            return self._explain_worst(sorted(violations, key=lambda violation: violation.at or 0.0), end_problems)
        if self._trace.stops and not self._trace.has_finished:
            return self._explain_stop(self._trace.stops[0])
        return self._explain_end_state(end_problems[0])

    def explain_first_quorum_loss(self) -> Explanation:
        """Explain the first quorum loss, even if it is exempt. The run must have had one."""
        samples = [sample for sample in self._meter.samples if sample.is_observed]
        loss = next(sample for sample in samples if sample.margin < 0)
        if not loss.partitioned:
            return self._explain_quorum_loss(loss)
        events = *self._causes.list_faults(loss.at), *self._causes.list_recent_changes(loss.at, 2)
        problem = self._describe_quorum_loss(loss, _find_recovery(loss, samples))
        return self._assemble(problem, Cause(events=events), loss.at)

    def explain_stall(self, history: History, outage: WriteOutage | None = None) -> Explanation:
        """Explain ``outage``, or else the longest write stall in ``history``."""
        stall = select_stall(history, outage)
        cause = self._causes.explain_stall(stall)
        started = [step for at, step in self._trace.steps if at <= stall.start + WRITE_INTERVAL]
        during = f", after the start of step {started[-1].number} ({started[-1].step.title})" if started else ""
        explanation = self._assemble(f"{stall}{during}", cause, stall.end)
        return replace(explanation, fix=explanation.fix or remedies.RAISE_STALL_LIMIT.text)

    def list_faults(self) -> list[Event]:
        """Return the faults that were injected during the run."""
        return self._causes.list_faults(self._ended)

    def _explain_worst(self, violations: Sequence[Violation], end_problems: Sequence[Reason]) -> Explanation:
        """Explain the worst damage. ``violations`` must be in chronological order."""
        first = violations[0]
        if rate_damage(first) is Damage.DATA:
            return self._explain_violation(first)
        # A quorum loss that follows the loss of data cannot explain it.
        preceding = list(takewhile(lambda found: rate_damage(found) is not Damage.DATA, violations))
        lost_at = min((found.at or 0.0 for found in violations[len(preceding) :]), default=inf)
        loss = next((found for found in preceding if rate_damage(found) is Damage.QUORUM), None)
        explanation = self._explain_violation(loss or first, until=lost_at)
        if loss is not None and loss is not first:
            earlier = Event(first.at or 0.0, f"{first.text.removeprefix('operator: ')} ({first.invariant})")
            explanation = replace(explanation, events=select_events([earlier, *explanation.events]))
        # Lost data has no cause of its own, so it keeps that of the violation which preceded it.
        problems = (*violations, *end_problems)
        if lost := next((problem for problem in problems if rate_damage(problem) is Damage.DATA), None):
            explanation = replace(explanation, problem=f"{lost}; before that, {explanation.problem}")
        return explanation

    def _explain_violation(self, violation: Violation, until: float = inf) -> Explanation:
        """Explain ``violation``, or the resulting quorum loss if that started by the time ``until``."""
        at = violation.at or 0.0
        if violation.invariant in (QuorumMargin.id, WorstMargin.id):
            for sample in self._samples:
                is_same = sample.database is violation.database and at <= sample.at <= at + PREDICTION_SECONDS
                if is_same and sample.margin < 0 and sample.at <= until:
                    # A later outage may be due to a fault, so prefer it only in a run without one.
                    lasting = self._find_lasting_loss(sample)
                    return self._explain_quorum_loss(sample if self.list_faults() or lasting.at > until else lasting)
        change = next((change for change in self._trace.changes if violation in change.violations), None)
        remedy = remedies.BY_PROPERTY.get(violation.invariant)
        if change is None:
            events = (*self._causes.list_faults(at), *self._causes.list_recent_changes(at, RECENT_CHANGES))
            cause = Cause(events=events, remedy=remedy)
        elif violation.invariant == QuorumMargin.id and violation.database is not None:
            cause = self._causes.explain_unsafe_change(change, violation.database)
        else:
            earlier = self._trace.changes[: self._trace.changes.index(change)]
            kicks = [
                kick for kick in earlier if kick.action.what == "kick" and kick.action.database is violation.database
            ]
            related = kicks[-1:] if violation.invariant == KickConfirmed.id else []
            cause = Cause(change, events=tuple(map(self._causes.describe, [*related, change])), remedy=remedy)
        problem = f"{violation.text.removeprefix('operator: ')} (at {format_clock(at)}, {violation.invariant})"
        return self._add_stops(self._assemble(problem, cause, at), since=at)

    def _find_lasting_loss(self, first: QuorumSample) -> QuorumSample:
        """Return the quorum loss that never ended, if there is one. Otherwise, return ``first``."""
        lasting = None
        for sample in self._samples[self._samples.index(first) :]:
            if sample.database is first.database:
                lasting = (lasting or sample) if sample.margin < 0 else None
        return lasting or first

    def _describe_quorum_loss(self, loss: QuorumSample, recovered_at: float | None) -> str:
        counts = f"{len(loss.running)} of {len(loss.members)} voters running"
        if loss.partitioned:
            counts += f", {len(loss.partitioned)} of them partitioned"
        return f"{describe_quorum_loss(loss.database, loss.at, recovered_at, self._ended)} ({counts})"

    def _explain_quorum_loss(self, loss: QuorumSample) -> Explanation:
        recovered_at = _find_recovery(loss, self._samples)
        problem = self._describe_quorum_loss(loss, recovered_at)
        cause = self._causes.explain_quorum_loss(loss)
        if recovered_at is None:
            cause = self._causes.add_misplaced_pod(cause, loss, self._ended)
        return self._add_stops(self._assemble(problem, cause, loss.at, loss=loss), since=loss.at)

    def _explain_stop(self, stop: Stop) -> Explanation:
        if isinstance(last_error := self._trace.stops[-1].error, StepsNotRun):
            return Explanation(f"{last_error.seen} ({last_error.why})", fix=last_error.todo)
        if isinstance(last_error, CommandFailed):  # The state of the cluster does not explain it.
            return self._add_stops(self._assemble("", Cause(), stop.at), since=stop.at)
        if stop.step is None:
            problem = f"the plan was refused before its first step: {stop.error.seen}"
            return Explanation(problem, fix=stop.error.todo)
        cause = self._causes.explain_down_member(stop.at, self._departing)
        if cause is None and stop.error.unlabeled_member:
            cause = self._causes.explain_lost_label(stop.error.unlabeled_member, stop.at)
        if cause is None and stop.view is not None:
            cause = self._causes.explain_pending_pod(stop.view)
        if cause is None:
            events = self._causes.list_recent_changes(stop.at, RECENT_CHANGES)
            cause = Cause(events=tuple(events))
        faults = self._causes.list_faults(stop.at)
        if faults:
            cause = replace(cause, events=(*faults, *cause.events), remedy=self._find_rerun_remedy())
        return self._add_stops(self._assemble("", cause, stop.at), since=stop.at)

    def _find_rerun_remedy(self) -> Remedy | None:
        """Return a fix that suggests a takeover, if the last attempt stopped in a state that a takeover resolves."""
        stop = self._trace.stops[-1]
        failed = self._causes.find_failed_members(stop)
        # The guarded procedure also stops while a remaining member is down.
        if not self._trace.lacks_takeover or failed - {self._departing}:
            return None
        last = stop.step
        if last is None and isinstance(stop.error, Refused):  # Preflight checks also apply after a takeover.
            return None
        is_clearing = last is not None and isinstance(last.step, ClearFiles) and last.step.address == self._joining
        if is_clearing and any(self._joining in sample.members for sample in self._samples):
            return remedies.KEEP_NEW_FILES
        # A step that no attempt has passed may also fail without a fault.
        fails_only_in_rerun = last is None or self._trace.has_passed_earlier(last)
        is_partially_applied = bool(self._causes.list_recent_changes(stop.at, 1))
        if self._departing in failed or (is_partially_applied and fails_only_in_rerun):
            return remedies.RESUME_AFTER_FAULT
        return None

    def _explain_end_state(self, problem: Reason) -> Explanation:
        faults = self._causes.list_faults(self._ended)
        setter = find_setter(problem)
        cause = self._causes.explain_down_member(self._ended, self._departing)
        if cause is None and setter is not None:
            cause = self._explain_leftover(setter)
        if cause is None:
            events = self._causes.list_recent_changes(self._ended, RECENT_CHANGES)
            invariant = find_invariant_id(problem) or ""
            has_confirmed = any(isinstance(started.step, ConfirmEnd) for _, started in self._trace.steps)
            remedy = None if invariant == SameMembers.id and has_confirmed else remedies.BY_PROPERTY.get(invariant)
            cause = Cause(events=tuple(events), remedy=remedy)
        prefix = "the plan finished, but left a problem" if self._trace.has_finished else "the run left a problem"
        return self._assemble(f"{prefix}: {problem}", replace(cause, events=(*faults, *cause.events)), self._ended)

    def _explain_leftover(self, setter: SetBy) -> Cause:
        """Return the last change to the part of the end state that is wrong, or else the step that is missing."""
        change = self._causes.find_last_change(
            self._ended, lambda action: action.what == setter.method and setter.target in action.arguments
        )
        events = (self._causes.describe(change),) if change is not None else ()
        remedy = remedies.FOR_END_STATE[setter.method]
        if change is None or (change.action.is_own and setter.method in _TEMPORARY_CHANGES):
            return Cause(
                omission=remedies.OMISSIONS[setter.method].format(target=setter.target), events=events, remedy=remedy
            )
        return Cause(change, events=events, remedy=remedy)

    def _add_lab_events(self, cause: Cause, until: float) -> Cause:
        """Add the actions of Kube-OVN's containers that preceded a problem at the time ``until``."""
        actions = [action for action in self._checker_actions if action.at <= until + REPORTING_DELAY]
        events = [action.event for action in actions]
        deletion = next((action.event for action in actions if action.kind is CheckerActionKind.DELETE_DATABASE), None)
        if deletion is None:
            return replace(cause, events=(*cause.events, *events))
        # Later events only follow from the deleted database, so they must not displace it.
        cause = replace(cause, events=(*select_events([*cause.events, *events])[2 - MAX_EVENTS :], deletion))
        kick = self._causes.find_last_change(deletion.at, lambda act: act.what == "kick")
        if kick is None:
            return cause
        return Cause(kick, events=(self._causes.describe(kick), *cause.events), remedy=remedies.UPDATE_LIST_BEFORE_KICK)

    def _assemble(self, problem: str, cause: Cause, until: float, *, loss: QuorumSample | None = None) -> Explanation:
        cause = self._add_lab_events(cause, until)
        step = cause.change.step if cause.change is not None else None
        other_cause = ""
        if cause.fault:
            other_cause = f"an injected fault: {cause.fault}"
        elif cause.omission:
            other_cause = f"an omission: {cause.omission}"
        elif cause.change is not None and step is None:
            other_cause = cause.change.action.actor
        fix = ""
        # The procedure's author cannot correct another actor's change.
        is_foreign = cause.change is not None and not cause.change.action.is_own
        if cause.remedy is not None and not is_foreign:
            remedy = self._adapt_to_joining_node(cause.remedy, cause.change) if self._joining else cause.remedy
            fix = remedy.format_for_python() if self._names_step_classes else remedy.text
        known_issue = self._known_issues.describe(loss)
        reference = step.reference if step is not None else None
        return Explanation(
            problem, reference, other_cause, select_events(cause.events), fix=fix, known_issue=known_issue
        )

    def _adapt_to_joining_node(self, remedy: Remedy, change: Change | None) -> Remedy:
        """Return the fix for a procedure that adds a node. ``remedy`` is the general fix for ``change``."""
        if change is not None and change.step is not None and change.step.attempt and self._trace.lacks_takeover:
            remedy = self._adapt_to_rerun(remedy, change)
        return remedy if self._departing else remedies.FOR_ADDITION.get(remedy, remedy)

    def _adapt_to_rerun(self, remedy: Remedy, change: Change) -> Remedy:
        """Return the fix for a rerun in which ``change`` treats the joining node as new, or else ``remedy``."""
        if remedy == remedies.DELETE_FILES_LAST:
            node = change.action.view.node(str(change.action.arguments[0]))
            if node is not None and node.address == self._joining:
                return remedies.KEEP_NEW_FILES
        if remedy == remedies.FOR_END_STATE["set_env"]:
            addresses = split_list(str(change.action.arguments[-1]))
            if addresses.count(self._joining) > 1:
                return remedies.LIST_ADDRESS_ONCE
        return remedy

    def _add_stops(self, explanation: Explanation, since: float) -> Explanation:
        """Add the first step that did not finish after the time ``since``, and summarize the later attempts."""
        stops = [stop for stop in self._trace.stops if stop.at >= since]
        if self._trace.has_finished or not stops or stops[0].step is None:
            return explanation
        by_step: dict[str, list[Stop]] = {}
        for stop in stops[1:]:
            by_step.setdefault(stop.step.step.title if stop.step is not None else "", []).append(stop)
        reruns = tuple(map(_describe_reruns, by_step.values()))
        return replace(
            explanation, stopped_step=stops[0].step.reference, stop_reason=_describe_reason(stops[0]), reruns=reruns
        )


def describe_quorum_loss(database: Database, at: float, recovered_at: float | None, ended: float) -> str:
    """Describe the start and duration of a quorum loss. ``recovered_at`` is None if it lasted until ``ended``."""
    start = f"{database} lost quorum at {format_clock(at)}"
    if recovered_at is None:
        return f"{start}, and still had none {format_positive_seconds(ended - at)} later"
    return f"{start}, for {format_positive_seconds(recovered_at - at)}"


def _describe_reason(stop: Stop) -> str:
    error = stop.error
    if isinstance(error.__cause__, WaitTimeout) and stop.step is not None:
        return error.seen.replace(f" in step: {stop.step.step.title}", "", 1)  # The explanation has the title already.
    return f"{error.seen} ({error.why})" if error.why else error.seen


def _describe_reruns(stops: Sequence[Stop]) -> str:
    """Describe the attempts that stopped at the same step, with the reason of the last one."""
    subject, last = "a rerun" if len(stops) == 1 else f"{len(stops)} reruns", stops[-1]
    if last.step is None:
        return f"{subject} did not start: {last.error.seen}"
    return f"{subject} stopped at {last.step.reference}: {_describe_reason(last)}"


def select_events(events: Sequence[Event]) -> tuple[Event, ...]:
    """Return the latest of ``events`` in chronological order, without duplicates.

    Several steps can run at the same simulated time, so their numbers break ties. An event without a step stays after
    the step that precedes it in ``events``, which is its cause.
    """
    positions: dict[Event, tuple[float, int]] = {}
    number = 0
    for event in events:
        if event.step is not None:
            number = event.step.number
        positions.setdefault(event, (event.at, number))
    return tuple(sorted(positions, key=positions.__getitem__)[-MAX_EVENTS:])


def hide_own_frames(error: Exception) -> None:
    """Keep only the frames of the user's code in the traceback of ``error``.

    An unexpected error from ovnswap's own code keeps all frames, because they are needed to report the bug.
    """
    entries: list[TracebackType] = []
    entry = error.__traceback__
    while entry is not None:
        entries.append(entry)
        entry = entry.tb_next
    is_expected = isinstance(error, OvnswapError | WaitTimeout)
    if not is_expected and entries and _is_own(entries[-1]):
        return
    kept = None
    for entry in reversed(entries):
        if not _is_own(entry):
            kept = TracebackType(kept, entry.tb_frame, entry.tb_lasti, entry.tb_lineno)
    error.__traceback__ = kept
    if is_expected and isinstance(error.__cause__, WaitTimeout):  # The message of the error includes the timeout.
        error.__cause__ = None


def _is_own(entry: TracebackType) -> bool:
    package = str(entry.tb_frame.f_globals.get("__name__")).partition(".")[0]
    return package in ("harness", "fake_kube", "fake_raft", "contextlib")
