"""What a script has called, and which of its requests change the cluster."""

from __future__ import annotations

import re
import shlex
from collections import Counter
from collections.abc import Callable, Sequence

from harness.addons.lab.clock import Times
from harness.addons.lab.kube.requests import Asked
from harness.addons.lab.nodes.containers import SHELLS_OF_NODES, Called
from harness.addons.lab.protocols import LabCluster

_LOOKS = re.compile(
    r"^exec in \S+ (?!.*cluster/(kick|leave|change))"
    r"(.*cluster/(status|cid|sid)|.*get-db-storage-status|(ls|cat|test|\[|ovsdb-server) )",
    re.DOTALL,
)


class Changes:
    """``call``: what a script has called last, and the lines from which; ``calls``: all that it has called."""

    def __init__(self, cluster: LabCluster, times: Times) -> None:
        self.cluster, self.times = cluster, times
        self.asked: list[Asked] = []
        self.call: Called = "", (), ()
        self.calls: dict[Called, None] = {}
        self.before_change: Callable[[Asked], None] = lambda _asked: None
        self.after_change: Callable[[Asked], None] = lambda _asked: None
        self._called, self._number = Counter[str](), 0

    def remember(self, typed: Sequence[str], told: Sequence[str]) -> None:
        """``told``: numbers of lines, then the names of their files."""
        text = shlex.join(typed)
        if SHELLS_OF_NODES in typed:  # by the program ssh
            node, *words = [one for one in typed[typed.index(SHELLS_OF_NODES) + 1 :] if one not in ("-i", "--")] or [""]
            text = " ".join(
                words if words[:1] == ["helm"] else ["ssh", node, *words[2 * (words[:2] == ["sh", "-c"]) :]]
            )
        lines = tuple(int(one) for one in told if one.isdecimal())
        self.call = (text, lines, tuple(told[len(lines) :])) if told else (text, *self.call[1:])
        self.calls[self.call] = None
        self.times.repeated = self._called[text]
        self._called[text] += 1

    def note(self, what: str, by: str) -> Asked:
        """Remember what is asked, and call ``before_change`` if it is a change: faults may be injected there."""
        changes = _LOOKS.search(what) is None
        self._number += changes
        self.asked.append(asked := Asked(self.cluster.now(), what, by, self._number * changes, *self.call))
        if changes:
            self.before_change(asked)
        return asked
