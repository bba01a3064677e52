"""Programs among runbooks: scripts, playbooks, Makefiles, Python. They are run where that is possible."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

import click

from harness.commands.help_text import SectionCommand
from harness.errors import ExitCode
from harness.runbook.source_file import LONGEST, called, command_of

VERDICTS = {
    ExitCode.OK: "passed",
    ExitCode.INCONCLUSIVE: "inconclusive",
    ExitCode.FAILED: "failed",
    ExitCode.INTERRUPTED: "interrupted",
}
"""What is said of scripts, the word that wins over all others last."""


@dataclass(frozen=True, slots=True)
class Program:
    """What came of running a controller: for the verdict, for people, and for programs."""

    name: str
    code: ExitCode
    lines: tuple[str, ...]
    data: Mapping[str, object]


def overall(codes: Iterable[ExitCode]) -> ExitCode:
    """The exit code for several scripts."""
    return max(codes, key=list(VERDICTS).index)


def is_program(name: str) -> bool:
    """Whether the file ``name`` is run, and not typed from."""
    return bool(_command(name))


def _command(name: str) -> list[str]:
    if not Path(name).is_file():
        return []
    with Path(name).open("rb") as file:
        return command_of(Path(name), file.read(LONGEST).decode(errors="replace"))


def calls_others(name: str) -> bool:
    """Whether a program that can be run names files beside it, so that what it does may stand there."""
    return not unavailable(name) and bool(
        called(Path(name), Path(name).read_text(encoding="utf-8", errors="replace"))[1]
    )


def to_fill_in(data: bytes) -> str:
    """What somebody has to put into a script before it can be run; "" if nothing."""
    found = re.search(
        r"(?m)^.*\b(?:kubectl|ssh) .*?(?<![<\w])(<[A-Za-z](?:[^<>\n]*[^<>\s])?>)", data.decode(errors="replace")
    )
    return f"{found[1]} is to be filled in" if found else ""


def unavailable(name: str = "") -> str:
    """Why the program ``name``, or any, can't be run here; "" if it can. Pages and shell scripts are played."""
    from harness.lab_api import scripts

    return "" if name and is_played(name) else scripts.unavailable()


def is_played(name: str) -> bool:
    """Whether the file is a page or a shell script."""
    return _command(name)[:1] in ([], ["bash"], ["sh"])


ARGUMENTS = "harness.arguments"
"""In the context's ``meta``: what stands behind ``--``."""


class RunsPrograms(SectionCommand):
    """A command that hands what stands behind ``--`` to the program that it runs."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        at = args.index("--") if "--" in args else len(args)
        ctx.meta[ARGUMENTS] = tuple(args[at + 1 :])
        try:
            return super().parse_args(ctx, args[:at])
        except click.MissingParameter:
            if at == len(args):
                raise
            ctx.meta[ARGUMENTS] = ()  # it stands before the file, whose name begins with a dash
            return super().parse_args(ctx, args)
