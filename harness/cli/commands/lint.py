"""``ovnswap lint``: report the problems in a runbook."""

import re
from dataclasses import dataclass, replace
from pathlib import Path

import click

from harness import executors
from harness.cli.inputs import programs
from harness.cli.options.common import files_argument, output_options, source_options
from harness.cli.options.stubs import select_stubs, stub_option
from harness.cli.options.values import OptionGroup, is_option_set
from harness.errors import BadInput, ExitCode, parsing_file
from harness.util.decoding import UndecodableFile, decode_text, preview_text
lazy from harness.cli.inputs.cluster_source import ClusterSource
lazy from harness.cli.inputs.files import reject_cluster_file
lazy from harness.cli.inputs.lab_spec import build_lab_spec
lazy from harness.cli.inputs.new_cluster import open_lab
lazy from harness.cli.inputs.programs import check_single_procedure, read_file, warn_unchecked_rollback
lazy from harness.cli.inputs.runbooks import lab_for_runbook
lazy from harness.cli.inputs.snapshot import print_assumptions, take_snapshot
lazy from harness.cli.inputs.stated_cluster import read_procedure_settings
lazy from harness.cli.output import check_writable, print_message, write
lazy from harness.cluster import ClusterView
lazy from harness.cluster.kube_ovn_releases import NEWEST_KUBE_OVN
lazy from harness.cluster.plugin_syntax import describe_plugin_mismatch
lazy from harness.cluster.procedure_names import PlanVerb
lazy from harness.cluster.spec import ClusterSpec
lazy from harness.gate.branches import check_branches
lazy from harness.gate.lint_findings import (
    PREDICTING_RULES,
    downgrade_predictions,
    drop_executed_lines,
    explain_not_simulated,
    lint_exit_code,
)
lazy from harness.gate.script_lint import lint_by_running
lazy from harness.gate.subject import Subject, plan_to_runbook, translate_plan
lazy from harness.procedures.plan import is_python_procedure
lazy from harness.project.config import Statement
lazy from harness.project.stated_cluster import with_member_down
lazy from harness.report import json_data
lazy from harness.runbooks import reader
lazy from harness.runbooks.formats import exported_plans, source_file
lazy from harness.runbooks.lint import ERROR, LintFinding, report
lazy from harness.runbooks.lint import lint as runbook_lint
lazy from harness.runbooks.lint.rules import NOT_TRIED, NOT_UNDERSTOOD, WILL_FAIL
lazy from harness.runbooks.runbook import ReadFailure, Runbook, RunbookProblem


def _read_procedures(
    content: bytes, name: str, view: ClusterView, node: str, verb: str, *, lab: bool
) -> tuple[Runbook, ...]:
    """Parse the procedures in a file for the cluster ``view``.

    If ``lab`` is true, the cluster is simulated, so an exported plan must be translated to one of its nodes. The target
    is ``node`` if given. Otherwise, it is the plan's own target if the lab has a node of that name, or else any
    suitable node.
    """
    text = source_file.decode(content, name)
    export = exported_plans.read_export(text, None) if lab else None
    if export is None:
        return reader.read_runbook(content, name, view, node, verb=verb)
    plan, lines, unclear = export
    candidates = [
        candidate.name for candidate in view.nodes if (candidate in view.labelled()) is not (plan.verb == PlanVerb.ADD)
    ]
    node = node or (plan.target.node if view.node(plan.target.node) else candidates[-1])
    procedure = plan_to_runbook(translate_plan(plan, view, node), view, name, [line for line, _ in lines])
    return (replace(procedure, unclear=tuple(unclear), exported_commands=exported_plans.list_commands(text)),)


@dataclass(frozen=True, slots=True)
class LintOptions(OptionGroup):
    """The options of ``ovnswap lint``: the runbook, the procedure to check, and where to write the result."""

    file: str
    node: str
    verb: str | None
    strict: bool
    form: str | None
    path: Path | None


