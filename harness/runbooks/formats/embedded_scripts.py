"""Extract the shell script from a crontab, a CI workflow or a Job manifest, preserving line numbers."""

import re
import shlex
from collections.abc import Iterator

lazy import yaml
lazy from yaml import Node

from harness.shell.cmdline import detect
lazy from harness.util.yaml_loader import Loader

_CRONTAB_ENTRY_PATTERN = re.compile(
    r"\s*(?:@[a-z]+|[\d*][\d*/,-]*(?:\s+[\w*/,-]+){4})\s+(?:[a-z]+\s+(?=/)|root\s+)?(\S.*)"
)
"""A crontab entry: the schedule, the user (only in /etc/cron.d) and the command. See crontab(5)."""
_RUNS_SHELL = re.compile(r"(?m)^(?:jobs:|kind: *(?:Cron)?Job\b)|^ +script:\s*$")
_TOP_LEVEL_LIST_PATTERN = re.compile(r"(?m)^- ")
_WORKFLOW_EXPRESSION_PATTERN = re.compile(r"\$\{\{ *(?:[\w-]+\.)*([\w-]+) *\}\}")
_NEXT_STEP = 'set -a; . "$GITHUB_ENV"; set +a'


def extract_embedded_script(text: str, name: str) -> str:
    """Return the commands of a crontab, workflow or manifest as a script, or "" for any other file."""
    if name.endswith((".yml", ".yaml")):
        return _yaml_to_script(text) if _RUNS_SHELL.search(text) and not _TOP_LEVEL_LIST_PATTERN.search(text) else ""
    lines = [line if line.strip()[:1] != "#" else "" for line in text.splitlines()]
    jobs = [_CRONTAB_ENTRY_PATTERN.fullmatch(line) for line in lines]
    if name.endswith((".md", ".sh", ".txt")) or not any(jobs):
        return ""
    if not all(job or re.fullmatch(r"\s*(\w+=.*)?", line) for job, line in zip(jobs, lines, strict=True)):
        return ""
    commands = (
        job[1].replace("\\%", "%") if job else line and f"export {line}" for job, line in zip(jobs, lines, strict=True)
    )
    return "\n".join(commands) + "\n"


def _yaml_to_script(text: str) -> str:
    """Convert a CI workflow or a Job manifest to a shell script.

    The script exits at the first failing command, as a CI job does. The ``env`` entries and the defaults of ``inputs``
    become shell variables. See "Workflow syntax" in GitHub's documentation.
    """
    try:
        if re.search(r"\*\w[^\n]*\*\w[^\n]*\*\w", text):  # Nested aliases can expand exponentially and exhaust memory.
            return ""
        parts = [part for root in yaml.compose_all(text, Loader) for part in _walk_scalars(root, ())]
    except yaml.YAMLError, RecursionError:
        return ""
    lines, first = [""] * (text.count("\n") + 2), ["set -e", "export GITHUB_ENV=/tmp/env GITHUB_OUTPUT=/tmp/env"]
    for keys, node in parts:
        value = _WORKFLOW_EXPRESSION_PATTERN.sub(lambda match: "${" + match[1].replace("-", "_") + "}", str(node.value))
        at, block = node.start_mark.line, getattr(node, "style", "") in ("|", ">")
        if keys[-1:] == ("default",) and keys[-3:-2] == ("inputs",):
            first.append(f"{keys[-2].replace('-', '_')}={shlex.quote(value)}")
        elif keys[-2:-1] in (("env",), ("variables",)) and keys[-1] not in ("name", "value"):
            lines[at] = f'export {keys[-1]}="{value}"' if "\n" not in value and '"' not in value else ""
        elif keys[-1] in ("run", "script", "before_script") or (keys[-1] in ("command", "args") and " " in value):
            commands = [_NEXT_STEP] * block + value.splitlines()
            lines[at : at + len(commands)] = commands
    if not any(detect.reaches_cluster(line) or detect.starts_with_command(line) or ".sh" in line for line in lines):
        return ""
    return "\n".join(["; ".join([*first, ": >/tmp/env"]), *lines[1:]])


def _walk_scalars(node: Node, keys: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], Node]]:
    """Yield each scalar below ``node`` with its key path, skipping steps that run only after a failure."""
    if not isinstance(node.value, list):
        yield keys or ("",), node
    elif not node.tag.endswith(":map"):
        yield from (part for child in node.value for part in _walk_scalars(child, keys))
    elif not any(key.value == "if" and "failure()" in str(value.value) for key, value in node.value):
        ordered = sorted(node.value, key=lambda pair: pair[0].value != "env")
        yield from (part for key, value in ordered for part in _walk_scalars(value, (*keys, str(key.value))))
