"""Decide whether a command shows which pod or host produced its output.

A repair kicks the server that reports damage, so output must not be assigned to a member by default.
"""

from __future__ import annotations

import re
from dataclasses import replace

from harness.pasted.transcript import CommandSection, ParsedCommand, is_loop, parse_command

_SEPARATOR = re.compile(r";|&&|\|\||\s&\s")
_SSH = re.compile(r"(?<![\w.-])ssh\s")
_EXEC = re.compile(r"\sexec\s")
_KUBECTL = re.compile(r"\bkubectl\b|\bko\s|\bdbstatus\b")
_CONTAINER_RUNTIME = re.compile(r"\b(?:crictl|ctr|docker|nerdctl|podman)\s")


def without_uncertain_origin(section: CommandSection, command: ParsedCommand) -> ParsedCommand:
    """Return ``command`` without its pod or host, if the output in ``section`` may come from another one."""
    if is_loop(section.command) or _has_several_targets(section, command):
        return replace(command, pod="", host="")
    if _leaves_host(section.command, command.program):
        return replace(command, host="")
    return command


def _has_several_targets(section: CommandSection, first: ParsedCommand) -> bool:
    """Check whether a later command on the same line runs in another pod or on another host than the ``first``."""
    for text in _SEPARATOR.split(section.command)[1:]:
        if _SSH.search(text) or _EXEC.search(text):
            later = parse_command(replace(section, command=text))
            if (later.pod, later.host) != (first.pod, first.host):
                return True
    return False


def _leaves_host(text: str, program: str) -> bool:
    """Check whether a command queries another machine than the host in its prompt, or the target of its first ssh."""
    known_logins = 1 if program == "ssh" else 0
    if len(_SSH.findall(text)) > known_logins or _KUBECTL.search(text):
        return True
    # An alias can hide kubectl, so an exec is local only if it uses a container runtime.
    return _EXEC.search(text) is not None and _CONTAINER_RUNTIME.search(text) is None
