"""Test a script in a lab, first without faults and then with a fault injected at each change."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import product
from math import inf
from pathlib import Path

from harness.cluster import CENTRAL
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.runs.lab_state import StopReason
from harness.cluster.spec import ClusterSpec
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.nodes.power import describe_overlapping_shutdowns
from harness.emulator.sandbox.unsupported import UnsupportedCommand
from harness.emulator.stubs import Stub, describe_stubs, get_stubs, use_stubs
from harness.errors import BadInput, ExitCode
from harness.gate.bash_check import BashCheck, describe_bash_check, is_sandbox_required, serialize_bash_check
from harness.gate.bash_comparison import HAS_PLACEHOLDERS, check_against_bash
from harness.gate.branches import check_branches
from harness.gate.lint_findings import (
    PREDICTING_RULES,
    can_lint_in_sandbox,
    downgrade_predictions,
    drop_harmless_lines,
    report_unrun_lines,
)
from harness.gate.result import VERDICTS_BY_EXIT_CODE
from harness.gate.script_evaluation import (
    OnlySkippedChanges,
    advise_on_skipped_commands,
    check_backups,
    explain_script_failure,
    find_lowest_tolerance_faults,
    format_skipped_commands,
    has_only_skipped_changes,
    lint_recovery_commands,
    measure_script_exposure,
    summarize_script_run,
)
from harness.gate.script_nodes import check_initial_faults, discover_cluster
from harness.gate.subject import KUBECTL_SECONDS, Subject
from harness.procedures import steps
from harness.procedures.plan import API_VERSION
from harness.procedures.request import PlanRequest
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.exposure import FailureCost
from harness.rehearsal.faults import catalogue
from harness.rehearsal.receipt import FIRST_ROUND, INCOMPLETE, coverage_extent
from harness.rehearsal.replay import add_impact_events
from harness.rehearsal.search.fault_plans import order_in_rounds
from harness.rehearsal.statistics import SkippedHandovers
from harness.rehearsal.worker_pool import campaign, is_cancelled, never
from harness.report.json_data import dump
from harness.report.rehearsal.exposure import exposure_data, exposure_facts
from harness.report.rehearsal.json_data import summary_data
from harness.report.rehearsal.lab import format_uncopied, serialize_uncopied
from harness.report.rehearsal.stalls import format_run_stalls
from harness.report.rehearsal.text import event_log_lines
from harness.report.switch_text import format_run_restarts, format_switch_facts, serialize_restarts
from harness.runbooks import reader
from harness.runbooks.execution.result import INTERPRETED, SANDBOX, ScriptRun
from harness.runbooks.execution.script_run import run_script
from harness.runbooks.execution.supervisor import SERVER_STOP_SECONDS
from harness.runbooks.formats.source_file import decode, interpreter_command, is_program, read_bytes
from harness.runbooks.infer_cluster import InferredCluster
from harness.runbooks.lint import ERROR, LINE_RULES, NO_TIMEOUT, ROOT_CAUSE_RULES, RULES, WARNING, LintFinding, lint
from harness.runbooks.lint.rules import NOT_REACHED, NOT_TRIED, WILL_FAIL, build_line_finding
from harness.runbooks.player import READING_SECONDS
from harness.runbooks.runbook import Runbook, RunbookProblem, RunbookStep, format_execution_method
from harness.runbooks.stub_rules import suggest_stubs
from harness.runbooks.tracer import find_script_branches
from harness.runner.explain.remedies import CHECK_BEFORE_STOP
from harness.util.phrases import count_noun
from harness.util.progress import Notify, discard
from harness.util.quoting import clean
from harness.util.signals import stop_on_signals

FAULTS = tuple(
    name for name, fault in catalogue.FAULTS.items() if not (fault.operator_fault or fault.loses_stored_data)
)
"""The node faults to inject. Loss of persisted data is excluded, because Raft gives no guarantees in that case."""

NO_PROGRAM = re.compile(
    r"(?m).*(?:: (?:command )?not found$|No module named|resolve module|Error: open "
    r"|: line \d+: .*: No such file or directory).*"
)
NOT_INSTALLED = re.compile(r"(?m)^(?:/script/|\S*bash: line \d+: ).*: command not found$")
NO_MANIFEST = re.compile(r'.*the path ".*" does not exist.*')
MISSING_DEPENDENCY = re.compile(
    rf"{NO_PROGRAM.pattern}|^(?:(?:ba)?sh|sed|python3?|error): .*[Nn]o such file or directory.*"
)
"""Output that indicates that a script needs a program or file that the lab does not have."""
_STATE_INPUTS = (
    "if it needs arguments, pass them after --, or state them for the gate in ovnswap.toml. If it needs your node "
    "names, pass a cluster file with --from"
)
FAILED_CALL = "failed-call"
"""The fault that makes one call of the script fail."""
DEFAULT_FAULT_RUNS = 12
"""The default number of runs with a fault. It is small because each run takes seconds."""

SCRIPT_REQUEST = PlanRequest(ProcedureName.SCRIPT, "run", "")
RerunCallback = Callable[[ClusterSpec, int], ScriptRun]
"""A callback that reruns the program on the given cluster without faults.

