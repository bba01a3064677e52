"""Read the runbooks and scripts that ``ovnswap plan`` exports.

A step has checks and waits that its commands do not show. Each section of a runbook therefore stores its step in a
hidden comment, together with a checksum of its commands under the key ``seal``. The user can remove, repeat and move
sections. If a checksum does not match, the edited commands are translated into steps, or reported as not understood.

Only commands whose effect is certain are translated, so an edit is never evaluated as if it had not been made.
"""

import itertools
import json
import re
import shlex
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from harness.cluster import CENTRAL, ClusterView, Database, Versions
from harness.cluster.addresses import split_list
from harness.cluster.names import get_chart_container
from harness.cluster.rollout_order import DELETION_COST
from harness.export.cluster_identity import remove_cluster_check
from harness.export.markers import STEP_CALL, compute_step_checksum, hash_helpers, script_commands
from harness.migrations import is_old_surplus_test, upgrade_export, upgrade_steps
from harness.procedures import steps
from harness.procedures.plan import Plan, Target, parse_versions
from harness.procedures.rules.scale_in_surplus import build_surplus_test
from harness.procedures.steps import Step, from_dict
from harness.runbooks.command_table import RunbookCommand, UnrecognizedLine, parse_command
from harness.shell.cmdline.detect import reaches_cluster
from harness.shell.cmdline.effects import is_irrelevant_command
from harness.shell.cmdline.normalize import split_namespace
from harness.util.decoding import preview_text
from harness.util.durations import SECONDS_PER_UNIT

PLAN_MARKER_PATTERN = re.compile(r"<!-- ovnswap plan (\{.*\}) -->")
STEP_MARKER_PATTERN = re.compile(r"<!-- ovnswap step (\{.*\}) -->")

_PLAN_DATA_LINE_PATTERN = re.compile(r"^#= ?(\S+)$", re.MULTILINE)
"""A comment line that holds part of an exported script's machine-readable plan."""
MAX_EDITED_LINES = 60
"""The maximum number of commands in an edited section. Searching it for the unedited commands takes cubic time."""

_DIGEST_LINE_PATTERN = re.compile(r"^- Digest: `([0-9a-f]{16})`$", re.MULTILINE)
_SCRIPT_DIGEST_PATTERN = re.compile(r"^# digest:  [0-9a-f]{16}$", re.MULTILINE)

_HELPER_FUNCTION_PATTERN = re.compile(
    "|".join(
        (
            r"(pod_on|label_of_central|restart_agents?)\(\) \{$",
            r"  kubectl get (pod|deployment ovn-central) -n \S+ (-l app=ovn-central )?\\$",
            r"    --field-selector \"spec\.nodeName",
            r"    -o go-template='[^']*'$",
            r"  how=\$\(kubectl get daemonset ",
            r"  (?:  )?(\[ \"\$how\" != OnDelete \] \|\| kubectl patch|kubectl rollout status) \"?daemonset",
            r"  if kubectl get node \| grep NotReady; then$",
            r"    echo \"These nodes are down and left out\. [^\"$`\\]*\$1 pod\.\"$",
            r"    (app|new)=\$\(kubectl get daemonset \"\$1\" [^`;|&]*\)$",
            r"    for node in \$nodes; do restart_agent \"\$app\" \"\$node\" \"\$new\"; done$",
            r"(    nodes|  old)=\$\(kubectl get pod [^`;|&]*\)$",
            r"  if \[ \"\$old\" != \"\$3\" \] && kubectl get node [^`;&|]* \| grep -v NotReady; then$",
            r"    kubectl delete pod -n \S+ -l \"app=\$1\" --field-selector \"spec\.nodeName=\$2\"$",
            r"    until kubectl wait pod [^`;|&]*; do sleep 3; done$",
            r"  (fi|else)$",
            r"\}$",
        )
    )
)
"""The lines of the shell helper functions at the start of an exported runbook."""

