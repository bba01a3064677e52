"""Find the commands in a line of a runbook, a terminal log or a chat.

A command is recognized by its shell prompt, which can also name the host, or by the programs that runbooks use and
their prefixes.
"""

import re

from harness.shell.cmdline.normalize import KUBECTL_PROVIDERS

_KUBECTL_VERBS = "get|ko|exec|label|scale|set|delete|rollout|drain|cordon|uncordon|wait"
_CLUSTER_PROGRAMS = (
    rf"kubectl(?:\.exe)?|(?:{'|'.join(KUBECTL_PROVIDERS)}) kubectl(?: "
    rf"--)?|k(?= (?:{_KUBECTL_VERBS}) )|oc|helm|kubeadm|etcdctl|"
    r"ov[sn]-(?:appctl|vsctl|nbctl|sbctl|ctl)|ovsdb-(?:tool|client|server)|docker|podman|crictl|ctr|nerdctl"
)
_SYSTEM_PROGRAMS = (
    r"ssh|scp|rsync|rm|mv|cp|chown|truncate|sleep|systemctl|service|curl|bash|sh|ansible(?:-playbook)?|p?kill|killall|"
    r"reboot|shutdown|poweroff|talosctl"
)
_CLUSTER_REFERENCE = re.compile(
    rf"\b(?:{_CLUSTER_PROGRAMS}|ovnswap|ssh|systemctl|service|reboot|shutdown|poweroff|talosctl)\b"
    r"|\bov[ns]\b|openvswitch"
)
_DIRECTORY_PREFIX_PATTERN = r"(?:(?:\./|/|~/)(?:[\w.-]+/)*)?"
_SCRIPT_PATH_PATTERN = r"(?:\./|/|~/)(?:[\w.-]+/)*[\w.-]+\.(?:sh|bash|py)"
_COMMAND_PREFIX = (
    r"(?:(?:[A-Za-z_]\w*=\S*|export [A-Za-z_]\w*=\S*;|sudo(?: -\S+)*|time|nice|nohup|env|exec|command|"
    r"watch(?: -n ?\d+)?) +)*"
)
"""A pattern for the assignments and wrappers, such as ``sudo``, that can precede a program."""
_PROGRAM_END_PATTERN = r"(?=\s+\S|(?<=reboot)$|(?<=poweroff)$)"

_COMMAND_AT_START = re.compile(
    rf"{_COMMAND_PREFIX}(?:{_DIRECTORY_PREFIX_PATTERN}(?:{_CLUSTER_PROGRAMS}|{_SYSTEM_PROGRAMS})|{_SCRIPT_PATH_PATTERN}){_PROGRAM_END_PATTERN}"
)
_COMMAND_ANYWHERE = re.compile(
    rf"(?<![\w./=-])(?<!\w@){_COMMAND_PREFIX}{_DIRECTORY_PREFIX_PATTERN}(?:{_CLUSTER_PROGRAMS}|{_SYSTEM_PROGRAMS}){_PROGRAM_END_PATTERN}"
)
_COMPOUND_COMMAND_PATTERN = re.compile(
    r"(?:for|while|until|if|case)\s.*(?:;\s*(?:do|then)\b|\sin\b)|function\s+\w+|\w+\s*\(\)\s*\{?|\(\s.*\)$"
)
_ASSIGNMENT = re.compile(r"(?:export\s+)?[A-Za-z_]\w*\+?=(?:\S*|['\"(].*['\")]|\$\(.*\))")

