"""``ovnswap gate``: test runbooks and procedures, and pass or fail them before they are used on a cluster."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, replace
from itertools import product
from pathlib import Path

import click

from harness.addons.cmdline._version_changes import find_requested_releases
from harness.addons.gate import corpus_stage, program_result
from harness.addons.gate import engine as judge
from harness.addons.gate._approvals import APPROVALS_FILE, apply_approvals, parse_approvals
from harness.addons.gate._baseline import compare_steps_by_cluster, merge_step_changes
from harness.addons.gate._baseline_error import UnusableBaseline
from harness.addons.gate._not_simulated import select_starting_releases
from harness.addons.gate._selection import CaseSelection, Shard
from harness.addons.gate.cluster_matrix import CURRENT_PROFILES, DEFAULT_SPEC, VERSION_PROFILES
from harness.addons.gate.engine import GateSettings
from harness.addons.gate.mutation import scoring
from harness.addons.gate.mutation.runs import MutantResult
from harness.addons.gate.program_result import ControllerReport
from harness.addons.gate.report.github import (
    SUMMARY_LIMIT,
    format_annotations,
    format_job_summary,
    format_program_annotation,
)
from harness.addons.gate.report.junit import format_junit
from harness.addons.gate.report.mutants import format_mutation_scores, mutants_data
from harness.addons.gate.report.page import gate_page
from harness.addons.gate.report.text import format_gate_report, gate_data, overall_verdict
from harness.addons.gate.result import FAILED, INCONCLUSIVE, PASSED, GateResult
from harness.addons.gate.subject import (
    OPERATIONS_BY_PROCEDURE,
    Subject,
    built_in_subjects,
    match_built_in_procedures,
    subject_from_function,
    subject_from_saved_plan,
    subjects_from_file,
)
from harness.addons.gate.unreadable_export import reject_unreadable_export
from harness.addons.pasted.collect import is_cluster_file
from harness.addons.runbooks import reader as runbook
from harness.addons.runbooks.error_tags import ReadFailure
from harness.addons.runbooks.formats.exported_plans import is_export
from harness.addons.runbooks.formats.program_files import is_program
from harness.addons.runbooks.formats.source_file import NotARunbook
from harness.addons.runbooks.unreached import UnreachedChanges
from harness.cli._protected_files import check_not_protected
from harness.cli.inputs import programs
from harness.cli.inputs.changed_files import check_not_procedure_module, list_affected
from harness.cli.inputs.files import TextFiles, display_name, plan_as_json
from harness.cli.inputs.programs import (
    check_single_procedure,
    is_saved_plan,
    read_bytes,
    read_file,
    warn_unchecked_rollback,
)
from harness.cli.options._stubs import select_stubs, stub_option
from harness.cli.options.budget import apply_min_coverage, at_least_option, parse_duration
from harness.cli.options.common import DIRECTORY, FILE, PATH, details_option, from_option, output_options, shared_option
from harness.cli.options.procedure import check_not_file_reference
from harness.cli.options.values import ClusterOptions, OptionGroup, selected_versions
from harness.cli.output import (
    PROGRESS_INTERVAL,
    check_writable,
    make_directory,
    print_message,
    status_line,
    write,
    write_atomically,
)
from harness.cluster import Versions
from harness.cluster.kube_ovn_releases import ovs_patch_release
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode, parsing_file
from harness.operations.settings import state_directory
from harness.procedures._own_steps import list_commands
from harness.procedures.plan import is_python_procedure, load
from harness.procedures.python_procedure import PythonProcedure
from harness.rehearsal.dask_workers import connect_workers
from harness.rehearsal.faults.catalogue import get_fault
from harness.rehearsal.verdict import Verdict
from harness.report import json_data as data
from harness.report._brief import format_first_failure
from harness.report.page import render
from harness.util.phrases import count_noun
from harness.util.signals import stop_on_signals
from harness.util.tagged_text import has_tag

DEFAULT_BUDGET, DEFAULT_MUTANTS_BUDGET = "60s", "600s"
EXIT_CODES = {PASSED: ExitCode.OK, FAILED: ExitCode.FAILED, INCONCLUSIVE: ExitCode.INCONCLUSIVE}

_SELECTION_OPTIONS = ("faults", "shard", "dask")
_REPORT_FILES = ("gate.txt", "gate.json", "junit.xml", "summary.md", "gate.html")


@dataclass(frozen=True, slots=True)
class GateOptions(OptionGroup):
    """The options of ``ovnswap gate``: what to test, on which clusters, and where to write the result."""

    base: str | None
    node: str
    verb: str | None
    members: int | None
    froms: tuple[str, ...]
    kubernetes: str | None
    kube_ovn: str | None
    ovs: str | None
    time_budget: str | None
    at_least: str | None
    runs: int | None
    jobs: int | None
    replays: int
    time_scale: float
    corpus: Path | None
    mutants: bool
    as_is: bool
    controller: str | None
    manifests: Path | None
    fault: str | None
    strict: bool
    sandbox: bool
    report: Path | None
    job_summary: Path | None
    form: str
    path: Path | None
    details: bool
    arguments: tuple[str, ...] = ()
    """The arguments after ``--``."""
    profiles: tuple[Versions, ...] = ()
    """The combinations of releases to test."""
    share_budget: bool = False
    accept_stall: bool = False
    faults: str | None = None
    shard: str | None = None
    dask: str | None = None
    stub: tuple[str, ...] = ()

    @property
    def cluster(self) -> ClusterOptions:
        return ClusterOptions(
            kubernetes=self.kubernetes, kube_ovn=self.kube_ovn, ovs=self.ovs, time_scale=self.time_scale
        )

    def budget_seconds(self, default: str = "all") -> float | None:
        """Return ``--time-budget`` in seconds, or None if it is ``all``. Use ``default`` if the option is not set."""
        value = self.time_budget or default
        return None if value == "all" else parse_duration(value)

    def reject_options(self, mode: str, *names: str) -> None:
        """Raise :class:`BadInput` if an option in ``names`` is set. These have no effect with the flag ``mode``."""
        if option := next((name for name in names if getattr(self, name)), None):
            todo = "remove --as-is" if mode == "--as-is" else "remove the option"
            raise BadInput(f"--{option.replace('_', '-')} has no effect with {mode}", todo=todo)


@click.command(cls=programs.PassthroughCommand)
@click.argument("subjects", metavar="RUNBOOK|PLAN|PROCEDURE... [-- ARGUMENT...]", nargs=-1)
@click.option(
    "--against",
    "base",
    metavar="BASE",
    help="Compare the steps and the runs with this runbook or procedure, and fail if the result is worse. "
    f"To accept an intended difference, add the digest that the gate prints to ./{APPROVALS_FILE}.",
)
@click.option(
    "--node", default="", metavar="NAME", help="The target node, for a runbook written for a specific cluster."
)
@click.option(
    "--verb",
    type=click.Choice(("remove", "add", "replace", "repair", "recover", "all")),
    help="Test only this procedure. With `all`, test each procedure in the file. "
    "For MODULE:FUNCTION, the verb that it implements.",
)
@click.option(
    "--members",
    type=click.IntRange(1, 9),
    help="Test only this cluster size. Default: 3 and 5 members (2 and 4 before an add).",
)
@from_option
@shared_option(
    "--kubernetes",
    metavar="1.20",
    help="Test only this Kubernetes release. Default: four releases, starting with 1.36.",
)
@shared_option(
    "--kube-ovn",
    metavar="v1.13.15",
    help="Test only this Kube-OVN release. Default: one release for each version of its start script.",
)
@shared_option(
    "--ovs",
    metavar="3.1",
    help="Test only this OVS release. Default: the one that --kube-ovn ships, or else 3.1, 3.5.4 and the newest.",
)
@click.option(
    "--time-budget",
    metavar="60s|all",
    help=f"Simulation time limit for each runbook, plan or procedure. Default: {DEFAULT_BUDGET}; "
    f"{DEFAULT_MUTANTS_BUDGET} with --mutants; no limit with --runs.",
)
@click.option(
    "--share-budget", is_flag=True, help="Divide --time-budget equally among all runbooks, plans and procedures."
)
@at_least_option
@click.option(
    "--runs",
    type=click.IntRange(1),
    metavar="N",
    help="Limit the runs of each runbook, plan or procedure to N. Each stage gets at least one run, so a small N gives "
    "up to five more. The selection is deterministic.",
)
@click.option(
    "--faults",
    metavar="A,B",
    help="Inject only these fault types, which `ovnswap rehearse --help` lists. "
    "Default: all except those that no procedure survives.",
)
@click.option(
    "--shard",
    metavar="I/N",
    help="Run share I of N fixed shares of the cases, and give the verdict for that share. Use it in a CI matrix.",
)
@click.option("--dask", metavar="ADDRESS", help="Distribute the runs on a Dask cluster, such as tcp://SCHEDULER:8786.")
@click.option("--jobs", type=click.IntRange(1, 256), help="Number of worker processes. Default: one per CPU.")
@click.option(
    "--replays",
    type=click.IntRange(0, 99),
    default=1,
    show_default=True,
    help="Number of simulated runs to replay on real ovsdb-server processes.",
)
@click.option(
    "--time-scale",
    type=click.FloatRange(0.01, 10),
    default=0.1,
    show_default=True,
    help="Real seconds per cluster second in those replays.",
)
@click.option(
    "--corpus",
    type=PATH,
    metavar="DIR",
    help="Directory of known failures to test against. Default: scenarios/corpus if it exists, or else the "
    "built-in corpus.",
)
@click.option("--mutants", is_flag=True, help="Test the gate itself: inject bugs and count how many it detects.")
@click.option(
    "--as-is", is_flag=True, help="Run the scripts in a sandbox without analyzing them (see docs/how-to/gate.md)."
)
@click.option(
    "--controller",
    metavar="COMMAND",
    help="Test a controller that manages the membership while machines are added, removed or fail "
    "(see docs/how-to/gate-a-controller.md). The arguments are then event names from `ovnswap lab event`. "
    "Default: all events.",
)
@click.option(
    "--manifests",
    type=click.Path(exists=True, path_type=Path),
    metavar="PATH",
    help="With --controller: apply these manifests first. "
    "The controller gets the permissions, environment and files of the pod that they define.",
)
@click.option(
    "--fault",
    metavar="NAME@CHANGE|none",
    help="With --controller: inject only this fault. Copy its name from a report.",
)
@click.option(
    "--accept-stall",
    is_flag=True,
    help="Allow a plan or procedure to lose quorum temporarily while it restarts members. "
    "A plan that was saved with this option fails the gate without it.",
)
@stub_option
@click.option("--strict", is_flag=True, help="Treat lint warnings as errors.")
@click.option(
    "--sandbox",
    is_flag=True,
    help="Require the sandbox. If it is unavailable, exit with code 2 instead of only analyzing programs.",
)
@click.option(
    "--report",
    type=DIRECTORY,
    metavar="DIR",
    help="Write gate.txt, gate.html, gate.json, junit.xml and summary.md to DIR, which is created if needed.",
)
@click.option(
    "--summary",
    "job_summary",
    type=FILE,
    envvar="GITHUB_STEP_SUMMARY",
    metavar="FILE",
    help="Append a GitHub job summary to this file. Default: $GITHUB_STEP_SUMMARY.",
)
@click.option(
    "--list-affected",
    "search_root",
    type=click.Path(path_type=Path),
    metavar="DIR",
    help="Run nothing. Treat the arguments as changed files, and print what must be gated, one per line. This includes "
    "the Python procedures below DIR that import them.",
)
@output_options("text", "json", "junit", "github")
@details_option
@click.pass_context
def gate(context: click.Context, /, subjects: tuple[str, ...], search_root: Path | None, **_: object) -> None:
    """Check whether each RUNBOOK, saved PLAN or PROCEDURE is safe to use.

    PROCEDURE is guarded, documented, one of their verbs (guarded:remove), or your own Python function as
    package.module:function. The function is imported from the current directory and runs without a sandbox.

    The gate lints each argument, then simulates it with several cluster sizes, releases and roles of the target node.
    Until the time budget expires, it tests fault-free runs, single faults, known failures, random schedules and pairs
    of faults. The most revealing faults run first, and the default budget covers only a sample of them. It then replays
    the worst run on real ovsdb-server processes.

    Documents and shell scripts are interpreted as written, with each ARGUMENT, on clusters that have the nodes they
    name. So are the files that `ovnswap plan` exports. Playbooks, Makefiles and Python programs run in a bubblewrap
    sandbox. Without one, they are only analyzed.

    With --mutants, the gate injects one bug at a time, and counts the mutants that it fails in a short test. Add
    --against to measure it with a baseline. --runs N samples N mutants. The exit code is 1 if the gate fails fewer than
    95% of the non-equivalent mutants, which is usual without a baseline.

    Exit codes: 0 passed within the time budget, 1 failed (a lint error, a failed run, or worse than BASE), 2 invalid
    input, 7 too few runs for a verdict or for --at-least, or a change to the cluster was not simulated,
    130 interrupted.
    """
    options = GateOptions.from_params(context.params | {"form": context.params["form"] or "text"})
    check_writable(options.path)
    if options.job_summary is not None:
        check_not_protected(options.job_summary)
    if not subjects and options.controller is None:
        raise click.MissingParameter(ctx=context, param=context.command.params[0])
    if search_root is not None:
        if affected := list_affected(subjects, search_root):
            write("\n".join(affected), options.path)
        return
    subjects, cluster_files = _split_arguments(subjects, needed=options.controller is None)
    select_stubs(context, [*subjects, options.base or ""])
    uses_original_releases = any(Path(name).is_file() and _is_generated(read_bytes(name)) for name in subjects)
    releases = options.cluster
    if options.kube_ovn and not options.ovs and not uses_original_releases:
        releases = replace(releases, ovs=ovs_patch_release(options.kube_ovn) or None)
    profiles = tuple(
        {
            selected_versions(releases, row): 0
            for row in (VERSION_PROFILES if uses_original_releases else CURRENT_PROFILES)
        }
    )
    options = replace(
        options, froms=(*options.froms, *cluster_files), arguments=context.meta[programs.ARGUMENTS], profiles=profiles
    )
    if options.controller is not None:
        context.exit(_run_controller(options.controller, subjects, options))
    if options.fault:
        raise BadInput("--fault has no effect without --controller", todo="to select fault types, use --faults")
    if options.as_is:
        context.exit(_run_as_is(subjects, options))
    make_directory(options.report, _REPORT_FILES)
    settings = _build_settings(options)
    if (user_cluster := _lab_from_cluster_files(options)) is not None:
        settings = replace(settings, profiles=(user_cluster.versions,))
    if options.mutants:
        context.exit(run_mutation_tests(subjects, options, settings))
    # Read the file even without a baseline. After an error, ci/gate.sh gates the procedure again without --against.
    approvals = parse_approvals(read_bytes(APPROVALS_FILE)) if Path(APPROVALS_FILE).exists() else {}
    inputs = [_load_input(name, options, user_cluster) for name in subjects]
    baseline = (
        _load_input(options.base, replace(options, verb=options.verb or "all"), user_cluster)
        if options.base is not None
        else None
    )
    if baseline is not None and baseline.rejected is not None:
        raise BadInput(
            f"cannot compare with {options.base}", why=baseline.rejected.not_run_reason, todo="use another --against"
        )
    if options.share_budget and settings.budget is not None:
        count = sum(gate_input.procedure_count for gate_input in inputs)
        settings = replace(settings, budget=settings.budget / max(count, 1))
    results: list[GateResult] = []
    with connect_workers(options.dask) if options.dask else nullcontext() as pool, stop_on_signals() as stop:
        settings = replace(settings, should_stop=stop, pool=pool)
        for gate_input in inputs:
            selected = settings
            if not user_cluster and not options.kube_ovn:
                selected = gate_input.with_mentioned_release(settings, keep_ovs=bool(options.ovs))
            results += _approve(gate_input.run_gate(selected, baseline), baseline, selected, approvals)
            if stop.signal_received:
                break
    _write_reports(results, [], options)
    _print_results(results, options)
    context.exit(ExitCode.INTERRUPTED if stop.signal_received else EXIT_CODES[overall_verdict(results)])


def _warn_about_ignored_size(results: Sequence[GateResult], members: int | None) -> None:
    for result in results:
        sizes = {variant.members for variant in result.variants}
        if members and sizes and members not in sizes:
            print_message(
                f"warning: --members {members} was not applied, because {result.subject.label} appears to be written "
                f"for {min(sizes)} members. To test it on a copy of your cluster, use --from FILE"
            )


def _print_results(results: Sequence[GateResult], options: GateOptions) -> None:
    _warn_about_ignored_size(results, options.members)
    # A short pass already has a fixed width.
    folds = options.form == "text" and (options.details or overall_verdict(results) != PASSED)
    write(_format_results(results, [], options.form, details=options.details), options.path, folds=folds)


def _build_settings(options: GateOptions) -> GateSettings:
    directory = options.corpus or corpus_stage.find_default_corpus()
    return GateSettings(
        # Except with --mutants, --runs disables the default time budget, so a busy machine does not reduce coverage.
        budget=options.budget_seconds(
            DEFAULT_MUTANTS_BUDGET if options.mutants else "all" if options.runs else DEFAULT_BUDGET
        ),
        is_budget_strict=bool(options.time_budget),
        runs=options.runs,
        jobs=options.jobs or os.cpu_count() or 1,
        profiles=options.profiles,
        corpus=corpus_stage.load_corpus(directory) if directory is not None else (),
        max_real_replays=options.replays,
        time_scale=options.time_scale,
        strict=options.strict,
        min_coverage=options.at_least,
        selection=_build_selection(options),
    )


def _build_selection(options: GateOptions) -> CaseSelection:
    names = [] if options.faults is None else [get_fault(name.strip()).name for name in options.faults.split(",")]
    return CaseSelection(tuple(dict.fromkeys(names)), Shard() if options.shard is None else Shard.parse(options.shard))


def _approve(
    results: Sequence[GateResult], baseline: _GateInput | None, settings: GateSettings, approvals: Mapping[str, str]
) -> Iterator[GateResult]:
    """Yield ``results``, with ``approvals`` applied to those that were compared with ``baseline``."""
    for result in results:
        if baseline is not None and result.baseline_name:
            yield apply_approvals(result, baseline.select_baseline(result.subject), settings.profiles, approvals)
        else:
            yield result


def _is_generated(content: bytes) -> bool:
    """Return whether ``ovnswap plan`` wrote the file, in any format."""
    return is_export(content) or is_saved_plan(content)


@dataclass(frozen=True, slots=True)
class _GateInput:
    """One loaded argument of ``ovnswap gate``: a file, or the name of a procedure.

    ``subjects`` are the procedures that could be parsed, and ``parse_error`` is the error if parsing failed.
    ``program`` is set if the file can be executed as a whole on this machine.
    """

    subjects: Sequence[Subject]
    program: Subject | None = None
    parse_error: BadInput | None = None
    rejected: GateResult | None = None
    """The failed result for an exported plan that cannot be run, because ovnswap does not understand an edit to it."""

    @property
    def procedure_count(self) -> int:
        """The number of procedures that the gate runs for this argument."""
        return 1 if self.program is not None else len(self.subjects)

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

    def with_mentioned_release(self, settings: GateSettings, *, keep_ovs: bool) -> GateSettings:
        """Return ``settings`` with the Kube-OVN release that the file mentions, if it mentions exactly one.

        Also select the OVS release that it ships, unless ``keep_ovs`` is set.
        """
        if self.rejected is not None:
            return settings
        text = (self.program or self.subjects[0]).data.decode(errors="replace")
        releases = {
            *re.findall(r"(?i)kube-ovn[ :：版本]+v?(1\.\d\d\.\d{1,3})(?!\d)", re.sub(r"\S+/kube-ovn:\S+", "", text))
        }
        if "<!-- ovnswap plan" in text or any(subject.saved_plan for subject in self.subjects):
            return settings
        release = f"v{releases.pop()}" if len(releases) == 1 else ""
        if not release or release in find_requested_releases(text):  # An upgrade does not start on its target release.
            return replace(settings, profiles=select_starting_releases(settings.profiles, text))
        print_message(f"on: Kube-OVN {release}, which the file mentions; use --kube-ovn to test another release")
        ovs = "" if keep_ovs else ovs_patch_release(release)
        profiles = (replace(profile, kube_ovn=release, ovs=ovs or profile.ovs) for profile in settings.profiles)
        return replace(settings, profiles=tuple(dict.fromkeys(profiles)))

    def run_gate(self, settings: GateSettings, baseline: _GateInput | None = None) -> list[GateResult]:
        """Run the gate on this argument. Raises :class:`BadInput` if it can be neither run nor parsed."""
        if self.rejected is not None:
            return [self.rejected]
        print_message(_format_start_line([self.program] if self.program else self.subjects, settings))
        if self.program is not None:
            try:
                program_run = _run_gate(self.program, settings, baseline)
            except UnusableBaseline:
                raise
            except BadInput as error:
                from harness.addons.gate.script_stages import gate_idle_program

                if self.parse_error is not None:
                    with suppress(BadInput):
                        if is_program(self.program.file) and (idle := gate_idle_program(self.program, settings)):
                            return [idle]
                    if isinstance(self.parse_error, UnreachedChanges):
                        print_message(f"note: {error}")
                        raise self.parse_error from None
                    raise error if is_program(self.program.file) else self.parse_error from error
            else:
                always_refuses = {failure.verdict for failure in program_run.failures} == {
                    Verdict.REFUSED
                    # The lab is healthy, so a program that always refuses to run has not been tested. Test its parsed
                    # procedures instead, if there are any.
                }
                if not self.subjects or not always_refuses:
                    if baseline is not None:
                        _add_parsed_step_changes(program_run, self.subjects, baseline.subjects, settings)
                    return [program_run]
        results = []
        for subject in self.subjects:
            try:
                results.append(_run_gate(subject, settings, baseline))
            except BadInput as error:
                if subject.is_plan or isinstance(error, UnusableBaseline):
                    raise
                no_runs = judge.StageRunner((), settings, lambda *_: None, settings.clock()).result(subject, "")
                findings = tuple(subject.findings(subject.select_clusters(settings.profiles)[0]))
                results.append(replace(no_runs, findings=findings, not_run_reason=str(error)))
        return results


def _load_input(name: str, options: GateOptions, user_cluster: ClusterSpec | None) -> _GateInput:
    """Load one argument of the gate, and decide whether it is parsed into procedures, executed, or both.

    A script or other program is executed if that is possible on this machine. So is a document with commands that
    cannot be parsed. Raises :class:`BadInput` if the file is not a runbook, or can be neither parsed nor executed.
    """
    # Check for a saved plan first, so that a YAML plan is not mistaken for an Ansible playbook.
    if Path(name).is_file() and is_saved_plan(read_bytes(name)):
        return _GateInput(_load_subjects(name, options, user_cluster))
    check_not_procedure_module(name)
    # An export is executed step by step like a plan, even if it is a shell script.
    if Path(name).is_file() and is_export(content := read_bytes(name)):
        with parsing_file(name):
            rejected = reject_unreadable_export(content, name)
        return (
            _GateInput([], rejected=rejected) if rejected else _GateInput(_load_subjects(name, options, user_cluster))
        )
    is_executable, parse_error = is_program(name), None
    subjects: list[Subject] = []
    try:
        subjects = _load_subjects(name, options, user_cluster)
    except BadInput as error:
        has_no_commands = isinstance(error, NotARunbook) and not (is_executable and programs.calls_other_files(name))
        needs_execution = has_tag(error.seen, ReadFailure.UNRECOGNIZED_LINE, ReadFailure.UNKNOWN_PURPOSE)
        if has_no_commands or not (is_executable or needs_execution):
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
    if reason or not (is_executable or parse_error):
        return _GateInput(subjects)
    if options.node and not arguments and re.search(rb"\$\{?1\b", data):
        arguments = (options.node,)
    program = Subject.program(name, data, _program_lab(options, user_cluster), arguments)
    return _GateInput(subjects, replace(program, cluster_files=options.froms), parse_error=parse_error)


def _program_lab(options: GateOptions, user_cluster: ClusterSpec | None) -> ClusterSpec:
    """Return the lab for programs: a copy of the user's cluster, or else the default lab with one spare node."""
    return user_cluster or replace(DEFAULT_SPEC, members=options.members or 3, spares=1, versions=options.profiles[0])


