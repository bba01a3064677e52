"""Convert Ansible plays and tasks to the commands that they run, and the hosts on which they run.

The parser follows docs.ansible.com: a play runs on its ``hosts:``, and a task has one module in addition to its
keywords. Each unknown module is reported with its line.
"""

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import count
from typing import Any

lazy import yaml
lazy from yaml import Node

from harness.runbooks.formats.hosts import EVERY_MEMBER, MEMBER_GROUPS
from harness.runbooks.formats.source_file import SourceCommand
from harness.shell.cmdline import detect
lazy from harness.util.yaml_loader import Loader

_LIST_ITEM = re.compile(r"( *)- +(?:[a-z_][\w.]*): ?")
_PLAY_KEY_PATTERN = re.compile(r"^ *(?:- +)?(?:hosts:|state: *absent)", re.MULTILINE)
"""Keys that identify Ansible content even if the YAML is invalid."""
_UNQUOTED_VALUE_PATTERN = re.compile(r"^( *(?:- +)?[a-z_][\w.]*: +)((?:[^\s'\"|>\[{&*!#].*: |\{\{).*)$", re.MULTILINE)
"""Values that YAML would not parse as strings, because the author omitted the quotes."""
_MAX_YAML_NODES = 50_000
"""The maximum number of YAML nodes after alias expansion. A long playbook has about 2,000."""
_TASK_KEYWORDS = frozenset(
    (
        *("any_errors_fatal", "args", "async", "become", "become_exe", "become_flags", "become_method", "become_user"),
        *("changed_when", "check_mode", "collections", "connection", "debugger", "delay", "delegate_facts"),
        *("delegate_to", "diff", "environment", "failed_when", "ignore_errors", "ignore_unreachable", "listen"),
        *("loop", "loop_control", "module_defaults", "name", "no_log", "notify", "poll", "port", "register"),
        *("remote_user", "retries", "run_once", "tags", "throttle", "timeout", "until", "vars", "when"),
        *("always", "rescue"),  # Block keywords.
    )
)
"""The keys of a task other than ``with_...`` and its module."""
_TASK_SECTIONS = ("pre_tasks", "roles", "tasks", "post_tasks", "handlers")
_READ_ONLY_MODULES = frozenset(
    (
        *("assert", "debug", "fail", "find", "gather_facts", "getent", "include_vars", "k8s_info", "k8s_log", "meta"),
        *("ping", "service_facts", "set_fact", "setup", "slurp", "stat", "wait_for", "wait_for_connection"),
    )
)
"""Modules that do not change the cluster."""
_COMMAND_MODULES = ("command", "raw", "script", "shell")
_INCLUDE_MODULES = ("import_playbook", "import_role", "import_tasks", "include_role", "include_tasks", "roles")
_OTHER_MODULES = ("block", "copy", "file", "k8s", "k8s_drain", "k8s_exec", "k8s_scale", "pause", "reboot", "service")
_KNOWN_MODULES = frozenset(
    (
        *_READ_ONLY_MODULES,
        *_COMMAND_MODULES,
        *_INCLUDE_MODULES,
        *_OTHER_MODULES,
        "systemd",
        "systemd_service",
        "template",
    )
)
_COLLECTION_PREFIX_PATTERN = re.compile(r"(?:ansible\.(?:builtin|legacy)|(?:kubernetes|community)\.\w+)\.")
_FULL_NAME = re.compile(r"[a-z]\w*\.\w+\.\w+")
_EXPECTED_KNOWN_MODULE = "a command or a supported Ansible module (see ovnswap explain ansible)"
_EXPECTED_NO_CONDITION = "an unconditional task, because ovnswap cannot determine whether this one runs"
_SIMPLE_UNTIL_PATTERN = re.compile(r"'([^']+)' (not )?in |is (not )?search\('([^']+)'\)")
_HOST_CONDITION_PATTERN = re.compile(r"inventory_hostname == ['\"]([\w.-]+)['\"]")


