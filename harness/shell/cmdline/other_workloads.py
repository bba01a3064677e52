"""Recognize kubectl commands for the workloads of other applications, which cannot affect the Raft members."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

from harness.shell.cmdline.kubectl_options import parse_kubectl_arguments

_VERBS = ("annotate", "delete", "label", "patch", "scale", "wait")
_VERBS_WITH_SUBCOMMAND = {
    "rollout": ("pause", "restart", "resume", "status", "undo"),
    "set": ("env", "image", "resources"),
}
_KIND = re.compile(r"(?:deploy(?:ments?)?|ds|daemonsets?|sts|statefulsets?|po(?:ds?)?)(?:\.apps)?")
_NAME = re.compile(r"[a-z][a-z0-9.-]*")
_GENERATED_POD_NAME = re.compile(r"[a-z][a-z0-9.-]*-(?:[a-z0-9]{5}|\d+)")
"""A pod name that a controller would generate. Other words are more likely a script's mistake than another pod."""
_APP_SELECTOR = re.compile(r"(?:app|k8s-app|app\.kubernetes\.io/name)==?([a-z][a-z0-9.-]*)")
_KUBE_OVN_NAME = re.compile(r"ovn|ovs|central")
"""A part of every Kube-OVN workload's name. It also matches most misspelled names, which must still be reported."""
_ADDRESS_LIST = re.compile(r"NODE_IPS|OVN_DB_IPS")


class OtherWorkloads(NamedTuple):
    """The targets of a command. ``names`` has the names of the objects, or the app label that selects them."""

    namespace: str
    names: tuple[str, ...]


def find_other_workloads(arguments: Sequence[str]) -> OtherWorkloads | None:
    """Return the targets of a kubectl command that changes or waits for only other applications' workloads or pods.

    Return None for any other command, and if the targets cannot be determined from ``arguments``.
    """
    parts = list(parse_kubectl_arguments(arguments))
    options = {part.name: part.value for part in parts if not isinstance(part, str)}
    verb, *operands = [part for part in parts if isinstance(part, str)] or [""]
    if operands and operands[0] in _VERBS_WITH_SUBCOMMAND.get(verb, ()):
        del operands[0]
    elif verb not in _VERBS:
        return None
    if options.keys() & {"all", "filename", "kustomize"} or _ADDRESS_LIST.search(" ".join(arguments)):
        return None
    operands = [word for word in operands if "=" not in word and not word.endswith("-")]
    if "selector" in options:
        selector = _APP_SELECTOR.fullmatch(options["selector"])
        names = [selector[1]] if selector and len(operands) == 1 and _KIND.fullmatch(operands[0]) else []
    else:
        names = _parse_object_names(operands)
    if not names or any(map(_KUBE_OVN_NAME.search, names)):
        return None
    return OtherWorkloads(options.get("namespace", ""), tuple(names))


def _parse_object_names(operands: Sequence[str]) -> list[str]:
    """Return the names in ``KIND NAME...`` or ``KIND/NAME...``, or [] unless all of them are workloads or pods."""
    if operands and "/" not in operands[0]:
        operands = [f"{operands[0]}/{name}" for name in operands[1:]]
    names = list[str]()
    for operand in operands:
        kind, _, name = operand.partition("/")
        name_pattern = _GENERATED_POD_NAME if kind.startswith("po") else _NAME
        if not (_KIND.fullmatch(kind) and name_pattern.fullmatch(name)):
            return []
        names.append(name)
    return names
