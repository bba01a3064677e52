"""The result of running a script once, and its recording for the HTML report.

The lab only records what the servers did. This module adds the script's commands, the failures and the verdict.
"""

import hashlib
import json
import math
from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby, pairwise

from harness.cluster import DATABASES, ClusterView, Database, pod_network
from harness.cluster.problems import ENDLESS_SCRIPT, FAILED_SCRIPT, NO_LEADER, UNRESPONSIVE, HealthProblem, Symptom
from harness.cluster.runs.events import Event, EventKind
from harness.cluster.runs.lab_state import CheckerAction, PodStop
from harness.cluster.runs.recording import Margin, MarkKind, RecordedAttempt, RecordedStep, Recording, TimelineEvent
from harness.emulator.helm.upgrade import Assumption
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.practice import PracticeResult
from harness.emulator.sandbox.unsupported import UnsupportedCommand
from harness.invariants import Violation, rate_damage
from harness.invariants.base import Damage, Reason, RunNote, find_violation_time
from harness.invariants.liveness import WriteOutage
from harness.procedures.steps import Step
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary, has_lasting_outage
from harness.rehearsal.tolerance import Period
from harness.rehearsal.verdict import RunFindings, Verdict, give_verdict, is_safety_violation
from harness.runbooks.execution.attribution import (
    Blame,
    RecoveryMistake,
    ScriptEvidence,
    attribute_failure,
    attribute_stall,
    describe_change,
)
from harness.runbooks.execution.observed_changes import ExecutedCommand, find_kicks
from harness.runbooks.runbook import INTERPRETER_METHOD
from harness.runner.explain.known_issues import KnownIssues
from harness.runner.explain.remedies import KICK_FROM_BOTH
from harness.runner.explain.trace import select_stall
from harness.shell.errors import MissingProgram
from harness.util.quoting import clean

INTERPRETED, SANDBOX = INTERPRETER_METHOD, "run in a sandbox"
"""The two execution methods: the built-in interpreter and the sandbox."""

MAX_QUOTED_OUTPUT = 200
"""The maximum number of characters of a script's output that a failure message quotes."""
_LINES_AFTER_ERROR = 2
_MEMBERSHIP_RULES = ("P1", "P2", "P3", "P4", "P5", "P6", "P15")
"""The properties that protect the running members of a database. They do not apply while it is rebuilt."""


