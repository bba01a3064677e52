"""A command group that takes its options before or after the verb."""

from __future__ import annotations

import re
import shlex
from difflib import get_close_matches
from pathlib import Path

import click

from harness.collect import is_cluster_file
from harness.commands.help_text import SectionCommand, SectionGroup
from harness.errors import BadInput

VALUE_OF = "--verb"
"""Option whose value may be a word like ``remove``, which is not the verb then."""


class VerbGroup(SectionGroup):
    """Brings the verb to the front: ``plan --pods FILE remove NODE`` is ``plan remove NODE --pods FILE``."""

    command_class = SectionCommand
    otherwise = ""
    """Name of a hidden command for arguments without a verb, used if :meth:`recognise` accepts one of them."""

    def recognise(self, _argument: str) -> bool:
        """Whether an argument is one for :attr:`otherwise`."""
        return False

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        subjects = [at for at, word in enumerate(args) if word in self._verbs or self.recognise(word)]
        if args[:1] == ["-f"] and subjects == [1] and args[1] not in self._verbs:  # as with kubectl apply -f
            raise BadInput("-f names a file to write", todo=f"ovnswap {self.name} {shlex.join(args[1:])}")
        if args and args[0] not in self.commands:
            is_option = args[0].startswith("-")
            verbs = [at for at, arg in enumerate(args) if arg in self._verbs and args[max(0, at - 1)] != VALUE_OF]
            if not verbs and any(map(self.recognise, args if is_option else args[:1])):
                args = [self.otherwise, *args]
            elif verbs and is_option:
                args = [args[verbs[0]], *args[: verbs[0]], *args[verbs[0] + 1 :]]
        return super().parse_args(ctx, args)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Explains a wrong word before click does: it may be a file in the wrong place, or the misspelt name of one."""
        verbs, word = self._verbs, args[0]
        if word not in self.commands and not self.otherwise and Path(word).exists():
            ctx.fail(f"a file stands last: {ctx.command_path} {'|'.join(verbs)} NODE {word}")
        if word not in self.commands and not get_close_matches(word, verbs):
            file = f"there is no file {word!r}, nor is it" if self.otherwise else f"{word!r} is not"
            ctx.fail(f"{file} one of {', '.join(verbs)}")
        return super().resolve_command(ctx, args)

    @property
    def _verbs(self) -> list[str]:
        return [name for name, command in self.commands.items() if not command.hidden]


def check_subject(content: bytes | str, name: str, command: str) -> None:
    """Raises :class:`BadInput` for a cluster's file given as a plan or runbook."""
    if is_cluster_file(content):
        raise BadInput(f"{name} tells of a cluster, not what to do there", todo=f"ovnswap {command} {name}")


def check_source(content: str, name: str) -> None:
    """Raises :class:`BadInput` for a saved plan given as the cluster."""
    if re.match(r'\{\s*"apiVersion": "ovnswap/[^"]*",\s*"kind": "Plan"', content):
        raise BadInput(f"{name} is a saved plan, and no cluster", todo=f"plans stand alone: ovnswap apply {name}")
