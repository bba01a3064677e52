"""Quote external text so that a shell or a CI runner treats it as data."""

import re
import shlex

from harness.util.terminal_text import printable

NODE_CONDITION = re.compile(r'\[ "\$\(ip addr show to ([\w.:]+)\)" \]')
"""Matches the condition that :func:`restrict_to_node` generates, and captures the address."""
_SHELL_SAFE_PATTERN = re.compile(r"[\w.,:/@%+=-]*", re.ASCII)
_WORKFLOW_COMMAND = re.compile(r"(?im)^[^\S\n]*:(?=:[a-z-]+(?: .*)?::)|##(?=\[[a-z]{3}[a-z-]*[\] ])")
"""Matches the start of a GitHub workflow command. The runner accepts the older form ``##[`` anywhere in a line."""


class Expression(str):
    """A shell expression such as ``"$(pod_on NODE)"``, which :func:`word` does not quote."""

    __slots__ = ()


def clean(text: str) -> str:
    """Collapse ``text`` to one line and escape its control characters."""
    return printable(" ".join(text.split()))


def escape_workflow_commands(text: str) -> str:
    """Insert a backslash wherever GitHub Actions would execute a part of ``text`` as a workflow command."""
    return _WORKFLOW_COMMAND.sub(r"\g<0>\\", text)


def escape_log_line(line: str) -> str:
    """Return ``line`` as one printable line without workflow commands."""
    return escape_workflow_commands(printable(line))


def word(text: str) -> str:
    """Quote ``text`` as a single shell word.

    Control characters, which Kubernetes names never contain, are escaped so that they cannot start another command or a
    comment.
    """
    return text if isinstance(text, Expression) else shlex.quote(clean(text))


def quote_path(path: object) -> str:
    """Quote a file's path like :func:`word`, but preserve repeated spaces.

    They are separated by empty quotes, because reports collapse spaces, and two spaces can start a line's comment.
    """
    return re.sub(r"(?<= )(?= )", "''", shlex.quote(printable(str(path))))


def format_assignment(name: str, value: str) -> str:
    """Format ``NAME="value"`` like the Kube-OVN documentation, or with shell quoting if it has special characters."""
    return f'{name}="{value}"' if _SHELL_SAFE_PATTERN.fullmatch(name + value) else word(f"{name}={value}")


def restrict_to_node(address: str, command: str) -> str:
    """Wrap ``command`` so that it only runs on the machine with ``address``. Other machines print "wrong node"."""
    return f'if [ "$(ip addr show to {word(address)})" ]; then {command}; else echo wrong node; fi'
