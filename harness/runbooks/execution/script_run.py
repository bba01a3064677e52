"""Run an unmodified script once on a new lab with injected faults, in the interpreter or in a sandbox."""

from __future__ import annotations

import hashlib
import json
import math
import re
import shutil
import time
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import pairwise, zip_longest
from pathlib import Path
from typing import TYPE_CHECKING

from harness import executors
from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.event_tags import Event, EventKind
from harness.cluster.faults import CLEARING_FAULTS, FAULT_PROPERTIES, Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.recording import Margin, MarkKind, Recording
from harness.cluster.runs.pod_stops import CheckerAction, PodStop
from harness.cluster.runs.symptom import ENDLESS_SCRIPT, FAILED_SCRIPT, NO_LEADER, UNRESPONSIVE, HealthProblem, Symptom
from harness.cluster.spec import ClusterSpec
from harness.emulator.change_log import ChangeLog
from harness.emulator.clock import LabClock, Over, ScriptClock
from harness.emulator.helm.charts import Assumption
from harness.emulator.kube.objects import LabObjects
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.nodes.backends import prepare
from harness.emulator.nodes.containers import CallSite
from harness.emulator.practice import PracticeResult, PracticeSession
from harness.emulator.sandbox import bubblewrap
from harness.emulator.sandbox.clock import SandboxClock
from harness.emulator.sandbox.unsupported import UnsupportedCommand, assess_unsupported
from harness.emulator.state_dirs import KUBECONFIG
from harness.emulator.stubs import get_stubs
from harness.emulator.workloads import watch_image_changes
from harness.errors import BadInput, WaitTimeout
from harness.executors.ovsdb import run_directories
from harness.executors.sim.executor import SimulatedExecutor
from harness.invariants import Grade, Violation
from harness.invariants.base import (
    Damage,
    Reason,
    RunNote,
    find_violation_time,
)
from harness.invariants.damage import rate_damage
from harness.invariants.run_context import REACTION_SECONDS
from harness.invariants.write_outage import WriteOutage
from harness.procedures.steps import Step
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import OperatorFault, bridge_peer, get_fault
from harness.rehearsal.lab_setup import apply_initial_faults, transfer_initial_leadership
from harness.rehearsal.old_files import faulty_nodes
from harness.rehearsal.search.tolerance_log import Period
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import (
    RunFindings,
    Verdict,
    give_verdict,
    is_safety_violation,
)
from harness.runbooks.command_table import installs_database_file
from harness.runbooks.execution._actions import ActionReporter
from harness.runbooks.execution._attribution import Blame, attribute_failure, attribute_stall
from harness.runbooks.execution._tolerance import ScriptTolerance
from harness.runbooks.execution.command_history import ExecutedCommand, list_executed_commands
from harness.runbooks.execution.evidence import ScriptEvidence, describe_change
from harness.runbooks.execution.observed_steps import StepObserver, find_kicks
from harness.runbooks.execution.plan_executor import PLAN_CLIENT, PlanExecutor, resume_stopped_change
from harness.runbooks.execution.program import PreparedProgram
from harness.runbooks.execution.recovery_causes import RecoveryMistake, RecoveryObserver
from harness.runbooks.execution_method import INTERPRETER_METHOD
from harness.runbooks.formats.member_groups import MEMBER_GROUPS
from harness.runbooks.formats.source_file import decode_placeholders, rewrite_script_paths
from harness.runbooks.player import MAX_OUTPUT_BYTES, READING_SECONDS, RunbookInterpreter
from harness.runbooks.stub_rules import suggest_stubs
from harness.runner.evaluation import NO_STALL_LIMIT, StallLimit
from harness.runner.explain.known_issues import KnownIssues, find_known_issues
from harness.runner.explain.remedies import KICK_FROM_BOTH
from harness.runner.explain.stalls import select_stall
from harness.shell.errors import KnownHarm, MissingProgram, SkippedWorkload, Unknown, UnsupportedRequest
from harness.shell.interpreter import Endless, TooLong
from harness.tape import Tape
from harness.util import extras
from harness.util.bounded_read import read_tail

if TYPE_CHECKING:
    from harness.emulator.server.app import ApiServer