_SHELL_SYNTAX = re.compile(r"[;&|<>$`(\\]")
_SCALE_IN = re.compile(r"until (?P<test>.*?(?:\" = | -v n=)(?P<ready>\d{1,3}) .*?); do sleep \d+; done; (?P<scale>.*)")
_MIN_READY = re.compile(r'kubectl patch deployment ovn-central -p \{"spec":\{"minReadySeconds":(\d{1,4})\}\}')
MAX_SLEEP_SECONDS = 3600


def is_script(text: str) -> bool:
    """Return whether ``text`` is a script from ``ovnswap plan -o sh``. Older ones do not embed their steps as data."""
    return text.startswith("#!") and _SCRIPT_DIGEST_PATTERN.search(text) is not None


def is_export(data: bytes) -> bool:
    """Return whether ``data`` is a runbook or script that ``ovnswap plan`` exported."""
    text = preview_text(data)
    return any(mark.search(text) for mark in (PLAN_MARKER_PATTERN, _SCRIPT_DIGEST_PATTERN, _PLAN_DATA_LINE_PATTERN))


def relies_on_deletion_cost(data: bytes) -> bool | None:
    """Return whether an exported runbook has the commands for Kubernetes 1.22 and later, or for an earlier release.

    Return None for any other file, including a script or runbook that queries the release when it runs.
    """
    text = preview_text(data)
    if PLAN_MARKER_PATTERN.search(text) is None or "kubectl version" in text:
        return None
    return DELETION_COST in text


def read_export_releases(data: bytes) -> Versions | None:
    """Return the releases that an export was created for. Return None if they are unknown, or for any other file."""
    text = preview_text(data).replace("\r\n", "\n")
    if not is_export(text.encode()):
        return None
    marker = PLAN_MARKER_PATTERN.search(text)
    embedded = marker[1] if marker else "".join(_PLAN_DATA_LINE_PATTERN.findall(text))
    try:
        plan = upgrade_export(json.loads(embedded or "{}"), sets_deletion_cost=bool(relies_on_deletion_cost(data)))
        return parse_versions(plan["lab"]) if plan["lab"] else None
    except ValueError, KeyError, TypeError:
        return None  # read_export reports the damaged plan.


type ParsedExport = tuple[Plan, list[tuple[int, str]], list[UnrecognizedLine]]


def read_export(text: str, view: ClusterView | None) -> ParsedExport | None:
    """Parse an exported runbook or script. Return None if ``text`` is not one.

    The result holds the plan, the line number and title of each step, and the invalid lines. The plan's nodes are
    checked against the cluster only if ``view`` is given.
    """
    lines = remove_cluster_check("".join(f"{line.rstrip()}\n" for line in text.splitlines())).splitlines()
    head = next((match for line in lines if (match := PLAN_MARKER_PATTERN.fullmatch(line))), None)
    if head is None:
        return _read_script(text, view)
    steps: list[Step] = []
    at: list[tuple[int, str]] = []
    unclear: list[UnrecognizedLine] = []
    sections = [number for number, line in enumerate(lines) if line.startswith("## ")]
    head_lines = _code_block_lines(lines[: sections[0]] if sections else lines, 1)
    unclear += [
        UnrecognizedLine(*entry, "only the exported cluster check or helper functions before the first step")
        for entry in head_lines
        if entry[1] and not _HELPER_FUNCTION_PATTERN.match(entry[1])
    ]
    if not sections:
        unclear.append(
            UnrecognizedLine(len(lines), "the end of the file", "at least one section with a step of the plan")
        )
    try:
        metadata = json.loads(head[1])
        parts = [(start + 1, lines[start:end]) for start, end in itertools.pairwise([*sections, len(lines)])]
        marked = (_read_step_marker(section) for _, section in parts)
        original = [*map(from_dict, metadata["steps"])] if "steps" in metadata else [mark[0] for mark in marked if mark]
        context = ExportContext.from_export(text, original)
        for number, section in parts:
            written, invalid = _read_section(section, number, context)
            steps += [step for step, _, _ in written]
            at += [(line, title) for _, line, title in written]
            unclear += invalid
        plan = _build_plan(metadata, steps, view, lines[0], unclear)
        if plan.exported_steps is None and _DIGEST_LINE_PATTERN.findall(text) == [plan.digest]:
            plan = replace(plan, exported_steps=plan.steps)
    except ValueError, KeyError, TypeError, AttributeError:
        return None
    return plan, at, unclear