The second argument is the number of cluster changes after which to stop the program, or 0 to let it finish.
"""


@dataclass(frozen=True, slots=True)
class Script:
    """A script or runbook to run, with its arguments.

    Attributes:
        data: The content to run, such as one procedure of a runbook.
        execution_method: Whether the file must run in the built-in interpreter or in a sandbox, or "" to allow either.
        home: The cluster and node that the file was written for, if test cases may use a different cluster and node.
        stubs: The stubbed programs. They are stored because the script may run in a worker process.
    """

    path: Path
    arguments: Sequence[str] = ()
    data: bytes = b""
    execution_method: str = ""
    home: InferredCluster | None = None
    stubs: tuple[Stub, ...] = field(default_factory=get_stubs)

    @classmethod
    def from_procedure(cls, path: Path, data: bytes, verb: str) -> Script:
        """Return a script that runs the file's procedure for the operation ``verb``, such as ``remove``.

        The script runs in the built-in interpreter. If ``verb`` is empty, the file's first procedure is used. The node
        that the file names is replaced by the target node of each test case. Raise :class:`BadInput` if the file has no
        such procedure.
        """
        written = reader.infer_clusters(data, str(path), verb)
        home = next((candidate for candidate in written if verb in ("", candidate.verb)), None)
        if home is None:
            raise BadInput(f"{path} has no procedure to {verb or 'change'} a node", todo="omit --verb and --node")
        if interpreter_command(path, text := decode(data, str(path)))[:1] in (["bash"], ["sh"]):
            script_branches = find_script_branches(text)
            return cls(
                path, dict(script_branches).get(home.line, script_branches[0][1]), text.encode(), INTERPRETED, home
            )
        return cls(
            path,
            (),
            reader.extract_procedure(text.encode(), str(path), home.verb) if written[1:] else text.encode(),
            INTERPRETED,
            home,
        )

    def run(self, case: Case, stopped: Callable[[], bool] = is_cancelled, last: int = 0) -> ScriptRun:
        """Run the script on the cluster of the test case ``case``, with that case's faults.

        If ``last`` is not 0, the script is terminated after that many changes to the cluster.
        """
        data, spec, node = self.data, case.spec, case.request.node
        if self.home is not None:
            text, spec = self.home.retarget(data.decode(), spec, node)
            data = text.encode()
        with use_stubs(self.stubs):
            return run_script(
                *(self.path, spec, case.planned_faults, case.seed, stopped),
                arguments=self.arguments, moved=case.moved, data=data, last=last, node=node,
                execution_method=self.execution_method, pace=case.pace or READING_SECONDS, max_stall=case.max_stall,
            )  # fmt: skip

    def run_checked(self, case: Case, stopped: Callable[[], bool]) -> tuple[Script, ScriptRun, BashCheck | None]:
        """Run the fault-free ``case``. If the interpreter ran a shell script, check its result against real bash.

        Return the script to use for all further runs, the run to evaluate, and the result of the check, if any.
        """
        first = self.run(case, stopped)
        text = (self.data or read_bytes(self.path)).decode(errors="replace")
        is_shell_script = interpreter_command(self.path, text)[:1] in (["bash"], ["sh"])
        if is_shell_script and self.home is not None:
            return self, first, HAS_PLACEHOLDERS
        if not is_shell_script or first.execution_method != INTERPRETED or first.stopped:
            return self, first, None
        in_sandbox = replace(self, execution_method=SANDBOX)
        first, check = check_against_bash(first, partial(in_sandbox.run, case), stopped)
        return in_sandbox if is_sandbox_required(check) else self, first, check

    def make_rerun_callback(self, case: Case, stopped: Callable[[], bool] = never) -> RerunCallback:
        """Return a callback that reruns ``case`` without its faults."""
        return lambda spec, last: self.run(replace(case, spec=spec, planned_faults=()), stopped, last)


@dataclass(frozen=True, slots=True)
class ScriptResults:
    """The results of all runs of one script.

    Attributes:
        fault_free: The fault-free run.
        hurt: The runs with a fault, each paired with its fault.
        total: The number of single faults that could be injected, whether or not they were tested.
        stopped: Whether a signal interrupted the testing.
        lost: The faults whose runs have no result, because the worker process was killed.
        branches: The findings about the script's commands that none of these runs executed.
        selected_runs: The number of runs with a fault that the user asked for, or None for all of them.
    """

    fault_free: ScriptRun
    hurt: tuple[tuple[PlannedFault, ScriptRun], ...]
    total: int
    seconds: float
    stopped: bool = False
    lost: tuple[PlannedFault, ...] = ()
    branches: tuple[LintFinding, ...] = ()
    stubs: tuple[Stub, ...] = ()
    bash_check: BashCheck | None = None
    spec: ClusterSpec = field(default_factory=ClusterSpec)
    selected_runs: int | None = None

    @property
    def all_runs(self) -> list[ScriptRun]:
        return [self.fault_free, *(result for _, result in self.hurt)]

    @property
    def execution_method(self) -> str:
        """A description of how the script was executed (built-in interpreter or sandbox), noting runs that differed."""
        others = [
            result.execution_method
            for result in self.all_runs
            if result.execution_method != self.fault_free.execution_method
            and self.fault_free.execution_method == INTERPRETED
        ]
        return (
            f"{INTERPRETED}, except for {count_noun(len(others), 'run')}: {format_execution_method(others[0])}"
            if others
            else self.fault_free.execution_method
        )

    @property
    def unsupported_commands(self) -> list[UnsupportedCommand]:
        """The commands that the lab could not execute and that affect the verdict."""
        return [*dict.fromkeys(command for result in self.all_runs for command in result.skipped_commands)]

    @property
    def failed_runs(self) -> list[tuple[PlannedFault, ScriptRun]]:
        return [(fault, result) for fault, result in self.hurt if result.failures]

    @property
    def coverage(self) -> tuple[int, int]:
        """The number of (fault type, cluster change) combinations that were tested, and the number that exist."""
        return len({(fault.step, fault.fault_name) for fault, _ in self.hurt}), count_first_round(
            len(self.fault_free.changes)
        )

    @property
    def coverage_level(self) -> str:
        """The extent of the fault testing, as one of :data:`harness.rehearsal.receipt.COVERAGE_LEVELS`.

        The levels distinguish whether all possible runs were done, at least each fault type at each change, or less.
        """
        return coverage_extent(*self.coverage, "" if len(self.hurt) == self.total else "a sample")

    @property
    def is_cut_short(self) -> bool:
        """Whether fewer faults were tested than the user selected."""
        return len(self.hurt) < min(self.selected_runs or self.total, self.total)

    @property
    def verdict(self) -> str:
        if self.exit_code is ExitCode.OK and len(self.hurt) < self.total:
            return INCOMPLETE
        return VERDICTS_BY_EXIT_CODE[self.exit_code]

    @property
    def exit_code(self) -> ExitCode:
        if self.stopped:
            return ExitCode.INTERRUPTED
        if (
            self.fault_free.verdict[1]
            or self.failed_runs
            or any(finding.rule == WILL_FAIL for finding in self.branches)
        ):
            return ExitCode.FAILED
        return ExitCode.OK if self.hurt and not (self.unsupported_commands or self.branches) else ExitCode.INCONCLUSIVE


def lint_by_running(
    subject: Subject, book: Runbook | None = None, notify: Notify = discard
) -> tuple[Runbook, list[LintFinding]]:
    """Lint a program by running it without faults, and return the observed procedure and the findings.

    ``book`` is the parsed runbook, if it has already been linted. In that case, only problems from the run are
    reported. Raise :class:`BadInput` if the program cannot run here or changes nothing.
    """
    case = Case(SCRIPT_REQUEST, infer_program_lab(subject, notify), max_stall=subject.max_stall)
    execution_method = INTERPRETED if book and not can_lint_in_sandbox(book) else ""
    script = Script(Path(subject.file), subject.arguments, subject.data)
    case, baseline = _run_for_lint(replace(script, execution_method=execution_method), case, book)
    if book is None and not baseline.changes and (idle := lint_idle_program(subject, case.spec, baseline)):
        return idle
    if not has_only_skipped_changes(baseline):
        require_changes(script.path, baseline)
    require_lab_dependencies(subject, baseline)
    if book and baseline.code and not (baseline.made or baseline.has_harmed_cluster or baseline.skipped_commands):
        raise BadInput(
            f"{subject.file}:{baseline.line}: the file stops before its first change",
            why="it may expect a broken cluster, but the lab's cluster is healthy",
        )
    results = [] if book else [*lint_script_run(subject, case.spec, baseline, script.make_rerun_callback(case))]
    for command in baseline.skipped_commands:
        fix = suggest_stubs(baseline.missing_programs) or "test this command on a disposable cluster"
        results.append(build_line_finding(NOT_TRIED, command.file or subject.file, command.line, command.what, fix))
    if (failures := baseline.verdict[1]) and not any(
        finding.rule in ROOT_CAUSE_RULES and finding.level == ERROR for finding in results
    ):
        change = find_causing_change(case.spec, baseline, script.make_rerun_callback(case)) or RecordedRequest(
            0.0, "", ""
        )
        problem, release = f"{change.typed}: {failures[0]}", case.spec.versions.kube_ovn
        fix = f"for details, run ovnswap rehearse {subject.file} --as-is --no-faults --kube-ovn {release}"
        fix += f" --pace {case.pace:g}" if case.pace else ""
        run_finding = build_line_finding(
            WILL_FAIL,
            change.file or subject.file,
            change.line,
            problem,
            fix,
            "the run failed although no fault was injected",
        )
        # If a parsed runbook only stalls writes, just warn. The stall depends on which member is the leader.
        only_stalls = book and not baseline.failures
        results.append(replace(run_finding, level=WARNING) if only_stalls else run_finding)
    if not baseline.failures and baseline.misled == inf:
        results = results if baseline.outage else list(downgrade_predictions(results))
        results += check_branches(script.path, subject.data, subject.arguments, [baseline], case.spec).findings
    if book is None:
        book = runbook_from_run(subject, baseline) or Runbook(subject.file, "run", 1, baseline.first.nodes[0], (), ())
        book = replace(book, changes=len(baseline.changes))
    book = _correct_operation(book, baseline)
    return replace(book, execution_method=baseline.execution_method, untried=()), sorted(
        results, key=lambda finding: (finding.file, finding.line)
    )


def _run_for_lint(script: Script, case: Case, book: Runbook | None) -> tuple[Case, ScriptRun]:
    """Run ``case``, and return the case and the result that lint should evaluate.

    An operator's pauses can hide a missing wait. If lint predicts damage for a document but the run passes, the
    document is therefore run again without pauses.
    """
    run = script.run(case, never)
    if book is None or is_program(book.name) or run.failures or run.outage:
        return case, run
    if not any(finding.rule in PREDICTING_RULES for finding in lint(book, run.first)):
        return case, run
    without_pauses = replace(case, pace=KUBECTL_SECONDS)
    return without_pauses, script.run(without_pauses, never)


def lint_idle_program(
    subject: Subject,
    spec: ClusterSpec,
    fault_free: ScriptRun,
    stopped: Callable[[], bool] = never,
    *,
    execution_method: str = "",
) -> tuple[Runbook, list[LintFinding]] | None:
    """Lint a program that changes nothing on a healthy cluster, such as a watchdog, by running it on broken clusters.

    ``fault_free`` is its fault-free run on the healthy cluster ``spec``. Return an empty runbook and the findings.
    Return None if the program has no commands that change a cluster, or if it fails before reaching any of them.
    """
    report = check_branches(
        Path(subject.file),
        subject.data,
        subject.arguments,
        [fault_free],
        spec,
        stopped,
        execution_method=execution_method,
    )
    if not report.reached_on and (fault_free.code or not report.findings):
        return None
    conditions = f"; it changes the cluster if {' or if '.join(report.reached_on)}" if report.reached_on else ""
    book = Runbook(
        subject.file,
        "run",
        1,
        fault_free.first.nodes[0],
        (),
        (),
        execution_method=fault_free.execution_method + conditions,
    )
    return book, [*report.findings]


def require_lab_dependencies(subject: Subject, fault_free: ScriptRun) -> None:
    """Raise :class:`BadInput` if the program needs a program, file or object that the lab does not have.

    Programs and files are detected from the error messages in the output of the run ``fault_free``. An object is
    missing if the lab never had it, unless the program suppresses that error because the object is optional. An error
    cannot explain damage that preceded it, so it does not invalidate such a run.
    """
    output = fault_free.output
    if fault_free.has_harmed_cluster and fault_free.output_before_damage is not None:
        output = fault_free.output_before_damage
    pattern = (
        NOT_INSTALLED if fault_free.refused else NO_PROGRAM if fault_free.has_harmed_cluster else MISSING_DEPENDENCY
    )
    missing = pattern.search(output) or NO_MANIFEST.search(output)
    errors = [missing[0].strip()] if missing else []
    if not (fault_free.refused or fault_free.has_harmed_cluster):
        errors += [error for error in fault_free.unknown_objects if error in fault_free.output]
    if errors:
        raise BadInput(
            f"{subject.file} needs a program, file or object that the lab does not have",
            why=errors[0],
            todo=suggest_stubs(fault_free.missing_programs),
        )


def require_changes(path: Path, fault_free: ScriptRun) -> None:
    """Raise :class:`BadInput` if the run ``fault_free`` changed nothing, because there is then nothing to test."""
    if has_only_skipped_changes(fault_free) and not fault_free.failures:
        raise OnlySkippedChanges(path, fault_free)
    if not fault_free.changes and (fault_free.code or not fault_free.failures):
        ending = "did not finish" if fault_free.code is None else f"exited with code {fault_free.code}"
        is_playbook = "PLAY RECAP" in fault_free.output  # The lab prints the failed task or unmatched group last.
        output = (
            fault_free.output.strip().rpartition("\n")[2] if is_playbook else fault_free.last_error or fault_free.output
        )
        why = " ".join(output.split())[-200:] or "it printed nothing"
        advice = f"correct the command with this error; {_STATE_INPUTS}" if fault_free.last_error else _STATE_INPUTS
        todo = suggest_stubs(fault_free.missing_programs) or ("" if is_playbook else advice)
        seen = f"{path} made no changes to the lab's cluster and {ending}"
        raise BadInput(seen, why=why, todo=todo, kind=RunbookProblem.NO_EFFECT if fault_free.code == 0 else None)


def build_script_case(
    path: Path,
    spec: ClusterSpec,
    seed: int | None,
    arguments: Sequence[str],
    verb: str = "",
    notify: Notify = discard,
    *,
    is_size_stated: bool = False,
    new_nodes: Sequence[str] = (),
) -> Case:
    """Return a test case on the cluster that the script was written for, or on ``spec`` if that cannot be inferred.

    A script may compute node names at run time, so it is also run to discover them. If it uses a node that the lab
    lacks, it is rerun on a lab with that node. ``verb`` selects one procedure of a runbook. See
    :func:`infer_program_cluster` for ``is_size_stated``. ``new_nodes`` has the stated new nodes, as ``NAME[=ADDRESS]``.
    """
    inferred = discover_cluster(path, spec, arguments, verb, is_size_stated=is_size_stated, new_nodes=new_nodes)
    check_initial_faults(inferred, path)
    if inferred is not spec:
        notify(f"using a simulated cluster with the nodes from {path.name}: {', '.join(inferred.node_names())}")
    return Case(SCRIPT_REQUEST, inferred, seed=seed)


def enumerate_script_faults(
    spec: ClusterSpec, changes: int, seed: int | None, additional: Sequence[PlannedFault] = ()
) -> list[PlannedFault]:
    """Return all single faults for a script that makes ``changes`` changes to the cluster ``spec``.

    Each node fault is injected on each member before the script starts, and before, during and after each change. The
    call that makes each change fails once, and so does the call after it. The list is ordered so that its first entries
    already cover all changes and as many fault types as possible. It includes the ``additional`` faults.
    """
    members = spec.node_names()[: spec.members]
    points = [(0, Position.BEFORE)]
    points += product(range(1, changes + 1), (Position.BEFORE, Position.DURING, Position.AFTER))
    planned_faults = [PlannedFault(*point, fault, node) for point in points for fault in FAULTS for node in members]
    planned_faults += [PlannedFault(*point, FAILED_CALL) for point in points if point[1] is not Position.DURING]
    cases = [Case(SCRIPT_REQUEST, spec, (planned_fault,), seed) for planned_fault in (*planned_faults, *additional)]
    ordered = [case.planned_faults[0] for case in order_in_rounds(cases)]
    # A member that is already down exposes a script without health checks, so even the smallest budget tries that.
    # Use two members, because one of them may be the node that the script removes.
    down = [PlannedFault(0, Position.BEFORE, "node-loss", node) for node in members[1:3]]
    return list(dict.fromkeys([*down, *_select_one_fault_per_change(ordered), *ordered]))


def _select_one_fault_per_change(faults: Sequence[PlannedFault]) -> list[PlannedFault]:
    """Return the first of ``faults`` at each change of a script.

    The script's first change comes first. The others stay shuffled, so that a few runs spread over a long script.
    """
    by_change: dict[int, PlannedFault] = {}
    for fault in faults:
        if fault.step > 0:
            by_change.setdefault(fault.step, fault)
    return sorted(by_change.values(), key=lambda fault: fault.step != 1)


def count_first_round(changes: int) -> int:
    """Return the number of combinations of a fault type with the start of a script or with one of its ``changes``."""
    return (changes + 1) * (len(FAULTS) + 1)


def rehearse_script(
    script: Script, case: Case, runs: int | None, budget: float | None, jobs: int | None, notify: Notify = discard
) -> ScriptResults:
    """Run the script once without faults, then up to ``runs`` times with one fault each.

    Up to ``jobs`` runs execute concurrently, and none starts after ``budget`` seconds. Raise :class:`BadInput` if the
    file is not a script, cannot run here or changes nothing.
    """
    started_at = time.monotonic()
    with stop_on_signals() as stop:
        script, baseline, bash_check = script.run_checked(case, stop)
        started_at += bash_check.seconds if bash_check else 0.0  # The check does not use up the budget.
        is_untestable = has_only_skipped_changes(baseline)
        if not (stop() or is_untestable):
            require_changes(script.path, baseline)
        notify(f"fault-free run: {summarize_run(baseline)}")
        at_lowest = find_lowest_tolerance_faults(baseline, FAULTS)
        all_faults = enumerate_script_faults(case.spec, len(baseline.changes), case.seed, at_lowest)
        limit = runs if runs is not None or budget else DEFAULT_FAULT_RUNS
        chosen = [] if baseline.verdict[1] or is_untestable else all_faults[:limit]
        cases = (replace(case, planned_faults=(fault,)) for fault in chosen)
        outcomes = [*campaign(script.run, cases, jobs or os.cpu_count() or 1, stop, started_at + (budget or inf))]
        fault_runs = tuple(
            (fault_case.planned_faults[0], result)
            for fault_case, result in outcomes
            if result is not None and not result.stopped
        )
        lost = tuple(fault_case.planned_faults[0] for fault_case, result in outcomes if result is None)
        results = ScriptResults(
            baseline, fault_runs, len(all_faults), time.monotonic() - started_at, stop(), lost, stubs=script.stubs
        )
        results = replace(results, bash_check=bash_check, spec=case.spec, selected_runs=runs)
        if results.exit_code is not ExitCode.OK:
            return results
        data = script.data or read_bytes(script.path)
        spec = None if script.home else case.spec
        report = check_branches(
            script.path, data, script.arguments, results.all_runs, spec, stop, execution_method=script.execution_method
        )
        return replace(results, branches=report.findings, stopped=stop())


def summarize_run(ran: ScriptRun) -> str:
    """Summarize a run in one line."""
    if ran.stopped:
        return "interrupted"
    changes = (
        f"{count_noun(len(ran.changes), 'change')}, exit code {ran.code}" if ran.code is not None else "did not finish"
    )
    if ran.failures:
        return f"{changes}: {clean(ran.failures[0])}"
    if skipped := ran.describe_skipped_command():
        return f"{changes}: inconclusive, because the lab cannot run {clean(skipped)}"
    return f"{changes}: the cluster is healthy"


def run_script_once(script: Script, case: Case, replay_arguments: ReplayArguments, form: str) -> tuple[str, ExitCode]:
    """Run ``case`` once, and return the formatted event log and the exit code."""
    result = script.run(case, never)
    summary = add_impact_events(summarize_script_run(case, result), result.judged.history, result.pod_stops)
    summary = replace(summary, skipped_command=result.describe_skipped_command(str(script.path)))
    code = ExitCode.INCONCLUSIVE if summary.is_inconclusive else ExitCode.OK
    if summary.reasons:
        code = ExitCode.FAILED
    if form == "json":
        summary = replace(summary, explanation=explain_script_failure(result))
        data = {"apiVersion": API_VERSION, "kind": "RehearsalRun", **summary_data(summary, replay_arguments)}
        data["stubs"] = [stub.as_dict() for stub in script.stubs]
        return dump(data | _serialize_skipped([result]) | serialize_uncopied(case.spec)), code
    report = [*event_log_lines(summary), *(f"BROKEN:  {clean(fault)}" for fault in result.failures[1:])]
    report += _format_known_issue(result)
    report += [*format_run_restarts(summary.switch_restarts), format_run_stalls(summary)]
    if script.stubs:
        report.append(describe_stubs(script.stubs))
    report += _format_shutdown_warning(result)
    report += [*format_skipped_commands(str(script.path), result.skipped_commands), *_format_advice([result])]
    report += [f"method:  {clean(format_execution_method(result.execution_method))}", "output:", *_output_tail(result)]
    return "\n".join(report), code


def format_script_results(name: str, tried: ScriptResults) -> list[str]:
    """Format the results as human-readable lines."""
    baseline, failed = tried.fault_free, tried.failed_runs
    rate = 60 * (1 + len(tried.hurt)) / max(tried.seconds, 0.1)
    progress = f"{len(tried.hurt):,} of {tried.total:,} faults tested"
    progress += " (every fault type at every change)" if tried.coverage_level == FIRST_ROUND else ""
    report = [f"{tried.verdict}: {clean(name)}: {progress}, {rate:.0f} runs per minute"]
    if tried.stubs:
        report[0] += f"; {describe_stubs(tried.stubs)}"
    report += [*_format_advice(tried.all_runs), *format_uncopied(tried.spec)]
    report += [
        f"method:  {clean(format_execution_method(tried.execution_method))}",
        *([f"bash:    {describe_bash_check(tried.bash_check)}"] if tried.bash_check else []),
        f"result:  without faults: {summarize_run(baseline)}",
    ]
    report += [f"BROKEN:  {clean(fault)}" for fault in baseline.verdict[1]]
    report += _format_shutdown_warning(baseline)
    report += format_skipped_commands(name, tried.unsupported_commands)
    if baseline.verdict[1]:
        report += [
            *_format_known_issue(baseline),
            "         no faults were injected, because the fault-free run failed",
            "output:",
            *_output_tail(baseline),
        ]
        return report
    if baseline.stopped or has_only_skipped_changes(baseline):
        return report
    report.append(f"faults:  {len(tried.hurt)} of {tried.total} tested, {len(failed)} failed")
    facts = exposure_facts(measure_script_exposure(baseline), _measure_failure_cost(tried))
    switches = format_switch_facts(baseline.judged.switch_restarts, _find_skipped_handovers(tried))
    report += [f"{label + ':':<8} {text}" for label, text in (*facts, *switches)]
    for finding in tried.branches:
        label, note = ("SKIPPED:", "did not run: ") if finding.rule == NOT_REACHED else ("BROKEN: ", "")
        report.append(f"{label} {clean(finding.file)}:{finding.line}: {note}{clean(finding.seen)}")
    if not tried.hurt and not tried.lost:
        report.append("         no run with a fault was completed. Raise --runs or --time-budget")
    elif tried.verdict == INCOMPLETE and tried.is_cut_short:
        report.append(f"next:    test every fault with --runs {tried.total}, or select a smaller sample with --runs N")
    for planned_fault in tried.lost:
        report.append(
            f"LOST:    --at {planned_fault}: the test process was killed (the machine may have run out of memory)"
        )
    replay = "--use-sandbox --at" if is_sandbox_required(tried.bash_check) else "--at"
    for planned_fault, result in failed:
        location = f"line {result.line}: " if result.line else ""
        report.append(f"BROKEN:  {replay} {planned_fault}: {location}{clean(result.failures[0])}")
        report += _format_known_issue(result)
    return report


def _format_known_issue(result: ScriptRun) -> list[str]:
    return [f"known:   {issue}"] if (issue := result.known_issue) else []


def _format_shutdown_warning(run: ScriptRun) -> list[str]:
    if run.failures or not run.overlapping_shutdowns:
        return []
    return [f"warning: {describe_overlapping_shutdowns(run.overlapping_shutdowns)}"]


def _format_advice(runs: Sequence[ScriptRun]) -> list[str]:
    return [f"next:    {advice}"] if (advice := advise_on_skipped_commands(runs)) else []


def _serialize_skipped(runs: Sequence[ScriptRun]) -> dict[str, object]:
    commands = dict.fromkeys(command for run in runs for command in run.skipped_commands)
    return {"refused": [command.as_dict() for command in commands], "next": advise_on_skipped_commands(runs) or None}


def _measure_failure_cost(tried: ScriptResults) -> FailureCost:
    cost = FailureCost()
    for fault, result in tried.hurt:
        if fault.position is Position.TOLERANCE:
            cost.add(result.summary(Case(SCRIPT_REQUEST, planned_faults=(fault,))))
    return cost


def _find_skipped_handovers(tried: ScriptResults) -> SkippedHandovers:
    skipped = SkippedHandovers()
    skipped.add(tried.fault_free.judged.switch_restarts)
    for fault, result in tried.hurt:
        skipped.add(result.judged.switch_restarts, (fault,))
    return skipped


def _output_tail(result: ScriptRun) -> list[str]:
    return [f"    {clean(line)}" for line in result.output.splitlines()[-10:]]


def script_results_data(name: str, tried: ScriptResults) -> dict[str, object]:
    """Return the results as JSON data."""
    return {
        "apiVersion": "ovnswap/v1",
        "kind": "ScriptRuns",
        "script": name,
        "verdict": tried.verdict,
        "way": tried.execution_method,
        "bashCheck": serialize_bash_check(tried.bash_check),
        "stubs": [stub.as_dict() for stub in tried.stubs],
        "runs": 1 + len(tried.hurt),
        "places": tried.total,
        "calm": {
            "exitCode": tried.fault_free.code,
            "changes": len(tried.fault_free.changes),
            "broken": list(tried.fault_free.verdict[1]),
            "knownIssue": tried.fault_free.known_issue or None,
        },
        "exposure": exposure_data(
            measure_script_exposure(tried.fault_free),
            _measure_failure_cost(tried),
            lambda case: f"--at {case.planned_faults[0]}",
        ),
        "switchRestarts": serialize_restarts(tried.fault_free.judged.switch_restarts),
        "runsWithSkippedHandovers": _find_skipped_handovers(tried).runs,
        "lost": [str(fault) for fault in tried.lost],
        "branches": [finding.as_dict() for finding in tried.branches],
        **_serialize_skipped(tried.all_runs),
        **serialize_uncopied(tried.spec),
        "broken": [
            {
                "fault": str(fault),
                "exitCode": result.code,
                "broken": list(result.failures),
                "knownIssue": result.known_issue or None,
            }
            for fault, result in tried.failed_runs
        ],
    }


# Lint findings for a run, and attribution of a failure to a source line.

LATENT_RULES = ("FILES-EARLY", "FIRST-MOVED", "LABEL-RETURNS", "NEW-FIRST")
"""The lint rules for mistakes that do harm only if a fault also occurs.

