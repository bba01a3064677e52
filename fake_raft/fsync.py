"""Simulate fsync. One sync runs at a time, and requests that arrive meanwhile are merged into the next one."""

from collections.abc import Callable

from fake_raft.clock import VirtualClock
from fake_raft.disk import Disk
from fake_raft.network import Choices

FSYNC_US = (1000, 1500, 2000, 3000, 5000)
"""The possible durations of a sync, in microseconds. A random choice selects one."""


class Syncer:
    """The sync queue of one process.

    A ticket is a number that identifies a sync request. The queue calls ``done(ticket)`` once everything written before
    ``request(ticket)`` is durable. If a full disk has rejected a record, no completion is reported while the disk stays
    full.
    """

    __slots__ = ("_busy", "_choice", "_choices", "_clock", "_disk", "_done", "_ticket")

    def __init__(
        self, clock: VirtualClock, choices: Choices, disk: Disk, done: Callable[[int], None], owner: str = ""
    ) -> None:
        self._clock = clock
        self._choices = choices
        self._disk = disk
        self._done = done
        self._busy = False
        self._ticket = 0
        self._choice = f"fsync: {owner}"

    def request(self, ticket: int) -> None:
        self._ticket = ticket
        if not self._busy:
            self._start()

    def stop(self) -> None:
        """Stop reporting completed syncs, because the process has died."""
        self._done = _ignore_completion

    def _start(self) -> None:
        self._busy = True
        delay = FSYNC_US[self._choices.choose(self._choice, len(FSYNC_US))] + self._disk.slow_us
        self._clock.call_at(self._clock.now + delay, self._on_sync_finished, (self._ticket, len(self._disk.records)))

    def _on_sync_finished(self, work: tuple[int, int]) -> None:
        ticket, records = work
        if self._done is _ignore_completion:
            return
        self._disk.sync(records)
        self._busy = False
        if self._disk.slow_us:
            self._disk.delayed += 1
        if self._disk.full and self._disk.has_gap:
            return
        if self._ticket > ticket:
            self._start()
        self._done(ticket)


def _ignore_completion(_ticket: int) -> None:
    pass