@dataclass(frozen=True, slots=True)
class _Play:
    """The settings that a play's tasks inherit."""

    hosts: str = ""
    variables: Mapping[str, str] = field(default_factory=dict)
    condition: str = ""


def find_playbooks(lines: Sequence[tuple[int, str]]) -> dict[int, tuple[int, list[SourceCommand]]]:
    """Find the playbooks and task lists among a runbook's ``lines``, which are (line number, text) pairs.

    The result maps the index in ``lines`` at which each playbook starts to its end index and its commands.
    """
    playbooks: dict[int, tuple[int, list[SourceCommand]]] = {}
    at = 0
    while at < len(lines):
        item = _LIST_ITEM.match(lines[at][1])
        if item is None:
            at += 1
            continue
        # Matches blank lines, deeper indentation, comments and the next list item.
        continues_item = re.compile(rf"\s*$| {{{len(item[1])}}}(?: |- |#)").match
        end = next((n for n in range(at + 1, len(lines)) if not continues_item(lines[n][1].expandtabs())), len(lines))
        commands = _parse_playbook(
            "\n".join(line for _, line in lines[at:end]), [number for number, _ in lines[at:end]]
        )
        if commands is not None:
            playbooks[at] = end, commands
        at = end
    return playbooks


def _parse_playbook(text: str, numbers: Sequence[int]) -> list[SourceCommand] | None:
    """Return the commands that the YAML ``text`` runs, or None if it is not Ansible content."""
    quoted = _UNQUOTED_VALUE_PATTERN.sub(lambda found: found[1] + "'" + found[2].replace("'", "''") + "'", text)
    try:
        items = _convert_node(yaml.compose(quoted, Loader), numbers, count(1))
    except (yaml.YAMLError, _TooLong, RecursionError) as error:
        if not _PLAY_KEY_PATTERN.search(text):
            return None
        lines = list(zip(numbers, text.splitlines(), strict=False))
        first = next((pair for pair in lines if detect.reaches_cluster(pair[1])), lines[0])
        expected = f"valid Ansible YAML ({getattr(error, 'problem', '') or 'the playbook is too large'})"
        return [SourceCommand(*first, aside=expected, runs_in_own_shell=True)]
    if not isinstance(items, list) or not all(isinstance(item, _YamlMapping) for item in items):
        return None
    plays = [bool({"hosts", "import_playbook", *_TASK_SECTIONS} & set(item)) for item in items]
    modules = [name for item in items for name in item.modules]
    tasks = len(modules) == len(items) and any(
        _strip_collection(module) in _KNOWN_MODULES or _FULL_NAME.fullmatch(module) for module in modules
    )
    if not (any(plays) or tasks):
        return None
    found = list[SourceCommand]()
    for item, is_play in zip(items, plays, strict=True):
        if not is_play:
            found += _task_commands(item, _Play())
            continue
        if "import_playbook" in item:
            found.append(
                _unsupported_entry(
                    item, "import_playbook", "the plays in this file, because lint does not read imported playbooks"
                )
            )
        for part in _TASK_SECTIONS:
            play = _Play(
                _format_hosts(item.get("hosts", "")),
                _collect_variables(item, {}),
                "a handler" if part == "handlers" else "",
            )
            if part == "roles" and part in item:
                found.append(_unsupported_entry(item, part, "the tasks in this file, because lint does not read roles"))
            else:
                found += [command for task in _find_tasks(item, part) for command in _task_commands(task, play)]
    return found


class _TooLong(Exception):
    """The YAML has more than :data:`_MAX_YAML_NODES` nodes."""


class _YamlMapping(dict[str, Any]):
    """A play or a task. ``lines`` maps each key to the line on which its value starts."""

    lines: Mapping[str, int]

    @property
    def modules(self) -> list[str]:
        return [name for name in self if name not in _TASK_KEYWORDS and not name.startswith("with_")]