A fault-free run cannot expose such a mistake, so these rules apply even if the run passed.
"""
HEALTH_CHECK_RULES = {"KICK-HEALTH": steps.Kick, "ADD-HEALTH": steps.Label}
"""The lint rules that require a check of the members' health, each with the type of step that must wait for it."""


def lint_script_run(
    subject: Subject, spec: ClusterSpec, fault_free: ScriptRun, again: RerunCallback
) -> tuple[LintFinding, ...]:
    """Return the lint findings for a script's source and for the changes that it made in the run ``fault_free``.

    To test whether the script checks member health before a kick, the callback ``again`` reruns it on the cluster
    ``spec`` with one member down.
    """
    source_findings = {(item.rule, item.line): item for item in _lint_source(subject, fault_free)}
    procedure = runbook_from_run(subject, fault_free)
    change_findings = [
        item
        for item in _lint_changes(procedure, fault_free)
        if item.rule in LATENT_RULES or fault_free.has_harmed_cluster
    ]
    if procedure is None:
        change_findings += lint_recovery_commands(subject.file, fault_free)
    else:
        change_findings += check_backups(subject.file, fault_free)
    reported = {rule for rule, _ in source_findings}
    result = [
        *source_findings.values(),
        *(
            _locate_finding(item, fault_free.changes[item.line - 1])
            for item in change_findings
            if item.rule not in reported
        ),
    ]
    kick = next((number for number, step in fault_free.made if isinstance(step, steps.Kick)), 0)
    remaining = _list_other_members(spec, procedure, fault_free)
    if (kick or reported & {*HEALTH_CHECK_RULES}) and len(remaining) > 1 and not spec.down and not spec.begin:
        rerun = again(replace(spec, down=(remaining[-1],)), len(fault_free.changes))
        unchecked = {
            rule for rule, kind in HEALTH_CHECK_RULES.items() if any(isinstance(step, kind) for _, step in rerun.made)
        }
        result = [item for item in result if item.rule not in HEALTH_CHECK_RULES or item.rule in unchecked]
        if kick and "KICK-HEALTH" in unchecked - reported:
            rule = next(candidate for candidate in RULES if candidate.id == "KICK-HEALTH")
            finding = rule.finding(
                subject.file, 0, f"the program kicks a member even when another member ({remaining[-1]}) is down"
            )
            result.append(_locate_finding(finding, fault_free.changes[kick - 1]))
    if procedure is None and not kick:
        result += _lint_unchecked_stop(subject, spec, fault_free, again)
    # A Deployment has its own progress deadline, but a DaemonSet does not.
    unbounded_wait = r"rollout status (?!.*--timeout)(?:.* )?(?:ds|daemonsets?)\b"
    waits = (check_missing_timeout(subject, call) for call in fault_free.calls if re.search(unbounded_wait, call.typed))
    return tuple(dict.fromkeys([*result, *(item for item in waits if item is not None)]))


