"""Prompts: where a line of a terminal's text, a page or a chat has something typed, and on which host."""

from __future__ import annotations

import re

_MARKS = "#$%>\u276f\u279c\u00bb\u03bb\u2717"
"""Last characters of prompts: sh, root, zsh, PowerShell, and the arrows of popular themes."""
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
"""``root@cp1:~#``, ``cp1:~ #`` and ``cp1#``"""
_USUAL = re.compile(
    r"(?P<prompt>\[?[\w.-]+@[\w.-]+[ :][^#$%>]{0,80}[#$%]|➜\s+\S+|[#$%❯]|\S{1,80}[@:]\S{0,80}[#$]|PS [^>]{1,80}>|"
    r"(?:(?:ba)?sh-[\d.]+|[a-z][\w.-]*) ?[#$%]|\w{1,12}>)\s+(?=\S)"
)
"""Prompts behind which anything may be typed."""
_WATCHED = re.compile(r"Every [0-9.,]+s: (?P<command>.+?)(?:\s{2,}(?P<host>[\w.-]+): .*|\s*\.\.\..*)?")
LONGEST_COMMAND = 4000
"""Most characters of a command that are looked at."""


def typed(line: str) -> tuple[str, str] | None:
    """(command, host) if ``line`` is a prompt, even with nothing typed; None for output."""
    if "<none>" in line and "kubectl" not in line:
        return None  # the row of a table, of which there may be thousands
    line = line[:LONGEST_COMMAND]
    found = _TYPED.fullmatch(line) or _OTHER.fullmatch(line)
    if found is not None:
        groups = found.groupdict()
        return (groups["command"] or groups.get("bare") or "").strip(), _host(groups["prompt"] or "")
    if line.startswith("Every ") and (found := _WATCHED.fullmatch(line.rstrip())) is not None:
        return found["command"], found["host"] or ""
    return None


def prompted(line: str) -> tuple[str, str] | None:
    """(what is typed, host) of a page's line that has a prompt and something behind it."""
    line = line.strip()
    found = typed(line)
    if found is not None and found[0] not in ("", line):
        return found
    usual = _USUAL.match(line)
    return None if usual is None else (line[usual.end() :], _host(usual["prompt"]))


def _host(prompt: str) -> str:
    found = _HOST.search(prompt)
    return (found[1] or found[2]) if found is not None else ""