@click.command(cls=programs.PassthroughCommand)
@click.argument("file", metavar="RUNBOOK")
@files_argument
@click.option("--node", default="", metavar="NAME", help="The target node, if the runbook uses an example name.")
@click.option(
    "--verb",
    type=click.Choice(("remove", "add", "replace", "repair", "recover", "all")),
    help="The procedure to check, if the file has several. "
    "`replace` treats a removal and an addition as one procedure.",
)
@stub_option
@click.option("--strict", is_flag=True, help="Treat warnings as errors.")
@output_options("text", "json", "sarif")
@source_options
@click.pass_context
def lint(context: click.Context, /, **_: object) -> None:
    """Report the problems in RUNBOOK, which is a document or a script.

    The runbook is interpreted against a lab, or run in a sandbox. Each finding has an ID, a line number, an explanation
    and a suggested fix.

    Exit codes: 0 no errors, 1 errors (or warnings, with --strict), 2 not a runbook or its target node is unknown,
    7 no errors, but a command that changes the cluster did not run, or the file changes the Kube-OVN version.
    """
    options = LintOptions.from_params(context.params)
    check_writable(options.path)
    if is_python_procedure(options.file) and not Path(options.file).exists():
        todo = f"the gate lints it too: ovnswap gate {options.file} --runs 1"
        raise BadInput(f"{options.file} is a Python procedure, and lint reads only files", todo=todo)
    content = read_file(options.file)
    reject_cluster_file(content, options.file, "lint RUNBOOK")
    settings = read_procedure_settings(context, context.meta[programs.ARGUMENTS])
    select_stubs(context, settings.stubs, [options.file])
    source = ClusterSource.from_context(context)
    if source.stated_file:  # Check the runbook against that file, as if it were an argument.
        source = replace(source, backend=None, files=(source.stated_file,), unnamed=False)
    source = _start_before_upgrade(source, content)
    warn_unchecked_rollback(content, options.file)
    with parsing_file(options.file):
        procedures, findings, releases = _read_or_run(context, source, content, options, settings=settings)
    code = lint_exit_code(findings, strict=options.strict)
    reason = explain_not_simulated(findings) if code is ExitCode.INCONCLUSIVE else ""
    if options.form == "json":
        text = json_data.dump(report.lint_report_data(procedures, findings, releases, reason))
    elif options.form == "sarif":
        text = json_data.dump(report.build_sarif(findings))
    else:
        text = "\n".join(report.format_lint_report(procedures, findings, releases, reason))
    write(text, options.path, folds=options.form not in ("json", "sarif"))
    context.exit(code)


def _start_before_upgrade(source: ClusterSource, content: bytes) -> ClusterSource:
    """Return a source on the previous release if the file installs the default one, and the user has stated none.

    On the default release, that upgrade would change nothing, and pass although the lab cannot simulate it.
    """
    *_, previous, newest = NEWEST_KUBE_OVN
    installs_default = re.search(rb"(?s)\bhelm\b.*" + re.escape(newest.removeprefix("v")).encode(), content)
    if source.options.kube_ovn or source.files or not installs_default:
        return source
    return replace(source, options=replace(source.options, kube_ovn=previous))


def _read_or_run(
    context: click.Context, source: ClusterSource, content: bytes, options: LintOptions, *, settings: Statement
) -> tuple[list[Runbook], list[LintFinding], list[str]]:
    """Return the runbook's procedures, the findings, and the Kube-OVN releases on which the file ran.

    The findings come from static rules and, where applicable, from fault-free runs. If the rules cannot
    analyze a program, only the run's findings are returned.
    """
    file, node = options.file, options.node
    bound, parse_error, is_program = list[tuple[Runbook, ClusterView]](), None, source_file.is_program(file)
    try:
        bound = _bind_procedures(context, source, content, options)
    except BadInput as error:
        parse_error = error
    procedures, findings = (
        [primary for primary, _ in bound],
        [finding for primary, view in bound for finding in runbook_lint(primary, view)],
    )
    arguments, primary = settings.arguments, None
    if settings.new_nodes or settings.down:  # The analysis would select the nodes itself.
        should_run = True
    elif parse_error is None:
        unclear = [line for procedure in procedures for line in procedure.unclear if not line.fails]
        should_run = (
            (is_program or _has_only_unknown_commands(procedures, findings))
            and not exported_plans.is_export(content)
            and bool(unclear or arguments)
            and not any(line.is_interpreter_limit for line in unclear)
        )
        if (
            not should_run
            and procedures[0].fits
            and source_file.can_interpret(file)
            and all(result.level != ERROR or result.rule in PREDICTING_RULES for result in findings)
        ):
            should_run, primary, node = True, procedures[0], procedures[0].node.name
    elif parse_error.kind is ReadFailure.NO_CHANGING_COMMANDS:
        should_run = is_program and programs.calls_other_files(file)
    elif is_program:
        should_run = isinstance(parse_error.kind, ReadFailure) or bool(arguments)
    else:
        should_run = parse_error.kind is ReadFailure.UNKNOWN_PURPOSE
    if (
        should_run
        and (source.files or source.backend == "sim")
        and (primary or not programs.find_placeholder(content, file))
    ):
        arguments = arguments or (node,) * bool(node and re.search(rb"\$\{?1\b", content))
        try:
            base = build_lab_spec(context, source, is_input_described=True)
            if primary:
                base = _minimal_lab(base, bound[0][1], f"{decode_text(content, file)} {node}")
            is_size_stated = is_option_set(context, "members")
            program = replace(
                Subject.program(file, content, with_member_down(base, settings.down), arguments),
                stated_members=base.members if is_size_stated and primary is None else 0,
                new_nodes=settings.new_nodes,
                max_stall=settings.max_stall,
            )
            executed, run_findings = lint_by_running(program, primary, print_message)
            _warn_plugin_mismatch(content, base.versions.kube_ovn)
            kept = _lint_after_runs(replace(primary, verb=executed.verb), bound[0][1], run_findings) if primary else []
            return [executed], sorted([*kept, *run_findings], key=lambda one: one.line), [base.versions.kube_ovn]
        except BadInput as error:
            has_encoding_finding = primary is not None and primary.wrong_for_bash is not None
            if isinstance(error, UndecodableFile) and not has_encoding_finding:
                raise
            if not (isinstance(parse_error, source_file.NotARunbook) and error.kind is RunbookProblem.NO_EFFECT):
                print_message(f"note: the file is only analyzed, not run: {error}")
    if parse_error is not None:
        raise parse_error
    if is_program and all(finding.level != ERROR for finding in findings):
        findings += check_branches(Path(file), content, arguments, (), None).findings
    if bound:
        _warn_plugin_mismatch(content, bound[0][1].versions.kube_ovn)
    return procedures, findings, []


