"""The options shared by all commands that run a plan, and their parsed values."""

import click

from harness.cli.help_text import ADVANCED_SECTION
from harness.cli.options.common import DIRECTORY, FILE, PATH, combine_options, help_section, output_options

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
