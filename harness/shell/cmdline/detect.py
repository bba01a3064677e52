"""Find where commands start in a line of text, based on the programs that runbooks use and their prefixes."""

from __future__ import annotations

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