CLUSTER_AGE_SECONDS = 300.0
"""The cluster's age when the script starts, in simulated seconds. Simulating one hour takes about 0.3 s."""
MAX_SCRIPT_SECONDS = 3600.0
"""The time limit for a script, in simulated seconds."""
MAX_WALL_CLOCK_SECONDS = 900.0
"""The wall-clock limit in seconds. Only a script that never waits, or an overloaded machine, reaches it."""
DURING_DELAY_SECONDS = 2.0
"""The delay between a change and a fault that is injected "during" it, in simulated seconds."""
DETECTION_SECONDS = 60.0
"""The time allowed for Kubernetes to detect a fault, in simulated seconds. It exceeds the node grace period."""
INSTALL_COMMANDS = {
    "ansible-playbook": "python3 -m venv ansible && ansible/bin/pip install ansible kubernetes; "
    "PATH=$PATH:$PWD/ansible/bin",
    "make": "apt-get install make",
}
SHORT_RUN_SECONDS = 300.0
"""The time limit for a run that only needs to observe the first changes, in simulated seconds."""
SERVER_STOP_SECONDS = 1.0
"""The time that a change usually takes to stop a server, in simulated seconds."""
INVENTORY_GROUPS = MEMBER_GROUPS
"""The groups in the lab's Ansible inventory that contain all members."""
RECOVERY_SECONDS = 300.0
"""The time allowed for pods to become Ready after a fault ends, in simulated seconds."""
INTERPRETED, SANDBOX = INTERPRETER_METHOD, "run in a sandbox"
"""The two execution methods: the built-in interpreter and the sandbox."""
_WRITES_DATABASE_FILE = re.compile(r"""ovn[ns]b_db\.db['"]?$|\bof=\S*ovn[ns]b_db\.db\b""")
"""A command whose destination is a database file, such as rsync or dd."""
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
    """Whether one of the script's commands rebooted or powered off a node."""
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
    has_changed_members: bool = False
    """Whether NODE_IPS lists other addresses at the end than at the start."""
    commands: tuple[ExecutedCommand, ...] = field(default=(), repr=False, compare=False)
    """All cluster commands and sleeps in order, including repetitions. Empty if a fault was injected."""
    unmatched_hosts: tuple[str, ...] = ()
    """The host patterns of the Ansible plays that were skipped because they match no host."""
    overlapping_shutdowns: tuple[str, ...] = ()
    """The members that had a pending shutdown at the same time as another member."""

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
        problems += (problem for problem in end.problems if not self._is_left_by_stop(problem))
        if self.code is None and (problems or not self.has_injected_fault):
            # A script that waits forever for a failed node has not failed, unless the cluster has other problems.
            endless = RunNote("the script does not finish", ENDLESS_SCRIPT)
            is_healthy = not end.problems  # Otherwise, the script probably waits for the member that is down.
            return RunFindings.from_problems([endless, *problems] if is_healthy else [*problems, endless])
        if not self.code:
            return RunFindings.from_problems(problems)
        is_expected = self.has_injected_fault or bool(self.refused)
        return RunFindings.from_problems(problems, stop=() if is_expected else (self._describe_exit(),))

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
        text = f"the script exits with code {self.code} although no fault was injected"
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
        # One command may delete several pods, so deduplicate by message.
        change_times = {describe_change(change): change.at for change in reversed(self.changes)}
        events = [Event(at, text) for text, at in change_times.items()]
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
            ends_without_quorum=self.needs_lost_node or not all(end.leaders.values()),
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