def _list_other_members(spec: ClusterSpec, procedure: Runbook | None, run: ScriptRun) -> list[str]:
    """Return the members other than the target of ``procedure``, or else those that ``run`` did not kick."""
    members = spec.node_names()[: spec.members]
    if procedure is not None:
        return [name for name in members if name != procedure.node.name]
    kicked = {step.address for _, step in run.made if isinstance(step, steps.Kick)}
    return [name for name in members if spec.address(name) not in kicked] if kicked else []


def _lint_unchecked_stop(
    subject: Subject, spec: ClusterSpec, fault_free: ScriptRun, again: RerunCallback
) -> list[LintFinding]:
    """Warn if a maintenance program stops a member although another member is down."""
    members = spec.node_names()[: spec.members]
    stopped = fault_free.stopped_nodes[:1]
    if not stopped or len(members) != 3 or fault_free.failures or spec.down or spec.begin:
        return []
    down = [name for name in members if name not in stopped][-1]
    rerun = again(replace(spec, down=(down,)), len(fault_free.changes))
    if not rerun.has_lost_quorum or (change := rerun.suspect_change) is None:
        return []
    why = f"it stops a member even when another member ({down}) is down, which loses quorum"
    finding = build_line_finding(
        WILL_FAIL, change.file or subject.file, change.line, change.typed, CHECK_BEFORE_STOP.text, why
    )
    return [replace(finding, level=WARNING)]


