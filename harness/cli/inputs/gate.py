"""Load one argument of ``ovnswap gate`` with its baseline, decide how to test it, and run the gate on it.

With ``--base``, the baseline has the name and the settings that it had in the base commit.
"""

import re
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from math import inf
from pathlib import Path

from harness.errors import BadInput, parsing_file
from harness.util.decoding import UndecodableFile
from harness.util.files import TextFiles
from harness.util.phrases import count_noun
from harness.util.signals import StopFlag, stop_on_signals
from harness.util.timeout import WRAP_UP_SECONDS, Stuck, use_deadline
lazy from harness.cli.inputs import programs
lazy from harness.cli.inputs.files import plan_as_json
lazy from harness.cli.inputs.programs import check_single_procedure, read_file, warn_unchecked_rollback
lazy from harness.cli.options.gate import GateOptions, OptionResolver
lazy from harness.cli.options.procedure import check_not_file_reference
lazy from harness.cli.options.stubs import load_stubs
lazy from harness.cli.output import ProgressPrinter, print_message, status_line
lazy from harness.emulator.stubs import Stub, use_stubs
lazy from harness.gate import engine
lazy from harness.gate.baselines.approvals import PullRequestApproval
lazy from harness.gate.baselines.case_mapping import ClusterChange, ClusterSettings
lazy from harness.gate.baselines.compare import list_tested_sizes
lazy from harness.gate.baselines.inheritance import inherit_gaps
lazy from harness.gate.changed_files import check_not_procedure_module
lazy from harness.gate.cluster_matrix import DEFAULT_SPEC
lazy from harness.gate.exports import reject_unreadable_export
lazy from harness.gate.locations import point_to_edits
lazy from harness.gate.result import GateResult
lazy from harness.gate.script_driver import gate_idle_program, report_untested_program
lazy from harness.gate.script_evaluation import OnlySkippedChanges
lazy from harness.gate.settings import GateSettings
lazy from harness.gate.stage_runner import build_empty_result
lazy from harness.gate.subject import (
    OPERATIONS_BY_PROCEDURE,
    Subject,
    UnusableBaseline,
    built_in_subjects,
    match_built_in_procedures,
    subject_from_function,
    subject_from_saved_plan,
    subjects_from_file,
)
lazy from harness.procedures.custom.python_procedure import PythonProcedure
lazy from harness.procedures.plan import is_python_procedure, load
lazy from harness.project.find import CONFIG_FILE
lazy from harness.rehearsal.single_run import RunSummary
lazy from harness.rehearsal.worker_pool import connect_workers
lazy from harness.report.rehearsal.brief import format_first_failure
lazy from harness.runbooks.formats.exported_plans import is_export
lazy from harness.runbooks.formats.source_file import (
    NotARunbook,
    is_program,
    is_saved_plan,
    read_file_start,
    require_unix_line_endings,
)
lazy from harness.runbooks.runbook import ReadFailure
lazy from harness.runbooks.stated_nodes import SizeMismatch
lazy from harness.runbooks.unreached import UnreachedChanges
lazy from harness.util import limits


@contextmanager
def supervise_gate(settings: GateSettings, dask: str | None = None) -> Iterator[tuple[GateSettings, StopFlag]]:
    """Yield ``settings`` with the workers at ``dask``, and with a flag that a signal or the timeout sets."""
    with connect_workers(dask) if dask else nullcontext() as pool, stop_on_signals() as stop:
        if settings.budget is not None:
            stop.set_deadline(settings.started_at + settings.budget + WRAP_UP_SECONDS)
        yield replace(settings, should_stop=stop, pool=pool), stop


