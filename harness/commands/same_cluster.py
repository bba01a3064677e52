"""Adds the cluster's options to the commands that messages suggest, so that they can be pasted."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import click

from harness.cluster.preflight import Check
from harness.commands.option_values import ClusterOptions
from harness.util.shell import word

_KEY = "harness.same_cluster"
"""In the ``meta`` of click's context: the :class:`Cluster` of this command."""
TYPED = "harness.typed"
"""In the ``meta`` of click's context: the words of the command line."""

_WORD = r" (?!(?:does|brings|and|or)\b)(?:'[^']*'|[\w\[/.~][^\s,;()`]*(?<![.:]))"
"""A name or a path, as a shell takes it."""
_COMMAND = re.compile(
    r"(?:\bovnswap |(?<=, )|(?<=\bor ))"
    rf"(?:(?P<asks>plan|apply|check|guide|rehearse) (?:recover|(?:remove|add|repair|readdress|restore|replace){_WORD})"
    r"|(?P<looks>status)|(?P<runs>resume|abort|verify|lock show)\b)"
    rf"(?: --(?:(?:gone|copy|with|database|procedure|agents-at-once){_WORD}|accept-stall|mend|from-kubernetes|back))*"
)
"""A command as messages name it. Of several, the later ones may lack the program's name."""


@dataclass(frozen=True, slots=True)
class Cluster:
    """The options and files that name a cluster: for commands that read or plan, for ``apply``, and for commands about
    runs on a real cluster."""

    looks: Sequence[str] = ()
    apply: Sequence[str] = ()
    runs: Sequence[str] = ()


def real(options: ClusterOptions) -> Cluster:
    """The real cluster that ``options`` name. Options that the environment sets for all commands are left out."""

    def told(flag: str, value: object) -> bool:
        return os.environ.get(f"OVNSWAP_{flag[2:].replace('-', '_').upper()}") == str(value)

    values = {"--context": options.kube_context, "--allow-cluster": options.allow_cluster}
    values |= {"--kubeconfig": str(options.kubeconfig or ""), "--namespace": options.namespace}
    named = [(flag, value) for flag, value in values.items() if value]
    runs = [word for flag, value in named if not told(flag, value) for word in (flag, value)]
    looks = [*([] if told("--backend", "kube") else ["--backend", "kube"]), *runs]
    return Cluster(looks, looks, runs)


def remember(cluster: Cluster) -> None:
    """From now on, messages of this command are about ``cluster``."""
    context = click.get_current_context(silent=True)
    if context is not None:
        context.meta[_KEY] = cluster


def completed(text: str) -> str:
    """``text``, in which every command names the cluster. One that has further options is whole already."""
    context = click.get_current_context(silent=True)
    cluster: Cluster | None = context.meta.get(_KEY) if context is not None else None
    if cluster is None or "ovnswap " not in text:
        return text

    def whole(found: re.Match[str]) -> str:
        words = cluster.runs if found["runs"] else cluster.apply if found["asks"] == "apply" else cluster.looks
        named = "".join(f" {word(one)}" for one in words)
        return found[0] if text.startswith((" -", " cluster.txt", named), found.end()) else found[0] + named

    return _COMMAND.sub(whole, text)


def for_saved(plan: str) -> list[str]:
    """The commands that rehearse the plan in the file ``plan``, and carry it out."""
    cluster: Cluster = click.get_current_context().meta.get(_KEY, Cluster())
    lines = (["rehearse", plan, *cluster.looks], ["apply", plan, *cluster.apply])
    return [" ".join(["ovnswap", *map(word, words)]) for words in lines]


def typed_with(*more: str) -> str:
    """The command as it was typed, and ``more`` behind it."""
    context = click.get_current_context(silent=True)
    return " ".join(["ovnswap", *map(word, (*context.meta.get(TYPED, ()), *more))]) if context is not None else ""


def reads_instead(path: Path) -> str:
    """The command as it was typed, but reading the file ``path`` that its ``-f`` names."""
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
    """``checks`` with :func:`completed` commands, for text output. JSON has the checks unchanged."""
    return tuple(replace(one, why=completed(one.why), todo=completed(one.todo)) for one in checks)