def _run_as_is(subjects: Sequence[str], options: GateOptions) -> ExitCode:
    """Implement ``--as-is``: run the scripts without analyzing them first."""
    from harness.addons.gate import script_campaign as as_is

    options.reject_options(
        "--as-is", "accept_stall", "node", "verb", "mutants", "report", "share_budget", *_SELECTION_OPTIONS
    )
    if options.form not in ("text", "json"):
        raise BadInput(
            f"-o {options.form} is not supported with --as-is", todo="use -o text or -o json, or remove --as-is"
        )
    if missing := [name for name in subjects if not Path(name).is_file()]:
        raise BadInput(f"script {missing[0]!r} not found", todo="pass the path of a shell or Python script")
    spec, arguments, budget = (
        _program_lab(options, _lab_from_cluster_files(options)),
        options.arguments,
        options.budget_seconds(),
    )
    results: dict[str, as_is.ScriptResults] = {}
    for name in subjects:
        case = as_is.build_script_case(Path(name), spec, None, arguments, notify=print_message)
        results[name] = as_is.rehearse_script(
            as_is.Script(Path(name), arguments), case, options.runs, budget, options.jobs, print_message
        )
        if results[name].stopped:
            break
    if options.form == "json":
        write(data.dump({"scripts": [as_is.script_results_data(*item) for item in results.items()]}), options.path)
    else:
        write("\n".join(line for item in results.items() for line in as_is.format_script_results(*item)), options.path)
    return program_result.overall_exit_code(
        apply_min_coverage(result.exit_code, result.coverage_level, options.at_least) for result in results.values()
    )