def _warn_plugin_mismatch(content: bytes, kube_ovn: str) -> None:
    """Print a warning that is not a finding, because ``--strict`` must accept a plugin of another release."""
    if mismatch := describe_plugin_mismatch(preview_text(content), kube_ovn):
        print_message(f"warning: {mismatch}")


def _lint_after_runs(procedure: Runbook, view: ClusterView, run_findings: list[LintFinding]) -> list[LintFinding]:
    """Return the findings of the static rules for a procedure whose fault-free runs reported ``run_findings``."""
    findings = drop_executed_lines(runbook_lint(procedure, view), procedure)
    if any(finding.rule in (WILL_FAIL, NOT_TRIED) for finding in run_findings):
        return findings
    return list(downgrade_predictions(findings))


def _has_only_unknown_commands(procedures: list[Runbook], findings: list[LintFinding]) -> bool:
    """Return whether all errors of a document are about unknown commands, so that running it may clear them."""
    errors = {finding.rule for finding in findings if finding.level == ERROR}
    has_mention = any(line.is_mention for line in procedures[0].unclear)
    return errors == {NOT_UNDERSTOOD} and len(procedures) == 1 and not has_mention


def _minimal_lab(requested: ClusterSpec, view: ClusterView, text: str) -> ClusterSpec:
    """Return the smallest lab in which lint can run the runbook ``text``.

    ``requested`` is the lab that the command line specifies. If it copies the user's cluster, return it without the
    nodes that are neither members, faulty nor used by the runbook. Otherwise, model the lab on the cluster ``view``.
    """
    inferred = reader.spec_from_view(view, text)
    if not requested.nodes:
        return replace(inferred, versions=view.versions, begin=requested.begin)
    kept = {
        *requested.node_names()[: requested.members],
        *inferred.node_names(),
        *requested.down,
        *(node for _, node in requested.begin),
    }
    nodes = tuple(entry for entry in requested.nodes if entry[0] in kept)
    return replace(requested, nodes=nodes, spares=len(nodes) - requested.members)


def _bind_procedures(
    context: click.Context, source: ClusterSource, content: bytes, options: LintOptions
) -> list[tuple[Runbook, ClusterView]]:
    """Return each procedure in the file with the cluster view to check it against.

    Unless the user specifies a cluster, this is a lab like the cluster that the procedure was written for.
    """
    file, node, verb, on_lab = options.file, options.node, options.verb, source.backend in executors.LAB_BACKENDS
    inferred = reader.infer_clusters(content, file, verb or "") if on_lab and not source.files else []
    bound = list[tuple[Runbook, ClusterView]]()
    if inferred and verb is None:
        check_single_procedure(content, file, inferred[0].spec.label[0])
    for target in (target for target in inferred if verb in (None, "all", target.verb)):
        spec = lab_for_runbook(context, source.spec(), target, node)
        is_inferred = spec.nodes == target.spec.nodes
        description = (
            f"sim (simulated lab) modeled on {file}: {target.describe()}" if is_inferred else source.describe()
        )
        print_message(f"on: {description}; to check against your cluster, see ovnswap collect -h")
        with open_lab(source, spec) as lab:
            view = lab.view()
        procedures = reader.read_runbook(
            content, file, view, node or (target.node if is_inferred else ""), lab=True, verb=target.verb
        )
        bound.append((next(procedure for procedure in procedures if procedure.line == target.line), view))
    if not inferred:
        print_assumptions(cluster := take_snapshot(source))
        if verb is None:
            check_single_procedure(content, file, cluster.view.label[0])
        bound = [
            (procedure, cluster.view)
            for procedure in _read_procedures(content, file, cluster.view, node, verb or "", lab=on_lab)
        ]
    bound = [(procedure, view) for procedure, view in bound if verb in (None, "all", procedure.verb)]
    if not bound:
        raise BadInput(f"{file} has no procedure to {verb} a node", todo="remove --verb")
    return bound