def run_script(
    path: Path,
    spec: ClusterSpec,
    planned_faults: Sequence[PlannedFault] = (),
    seed: int | None = None,
    stopped: Callable[[], bool] = lambda: False,
    *,
    arguments: Sequence[str] = (),
    moved: bool = False,
    data: bytes = b"",
    last: int = 0,
    execution_method: str = "",
    node: str = "",
    pace: float = READING_SECONDS,
    inconsistent: str = "",
    max_stall: float | None = None,
) -> ScriptRun:
    """Run the script ``path`` with ``arguments`` until it exits or the callback ``stopped`` returns true.

    The built-in interpreter is tried first, with the sandbox as a fallback. Raise :class:`BadInput` if neither can run
    the script. If a run with a fault cannot fall back to the sandbox, the unsupported command is recorded in the
    result's ``refused`` instead.

    Args:
        planned_faults: The faults to inject. A fault's ``step`` is the 1-based number of one of the script's changes.
            Step 0 injects the fault before the script starts.
        moved: Whether a member other than the first in NODE_IPS is the leader.
        data: The content to run instead of the whole file, such as one procedure of a runbook.
        last: The number of the change after which to terminate the script, or 0. If it is set, the time limit is
            :data:`SHORT_RUN_SECONDS`.
        execution_method: The required execution method, or "" to allow both.
        node: The node that placeholders refer to. If it is set, the interpreter also skips unsupported commands that do
            not affect the cluster.
        pace: The time that a runbook's operator takes to read each output, in simulated seconds.
        inconsistent: A node whose servers report inconsistent data in their storage status.
        max_stall: The longest write stall that the user accepts, in seconds, or None for the default limit.
    """
    for fault in planned_faults:
        if get_fault(fault.fault_name).operator_fault not in (None, OperatorFault.FAILED_CALL):
            raise BadInput(
                f"{fault.fault_name} cannot be injected into a script", todo="choose a node fault or failed-call"
            )
    program, why = PreparedProgram.from_file(path, spec, arguments, data, node), "it is not a shell script"
    advice = ""
    if execution_method == SANDBOX or "\r" in program.file_contents[""]:
        why = "the sandbox was requested" if execution_method == SANDBOX else "it has Windows line endings"
    elif oversized := [
        name for name, source in program.visible_paths.items() if name not in program.file_contents and source.is_file()
    ]:
        why = f"{oversized[0]} is too large for the interpreter"
    elif program.command[0] == "bash":
        with closing(_create_cluster(spec, seed, move_leader=moved)) as cluster:
            changes, (interpreted, parts) = ChangeLog(cluster, times := ScriptClock(cluster)), program.for_interpreter()
            called_texts = {
                name: rewrite_script_paths(text, interpreted.visible_paths)
                for name, text in interpreted.file_contents.items()
                if name
            }
            player = RunbookInterpreter(
                changes,
                path.name,
                interpreted.runbook_text or interpreted.file_contents[""],
                called_texts,
                interpreted.current_node,
                page=bool(interpreted.runbook_text),
                stubs=get_stubs(),
            )
            player.pace, player.lenient = pace, bool(node)
            watch_image_changes(cluster.kube, player.containers.record_unsupported)
            if inconsistent:
                player.containers.report_inconsistent_data(inconsistent)
            practice, code, why = PracticeSession(cluster, times), None, ""
            supervisor = _RunSupervisor(
                changes, practice, planned_faults, last, stopped, operator_pause=pace if player.page else 0.0
            )
            supervisor.read_output = lambda: player.printed.decode(errors="replace")
            if program.rebuilds_databases:
                practice.stop_writes()
            times.until, times.stopped = supervisor.deadline, supervisor.is_over
            try:
                code = player.interpret(parts, arguments)
            except TooLong as long:
                raise BadInput(
                    f"{path}:{player.line}: the interpreter's size limit was exceeded",
                    why=str(long),
                    todo="store the value in a file instead of a variable",
                ) from None
            except (Over, Endless):
                pass
            except Unknown as unknown:
                why = f"line {player.line}: {_format_command(str(unknown))}"
                player.containers.record_unsupported(str(unknown), player.line)
                advice = suggest_stubs(changes.missing_programs)
            if not why or (
                (planned_faults or seed or node) and (execution_method == INTERPRETED or sandbox_unavailable_reason())
            ):
                output = player.printed.decode(errors="replace")
                result = supervisor.result(
                    interpreted,
                    player.objects,
                    127 if why else code,
                    output,
                    player.containers.unknown,
                    helm_assumptions=player.containers.helm_release.assumptions,
                    max_stall=max_stall,
                )
                result = _add_failed_command(result, player, interpreted) if code and not why else result
                return (
                    replace(
                        result,
                        execution_method=f"{INTERPRETED}, continuing past line {player.ignored_exit_line}, "
                        "where the script would exit in the lab",
                    )
                    if player.ignored_exit_line
                    else result
                )
    _require_sandbox(program, execution_method, why, advice)
    with open_sandbox_lab(spec, seed, move_leader=moved) as lab:
        lab.server.call_between_requests(partial(watch_image_changes, lab.cluster.kube, lab.server.record_unsupported))
        lab.server.call_between_requests(partial(lab.server.install_stubs, get_stubs()))
        if program.rebuilds_databases:
            lab.server.call_between_requests(lab.practice.stop_writes)
        if inconsistent:
            lab.server.call_between_requests(partial(lab.server.report_inconsistent_data, inconsistent))
        supervisor = lab.server.call_between_requests(
            partial(
                _RunSupervisor,
                lab.server,
                lab.practice,
                planned_faults,
                last,
                stopped,
                lab,
                operator_pause=READING_SECONDS if program.runbook_text else 0.0,
            )
        )
        code = _run_in_sandbox(lab, program, supervisor.is_over)
        result = lab.server.call_between_requests(
            partial(
                supervisor.result,
                program,
                lab.server.objects,
                code,
                lab.read_output(),
                lab.server.unsupported_calls,
                helm_assumptions=lab.server.helm_assumptions,
                max_stall=max_stall,
            )
        )
        return replace(result, execution_method="; ".join([f"{SANDBOX} ({why})", *lab.server.notes]))


