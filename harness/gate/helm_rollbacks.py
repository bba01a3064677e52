"""Find the ``helm rollback`` commands of a procedure that changes the members.

Such a command is usually in an error handler or in a runbook's section on rollbacks, so no run reaches it. It restores
an earlier NODE_IPS but not the Raft members, so the procedure must not pass with it.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path

from harness.runbooks.formats.program_files import is_program
from harness.runbooks.formats.source_file import find_called_files
from harness.runbooks.lint import LintFinding
from harness.runbooks.lint.rules import NOT_REACHED, build_line_finding

_MAX_LINE_LENGTH = 2000
"""The number of characters of a line that are searched. The limit bounds the time that the pattern can take."""
_COMMAND_START = r"""(?:^[\s$>@-]*|[;&|({] ?|\b(?:then|else|do|sudo|command:|shell:) |\btrap ['"])"""
_ROLLBACK = re.compile(rf"{_COMMAND_START}(helm (?:-\S+ (?:[^-\s]\S* )?)*rollback [^;&|#]*(?:ovn|[$<{{])[^;&|#']*)")
"""A rollback of a release that has "ovn" in its name, or whose name is a variable or a placeholder."""
_FIX = (
    "remove helm rollback, which restores the old NODE_IPS but not the Raft members; "
    "undo the change with ovnswap plan instead"
)


def report_helm_rollbacks(path: Path, text: str) -> Iterator[LintFinding]:
    """Yield a finding for each rollback in the file ``path``, whose content is ``text``, or in a file that it calls."""
    called = find_called_files(path, text)[1] if path.is_file() and is_program(path.name) else {}
    for name, content in {"": text, **called}.items():
        file = os.path.normpath(path.parent / name if name else path)
        for number, line in enumerate(content.splitlines(), 1):
            words = " ".join(line[:_MAX_LINE_LENGTH].split())
            if not words.startswith(("#", "echo ", "printf ")) and (match := _ROLLBACK.search(words)):
                yield build_line_finding(NOT_REACHED, file, number, match[1].strip()[:160], _FIX)
