"""Pass the Helm values in a runbook's code blocks to its ``helm upgrade`` commands.

A runbook often shows the content of a values file, and leaves it to the operator to save or edit that file.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator, Sequence
from functools import reduce
from textwrap import dedent
from typing import Any

from harness.emulator.helm.charts import has_central_values
from harness.emulator.helm.errors import HelmError
from harness.emulator.helm.values import SHOWN_VALUES_VARIABLE
from harness.emulator.helm.values_file import merge_values, parse_values_file
from harness.runbooks.formats.source_file import SourceCommand, encode_placeholders


def attach_shown_values(commands: Sequence[SourceCommand], blocks: Sequence[tuple[int, str]]) -> None:
    """Export the shown values before each command that may run Helm. ``blocks`` holds (line, text) pairs.

    A command gets the values of all blocks above it. If there are none, it gets those of the first block below it.
    """
    upgrades = [command for command in commands if not command.aside and _may_upgrade(command.text)]
    shown = list(_parse_blocks(blocks)) if upgrades else []
    for command in upgrades if shown else ():
        above = [values for line, values in shown if line < command.line]
        values = shlex.quote(json.dumps(reduce(merge_values, above or [shown[0][1]])))
        # Nothing follows the command, which may end with a comment or a here-document. The next upgrade gets its own
        # values, and the reader ignores them unless the command has a values file.
        command.text = f"export {SHOWN_VALUES_VARIABLE}={values}; {command.text}"


def _may_upgrade(text: str) -> bool:
    return "upgrade" in text.partition("helm")[2]


def _parse_blocks(blocks: Sequence[tuple[int, str]]) -> Iterator[tuple[int, dict[str, Any]]]:
    for line, text in blocks:
        try:
            values = parse_values_file("a code block", dedent(text).encode(errors="replace"))
        except HelmError:
            continue
        if has_central_values(values) and encode_placeholders(text) == text:
            yield line, values
