"""Upgrade the text of a schedule."""

from __future__ import annotations

from collections.abc import Sequence

from harness.migrations.releases import UNRECORDED_RELEASES

FIXED_TIES = "fixed ties"
"""The name of an edit that makes the schedule break every tie in the default way."""


def upgrade_schedule(parts: Sequence[str], plan_releases: Sequence[str]) -> list[str]:
    """Return the semicolon-separated ``parts`` of a schedule in the current format.

    Version 1 records no releases. It ran on the releases of its saved plan, if there was one. Its seeds decided no
    ties.
    """
    if not parts or parts[0] != "tape/1":
        return list(parts)
    releases = plan_releases or tuple(UNRECORDED_RELEASES.values())
    upgraded = ["tape/2", f"releases {','.join(releases)}", *parts[1:]]
    if any(part.startswith(("random ", "pct", "turn ")) for part in parts):
        upgraded.append(f"{FIXED_TIES}#1=1")
    return upgraded
