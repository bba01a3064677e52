"""Record the commands that a script runs and the requests that change the cluster."""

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
    """A log of a script's commands and requests, with hooks that run before and after each change.

    ``call`` is the most recent command and its source location. ``calls`` holds all distinct calls, in order.
    """

    def __init__(self, cluster: LabCluster, times: Times) -> None:
        self.cluster, self.times = cluster, times
        self.asked: list[Asked] = []
        self.call: Called = "", (), ()
        self.calls: dict[Called, None] = {}
        self.before_change: Callable[[Asked], None] = lambda _asked: None
        self.after_change: Callable[[Asked], None] = lambda _asked: None
        self._called, self._number = Counter[str](), 0

    def remember(self, typed: Sequence[str], told: Sequence[str]) -> None:
        """Record a command and count how often it has run.

        ``told`` is the call stack: the line numbers, followed by their file names. If it is empty, reuse the previous
        location.
        """
        text = shlex.join(typed)
        if SHELLS_OF_NODES in typed:  # The lab's ssh program sent this command.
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
        """Record a request. If it is a change, call ``before_change``, which may inject a fault."""
        changes = _LOOKS.search(what) is None
        self._number += changes
        self.asked.append(asked := Asked(self.cluster.now(), what, by, self._number * changes, *self.call))
        if changes:
            self.before_change(asked)
        return asked
