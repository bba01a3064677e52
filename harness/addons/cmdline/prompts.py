"""Recognize shell prompts in terminal logs, runbooks and chats, and extract the command and host."""

from __future__ import annotations

import re

_MARKS = "#$%>\u276f\u279c\u00bb\u03bb\u2717"
"""The characters that end a prompt in sh, root shells, zsh, PowerShell and popular themes."""
_BEFORE = (
    r"(?:[A-Z_]+=\S*\s+|(?:sudo|time|nohup|command)\s+(?:-\S+\s+)*|timeout\s+\S+\s+"
    r"|watch\s+(?:-n\s*[0-9.]+\s+|-\S+\s+)*)*"
)
_PROGRAMS = (
    r"kubectl(?:\.exe)?|kubecolor|oc|ov[sn]-appctl|ovsdb-(?:client|server|tool)|ovn-[ns]bctl|ovs-vsctl"
    r"|crictl|nerdctl|ssh"
)
_COMMON = r"k|k3s|microk8s|minikube|docker|helm|ls|ll|date|cat|find|stat|df|rm|mv|cp|exit|bash|sh|echo|sleep|cd|grep"
_TYPED = re.compile(
    rf"\s*+(?P<prompt>(?:[^<{_MARKS}]{{0,200}}+[{_MARKS}]+){{1,4}}\s*(?:~\S*\s+)?)(?P<command>{_BEFORE}(?:{_PROGRAMS}|{_COMMON})(?:\s.*|$))"
    rf"|\s*+(?:\+\s+)?(?P<bare>{_BEFORE}(?:{_PROGRAMS})\s+(?!\().*)"
)
_OTHER = re.compile(
    r"\s*+(?P<prompt>[#$%]|(?:[\[(][^\[\]()]{1,100}[\])]\s*)?[\w.-]+@[\w.-]+[^#$%><]{0,100}[#$%>]"
    r"|\[[\w.-]+@[^\]]{1,100}\][#$%>]|[\w.-]+:[~/][^\s#$%><]*\s?[#$%>])(?:\s+(?P<command>\S.*)|\s*)"
)
_HOST = re.compile(
    r"[\w.-]+@([A-Za-z0-9][A-Za-z0-9.-]*)|^\s*(?!(?:ba)?sh-)([a-z][\w.-]*\d[\w.-]*)(?::[~/]\S*)?\s?[#$%]+\s*$"
)
"""A pattern for the host in prompts such as ``root@cp1:~#``, ``cp1:~ #`` and ``cp1#``."""
_USUAL = re.compile(
    r"(?P<prompt>\[?[\w.-]+@[\w.-]+[ :][^#$%>]{0,80}[#$%]|➜\s+\S+|[#$%❯]|\S{1,80}[@:]\S{0,80}[#$]|PS [^>]{1,80}>|"
    r"(?:(?:ba)?sh-[\d.]+|[a-z][\w.-]*) ?[#$%]|\w{1,12}>)\s+(?=\S)"
)
"""A pattern for common prompts, which may be followed by any command."""
_WATCHED = re.compile(r"Every [0-9.,]+s: (?P<command>.+?)(?:\s{2,}(?P<host>[\w.-]+): .*|\s*\.\.\..*)?")
LONGEST_COMMAND = 4000
"""The maximum number of characters of a command that are inspected."""


def typed(line: str) -> tuple[str, str] | None:
    """Return (command, host) if ``line`` is a command line or an empty prompt, or None if it is output."""
    if "<none>" in line and "kubectl" not in line:
        return None  # Skip table rows quickly, because there may be thousands.
    line = line[:LONGEST_COMMAND]
    found = _TYPED.fullmatch(line) or _OTHER.fullmatch(line)
    if found is not None:
        groups = found.groupdict()
        return (groups["command"] or groups.get("bare") or "").strip(), _host(groups["prompt"] or "")
    if line.startswith("Every ") and (found := _WATCHED.fullmatch(line.rstrip())) is not None:
        return found["command"], found["host"] or ""
    return None


def prompted(line: str) -> tuple[str, str] | None:
    """Return (command, host) if a runbook line has a prompt followed by a command, otherwise None."""
    line = line.strip()
    found = typed(line)
    if found is not None and found[0] not in ("", line):
        return found
    usual = _USUAL.match(line)
    return None if usual is None else (line[usual.end() :], _host(usual["prompt"]))


def _host(prompt: str) -> str:
    found = _HOST.search(prompt)
    return (found[1] or found[2]) if found is not None else ""
