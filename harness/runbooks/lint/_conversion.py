"""Find the commands that make a recovery depend on ``ovsdb-tool cluster-to-standalone``, which can lose rows."""

from __future__ import annotations

import re

from harness.runbooks.lint.base import RECOVERY, LintContext, LintProblems
from harness.runbooks.reader import Runbook

_CONVERSION = re.compile(r"(?<![\w-])cluster-to-standalone(?:\s+[^\s;&|]+\s+(?P<source>[^\s;&|]+))?")
_FILTERED_COPY = re.compile(r"\.log[\\\"')]*$")
"""The name of the copy that ovnswap converts. It has no overwritten entries, so its conversion is safe."""
_EXPORTED_SOURCE = re.compile(r"\.db|\$")
"""A file name or a variable. An exported script can also mention the tool in a message, followed by plain words."""
_PLUGIN_BACKUP = re.compile(r"\bko [ns]b backup\b")
_PLUGIN_RESTORE = re.compile(r"\bko nb restore\b")
_PLUGIN_BACKUP_FILE = re.compile(r"ovn[ns]b_db\.(?!db\.)\S+\.backup\b")
"""The name of a backup from Kube-OVN's plugin. The names of ovnswap's backups contain ``.db.``."""
_RESTORE = re.compile(r"\b(?:ovsdb-client|ovnswap)\b.* restore\b")


def check_standalone_conversion(context: LintContext) -> LintProblems:
    """Report each command that runs the tool on a member's file, directly or through Kube-OVN's plugin.

    A backup by the plugin is reported only if the runbook restores a backup, or is an exported plan. The backup of a
    plan exists only for a recovery.
    """
    book = context.book
    commands, is_export = _list_commands(book), bool(book.exported_commands)
    is_restore = book.verb == RECOVERY or any(_RESTORE.search(text) for _, text in commands)
    for line, text in commands:
        if _converts_member_file(text, is_export=is_export):
            yield line, "cluster-to-standalone converts a member's file, and the result may lack rows"
        elif _PLUGIN_RESTORE.search(text):
            yield line, "kubectl ko nb restore converts the nb file with cluster-to-standalone"
        elif (is_restore or is_export) and (backup := _PLUGIN_BACKUP.search(text)):
            yield line, f"kubectl {backup[0]} creates the backup with cluster-to-standalone"
        elif is_restore and (file := _PLUGIN_BACKUP_FILE.search(text)):
            yield line, f"{file[0]} is named like a backup that Kube-OVN's plugin creates with cluster-to-standalone"


def _list_commands(book: Runbook) -> list[tuple[int, str]]:
    if book.exported_commands:
        return list(book.exported_commands)
    return [
        *((written.line, written.text) for written in book.steps),
        *((command.line, command.text) for command in book.untried),
        *((command.line, command.text) for command in book.unclear),
    ]


def _converts_member_file(text: str, *, is_export: bool) -> bool:
    sources = (match["source"] or "" for match in _CONVERSION.finditer(text))
    return any(
        not _FILTERED_COPY.search(source) and (not is_export or _EXPORTED_SOURCE.search(source)) for source in sources
    )
