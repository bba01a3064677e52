"""The options shared by all commands that run a plan, and their parsed values."""

from __future__ import annotations

import shlex
from dataclasses import dataclass, replace
from pathlib import Path

import click
from click.core import ParameterSource

from harness.cli.help_text import ADVANCED_SECTION
from harness.cli.inputs.stated_cluster import read_max_stall
from harness.cli.options.common import DIRECTORY, FILE, PATH, combine_options, help_section, output_options
from harness.cli.output import check_writable
from harness.cli.protected_files import check_journal
from harness.cluster.preflight import Acceptance
from harness.operations.settings import RunSettings, new_run_stamp
from harness.operations.stop_control import StopConditions
from harness.runner import Pace

_OUTPUT_PARAMETERS = ("report", "journal", "backups", "path", "form", "yes")
"""The options that affect only output and confirmation, and not the change itself."""

run_output_options = combine_options(
    output_options("text", "json"),
    click.option(
        "--report",
        type=FILE,
        metavar="FILE.html",
        help="Write an HTML report with the steps and a timeline of the cluster's state.",
    ),
    click.option(
        "--backups",
        type=DIRECTORY,
        metavar="DIRECTORY",
        help="kube: the directory for database backups. Default: next to the journal.",
    ),
    click.option("-y", "--yes", is_flag=True, help="kube: do not ask for confirmation."),
    help_section(
        ADVANCED_SECTION,
        click.option("--journal", type=PATH, metavar="PATH", help="Append the run's journal to this file."),
        click.option(
            "--pace",
            type=click.FloatRange(0, 3600),
            default=0.0,
            metavar="SECONDS",
            help="Delay between steps, in cluster seconds, to mimic a human operator.",
        ),
    ),
)
"""The options for a run's output files, confirmation and pace."""

control_options = combine_options(
    click.option(
        "--stop-on",
        type=click.Choice(("quorum-loss", "finding")),
        multiple=True,
        help="Stop at the next safe point if a database loses quorum (quorum-loss) or a "
        "new blocking finding appears (finding). Repeatable. Exit code 4.",
    ),
    click.option(
        "--no-write-probe",
        is_flag=True,
        help="kube: do not measure write stalls. By default, a probe updates temporary keys in NB_Global.",
    ),
    click.option(
        "--max-stall",
        type=click.FloatRange(1, 3600),
        metavar="SECONDS",
        help="Stop at the next safe point if a write to nb takes longer than this to be committed or to reach sb. "
        "Exit code 4. Also replaces the limit of 18 s for the simulation before the run.",
    ),
    click.option("--step", "ask", is_flag=True, help="Ask for confirmation before each step that changes the cluster."),
    click.option(
        "--until",
        metavar="STEP",
        help="Stop at the first safe point after this step, given as a number or as a text that only its title has. "
        "Exit code 4.",
    ),
    click.option(
        "--require-rehearsal",
        "rehearsal",
        type=FILE,
        metavar="RECEIPT",
        help="kube: require this receipt from a complete, passed rehearsal of the same plan.",
    ),
    click.option(
        "--dry-run",
        type=click.Choice(("server",)),
        help="kube: validate the plan's patches with the API server, without applying them.",
    ),
)
"""The options that control whether a run starts and when it stops early."""

allow_commands_option = click.option(
    "--allow-commands",
    is_flag=True,
    allow_from_autoenv=False,
    help="kube: let the saved plan run its commands on this machine. --yes does not imply this.",
)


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
