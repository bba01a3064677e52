"""Distinguish executable programs and saved plans from runbooks whose commands an operator runs by hand."""

from __future__ import annotations

import re
from pathlib import Path

from harness.errors import BadInput
from harness.runbooks.formats.source_file import MAX_RUNBOOK_BYTES, interpreter_command
from harness.util.terminal_text import decode_lenient


def is_program(name: str) -> bool:
    """Return whether the file ``name`` is an executable program, such as a script or a playbook."""
    return bool(_interpreter_for(name))


def can_interpret(name: str) -> bool:
    """Return whether the built-in interpreter can run the file, which is true for runbooks and shell scripts."""
    return _interpreter_for(name)[:1] in ([], ["bash"], ["sh"])


def _interpreter_for(name: str) -> list[str]:
    if not Path(name).is_file():
        return []
    with Path(name).open("rb") as file:
        return interpreter_command(Path(name), file.read(MAX_RUNBOOK_BYTES).decode(errors="replace"))


def read_file_start(name: str, alternative: str = "") -> bytes:
    """Return the content of the file ``name``, truncated to one byte more than ``MAX_RUNBOOK_BYTES``.

    Raise :class:`BadInput` if the file is unreadable. The text ``alternative`` is appended to the suggested fix.
    """
    try:
        with Path(name).open("rb") as file:
            content = file.read(MAX_RUNBOOK_BYTES + 1)
    except OSError as error:
        raise BadInput(f"{name}: {error.strerror or error}", todo=f"pass a readable file{alternative}") from None
    return content


def is_saved_plan(content: bytes) -> bool:
    """Return whether a file claims to be a plan in JSON or YAML. The plan may still be invalid."""
    text = decode_lenient(content).lstrip()
    if text.startswith("{"):
        return bool(re.search(r'"kind"\s*:\s*"Plan"', text))
    is_mapping = re.match(r"(?:(?:[#%].*|---)?\r?\n)*\w+:", text) is not None
    return is_mapping and all(
        re.search(rf"(?m)^{key}", text) for key in (r"apiVersion: *\W?ovnswap/", r"kind: *\W?Plan\b")
    )
