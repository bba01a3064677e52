"""The operator's decision that a specific finding must not block a change."""

from __future__ import annotations

from typing import NamedTuple


class Acceptance(NamedTuple):
    """A value of ``--accept-finding``. It covers the finding only for messages that contain ``text``."""

    finding_id: str
    text: str

    def __str__(self) -> str:
        return f"{self.finding_id}:{self.text}"
