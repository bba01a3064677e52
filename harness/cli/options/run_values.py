"""The parsed values of the options in :mod:`.run`. They are separate, so that the help does not load the runner."""

import shlex
from dataclasses import dataclass, replace
from pathlib import Path

import click
from click.core import ParameterSource

from harness.cli.inputs.stated_cluster import read_max_stall
from harness.cli.output import check_writable
from harness.cli.protected_files import check_journal
from harness.cluster.preflight import Acceptance
from harness.operations.settings import RunSettings, new_run_stamp
from harness.operations.stop_control import StopConditions
from harness.runner import Pace

_OUTPUT_PARAMETERS = ("report", "journal", "backups", "path", "form", "yes")
"""The options that affect only output and confirmation, and not the change itself."""


@dataclass(frozen=True, slots=True)
class RunOptions:
    """The parsed options of a command that runs a plan.

    ``command`` is the command line without its output options. ``stamp`` is the unique part of the run's ID. ``form``
    and ``path`` are the output format (``-o``) and the output file (``-f``).
    """

    command: str
    stamp: str
    journal: Path | None
    backups: Path | None
    yes: bool
    pace: Pace
    form: str | None
    path: Path | None
    report: Path | None
    conditions: StopConditions
    rehearsal: Path | None
    dry_run: str | None
    no_write_probe: bool
    accepted: tuple[Acceptance, ...] = ()
    allow_commands: bool = False

    @classmethod
    def from_context(cls, context: click.Context) -> RunOptions:
        """Read the command's options. Raises :class:`BadInput` if an output file is not writable."""
        params = context.params
        check_writable(params["path"])
        check_writable(params["report"])
        if params["journal"] is not None:
            check_journal(params["journal"], (params["path"], params["report"]))
        stops = ("quorum-loss" in params["stop_on"], "finding" in params["stop_on"])
        conditions = StopConditions(params["until"] or "", params["ask"], params["max_stall"] or 0.0, *stops)
        # Only a new run is simulated first. A mistake in ovnswap.toml must not block a resume or an abort.
        if context.find_root().invoked_subcommand in ("apply", "guide"):
            conditions = replace(conditions, project_stall=read_max_stall(context))
        stamp = new_run_stamp()
        copied = ("journal", "backups", "yes", "form", "path", "report", "rehearsal", "dry_run", "no_write_probe")
        return cls(
            reconstruct_command(context),
            stamp,
            pace=Pace(params["pace"]),
            conditions=conditions,
            accepted=params.get("accepted", ()),
            allow_commands=params.get("allow_commands", False),
            **{name: params[name] for name in copied},
        )

    def run_id(self, backend: str) -> str:
        """Return the ID that identifies the run in its journal and on the cluster's lock."""
        return f"{backend}-{self.stamp}"

    def journal_path(self, backend: str) -> Path:
        """Return the path of the run's journal."""
        return self.settings(backend).journal_path

    def settings(self, backend: str) -> RunSettings:
        """Return the options that affect the run itself, as opposed to its prompts and output."""
        return RunSettings(
            journal=self.journal,
            backups=self.backups,
            conditions=self.conditions,
            rehearsal=self.rehearsal,
            dry_run=self.dry_run is not None,
            no_writes=self.no_write_probe,
            pace=self.pace,
            accepted=self.accepted,
            allow_commands=self.allow_commands,
            command=self.command,
            run_id=self.run_id(backend),
        )


def reconstruct_command(context: click.Context) -> str:
    """Reconstruct the command line, omitting the output options and ``--yes``."""
    arguments = context.command_path.split()[1:]
    arguments = ["ovnswap", *(word for word in arguments if word != "saved")]
    for parameter in context.command.params:
        value = context.params.get(parameter.name or "")
        if (
            context.get_parameter_source(parameter.name or "") is not ParameterSource.COMMANDLINE
            or parameter.name in _OUTPUT_PARAMETERS
        ):
            continue
        for item in value if isinstance(value, tuple) else (value,):
            arguments += [parameter.opts[0]] if isinstance(parameter, click.Option) else []
            arguments += [] if isinstance(item, bool) else [str(item)]
    return shlex.join(arguments)