def _run_controller(command: str, events: Sequence[str], gate_options: GateOptions) -> int:
    """Implement ``--controller``: test a program that changes the membership autonomously."""
    gate_options.reject_options(
        "--controller", "accept_stall", "as_is", "at_least", "mutants", "node", "share_budget", "strict", "verb"
    )
    gate_options.reject_options("--controller", "stub", *_SELECTION_OPTIONS)
    make_directory(gate_options.report, _REPORT_FILES)
    if reason := programs.unavailable_reason():
        raise BadInput(f"cannot run a controller on this machine: {reason}")
    from harness.addons.controllers import campaign as controllers
    from harness.addons.controllers.single_run import Controller
    from harness.cli.controller_gate import run_controller_gate

    controller = Controller(command, Path.cwd(), gate_options.manifests and gate_options.manifests.absolute())
    budget, spec = gate_options.budget_seconds(), _program_lab(gate_options, _lab_from_cluster_files(gate_options))
    option_values = [
        (name, getattr(gate_options, name))
        for name in ("controller", "manifests", "members", "kubernetes", "kube_ovn", "ovs")
    ]
    option_values += [("from", name) for name in gate_options.froms]
    options = [word for name, value in option_values if value for word in (f"--{name.replace('_', '-')}", str(value))]
    logs = gate_options.report or state_directory() / f"gate-{time.strftime('%Y%m%d-%H%M%S')}-{os.getpid()}"
    trial = controllers.CampaignSettings(
        spec, gate_options.runs, gate_options.fault, budget, gate_options.jobs, options, logs
    )
    result = run_controller_gate(controller, events, trial)
    _write_reports([], [result], gate_options)
    write(_format_results([], [result], gate_options.form), gate_options.path)
    return result.code


