"""The top-level ``ovnswap`` command. It loads the subcommands and maps errors to messages and exit codes."""

import contextlib
import errno
import gc
import importlib
import io
import re
import shlex
import sys
import time
import traceback
from collections.abc import Sequence
from difflib import get_close_matches
from pathlib import Path
from typing import Any, NoReturn

import click

from harness import __version__
from harness.cli.help_text import HelpContext
from harness.errors import ExitCode, OvnswapError, WaitTimeout
from harness.util import compiled
from harness.util.timeout import STUCK_ADVICE, Stuck
lazy from harness.cli.commands import completion
lazy from harness.cli.interrupts import START_TIME_KEY, interruptible
lazy from harness.cli.output import error_lines, print_message
lazy from harness.cli.suggestions import ARGUMENTS_KEY, add_cluster_arguments

INTERNAL_ERROR_EXIT_CODE = 70
"""The exit code for an internal error in ovnswap (EX_SOFTWARE in sysexits.h)."""

_CHOICE_SEPARATOR = "\n\t"
"""The separator that click prints before each choice of a missing argument."""

COMMAND_GROUPS = {
    "Test procedures, runbooks and scripts": {
        "init": "Create a project with procedures, scenarios and a CI workflow.",
        "gate": "Test runbooks and procedures in CI, with a pass or fail result.",
        "lint": "Report the problems in a runbook, line by line.",
    },
    "Inspect a cluster": {
        "collect": "Print a script that saves a cluster's state to a file.",
        "status": "Show the health of both databases and every node.",
        "explain": "Explain a finding and how to fix it.",
    },
    "Plan and test a change": {
        "plan": "Show the steps to remove, add or replace a node.",
        "check": "Run the preflight checks for a change.",
        "rehearse": "Test a procedure in a lab with fault injection.",
        "replay": "Run a failed case of a rehearsal or a gate again.",
    },
    "Apply a change": {
        "apply": "Run a procedure and verify the result.",
        "guide": "Walk through a procedure interactively.",
        "resume": "Resume an interrupted or stopped run.",
        "abort": "Stop a run at a safe point, or roll it back.",
        "verify": "Verify the result of the last run, or a backup.",
        "history": "List recent runs, or show the details of one.",
        "lock": "Show or release the lock that a run holds on a cluster.",
    },
    "Back up the databases": {
        "backup": "Save and verify a backup of nb and sb.",
        "convert": "Convert a member's file, or repair a backup, for a restore.",
    },
    "Practice": {"lab": "Practice with kubectl on a simulated cluster."},
    "Set up the shell": {"completion": "Print the completion script for bash, zsh or fish."},
}
"""The subcommands, grouped by task, with their summaries for ``ovnswap -h``."""

COMMANDS = tuple(name for group in COMMAND_GROUPS.values() for name in group)
"""The names of all subcommands.

Command NAME is the function ``NAME`` in ``harness.cli.commands.NAME``. Each module is imported on first use, so a
command does not load the code of the others.
"""


VERBS = ("remove", "add", "replace", "repair", "readdress", "restore", "recover")
"""The operations that ``plan`` and ``apply`` accept, which users may mistake for top-level commands."""

SUGGESTED_COMMANDS = {
    "plan remove NODE": ("remove-node", "delete", "drain", "kick", "rm"),
    "plan add NODE": ("add-node", "join"),
    "plan replace OLD --with NEW": ("replace-node", "swap", "migrate", "move"),
    "abort --rollback": ("undo", "rollback", "revert"),
    "resume": ("continue",),
    "status": ("get", "describe", "health", "list", "show"),
}
"""The ovnswap commands to suggest for command names that users know from other tools."""