_PROMPT_ENDINGS = "#$%>\u276f\u279c\u00bb\u03bb\u2717"
"""The characters that end a prompt in sh, root shells, zsh, PowerShell and popular themes."""
_PROMPTED_COMMAND_PREFIX = (
    r"(?:[A-Z_]+=\S*\s+|(?:sudo|time|nohup|command)\s+(?:-\S+\s+)*|timeout\s+\S+\s+"
    r"|watch\s+(?:-n\s*[0-9.]+\s+|-\S+\s+)*)*"
)
_KNOWN_PROGRAMS = (
    r"kubectl(?:\.exe)?|kubecolor|oc|ov[sn]-appctl|ovsdb-(?:client|server|tool)|ovn-[ns]bctl|ovs-vsctl"
    r"|crictl|nerdctl|ssh"
)
_COMMON_PROGRAMS = (
    r"k|k3s|microk8s|minikube|docker|helm|ls|ll|date|cat|find|stat|df|rm|mv|cp|exit|bash|sh|echo|sleep|cd|grep"
)
_KNOWN_COMMAND_LINE = re.compile(
    rf"\s*+(?P<prompt>(?:[^<{_PROMPT_ENDINGS}]{{0,200}}+[{_PROMPT_ENDINGS}]+){{1,4}}\s*(?:~\S*\s+)?)(?P<command>{_PROMPTED_COMMAND_PREFIX}(?:{_KNOWN_PROGRAMS}|{_COMMON_PROGRAMS})(?:\s.*|$))"
    rf"|\s*+(?:\+\s+)?(?P<bare>{_PROMPTED_COMMAND_PREFIX}(?:{_KNOWN_PROGRAMS})\s+(?!\().*)"
)
_OTHER_COMMAND_LINE = re.compile(
    r"\s*+(?P<prompt>[#$%]|(?:[\[(][^\[\]()]{1,100}[\])]\s*)?[\w.-]+@[\w.-]+[^#$%><]{0,100}[#$%>]"
    r"|\[[\w.-]+@[^\]]{1,100}\][#$%>]|[\w.-]+:[~/][^\s#$%><]*\s?[#$%>])(?:\s+(?P<command>\S.*)|\s*)"
)
_PROMPT_HOST_PATTERN = re.compile(
    r"[\w.-]+@([A-Za-z0-9][A-Za-z0-9.-]*)|^\s*(?!(?:ba)?sh-)([a-z][\w.-]*\d[\w.-]*)(?::[~/]\S*)?\s?[#$%]+\s*$"
)
"""A pattern for the host in prompts such as ``root@cp1:~#``, ``cp1:~ #`` and ``cp1#``."""
_COMMON_PROMPT = re.compile(
    r"(?P<prompt>\[?[\w.-]+@[\w.-]+[ :][^#$%>]{0,80}[#$%]|➜\s+\S+|[#$%❯]|\S{1,80}[@:]\S{0,80}[#$]|PS [^>]{1,80}>|"
    r"(?:(?:ba)?sh-[\d.]+|[a-z][\w.-]*) ?[#$%]|\w{1,12}>)\s+(?=\S)"
)
"""A pattern for common prompts, which may be followed by any command."""
_WATCH_HEADER = re.compile(r"Every [0-9.,]+s: (?P<command>.+?)(?:\s{2,}(?P<host>[\w.-]+): .*|\s*\.\.\..*)?")
MAX_COMMAND_LENGTH = 4000
"""The maximum number of characters of a command that are inspected."""


def starts_with_command(text: str) -> bool:
    """Return whether ``text`` starts with a call to a program that runbooks use."""
    return _COMMAND_AT_START.match(text) is not None


def reaches_cluster(text: str) -> bool:
    """Return whether a command may involve a cluster, one of its nodes or a database file."""
    return _CLUSTER_REFERENCE.search(text) is not None


def is_compound(text: str) -> bool:
    """Return whether ``text`` starts a shell loop, conditional, function or subshell."""
    return _COMPOUND_COMMAND_PATTERN.match(text) is not None


def is_assignment(text: str) -> bool:
    """Return whether ``text`` is only a variable assignment."""
    return _ASSIGNMENT.fullmatch(text) is not None


def find_command_offsets(text: str) -> list[int]:
    """Return the start offset of each command in ``text``."""
    return [match.start() for match in _COMMAND_ANYWHERE.finditer(text)]


def parse_command_line(line: str) -> tuple[str, str] | None:
    """Return (command, host) if ``line`` is a command line or an empty prompt, or None if it is output."""
    if "<none>" in line and "kubectl" not in line:
        return None  # A row of a kubectl table. Skip the slow patterns, because there may be thousands of rows.
    line = line[:MAX_COMMAND_LENGTH]
    match = _KNOWN_COMMAND_LINE.fullmatch(line) or _OTHER_COMMAND_LINE.fullmatch(line)
    if match is not None:
        groups = match.groupdict()
        return (groups["command"] or groups.get("bare") or "").strip(), _parse_host(groups["prompt"] or "")
    if line.startswith("Every ") and (match := _WATCH_HEADER.fullmatch(line.rstrip())) is not None:
        return match["command"], match["host"] or ""
    return None


def parse_prompted_command(line: str) -> tuple[str, str] | None:
    """Return (command, host) if a runbook line has a prompt followed by a command, otherwise None."""
    line = line.strip()
    parsed = parse_command_line(line)
    if parsed is not None and parsed[0] not in ("", line):
        return parsed
    match = _COMMON_PROMPT.match(line)
    return None if match is None else (line[match.end() :], _parse_host(match["prompt"]))


def _parse_host(prompt: str) -> str:
    match = _PROMPT_HOST_PATTERN.search(prompt)
    return (match[1] or match[2]) if match is not None else ""