def _add_failed_command(result: ScriptRun, player: RunbookInterpreter, program: PreparedProgram) -> ScriptRun:
    if player.page:  # The operator stops at the cluster command that failed.
        return replace(result, failed_command=result.last_call)
    return replace(result, failed_command=program.quote_source(player.exit_site) if player.exit_site else None)


def _require_sandbox(program: PreparedProgram, execution_method: str, why: str, advice: str) -> None:
    """Raise :class:`BadInput` if the sandbox cannot run a program that the interpreter rejected because of ``why``."""
    path, alternative = program.path, f"; or, {advice}" if advice else ""
    if execution_method == INTERPRETED:
        raise BadInput(
            f"cannot interpret {path}", why=why, todo=f"run it in a sandbox: ovnswap gate {path}{alternative}"
        )
    if unavailable_reason := sandbox_unavailable_reason():
        raise BadInput(
            f"cannot interpret {path} ({why}), and the sandbox is unavailable",
            why=unavailable_reason,
            todo=bubblewrap.INSTALL_COMMAND + alternative,
        )
    if shutil.which(name := program.command[0]) is None:
        raise BadInput(f"{path} needs {name}, which is not installed", todo=INSTALL_COMMANDS.get(name, "install it"))


def _format_command(text: str) -> str:
    """Return the description of an unsupported command on one line, with its placeholders as the file has them."""
    return " ".join(decode_placeholders(text).split())


def sandbox_unavailable_reason() -> str:
    """Return the reason why the sandbox is unavailable, or "" if it is available."""
    try:
        from harness.emulator.server import app  # noqa: F401
    except ImportError as error:
        return f"{error.name} is not installed: {extras.install_command('lab')}"
    return bubblewrap.unavailable_reason() or ("" if shutil.which("kubectl") else "kubectl is not installed")


