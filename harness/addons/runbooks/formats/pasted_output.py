"""Recognises output of programs that was pasted below a command or in a block of its own."""

from __future__ import annotations

import re

_CHANGED = (
    r"(?:un)?labeled|not labeled|scaled|paused|resumed|patched|deleted|evicted|cordoned|uncordoned|drained|restarted|"
    r"created|configured|unchanged|annotated|edited|condition met"
)
_LINE = re.compile(
    "|".join(
        (
            r"[0-9a-f]{4}$",
            r"(?:Name|Cluster ID|Server ID|Address|Status|Role|Term|Leader|Vote|Election timer|Log|Remotes[^:]*): ?.*",
            r"(?:Last Election|Entries not yet|Connections:|Disconnections:|Servers:|status: ).*",
            r"(?:Adding|Removing) server.*",
            r"[0-9a-f]{4} \([0-9a-f]{4} at .*",
            r"(?:started removal|sent removal request to leader|failed to send removal request)$",
            r"unknown (?:server|cluster)$",
            r"\S+ +\d+/\d+ +[A-Z]\w+(?::\S+)? +\d+.*",  # a pod
            r"\S+ +(?:Not)?Ready\S* +\S+ +\d+\w+ +v\d.*",  # a node
            rf"(?:pod |node |release )?\S+ (?:already )?(?:{_CHANGED})(?: \(.*\))?$",
            r"\S+ +[0-9a-f.:\[\],]+:\d+(?: \+ \d+ more\.\.\.)? +[\ddhms]+$",  # endpoints
            r"(?:- )?(?!(?:[\w.]+\.)?(?:command|shell|cmd|script|run|exec):)[\w./-]+:(?: [\w.,:-]+)?$",  # YAML
            r"\S+ env updated$",
            r"evicting pod \S+$",
            r"Waiting for (?:deployment|daemon set|pods?) .*",
            r"(?:deployment|daemon set) \S+ successfully rolled out$",
            r"(?:Defaulted container|Warning:|WARNING:|error:|Error from server|Error:|ovs-appctl:|ovn-appctl:) ?.*",
            r"Release \"\S+\" has been .*",
            r"\* \S.*",  # the start script of OVN
            r"[\w.-]+: (?:[\w.-]+ )*(?:error|warning|failed)\b.*",
            r"\[?\d{4}-\d\d-\d\d[T ]\d\d:.*",
            r"cookie=0x.*|[|`](?:--| {3}).*",
            r"\[?[\w.-]+@[^#$]{1,80}[#$]$",  # a prompt at which nothing is typed
            r"\.\.\.$|\[\.\.\.\]$|…$",
        )
    )
)
_HEADER = re.compile(r"[A-Z][A-Z()_-]+(?:\s+[A-Z(][A-Z()_-]*)+")
"""The first line of a table, as kubectl prints it."""


class Output:
    """Tells output from other lines, one line after the other. After a table's header all lines are its rows."""

    def __init__(self) -> None:
        self._table = False

    def has(self, line: str) -> bool:
        """Whether ``line``, which does not begin with a command, was printed by one."""
        stripped = line.strip()
        if not stripped:
            self._table = False
            return False
        self._table = self._table or _HEADER.fullmatch(stripped) is not None
        return self._table or _LINE.match(stripped) is not None

    def end(self) -> None:
        """A command or a block's end."""
        self._table = False
