"""Shows the events of a run on real servers while they happen, because such a run takes minutes."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from harness.cluster.recording import Kind
from harness.commands.output import latest, say
from harness.runner.recorder import Recorder
from harness.util.shell import clean


class LiveEvents(Recorder):
    """Prints each recorded event as a line with its time. ``stays``: whether the lines stay where the result follows:
    on a terminal that can't redraw, or in a file that takes stdout and stderr."""

    def __init__(self, show: Callable[[str], None], *, stays: bool = False) -> None:
        super().__init__()
        self._show = show
        self.stays = stays

    def happened(self, at: float, kind: Kind, words: str) -> None:
        super().happened(at, kind, words)
        self._show(f"{at:7.1f} s  {clean(words)}")


@contextmanager
def aloud(backend: str) -> Iterator[LiveEvents | None]:
    """A recorder that shows events during a run: a terminal has one line with the latest, other outputs a line for
    each. None for the simulator, whose runs take a moment."""
    if backend == "sim":
        yield None
        return
    with latest("the servers are started") as show:
        try:
            stays = show is None and os.path.sameopenfile(1, 2)
        except OSError:  # stdout or stderr is closed
            stays = False
        yield LiveEvents(show or say, stays=stays)
