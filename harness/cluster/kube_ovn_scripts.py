"""The checksums of ovn-central's start script and probes in each examined Kube-OVN release, and their query in a pod.

``ci/upstream/checksums.py`` generates the table from a checkout of Kube-OVN.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from harness.cluster.kube_ovn_releases import parse_release

SCRIPT_NAMES = ("start-db.sh", "ovn-healthcheck.sh", "ovn-db-check.py", "ovn-db-mode.sh", "ovn-db-ssl-options.sh")
"""The start script, the probe, and the files that they load. Older releases have only the first two."""

SCRIPT_PATHS = {f"/kube-ovn/{name}": name for name in SCRIPT_NAMES}
"""The name of each script, by its path in the image."""

CHECKSUM_COMMAND = ("sha256sum", *SCRIPT_PATHS)
"""The command that reads the checksums in a pod. It exits with code 1 if the release lacks one of the files."""

TABLE_PATH = Path(__file__).with_suffix(".json")

_CHECKSUM_LINE = re.compile(r"(?P<checksum>[0-9a-f]{64}) +(?P<path>\S+)")
_MISSING_FILE_LINE = re.compile(r"sha256sum: (?:can't open )?'?(?P<path>[^\s':]+)'?: No such file or directory")
_UNREADABLE = re.compile(r'sha256sum"?: (?:(?:command |executable file )?not found|.*Permission denied)')


@dataclass(frozen=True, slots=True)
class ScriptVersion:
    """One version of the scripts: their SHA-256 checksums by file name, and the releases that have it, oldest first."""

    checksums: Mapping[str, str]
    releases: tuple[str, ...]


@cache
def list_known_versions() -> tuple[ScriptVersion, ...]:
    rows = json.loads(TABLE_PATH.read_text(encoding="utf-8"))
    return tuple(ScriptVersion(row["checksums"], tuple(row["releases"].split())) for row in rows)


def find_releases(checksums: Mapping[str, str]) -> tuple[str, ...]:
    """Return the examined releases that have exactly these scripts, oldest first."""
    return next((version.releases for version in list_known_versions() if version.checksums == checksums), ())


def find_checksums(release: str) -> Mapping[str, str]:
    """Return the checksums of ``release``. If the table lacks it, return those of the nearest earlier release.

    A name such as ``master`` gets the checksums of the newest release.
    """
    by_release = {parse_release(name): version for version in list_known_versions() for name in version.releases}
    earlier = [number for number in by_release if number <= parse_release(release)]
    return by_release[max(earlier or by_release)].checksums


def parse_checksums(output: str) -> dict[str, str] | None:
    """Parse the output and the errors of :data:`CHECKSUM_COMMAND`, and return the checksums of the existing files.

    Return None unless each file has either a checksum or the error that it does not exist. A partial result could
    match an older release, or make known scripts seem unknown.

    Every image of Kube-OVN has sha256sum and readable scripts. If this one does not, return an empty result, which
    matches no release.
    """
    if _UNREADABLE.search(output):
        return {}
    checksums, missing = dict[str, str](), set[str]()
    for line in map(str.strip, output.splitlines()):
        if (match := _CHECKSUM_LINE.fullmatch(line)) and match["path"] in SCRIPT_PATHS:
            checksums[SCRIPT_PATHS[match["path"]]] = match["checksum"]
        elif (match := _MISSING_FILE_LINE.fullmatch(line)) and match["path"] in SCRIPT_PATHS:
            missing.add(SCRIPT_PATHS[match["path"]])
    return checksums if missing.symmetric_difference(checksums) == set(SCRIPT_NAMES) else None