@dataclass(frozen=True, slots=True)
class ScriptRun:
    """The result of running a script once on a lab.

    ``code`` is the script's exit code, or None if it was terminated. ``judged`` holds the evaluation of the cluster
    during and after the run.
    """

    code: int | None
    output: str
    changes: tuple[RecordedRequest, ...]
    """The cluster changes in order, each with the script line that first requested it, if known."""
    judged: PracticeResult
    has_injected_fault: bool
    stopped: bool
    """Whether the run was cancelled. A cancelled run has no failures."""
    first: ClusterView
    """The initial state of the cluster."""
    leaderless_databases: tuple[str, ...] = ()
    """The databases that initially had no leader, or that the script rebuilds."""
    refused: tuple[UnsupportedCommand, ...] = ()
    """The commands that the lab could not execute."""
    misled: float = math.inf
    """The time at which the lab first refused an unsupported command that mattered, or infinity.

    A command matters if it may change the cluster or if the script uses its result. From then on, the script or the
    cluster may behave differently than in production. Only failures before this time count against the script.
    """
    calls: tuple[RecordedRequest, ...] = ()
    """The distinct kubectl and ssh calls. ``last_call`` is the most recent one."""
    last_call: RecordedRequest | None = None
    made: tuple[tuple[int, Step], ...] = ()
    """The steps derived from the script's changes, as (change number, step) pairs. Empty if a fault was injected."""
    stub_calls: tuple[ExecutedCommand, ...] = field(default=(), repr=False, compare=False)
    """The calls of stubs in order, with the stub's name in ``source.what``. Empty if a fault was injected."""
    execution_method: str = INTERPRETED
    """The execution method, including the reason if the sandbox was used."""
    container_actions: tuple[CheckerAction, ...] = ()
    """Actions that containers took on their own, such as a leader checker deleting a database."""
    lines_run: frozenset[tuple[str, int]] = frozenset()
    """The (file, line) pairs in the call stacks of ``calls``. The file is "" for the script itself."""
    mistake: RecoveryMistake | None = None
    """A known mistake that the script made while restoring the databases, even if the mistake did no harm."""
    needs_lost_node: bool = False
    """Whether nb or sb has no quorum without the nodes that were lost permanently."""
    periods: tuple[Period, ...] = ()
    """The fault tolerance over time, from the first change until the script ended."""
    pod_stops: tuple[PodStop, ...] = ()
    """The deletions and restarts of ovn-central pods, with Kubernetes' reasons."""
    unknown_objects: tuple[str, ...] = ()
    """The API server's error for each object that the script requested, but that the lab never had."""
    stopped_nodes: tuple[str, ...] = ()
    """The nodes whose member the script stopped with a pod deletion, a drain or a reboot, in order."""
    has_failed_call: bool = False
    """Whether an injected fault made one of the script's calls fail."""
    missing_programs: tuple[MissingProgram, ...] = ()
    """The programs that the script called, but that the lab could not run."""
    has_stopped_machine: bool = False
    """Whether one of the script's commands rebooted or powered off a node, or scheduled that."""
    evidence: ScriptEvidence | None = field(default=None, repr=False, compare=False)
    """The events from which a failure is attributed. It is large, so a healthy run with a fault does not keep it."""
    output_before_damage: str | None = None
    """The output up to the last change before a safety violation. None if there was no violation, or with a fault."""
    failed_command: RecordedRequest | None = None
    """The command or check that made the script exit with an error. Only the interpreter knows it."""
    known_issues: KnownIssues = field(default_factory=KnownIssues, repr=False, compare=False)
    """The documented upstream bugs and limits that the run's events match, even if the run passed."""
    selected_failure: Reason | None = None
    """The failure that :attr:`blame` must explain, or None for the main one."""
    harmful_upgrade: RecordedRequest | None = None
    """A Helm upgrade whose effect is not simulated, but is known to cost quorum. Its ``what`` describes the harm."""
    helm_assumptions: tuple[Assumption, ...] = ()
    """The assumptions under which the lab simulated the script's Helm upgrades."""
    final_node_ips: tuple[str, ...] = ()
    commands: tuple[ExecutedCommand, ...] = field(default=(), repr=False, compare=False)
    """All cluster commands and sleeps in order, including repetitions. Empty if a fault was injected."""
    unmatched_hosts: tuple[str, ...] = ()
    """The host patterns of the Ansible plays that were skipped because they match no host."""
    overlapping_shutdowns: tuple[str, ...] = ()
    """The members that had a pending shutdown at the same time as another member."""
    has_initial_fault: bool = False
    """Whether a node was already down or faulty when the script started."""
    is_cut_short: bool = False
    """Whether the script was terminated after a chosen change, so that it had no chance to clean up."""
    repaired_at: float | None = None
    """The time at which the lab undid a permanent fault, for example by powering on a lost node."""

    @property
    def has_changed_members(self) -> bool:
        return set(self.first.node_ips) != set(self.final_node_ips)

    @property
    def skipped_commands(self) -> tuple[UnsupportedCommand, ...]:
        """The commands in ``refused`` that may change the cluster, or whose result the script may use."""
        return tuple(command for command in self.refused if command.changes or command.decides)

    @property
    def known_issue(self) -> str:
        """The description of the documented bug or limit that matches the run's failure, or ""."""
        if not self.has_harmed_cluster and self.outage is None:
            return ""
        blame = self.blame
        return self.known_issues.describe(blame.loss if blame is not None else None)

    @property
    def failures(self) -> tuple[str, ...]:
        """The :attr:`problems`, formatted for reports."""
        return tuple(map(str, self.problems))

    @property
    def problems(self) -> tuple[Reason, ...]:
        """The failures of the run: the cause if it is known, and then the symptoms, with the most severe first."""
        if self._cause:
            return RunNote(self._cause.description), *self._symptoms
        # Report the harm before the exit or hang that it caused. After a fault, the order identifies the failure.
        if not self.has_injected_fault and (blame := self._attribute_harm()):
            return tuple(sorted(self._symptoms, key=lambda symptom: symptom != blame.failure))
        return self._symptoms

    @property
    def _cause(self) -> RecoveryMistake | None:
        """The recovery mistake that explains the failures. None unless the cluster was harmed in a fault-free run."""
        if self.mistake is None or self.has_injected_fault:
            return None
        return None if all(map(_is_script_failure, self._symptoms)) else self.mistake

    @property
    def _symptoms(self) -> tuple[Reason, ...]:
        return give_verdict(self._findings)[1]

    @property
    def _findings(self) -> RunFindings:
        if self.stopped:
            return RunFindings()
        if self.harmful_upgrade is not None:
            return RunFindings(unsafe=(RunNote(self.harmful_upgrade.what, Symptom("harmful upgrade")),))
        end = self.judged.end
        violations = [problem for problem in end.violations if not self._is_part_of_recovery(problem)]
        if self.misled < math.inf:
            earlier = [problem for problem in violations if find_violation_time(problem) <= self.misled]
            unsafe = [problem for problem in earlier if is_safety_violation(problem)]
            return RunFindings(unsafe=(*end.lost, *unsafe) if unsafe else ())
        problems: list[Reason] = [*end.lost, *violations]
        if self._has_refused and not any(map(is_safety_violation, violations)):
            # The health problems are the reason for the refusal, and not its result.
            return RunFindings.from_problems(end.lost, stop=(self._describe_exit(),))
        problems += (problem for problem in end.problems if not self._is_left_by_stop(problem))
        if not problems and self._must_leave_service:
            problems += end.unserved
        if self.code is None and (problems or not self.has_injected_fault):
            # A script that waits forever for a failed node has not failed, unless the cluster has other problems.
            endless = RunNote("the script does not finish", ENDLESS_SCRIPT)
            is_healthy = not end.problems  # Otherwise, the script probably waits for the member that is down.
            return RunFindings.from_problems([endless, *problems] if is_healthy else [*problems, endless])
        if not self.code:
            return RunFindings.from_problems(problems)
        is_expected = self.has_injected_fault or bool(self.refused)
        return RunFindings.from_problems(problems, stop=() if is_expected else (self._describe_exit(),))

    @property
    def _has_refused(self) -> bool:
        """Whether the script exited with an error instead of changing a cluster that was faulty from the start."""
        has_other_cause = self.has_injected_fault or bool(self.refused)
        return self.has_initial_fault and bool(self.code) and not self.changes and not has_other_cause

    @property
    def _must_leave_service(self) -> bool:
        """Whether new pods must get a network after the script, even if it gave up. A recovery starts without one."""
        return bool(self.changes) and not (self.is_cut_short or self.leaderless_databases)

    def _is_part_of_recovery(self, violation: Violation) -> bool:
        """Return whether ``violation`` only reports that a recovery replaced the servers, which it does on purpose."""
        if violation.at is None or violation.invariant not in _MEMBERSHIP_RULES:
            return False
        return str(violation.database) in self.leaderless_databases

    def _is_left_by_stop(self, problem: HealthProblem) -> bool:
        """Return whether the script may leave the health problem ``problem`` when it exits or waits after a fault.

        The operator can resume from a rebuilt database without a leader, or from a member whose removal has begun.
        After a failed call, the operator can repeat that call if both databases still have a leader.
        """
        if not self.has_injected_fault or self.code == 0:
            return False
        if self.has_failed_call and all(self.judged.end.leaders.values()):
            return True
        if problem.symptom == NO_LEADER:
            return str(problem.database) in self.leaderless_databases
        kicks = (kick for change in self.changes for kick in find_kicks(change, self.first))
        return any(problem.symptom == Symptom.on(UNRESPONSIVE, kick.address) for kick in kicks)

    def _describe_exit(self) -> RunNote:
        text = f"the script exits with code {self.code}"
        if self._has_refused:
            text += " and leaves the faulty cluster unchanged"
        elif not self.has_initial_fault:
            text += " although no fault was injected"
        if self.failed_command is not None:
            text += f"; it fails at {describe_change(self.failed_command)[:MAX_QUOTED_OUTPUT]}"
        elif self.last_call is not None:
            text += f"; it fails at or after {describe_change(self.last_call)[:MAX_QUOTED_OUTPUT]}"
        if error := self.last_error:
            text += f"; its last error is: {error[:MAX_QUOTED_OUTPUT]}"
        elif lines := self.output.strip().splitlines():
            text += f"; its last output is: {lines[-1].strip()[:MAX_QUOTED_OUTPUT]}"
        return RunNote(text, FAILED_SCRIPT)

    @property
    def last_error(self) -> str:
        """The error of kubectl or Helm among the last lines of output, or "". Usage or cleanup output may follow it.

        An earlier error may have been handled, unless the script changed nothing.
        """
        lines = [line.strip() for line in self.output.splitlines() if line.strip()]
        recent = lines[-_LINES_AFTER_ERROR - 1 :] if self.changes else lines
        return next((line for line in reversed(recent) if line.lower().startswith("error")), "")

    @property
    def has_given_up(self) -> bool:
        """Whether the script's own exit with an error is the main failure, because it had done no damage before."""
        return bool(self.code and self.problems) and _is_script_failure(self.problems[0])

    @property
    def has_harmed_cluster(self) -> bool:
        """Whether the cluster was harmed, as opposed to only the script failing."""
        return not all(map(_is_script_failure, self.problems))

    @property
    def outage(self) -> WriteOutage | None:
        """The excessive write stall of a run that otherwise passed, if there is one."""
        outages = self.judged.end.outages
        return outages[0] if outages and not self.problems else None

    @property
    def event_log(self) -> tuple[Event, ...]:
        """The event log of the script's changes and the cluster's events."""
        # One command can send several requests, for example when it deletes the pods that match a label.
        events = [Event(next(requests).at, text) for text, requests in groupby(self.changes, describe_change)]
        events += [action.event for action in self.container_actions]
        events += [
            Event(mark.at, mark.description) for mark in self.judged.recording.marks if mark.kind is MarkKind.FAULT
        ]
        for database, margins in self.judged.recording.margins.items():
            for before, margin in pairwise(margins):
                lost = margin.tolerated_failures in NO_QUORUM_MARGINS
                if lost != (before.tolerated_failures in NO_QUORUM_MARGINS):
                    text = f"{database}: {'quorum lost' if lost else 'quorum regained'}"
                    events.append(Event(margin.at, text, EventKind.NO_QUORUM if lost else EventKind.OTHER))
        if self.outage is not None:
            events.append(Event(self.outage.start, self.outage.violation.text, EventKind.STALL))
        return tuple(sorted(events, key=lambda event: (event.at, event.text)))

    @property
    def has_lost_quorum(self) -> bool:
        """Whether a database lost quorum, and the script is to blame."""
        is_blamed = any(rate_damage(violation) is Damage.QUORUM for violation in self._findings.unsafe)
        return is_blamed and min(self.judged.lowest_tolerance.values(), default=0) < 0

    @property
    def waiting_line(self) -> int:
        """The line at which the script was waiting when it was terminated, or 0 if it exited or the line is unknown."""
        return self.last_call.line if self.code is None and self.last_call is not None else 0

    @property
    def blame(self) -> Blame | None:
        """The attribution of the first failure or of the stall, or None if the script did no harm."""
        if self._cause is not None:  # The description of a recovery mistake includes its fix.
            return Blame(RunNote(self._cause.description), self.changes[self._cause.change - 1])
        if self.evidence is not None and self.outage is not None:
            stall = select_stall(self.judged.history, self.outage)
            return attribute_stall(self.evidence, self.outage.violation, stall)
        return self._attribute_harm()

    def _attribute_harm(self) -> Blame | None:
        if self.harmful_upgrade is not None and self._symptoms:
            return Blame(self._symptoms[0], self.harmful_upgrade)
        symptoms = (self.selected_failure,) if self.selected_failure else self._symptoms
        harm = [symptom for symptom in symptoms if not _is_script_failure(symptom)]
        if self.evidence is None or not harm:
            return None
        blame = attribute_failure(self.evidence, harm, has_finished=self.code == 0)
        # A correct procedure is also between its two kicks for a moment, and this script might have sent the second.
        has_exited_between_kicks = bool(self.code) and blame is not None and blame.remedy == KICK_FROM_BOTH
        if has_exited_between_kicks and not self.has_injected_fault and not self._findings.unsafe:
            return None
        return blame

    @property
    def suspect_change(self) -> RecordedRequest | None:
        """The change that did the harm, or the command that failed if only the script itself failed."""
        if (blame := self.blame) is not None:
            return blame.request
        if self.failed_command is not None:
            return self.failed_command
        if self.code != 0 and self.last_call is not None and self.last_call.line:
            return self.last_call
        return next((change for change in reversed(self.changes) if change.line), None)

    @property
    def line(self) -> int:
        """The line of :attr:`suspect_change`, or 0 if it is unknown."""
        return self.suspect_change.line if self.suspect_change is not None else 0

    @property
    def verdict(self) -> tuple[Verdict, tuple[str, ...]]:
        """The verdict and its reasons, which are empty if the run passed. Unlike :attr:`failures`, a stall counts."""
        verdict, problems = self._give_verdict()
        return verdict, tuple(map(str, problems))

    def _give_verdict(self) -> tuple[Verdict, tuple[Reason, ...]]:
        if self.outage is None:
            return give_verdict(self._findings)[0], self.problems
        return give_verdict(RunFindings(leftovers=(self.outage.violation,)))

    def describe_skipped_command(self, name: str = "") -> str:
        """Return the location and text of the first of :attr:`skipped_commands` of the script ``name``, or ""."""
        if not self.skipped_commands:
            return ""
        command = self.skipped_commands[0]
        file, line = command.file or name, command.line or "?"
        return f"{file}:{line}: {command.what}" if file else f"line {line}: {command.what}"

    def summary(self, case: Case) -> RunSummary:
        """Convert the run to the summary format of a procedure rehearsal. A stall above the limit makes it stuck."""
        history, recording = self.judged.history, self.judged.recording
        lowest = min(self.judged.lowest_tolerance.values(), default=0)
        end = self.judged.end
        verdict, problems = self._give_verdict()
        stalls = (history.longest_stall(Database.NB), history.longest_stall(Database.SB))
        logged = [(event.at, event.text) for event in self.event_log]
        has_lost_quorum = self.needs_lost_node or not all(end.leaders.values())
        needed_repair = self.repaired_at is not None and has_lasting_outage(history, self.repaired_at)
        return RunSummary(
            case=case,
            verdict=verdict,
            problems=problems,
            ends=(str(self.code),),
            stalls=stalls,
            northd_backoff=max(stalls) - max(map(history.without_backoff().longest_stall, DATABASES)),
            recovers=bool(self.leaderless_databases),
            at_zero=_seconds_at_tolerance(recording, (0,)),
            without=_seconds_at_tolerance(recording, NO_QUORUM_MARGINS),
            lowest=lowest,
            story=self.event_log,
            digest=hashlib.sha256(json.dumps([case.identity, logged]).encode()).hexdigest()[:16],
            cpu=0.0,
            skipped_command=self.describe_skipped_command(),
            switch_restarts=self.judged.switch_restarts,
            ends_without_quorum=has_lost_quorum,
            new_pod_wait=pod_network.find_longest_wait(history, self.repaired_at),
            ends_without_service=has_lost_quorum or needed_repair or bool(end.unserved and not self.is_cut_short),
        )


