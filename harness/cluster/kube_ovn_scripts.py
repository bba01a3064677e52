"""The checksums of ovn-central's start script and probes in each examined Kube-OVN release.

``ci/upstream/checksums.py`` generates the table from a checkout of Kube-OVN.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path

SCRIPT_NAMES = ("start-db.sh", "ovn-healthcheck.sh", "ovn-db-check.py", "ovn-db-mode.sh", "ovn-db-ssl-options.sh")
"""The start script, the probe, and the files that they load. Older releases have only the first two."""

TABLE_PATH = Path(__file__).with_suffix(".json")


@dataclass(frozen=True, slots=True)
class ScriptVersion:
    """One version of the scripts: their SHA-256 checksums by file name, and the releases that have it, oldest first."""

    checksums: Mapping[str, str]
    releases: tuple[str, ...]


@cache
def list_known_versions() -> tuple[ScriptVersion, ...]:
    rows = json.loads(TABLE_PATH.read_text(encoding="utf-8"))
    return tuple(ScriptVersion(row["checksums"], tuple(row["releases"].split())) for row in rows)
