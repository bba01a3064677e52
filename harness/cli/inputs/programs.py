"""Read the input files of ``lint``, ``gate`` and ``rehearse``, and determine whether they can run on this machine.

Runnable files include scripts, playbooks, Makefiles and Python programs.
"""

import re
from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.errors import BadInput
from harness.util.decoding import preview_text
lazy from harness.cli.output import print_message
lazy from harness.runbooks import reader
lazy from harness.runbooks.execution import sandbox_lab
lazy from harness.runbooks.formats.exported_plans import is_export
lazy from harness.runbooks.formats.markdown import find_rollback_lines
lazy from harness.runbooks.formats.source_file import (
    can_interpret,
    find_called_files,
    is_program,
    is_saved_plan,
    read_file_start,
    read_script,
)


def read_file(name: str, alternative: str = "") -> bytes:
    """Return the content of a runbook. Raise :class:`BadInput` if the file is unreadable or is a saved plan."""
    content = read_file_start(name, alternative)
    if is_saved_plan(content):
        raise BadInput(
            f"{name} is a saved plan, not a runbook", todo=f"ovnswap gate {name}, or ovnswap rehearse {name}"
        )
    return content


def warn_unchecked_rollback(content: bytes, name: str) -> None:
    """Print a note if the document has a rollback section, because that section is not checked."""
    if not is_program(name) and (lines := find_rollback_lines(preview_text(content))):
        # The section of an export has no commands of its own to move. It refers to a plan that does not exist yet.
        advice = "" if is_export(content) else "; to check it, move it to a separate file"
        print_message(f"note: {name}:{lines[0]}: the rollback section is not checked{advice}")


def check_single_procedure(content: bytes, name: str, label: str) -> None:
    """Raise :class:`BadInput` if a file has several procedures, so that the user selects one with ``--verb``.

    The procedures may target different nodes. ``label`` is the key of the label by which ovn-central selects nodes.
    """
    procedures = reader.list_procedures(content, name, label)
    if len(procedures) < 2:
        return
    problem = (
        f"{name} has {len(procedures)} procedures: {', '.join(f'{verb} from line {line}' for verb, line in procedures)}"
    )
    verbs = " or ".join(f"--verb {verb}" for verb in dict.fromkeys(verb for verb, _ in procedures))
    if reader.list_procedures(content, name, label, "replace") != procedures:
        verbs += " or --verb replace"
    raise BadInput(
        problem,
        why="they may target different nodes",
        todo=f"select one with {verbs}, or check each separately with --verb all",
    )


def calls_other_files(name: str) -> bool:
    """Return whether the program ``name`` can run on this machine and calls other files of its repository.

    Such a program can change a cluster even if it has no cluster commands of its own.
    """
    return not unavailable_reason(name) and bool(find_called_files(Path(name), read_script(Path(name)))[1])


def find_placeholder(data: bytes, name: str = "") -> str:
    """Return a message about the first placeholder that must be filled in before the file ``name`` can run, or "".

    A document that only drains or reboots needs none filled in, because it runs on one of the lab's members.
    """
    match = re.search(r"(?m)^.*\b(?:kubectl|ssh) .*?(?<![<\w])(<[A-Za-z](?:[^<>\n]*[^<>\s])?>)", preview_text(data))
    if match is None or (name and not is_program(name) and reader.is_maintenance(data, name)):
        return ""
    return f"the placeholder {match[1]} must be filled in first"


def unavailable_reason(name: str = "") -> str:
    """Return why the program ``name`` (default: any program) cannot run here, or "" if it can.

    Documents and shell scripts can always run, because they are interpreted.
    """

    return "" if name and can_interpret(name) else sandbox_lab.sandbox_unavailable_reason()


ARGUMENTS = "harness.arguments"
"""The key in click's ``Context.meta`` for the arguments after ``--``."""


class PassthroughCommand(SectionCommand):
    """A command that passes the arguments after ``--`` to the program that it runs."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        separator = args.index("--") if "--" in args else len(args)
        ctx.meta[ARGUMENTS] = tuple(args[separator + 1 :])
        try:
            return super().parse_args(ctx, args[:separator])
        except click.MissingParameter:
            if separator == len(args):
                raise
            # A required argument is missing before --, so here -- only protects a file name that starts with a dash.
            ctx.meta[ARGUMENTS] = ()
            return super().parse_args(ctx, args)
