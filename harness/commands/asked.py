"""The changes and recoveries that a command can be asked for, and what their options mean."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import click

from harness.cluster.backup_content import read_backup
from harness.cluster.spec import ClusterSpec
from harness.commands.node_names import members, others
from harness.commands.options import Decorator, file_names, procedure_options, recovery_options, removal_options
from harness.commands.textfiles import TextFiles, name_of, saved_plan
from harness.commands.verbs import VerbGroup, check_subject
from harness.errors import BadInput, reading
from harness.procedures.plan import Plan, load
from harness.procedures.wanted import Wanted

_node = partial(click.argument, "node", metavar="NODE", shell_complete=members)

VERBS: dict[str, tuple[str, tuple[Decorator, ...]]] = {
    "remove": ("Take NODE out of ovn-central.", (_node(), removal_options)),
    "add": ("Bring NODE into ovn-central.", (_node(shell_complete=others),)),
    "replace": (
        "Put another node in OLD's place. Adds first if OLD lives, removes first if it is dead.",
        (
            _node(metavar="OLD"),
            click.option(
                "--with", "spare", metavar="NEW", shell_complete=others, help="The node that comes in.  [required]"
            ),
        ),
    ),
    "readdress": ("Bring NODE in again after its address has changed.", (_node(),)),
    "repair": ("Give a damaged member a new copy from the others.", (_node(),)),
    "restore": (
        "Replace the rows of nb or sb by those of the backup FILE.",
        (
            _node(metavar="FILE", shell_complete=file_names),
            click.option("--database", "spare", type=click.Choice(("nb", "sb")), help="Refuse a backup of the other."),
        ),
    ),
    "recover": ("Build the databases anew when most members are lost. Takes the last copy.", (recovery_options,)),
}
"""What each does, and what it takes."""


def add_verbs(
    group: click.Group, options: Decorator, carry_out: Callable[[click.Context, Wanted, dict[str, Any]], None]
) -> None:
    """Give ``group`` a subcommand for each of :data:`VERBS`, which takes ``options`` besides."""
    for name, (words, own) in VERBS.items():

        def command(context: click.Context, /, *, verb: str = name, **values: Any) -> None:
            if verb == "replace" and not values["spare"]:
                raise _no_spare(values["files"])
            if verb == "replace" and Path(values["spare"]).suffix and Path(values["spare"]).is_file():
                file = values["spare"]
                raise BadInput(f"{file} is a file, and no new node is named", todo=f"--with NEW {file}")
            if verb == "recover":
                asked = recovery(values)
            else:
                asked = wanted(verb, values.pop("node"), values.pop("spare", None) or "", values)
            carry_out(context, asked, values)

        for option in (click.pass_context, options, procedure_options, *reversed(own)):
            command = option(command)
        group.command(name, help=words)(command)


def _no_spare(files: tuple[str, ...]) -> BadInput:
    """A word behind OLD that names no file is most likely the new node."""
    meant = next((one for one in files if not Path(one).exists() and one not in ("with", "by", "to")), "NEW")
    return BadInput("Missing option '--with'", todo=f"--with {meant}; ovnswap status shows which nodes are no members")


PLANS = (".json", ".yaml", ".yml")
"""Endings of saved plans."""


class PlanGroup(VerbGroup):
    """Its subcommand for a saved plan needs no verb: the plan has one."""

    otherwise = "saved"

    def recognise(self, argument: str) -> bool:
        return argument.lower().endswith(PLANS)


class FileGroup(PlanGroup):
    """The same, for a file of whatever name, and for ``-``. ``endings`` tell a name that was misspelt from a verb."""

    endings: tuple[str, ...] = PLANS

    def recognise(self, argument: str) -> bool:
        if argument.startswith("-"):
            return argument == "-"
        return "/" in argument or argument.lower().endswith(self.endings) or Path(argument).is_file()


def add_saved(
    group: click.Group,
    options: Decorator,
    carry_out: Callable[[click.Context, Wanted, dict[str, Any], Plan], None],
    words: str,
) -> None:
    """Give ``group``, a :class:`PlanGroup`, the subcommand for a saved plan; ``words`` are its help."""

    def saved(context: click.Context, /, file: str, **values: Any) -> None:
        text = TextFiles().read(file, "plan")
        check_subject(text, file, f"{group.name} remove|add|replace NODE")
        with reading(name_of(file)):
            plan = load(saved_plan(text), name_of(file))
        carry_out(context, replace(Wanted.like(plan), saved=plan), values, plan)

    command = click.argument("file", metavar="PLAN.json")(options(click.pass_context(saved)))
    group.command("saved", help=words, hidden=True)(command)


def recovery(values: dict[str, Any]) -> Wanted:
    """From :func:`harness.commands.options.recovery_options` too, which are taken out of ``values``."""
    gone, copy = values.pop("gone"), values.pop("copy")
    return replace(wanted("recover", copy, "", values), gone=tuple(gone))


def wanted(verb: str, node: str, spare: str, values: dict[str, Any]) -> Wanted:
    """From :func:`harness.commands.options.procedure_options`, which are taken out of ``values``."""
    given = ("procedure", "accept_stall", "agents_at_once", "mend")
    procedure, stall, at_once, mend = (values.pop(name) for name in given)
    leaves = values.pop("from_kubernetes", False)  # of ``remove`` alone
    return Wanted(procedure, verb, node, spare, stall, at_once=at_once or 0, from_kubernetes=leaves, mend=mend)


def lab_for(wanted: Wanted | None, spec: ClusterSpec) -> ClusterSpec:
    """``spec``, with what ``wanted`` needs: a backup is put back into the installation that it is of.

    Raises :class:`BadInput` for a file that is no backup.
    """
    if wanted is None or wanted.verb != "restore":
        return spec
    return replace(spec, mac_prefix=read_backup(Path(wanted.node)).identity)