def _convert_node(node: Node, numbers: Sequence[int], counter: Iterator[int]) -> Any:
    """Convert a YAML node to a string, list or :class:`_YamlMapping`.

    Raise :class:`_TooLong` after :data:`_MAX_YAML_NODES` nodes.
    """
    if next(counter) > _MAX_YAML_NODES:
        raise _TooLong
    if not isinstance(node.value, list):
        return str(node.value)
    if not node.tag.endswith(":map"):
        return [_convert_node(child, numbers, counter) for child in node.value]
    mapping = _YamlMapping({str(key.value): _convert_node(value, numbers, counter) for key, value in node.value})
    start_lines = {str(key.value): key.start_mark.line + (getattr(value, "style", "") in ("|", ">"))
              for key, value in node.value}  # fmt: skip
    mapping.lines = {name: numbers[min(at, len(numbers) - 1)] for name, at in start_lines.items()}
    return mapping


def _strip_collection(module: str) -> str:
    """Return a module's name without its collection prefix."""
    return _COLLECTION_PREFIX_PATTERN.sub("", module, count=1)


def _find_tasks(item: _YamlMapping, part: str) -> list[_YamlMapping]:
    return [task for task in item.get(part) or () if isinstance(task, _YamlMapping)]


def _format_hosts(value: Any) -> str:
    """Return a play's hosts as a comma-separated list, or "" for the Ansible control node."""
    names = value if isinstance(value, list) else re.split(r"[,:]", value) if "{{" not in value else [value]
    names = [
        EVERY_MEMBER if name.strip().lower() in ("all", "*", *MEMBER_GROUPS) else name.strip().replace(" ", "")
        for name in names
    ]
    return ",".join(dict.fromkeys(name for name in names if name not in ("", "localhost", "127.0.0.1")))


def _collect_variables(item: _YamlMapping, inherited: Mapping[str, str]) -> dict[str, str]:
    defined = item.get("vars", "") or {}
    return {
        **inherited,
        **{name: value for name, value in defined.items() if isinstance(value, str) and "{{" not in value},
    }


def _task_commands(item: _YamlMapping, play: _Play) -> Iterator[SourceCommand]:
    play = replace(play, variables=_collect_variables(item, play.variables))
    when = str(item.get("when", ""))
    if only := _HOST_CONDITION_PATTERN.fullmatch(when):
        play = replace(play, hosts=only[1])
    elif when:
        play = replace(play, condition=when)
    if "delegate_to" in item:
        play = replace(play, hosts=_format_hosts(item.get("delegate_to", "")))
    if "block" in item:
        for part, when in (("block", ""), ("rescue", "rescue"), ("always", "")):
            for task in _find_tasks(item, part):
                yield from _task_commands(task, replace(play, condition=play.condition or when))
        return
    for module in item.modules or ():
        name = _strip_collection(module)
        command = (
            _module_to_command(name, _module_arguments(item, module))
            if name in _KNOWN_MODULES and name not in _INCLUDE_MODULES
            else None
        )
        if command is None:
            yield _unsupported_entry(item, module, _EXPECTED_KNOWN_MODULE)
        elif command:
            filled = re.sub(r"\{\{ *(\w+) *\}\}", lambda match: play.variables.get(match[1], match[0]), command)
            text = _wrap_in_loops(filled, item)
            aside = _EXPECTED_NO_CONDITION if play.condition else ""
            until = str(item.get("until", ""))
            is_checked = "stdout" in until and not _SIMPLE_UNTIL_PATTERN.search(until)
            yield SourceCommand(
                item.lines[module],
                text,
                host=play.hosts,
                aside=aside,
                runs_in_own_shell=True,
                is_output_checked=is_checked,
            )


def _unsupported_entry(item: _YamlMapping, name: str, expected: str) -> SourceCommand:
    value = item[name]
    return SourceCommand(
        item.lines[name],
        f"{name}: {value if isinstance(value, str) else ''}".strip(),
        aside=expected,
        runs_in_own_shell=True,
    )


