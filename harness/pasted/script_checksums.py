"""Read the checksums of ovn-central's scripts from a cluster file or from pasted output."""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from harness.cluster import CENTRAL, ClusterView, Fact
from harness.cluster.kube_ovn_scripts import CHECKSUM_COMMAND, parse_checksums
from harness.cluster.running_releases import add_scripts
from harness.cluster.script_recognition import recognize_scripts
from harness.pasted.transcript import CommandSection, InputLocation, ParsedCommand

_COMMAND = f" -- {' '.join(CHECKSUM_COMMAND)}"


class ScriptChecksums(NamedTuple):
    """The checksums of the scripts in ``pod``, by file name."""

    source: InputLocation
    pod: str
    checksums: dict[str, str]


def read_script_checksums(section: CommandSection, command: ParsedCommand) -> list[ScriptChecksums]:
    """Return the checksums in ``section``. A failed or incomplete read has no result."""
    checksums = parse_checksums(section.text) if section.command.endswith(_COMMAND) else None
    return [] if checksums is None else [ScriptChecksums(section.source(), command.pod, checksums)]


def find_checksum_lines(section: CommandSection) -> set[int]:
    """Return the numbers of the lines that sha256sum has printed. Its errors do not show a fault of the cluster."""
    lines = section.lines() if section.command.endswith(_COMMAND) else ()
    return {number for number, line in lines if "sha256sum: " in line or "/kube-ovn/" in line}


def apply_script_checksums(view: ClusterView, results: Sequence[ScriptChecksums]) -> ClusterView:
    """Return ``view`` with the scripts of the last result whose pod still exists, and with their release."""
    tags = {pod.name: pod.release for pod in view.pods_of(CENTRAL)}
    result = next((result for result in reversed(results) if result.pod in tags), None)
    if result is None:
        return view
    # A table does not show the images of its pods.
    tag = tags[result.pod] if any(tags.values()) else view.versions.kube_ovn
    versions = add_scripts(view.versions, recognize_scripts(result.checksums, tag))
    unknown = (view.unknown - {Fact.KUBE_OVN}) if versions.kube_ovn else view.unknown
    return replace(view, versions=versions, unknown=unknown)