NO_QUORUM_MARGINS = (None, *range(-9, 0))
"""The fault tolerance values that mean no quorum. None means that no server responds."""


def _is_script_failure(problem: Reason) -> bool:
    """Return whether the script failed or did not terminate, which alone does not make the cluster unhealthy."""
    return problem.symptom in (FAILED_SCRIPT, ENDLESS_SCRIPT)


def _seconds_at_tolerance(recording: Recording, tolerances: Container[int | None]) -> float:
    """Return the simulated seconds for which a database's fault tolerance was one of the values in ``tolerances``.

    The time is summed for each database, and the larger sum is returned.
    """

    def total_seconds(margins: Sequence[Margin]) -> float:
        ends = [*(margin.at for margin in margins[1:]), recording.ended]
        return sum(
            end - margin.at
            for margin, end in zip(margins, ends, strict=True)
            if margin.tolerated_failures in tolerances
        )

    return max(map(total_seconds, recording.margins.values()), default=0.0)


def build_recording(script_run: ScriptRun, summary: RunSummary, cause: RecordedRequest | None = None) -> Recording:
    """Return the timeline of the script run ``script_run`` for the HTML report.

    The verdict and reasons come from ``summary``, so that the chart agrees with the report's heading. The step that
    contains the request ``cause`` is marked as harmful.
    """
    recording, steps = script_run.judged.recording, tuple(_recorded_steps(script_run, cause))
    marks = [
        *recording.marks,
        *(TimelineEvent(step.started, MarkKind.RUN, step.title) for step in steps),
        *(TimelineEvent(action.at, MarkKind.RAFT, action.description) for action in script_run.container_actions),
        *_quorum_marks(script_run, counts_as_failure=summary.has_failed),
        *([TimelineEvent(outage.start, MarkKind.BAD, outage.violation.text)] if (outage := script_run.outage) else []),
    ]
    ending = "it did not finish" if script_run.code is None else f"exit code {script_run.code}"
    return replace(
        recording,
        verdict=summary.outcome,
        reasons=summary.reasons,
        attempts=(RecordedAttempt(steps, len(steps), ending),),
        marks=tuple(sorted(marks, key=lambda mark: mark.at)),
    )