def _module_arguments(item: _YamlMapping, module: str) -> dict[str, Any]:
    """Return a module's arguments. A free-form command is stored under the key ``_``."""
    argument = item[module]
    extra = item.get("args", "") or {}
    if isinstance(argument, dict):
        return {**argument, **extra}
    if isinstance(argument, list):
        return {"_": " ".join(map(str, argument)), **extra}
    if _strip_collection(module) in _COMMAND_MODULES:
        options = re.findall(r"(?:^|\s)(chdir|creates|removes)=(\S+)", argument)
        return {
            "_": re.sub(r"(?:^|\s)(?:chdir|creates|removes|executable|warn)=\S+", "", argument),
            **dict(options),
            **extra,
        }
    try:
        words = shlex.split(argument)
    except ValueError:
        words = argument.split()
    return {**{name: value for name, _, value in (word.partition("=") for word in words)}, **extra}


def _module_to_command(module: str, arguments: Mapping[str, Any]) -> str | None:
    """Return the shell equivalent of a module, "" if it changes nothing, or None if its effect is unknown."""
    state = arguments.get("state", "")
    namespace_option = f"-n {arguments['namespace']} " if arguments.get("namespace") else ""
    resource = f"{arguments.get('kind', '')} {arguments.get('name', '')}".strip().lower()
    if module in _READ_ONLY_MODULES:
        return ""
    match module:
        case "command" | "raw" | "script" | "shell":
            argv = arguments.get("argv")
            text = shlex.join(argv) if isinstance(argv, list) else str(arguments.get("cmd") or arguments.get("_") or "")
            return f"cd {arguments['chdir']} && {text}" if arguments.get("chdir") else text
        case "file":
            path = arguments.get("path") or arguments.get("dest") or arguments.get("name")
            return f"rm -rf {path}" if state == "absent" else f"chmod {arguments.get('mode', 'u+r')} {path}"
        case "copy" | "template":
            return f"cp {arguments.get('src', 'text')} {arguments.get('dest')}"
        case "k8s_scale":
            return f"kubectl {namespace_option}scale {resource} --replicas={arguments.get('replicas')}"
        case "k8s_drain":
            return f"kubectl {state if state in ('cordon', 'uncordon') else 'drain'} {arguments.get('name')}"
        case "k8s_exec":
            return f"kubectl {namespace_option}exec {arguments.get('pod')} -- {arguments.get('command')}"
        case "k8s":
            return (
                f"kubectl {namespace_option}{'delete' if state == 'absent' else 'patch'} {resource}"
                if resource
                else "kubectl apply -f -"
            )
        case "pause":
            seconds = f"{arguments['minutes']}m" if arguments.get("minutes") else arguments.get("seconds")
            return f"sleep {seconds}" if seconds else ""
        case "reboot":
            return "reboot"
    verb = {"started": "start", "stopped": "stop", "restarted": "restart"}.get(str(state), "status")
    return f"systemctl {verb} {arguments.get('name')}"


def _wrap_in_loops(text: str, item: _YamlMapping) -> str:
    """Wrap the command ``text`` in shell loops that implement the task's ``until`` and ``loop`` or ``with_...``."""
    condition = _SIMPLE_UNTIL_PATTERN.search(str(item.get("until", "")))
    if condition:
        word, gone = condition[1] or condition[4], condition[2] or condition[3]
        text = f"{'while' if gone else 'until'} {text} | grep -q {shlex.quote(word)}; do sleep 5; done"
    name = next((name for name in item if name == "loop" or name.startswith("with_")), "")
    if not name:
        return text
    items = item[name]
    loop_values = (
        " ".join(shlex.quote(value) for value in items)
        if isinstance(items, list) and all(isinstance(value, str) for value in items)
        else "$(ansible-lists-it)"
    )
    return f"for item in {loop_values}; do {re.sub(r'[{][{] *item[^{}]*[}][}]', '$item', text)}; done"