class _RunSupervisor:
    """Reports the program's changes to the properties, and injects each fault at the change that it is planned for.

    The constructor injects the faults for step 0, so call it immediately before the program starts. If ``last`` is not
    0, the program is terminated after the change with that number. In a fault-free run, the supervisor also converts
    each change to steps. ``lab`` is set if the program runs in a sandbox. ``operator_pause`` is the time for which a
    runbook's operator waits before each command.
    """

    def __init__(
        self,
        changes: ChangeLog,
        practice: PracticeSession,
        planned_faults: Sequence[PlannedFault],
        last: int,
        stopped: Callable[[], bool],
        lab: SandboxLab | None = None,
        *,
        operator_pause: float,
    ) -> None:
        assert isinstance(changes.cluster, SimulatedExecutor), "scripts run only on the sim backend"
        self._cluster, self._changes, self._planned_faults, self._stopped = (
            changes.cluster,
            changes,
            planned_faults,
            stopped,
        )
        self._practice, self._last, self._lab = practice, last, lab
        spec = self._cluster.spec
        self._context = practice.observer.monitor.context
        self._context.excused_until = -1.0  # In a practice session, quorum loss is not a violation.
        self._context.forgiven = frozenset(map(spec.address, (*spec.down, *faulty_nodes(spec))))
        self._context.reaction_seconds = REACTION_SECONDS if planned_faults else 0.0
        # No runbook can check the members during the pause before a command. Its first check can see an earlier fault.
        if any(fault.step for fault in planned_faults):
            self._context.reaction_seconds += operator_pause
        self.read_output: Callable[[], str] = str if lab is None else lab.read_output
        self._output_before_damage = ""
        self._faults: list[Fault] = []
        early = [fault for fault in planned_faults if not fault.step]
        for fault in early:
            self._inject(fault)
        changes.clock.skip(max(map(_lead_time, early), default=0.0))
        self._observer = StepObserver(self._cluster)
        self.deadline = SHORT_RUN_SECONDS + self._cluster.now() if last else MAX_SCRIPT_SECONDS
        self._recovery = RecoveryObserver(self._cluster)
        self._tolerance = ScriptTolerance(self._cluster)
        self._actions = ActionReporter(self._cluster, practice.observer, changes.power)
        changes.power.watch_shutdown = self._actions.watch_shutdown
        changes.clock.query_callbacks.append(self._actions.poll)
        changes.history = None if planned_faults else []
        changes.plan_executor = PlanExecutor(changes, practice.observer)
        changes.before_change, changes.after_change = self._before_change, self._after_change

    def _before_change(self, request: RecordedRequest) -> None:
        self._tolerance.start_change(request.number)
        # Show the properties the state that the program's own checks saw, before a fault changes it.
        self._practice.observer.look(self._cluster.view())
        for fault in self._planned_faults:
            if (fault.step, fault.position) == (request.number, Position.BEFORE):
                self._inject(fault)
            elif (fault.step, fault.position) == (request.number, Position.TOLERANCE):
                self._tolerance.inject_at(fault.tolerance, partial(self._inject, fault))
        self._practice.observer.catch_up()
        if not self._changes.fails_next_call and request.client_name != PLAN_CLIENT:  # A plan reports its own actions.
            self._actions.start(request)
        if not self._planned_faults:
            self._observer.before(request)
            if not self._has_safety_violation():
                self._output_before_damage = self.read_output()

    def _has_safety_violation(self) -> bool:
        return bool(self._practice.observer.monitor.violations_with_grade(Grade.SAFETY))

    def _after_change(self, request: RecordedRequest) -> None:
        self._recovery.after(request)
        self._actions.finish(request)
        for fault in self._planned_faults:
            if fault.step == request.number and fault.position in (Position.DURING, Position.AFTER):
                self._inject(fault, DURING_DELAY_SECONDS if fault.position is Position.DURING else fault.delay)
        if not self._planned_faults:
            self._observer.after(request)
        if request.number == self._last:
            self.deadline = -math.inf
            for box in self._lab.sandboxes if self._lab else ():
                box.kill()

    def _inject(self, planned_fault: PlannedFault, wait: float = 0.0) -> None:
        if self._lab is not None:
            # Signal the fault to inside/person.sh, which simulates the operator in the sandbox.
            (self._lab.folder / "hurt").write_bytes(b"!")
        fault = get_fault(planned_fault.fault_name)
        if fault.operator_fault is OperatorFault.FAILED_CALL:
            self._changes.fails_next_call = True
            return
        faults = [_build_fault(self._cluster, planned_fault, kind) for kind in fault.kinds]
        self._faults += faults
        targets = {name for injected in faults for name in injected.nodes}
        self._context.forgiven |= {machine.address for machine in self._cluster.machines if machine.name in targets}
        schedule_fault(self._cluster, planned_fault, wait)

    def is_over(self) -> bool:
        return self._stopped() or self._cluster.now() > self.deadline

    def result(
        self,
        program: PreparedProgram,
        objects: LabObjects,
        code: int | None,
        output: str,
        noted: Mapping[UnsupportedRequest, Mapping[CallSite, float]],
        *,
        helm_assumptions: tuple[Assumption, ...],
        max_stall: float | None,
    ) -> ScriptRun:
        """End the remaining faults and evaluate the run.

        ``noted`` maps each unsupported command that the lab refused to its call sites, each with the time of the call.
        """
        change_log, planned_faults, first = self._changes, self._planned_faults, self._observer.initial_view
        practice = self._practice
        self._wait_for_shutdowns()
        if code == 0:
            practice.observer.ended("done", "", sum(bool(request.number) for request in change_log.requests))
        needs_lost_node = _needs_lost_node(
            self._cluster, planned_faults
        )  # Check this before the lost nodes are powered on.
        periods = self._tolerance.finish()
        end_faults(self._cluster, change_log.clock, planned_faults)
        if planned_faults and code:
            resume_stopped_change(change_log, practice.observer)
        if self._recovery.sb_discarded_at is not None:
            practice.accept_data_loss(Database.SB, self._recovery.sb_discarded_at)
        changes = tuple(
            program.to_display_location(program.locate_request(request))
            for request in change_log.requests
            if request.number
        )
        calls = {
            call: program.to_display_location(program.locate_request(RecordedRequest(0.0, "", "", 0, *call)))
            for call in change_log.calls
        }
        missing = [
            (program.locate_request(RecordedRequest(at, _format_command(str(what)), "", 0, *by)), what)
            for what in noted
            for by, at in noted[what].items()
        ]
        harmful = [request for request, what in missing if isinstance(what, KnownHarm)]
        missing = [(request, what) for request, what in missing if not isinstance(what, KnownHarm)]
        refused, misled = [], math.inf
        missing_programs = list(change_log.missing_programs)
        # If the lab could not install a database file, the state of the databases says nothing about the script.
        skipped_copies = [
            request
            for request, _ in missing
            if _WRITES_DATABASE_FILE.search(request.typed) and assess_unsupported(request, (), shell=False).changes
        ]
        for request, what in missing:
            unsupported = assess_unsupported(
                request, program.file_contents[request.file].splitlines(), shell=program.command[0] == "bash"
            )
            # Check whether the refused command never returned, or ended the script, for example because of set -e.
            is_last_call = request.typed == change_log.call[0]
            ended = is_last_call if code is None else bool(code) and (is_last_call or not planned_faults)
            where = program.to_display_location(request)
            decides = unsupported.decides or ended or request in skipped_copies
            refused.append(
                replace(
                    unsupported,
                    decides=decides,
                    line=where.line,
                    file=where.file,
                    is_skipped_workload=isinstance(what, SkippedWorkload),
                )
            )
            if decides or unsupported.changes:
                misled = min(misled, request.at)
                if isinstance(what, MissingProgram):
                    missing_programs.append(what)
        # After an unsupported command, such as `helm get values`, an upgrade may lack values that it has in production.
        harmful = [program.to_display_location(request) for request in harmful if request.at < misled]
        # A script that restores database files must stop the servers, so a loss of quorum is expected.
        rebuilds = program.rebuilds_databases or any(
            installs_database_file(request.typed.split() or [""]) for request in changes
        )
        rebuilds = rebuilds or self._recovery.has_installed_files or bool(skipped_copies)
        frames = (frame for _, lines, files in change_log.calls for frame in zip_longest(lines, files[: len(lines)]))
        lines_run = frozenset(
            (name, line) for line, file in frames if (name := program.find_file_name(file or "")) is not None
        )
        leaderless = tuple(str(database) for database in DATABASES if rebuilds or first.leader(database) is None)
        limit = NO_STALL_LIMIT if planned_faults or leaderless else StallLimit(max_stall, until=misled)
        practice_result = practice.end(limit, finished=not planned_faults or code == 0)
        members = {pod.node for pod in first.pods_of(CENTRAL) if pod.node}
        return ScriptRun(
            *(
                code,
                output,
                changes,
                practice_result,
                bool(planned_faults),
                code is None and self._stopped(),
                first,
                leaderless,
            ),
            *(
                tuple(refused),
                misled,
                tuple(calls.values()),
                calls.get(change_log.call),
                tuple(self._observer.observed_steps),
            ),
            container_actions=self._cluster.list_events(),
            lines_run=lines_run,
            unmatched_hosts=tuple(change_log.unmatched_hosts),
            mistake=self._recovery.mistake,
            needs_lost_node=needs_lost_node,
            periods=periods,
            pod_stops=self._cluster.pod_stops(),
            unknown_objects=objects.list_unknown_objects(),
            stopped_nodes=tuple(self._actions.stopped_nodes),
            has_failed_call=change_log.failed_calls > 0,
            missing_programs=tuple(dict.fromkeys(missing_programs)),
            overlapping_shutdowns=change_log.power.list_overlapping(members),
            has_stopped_machine=self._actions.has_stopped_machine,
            evidence=self._collect_evidence(changes, tuple(calls.values()), practice_result),
            commands=list_executed_commands(change_log.history or (), program, self._observer),
            known_issues=find_known_issues(practice.observer),
            helm_assumptions=helm_assumptions,
            harmful_upgrade=next(iter(harmful), None),
            has_changed_members=set(first.node_ips) != set(self._cluster.view().node_ips),
            output_before_damage=self._output_before_damage
            if not planned_faults and self._has_safety_violation()
            else None,
        )

    def _wait_for_shutdowns(self) -> None:
        """Let the shutdowns start that the script has left pending. :func:`end_faults` waits for their nodes."""
        if self.deadline == -math.inf or self._stopped():
            return  # The script was terminated early, and its remaining commands might have cancelled them.
        for shutdown in self._changes.power.list_pending():
            self._changes.clock.skip(max(0.0, shutdown.due_at + SERVER_STOP_SECONDS - self._cluster.now()))

    def _collect_evidence(
        self, changes: Sequence[RecordedRequest], calls: Sequence[RecordedRequest], result: PracticeResult
    ) -> ScriptEvidence | None:
        is_healthy = not (result.end.lost or result.end.violations or result.end.problems)
        if self._planned_faults and is_healthy:
            return None
        return ScriptEvidence(
            self._practice.observer,
            changes,
            self._actions.request_numbers,
            calls=calls,
            faults=self._faults,
            delayed_actions=self._actions.delayed_actions,
        )