def list_commands(text: str) -> tuple[tuple[int, str], ...]:
    """Return (line number, text) for each line of shell code in an exported runbook or script, except comments."""
    lines = text.splitlines()
    code = _code_block_lines(lines, 1) if PLAN_MARKER_PATTERN.search(text) else enumerate(lines, 1)
    return tuple((number, line) for number, line in code if not line.lstrip().startswith("#"))


def _build_plan(
    data: Mapping[str, Any],
    steps: Sequence[Step],
    view: ClusterView | None,
    first: str,
    unrecognized_lines: list[UnrecognizedLine],
) -> Plan:
    """Build a plan from the export's metadata ``data`` and from ``steps``.

    If the plan's old or new node does not match the cluster in ``view``, add an entry to ``unrecognized_lines``. The
    entry refers to line 1 of the file, whose text is ``first``.
    """
    old, new = (Target.from_dict(data[key]) if data[key] else None for key in ("old", "new"))
    required = {"remove": [old], "add": [new], "replace": [old, new]}.get(data["verb"], [])
    texts = [
        data["procedure"],
        data["verb"],
        *(text for node in (old, new) if node for text in (node.node, node.address)),
    ]
    if None in required or not all(isinstance(text, str) for text in texts):
        raise ValueError("the plan's description is invalid")
    for target in (old, new):
        if target is not None and view is not None and target.describe_mismatch(view):
            unrecognized_lines.insert(
                0, UnrecognizedLine(1, first, f"a node of the cluster instead of {target.node} ({target.address})")
            )
    procedure = data["procedure"]
    exported = tuple(map(from_dict, upgrade_steps(procedure, data["steps"]))) if "steps" in data else None
    # The checksums cover the steps as they were stored, so the steps are upgraded only after those were compared.
    upgraded = tuple(map(from_dict, upgrade_steps(procedure, (step.as_dict() for step in steps))))
    return Plan(procedure, data["verb"], old, new, upgraded, data["order"], exported_steps=exported)


def _read_script(text: str, view: ClusterView | None) -> ParsedExport | None:
    """Read an exported script, like :func:`read_export`. Its steps can also be removed or reordered."""
    try:
        data = json.loads("".join(_PLAN_DATA_LINE_PATTERN.findall(text)))
        steps_by_seal = {fields.pop("seal"): from_dict(fields) for fields in data["steps"]}
        plain = {seal: step.as_dict() for seal, step in steps_by_seal.items()}
    except ValueError, KeyError, TypeError, AttributeError:
        return None
    steps: list[Step] = []
    at: list[tuple[int, str]] = []
    unclear: list[UnrecognizedLine] = []
    commands, original = script_commands(text), [*map(from_dict, data["steps"])]
    context = ExportContext.from_export("\n".join(command for _, command in commands), original)
    for line, command in commands:
        if (call := STEP_CALL.fullmatch(command)) is None:
            continue
        step = next(
            (
                steps_by_seal[seal]
                for seal, fields in plain.items()
                if seal == compute_step_checksum(fields, [call["arguments"]])
            ),
            None,
        )
        exported = dict(enumerate(original, start=1)).get(int(call["number"][:9]))
        try:
            translated = (step,) if step is not None else _translate_script_step(call["arguments"], context, exported)
        except UntranslatableCommand as error:
            unclear.append(UnrecognizedLine(line, command, str(error)))
        else:
            steps += translated
            at += [(line, command)] * len(translated)
    if hash_helpers(commands) != data["rest"]:
        unclear.append(
            UnrecognizedLine(
                1,
                text.partition("\n")[0],
                "the helper functions exactly as ovnswap plan wrote them, but at least one was edited",
            )
        )
    try:
        return _build_plan(data, steps, view, text.partition("\n")[0], unclear), at, unclear
    except ValueError, KeyError, TypeError:
        return None