def _split_arguments(names: Sequence[str], *, needed: bool = True) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Split the arguments into the procedures or scripts to test, and the files that describe the cluster."""
    files = tuple(name for name in names if _is_cluster_input(name, first=needed and name == names[0]))
    subjects = tuple(name for name in names if name not in files)
    if not subjects and needed:
        raise BadInput(f"{files[0]} is a cluster file, not a runbook or plan", todo=f"ovnswap gate RUNBOOK {files[0]}")
    return subjects, files


def _is_cluster_input(name: str, *, first: bool) -> bool:
    """Return whether the argument ``name`` describes the cluster, as opposed to a procedure to test.

    A file from ``ovnswap collect`` always does. A directory or saved kubectl output also does, unless ``first`` is
    true, because the first argument is expected to be a procedure.
    """
    if not Path(name).is_file():
        return not first and Path(name).is_dir() and not match_built_in_procedures(name)
    content = read_bytes(name)
    if is_cluster_file(content):
        return True
    if first or is_saved_plan(content) or is_program(name) or Path(name).suffix in (".md", ".sh"):
        return False
    from harness.addons.pasted.reader import (  # Imported lazily, because most runs have no cluster file.
        Text,
        gather_facts,
    )

    try:
        gather_facts([Text(name, content.decode(errors="replace"))])
        return not runbook.infer_clusters(content, name)
    except BadInput:
        return False


def _lab_from_cluster_files(options: GateOptions) -> ClusterSpec | None:
    """Return a lab that copies the cluster in the ``--from`` files, or None if there are no such files."""
    if not options.froms:
        return None
    if options.members or options.mutants:
        option = "--members" if options.members else "--mutants"
        raise BadInput(
            f"{option} has no effect with --from", why="the input files define the cluster", todo="remove the option"
        )
    from harness.addons.pasted import cluster_spec as twin

    cluster = twin.spec_from_files(options.froms, options.cluster)
    print_message(f"on: labs modeled on the cluster in {', '.join(map(display_name, options.froms))}")
    for assumption in cluster.assumptions:
        print_message(f"assumed: {assumption}")
    return cluster.spec


def _load_subjects(text: str, options: GateOptions, user_cluster: ClusterSpec | None = None) -> list[Subject]:
    """Return the procedures to test for the argument ``text``, which is a file name or a procedure name.

    An existing file takes precedence over a procedure of the same name. ``user_cluster`` is the cluster to run them on,
    if the user described one.
    """
    subjects = _find_subjects(text, options, user_cluster)
    return [replace(subject, accept_stall=options.accept_stall) for subject in subjects]


def _find_subjects(text: str, options: GateOptions, user_cluster: ClusterSpec | None) -> list[Subject]:
    base, cluster_files = user_cluster or DEFAULT_SPEC, options.froms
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
    data = read_bytes(text, f", or name a built-in procedure: {', '.join(OPERATIONS_BY_PROCEDURE)}")
    if is_saved_plan(data):
        with parsing_file(text):
            plan = load(plan_as_json(TextFiles().read(text, "")), text)
            if verb not in ("", plan.verb):
                raise BadInput(f"{text} has no procedure to {verb} a node", todo="remove --verb")
            return [subject_from_saved_plan(plan, data, text, base, cluster_files)]
    warn_unchecked_rollback(data, text)
    if not options.verb:
        with parsing_file(text):
            check_single_procedure(data, text, DEFAULT_SPEC.label[0])
    with parsing_file(text):
        return subjects_from_file(data, text, options.node, options.verb or "", sizes, base, cluster_files)


def run_mutation_tests(subjects: Sequence[str], options: GateOptions, settings: GateSettings) -> ExitCode:
    """Implement ``--mutants``: measure how many injected bugs the gate detects."""
    options.reject_options("--mutants", "share_budget", *_SELECTION_OPTIONS)
    if options.at_least or options.form not in ("text", "json"):
        raise BadInput(
            "--mutants does not support --at-least, or formats other than text and json",
            todo="remove those options",
        )
    chosen, scores = list[Subject](), list[scoring.MutationScore]()
    for text in subjects:  # If a program can run here, its mutants are executed instead of analyzed.
        if not is_program(text) or is_saved_plan(read_bytes(text)):
            chosen += _load_subjects(text, options)
        elif reason := programs.unavailable_reason(text) or programs.find_placeholder(read_file(text), text):
            print_message(f"note: {text} is only analyzed, not run: {reason}")
            chosen += _load_subjects(text, options)
        else:
            chosen.append(Subject.program(text, read_file(text), _program_lab(options, None), options.arguments))
    baselines = [_load_mutants_baseline(subject, options) for subject in chosen]
    with stop_on_signals() as stop:
        for subject, baseline in zip(chosen, baselines, strict=True):
            scores.append(_score_mutants(subject, baseline, settings, stop))
            if stop.signal_received:
                break
    write(
        data.dump(mutants_data(scores)) if options.form == "json" else "\n".join(format_mutation_scores(scores)),
        options.path,
    )
    if stop.signal_received:
        return ExitCode.INTERRUPTED
    if any(score.percent < scoring.MIN_SCORE_PERCENT for score in scores if not score.has_too_few_mutants):
        return ExitCode.FAILED
    return ExitCode.INCONCLUSIVE if any(score.has_too_few_mutants for score in scores) else ExitCode.OK


def _load_mutants_baseline(subject: Subject, options: GateOptions) -> Subject | None:
    """Return the procedure of ``--against`` with which to compare the mutants of ``subject``, if the option is set."""
    if options.base is None:
        return None
    if subject.procedure == ProcedureName.SCRIPT:
        raise BadInput(f"--mutants does not support --against for the program {subject.file}", todo="remove --against")
    return _GateInput(_load_subjects(options.base, replace(options, verb="all"))).select_baseline(subject)


def _score_mutants(
    subject: Subject, baseline: Subject | None, settings: GateSettings, stopped: Callable[[], bool]
) -> scoring.MutationScore:
    last_report = started = time.monotonic()

    def report_progress(results: tuple[MutantResult, ...], total: int) -> None:
        nonlocal last_report
        now = time.monotonic()
        if now - last_report >= PROGRESS_INTERVAL:
            last_report = now
            killed = sum(result.killed for result in results)
            tested = f"{len(results)} of {count_noun(total, 'mutant')}"
            print_message(f"{subject.label}: {tested}, {killed} killed, {now - started:.0f} s")

    print_message(f"testing mutants of {subject.label}")
    if subject.procedure == ProcedureName.SCRIPT:
        from harness.addons.gate.mutation import scripts as program_mutants

        return program_mutants.score_script_mutants(
            subject, replace(settings, should_stop=stopped), report_progress, print_message
        )
    return scoring.score_plan_mutants(subject, settings, stopped, report_progress, baseline=baseline)


def _run_gate(subject: Subject, settings: GateSettings, against: _GateInput | None = None) -> GateResult:
    baseline = against.select_baseline(subject) if against is not None else None
    last_report = started = time.monotonic()
    settings = replace(settings, on_first_failure=lambda number, run: print_message(format_first_failure(number, run)))
    with status_line(f"gating {subject.label}") as show:

        def report_progress(stage: str, runs: int, failed: int) -> None:
            nonlocal last_report
            now = time.monotonic()
            message = f"{subject.label}: {stage}: {runs} run{'s' * (runs != 1)}, {now - started:.0f} s, {failed} failed"
            if show is not None:
                show(message)
            elif now - last_report >= PROGRESS_INTERVAL:
                last_report = now
                print_message(message)

        if subject.is_plan:
            result = judge.gate_plan(subject, settings, report_progress, baseline)
            if not result.variants:
                return result
            plan, _ = result.subject.plan(result.variants[0])
            return replace(result, command_step_count=len(list_commands(plan)))
        from harness.addons.gate import script_stages as plays

        if subject.verb == PlanVerb.RECOVER:
            subject, baseline = _to_recovery_script(subject), baseline and _to_recovery_script(baseline)
        run = plays.gate_program if subject.procedure == ProcedureName.SCRIPT else plays.gate_runbook
        return run(subject, settings, report_progress, print_message, baseline)


def _format_start_line(subjects: Sequence[Subject], settings: GateSettings) -> str:
    limits = []
    if settings.runs:
        limits.append(count_noun(settings.runs, "run"))
    if settings.budget is not None:
        limits.append(f"{settings.budget:g} s")
    labels = ", ".join(subject.label for subject in subjects)
    each = " for each" if len(subjects) > 1 else ""
    return f"gating {labels}: the budget is {' or '.join(limits) or 'unlimited'}{each}"


def _to_recovery_script(subject: Subject) -> Subject:
    """Return a recovery runbook as a script, because no plan step can express the rebuilding of a database."""
    part = runbook.extract_procedure(subject.data, subject.file, subject.verb)
    return replace(subject, procedure=ProcedureName.SCRIPT, data=part, first_untestable_line=0)


def _add_parsed_step_changes(
    result: GateResult, subjects: Sequence[Subject], baselines: Sequence[Subject], settings: GateSettings
) -> None:
    """Add to a program's ``result`` how its parsed procedures differ from those of the baseline.

    The runs show only the changes to the cluster. The parsed steps also include checks, waits and backups.
    """
    lines: list[str] = []
    for subject, baseline in product(subjects, baselines):
        if subject.verb == baseline.verb:
            with suppress(UnusableBaseline):  # The comparison of the runs still applies.
                changes = compare_steps_by_cluster(subject, baseline, subject.select_clusters(settings.profiles[:1]))
                difference = merge_step_changes(changes.values())
                lines += difference.lines
                result.findings += difference.findings
    result.step_changes = tuple(lines) or result.step_changes


def _format_results(
    results: Sequence[GateResult], program_runs: Sequence[ControllerReport], output_format: str, *, details: bool = True
) -> str:
    match output_format:
        case "json":
            result = gate_data(results)
            if program_runs:
                code = program_result.overall_exit_code(
                    [EXIT_CODES[overall_verdict(results)], *(program.code for program in program_runs)]
                )
                verdicts = {code: verdict for verdict, code in EXIT_CODES.items()}
                result |= {
                    "verdict": verdicts.get(code, INCONCLUSIVE),
                    "programs": [dict(program.data) for program in program_runs],
                }
            return data.dump(result)
        case "junit":
            return format_junit(
                results, {program.name: "\n".join(program.lines) if program.code else "" for program in program_runs}
            )
    lines = [
        *format_gate_report(results, details=details),
        *(line for program in program_runs for line in ["", *program.lines]),
    ]
    if output_format == "github":
        lines[:0] = [
            *(
                format_program_annotation(program.name, program.lines, failed=bool(program.code))
                for program in program_runs
            ),
            *format_annotations(results),
        ]
    return "\n".join(lines if results else lines[1:] if lines[:1] == [""] else lines)


def _write_reports(
    results: Sequence[GateResult], program_runs: Sequence[ControllerReport], options: GateOptions
) -> None:
    """Write the report files, and append as much to the job summary as its size limit allows."""
    program_lines, directory, job_summary = (
        [line for program in program_runs for line in program.lines],
        options.report,
        options.job_summary,
    )
    try:
        if directory is not None:
            for name, form in (("gate.txt", "text"), ("gate.json", "json"), ("junit.xml", "junit")):
                write_atomically(directory / name, _format_results(results, program_runs, form).rstrip("\n") + "\n")
            write_atomically(directory / "summary.md", format_job_summary(results, programs=program_lines))
            write_atomically(directory / "gate.html", render(gate_page(results)))
            print_message(f"report written to {directory}")
        if job_summary is not None:
            existing_size = job_summary.stat().st_size if job_summary.exists() else 0
            with job_summary.open("a", encoding="utf-8") as stream:
                stream.write(format_job_summary(results, SUMMARY_LIMIT - existing_size, program_lines))
    except OSError as error:
        path = error.filename or directory or job_summary
        raise BadInput(f"cannot write {path}: {error.strerror}", todo="choose another path") from None
