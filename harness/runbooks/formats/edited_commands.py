"""Translate commands that a user edited or added in an exported plan into steps.

Only commands whose effect is certain are translated. The caller reports any other command as not understood, so an edit
is never evaluated as if it had not been made.
"""

from __future__ import annotations

import re
import shlex
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, Database
from harness.cluster.addresses import split_list
from harness.cluster.names import get_chart_container
from harness.migrations.plans import is_old_surplus_test
from harness.procedures import steps
from harness.procedures.rules.scale_in_surplus import build_surplus_test
from harness.procedures.steps import Step
from harness.runbooks.command_table import RunbookCommand, parse_command
from harness.shell.cmdline.normalize import split_namespace
from harness.shell.cmdline.read_only import is_irrelevant_command

_SHELL_SYNTAX = re.compile(r"[;&|<>$`(\\]")
_SCALE_IN = re.compile(r"until (?P<test>.*?(?:\" = | -v n=)(?P<ready>\d{1,3}) .*?); do sleep \d+; done; (?P<scale>.*)")
_MIN_READY = re.compile(r'kubectl patch deployment ovn-central -p \{"spec":\{"minReadySeconds":(\d{1,4})\}\}')
_SECONDS_PER_UNIT = {"": 1, "s": 1, "m": 60, "h": 3600}
MAX_SLEEP_SECONDS = 3600


class UntranslatableCommand(Exception):
    """The effect of a command is not known. The message describes what was expected instead."""


@dataclass(frozen=True, slots=True)
class ExportContext:
    """The context in which edited commands are checked: the plan's ``steps`` as exported, and its ``namespace``."""

    steps: Sequence[Step]
    namespace: str

    @classmethod
    def from_export(cls, text: str, original: Sequence[Step]) -> ExportContext:
        namespaces = Counter(re.findall(r"\bkubectl [^\n;|]*? -n ([a-z0-9-]+)", text))
        return cls(original, max(namespaces, key=namespaces.__getitem__, default=""))

    def check(self, field: str, value: object, *, kind: type[Step] = Step) -> None:
        """Raise :class:`UntranslatableCommand` unless an exported step has ``value`` in the attribute named ``field``.

        The export describes only the nodes, addresses and workloads that its steps use, so no others can be simulated.
        """
        values = (getattr(step, field, ()) for step in self.steps if isinstance(step, kind))
        known = dict.fromkeys(item for value in values for item in (value if isinstance(value, tuple) else (value,)))
        if value not in known:
            raise UntranslatableCommand(f"a value that the plan uses ({', '.join(map(str, known))}) instead of {value}")


def translate(command: str, context: ExportContext, original: Step | None = None) -> tuple[Step, ...]:
    """Return the steps that ``command`` performs. A comment or a read-only command has none.

    ``original`` is the step that was exported in this place. Raises :class:`UntranslatableCommand`.
    """
    if (guarded := _SCALE_IN.fullmatch(command.strip())) and _is_exported_test(guarded, context.namespace):
        return (_scale_in(int(guarded["ready"]), translate(guarded["scale"], context), original),)
    if command.lstrip().startswith("#") or not command.strip():
        return ()
    unknown = UntranslatableCommand(
        "the exported command, or a single kubectl scale, set env, label or rollout command without shell syntax"
    )
    try:
        arguments = shlex.split(command, comments=True)
    except ValueError:
        raise unknown from None
    if not arguments or _SHELL_SYNTAX.search(command):
        raise unknown
    plain, namespace = split_namespace(arguments)
    call = parse_command(arguments, 0, command)
    needs_namespace = not isinstance(call, RunbookCommand) or call.verb not in ("label", "unlabel", "backup", "sleep")
    if isinstance(call, RunbookCommand) and call.verb in ("list", "status"):
        return ()
    if min_ready := _MIN_READY.fullmatch(" ".join(plain)):
        step: Step | None = steps.SetMinReadySeconds(CENTRAL, int(min_ready[1]))
    else:
        step = _command_to_step(call, context, original) if isinstance(call, RunbookCommand) else None
    if step is None and is_irrelevant_command(arguments):
        return ()
    if step is None:
        raise unknown
    if needs_namespace and namespace != context.namespace:
        raise UntranslatableCommand(f"-n {context.namespace}, as in the other commands")
    return (step,)