def _lead_time(fault: PlannedFault) -> float:
    """Return how long before the start of a script to inject ``fault``, so that it is visible and not yet over."""
    duration = get_fault(fault.fault_name).duration
    return REACTION_SECONDS + 1 if 0 < duration <= DETECTION_SECONDS else DETECTION_SECONDS


def _needs_lost_node(cluster: SimulatedExecutor, planned_faults: Sequence[PlannedFault]) -> bool:
    """Return whether a database has no quorum without the nodes that ``planned_faults`` powered off permanently."""
    powered_off = {name for _, fault, _ in cluster.fired() if fault.kind is FaultKind.NODE_DOWN for name in fault.nodes}
    lost = {
        cluster.spec.address(planned_fault.node)
        for planned_fault in planned_faults
        if planned_fault.fault_name == "node-loss" and planned_fault.node in powered_off
    }
    if not lost:
        return False
    memberships = [set(health.member_hosts(cluster.view(), database)) for database in DATABASES]
    return any(members and 2 * len(members - lost) <= len(members) for members in memberships)


def _create_cluster(spec: ClusterSpec, seed: int | None, *, move_leader: bool) -> SimulatedExecutor:
    cluster = executors.create("sim", spec, tape=Tape(seed=seed))
    assert isinstance(cluster, SimulatedExecutor), "scripts run only on the sim backend"
    prepare(cluster, CLUSTER_AGE_SECONDS)
    if move_leader:
        transfer_initial_leadership(cluster)
    apply_initial_faults(cluster, spec)
    return cluster


