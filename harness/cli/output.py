"""Output for all commands. Data goes to stdout and messages to stderr. A closed pipe is not reported as an error."""

import contextlib
import json
import os
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import click
lazy import yaml
lazy from rich.console import Console

from harness.errors import BadInput, OvnswapError
from harness.util.quoting import escape_log_line, escape_workflow_commands
lazy from harness.cli.inputs.files import contains_cluster_state
lazy from harness.cli.protected_files import check_not_protected
lazy from harness.cli.suggestions import add_cluster_arguments, command_that_reads
lazy from harness.report import terminal
lazy from harness.report.layout import wrap_if_prose
lazy from harness.report.plan_text import StyledLine
lazy from harness.report.wording import format_remediation
lazy from harness.util.output_files import write_user_file

BROKEN_PIPE_EXIT_CODE = 141
"""The exit code if stdout's reader has closed the pipe. Shells report the same code for SIGPIPE."""


AS_YAML = "harness.as_yaml"
"""The key in click's ``Context.meta`` that is set when JSON results should be printed as YAML."""


PROGRESS_INTERVAL = 5.0
"""The seconds between progress lines if the output cannot be redrawn."""


class ReaderGone(click.exceptions.Exit):
    """The reader of stdout has closed the pipe."""

    def __init__(self) -> None:
        super().__init__(BROKEN_PIPE_EXIT_CODE)


def print_message(line: str) -> None:
    """Print a line to stderr, and ignore the error if stderr is closed.

    If the line suggests ovnswap commands, the options that select the current cluster are added to them.

    This writes to ``sys.stderr`` and not to the underlying stream that click would use. During a live display, rich
    redirects ``sys.stderr`` to print above the display.
    """
    if sys.stderr is not None:
        with contextlib.suppress(OSError):
            text = escape_log_line(add_cluster_arguments(line.rstrip()))
            click.echo("\n".join(wrap_if_prose(text)) if os.isatty(2) else text, file=sys.stderr)


def error_lines(error: OvnswapError) -> list[str]:
    """Format ``error`` as one line. If its fix has several steps, list them on separate, indented lines."""

    introduction, steps = format_remediation(f"fix: {error.todo}")
    if not steps:
        return [str(error)]
    todo = introduction.removeprefix("fix:").strip() or "follow these steps:"
    return [str(OvnswapError(error.seen, why=error.why, todo=todo)), *(f"  {step}" for step in steps)]


def show(lines: Sequence[str] | Sequence[StyledLine], path: Path | None) -> None:
    """Print a plan or status, in color on a terminal and as plain text to pipes and files."""
    # Make a cheap version of rich's terminal check first, to avoid importing rich for pipes and files.
    may_be_terminal = os.isatty(1) or {"FORCE_COLOR", "TTY_COMPATIBLE"}.intersection(os.environ)
    if path is None and may_be_terminal and (console := data_console()).is_terminal:
        with _handle_stdout_errors():
            console.print(terminal.colorize(lines), crop=False)
    else:
        write(escape_workflow_commands("\n".join(map(str, lines))), path)


@contextlib.contextmanager
def _handle_stdout_errors() -> Iterator[None]:
    """Convert BrokenPipeError to :class:`ReaderGone`, and prevent a second error when Python flushes stdout."""
    try:
        yield
    except BrokenPipeError:
        devnull = os.open(os.devnull, os.O_WRONLY)
        os.dup2(devnull, 1)
        os.close(devnull)
        raise ReaderGone from None
    except OSError as error:
        raise OvnswapError(
            f"cannot write to stdout: {error.strerror or error}", todo="use -f PATH to write to a file"
        ) from None


def check_writable(path: Path | None, *, replaces_cluster: bool = False) -> None:
    """Raise :class:`BadInput` if ``path`` is not writable. Call this before doing any work.

    Also refuse to overwrite a kubeconfig, an input of the command, or a cluster file unless ``replaces_cluster`` is
    set. Users may expect ``-f`` to read a file, as it does in kubectl.
    """
    if path is None:
        return
    if not replaces_cluster and contains_cluster_state(path):
        read_command = command_that_reads(path)
        why = "the output would overwrite it"
        todo = f"to read it: {read_command}; to save the output, choose another file"
        raise BadInput(f"{path} is a cluster file", why=why, todo=todo)
    check_not_protected(path)
    if path.is_dir() or not path.parent.is_dir():
        reason = "it is a directory" if path.is_dir() else f"{path.parent} is not a directory"
    elif not os.access(path if path.exists() else path.parent, os.W_OK):
        reason = "permission denied, or the file system is read-only"
    elif path.is_file() or not path.exists():
        # A file system that does not report its size has f_blocks == 0, and is assumed to have space.
        usage = os.statvfs(path.parent)
        if not usage.f_blocks or (usage.f_bavail if os.geteuid() else usage.f_bfree):
            return
        reason = "the disk is full"
    else:
        return
    raise BadInput(f"cannot write {path}: {reason}", todo="choose another file")


