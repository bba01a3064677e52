"""Translate the syntax of the Go version of ``kubectl ko`` into that of the shell script that it replaces.

The rest of ovnswap then needs to know only one form of each command. The source is the migration table in Kube-OVN's
documentation of the plugin, and its pkg/ko/database.go.
"""

from __future__ import annotations

_RENAMED_COMMANDS = {"restart": "reload", "logs": "log", "capture": "tcpdump"}
_DATABASE_TOOLS = ("nbctl", "sbctl", "ic-nbctl", "ic-sbctl")
_NODE_TOOLS = ("vsctl", "ofctl", "dpctl", "appctl")
_IGNORED_OPTIONS = ("--timeout", "--discovery-timeout", "--output")
"""Options that take a value and do not affect what a command changes."""
_NAMESPACE_OPTION = "--kube-ovn-namespace"


def translate_plugin_arguments(arguments: list[str]) -> tuple[list[str], str | None]:
    """Return the arguments that follow ``kubectl ko`` in the script's syntax, and the namespace that they select.

    Arguments that already have that syntax, or that have no equivalent in it, are returned unchanged.
    """
    end = arguments.index("--") if "--" in arguments else len(arguments)
    words, values = _extract_options(arguments[:end])
    remote, namespace = arguments[end + 1 :], values.get(_NAMESPACE_OPTION)
    match words:
        case ["db", "health"]:
            return ["nb", "dbstatus"], namespace
        case ["db", "nb" | "sb", *rest] if not {"--dry-run", "--dry-run=true"}.intersection(rest):
            return words[1:], namespace
        case ["exec", tool] if tool in _DATABASE_TOOLS:
            return [tool.replace("-", ""), *remote], namespace
        case ["exec", tool] if tool in _NODE_TOOLS and "--node" in values:
            return [tool, values["--node"], *remote], namespace
        case [command, *rest] if command in _RENAMED_COMMANDS:
            return [_RENAMED_COMMANDS[command], *rest, *remote], namespace
    return arguments, None


def _extract_options(arguments: list[str]) -> tuple[list[str], dict[str, str]]:
    """Separate the plugin's own options, with their values, from the other arguments."""
    words, values, rest = [], {}, iter(arguments)
    for word in rest:
        name, equals, value = word.partition("=")
        if name in (*_IGNORED_OPTIONS, _NAMESPACE_OPTION, "--node"):
            values[name] = value if equals else next(rest, "")
        else:
            words.append(word)
    return words, values