def _recorded_steps(result: ScriptRun, cause: RecordedRequest | None) -> Iterator[RecordedStep]:
    """Yield one step for each command that changed the cluster. A step lasts until the next one starts."""
    # One command can send several requests, for example when it deletes the pods that match a label.
    commands = [list(requests) for _, requests in groupby(result.changes, describe_change)]
    ends = [*(requests[0].at for requests in commands[1:]), result.judged.recording.ended]
    for number, (requests, ended) in enumerate(zip(commands, ends, strict=False), start=1):
        first, outcome = requests[0], "harmful" if cause in requests else "done"
        command = clean(first.typed or first.what)
        yield RecordedStep(number, clean(describe_change(first)), (command,), first.at, max(first.at, ended), outcome)


def _quorum_marks(result: ScriptRun, *, counts_as_failure: bool) -> Iterator[TimelineEvent]:
    """Yield a mark whenever a database loses or regains quorum."""
    for database, margins in result.judged.recording.margins.items():
        is_failure = counts_as_failure and str(database) not in result.leaderless_databases
        for before, after in pairwise(margins):
            had_quorum, has_quorum = (
                before.tolerated_failures not in NO_QUORUM_MARGINS,
                after.tolerated_failures not in NO_QUORUM_MARGINS,
            )
            if had_quorum and not has_quorum:
                yield TimelineEvent(after.at, MarkKind.BAD if is_failure else MarkKind.RAFT, f"{database} loses quorum")
            elif has_quorum and not had_quorum:
                yield TimelineEvent(after.at, MarkKind.RAFT, f"{database} regains quorum")
