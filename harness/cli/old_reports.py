"""Delete the reports of an earlier command, so that CI cannot publish an old verdict after an error.

The ``--report`` directory may also hold the user's files, and names such as ``junit.xml`` are common. A file is
therefore deleted only if it starts like the report of that name.
"""

import re
from collections.abc import Sequence
from pathlib import Path

from harness.errors import BadInput
lazy from harness.cli.protected_files import check_not_protected

_PAGE = r'<!doctype html>\n<html lang="en">\n<head>\n(?:<meta .*\n)*<title>[^<]*: '
_SIGNATURES = {
    "gate.txt": r"verdict: |not evaluated: |mutants: |(?:passed|failed|inconclusive|interrupted): ",
    "gate.json": r'\{\s*"apiVersion": "ovnswap/',
    "junit.xml": r'<\?xml .*\n<testsuites name="ovnswap gate"',
    "summary.md": r"## ovnswap gate\n|### .*\n\novnswap gate",
    "gate.html": _PAGE + "gate: ",
    "report.txt": r"(?s:.*)^rehearsed: .* \(plan \w+\)$",
    "report.html": _PAGE + "Rehearsal: ",
    "replays.json": r'\{"format": \d+, "runs": \[\{"id": ',
}
"""The pattern for the start of each report. A receipt has none, because it stays valid for its own plan."""
_MAX_READ_BYTES = 1 << 20


def delete_old_reports(directory: Path | None, file_names: Sequence[str]) -> None:
    """Delete the reports ``file_names`` that ovnswap has written to ``directory``. Call this before reading any input.

    Raise :class:`BadInput` if a report is an input of the command, or cannot be deleted.
    """
    if directory is None:
        return
    paths = [directory / name for name in file_names]
    for path in paths:
        check_not_protected(path)
    for path in filter(_is_report, paths):
        try:
            path.unlink(missing_ok=True)
        except OSError as error:
            seen = f"cannot delete the old report {path}: {error.strerror}"
            raise BadInput(seen, todo="choose another directory") from None


def _is_report(path: Path) -> bool:
    if path.is_symlink() or not path.is_file():
        return False
    try:
        with path.open("rb") as file:
            beginning = file.read(_MAX_READ_BYTES)
    except OSError:
        return False
    return re.match(_SIGNATURES[path.name].encode(), beginning, re.MULTILINE) is not None
