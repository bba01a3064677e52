"""Report the single run of a script with ``ovnswap rehearse --as-is``, which a replay command starts."""

from collections.abc import Iterable
from dataclasses import replace

from harness.cluster.plugin_syntax import describe_plugin_mismatch
from harness.emulator.nodes.power import describe_overlapping_shutdowns
from harness.emulator.sandbox.unsupported import UnsupportedCommand
from harness.emulator.stubs import describe_stubs
from harness.errors import ExitCode
from harness.gate.gaps import advise_without_stub, describe_unsupported
from harness.gate.script_change import create_script_controls
from harness.gate.script_evaluation import (
    explain_script_failure,
)
from harness.gate.scripts import Script
from harness.procedures.plan import API_VERSION
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Case
from harness.rehearsal.replay import add_impact_events
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import VERDICTS_OF_FAULT
from harness.rehearsal.worker_pool import never
from harness.report.json_data import dump
from harness.report.rehearsal.json_data import summary_data
from harness.report.rehearsal.lab import serialize_releases, serialize_uncopied
from harness.report.rehearsal.stalls import format_run_stalls
from harness.report.rehearsal.text import event_log_lines, explanation_lines
from harness.report.switch_text import format_run_restarts
from harness.runbooks.execution.result import ScriptRun
from harness.runbooks.formats.source_file import read_bytes
from harness.runbooks.runbook import format_execution_method
from harness.runbooks.stub_rules import suggest_stubs
from harness.util.decoding import preview_text
from harness.util.quoting import clean

_OUTPUT_LINES = 10


def run_script_once(
    script: Script, case: Case, replay_arguments: ReplayArguments, form: str
) -> tuple[str, RunSummary, ExitCode]:
    """Run ``case`` once, and return the formatted event log, the summary and the exit code."""
    result = script.run(case, never)
    summary = add_impact_events(result.summary(case), result.judged.history, result.pod_stops)
    summary = replace(summary, skipped_command=result.describe_skipped_command(str(script.path)))
    summary = replace(summary, explanation=explain_script_failure(result))
    if summary.damage.is_lasting:
        summary = create_script_controls(lambda fault_free: script.run(fault_free, never)).judge(summary)
    code = ExitCode.INCONCLUSIVE if summary.is_inconclusive else ExitCode.OK
    if summary.reasons and summary.verdict not in VERDICTS_OF_FAULT:
        code = ExitCode.FAILED
    skipped, advice = dict.fromkeys(result.skipped_commands), _advise_on_skipped_commands(result)
    if form == "json":
        data = {"apiVersion": API_VERSION, "kind": "RehearsalRun", **summary_data(summary, replay_arguments)}
        data["stubs"] = [stub.as_dict() for stub in script.stubs]
        data |= {"refused": [command.as_dict() for command in skipped], "next": advice or None}
        return dump(data | serialize_uncopied(case.spec) | serialize_releases(case.spec.versions)), summary, code
    report = [*event_log_lines(summary), *(f"BROKEN:  {clean(fault)}" for fault in result.failures[1:])]
    report += explanation_lines(summary)
    if result.known_issue:
        report.append(f"known:   {result.known_issue}")
    report += [*format_run_restarts(summary.switch_restarts), format_run_stalls(summary)]
    if script.stubs:
        report.append(describe_stubs(script.stubs))
    if result.overlapping_shutdowns and not result.failures:
        report.append(f"warning: {describe_overlapping_shutdowns(result.overlapping_shutdowns)}")
    source = preview_text(script.data or read_bytes(script.path))
    if mismatch := describe_plugin_mismatch(source, case.spec.versions.kube_ovn):
        report.append(f"warning: {mismatch}")
    report += _format_skipped_commands(str(script.path), skipped)
    if advice:
        report.append(f"next:    {advice}")
    report += [f"method:  {clean(format_execution_method(result.execution_method))}", "output:"]
    report += [f"    {clean(line)}" for line in result.output.splitlines()[-_OUTPUT_LINES:]]
    return "\n".join(report), summary, code


def _format_skipped_commands(name: str, commands: Iterable[UnsupportedCommand]) -> list[str]:
    """Return one line with the location of each of the ``commands`` of the script ``name``, without repetitions."""
    lines = (
        clean(f"SKIPPED: {command.file or name}:{command.line or '?'}: {describe_unsupported(command)}")
        for command in commands
    )
    return list(dict.fromkeys(lines))


def _advise_on_skipped_commands(run: ScriptRun) -> str:
    """Return the next step that can give ``run`` a result, or "" if no skipped command affects it."""
    if not run.skipped_commands:
        return ""
    return suggest_stubs(run.missing_programs) or advise_without_stub(run.skipped_commands)
