"""Add the options that select the current cluster to the commands that messages suggest, so they can be pasted."""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import click
from click.core import ParameterSource

from harness.cli.embedded_commands import find_commands
from harness.cli.options.values import ClusterOptions
from harness.cluster.helm_upgrade import CONTEXT_OPTION
from harness.cluster.preflight import Check
from harness.util.quoting import quote_path, word

_CLUSTER_ARGUMENTS_KEY = "harness.same_cluster"
"""The key in click's ``Context.meta`` for the current command's :class:`ClusterArguments`."""
ARGUMENTS_KEY = "harness.typed"
"""The key in click's ``Context.meta`` for the original command-line arguments."""


@dataclass(frozen=True, slots=True)
class ClusterArguments:
    """The command-line arguments that select a cluster, for each kind of command.

    ``for_read_commands`` is for commands that read or plan, and ``for_apply`` is for ``ovnswap apply``.
    ``for_run_commands`` is for commands that manage runs on a real cluster, such as ``resume``. ``for_helm`` has
    Helm's options, and is empty if the context is unknown.
    """

    for_read_commands: Sequence[str] = ()
    for_apply: Sequence[str] = ()
    for_run_commands: Sequence[str] = ()
    for_helm: Sequence[str] = ()

    def arguments_for(self, command: str) -> Sequence[str]:
        """Return the arguments that select this cluster for the subcommand ``command``."""
        if command in ("resume", "abort", "verify", "lock show"):
            return self.for_run_commands
        return self.for_apply if command == "apply" else self.for_read_commands


def real_cluster_arguments(options: ClusterOptions) -> ClusterArguments:
    """Return the arguments for the real cluster in ``options``, omitting those that the environment already sets."""

    def is_in_environment(flag: str, value: object) -> bool:
        return os.environ.get(f"OVNSWAP_{flag[2:].replace('-', '_').upper()}") == str(value)

    values = {"--context": options.kube_context, "--allow-cluster": options.allow_cluster}
    values |= {"--kubeconfig": str(options.kubeconfig or ""), "--namespace": options.namespace}
    flags = [(flag, value) for flag, value in values.items() if value]
    run_arguments = [word for flag, value in flags if not is_in_environment(flag, value) for word in (flag, value)]
    read_arguments = [*([] if is_in_environment("--backend", "kube") else ["--backend", "kube"]), *run_arguments]
    return ClusterArguments(read_arguments, read_arguments, run_arguments, for_helm=_list_helm_arguments(options))


def _list_helm_arguments(options: ClusterOptions) -> list[str]:
    # The current context may be another one by the time that the operator runs Helm, so only a named one counts.
    if not options.kube_context:
        return []
    kubeconfig = ["--kubeconfig", str(options.kubeconfig)] if options.kubeconfig else []
    return ["--kube-context", options.kube_context, *kubeconfig]


def set_current_cluster(cluster: ClusterArguments) -> None:
    """Use ``cluster`` in the commands that the current command's messages suggest from now on."""
    context = click.get_current_context(silent=True)
    if context is not None:
        context.meta[_CLUSTER_ARGUMENTS_KEY] = cluster


def _current_cluster_arguments() -> ClusterArguments:
    context = click.get_current_context(silent=True)
    cluster: ClusterArguments = (
        context.meta.get(_CLUSTER_ARGUMENTS_KEY, ClusterArguments()) if context is not None else ClusterArguments()
    )
    return cluster


def suggest(command: str, *arguments: str) -> str:
    """Build the shell command that runs the subcommand ``command`` with ``arguments`` on the current cluster."""
    # Without the user's stall limit, these commands would reject the plan that this one has accepted.
    if command in ("rehearse", "check", "apply") and "--max-stall" not in arguments:
        arguments = (*arguments, *_list_stall_limit())
    return " ".join(
        ["ovnswap", command, *map(word, (*arguments, *_current_cluster_arguments().arguments_for(command)))]
    )


def _list_stall_limit() -> tuple[str, ...]:
    context = click.get_current_context(silent=True)
    if context is None or context.get_parameter_source("max_stall") is not ParameterSource.COMMANDLINE:
        return ()
    return "--max-stall", f"{context.params['max_stall']:g}"


def add_cluster_arguments(text: str) -> str:
    """Add the current cluster's arguments to each command in the message ``text`` that does not select a cluster.

    Calling it again on the result changes nothing. Use :func:`suggest` if the arguments are known.
    """
    if CONTEXT_OPTION in text and (helm_arguments := _current_cluster_arguments().for_helm):
        text = text.replace(CONTEXT_OPTION, " ".join(map(word, helm_arguments)))
    if "ovnswap " not in text:
        return text
    parts, position = list[str](), 0
    for command in find_commands(text):
        selection = "".join(
            f" {word(argument)}" for argument in _current_cluster_arguments().arguments_for(command.name)
        )
        if not text.startswith((selection, " cluster.txt"), command.end):
            parts += [text[position : command.end], selection]
            position = command.end
    return "".join([*parts, text[position:]])


def commands_for_saved_plan(plan: str) -> list[str]:
    """Return the commands that rehearse and apply the plan in the file ``plan``."""
    return [suggest("rehearse", plan), suggest("apply", plan)]


def current_command_with(*more: str) -> str:
    """Return the original command line with ``more`` appended."""
    context = click.get_current_context(silent=True)
    return (
        " ".join(["ovnswap", *map(word, (*context.meta.get(ARGUMENTS_KEY, ()), *more))]) if context is not None else ""
    )


def command_that_reads(path: Path) -> str:
    """Return a command that takes ``path`` as its input, for a user who passed it to ``-f`` (output) by mistake."""
    context = click.get_current_context(silent=True)
    arguments = [] if context is None else list(context.meta.get(ARGUMENTS_KEY, ()))
    if context is None or "files" not in {parameter.name for parameter in context.command.params}:
        return f"ovnswap status {quote_path(path)}"
    for flag in ("-f", "--file"):
        if flag in arguments:
            del arguments[arguments.index(flag) : arguments.index(flag) + 2]
    kept = [argument for argument in arguments if not argument.startswith(("-f", "--file=")) and argument != str(path)]
    return " ".join(["ovnswap", *map(word, kept), quote_path(path)])


def add_cluster_arguments_to_checks(checks: Iterable[Check]) -> tuple[Check, ...]:
    """Return ``checks`` with the current cluster's options added to the commands that they suggest.

    This is for text output. JSON output uses the original checks.
    """
    return tuple(
        replace(check, why=add_cluster_arguments(check.why), todo=add_cluster_arguments(check.todo)) for check in checks
    )
