"""Tags that classify the advice of checks and errors (see :mod:`harness.util.tagged_text`).

:mod:`harness.procedures.remedies` reads them when it selects and combines advice.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from harness.util.tagged_text import tag

COMPARES_FILES = "compares the database files first"
"""The phrase that follows a suggested ``ovnswap apply`` command which inspects a node's database files first."""


class Advice(Enum):
    """Kinds of advice that need no further data."""

    WAIT = auto()
    """Wait, then check the status again."""
    START_NODES_OR_ELSE = auto()
    """Start the nodes that are down. The advice also offers a plan for the case that they are permanently lost."""
    ONLY_START_NODES = auto()
    """Start the nodes that are down. There is no alternative."""
    ONLY_WITH_ACCESS = auto()
    """The advice ends with a command that needs access to the cluster, and has no alternative."""
    CHOOSE_COPY = auto()
    """The operator must select the authoritative copy of a database with ``--copy``."""
    OPEN_PORTS = auto()
    """Open ports in a firewall. No plan can do that, so an unfinished change would stop again."""
    NO_COPY = auto()
    """No readable copy of a database is left, and starting a node would not provide one."""


@dataclass(frozen=True)
class NeedsAccess:
    """A tag for advice that recommends ``ovnswap apply``, because reading the database files needs cluster access.

    ``recommendation`` is the text of the advice without any alternatives that follow it.
    """

    recommendation: str


@dataclass(frozen=True)
class UnresponsivePod:
    """A tag for advice about a server that does not respond although its pod is running.

    ``preamble`` is the text of the advice up to the proposed fix.
    """

    preamble: str


@dataclass(frozen=True)
class OutputRequest:
    """A tag for advice that asks the operator for the output of diagnostic commands.

    ``suffix`` is the text after that request.
    """

    suffix: str


@dataclass(frozen=True)
class InlineCommand:
    """A tag for an error's advice that consists of a ``request`` for output and the ``command`` that produces it."""

    request: str
    command: str


def request_output(suffix: str = "", *, several: bool = False) -> str:
    """Return advice that asks the operator to add a command's output to ovnswap's input.

    ``several`` selects the plural wording, and ``suffix`` is appended to the advice.
    """
    return tag(
        f"add the output of {'these commands' if several else 'this command'} to the input{suffix}",
        OutputRequest(suffix),
    )
