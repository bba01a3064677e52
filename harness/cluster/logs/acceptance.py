"""The operator's decision that a specific finding must not block a change."""

from __future__ import annotations

from typing import NamedTuple

from harness.errors import BadInput
from harness.util.quoting import word

OPTION = "--accept-finding"
RECENT_ERROR, FILE_NOT_VERIFIED = "recent-error", "file-not-verified"
LOW_DISK_SPACE = "low-disk-space"
MIN_LETTERS = 8
"""The number of letters that the text of an accepted message needs, so that it cannot match every message."""


class Acceptance(NamedTuple):
    """A value of ``--accept-finding``. ``text`` selects the occurrences: a part of a message, or a node's name."""

    finding_id: str
    text: str

    def __str__(self) -> str:
        return f"{self.finding_id}:{self.text}"

    @property
    def option(self) -> str:
        """The option with this value, quoted for a shell."""
        return f"{OPTION} {word(str(self))}"


def is_specific(text: str) -> bool:
    """Return whether ``text`` is long enough to select an accepted message."""
    return sum(map(str.isalpha, text)) >= MIN_LETTERS


def parse_acceptance(value: str) -> Acceptance:
    """Parse ``ID:TEXT``. Raise :class:`BadInput` if the finding cannot be accepted, or the text is too general."""
    finding_id, _, text = (part.strip() for part in value.partition(":"))
    problem = f"invalid value for {OPTION}: {value!r}"
    if finding_id not in (RECENT_ERROR, FILE_NOT_VERIFIED, LOW_DISK_SPACE) or not text:
        raise BadInput(
            problem,
            why=f"expected {RECENT_ERROR}:TEXT, {FILE_NOT_VERIFIED}:NODE or {LOW_DISK_SPACE}:NODE",
            todo="for any other finding, follow the advice of ovnswap status",
        )
    if finding_id == RECENT_ERROR and not is_specific(text):
        raise BadInput(problem, why="such a short text would match other errors", todo="copy more of the message")
    return Acceptance(finding_id, text)
