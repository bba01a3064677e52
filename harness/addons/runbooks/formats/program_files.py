"""Distinguish executable programs from runbooks whose commands an operator runs by hand."""

from __future__ import annotations

from pathlib import Path

from harness.addons.runbooks.formats.source_file import LONGEST, command_of


def is_program(name: str) -> bool:
    """Return whether the file ``name`` is an executable program, such as a script or a playbook."""
    return bool(_command(name))


def is_played(name: str) -> bool:
    """Return whether the built-in interpreter can run the file, which is true for runbooks and shell scripts."""
    return _command(name)[:1] in ([], ["bash"], ["sh"])


def _command(name: str) -> list[str]:
    if not Path(name).is_file():
        return []
    with Path(name).open("rb") as file:
        return command_of(Path(name), file.read(LONGEST).decode(errors="replace"))