class Application(click.Group):
    """The root command group. It reports errors in one line and exits with a :class:`harness.errors.ExitCode`."""

    context_class = HelpContext

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted({*COMMANDS, *self.commands})

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return the subcommand, importing it on first use (see "Lazily Loading Subcommands" in click's docs)."""
        if cmd_name in COMMANDS and cmd_name not in self.commands:
            module = importlib.import_module(f"harness.cli.commands.{cmd_name}")
            self.add_command(getattr(module, cmd_name), cmd_name)
        return super().get_command(ctx, cmd_name)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        ctx.meta[ARGUMENTS_KEY] = tuple(args)
        # Accept forms that are familiar from kubectl and helm: `help plan`, `version` and a bare --dry-run.
        if args[:1] == ["help"]:
            return super().parse_args(ctx, [*args[1:], "--help"])
        arguments = [
            "--dry-run=server" if word == "--dry-run" and following not in ("server", "client", "none") else word
            for word, following in zip(args, [*args[1:], ""], strict=False)
        ]
        return super().parse_args(ctx, ["--version"] if args == ["version"] else arguments)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Resolve the subcommand. Suggest alternatives for an unknown name, or for ``remove`` without ``plan``."""
        if args[0] in VERBS:
            command_line = shlex.join(args)
            problem = f"{args[0]} needs a command before it"
            if any(word.partition("=")[0] == "--backend" for word in args):
                apply_hint = f"`ovnswap apply {command_line}` runs them"
            else:
                apply_hint = f"`ovnswap apply {command_line} --backend sim` runs them in a lab"
            ctx.fail(f"{problem} -> `ovnswap plan {command_line}` shows the steps; {apply_hint}")
        if args[0] not in COMMANDS:
            names = [
                f"ovnswap {command_line}"
                for command_line, synonyms in SUGGESTED_COMMANDS.items()
                if args[0] in synonyms
            ]
            suggestion = "".join(
                f" Did you mean {name!r}?" for name in names or get_close_matches(args[0], COMMANDS, 1)
            )
            file_hint = (
                f" To read that file, run `ovnswap status {shlex.quote(args[0])}`." if Path(args[0]).exists() else ""
            )
            ctx.fail(f"No such command {args[0]!r}.{file_hint or suggestion}")
        return super().resolve_command(ctx, args)

    def invoke(self, ctx: click.Context) -> Any:
        """Record the start time for ``--time-budget``, then run the subcommand.

        The time is taken before the subcommand's module is imported. The import can take seconds on a busy machine, and
        must count against the budget.
        """
        ctx.meta[START_TIME_KEY] = time.monotonic()
        try:
            return super().invoke(ctx)
        # Add options such as --context to the commands that the error suggests. This must happen here, because they are
        # stored in the click context, which is closed by the time the error is printed.
        except OvnswapError as error:
            error.seen, error.why, error.todo = map(add_cluster_arguments, (error.seen, error.why, error.todo))
            raise

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the subcommands without importing them."""
        for title, commands in COMMAND_GROUPS.items():
            with formatter.section(title):
                formatter.write_dl(list(commands.items()), col_max=12)

    def main(  # type: ignore[override]
        self, args: Sequence[str] | None = None, prog_name: str | None = None, **extra: Any
    ) -> NoReturn:
        """Run the command line ``args`` and exit. This raises only SystemExit."""
        extra["standalone_mode"] = False
        if isinstance(sys.stdout, io.TextIOWrapper):
            # The output names the user's files, whose names need not be valid in its encoding.
            sys.stdout.reconfigure(errors="backslashreplace")
        try:
            with interruptible():
                code = super().main(args, prog_name or _program_name(), **extra)
        except BaseException as error:
            code = _report_error(error)
        sys.exit(code if isinstance(code, int) else ExitCode.OK)


def _program_name() -> str:
    """Return the program name, which is ``kubectl ovnswap`` when running as a kubectl plugin."""
    return "kubectl ovnswap" if Path(sys.argv[0]).name.startswith("kubectl-ovnswap") else "ovnswap"


def _report_error(error: BaseException) -> int:
    """Report ``error`` to the user and return the exit code for it."""
    match error:
        case OvnswapError():
            if error.__cause__ is not None:
                _show_traceback(error.__cause__)
            prefixes = {
                ExitCode.REFUSED: "refused, nothing was changed: ",
                ExitCode.NEEDS_ATTENTION: "needs attention: ",
            }
            message, *steps = error_lines(error)
            for line in (f"ovnswap: {prefixes.get(error.exit_code, '')}{message}", *steps):
                print_message(line)
            return int(error.exit_code)
        case Stuck():
            print_message(f"ovnswap: timed out ({error}) -> {STUCK_ADVICE}")
            return ExitCode.INCONCLUSIVE
        case click.exceptions.Exit():
            return error.exit_code
        case click.UsageError() if isinstance(error, getattr(click.exceptions, "NoArgsIsHelpError", ())):  # click 8.2+
            with contextlib.suppress(OSError):
                click.echo(error.format_message(), err=True)
            return ExitCode.USAGE
        case click.ClickException():
            print_message(f"ovnswap: {error.format_message().replace(_CHOICE_SEPARATOR, ' ')}{_usage_hint(error)}")
            return ExitCode.USAGE
        case KeyboardInterrupt() | click.Abort() | EOFError():
            print_message("ovnswap: interrupted; temporary resources were removed")
            return ExitCode.INTERRUPTED
        case SystemExit():
            return error.code if isinstance(error.code, int) else ExitCode.FAILED
        case MemoryError():
            _show_traceback(error)
            print_message("ovnswap: out of memory -> close other programs, or use a machine with more memory")
            return ExitCode.FAILED
        case OSError(errno=errno.ENOSPC | errno.EDQUOT | errno.EFBIG):
            _show_traceback(error)
            todo = "free up disk space, or set TMPDIR and XDG_STATE_HOME to directories on another disk"
            print_message(f"ovnswap: cannot write {error.filename or 'a temporary file'}: {error.strerror} -> {todo}")
            return ExitCode.FAILED
        case WaitTimeout() | OSError():
            if not isinstance(error, WaitTimeout):
                _show_traceback(error)
            print_message(f"ovnswap: {error}")
            return ExitCode.FAILED
        case _:
            _show_traceback(error)
            hint = "" if _debug_enabled else " with the traceback from ovnswap --debug"
            print_message(
                f"ovnswap: internal error: {type(error).__name__}: {error} -> this is a bug, please report it{hint}"
            )
            return INTERNAL_ERROR_EXIT_CODE


def _show_traceback(error: BaseException) -> None:
    if _debug_enabled:
        with contextlib.suppress(OSError):
            traceback.print_exception(error)


def _usage_hint(error: click.ClickException) -> str:
    context = getattr(error, "ctx", None)
    extra = re.search(r"unexpected extra argument \((\S+)\)", error.format_message())
    file_hint = (
        f" -> to read that file: ovnswap status {extra[1]}" if extra is not None and Path(extra[1]).is_file() else ""
    )
    if output_file := re.search(r"'--output': '([\w./-]+\.\w+)' is not", error.format_message()):
        file_hint = f" -> to write to that file, use -f {output_file[1]}"
    return f"{file_hint} (see {context.command_path} -h)" if context is not None else file_hint


_debug_enabled = False


def _set_debug(_context: click.Context, _parameter: click.Parameter, value: bool) -> bool:
    global _debug_enabled
    _debug_enabled = value
    return value


def _print_version(context: click.Context, _parameter: click.Parameter, value: bool) -> None:
    """Print the version and exit. A note about the compiled simulator goes to stderr, because scripts parse stdout."""
    if value and not context.resilient_parsing:
        click.echo(f"ovnswap {__version__}")
        if compiled.is_available():
            click.echo("rehearse and gate use the compiled simulator", err=True)
        context.exit()


@click.group(cls=Application, context_settings={"help_option_names": ["-h", "--help"], "auto_envvar_prefix": "OVNSWAP"})
@click.option(
    "--version",
    is_flag=True,
    is_eager=True,
    callback=_print_version,
    expose_value=False,
    allow_from_autoenv=False,
    help="Show the version and exit.",
)
@click.option("--debug", is_flag=True, callback=_set_debug, expose_value=False, help="Print a traceback on errors.")
def cli() -> None:
    """A simulation and test harness for replacing, adding and removing Kube-OVN ovn-central nodes.

    Test your procedures with pytest, gate them in CI, rehearse them with faults, and run them on your cluster.

    \b
    ovnswap init
    ovnswap status --backend sim

    Results go to stdout, and progress goes to stderr. Common options can also be set with environment variables, such
    as OVNSWAP_BACKEND.

    Exit codes: 0 success, 1 failed, 2 invalid input, 3 refused (nothing changed), 4 stopped at a safe point,
    5 stopped and needs attention, 6 locked, 7 outcome unknown, 8 stale plan, 70 internal error, 130 interrupted.
    """


def main() -> NoReturn:
    """Run the ``ovnswap`` command. This is its entry point."""
    gc.set_threshold(30_000)  # With the default threshold of 700, garbage collection takes a tenth of the startup time.
    cli.main()


def complete_for_kubectl() -> NoReturn:
    """Print completions for kubectl. This is the entry point of ``kubectl_complete-ovnswap``."""
    completion.complete_for_kubectl(cli)