def _lint_source(subject: Subject, baseline: ScriptRun) -> Iterator[LintFinding]:
    """Lint the script's source code against the cluster on which the run ``baseline`` started.

    Lines that lint cannot parse are not reported, because the run has executed them.
    """
    with suppress(BadInput):
        written = reader.infer_clusters(subject.data, subject.file)
        observed = runbook_from_run(subject, baseline)
        for inferred in written:
            if observed is not None and len(written) > 1 and inferred.verb != observed.verb:
                continue  # The file has several procedures, and the run executed a different one.
            node = observed.node.name if observed is not None and observed.verb == inferred.verb else ""
            procedures = reader.read_runbook(subject.data, subject.file, baseline.first, node, lab=True)
            read = next(other for other in procedures if other.line == inferred.line)
            read = _correct_operation(read, baseline)
            is_document = not is_program(subject.file)
            if is_document:
                yield from report_unrun_lines(read, baseline)
                read = drop_harmless_lines(read, baseline)
            guessed = any(not line.fails for line in read.unclear) and observed is not None and not is_document
            yield from (
                finding for finding in lint(read, baseline.first) if finding.rule not in LINE_RULES and not guessed
            )


def _correct_operation(procedure: Runbook, run: ScriptRun) -> Runbook:
    """Return ``procedure`` as a repair if ``run`` shows that it kicks a member only to let it rejoin."""
    made = [step for _, step in run.made]
    if procedure.verb not in (PlanVerb.REMOVE, PlanVerb.ADD) or any(isinstance(step, steps.SetEnv) for step in made):
        return procedure
    unlabeled = {step.node for step in made if isinstance(step, steps.Unlabel)}
    labeled = {step.node for step in made if isinstance(step, steps.Label)}
    if unlabeled != labeled or not any(isinstance(step, steps.Kick | steps.Leave) for step in made):
        return procedure
    has_rejoined = not run.failures and run.misled == inf
    has_deleted_pod = any(stop.reason is StopReason.REQUEST for stop in run.pod_stops)
    return replace(procedure, verb=PlanVerb.REPAIR.value) if has_rejoined or has_deleted_pod else procedure


