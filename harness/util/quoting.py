"""Quotes text from outside, so that it stays text in a line of shell."""

from __future__ import annotations

import re
import shlex

from harness.util.terminal_text import printable

MACHINE = re.compile(r'\[ "\$\(ip addr show to ([\w.:]+)\)" \]')
"""The condition that :func:`only_on` writes, with the address."""
_PLAIN = re.compile(r"[\w.,:/@%+=-]*", re.ASCII)


class Expression(str):
    """What a shell is to evaluate where it stands, such as ``"$(pod_on NODE)"``: :func:`word` leaves it as it is."""

    __slots__ = ()


def clean(text: str) -> str:
    """``text`` on one line, with control characters spelled out."""
    return printable(" ".join(text.split()))


def word(text: str) -> str:
    """``text`` as one word of a command. Control characters, which no name in Kubernetes has, are spelled out, so that
    they can't begin another command or a comment."""
    return text if isinstance(text, Expression) else shlex.quote(clean(text))


def setting(name: str, value: str) -> str:
    """``NAME="value"``, as Kube-OVN's documentation types it; quoted otherwise where the value is no plain list."""
    return f'{name}="{value}"' if _PLAIN.fullmatch(name + value) else word(f"{name}={value}")


def only_on(address: str, command: str) -> str:
    """``command`` for a shell of the machine that has ``address``; any other says that it is the wrong one."""
    return f'if [ "$(ip addr show to {word(address)})" ]; then {command}; else echo wrong node; fi'
