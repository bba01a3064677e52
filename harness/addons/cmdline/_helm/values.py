"""Merge the values of a Helm command in Helm's order of precedence."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from harness.addons.cmdline._helm.assignments import JSON_DECODER, apply_assignments
from harness.addons.cmdline._helm.command import SET_OPTIONS, HelmCommand
from harness.addons.cmdline._helm.errors import RejectedByHelm, UnsupportedHelmInput
from harness.addons.cmdline._helm.values_file import merge_values, parse_values_file

SHOWN_VALUES_VARIABLE = "OVNSWAP_SHOWN_VALUES"
"""The shell variable that passes the values in a runbook's YAML blocks to its Helm command, as JSON."""

FileReader = Callable[[str], bytes | None]
"""Returns the content of a file, or None if it is not available. The name ``-`` stands for standard input."""


def read_values(command: HelmCommand, read_file: FileReader, shown_values: str = "") -> dict[str, Any]:
    """Return the values that ``command`` passes to the chart. Raise :class:`HelmError` if they cannot be read.

    A null remains in the result as None, because it deletes the chart's default. ``shown_values`` holds the values that
    a runbook shows. They override the files, and stand in for the command's only file if that is not available.
    """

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


def _parse_json_object(text: str) -> dict[str, Any]:
    try:
        return dict(JSON_DECODER.decode(text))
    except (ValueError, TypeError, RecursionError) as error:
        raise RejectedByHelm("failed parsing --set-json data", f"invalid JSON: {error}", "correct the option") from None
