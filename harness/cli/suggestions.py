"""Adds the cluster's options to the commands that messages suggest, so that they can be pasted."""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import click

from harness.cli.embedded_commands import find_commands
from harness.cli.options.values import ClusterOptions
from harness.cluster.preflight import Check
from harness.util.quoting import word

_KEY = "harness.same_cluster"
"""The key in click's ``Context.meta`` for the current command's :class:`Cluster`."""
TYPED = "harness.typed"
"""The key in click's ``Context.meta`` for the original command-line arguments."""


@dataclass(frozen=True, slots=True)
class Cluster:
    """The arguments that select a cluster, for each kind of command.

    ``looks`` is for commands that read or plan, ``apply`` is for ``apply``, and ``runs`` is for commands that manage
    runs on a real cluster.
    """

    looks: Sequence[str] = ()
    apply: Sequence[str] = ()
    runs: Sequence[str] = ()

    def arguments_for(self, command: str) -> Sequence[str]:
        """Return the arguments that select this cluster for the subcommand ``command``."""
        if command in ("resume", "abort", "verify", "lock show"):
            return self.runs
        return self.apply if command == "apply" else self.looks


def real(options: ClusterOptions) -> Cluster:
    """Return the arguments for the real cluster in ``options``, omitting those that the environment already sets."""

    def told(flag: str, value: object) -> bool:
        return os.environ.get(f"OVNSWAP_{flag[2:].replace('-', '_').upper()}") == str(value)

    values = {"--context": options.kube_context, "--allow-cluster": options.allow_cluster}
    values |= {"--kubeconfig": str(options.kubeconfig or ""), "--namespace": options.namespace}
    named = [(flag, value) for flag, value in values.items() if value]
    runs = [word for flag, value in named if not told(flag, value) for word in (flag, value)]
    looks = [*([] if told("--backend", "kube") else ["--backend", "kube"]), *runs]
    return Cluster(looks, looks, runs)


def remember(cluster: Cluster) -> None:
    """Use ``cluster`` in the commands that the current command's messages suggest from now on."""
    context = click.get_current_context(silent=True)
    if context is not None:
        context.meta[_KEY] = cluster


def _current() -> Cluster:
    context = click.get_current_context(silent=True)
    cluster: Cluster = context.meta.get(_KEY, Cluster()) if context is not None else Cluster()
    return cluster


def suggest(command: str, *arguments: str) -> str:
    """Build the shell command that runs the subcommand ``command`` with ``arguments`` on the current cluster."""
    return " ".join(["ovnswap", command, *map(word, (*arguments, *_current().arguments_for(command)))])


def completed(text: str) -> str:
    """Add the current cluster's arguments to each command in the message ``text`` that does not select a cluster.

    Calling it again on the result changes nothing. Use :func:`suggest` if the arguments are known.
    """
    if "ovnswap " not in text:
        return text
    parts, position = list[str](), 0
    for command in find_commands(text):
        selection = "".join(f" {word(argument)}" for argument in _current().arguments_for(command.name))
        if not text.startswith((selection, " cluster.txt"), command.end):
            parts += [text[position : command.end], selection]
            position = command.end
    return "".join([*parts, text[position:]])


def for_saved(plan: str) -> list[str]:
    """Return the commands that rehearse and apply the plan in the file ``plan``."""
    return [suggest("rehearse", plan), suggest("apply", plan)]


def typed_with(*more: str) -> str:
    """Return the original command line with ``more`` appended."""
    context = click.get_current_context(silent=True)
    return " ".join(["ovnswap", *map(word, (*context.meta.get(TYPED, ()), *more))]) if context is not None else ""


def reads_instead(path: Path) -> str:
    """Return a command that reads ``path``, which the user passed to ``-f`` as an output file."""
    context = click.get_current_context(silent=True)
    words = [] if context is None else list(context.meta.get(TYPED, ()))
    if context is None or "files" not in {parameter.name for parameter in context.command.params}:
        return f"ovnswap status {word(str(path))}"
    for flag in ("-f", "--file"):
        if flag in words:
            del words[words.index(flag) : words.index(flag) + 2]
    kept = [one for one in words if not one.startswith(("-f", "--file=")) and one != str(path)]
    return " ".join(["ovnswap", *map(word, kept), word(str(path))])


def completed_checks(checks: Iterable[Check]) -> tuple[Check, ...]:
    """Return ``checks`` with :func:`completed` commands for text output. JSON output uses the original checks."""
    return tuple(replace(one, why=completed(one.why), todo=completed(one.todo)) for one in checks)
