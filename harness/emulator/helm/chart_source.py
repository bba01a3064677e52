"""Identify the chart that an upgrade names, and read the files of a local chart."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Any

from harness.emulator.helm.chart_keys import CHART_V1, CHART_V2, ChartKeys
from harness.emulator.helm.command import HelmCommand
from harness.emulator.helm.errors import UnsupportedHelmInput
from harness.emulator.helm.values import FileReader
from harness.emulator.helm.values_file import parse_values_file
from harness.shell.cmdline.version_changes import find_release

CHART_FILES = ("Chart.yaml", "values.yaml")
_KEYS_BY_NAME = {"kube-ovn": CHART_V1, "kube-ovn-v2": CHART_V2}
_CHART_NAME = re.compile(r"(?:^|/)(?P<name>kube-ovn(?:-v2)?)(?:-v?\d[^/]*|[:@][^/]*|\.tgz)?/*$")


@dataclass(frozen=True, slots=True)
class ChartSource:
    """One of Kube-OVN's charts.

    Attributes:
        release: The Kube-OVN release in the chart's file name or Chart.yaml, or "".
        is_local: Whether the chart is a directory or an archive, so that ``--version`` does not select it.
        values: The content of a local chart's values.yaml, or None if it was not read.
    """

    keys: ChartKeys
    release: str = ""
    is_local: bool = False
    values: dict[str, Any] | None = field(default=None, repr=False)


def read_chart(command: HelmCommand, read_file: FileReader) -> ChartSource:
    """Return the chart of ``command``. Raise :class:`UnsupportedHelmInput` unless it is one of Kube-OVN's."""
    # Helm prefers a directory to a repository of the same name.
    metadata, values = (_read_optional(f"{command.chart}/{name}", read_file) for name in CHART_FILES)
    if metadata is not None:
        name, release = str(metadata.get("name")), find_release(str(metadata.get("version")))
        if name not in _KEYS_BY_NAME:
            raise _build_error(command, f"its Chart.yaml has the name {name}")
        return ChartSource(_KEYS_BY_NAME[name], release, is_local=True, values=values or {})
    if (match := _CHART_NAME.search(command.chart)) is None:
        raise _build_error(command, "it has another name, and no Chart.yaml was found next to the script or runbook")
    is_local = command.has_chart_path or command.chart.endswith(".tgz")
    return ChartSource(_KEYS_BY_NAME[match["name"]], find_release(command.chart), is_local, values)


def _read_optional(name: str, read_file: FileReader) -> dict[str, Any] | None:
    content = read_file(name)
    return None if content is None else parse_values_file(name, content)


def _build_error(command: HelmCommand, cause: str) -> UnsupportedHelmInput:
    fix = "if it is a copy, keep its Chart.yaml in the repository; otherwise, move this command to another file"
    return UnsupportedHelmInput(f"the chart {command.chart} is not Kube-OVN's, so it is not simulated", cause, fix)