def _is_exported_test(loop: re.Match[str], namespace: str) -> bool:
    """Return whether the loop before a scale-down has the test that ovnswap exported."""
    test, ready = loop["test"], int(loop["ready"])
    return test == build_surplus_test(namespace, CENTRAL, ready) or is_old_surplus_test(test, namespace, ready)


def _scale_in(ready: int, scale: tuple[Step, ...], original: Step | None) -> Step:
    """Return the step for the exported command that waits for ``ready`` Ready replicas and then scales ovn-central.

    ``scale`` is the translation of the ``kubectl scale`` command that follows the wait loop.
    """
    if len(scale) == 1 and isinstance(step := scale[0], steps.Scale) and step.workload == CENTRAL:
        if step.replicas == ready:
            return steps.ScaleIn(CENTRAL, ready)
        if isinstance(original, steps.ScaleIn) and original.replicas == ready:
            # The scale command was edited, but the wait loop was not. The loop now waits for a different count than the
            # command sets, so it no longer protects the scale-down.
            return step
    raise UntranslatableCommand("the same number of replicas in the loop and in kubectl scale")


def _command_to_step(call: RunbookCommand, context: ExportContext, original: Step | None) -> Step | None:
    match call.verb:
        case "backup":
            return steps.Backup(Database(call["db"]))
        case "sleep":
            seconds = float(call["seconds"]) * _SECONDS_PER_UNIT[call["unit"]]
            return steps.Sleep(seconds) if seconds <= MAX_SLEEP_SECONDS else None
        case "label" | "unlabel":
            context.check("node", call["node"])
            context.check("key", call["key"])
            if call.verb == "unlabel":
                return steps.Unlabel(call["node"], call["key"])
            context.check("value", call["value"], kind=steps.Label)
            return steps.Label(call["node"], call["key"], call["value"])
        case "scale" | "env" | "rollout" | "restart" | "pause" | "resume":
            return _workload_step(call, context, original)
    return None


def _workload_step(call: RunbookCommand, context: ExportContext, original: Step | None) -> Step | None:
    name, kind = call["name"], "DaemonSet" if call["kind"].startswith(("daemon", "ds")) else "Deployment"
    context.check("workload", name)
    workload_context = ExportContext(
        [step for step in context.steps if getattr(step, "workload", "") == name], context.namespace
    )
    workload_context.check("kind", kind)
    same_workload = original is not None and getattr(original, "workload", "") == name
    restarts = bool(getattr(original, "restarts_members", False)) if same_workload else name == CENTRAL
    match call.verb:
        case "env":
            workload_context.check("variable", call["variable"])
            addresses = tuple(split_list(call["value"]))
            for address in addresses or ("an empty list",):
                context.check("addresses", address)
            if call["container"] not in ("", "*", main := get_chart_container(name)):
                raise UntranslatableCommand(f"the container {main} instead of {call['container']}")
            step = steps.SetEnv(kind, name, call["variable"], addresses, restarts_members=restarts)
            return replace(step, all_containers=call["container"] in ("", "*"))
        case "rollout":
            if same_workload and isinstance(original, steps.AwaitClients | steps.RestartOutdated):
                return original  # Both step types are exported as `kubectl rollout status`, so keep the type.
            return steps.RolloutStatus(kind, name, restarts_members=restarts)
        case "restart":
            return steps.RestartRollout(kind, name, restarts_members=name == CENTRAL)
        case "scale" if kind == "Deployment" and call["count"].isdecimal() and len(call["count"]) <= 2:
            return steps.Scale(name, int(call["count"]))
        case "pause" if kind == "Deployment":
            return steps.PauseRollout(name)
        case "resume" if kind == "Deployment":
            return steps.ResumeRollout(name)
    return None


def translate_script_step(arguments: str, context: ExportContext, original: Step | None) -> tuple[Step, ...]:
    """Translate the ``arguments`` of a ``step`` line in an exported script: a title, followed by a command."""
    try:
        _title, *command = shlex.split(arguments)
    except ValueError:
        raise UntranslatableCommand("a title and a command, with balanced quotes") from None
    if _SHELL_SYNTAX.search(arguments):
        raise UntranslatableCommand("a single command without shell syntax")
    match command:
        case ["scale_in", replicas] if replicas.isdecimal() and len(replicas) <= 2:
            return (steps.ScaleIn(CENTRAL, int(replicas)),)
        case ["kick", "nb" | "sb" as database, address] if isinstance(original, steps.Remove):
            if address != original.address:
                context.check("addresses", address)
            return (steps.Remove(Database(database), address),)
    return translate(shlex.join(command), context, original)
