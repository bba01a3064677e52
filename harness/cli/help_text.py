"""Help formatting. ``-h`` shows two examples and the most common options, and ``--help-all`` shows all options."""

from collections.abc import Iterable

import click

KUBE_SECTION, LAB_SECTION = "Real cluster (--backend kube)", "Lab (--backend sim or ovsdb)"
PASTED_OUTPUT_SECTION = "Saved kubectl output"
ADVANCED_SECTION = "Advanced"

VERB_EXAMPLES = {
    "remove": "remove master2",
    "add": "add master4",
    "replace": "replace master2 --with master4",
    "repair": "repair master2",
    "readdress": "readdress master2",
    "restore": "restore nb.backup",
    "recover": "recover --gone master2 --gone master3",
}
"""The example arguments that help texts show for each operation, as in ``ovnswap plan remove master2``.

The arguments that select the cluster are appended later.
"""

EXAMPLES = {
    "collect": (">collect.sh", "--redact cluster.txt"),
    "status": ("cluster.txt", "--backend kube --context prod"),
    "explain": ("GHOST", "NO-KICK"),
    "resume": ("--context prod", "--reconcile"),
    "abort": ("--context prod", "--rollback"),
    "verify": ("--context prod", "--backup /var/backups/ovn"),
    "history": ("--context prod", "RUN --report run.html"),
    "lock": ("show --context prod", "release --run-id ID --context prod"),
    "backup": ("--context prod --backups /var/backups/ovn", "--context prod --backups /var/backups/ovn --keep 7"),
    "convert": ("ovnnb_db.db nb.backup", "nb.backup repaired.backup --drop-overwritten"),
    "lint": ("replace-node.md", "replace-node.sh cluster.txt -o sarif -f lint.sarif"),
    "gate": ("replace-node.sh cluster.txt", "runbooks.ours:replace --depth quick"),
    "replay": ("", "3fa91c07 --report gate-report --procedure replace-node.sh"),
    "init": ("", "ovn-maintenance"),
    "lab": ("cluster.txt", "--speed 5 -- sh plan.sh"),
}
"""Two example argument lists for each command that does not take an operation such as ``remove``."""

_COMMON_OPTIONS = "--with --gone --copy --database --from-kubernetes --backend --context --allow-cluster --help"
SHORT_HELP_OPTIONS = {
    "status": "--output --verbose --watch",
    "plan": "--file --verbose --commands",
    "check": "--require-rehearsal",
    "rehearse": "--depth --no-faults --at --report --verbose",
    "apply": "--step --until --report --yes",
    "guide": "--report",
    "resume": "--reconcile --step --until --yes",
    "abort": "--rollback --yes",
    "lint": "--node --verb --strict --output",
    "gate": "--base --against --members --depth --time-budget --runs --faults --replays --report --verbose",
    "lab": "--members --speed --game-day --report",
}
"""The options that ``-h`` shows in addition to the common ones. Commands that are not listed show all options."""

ALL_HELP = "harness.all_help"
"""The key in click's ``Context.meta`` that is set when all options should be shown."""


def _show_all(context: click.Context, _parameter: click.Parameter, is_set: bool) -> None:
    if is_set:
        context.meta[ALL_HELP] = True
        click.echo(context.get_help(), color=context.color)
        context.exit()


_HELP_ALL = click.Option(["--help-all"], is_flag=True, is_eager=True, expose_value=False, callback=_show_all)


_NON_BREAKING_HYPHEN = "\u2011"


def _protect_hyphens(text: str) -> str:
    return text.replace("-", _NON_BREAKING_HYPHEN)


class _WholeWordFormatter(click.HelpFormatter):
    """A formatter that never breaks a line inside an option, a fault name or another hyphenated word.

    click has no setting for this, so the hyphens are replaced while it wraps the text.
    """

    def write_usage(self, prog: str, args: str = "", prefix: str | None = None) -> None:
        super().write_usage(prog, _protect_hyphens(args), prefix)

    def write_text(self, text: str) -> None:
        super().write_text(_protect_hyphens(text))

    def write_dl(self, rows: Iterable[tuple[str, str]], col_max: int = 30, col_spacing: int = 2) -> None:
        super().write_dl([(term, _protect_hyphens(text)) for term, text in rows], col_max, col_spacing)

    def getvalue(self) -> str:
        return super().getvalue().replace(_NON_BREAKING_HYPHEN, "-")


class HelpContext(click.Context):
    """The context class of every command, which selects the formatter of its help."""

    formatter_class = _WholeWordFormatter


class HelpCommand(click.Command):
    """A command whose help is wrapped only between words."""

    context_class = HelpContext


class SectionCommand(HelpCommand):
    """A command with a short help (``-h``) and a full help (``--help-all``).

    The short help shows examples and the options in :data:`SHORT_HELP_OPTIONS`. The full help shows all options,
    grouped into sections.
    """

    def get_params(self, ctx: click.Context) -> list[click.Parameter]:
        return [*super().get_params(ctx), _HELP_ALL]

    def format_usage(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        super().format_usage(ctx, formatter)
        name, path = self.name or "", ctx.command_path
        change = VERB_EXAMPLES.get(name, VERB_EXAMPLES["replace"])
        if name in EXAMPLES:
            examples = EXAMPLES[name]
        elif name in VERB_EXAMPLES or (isinstance(self, click.Group) and "replace" in self.commands):
            arguments = change.removeprefix(name).strip()
            on_cluster, from_file = f"{arguments} --backend kube --context prod", f"{arguments} cluster.txt"
            examples = (
                (on_cluster, f"{on_cluster} --step") if _owning_command(ctx) == "apply" else (from_file, on_cluster)
            )
        else:
            return
        formatter.write_paragraph()
        formatter.write("".join(f"  {path} {arguments}".rstrip() + "\n" for arguments in examples))

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        short_list = None if ctx.meta.get(ALL_HELP) else SHORT_HELP_OPTIONS.get(_owning_command(ctx))
        sections: dict[str, list[tuple[str, str]]] = {"": []}
        has_hidden = False
        for option in self.get_params(ctx):
            record = option.get_help_record(ctx) if isinstance(option, click.Option) else None
            if record is None or option is _HELP_ALL:
                continue
            if short_list is None:
                sections.setdefault(getattr(option, "section", ""), []).append(record)
            elif {*option.opts}.intersection(f"{short_list} {_COMMON_OPTIONS}".split()):
                sections[""].append(record)
            else:
                has_hidden = True
        for title, records in sections.items():
            with formatter.section(title or "Options"):
                formatter.write_dl(records, col_max=22)
        if isinstance(self, click.Group):
            self.format_commands(ctx, formatter)
        if has_hidden:
            formatter.write_paragraph()
            formatter.write(f"All options: {ctx.command_path} --help-all\n")


class SectionGroup(SectionCommand, click.Group):
    """A :class:`SectionCommand` with subcommands."""

    command_class: type[click.Command] | None = HelpCommand


def _owning_command(context: click.Context) -> str:
    """Return the name of the command that owns the options, for example ``plan`` for ``ovnswap plan remove``."""
    parent = context.parent
    is_change = (
        parent is not None and parent.parent is not None and "replace" in getattr(parent.command, "commands", ())
    )
    return (parent if parent is not None and is_change else context).command.name or ""
