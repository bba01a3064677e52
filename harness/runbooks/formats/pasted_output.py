"""Recognize program output that was pasted below a command or in a separate code block."""

from __future__ import annotations

import re

_KUBECTL_RESULT_WORDS = (
    r"(?:un)?labeled|not labeled|scaled|paused|resumed|patched|deleted|evicted|cordoned|uncordoned|drained|restarted|"
    r"created|configured|unchanged|annotated|edited|condition met"
)
_OUTPUT_LINE_PATTERN = re.compile(
    "|".join(
        (
            r"[0-9a-f]{4}$",
            r"(?:Name|Cluster ID|Server ID|Address|Status|Role|Term|Leader|Vote|Election timer|Log|Remotes[^:]*): ?.*",
            r"(?:Last Election|Entries not yet|Connections:|Disconnections:|Servers:|status: ).*",
            r"(?:Adding|Removing) server.*",
            r"[0-9a-f]{4} \([0-9a-f]{4} at .*",
            r"(?:started removal|sent removal request to leader|failed to send removal request)$",
            r"unknown (?:server|cluster)$",
            r"\S+ +\d+/\d+ +[A-Z]\w+(?::\S+)? +\d+.*",  # A pod row.
            r"\S+ +(?:Not)?Ready\S* +\S+ +\d+\w+ +v\d.*",  # A node row.
            rf"(?:pod |node |release )?\S+ (?:already )?(?:{_KUBECTL_RESULT_WORDS})(?: \(.*\))?$",
            r"\S+ +[0-9a-f.:\[\],]+:\d+(?: \+ \d+ more\.\.\.)? +[\ddhms]+$",  # An Endpoints row.
            r"(?:- )?(?!(?:[\w.]+\.)?(?:command|shell|cmd|script|run|exec):)[\w./-]+:(?: [\w.,:-]+)?$",  # YAML
            r"\S+ env updated$",
            r"evicting pod \S+$",
            r"Waiting for (?:deployment|daemon set|pods?) .*",
            r"(?:deployment|daemon set) \S+ successfully rolled out$",
            r"(?:Defaulted container|Warning:|WARNING:|error:|Error from server|Error:|ovs-appctl:|ovn-appctl:) ?.*",
            r"Release \"\S+\" has been .*",
            r"\* \S.*",  # Output of the OVN start script.
            r"[\w.-]+: (?:[\w.-]+ )*(?:error|warning|failed)\b.*",
            r"\[?\d{4}-\d\d-\d\d[T ]\d\d:.*",
            r"cookie=0x.*|[|`](?:--| {3}).*",
            r"\[?[\w.-]+@[^#$]{1,80}[#$]$",  # A prompt without a command.
            r"\.\.\.$|\[\.\.\.\]$|…$",
        )
    )
)
_TABLE_HEADER_PATTERN = re.compile(r"[A-Z][A-Z()_-]+(?:\s+[A-Z(][A-Z()_-]*)+")
"""The header row of a kubectl table."""


class OutputDetector:
    """Classifies consecutive lines as output or not. After a table header, every line up to a blank one is output."""

    def __init__(self) -> None:
        self._table = False

    def is_output(self, line: str) -> bool:
        """Return whether ``line`` is program output. The line must not start with a command."""
        stripped = line.strip()
        if not stripped:
            self._table = False
            return False
        self._table = self._table or _TABLE_HEADER_PATTERN.fullmatch(stripped) is not None
        return self._table or _OUTPUT_LINE_PATTERN.match(stripped) is not None

    def end_table(self) -> None:
        """End the current table, at a new command or a code block boundary."""
        self._table = False
