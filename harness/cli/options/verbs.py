"""The subcommands of ``plan``, ``apply`` and similar commands, such as ``remove``. They are called verbs.

Each verb requests a change or a recovery. Some commands accept a saved plan instead of a verb. Options may appear
before or after the verb.
"""

import shlex
from collections.abc import Callable
from dataclasses import dataclass, replace
from difflib import get_close_matches
from functools import partial
from pathlib import Path

import click

from harness.cli.help_text import SectionCommand, SectionGroup
from harness.cli.options.common import Decorator, file_names, procedure_options, recovery_options, removal_options
from harness.cli.options.completion import complete_members, complete_non_members
from harness.cli.options.values import OptionGroup
from harness.cluster.client_lists import DEFER_OPTION
from harness.errors import BadInput, parsing_file
from harness.util.files import TextFiles, display_name
lazy from harness.cli.inputs.files import plan_as_json, reject_cluster_file
lazy from harness.cli.options.procedure import bind_procedure, expand_procedure_argument
lazy from harness.cluster.backups.backup_file import read_backup
lazy from harness.cluster.procedure_names import PlanVerb
lazy from harness.cluster.spec import ClusterSpec
lazy from harness.procedures.plan import load
lazy from harness.procedures.request import PlanRequest
lazy from harness.util import limits

VERB_OPTION = "--verb"
"""The option whose value, such as ``remove``, must not be mistaken for the verb."""


class VerbGroup(SectionGroup):
    """A group that moves the verb first: ``plan --pods FILE remove NODE`` becomes ``plan remove NODE --pods FILE``."""

    command_class = SectionCommand
    fallback_command = ""
    """The hidden subcommand to use if there is no verb and :meth:`is_fallback_argument` accepts an argument."""

    def is_fallback_argument(self, _argument: str) -> bool:
        """Return whether the argument should be handled by the :attr:`fallback_command` subcommand."""
        return False

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        args = args if ctx.resilient_parsing else expand_procedure_argument(args, self.commands.values())
        subjects = [index for index, word in enumerate(args) if word in self._verbs or self.is_fallback_argument(word)]
        # Detect `-f PLAN.json`. The user expects -f to name an input file, as in kubectl apply.
        if args[:1] == ["-f"] and subjects == [1] and args[1] not in self._verbs:
            raise BadInput(
                "-f specifies an output file, not an input", todo=f"ovnswap {self.name} {shlex.join(args[1:])}"
            )
        if args and args[0] not in self.commands:
            is_option = args[0].startswith("-")
            verbs = [
                index for index, arg in enumerate(args) if arg in self._verbs and args[max(0, index - 1)] != VERB_OPTION
            ]
            if not verbs and any(map(self.is_fallback_argument, args if is_option else args[:1])):
                args = [self.fallback_command, *args]
            elif verbs and is_option:
                args = [args[verbs[0]], *args[: verbs[0]], *args[verbs[0] + 1 :]]
        return super().parse_args(ctx, args)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Resolve the verb. Give a clearer error than click's for a misplaced or misspelled file name."""
        verbs, word = self._verbs, args[0]
        if word not in self.commands and not self.fallback_command and Path(word).exists():
            ctx.fail(f"the file must come last: {ctx.command_path} {'|'.join(verbs)} NODE {word}")
        if word not in self.commands and not get_close_matches(word, verbs):
            file = f"{word!r} is not an existing file or" if self.fallback_command else f"{word!r} is not"
            ctx.fail(f"{file} one of {', '.join(verbs)}")
        return super().resolve_command(ctx, args)

    @property
    def _verbs(self) -> list[str]:
        return [name for name, command in self.commands.items() if not command.hidden]


PLAN_EXTENSIONS = (".json", ".yaml", ".yml")
"""The file extensions of saved plans."""


class PlanGroup(VerbGroup):
    """A group of verbs that also takes a saved plan in place of a verb."""

    fallback_command = "saved"

    def is_fallback_argument(self, argument: str) -> bool:
        return argument.lower().endswith(PLAN_EXTENSIONS)


class FileGroup(PlanGroup):
    """A :class:`PlanGroup` that accepts any file, or ``-`` for stdin, in place of a verb.

    An argument that has one of the extensions in ``endings`` counts as a file even if it does not exist. The user then
    gets an error about a missing file, and not about an unknown verb.
    """

    endings: tuple[str, ...] = PLAN_EXTENSIONS

    def is_fallback_argument(self, argument: str) -> bool:
        if argument.startswith("-"):
            return argument == "-"
        return "/" in argument or argument.lower().endswith(self.endings) or Path(argument).is_file()


# -- Verbs --

_node_argument = partial(click.argument, "node", metavar="NODE", shell_complete=complete_members)
_defer_option = click.option(
    DEFER_OPTION,
    is_flag=True,
    help="Do not update or restart ovs-ovn if its OVN_DB_IPS still lists a member of every possible quorum.",
)
_order_option = click.option(
    "--fewest-restarts",
    is_flag=True,
    help="Restart each member at most once. The run then has steps after which it is not safe to stop.",
)
_CHANGE_OPTIONS = (_defer_option, _order_option)

