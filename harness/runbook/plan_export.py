"""Runbooks and scripts that ``ovnswap plan`` wrote: every section names its step, and its commands must still be that
step's.

A step is more than its lines (what it checks, what it waits for), so the file carries it in a comment that a reader
does not see. Sections may be removed, repeated and moved: that is a change to the procedure. A changed command is
reported, for the step would not do it.
"""

from __future__ import annotations

import hashlib
import itertools
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from harness.cluster import ClusterView
from harness.procedures.plan import Plan, Target
from harness.runbook.commands import Unclear
from harness.steps import Step, from_dict

PLAN = re.compile(r"<!-- ovnswap plan (\{.*\}) -->")
STEP = re.compile(r"<!-- ovnswap step (\{.*\}) -->")

_DATA = re.compile(r"^#= ?(\S+)$", re.MULTILINE)
"""What a script says of its plan, for programs."""
_CALL = re.compile(r"step \d+ (.*)")

_DIGEST = re.compile(r"^- Digest: `([0-9a-f]{16})`$", re.MULTILINE)
_DIGEST_OF_SCRIPT = re.compile(r"^# digest:  [0-9a-f]{16}$", re.MULTILINE)

_HELPER = re.compile(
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
"""The lines of the shell functions that such a runbook begins with."""


def is_script(text: str) -> bool:
    """Whether ``ovnswap plan -o sh`` wrote it before its scripts had their steps as data."""
    return text.startswith("#!") and _DIGEST_OF_SCRIPT.search(text) is not None


def is_export(data: bytes) -> bool:
    """Whether ``ovnswap plan`` wrote it, as a page or as a script."""
    text = data.decode(errors="replace")
    return any(mark.search(text) for mark in (PLAN, _DIGEST_OF_SCRIPT, _DATA))


def plan_mark(plan: Plan) -> str:
    """What a runbook says of its plan, unseen."""
    return f"<!-- ovnswap plan {_json({**_about(plan), 'steps': [step.as_dict() for step in plan.steps]})} -->"


def _about(plan: Plan) -> dict[str, object]:
    """All of a plan but its steps."""
    return {key: value for key, value in plan.as_dict().items() if key in ("procedure", "verb", "old", "new", "order")}


def step_mark(step: Step, typed: tuple[str, ...]) -> str:
    """What a section says of its step, unseen; ``typed`` are its commands."""
    data = step.as_dict()
    return f"<!-- ovnswap step {_json({**data, 'seal': _seal(data, typed)})} -->"


def script_data(plan: Plan, typed: Sequence[str], text: str) -> list[str]:
    """The last lines of a script: its steps, each tied to its command in ``typed``, and the rest of ``text``."""
    steps = [step.as_dict() for step in plan.steps]
    sealed = [{**step, "seal": _seal(step, [call])} for step, call in zip(steps, typed, strict=True)]
    data = json.dumps({**_about(plan), "steps": sealed, "rest": _rest(_commands(text))}, separators=(",", ":"))
    data = data.replace(" ", "\\u0020")  # editors remove blanks at the end of a line
    lines = [data[at : at + 76] for at in range(0, len(data), 76)]
    return ["# The plan as data, for ovnswap lint, gate and rehearse:", *(f"#= {line}" for line in lines)]


def _commands(text: str) -> list[tuple[int, str]]:
    """(line, command) of a script's lines, folded ones in one piece; no comments."""
    found: list[tuple[int, str]] = []
    folded = False
    for number, line in enumerate(text.splitlines(), 1):
        if not folded and (not line.strip() or line.startswith("#")):
            continue
        piece = line.removesuffix("\\").strip()
        if folded:
            found[-1] = found[-1][0], f"{found[-1][1]} {piece}"
        else:
            found.append((number, piece))
        folded = line.endswith("\\")
    return found


def _rest(commands: Sequence[tuple[int, str]]) -> str:
    """Stands for all commands that are no step: the functions that steps call."""
    text = "\n".join(line for _, line in commands if _CALL.fullmatch(line) is None)
    return hashlib.blake2b(text.encode(), digest_size=6).hexdigest()


def _seal(step: Mapping[str, object], typed: Sequence[str]) -> str:
    """Ties a step to its commands, so that neither can be changed alone."""
    return hashlib.blake2b(_json([step, *typed]).encode(), digest_size=6).hexdigest()


def _json(data: object) -> str:
    return json.dumps(data, sort_keys=True, ensure_ascii=True).replace(">", "\\u003e")


Found = tuple[Plan, list[tuple[int, str]], list[Unclear]]


def read(text: str, view: ClusterView | None) -> Found | None:
    """The plan, each step's line and title, and what does not fit; None if it is no such runbook. Without a ``view``
    nothing is said of whether its nodes are there."""
    lines = [line.rstrip() for line in text.splitlines()]
    head = next((found for line in lines if (found := PLAN.fullmatch(line))), None)
    if head is None:
        return _read_script(text, view)
    steps: list[Step] = []
    at: list[tuple[int, str]] = []
    unclear: list[Unclear] = []
    sections = [number for number, line in enumerate(lines) if line.startswith("## ")]
    head_lines = _typed(lines[: sections[0]] if sections else lines, 1)
    unclear += [Unclear(*one, "no command here but pod_on") for one in head_lines if not _HELPER.match(one[1])]
    if not sections:
        unclear.append(Unclear(len(lines), "the end of the page", "the plan's steps before it"))
    for start, end in itertools.pairwise([*sections, len(lines)]):
        step, wrong = _section(lines[start:end], start + 1)
        if step is not None:
            steps.append(step)
            at.append((start + 1, lines[start].removeprefix("## ")))
        unclear += wrong
    try:
        plan = _plan(json.loads(head[1]), steps, view, lines[0], unclear)
        if plan.exported_steps is None and _DIGEST.findall(text) == [plan.digest]:
            plan = replace(plan, exported_steps=plan.steps)
    except (ValueError, KeyError, TypeError):
        return None
    return plan, at, unclear


def _plan(
    data: Mapping[str, Any], steps: Sequence[Step], view: ClusterView | None, first: str, unclear: list[Unclear]
) -> Plan:
    """The plan that ``data`` tells of. Nodes that ``view`` has not are ``unclear``, at the file's ``first`` line."""
    old, new = (Target(**data[key]) if data[key] else None for key in ("old", "new"))
    for about in (old, new):
        if about is not None and view is not None and about.misplaced(view):
            unclear.insert(0, Unclear(1, first, f"a node of the cluster instead of {about.node} ({about.address})"))
    exported = tuple(map(from_dict, data["steps"])) if "steps" in data else None
    return Plan(data["procedure"], data["verb"], old, new, tuple(steps), data["order"], exported_steps=exported)


def _read_script(text: str, view: ClusterView | None) -> Found | None:
    """As :func:`read`, of a script. Its steps may be removed and moved, too."""
    try:
        data = json.loads("".join(_DATA.findall(text)))
        known = {one.pop("seal"): from_dict(one) for one in data["steps"]}
        plain = {seal: step.as_dict() for seal, step in known.items()}
    except (ValueError, KeyError, TypeError, AttributeError):
        return None
    steps: list[Step] = []
    at: list[tuple[int, str]] = []
    unclear: list[Unclear] = []
    commands = _commands(text)
    for line, command in commands:
        if (call := _CALL.fullmatch(command)) is None:
            continue
        step = next((known[seal] for seal, one in plain.items() if seal == _seal(one, [call[1]])), None)
        if step is None:
            unclear.append(Unclear(line, command, "a step with the command that ovnswap plan wrote here"))
        else:
            steps.append(step)
            at.append((line, command))
    if _rest(commands) != data["rest"]:
        unclear.append(Unclear(1, text.partition("\n")[0], "the functions as ovnswap plan wrote them: one is changed"))
    try:
        return _plan(data, steps, view, text.partition("\n")[0], unclear), at, unclear
    except (KeyError, TypeError):
        return None


def _section(lines: list[str], number: int) -> tuple[Step | None, list[Unclear]]:
    mark = next((found for line in lines if (found := STEP.fullmatch(line))), None)
    typed = _typed(lines, number)
    if mark is None:
        todo = "the comment <!-- ovnswap step ... --> below the title, as ovnswap plan -o md writes it"
        return None, [Unclear(number, lines[0], todo)]
    try:
        data = json.loads(mark[1])
        seal = data.pop("seal")
        step = from_dict(data)
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        return None, [Unclear(number, lines[0], f"a step as ovnswap plan -o md writes it ({error})")]
    if seal == _seal(data, [text for _, text in typed]):
        return step, []
    line, text = typed[0] if typed else (number, lines[0])
    return step, [Unclear(line, text, f"the step {step.title!r} with the commands that ovnswap plan -o md wrote here")]


def _typed(lines: list[str], number: int) -> list[tuple[int, str]]:
    """(line, command) of every fenced line."""
    found, inside = [], False
    for offset, line in enumerate(lines):
        if line.startswith("```"):
            inside = not inside
        elif inside:
            found.append((number + offset, line))
    return found