@dataclass(frozen=True, slots=True)
class GateInput:
    """One loaded argument of ``ovnswap gate``: a file, or the name of a procedure.

    ``subjects`` are the procedures that could be parsed, and ``parse_error`` is the error if parsing failed.
    ``program`` is set if the file can be executed as a whole on this machine.
    """

    subjects: Sequence[Subject]
    program: Subject | None = None
    parse_error: BadInput | None = None
    rejected: GateResult | None = None
    """The failed result for an exported plan that cannot be run, because ovnswap does not understand an edit to it."""

    def select_baseline(self, candidate: Subject) -> Subject:
        """Return the procedure of this argument with which to compare ``candidate``.

        That is the procedure for the same operation, such as ``remove``. A program that is executed as a whole is
        compared with this argument executed in the same way.
        """
        for subject in (self.program, *self.subjects):
            if subject is not None and subject.verb == candidate.verb:
                return subject
        raise UnusableBaseline(
            f"the baseline has no procedure to {candidate.verb} a node", todo="pass a different baseline to --against"
        )

    def check_size(self, members: int | None) -> None:
        """Raise :class:`BadInput` if the stated size does not apply, because the file is a plan for another size."""
        for subject in self.subjects:
            if members and subject.is_plan and members not in subject.member_counts:
                size = count_noun(subject.member_counts[0], "member")
                raise BadInput(
                    f"{subject.label} is a plan for {size}, but the stated size is {members}",
                    todo=f"plan again, or state {size} for this file with --members or in {CONFIG_FILE}",
                )

    def run_gate(self, settings: GateSettings, baseline: GateInput | None = None) -> list[GateResult]:
        """Run the gate on this argument. Raises :class:`BadInput` if it can be neither run nor parsed."""
        if self.rejected is not None:
            return [self.rejected]
        print_message(_format_start_line([self.program] if self.program else self.subjects, settings))
        if self.program is None:
            return [_run_parsed(subject, settings, baseline) for subject in self.subjects]
        try:
            return [_run_gate(self.program, settings, baseline)]
        except UnusableBaseline, SizeMismatch:
            raise
        except UndecodableFile:
            raise  # Another method could pass a file that cannot run.
        except BadInput as error:
            return self._run_without_program(self.program, error, settings, baseline)

    def _run_without_program(
        self, program: Subject, error: BadInput, settings: GateSettings, baseline: GateInput | None
    ) -> list[GateResult]:
        """Gate a file whose first run as a whole raised ``error``. Raise an error if there is no other method."""

        is_document = not is_program(program.file)
        if self.parse_error is not None and not is_document:
            with suppress(BadInput):
                if idle := gate_idle_program(program, settings):
                    return [idle]
        if isinstance(error, OnlySkippedChanges) and not is_document:
            # Unlike an error, an inconclusive result has reports, and a pull request can approve it.
            return [report_untested_program(program, settings, error.run, settings.clock())]
        if self.parse_error is not None:
            if is_document or isinstance(self.parse_error, UnreachedChanges):
                print_message(f"note: {error}")
                raise self.parse_error from None
            raise error
        if not self.subjects:
            raise error
        if is_document:
            return [_run_parsed(subject, settings, baseline) for subject in self.subjects]
        if program.arguments:  # The user has stated how the program runs, so no other method may replace that.
            raise error
        subjects = _mark_substituted(self.subjects, f"it cannot run as written: {error.seen}")
        return [_run_parsed(subject, settings, baseline) for subject in subjects]


def _mark_substituted(subjects: Sequence[Subject], reason: str) -> list[Subject]:
    print_message(f"note: the gate fills in the nodes of {subjects[0].file}, because {reason}")
    return [replace(subject, substitution=reason) for subject in subjects]


def _run_parsed(subject: Subject, settings: GateSettings, baseline: GateInput | None) -> GateResult:
    """Gate one procedure. If a runbook cannot run, return only its lint findings."""
    try:
        return _run_gate(subject, settings, baseline)
    except BadInput as error:
        if subject.is_plan or isinstance(error, UnusableBaseline):
            raise
        no_runs = build_empty_result(subject, settings, settings.clock())
        findings = tuple(subject.findings(subject.select_clusters(settings.profiles)[0]))
        return replace(no_runs, findings=findings, not_run_reason=str(error))


def _load_input(name: str, options: GateOptions) -> GateInput:
    """Load one argument of the gate, and decide whether it is parsed into procedures, executed, or both.

    A script or other program is executed if that is possible on this machine. So is a document with commands that
    cannot be parsed. Raises :class:`BadInput` if the file is not a runbook, or can be neither parsed nor executed.
    """
    if options.as_is:
        if not Path(name).is_file():
            raise BadInput(f"script {name!r} not found", todo="pass the path of a shell or Python script")
        return GateInput([], build_program(name, read_file(name), options))
    if options.has_stated_nodes:
        return GateInput([], _load_with_stated_nodes(name, options))
    # Check for a saved plan first, so that a YAML plan is not mistaken for an Ansible playbook.
    if Path(name).is_file() and is_saved_plan(read_file_start(name)):
        return GateInput(load_subjects(name, options))
    check_not_procedure_module(name)
    # An export is executed step by step like a plan, even if it is a shell script.
    if Path(name).is_file() and is_export(content := read_file_start(name)):
        with parsing_file(name):
            rejected = reject_unreadable_export(content, name)
        return GateInput([], rejected=rejected) if rejected else GateInput(load_subjects(name, options))
    is_executable, parse_error = is_program(name), None
    subjects: list[Subject] = []
    try:
        subjects = load_subjects(name, options)
    except BadInput as error:
        has_no_commands = isinstance(error, NotARunbook) and not (is_executable and programs.calls_other_files(name))
        needs_execution = error.kind in (ReadFailure.UNRECOGNIZED_LINE, ReadFailure.UNKNOWN_PURPOSE)
        if has_no_commands or isinstance(error, UndecodableFile) or not (is_executable or needs_execution):
            raise
        parse_error = error
    is_executable = is_executable or any(subject.runs_in_lab for subject in subjects)
    data, arguments = read_file(name) if parse_error or is_executable else b"", options.arguments
    if options.sandbox and (parse_error or is_executable) and (reason := programs.unavailable_reason()):
        raise BadInput(
            f"cannot run {name} on this machine",
            why=reason,
            todo="remove --sandbox; shell scripts do not need a sandbox",
        )
    reason = programs.unavailable_reason(name) if parse_error or is_executable else ""
    reason = reason or programs.find_placeholder(data, name)
    if parse_error and reason:
        raise parse_error
    if reason and is_program(name):
        return GateInput(_mark_substituted(subjects, reason))
    if reason or not (is_executable or parse_error):
        return GateInput(subjects)
    if options.node and not arguments and re.search(rb"\$\{?1\b", data):
        arguments = (options.node,)
    return GateInput(subjects, build_program(name, data, replace(options, arguments=arguments)), parse_error)


