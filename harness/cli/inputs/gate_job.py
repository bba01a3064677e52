"""Load one argument of ``ovnswap gate`` together with its baseline.

In a pull request from ci/gate.sh, the baseline has the name and the settings that it had in the base commit.
"""

from __future__ import annotations

import os
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from harness.cli.inputs.gate_input import GateInput, build_program, load_input
from harness.cli.inputs.programs import read_file
from harness.cli.options.gate import GateOptions, OptionResolver
from harness.cli.options.stubs import load_stubs
from harness.cli.output import print_message
from harness.emulator.stubs import Stub, use_stubs
from harness.errors import BadInput, ExitCode, OvnswapError
from harness.gate.baselines.cluster_change import ClusterChange, ClusterSettings
from harness.gate.baselines.compare import list_tested_sizes
from harness.gate.changes.renames import find_previous_name
from harness.gate.result import GateResult
from harness.gate.settings import GateSettings
from harness.gate.subject import Subject

_BASE_PACKAGE = "gate_base"
"""The name under which ci/gate.sh makes the base commit importable."""


@dataclass(frozen=True, slots=True)
class GateJob:
    """One argument of the gate with its own options. ``previous_name`` is set if the procedure was renamed."""

    name: str
    gated: GateInput
    options: GateOptions
    stubs: tuple[Stub, ...]
    baseline: GateInput | None = None
    previous_name: str | None = None

    def run(self, settings: GateSettings) -> list[GateResult]:
        try:
            return self.gated.run_gate(settings, self.baseline)
        except OvnswapError as error:
            _skip_renamed_baseline(self.name, self.previous_name, error)
        return self.gated.run_gate(settings)

    def load_released_baseline(self, subject: Subject) -> Subject | None:
        """Return the baseline of ``subject`` that the approvals of ovnswap 0.8.0 cover.

        That release gave the baseline the new settings, and did not follow renames.
        """
        if self.options.base is not None:
            with suppress(BadInput):
                return _load_baseline(self.options.base, self.options).select_baseline(subject)
        return None


def load_job(name: str, resolver: OptionResolver) -> GateJob:
    options = resolver.resolve(name)
    stubs = load_stubs(options.stub, [name])
    with use_stubs(stubs):
        gated = load_input(name, options)
        gated.check_size(options.members)
    job, base = GateJob(name, gated, options, stubs), options.base_directory
    if base is None or not options.pull_request:
        return job if options.base is None else replace(job, baseline=_load_baseline(options.base, options))
    against, previous_name = options.base, None
    if against is None:
        previous_name = find_previous_name(name, base)
        if previous_name is None:
            return job
        print_message(f"{name} was renamed from {previous_name}")
        against = _locate_in_base(previous_name, base)
    try:
        old_options = resolver.resolve_in_base(name, base, previous_name or name)
        baseline = _load_base(against, old_options, job)
    except OvnswapError as error:
        _skip_renamed_baseline(name, previous_name, error)
        return job
    return replace(job, baseline=baseline, previous_name=previous_name)


def _skip_renamed_baseline(name: str, previous_name: str | None, error: OvnswapError) -> None:
    """Report that ``name`` is gated alone, or else raise ``error``.

    ci/gate.sh does the same by omitting ``--against``, but it has no option to omit for a renamed procedure.
    """
    if previous_name is None or error.exit_code != ExitCode.USAGE:
        raise error
    print_message(f"note: cannot compare {name} with {previous_name}, so it is gated alone: {error}")


def _locate_in_base(name: str, base: Path) -> str:
    return str(base / name) if os.path.isfile(base / name) else f"{_BASE_PACKAGE}.{name}"


def _load_baseline(name: str, options: GateOptions) -> GateInput:
    with use_stubs(load_stubs(options.stub, [name])):
        baseline = load_input(name, replace(options, verb=options.verb or "all"))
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