def runbook_from_run(subject: Subject, ran: ScriptRun) -> Runbook | None:
    """Convert the cluster changes of the run ``ran`` to a runbook that lint can check.

    The line number of each step is the 1-based position of its change in the run. Return None unless the run removes,
    adds or replaces exactly one node.
    """
    observed, view = [step for _, step in ran.made], ran.first
    old = {step.node for step in observed if isinstance(step, steps.Unlabel)}
    new = {step.node for step in observed if isinstance(step, steps.Label)}
    if not old and any(isinstance(step, steps.SetEnv) for step in observed):
        kicked = {step.address for step in observed if isinstance(step, steps.Kick)}
        old = {node.name for node in view.nodes if node.address in kicked}
    old_node, new_node = view.node(min(old, default="")), view.node(min(new, default=""))
    node = old_node or new_node
    if node is None or len(old) > 1 or len(new) > 1 or old == new:
        return None
    verb = "add" if old_node is None else "remove" if new_node is None else "replace"
    written = tuple(RunbookStep(step, number, step.title) for number, step in ran.made)
    return Runbook(subject.file, verb, 1, node, written, (), newcomer=new_node if old_node else None)


def _lint_changes(procedure: Runbook | None, result: ScriptRun) -> list[LintFinding]:
    """Lint the changes of a run. If the program failed partway, do not report the remaining steps as missing."""
    if procedure is None:
        return []
    procedure = _add_observed_rollout(procedure, result)
    relevant = [
        finding for finding in lint(procedure, result.first) if finding.rule in (*LATENT_RULES, *ROOT_CAUSE_RULES)
    ]
    if result.code == 0:
        return relevant
    return [finding for finding in relevant if finding.line < procedure.steps[-1].line or not finding.is_omission]


