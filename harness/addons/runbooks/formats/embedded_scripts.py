"""The shell script in a crontab, a CI workflow or a Job's manifest. Each line stays where it is."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from typing import TYPE_CHECKING

from harness.addons.cmdline import detect as tools

if TYPE_CHECKING:
    from yaml import Node

_JOB = re.compile(r"\s*(?:@[a-z]+|[\d*][\d*/,-]*(?:\s+[\w*/,-]+){4})\s+(?:[a-z]+\s+(?=/)|root\s+)?(\S.*)")
"""A line of a crontab: when, in /etc/cron.d as whom, and the command (crontab(5))."""
_RUNS_SHELL = re.compile(r"(?m)^(?:jobs:|kind: *(?:Cron)?Job\b)|^ +script:\s*$")
_ANSIBLE = re.compile(r"(?m)^- ")
_EXPRESSION = re.compile(r"\$\{\{ *(?:[\w-]+\.)*([\w-]+) *\}\}")
_NEXT_STEP = 'set -a; . "$GITHUB_ENV"; set +a'


def script_in(text: str, name: str) -> str:
    """The commands of a crontab, a workflow or a manifest as a script; "" for any other file."""
    if name.endswith((".yml", ".yaml")):
        return _of_yaml(text) if _RUNS_SHELL.search(text) and not _ANSIBLE.search(text) else ""
    lines = [line if line.strip()[:1] != "#" else "" for line in text.splitlines()]
    jobs = [_JOB.fullmatch(line) for line in lines]
    if name.endswith((".md", ".sh", ".txt")) or not any(jobs):
        return ""
    if not all(job or re.fullmatch(r"\s*(\w+=.*)?", line) for job, line in zip(jobs, lines, strict=True)):
        return ""
    commands = (
        job[1].replace("\\%", "%") if job else line and f"export {line}" for job, line in zip(jobs, lines, strict=True)
    )
    return "\n".join(commands) + "\n"


def _of_yaml(text: str) -> str:
    """A step that fails ends the job; ``env`` and the defaults of ``inputs`` are variables (GitHub's documentation,
    "Workflow syntax")."""
    import yaml  # takes long to load, and most runbooks have none

    from harness.util.yaml_loader import Loader

    try:
        if re.search(r"\*\w[^\n]*\*\w[^\n]*\*\w", text):  # aliases of aliases grow beyond any memory
            return ""
        parts = [part for root in yaml.compose_all(text, Loader) for part in _parts(root, ())]
    except (yaml.YAMLError, RecursionError):
        return ""
    lines, first = [""] * (text.count("\n") + 2), ["set -e", "export GITHUB_ENV=/tmp/env GITHUB_OUTPUT=/tmp/env"]
    for keys, node in parts:
        value = _EXPRESSION.sub(lambda found: "${" + found[1].replace("-", "_") + "}", str(node.value))
        at, block = node.start_mark.line, getattr(node, "style", "") in ("|", ">")
        if keys[-1:] == ("default",) and keys[-3:-2] == ("inputs",):
            first.append(f"{keys[-2].replace('-', '_')}={shlex.quote(value)}")
        elif keys[-2:-1] in (("env",), ("variables",)) and keys[-1] not in ("name", "value"):
            lines[at] = f'export {keys[-1]}="{value}"' if "\n" not in value and '"' not in value else ""
        elif keys[-1] in ("run", "script", "before_script") or (keys[-1] in ("command", "args") and " " in value):
            typed = [_NEXT_STEP] * block + value.splitlines()
            lines[at : at + len(typed)] = typed
    if not any(tools.reaches_cluster(line) or tools.begins(line) or ".sh" in line for line in lines):
        return ""
    return "\n".join(["; ".join([*first, ": >/tmp/env"]), *lines[1:]])


def _parts(node: Node, keys: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], Node]]:
    """Each text below ``node`` with the keys that lead to it; not those of a step for after a failure."""
    if not isinstance(node.value, list):
        yield keys or ("",), node
    elif not node.tag.endswith(":map"):
        yield from (part for one in node.value for part in _parts(one, keys))
    elif not any(key.value == "if" and "failure()" in str(value.value) for key, value in node.value):
        ordered = sorted(node.value, key=lambda pair: pair[0].value != "env")
        yield from (part for key, value in ordered for part in _parts(value, (*keys, str(key.value))))