def write(text: str, path: Path | None, *, folds: bool = False, is_private: bool = False) -> None:
    """Write ``text`` to the file ``path``, or to stdout if ``path`` is None.

    If ``folds`` is true, the text is prose, whose long lines are wrapped on a terminal. If ``is_private`` is true,
    only the owner can read a new file. Raises :class:`BadInput` if the file cannot be written.
    """
    context = click.get_current_context(silent=True)
    if context is not None and AS_YAML in context.meta and text.startswith("{"):
        text = yaml.safe_dump(json.loads(text), sort_keys=False, allow_unicode=True)
    if not text.endswith("\n"):
        text += "\n"
    if folds:
        text = escape_workflow_commands(text)
    if path is None:
        if folds and os.isatty(1):
            text = "\n".join(part for line in text.split("\n") for part in wrap_if_prose(line))
        with _handle_stdout_errors():
            click.echo(text, nl=False)
        return
    try:
        write_user_file(path, text, is_private=is_private)
    except OSError as error:
        raise BadInput(f"cannot write {path}: {error.strerror or error}", todo="choose another file") from None
    print_message(f"written to {path}")


def write_with_fallback(text: str, path: Path | None, *, folds: bool = False) -> None:
    """Write the result of completed work like :func:`write`, but do not lose it if writing fails.

    Fall back to stdout and then to stderr, and print the error afterwards.
    """
    try:
        write(text, path, folds=folds)
    except OvnswapError as error:
        if path is not None:
            write_with_fallback(text, None, folds=folds)
        else:
            for line in text.splitlines():
                print_message(line)
        print_message(f"note: {error.seen}")


def make_directory(directory: Path | None, file_names: Sequence[str] = ()) -> None:
    """Create the ``--report`` directory before any work is done.

    Raises :class:`BadInput` if it is not writable, or if one of the reports ``file_names`` would overwrite a kubeconfig
    or an input of the command.
    """
    if directory is None:
        return
    for name in file_names:
        check_not_protected(directory / name)
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        tempfile.TemporaryFile(dir=directory).close()
    except OSError as error:
        raise BadInput(f"cannot write to {directory}: {error.strerror}", todo="choose another directory") from None


# -- Terminals. rich is slow to load, so it is imported only when needed. --


def data_console() -> Console:
    """Return the console for tables on stdout. It honors NO_COLOR, FORCE_COLOR and TERM=dumb."""

    class DataConsole(Console):
        def on_broken_pipe(self) -> None:
            # rich would exit here. Raise instead, so that _handle_stdout_errors sets the exit code.
            raise BrokenPipeError

    return DataConsole(markup=False, highlight=False, emoji=False, soft_wrap=False)


def progress_console() -> Console:
    """Return the console for progress on stderr. A closed pipe or terminal must not interrupt a run."""

    class ProgressConsole(Console):
        def on_broken_pipe(self) -> None:
            self.quiet = True

        def __exit__(self, exc_type: object, exc_value: object, traceback: object) -> None:
            try:
                super().__exit__(exc_type, exc_value, traceback)  # This writes the buffered output.
            except OSError:
                self.quiet = True

    return ProgressConsole(stderr=True, markup=False, highlight=False, emoji=False)


def can_redraw(console: Console) -> bool:
    """Return whether ``console`` is a terminal with cursor control. FORCE_COLOR alone is not sufficient."""
    try:
        return console.file.isatty() and console.is_terminal and not console.is_dumb_terminal
    except ValueError:  # The stream is closed.
        return False


class ProgressPrinter:
    """A function that prints a progress message, unless it has printed one in the last :data:`PROGRESS_INTERVAL`."""

    def __init__(self) -> None:
        self._printed_at = time.monotonic()

    def __call__(self, message: str) -> None:
        if time.monotonic() - self._printed_at >= PROGRESS_INTERVAL:
            self._printed_at = time.monotonic()
            print_message(message)


@contextlib.contextmanager
def status_line(first: str) -> Iterator[Callable[[str], None] | None]:
    """Yield a function that updates a status line on stderr, or None if stderr cannot be redrawn.

    The line initially shows ``first`` and is removed on exit.
    """
    console = progress_console()
    if not can_redraw(console):
        yield None
        return
    with console.status(first, spinner="line") as status:
        yield status.update