def _add_observed_rollout(procedure: Runbook, run: ScriptRun) -> Runbook:
    """Insert a wait for the rollout at the point at which the old node's pod was deleted. A run records no waits."""
    deletions = (StopReason.ROLLOUT, StopReason.REQUEST)
    times = [stop.at for stop in run.pod_stops if stop.node == procedure.node.name and stop.reason in deletions]
    stopped_at = max(times, default=inf) + SERVER_STOP_SECONDS
    for index, written in enumerate(procedure.steps):
        if run.changes[written.line - 1].at > stopped_at:
            wait = replace(written, step=steps.RolloutStatus("Deployment", CENTRAL))
            return replace(procedure, steps=(*procedure.steps[:index], wait, *procedure.steps[index:]))
    return procedure


def _locate_finding(finding: LintFinding, request: RecordedRequest) -> LintFinding:
    return replace(finding, file=request.file or finding.file, line=request.line or 1)


def check_missing_timeout(subject: Subject, asked: RecordedRequest) -> LintFinding | None:
    """Return a finding for the command ``asked``, which waited forever for a lost node.

    Return None if the command runs under ``timeout``. Such a wait does not harm the cluster, but the operator has to
    interrupt it.
    """
    lines = [] if asked.file else subject.data.decode(errors="replace").splitlines()
    text = lines[asked.line - 1].strip() if 0 < asked.line <= len(lines) else asked.typed
    fix = (
        "add --timeout=600s"
        if "rollout status" in asked.typed
        else "add --timeout=600s, or limit the number of retries"
    )
    finding = build_line_finding(NO_TIMEOUT, asked.file or subject.file, asked.line, text, fix)
    return None if re.search(r"(?<!-)\btimeout ", text) else finding