def _load_with_stated_nodes(name: str, options: GateOptions) -> Subject:
    """Return the file ``name`` as a program. Any other method would select the nodes itself, and ignore the table."""
    if not Path(name).is_file() or is_saved_plan(content := read_file_start(name)) or is_export(content):
        reason = "it is a plan or a Python procedure"
    else:
        reason = programs.unavailable_reason(name) or programs.find_placeholder(read_file(name), name)
    if reason:
        raise BadInput(
            f"the keys new-nodes and down in {CONFIG_FILE} need a file that runs as written, but {name} cannot",
            why=reason,
            todo="remove these keys, and state a cluster file with the key file",
        )
    return build_program(name, read_file(name), options)


def build_program(name: str, data: bytes, options: GateOptions) -> Subject:
    """Return the subject for a program that runs as it is written, on the stated cluster."""
    program = Subject.program(name, data, options.program_lab, options.arguments)
    return replace(
        program,
        cluster_files=options.froms,
        stated_members=options.members or 0,
        max_stall=options.max_stall,
        new_nodes=options.new_nodes,
        stated_options=options.stated_options,
    )


def load_subjects(text: str, options: GateOptions) -> list[Subject]:
    """Return the procedures to test for the argument ``text``, which is a file name or a procedure name.

    An existing file takes precedence over a procedure of the same name.
    """
    subjects = _find_subjects(text, options)
    return [
        replace(
            subject,
            accept_stall=options.accept_stall,
            max_stall=options.max_stall,
            stated_options=options.stated_options,
        )
        for subject in subjects
    ]


def _find_subjects(text: str, options: GateOptions) -> list[Subject]:
    base, cluster_files = options.user_cluster or DEFAULT_SPEC, options.froms
    sizes = (options.members,) if options.members else ()
    verb = "" if options.verb in (None, "all") else options.verb
    if match_built_in_procedures(text) and not Path(text).exists():
        subjects = [
            subject for subject in built_in_subjects(text, sizes, base, cluster_files) if verb in ("", subject.verb)
        ]
        if not subjects:
            raise BadInput(f"{text} has no procedure to {verb} a node", todo="remove --verb")
        return subjects
    if is_python_procedure(text) and not Path(text).exists():
        return [subject_from_function(PythonProcedure.from_argument(text), verb, sizes, base, cluster_files)]
    check_not_file_reference(text)
    data = read_file_start(text, f", or name a built-in procedure: {', '.join(OPERATIONS_BY_PROCEDURE)}")
    if is_saved_plan(data):
        with parsing_file(text):
            plan = load(plan_as_json(TextFiles().read(text, "", limits.PLAN)), text)
            if verb not in ("", plan.verb):
                raise BadInput(f"{text} has no procedure to {verb} a node", todo="remove --verb")
            return [subject_from_saved_plan(plan, data, text, base, cluster_files)]
    warn_unchecked_rollback(data, text)
    if not options.verb:
        with parsing_file(text):
            check_single_procedure(data, text, DEFAULT_SPEC.label[0])
    with parsing_file(text):
        return subjects_from_file(data, text, options.node, options.verb or "", sizes, base, cluster_files)


def _run_gate(subject: Subject, settings: GateSettings, against: GateInput | None = None) -> GateResult:
    """Gate one procedure. If it is stuck after the timeout, it is inconclusive, and the others keep their verdicts."""
    baseline, started_at = against.select_baseline(subject) if against is not None else None, settings.clock()
    with ExitStack() as stack:

        def announce_failure(number: int, run: RunSummary) -> None:
            print_message(format_first_failure(number, run))
            if not subject.is_plan:
                # A slow run after the timeout must not discard this failure. The sandbox limits each run anyway.
                stack.enter_context(use_deadline(inf))

        try:
            result = _run_with_progress(subject, replace(settings, on_first_failure=announce_failure), baseline)
        except Stuck as stuck:
            no_runs = build_empty_result(subject, settings, started_at)
            return replace(no_runs, has_missing_runs=True, incomplete_reason=f"the time budget ran out, and {stuck}")
    return result if baseline is None else point_to_edits(result, baseline)