@dataclass(frozen=True, slots=True)
class SandboxLab:
    """A new lab in which sandboxed programs can run. ``folder`` is private to this run."""

    folder: Path
    cluster: SimulatedExecutor
    clock: LabClock
    server: ApiServer
    practice: PracticeSession
    sandboxes: list[bubblewrap.Sandbox] = field(default_factory=list)

    def start_sandbox(self, new_sandbox: bubblewrap.Sandbox) -> None:
        """Connect a sandbox to this lab and start its program."""
        self.server.serve_sandbox(*new_sandbox.sockets)
        self.sandboxes.append(new_sandbox)
        if isinstance(self.clock, SandboxClock):
            self.clock.version = lambda: self.server.objects.watched_changes
            self.clock.connected = lambda: self.server.connection_count > 0
            self.clock.watched = lambda: bool(self.server.objects.watched)
            self.clock.idle_marker = lambda: bubblewrap.idle_schedule_count(self.sandboxes)
        new_sandbox.start_script()

    def read_output(self) -> str:
        return read_tail(self.folder / "output", MAX_OUTPUT_BYTES)


@contextmanager
def open_sandbox_lab(
    spec: ClusterSpec,
    seed: int | None,
    create_clock: Callable[[SimulatedExecutor], LabClock] = SandboxClock,
    *,
    move_leader: bool = False,
) -> Iterator[SandboxLab]:
    """Create a temporary lab with an API server.

    ``create_clock`` creates the clock. If ``move_leader`` is set, a member other than the first in NODE_IPS is the
    leader.
    """
    from harness.emulator.server.app import ApiServer

    cluster = _create_cluster(spec, seed, move_leader=move_leader)
    run_directories.remove_abandoned_directories()
    folder = run_directories.make_run_directory()
    try:
        (folder / "inventory").write_text(build_inventory(spec), encoding="utf-8")
        times = create_clock(cluster)
        with closing(cluster), closing(ApiServer(cluster, times=times)) as server:
            server.write_kubeconfig(folder / KUBECONFIG, port=bubblewrap.API_PORT)
            (folder / "output").touch()
            yield SandboxLab(
                folder, cluster, times, server, server.call_between_requests(lambda: PracticeSession(cluster, times))
            )
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def build_inventory(spec: ClusterSpec) -> str:
    """Return an Ansible inventory of all nodes, which also lists the members under common group names."""
    members = "\n".join(spec.node_names()[: spec.members])
    groups = "\n".join(f"[{name}]\n{members}" for name in INVENTORY_GROUPS if name not in spec.node_names())
    return "\n".join(
        [*spec.node_names(), groups, "[all:vars]", "ansible_python_interpreter={{ ansible_playbook_python }}", ""]
    )


