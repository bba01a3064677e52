"""Run ``ovnswap rehearse --as-is`` with faults: the gate's cases for a program, on the selected lab."""

import os
from dataclasses import replace

from harness.errors import ExitCode
lazy from harness.cli.ending import finish
lazy from harness.cli.gate_output import save_failures
lazy from harness.cli.inputs.gate import GateInput, supervise_gate
lazy from harness.cli.options.budget import parse_duration
lazy from harness.cli.rehearsal_output import RehearseOptions
lazy from harness.gate.report.json_data import gate_data
lazy from harness.gate.report.text import format_gate_report
lazy from harness.gate.result import EXIT_CODES, PASSED
lazy from harness.gate.scripts import Script
lazy from harness.gate.settings import GateSettings
lazy from harness.gate.subject import Subject
lazy from harness.rehearsal.campaign import ReplayArguments
lazy from harness.rehearsal.case import Case
lazy from harness.report import json_data
lazy from harness.report.rehearsal.lab import serialize_releases, serialize_uncopied
lazy from harness.runbooks.formats.source_file import read_bytes


def rehearse_script(script: Script, case: Case, arguments: ReplayArguments, options: RehearseOptions) -> ExitCode:
    """Gate ``script``, starting with the fault-free ``case``. Print the report, and return the exit code."""
    settings = GateSettings(
        depth=options.depth,
        runs=options.runs,
        budget=parse_duration(options.time_budget) if options.time_budget else None,
        jobs=options.jobs or os.cpu_count() or 1,
        profiles=(case.spec.versions,),
    )
    with supervise_gate(settings) as (supervised, stop):
        (result,) = GateInput([], _build_subject(script, case, arguments)).run_gate(supervised)
    save_failures([result], None)
    code = ExitCode.INTERRUPTED if stop.signal_received else EXIT_CODES[result.verdict]
    if options.form == "json":
        data = gate_data([result]) | serialize_releases(case.spec.versions) | serialize_uncopied(case.spec)
        return finish(code, json_data.dump(data), options.path)
    lines = format_gate_report([result], details=options.details)
    return finish(code, "\n".join(lines), options.path, folds=options.details or result.verdict != PASSED)


def _build_subject(script: Script, case: Case, arguments: ReplayArguments) -> Subject:
    data = script.data or read_bytes(script.path)
    program = Subject.program(arguments.subject, data, case.spec, arguments.arguments)
    return replace(
        program,
        cluster_files=arguments.cluster_files,
        max_stall=case.max_stall,
        first_case=case,
        replay_arguments=arguments,
    )