def _run_with_progress(subject: Subject, settings: GateSettings, baseline: Subject | None) -> GateResult:
    started = time.monotonic()
    with status_line(f"gating {subject.label}") as live:
        show = live or ProgressPrinter()

        def report_progress(stage: str, runs: int, failed: int) -> None:
            seconds = time.monotonic() - started
            show(f"{subject.label}: {stage}: {count_noun(runs, 'run')}, {seconds:.0f} s, {failed} failed")

        return engine.run_gate(subject, settings, report_progress, baseline, notify=print_message)


def _format_start_line(subjects: Sequence[Subject], settings: GateSettings) -> str:
    limit = f", limited to {count_noun(settings.runs, 'run')}" if settings.runs else ""
    return f"gating {', '.join(subject.label for subject in subjects)}: {settings.depth} depth{limit}"


@dataclass(frozen=True, slots=True)
class GateJob:
    """One argument of the gate with its own options, and the version that it is compared with."""

    name: str
    gated: GateInput
    options: GateOptions
    stubs: tuple[Stub, ...]
    baseline: GateInput | None = None

    def with_base(self, name: str, old_options: GateOptions) -> GateJob:
        """Return this job with the baseline ``name`` from the base commit, in which it had ``old_options``."""
        return replace(self, baseline=_load_base(name, old_options, self))

    def run(self, settings: GateSettings) -> list[GateResult]:
        settings = self.options.apply_releases(settings)
        with use_stubs(self.stubs):
            return [self._accept_known(result, settings) for result in self.gated.run_gate(settings, self.baseline)]

    def _accept_known(self, result: GateResult, settings: GateSettings) -> GateResult:
        """Return ``result`` with the gaps that a pull request inherits, and with its approval."""
        if settings.pull_request is None:
            return result
        compared = None
        if self.baseline is not None:
            # A procedure without runs was not compared with its base, so the base may lack it.
            with suppress(UnusableBaseline):
                result = inherit_gaps(result, self.baseline.select_baseline(result.subject), settings.pull_request)
            if result.baseline_name:
                compared = self.baseline.select_baseline(result.subject)
        return PullRequestApproval(result.subject, compared, settings).apply(result)


def load_job(name: str, resolver: OptionResolver) -> GateJob:
    options = resolver.resolve(name)
    stubs = load_stubs(options.stub, [name])
    with use_stubs(stubs):
        gated = _load_input(name, options)
        if Path(name).is_file():  # The base is exempt, so that a pull request can fix its line endings.
            require_unix_line_endings(read_file_start(name), name)
        gated.check_size(options.members)
    baseline = None if options.against is None else _load_baseline(options.against, options)
    return GateJob(name, gated, options, stubs, baseline)


def _load_baseline(name: str, options: GateOptions) -> GateInput:
    with use_stubs(load_stubs(options.stub, [name])):
        baseline = _load_input(name, replace(options, verb=options.verb or "all"))
    if baseline.rejected is not None:
        raise BadInput(
            f"cannot compare with {name}", why=baseline.rejected.not_run_reason, todo="use another --against"
        )
    return baseline


def _load_base(name: str, old_options: GateOptions, job: GateJob) -> GateInput:
    """Return the base ``name`` of ``job`` with its own settings, and with the change of the cluster, if any."""
    baseline = _load_baseline(name, old_options)
    if baseline.program is None and job.options.has_stated_nodes:  # Both versions must run in the same way.
        with use_stubs(load_stubs(old_options.stub, [name])):
            baseline = replace(baseline, program=build_program(name, read_file(name), old_options))
    old, new = _describe_cluster(old_options), _describe_cluster(job.options)
    if old == new:
        return baseline
    subjects = [
        replace(subject, cluster_change=ClusterChange(old, new, list_tested_sizes(subject)))
        for subject in baseline.subjects
    ]
    program = baseline.program
    if program is not None and job.gated.program is not None:
        change = ClusterChange(old, new, list_tested_sizes(program))
        is_resized = old.members != new.members and change.old_sizes != list_tested_sizes(job.gated.program)
        if is_resized or old.member_names != new.member_names:
            # No failure is inherited, and the durations can only be compared on the same cluster.
            with use_stubs(program.stubs):
                program = build_program(name, program.data, replace(job.options, arguments=job.gated.program.arguments))
        program = replace(program, cluster_change=change)
    return replace(baseline, subjects=subjects, program=program)


def _describe_cluster(options: GateOptions) -> ClusterSettings:
    return ClusterSettings(options.profiles, options.user_cluster, options.program_lab.begin, options.members)
