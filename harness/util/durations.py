"""Parse the durations that command-line options take."""

from __future__ import annotations

import re

_UNITS = {"": 1, "s": 1, "m": 60, "h": 3600}


def parse_seconds(text: str) -> float | None:
    """Convert ``90``, ``90s``, ``5m`` or ``1h`` to seconds. Return None if ``text`` has another form."""
    match = re.fullmatch(r"([0-9]{1,12}(?:\.[0-9]+)?)([smh]?)", text.strip())
    return float(match[1]) * _UNITS[match[2]] if match else None
