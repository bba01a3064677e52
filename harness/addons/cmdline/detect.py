"""Where a command begins in a line of text: the programs that runbooks call, and what may stand before them."""

from __future__ import annotations

import re

from harness.addons.cmdline.normalize import KUBECTL

_VERBS = "get|ko|exec|label|scale|set|delete|rollout|drain|cordon|uncordon|wait"
_CLUSTER = (
    rf"kubectl(?:\.exe)?|(?:{'|'.join(KUBECTL)}) kubectl(?: --)?|k(?= (?:{_VERBS}) )|oc|helm|kubeadm|etcdctl|"
    r"ov[sn]-(?:appctl|vsctl|nbctl|sbctl|ctl)|ovsdb-(?:tool|client|server)|docker|podman|crictl|ctr|nerdctl"
)
_SYSTEM = (
    r"ssh|scp|rsync|rm|mv|cp|chown|truncate|sleep|systemctl|service|curl|bash|sh|ansible(?:-playbook)?|p?kill|killall|"
    r"reboot|shutdown|poweroff"
)
_REACHES = re.compile(
    rf"\b(?:{_CLUSTER}|ovnswap|ssh|systemctl|service|reboot|shutdown|poweroff)\b|\bov[ns]\b|openvswitch"
)
_PATH = r"(?:(?:\./|/|~/)(?:[\w.-]+/)*)?"
_SCRIPT = r"(?:\./|/|~/)(?:[\w.-]+/)*[\w.-]+\.(?:sh|bash|py)"
_BEFORE = (
    r"(?:(?:[A-Za-z_]\w*=\S*|export [A-Za-z_]\w*=\S*;|sudo(?: -\S+)*|time|nice|nohup|env|exec|command|"
    r"watch(?: -n ?\d+)?) +)*"
)
"""What runs the program that stands behind it."""
_END = r"(?=\s+\S|(?<=reboot)$|(?<=poweroff)$)"

_BEGINS = re.compile(rf"{_BEFORE}(?:{_PATH}(?:{_CLUSTER}|{_SYSTEM})|{_SCRIPT}){_END}")
_NAMED = re.compile(rf"(?<![\w./=-])(?<!\w@){_BEFORE}{_PATH}(?:{_CLUSTER}|{_SYSTEM}){_END}")
_COMPOUND = re.compile(
    r"(?:for|while|until|if|case)\s.*(?:;\s*(?:do|then)\b|\sin\b)|function\s+\w+|\w+\s*\(\)\s*\{?|\(\s.*\)$"
)
_SETS = re.compile(r"(?:export\s+)?[A-Za-z_]\w*\+?=(?:\S*|['\"(].*['\")]|\$\(.*\))")


def begins(text: str) -> bool:
    """Whether ``text`` begins with a program that a runbook calls."""
    return _BEGINS.match(text) is not None


def reaches_cluster(text: str) -> bool:
    """Whether a command may be about a cluster, one of its nodes or a database's file."""
    return _REACHES.search(text) is not None


def is_compound(text: str) -> bool:
    """Whether ``text`` begins a loop, a condition or a function of the shell."""
    return _COMPOUND.match(text) is not None


def sets(text: str) -> bool:
    """Whether ``text`` does nothing but set a variable."""
    return _SETS.fullmatch(text) is not None


def every(text: str) -> list[int]:
    """Where each command in ``text`` begins."""
    return [found.start() for found in _NAMED.finditer(text)]
