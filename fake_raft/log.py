"""The in-memory Raft log. Indexes follow OVSDB, where the first entry after the initial snapshot has index 2."""

from fake_raft.messages import Entry, Servers


class Log:
    """A snapshot (``data``) followed by the entries from index ``start`` up to, but not including, ``end``."""

    __slots__ = ("data", "end", "entries", "prev_eid", "prev_servers", "prev_term", "prev_timer", "start")

    def __init__(self) -> None:
        self.start = self.end = 1
        self.entries: list[Entry] = []
        self.prev_term = 0
        self.prev_servers: Servers = {}
        self.prev_timer: int | None = None
        self.prev_eid: str | None = None
        self.data: tuple[str, ...] = ()

    def reset(
        self,
        prev_index: int,
        prev_term: int,
        servers: Servers,
        data: tuple[str, ...],
        timer: int | None,
        eid: str | None,
    ) -> None:
        """Replace the log with a snapshot that covers all entries up to ``prev_index``."""
        self.start = self.end = prev_index + 1
        self.entries = []
        self.prev_term = prev_term
        self.prev_servers = servers
        self.prev_timer = timer
        self.prev_eid = eid
        self.data = data

    def entry(self, index: int) -> Entry:
        return self.entries[index - self.start]

    def term_at(self, index: int) -> int:
        """Return the term of the entry at ``index``, or the snapshot's term if the snapshot covers it."""
        if index < self.start:
            return self.prev_term
        return self.entries[index - self.start].term

    @property
    def last_term(self) -> int:
        return self.entries[-1].term if self.entries else self.prev_term

    def append(self, entry: Entry) -> int:
        """Append an entry and return its index."""
        self.entries.append(entry)
        self.end += 1
        return self.end - 1

    def truncate(self, index: int) -> bool:
        """Remove the entries from ``index`` onward, and return whether any of them was a configuration."""
        removed = self.entries[index - self.start :]
        del self.entries[index - self.start :]
        self.end = index
        return any(entry.servers is not None for entry in removed)

    def slice(self, start: int, stop: int) -> tuple[Entry, ...]:
        return tuple(self.entries[start - self.start : stop - self.start])

    def servers(self) -> Servers:
        """Return the latest configuration. A configuration takes effect when appended, even before it commits."""
        for entry in reversed(self.entries):
            if entry.servers is not None:
                return entry.servers
        return self.prev_servers

    def eid(self) -> str | None:
        """Return the ID of the last command in the log, committed or not."""
        for entry in reversed(self.entries):
            if entry.data is not None:
                return entry.eid
        return self.prev_eid

    def has_config_after(self, index: int) -> bool:
        """Return whether the log has a configuration entry after ``index``."""
        if self.end - 1 <= index:
            return False
        return any(entry.servers is not None for entry in self.entries[max(0, index + 1 - self.start) :])

    def timer_up_to(self, index: int) -> int | None:
        """Return the election timer that applies once ``index`` is committed, or None if none was set."""
        for entry in reversed(self.entries[: max(0, index + 1 - self.start)]):
            if entry.timer is not None:
                return entry.timer
        return self.prev_timer

    def compact(self, index: int, data: tuple[str, ...], timer: int) -> None:
        """Replace the entries up to and including ``index`` with a snapshot."""
        covered = self.entries[: index + 1 - self.start]
        for entry in covered:
            if entry.servers is not None:
                self.prev_servers = entry.servers
            if entry.data is not None:
                self.prev_eid = entry.eid
        if covered:
            self.prev_term = covered[-1].term
        self.entries = self.entries[index + 1 - self.start :]
        self.start = index + 1
        self.data, self.prev_timer = data, timer