def _run_in_sandbox(lab: SandboxLab, program: PreparedProgram, should_stop: Callable[[], bool]) -> int | None:
    """Run the program and return its exit code, or None if it times out or ``should_stop`` returns true first."""
    options = [*program.mount_options(lab.folder), "--setenv", "OVNSWAP_LAB_HERE", program.current_node]
    options += ["--setenv", "OVNSWAP_LAB_DIRECTORY", lab.cluster.spec.directory]
    (fault_marker := lab.folder / "hurt").touch()
    options += ["--ro-bind", str(fault_marker), "/lab/hurt"]
    with (lab.folder / "output").open("wb") as output:
        with bubblewrap.open_sandbox(lab.folder, program.command, options, output.fileno()) as box:
            lab.start_sandbox(box)
            until = time.monotonic() + MAX_WALL_CLOCK_SECONDS
            while (code := box.process.poll()) is None and not should_stop() and time.monotonic() < until:
                time.sleep(0.02)
        lab.sandboxes.clear()
    return code


def schedule_fault(cluster: SimulatedExecutor, planned_fault: PlannedFault, wait: float) -> None:
    """Schedule the fault ``planned_fault`` to start in ``wait`` simulated seconds."""
    for after, kind in get_fault(planned_fault.fault_name).faults:
        fault = _build_fault(cluster, planned_fault, kind)
        if not all(fault.nodes):
            continue  # The fault needs a second node, but no suitable one exists.
        if wait + after:
            cluster.arm(FaultPlan((TimedFault(wait + after, fault),)))
        else:
            cluster.inject(fault)


def _build_fault(cluster: SimulatedExecutor, planned_fault: PlannedFault, kind: FaultKind) -> Fault:
    if kind is FaultKind.HEAL:
        return Fault(kind)
    nodes = (
        (planned_fault.node, bridge_peer(planned_fault.node, cluster.view()))
        if kind is FaultKind.BRIDGE
        else (planned_fault.node,)
    )
    return Fault(kind, nodes)


def end_faults(cluster: SimulatedExecutor, clock: LabClock, planned_faults: Sequence[PlannedFault]) -> None:
    """Wait for all scheduled faults, end those that would persist, and wait for nodes and pods to recover."""
    for fault in planned_faults:
        clock.skip(DURING_DELAY_SECONDS + fault.delay + get_fault(fault.fault_name).duration)
        lasting = [FAULT_PROPERTIES[kind].ended_by for _, kind in get_fault(fault.fault_name).faults]
        for end in CLEARING_FAULTS:
            if end in lasting:
                cluster.inject(_build_fault(cluster, fault, end))
    if planned_faults:
        clock.skip(DETECTION_SECONDS)

    def has_recovered() -> bool:
        pods = [pod for pod in cluster.view().pods if planned_faults or pod.node is not None]
        return all(machine.powered for machine in cluster.machines) and all(pod.ready for pod in pods)

    with suppress(WaitTimeout):
        cluster.wait(has_recovered, RECOVERY_SECONDS, "pods to be Ready")
