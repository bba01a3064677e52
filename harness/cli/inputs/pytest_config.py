"""Find the pytest configuration that already applies to a directory."""

from __future__ import annotations

import re
from pathlib import Path

_SECTIONS = {
    "pytest.toml": None,
    ".pytest.toml": None,
    "pytest.ini": None,
    ".pytest.ini": None,
    "pyproject.toml": r"\[\s*tool\.pytest\b|(tool\.)?pytest\.\w",
    "tox.ini": r"\[pytest\]",
    "setup.cfg": r"\[tool:pytest\]",
}
"""pytest's configuration files in order of precedence. A shared file counts only if a line matches the pattern."""


def find_pytest_config(directory: Path) -> Path | None:
    """Return the file that configures pytest in ``directory``, or None.

    Like pytest, this also searches the parent directories. A new pytest.ini would disable the settings in that file.
    """
    resolved = directory.resolve()
    for parent in (directory, *resolved.parents):
        for name, section in _SECTIONS.items():
            try:
                text = (parent / name).read_text(encoding="utf-8", errors="replace")
            except OSError:
                continue
            if section is None or re.search(rf"(?m)^\s*({section})", text):
                return parent / name
    return None
