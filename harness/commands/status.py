"""``ovnswap status``: both raft clusters, side by side with what Kubernetes believes."""

from __future__ import annotations

import os
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from harness.commands.help_text import SectionCommand
from harness.commands.options import details_option, files_argument, output_options, source_options
from harness.commands.output import check_writable, show, write
from harness.commands.same_cluster import completed
from harness.commands.source import ClusterSnapshot, ClusterSource, say_assumptions, told
from harness.errors import BadInput, ExitCode
from harness.report import data, text
from harness.report.overview import StatusReport, overview

if TYPE_CHECKING:
    from rich.console import RenderableType

EVERY = 5
"""Seconds between two looks of ``--watch``."""


@click.command(cls=SectionCommand)
@files_argument
@source_options
@output_options("text", "wide", "json")
@details_option
@click.option(
    "--exit-code", "judge", is_flag=True, help="End with 3 if it is not safe to work, for scripts and alerts."
)
@click.option("-w", "--watch", is_flag=True, help=f"Look again every {EVERY} seconds, until Ctrl-C.")
@click.pass_context
def status(
    context: click.Context,
    /,
    form: str | None,
    path: Path | None,
    details: bool,
    judge: bool,
    watch: bool,
    **values: Any,
) -> None:
    """Say whether it is safe to work on a cluster, and what to do next.

    Then show nb and sb as their servers tell it, every node, and what does not fit together. Capital YES and NO mark
    what differs from raft; -v (or -o wide) has all columns. Changes nothing, and ends with 0 whatever it finds, but for
    --exit-code. If nothing is named, the cluster is read from standard input, or else an example is shown.
    """
    check_writable(path)
    form = "wide" if details and form != "json" else form
    source = ClusterSource.of(context, values, pipes=not watch)
    if judge:
        source.check_named()
    if watch:
        _check_watchable(source, path)
    found = source.look(partly=True, whole=judge)
    if source.unnamed:
        _show_example(found, source.example_lines(), form, path)
        return
    shown = _show(found, form, path)
    while not (judge and not shown.in_order):
        if not watch:
            return
        try:
            time.sleep(EVERY)
            shown = _again(source.look(partly=True, whole=judge), form, shown)
        except KeyboardInterrupt:
            return
    context.exit(ExitCode.REFUSED)


def _check_watchable(source: ClusterSource, path: Path | None) -> None:
    """Raises :class:`BadInput` for what is the same at each look, and for a file that would only have the last one."""
    if path is not None:
        raise BadInput("--watch has no effect on a file", todo="leave out -f")
    if source.lab_words:
        todo = "name a cluster, with --backend kube, or files that something writes anew"
        raise BadInput("there is nothing to watch: a lab is made anew for each look", todo=todo)


def _show(found: ClusterSnapshot, form: str | None, path: Path | None) -> StatusReport:
    seen = overview(found.view, found.files, found.change)
    if form == "json":
        write(data.dump(data.status(seen, found.words, found.assumptions)), path)
        say_assumptions(found)
        return seen
    lines = completed("\n".join([*text.status_lines(seen, wide=form == "wide"), "", *told(found)])).split("\n")
    if found.age and not lines[0].startswith("NOT "):
        lines[0] = f"{found.age} ago: {lines[0]}"
    show(lambda: _table(lines), "\n".join(lines), path)
    return seen


def _show_example(found: ClusterSnapshot, about: list[str], form: str | None, path: Path | None) -> None:
    """The tables without a verdict: a verdict would be taken for one on the operator's own cluster."""
    seen = overview(found.view, found.files)
    if form == "json":
        write(data.dump({**data.status(seen, found.words, found.assumptions), "example": True}), path)
        return
    write("\n".join([*about, "", *text.table_lines(seen, wide=form == "wide"), "", *told(found)]), path, folds=True)


def _again(found: ClusterSnapshot, form: str | None, before: StatusReport) -> StatusReport:
    """On a terminal in the place of the last look; elsewhere only what differs from it."""
    seen = overview(found.view, found.files, found.change)
    if os.isatty(1):
        click.clear()
    elif seen == before:
        return seen
    return _show(found, form, None)


def _table(lines: list[str]) -> RenderableType:
    from harness.report import tables  # loads rich, which only a terminal needs

    return tables.status(lines)