def find_causing_change(spec: ClusterSpec, ran: ScriptRun, again: RerunCallback) -> RecordedRequest | None:
    """Return the cluster change that caused the fault-free run ``ran`` to fail, or None if there is no candidate.

    The run's events usually show that change. If they do not, and quorum was lost, the callback ``again`` reruns the
    program on the cluster ``spec``, stopping one script line earlier each time, up to three times. The result is the
    earliest change after which quorum is still lost.
    """
    blame, blamed = ran.blame, ran.suspect_change
    if blame is None or blame.is_traced or blamed is None or not ran.has_lost_quorum:
        return blamed
    for _ in range(3):
        before = [
            change
            for change in ran.changes[: blamed.number]
            if (change.file, change.line) != (blamed.file, blamed.line)
        ]
        if not before or not again(spec, before[-1].number).has_lost_quorum:
            break
        blamed = before[-1]
    return blamed


def infer_program_lab(subject: Subject, notify: Notify = discard) -> ClusterSpec:
    """Return the cluster that the user has stated for ``subject``, with the nodes that the program names."""
    verb = subject.verb if subject.shares_file else ""
    path, is_size_stated = Path(subject.file), bool(subject.stated_members)
    return build_script_case(
        path,
        subject.base,
        None,
        subject.arguments,
        verb,
        notify,
        is_size_stated=is_size_stated,
        new_nodes=subject.new_nodes,
    ).spec
