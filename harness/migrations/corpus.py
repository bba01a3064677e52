"""Upgrade an entry of the corpus of known failures."""

# dialect: skip-file

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.migrations.releases import UNRECORDED_RELEASES

_REWORDED_PHRASES = {
    "no majority": "(?:lost|no) quorum",
    "does not answer": "does not respond|is not responding",
}
"""Phrases that format 1 may expect in failure messages, each with today's wording as a regular expression."""


def upgrade_corpus_entry(entry: Mapping[str, Any]) -> dict[str, Any]:
    """Return ``entry`` in the current format. Format 1 could omit the releases of a rehearsal."""
    if entry.get("format") != 1:
        return dict(entry)
    replays = [_upgrade_rehearsal(item) if item["kind"] == "rehearsal" else item for item in entry.get("replays", ())]
    return {**entry, "format": 2, "replays": replays}


def _upgrade_rehearsal(replay: Mapping[str, Any]) -> dict[str, Any]:
    upgraded = {**replay, "cluster": {**UNRECORDED_RELEASES, **replay.get("cluster", {})}}
    for procedure in ("documented", "guarded"):
        if "says" in replay.get(procedure, {}):
            upgraded[procedure] = {**replay[procedure], "says": _accept_current_wording(replay[procedure]["says"])}
    return upgraded


def _accept_current_wording(pattern: str) -> str:
    for old, current in _REWORDED_PHRASES.items():
        pattern = pattern.replace(old, f"(?:{old}|{current})")
    return pattern
