"""Add the options that select the current cluster to the commands that messages suggest, so they can be pasted.

Findings and errors are created without knowing how the user selected the cluster. The commands that they suggest
therefore lack options such as ``--context``, which this module inserts afterwards.

The parser for those commands matches only whole words. It reads the word after an operation such as ``remove`` as that
operation's argument. If a message mentions a command without meaning it to be run, put the command in backticks or end
the clause with it.
"""

import os
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import click
from click.core import ParameterSource

from harness.util.quoting import clean, quote_path, word
lazy from harness.cli.options.values import ClusterOptions
lazy from harness.cluster.installers import CONTEXT_OPTION
lazy from harness.cluster.preflight import Check

_CLUSTER_ARGUMENTS_KEY = "harness.same_cluster"
"""The key in click's ``Context.meta`` for the current command's :class:`ClusterArguments`."""
ARGUMENTS_KEY = "harness.typed"
"""The key in click's ``Context.meta`` for the original command-line arguments."""

_PLAN_COMMANDS = ("plan", "apply", "check", "guide", "rehearse")
_OTHER_COMMANDS = ("status", "resume", "abort", "verify", "lock show")
_VERBS_WITH_OPERAND = ("remove", "add", "repair", "readdress", "restore", "replace")
_FLAGS = ("--accept-stall", "--reconcile", "--from-kubernetes", "--rollback", "--defer-ovs-restart")
_OPTIONS_WITH_VALUE = (
    "--gone",
    "--accept-finding",
    "--copy",
    "--with",
    "--database",
    "--procedure",
    "--ovs-batch-size",
)

_COMMAND_START_PATTERN = re.compile(
    rf"(?:\bovnswap |(?<=, )|(?<=\bor ))({'|'.join((*_PLAN_COMMANDS, *_OTHER_COMMANDS))})(?![\w-])"
)
"""The name of a command. In a list of commands, only the first has to start with ``ovnswap``."""
_WORD = re.compile(r""" ((?:'[^']*'|"'")+|[^\s,;()`]*[^\s,;()`.:])""")
"""The next shell word, without the punctuation of the surrounding sentence."""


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


def name_input_file(path: str) -> str:
    """Return the argument with which a suggested command reads ``path`` again.

    The result is the placeholder FILE for standard input, and for a name that a message cannot show exactly.
    """
    if path == "-" or clean(path) != path:
        return "FILE"
    return f"./{path}" if path.startswith("-") else path  # The command would take that name for an option.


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


@dataclass(frozen=True, slots=True)
class EmbeddedCommand:
    """A command in a message. ``arguments`` keep their shell quotes, and ``end`` is the offset after the last one."""

    name: str
    arguments: tuple[str, ...]
    end: int


def find_commands(message: str) -> Iterator[EmbeddedCommand]:
    """Yield each ovnswap command in ``message`` that may still need the options that select a cluster.

    Such a command has no options, or only options that configure a procedure, such as ``--with``. A command with any
    other option is assumed to be complete, and is skipped.
    """
    position = 0
    while start := _COMMAND_START_PATTERN.search(message, position):
        command = _parse_command(message, start[1], start.end())
        position = command.end if command is not None else start.end()
        if command is not None:
            yield command


def _parse_command(message: str, name: str, position: int) -> EmbeddedCommand | None:
    arguments: list[str] = []
    needs_verb, needs_operand = name in _PLAN_COMMANDS, False
    while match := _WORD.match(message, position):
        word = match[1]
        if needs_verb:
            if word not in (*_VERBS_WITH_OPERAND, "recover"):
                return None
            needs_verb, needs_operand = False, word in _VERBS_WITH_OPERAND
        elif needs_operand:
            if not re.match(r"[\w\[/.~']", word):
                return None
            needs_operand = False
        elif word in (*_FLAGS, *_OPTIONS_WITH_VALUE):
            needs_operand = word in _OPTIONS_WITH_VALUE
        elif word.startswith("-"):
            return None
        else:
            break
        arguments.append(word)
        position = match.end()
    return None if needs_verb or needs_operand else EmbeddedCommand(name, tuple(arguments), position)
