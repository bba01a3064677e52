"""Merge the values of a Helm command in Helm's order of precedence."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from harness.emulator.helm.assignments import JSON_DECODER, apply_assignments
from harness.emulator.helm.command import HelmCommand
from harness.emulator.helm.errors import RejectedByHelm, UnsupportedHelmInput
from harness.emulator.helm.options import SET_OPTIONS
from harness.emulator.helm.values_file import merge_values, parse_values_file

SHOWN_VALUES_VARIABLE = "OVNSWAP_SHOWN_VALUES"
"""The shell variable that passes the values in a runbook's YAML blocks to its Helm command, as JSON."""

FileReader = Callable[[str], bytes | None]
"""Returns the content of a file, or None if it is not available. The name ``-`` stands for standard input."""


def read_values(command: HelmCommand, read_file: FileReader, shown_values: str = "") -> dict[str, Any]:
    """Return the values that ``command`` passes to the chart. Raise :class:`HelmError` if they cannot be read.

    A null remains in the result as None, because it deletes the chart's default. ``shown_values`` holds the values that
    a runbook shows. They override the files, and stand in for the command's only file if that is not available. They
    do not apply to a command without a file that the operator could edit.
    """
    if not has_editable_file(command):
        shown_values = ""

    def require(name: str) -> bytes:
        content = read_file(name)
        if content is None:
            fix = "put it next to the script or runbook, and pass its relative path"
            raise UnsupportedHelmInput(f"cannot read the Helm values in '{name}'", "file not found in the lab", fix)
        return content

    values: dict[str, Any] = {}
    names = command.list_values_files()
    for name in names:
        content = (read_file(name) or b"") if shown_values and len(names) == 1 else require(name)
        values = merge_values(values, parse_values_file(name, content))
    if shown_values:
        values = merge_values(values, _parse_json_object(shown_values))
    for option in SET_OPTIONS:
        for text in command.get_all(option):
            if option == "set-json" and text.lstrip().startswith("{"):  # Only Helm 4 accepts this form.
                values = merge_values(values, _parse_json_object(text))
            else:
                apply_assignments(values, option, text, lambda name: require(name).decode(errors="replace"))
    return values


def has_editable_file(command: HelmCommand) -> bool:
    """Return whether ``command`` reads values from a file, other than standard input or a pipe."""
    names = command.list_values_files()
    return any(name != "-" and not name.startswith("/dev/") for name in names) if names else command.has_chart_path


def list_overridden_files(command: HelmCommand, read_file: FileReader, shown_values: str) -> list[str]:
    """Return the available values files in which ``shown_values`` replaces a different value."""
    if not shown_values or not has_editable_file(command):
        return []
    shown, overridden = _parse_json_object(shown_values), []
    for name in command.list_values_files() or [f"{command.chart}/values.yaml"]:
        if _has_conflict(parse_values_file(name, read_file(name) or b""), shown):
            overridden.append(name)
    return overridden


def _has_conflict(first: object, second: object) -> bool:
    if isinstance(first, dict) and isinstance(second, dict):
        return any(_has_conflict(first[key], second[key]) for key in first.keys() & second.keys())
    return first != second


def _parse_json_object(text: str) -> dict[str, Any]:
    try:
        return dict(JSON_DECODER.decode(text))
    except (ValueError, TypeError, RecursionError) as error:
        raise RejectedByHelm("failed parsing --set-json data", f"invalid JSON: {error}", "correct the option") from None