VERBS: dict[str, tuple[str, tuple[Decorator, ...]]] = {
    "remove": ("Remove NODE from ovn-central.", (_node_argument(), removal_options, *_CHANGE_OPTIONS)),
    "add": ("Add NODE to ovn-central.", (_node_argument(shell_complete=complete_non_members), *_CHANGE_OPTIONS)),
    "replace": (
        "Replace OLD with a new node. The new node is added first, unless OLD is down.",
        (
            _node_argument(metavar="OLD"),
            click.option(
                "--with", "spare", metavar="NEW", shell_complete=complete_non_members, help="The new node.  [required]"
            ),
            *_CHANGE_OPTIONS,
        ),
    ),
    "readdress": ("Rejoin NODE after its IP address has changed.", (_node_argument(), *_CHANGE_OPTIONS)),
    "repair": ("Rebuild a damaged member from the other members.", (_node_argument(),)),
    "restore": (
        "Restore the contents of nb or sb from the backup FILE.",
        (
            _node_argument(metavar="FILE", shell_complete=file_names),
            click.option(
                "--database",
                "spare",
                type=click.Choice(("nb", "sb")),
                help="Require FILE to be a backup of this database.",
            ),
            click.option(
                "--offline",
                is_flag=True,
                help="Stop ovn-central and bootstrap the database from FILE, even if the difference is small.",
            ),
        ),
    ),
    "recover": ("Rebuild the databases after losing most members. Uses the most up-to-date copy.", (recovery_options,)),
}
"""The help text of each verb, and its specific arguments and options."""


@dataclass(frozen=True, slots=True)
class ChangeOptions(OptionGroup):
    """The target nodes and procedure options of a change."""

    node: str = ""
    spare: str | None = None
    gone: tuple[str, ...] = ()
    copy: str = ""
    from_kubernetes: bool = False
    procedure: str = "guarded"
    accept_stall: bool = False
    reconcile: bool = False
    ovs_batch_size: int | None = None
    offline: bool = False
    defer_ovs_restart: bool = False
    fewest_restarts: bool = False


def add_verbs(group: click.Group, options: Decorator, handler: Callable[..., None]) -> None:
    """Add a subcommand to ``group`` for each operation in :data:`VERBS`, with ``options`` in addition to its own.

    Each subcommand calls ``handler`` with the context, the requested change, and all parameters as keyword arguments.
    """
    for name, (help_text, verb_options) in VERBS.items():

        def command(context: click.Context, /, *, verb: str = name, files: tuple[str, ...], **_: object) -> None:
            parsed = ChangeOptions.from_params(context.params)
            spare = parsed.spare or ""
            if verb == PlanVerb.REPLACE and not spare:
                # An argument after OLD that is not a file is probably the new node.
                candidates = [
                    argument
                    for argument in files
                    if not Path(argument).exists() and argument not in ("with", "by", "to")
                ]
                todo = (
                    f"add --with {candidates[0] if candidates else 'NEW'}; "
                    "to list the nodes that are not members: ovnswap status"
                )
                raise BadInput("Missing option '--with'", todo=todo)
            if verb == PlanVerb.REPLACE and Path(spare).suffix and Path(spare).is_file():
                raise BadInput(
                    f"missing new node: {spare} is a file", todo=f"put the node before the file: --with NEW {spare}"
                )
            request = PlanRequest(
                parsed.procedure, verb, parsed.node or parsed.copy, spare, parsed.accept_stall, gone=parsed.gone
            )
            batch_size, from_kubernetes = parsed.ovs_batch_size or 0, parsed.from_kubernetes
            request = replace(
                request,
                at_once=batch_size,
                from_kubernetes=from_kubernetes,
                reconcile=parsed.reconcile,
                offline=parsed.offline,
                defer_ovs_restart=parsed.defer_ovs_restart,
                fewest_restarts=parsed.fewest_restarts,
            )
            handler(context, bind_procedure(request), **context.params)

        for option in (click.pass_context, options, procedure_options, *reversed(verb_options)):
            command = option(command)
        group.command(name, help=help_text)(command)


def add_saved_plan_command(
    group: click.Group, options: Decorator, handler: Callable[..., None], description: str
) -> None:
    """Add the subcommand for a saved plan to ``group``, a :class:`PlanGroup`. ``description`` is its help text."""

    def saved(context: click.Context, /, file: str, **values: object) -> None:
        text = TextFiles().read(file, "plan", limits.PLAN)
        reject_cluster_file(text, file, f"{group.name} remove|add|replace NODE")
        with parsing_file(display_name(file)):
            plan = load(plan_as_json(text), display_name(file))
        handler(context, replace(PlanRequest.from_plan(plan), saved=plan), plan=plan, **values)

    command = click.argument("file", metavar="PLAN.json")(options(click.pass_context(saved)))
    group.command("saved", help=description, hidden=True)(command)


def adapt_lab_to_request(request: PlanRequest | None, spec: ClusterSpec) -> ClusterSpec:
    """Return the lab ``spec`` with the changes that the plan request ``request`` needs.

    Only a restore needs one. The lab takes the installation ID from the backup, so that the backup appears to come from
    this lab. Raises :class:`BadInput` if the file is not a backup.
    """
    if request is None or request.verb != PlanVerb.RESTORE:
        return spec
    return replace(spec, mac_prefix=read_backup(Path(request.node)).installation_id)