def _read_step_marker(section: list[str]) -> tuple[Step, dict[str, Any], str] | None:
    """Return the step stored in the section's hidden comment, its fields, and the checksum of its commands.

    Return None if the comment is invalid.
    """
    mark = next((match for line in section if (match := STEP_MARKER_PATTERN.fullmatch(line))), None)
    try:
        data = json.loads(mark[1]) if mark else {}
        seal = data.pop("seal")
        return from_dict(data), data, seal
    except ValueError, KeyError, TypeError, AttributeError:
        return None


def _read_section(
    lines: list[str], number: int, context: ExportContext
) -> tuple[list[tuple[Step, int, str]], list[UnrecognizedLine]]:
    """Return the steps of a section, each with its line and text, and the commands that are not understood.

    If the user only added commands before or after the exported ones, the exported step is kept and the added commands
    are translated. If the exported commands were edited, every command of the section is translated.
    """
    mark, commands, title = _read_step_marker(lines), _code_block_lines(lines, number), lines[0].removeprefix("## ")
    if mark is not None and mark[2] == compute_step_checksum(mark[1], [text for _, text in commands]):
        return [(mark[0], number, title)], []
    if (
        not commands
        and mark is None
        and any(STEP_MARKER_PATTERN.fullmatch(line) or reaches_cluster(line) for line in lines)
    ):
        return [], [UnrecognizedLine(number, lines[0], "the commands of this section in a fenced code block")]
    if len(commands) > MAX_EDITED_LINES:
        return [], [UnrecognizedLine(number, lines[0], f"at most {MAX_EDITED_LINES} lines of commands in a section")]
    commands = [(line, text.strip()) for line, text in commands if text.strip() and not text.lstrip().startswith("#")]
    unedited = _find_exported(commands, *mark[1:]) if mark is not None else range(0)
    original = mark[0] if mark is not None and mark[0] in context.steps else None
    section_steps: list[tuple[Step, int, str]] = []
    for index, (line, text) in enumerate(commands):
        if mark is not None and index in unedited:
            section_steps += [(mark[0], number, title)] if index == unedited.start else []
            continue
        try:
            section_steps += [
                (step, line, text) for step in _translate_command(text, context, None if unedited else original)
            ]
        except UntranslatableCommand as error:
            # Keep the exported step, so that lint does not also report it as missing.
            return [(original, number, title)] if original else [], [UnrecognizedLine(line, text, str(error))]
    return section_steps, []


def _find_exported(commands: Sequence[tuple[int, str]], data: Mapping[str, Any], seal: str) -> range:
    """Find the commands of a section that are still as they were exported.

    Return the index range of the consecutive ``commands`` that have the stored checksum ``seal``, or an empty range.
    ``data`` holds the step's fields, which the checksum also covers.
    """
    texts = [text for _, text in commands]
    spans = itertools.combinations(range(len(texts) + 1), 2)
    return next(
        (range(start, end) for start, end in spans if compute_step_checksum(data, texts[start:end]) == seal), range(0)
    )


def _code_block_lines(lines: list[str], number: int) -> list[tuple[int, str]]:
    """Return (line number, command) for each line inside a fenced code block."""
    commands, inside = [], False
    for offset, line in enumerate(lines):
        if line.lstrip().startswith(("```", "~~~")):
            inside = not inside
        elif inside:
            commands.append((number + offset, line))
    return commands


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


def _translate_command(command: str, context: ExportContext, original: Step | None = None) -> tuple[Step, ...]:
    """Return the steps that ``command`` performs. A comment or a read-only command has none.

    ``original`` is the step that was exported in this place. Raises :class:`UntranslatableCommand`.
    """
    if (guarded := _SCALE_IN.fullmatch(command.strip())) and _is_exported_test(guarded, context.namespace):
        return (_scale_in(int(guarded["ready"]), _translate_command(guarded["scale"], context), original),)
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
            seconds = float(call["seconds"]) * SECONDS_PER_UNIT[call["unit"]]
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


def _translate_script_step(arguments: str, context: ExportContext, original: Step | None) -> tuple[Step, ...]:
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
    return _translate_command(shlex.join(command), context, original)
