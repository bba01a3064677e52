"""Output of all commands: data to stdout, messages to stderr; a closed pipe is no error."""

from __future__ import annotations

import contextlib
import json
import os
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from harness.cli.inputs.files import holds_cluster
from harness.cli.suggestions import completed, reads_instead
from harness.errors import BadInput, OvnswapError
from harness.report.wrapping import within_width
from harness.util.terminal_text import printable

if TYPE_CHECKING:
    from rich.console import Console

NO_READER = 141
"""Exit code when the reader of the output went away: what a shell says of a program that SIGPIPE ended."""


AS_YAML = "harness.as_yaml"
"""In the ``meta`` of click's context: results in JSON are printed as YAML."""


TELL_EVERY = 5.0
"""Seconds between two lines of progress, where a line can't be redrawn."""


class ReaderGone(click.exceptions.Exit):
    """The reader of stdout has closed the pipe."""

    def __init__(self) -> None:
        super().__init__(NO_READER)


def say(line: str) -> None:
    """Print a line to stderr; ignored if stderr is closed. Commands in it name the cluster that this one is about.

    ``sys.stderr`` itself, and not what click finds below it: while a picture is drawn, rich puts lines above it there.
    """
    if sys.stderr is not None:
        with contextlib.suppress(OSError):
            text = printable(completed(line.rstrip()))
            click.echo("\n".join(within_width(text)) if os.isatty(2) else text, file=sys.stderr)


def show(lines: Sequence[str], path: Path | None) -> None:
    """Print the ``lines`` of a plan or a status: in colours on a terminal, plain into pipes and files."""
    may_be_terminal = os.isatty(1) or {"FORCE_COLOR", "TTY_COMPATIBLE"}.intersection(os.environ)  # as rich decides
    if path is None and may_be_terminal and (console := data_console()).is_terminal:
        from harness.report import terminal as tables

        with _to_stdout():
            console.print(tables.coloured(lines), crop=False)
    else:
        write("\n".join(lines), path)


@contextlib.contextmanager
def _to_stdout() -> Iterator[None]:
    """Raise :class:`ReaderGone` in place of BrokenPipeError, and keep Python from complaining when it flushes
    stdout."""
    try:
        yield
    except BrokenPipeError:
        nowhere = os.open(os.devnull, os.O_WRONLY)
        os.dup2(nowhere, 1)
        os.close(nowhere)
        raise ReaderGone from None
    except OSError as error:
        raise OvnswapError(f"can't write to stdout: {error.strerror or error}", todo="-f PATH writes a file") from None


def check_writable(path: Path | None, *, replaces_cluster: bool = False) -> None:
    """Raises :class:`BadInput` for a file that can't be written, before any work is done for it; and for one that holds
    a cluster, unless ``replaces_cluster``: kubectl's ``-f`` reads its file."""
    if path is None:
        return
    if not replaces_cluster and holds_cluster(path):
        typed = reads_instead(path)
        why = "the result would be written over it"
        todo = f"to read it: {typed}; to write a result, name another file"
        raise BadInput(f"{path} holds a cluster", why=why, todo=todo)
    if path.is_dir() or not path.parent.is_dir():
        what = "is a directory" if path.is_dir() else f"{path.parent} is no directory"
    elif not os.access(path if path.exists() else path.parent, os.W_OK):
        what = "it may not be changed, or the disk is read-only"
    elif path.is_file() or not path.exists():
        room = os.statvfs(path.parent)  # some file systems do not say how large they are
        if not room.f_blocks or (room.f_bavail if os.geteuid() else room.f_bfree):
            return
        what = "the disk is full"
    else:
        return
    raise BadInput(f"can't write {path}: {what}", todo="name another file")


def write(text: str, path: Path | None, *, folds: bool = False) -> None:
    """``text`` to stdout, or to the file ``path``. ``folds``: it is for people, so a terminal gets its long lines in
    several. Raises :class:`BadInput` if it can't be written."""
    context = click.get_current_context(silent=True)
    if context is not None and AS_YAML in context.meta and text.startswith("{"):
        import yaml  # takes long to load

        text = yaml.safe_dump(json.loads(text), sort_keys=False, allow_unicode=True)
    if not text.endswith("\n"):
        text += "\n"
    if path is None:
        if folds and os.isatty(1):
            text = "\n".join(one for line in text.split("\n") for one in within_width(line))
        with _to_stdout():
            click.echo(text, nl=False)
        return
    try:
        path.write_text(text, encoding="utf-8")
    except OSError as error:
        raise BadInput(f"can't write {path}: {error.strerror or error}", todo="name another file") from None
    say(f"written to {path}")


def deliver(text: str, path: Path | None, *, folds: bool = False) -> None:
    """:func:`write` for the result of finished work, which must not get lost: if the file can't be written, the text
    goes to stdout, or else to stderr, followed by the error."""
    try:
        write(text, path, folds=folds)
    except OvnswapError as error:
        if path is not None:
            deliver(text, None, folds=folds)
        else:
            for line in text.splitlines():
                say(line)
        say(f"note: {error.seen}")


def make_directory(directory: Path | None) -> None:
    """Create the directory of ``--report``. Raises :class:`BadInput` for a bad path, before any work is done for it."""
    if directory is None:
        return
    try:
        directory.mkdir(parents=True, exist_ok=True)
        tempfile.TemporaryFile(dir=directory).close()
    except OSError as error:
        raise BadInput(f"can't write to {directory}: {error.strerror}", todo="name another directory") from None


def put(path: Path, text: str) -> None:
    """Write ``text`` to ``path`` in one step: readers see the old file or the whole new one."""
    handle, name = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
    try:
        with os.fdopen(handle, "w", encoding="utf-8") as stream:
            stream.write(text)
            stream.flush()
            os.fsync(stream.fileno())
            os.fchmod(stream.fileno(), 0o644)
        os.replace(name, path)
    except BaseException:
        os.unlink(name)
        raise


# -- terminals: rich loads slowly, so it is imported only where something is drawn -------------------------------------


def data_console() -> Console:
    """For tables on stdout; honours NO_COLOR, FORCE_COLOR and TERM=dumb."""
    from rich.console import Console

    class Data(Console):
        def on_broken_pipe(self) -> None:
            raise BrokenPipeError  # for _to_stdout

    return Data(markup=False, highlight=False, emoji=False, soft_wrap=False)


def progress_console() -> Console:
    """Return the console for progress on stderr. A closed pipe or terminal must not interrupt a run."""
    from rich.console import Console

    class Patient(Console):
        def on_broken_pipe(self) -> None:
            self.quiet = True

        def __exit__(self, exc_type: object, exc_value: object, traceback: object) -> None:
            try:
                super().__exit__(exc_type, exc_value, traceback)  # This writes the buffered output.
            except OSError:
                self.quiet = True

    return Patient(stderr=True, markup=False, highlight=False, emoji=False)


def may_redraw(console: Console) -> bool:
    """Whether ``console`` is a terminal whose cursor can be moved; FORCE_COLOR alone does not make it one."""
    try:
        return console.file.isatty() and console.is_terminal and not console.is_dumb_terminal
    except ValueError:  # closed
        return False


@contextlib.contextmanager
def latest(first: str) -> Iterator[Callable[[str], None] | None]:
    """A function that shows a line in place of the last one on stderr, and removes it at the end; None if the output is
    no terminal."""
    console = progress_console()
    if not may_redraw(console):
        yield None
        return
    with console.status(first, spinner="line") as status:
        yield status.update
