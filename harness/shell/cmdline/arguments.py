"""Parse the arguments of the ``ovnswap`` commands in a script."""

import re
from collections.abc import Sequence

CHANGE_VERBS = ("remove", "add", "replace")
"""The verbs of ``ovnswap apply`` that change the membership."""
APPLIES_CHANGE = re.compile(rf"\bovnswap apply (?:{'|'.join(CHANGE_VERBS)}) ")
CLUSTER_OPTIONS = ("--backend", "--context", "--allow-cluster", "--kubeconfig", "--namespace")
_VALUE_OPTIONS = (
    *CLUSTER_OPTIONS,
    *("--wait", "--hold", "--output", "--with", "--backups", "--journal", "--report", "--accept-finding"),
)
_OVNSWAP_SHORT_OPTIONS = {"-n": "--namespace", "-o": "--output", "-v": "--verbose", "-y": "--yes"}


def split_ovnswap_arguments(words: Sequence[str]) -> tuple[list[str], dict[str, str]]:
    """Return the positional arguments, and the options by their long names. An unknown option counts as a flag."""
    arguments, options, remaining = [], {}, iter(words)
    for word in remaining:
        name, separator, value = word.partition("=")
        name = _OVNSWAP_SHORT_OPTIONS.get(name, name)
        if name in _VALUE_OPTIONS:
            options[name] = value if separator else next(remaining, "")
        elif word.startswith("-"):
            options[_OVNSWAP_SHORT_OPTIONS.get(word, word)] = ""
        else:
            arguments.append(word)
    return arguments, options


def find_changed_nodes(command: str) -> tuple[str, str]:
    """Return the node that an ``ovnswap apply`` command removes and the node that it adds, or "" for an unknown one."""
    match = APPLIES_CHANGE.search(command)
    if match is None:
        return "", ""
    arguments, options = split_ovnswap_arguments(command[match.start() :].split()[2:])
    names = ("".join(arguments[1:2]), options.get("--with", ""))
    node, spare = (name if re.fullmatch(r"[a-z0-9][a-z0-9.-]*", name) else "" for name in names)
    return ("", node) if arguments[0] == "add" else (node, spare)
