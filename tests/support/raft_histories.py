"""Builds Raft event histories by hand. A test starts with a valid history and adds events that violate a property."""

from collections.abc import Mapping

from harness.cluster import Database
from harness.cluster.raft_events import (
    EntriesCommitted,
    EntryAppended,
    EventSource,
    FileContents,
    FileOpened,
    LeaderRecorded,
    RaftEvent,
    RaftEventData,
    TermRecorded,
)
from harness.invariants import CATALOGUE, Monitor, RunContext

CID = "c1c1c1c1-0000-4000-8000-000000000000"
A, B, C, D, E = (f"{letter * 4}aaaa-0000-4000-8000-000000000000" for letter in "abcde")
NODES = dict(zip((A, B, C, D, E), ("one", "two", "three", "four", "five"), strict=True))


def address(sid: str) -> str:
    return f"tcp:[10.0.0.{list(NODES).index(sid) + 1}]:6643"


def servers(*sids: str) -> dict[str, str]:
    return {sid: address(sid) for sid in sids}


def contents(
    *entries: EntryAppended,
    cid: str | None = CID,
    members: Mapping[str, str] | None = None,
    base: int = 1,
    base_term: int = 0,
    term: int = 1,
    commit: int | None = None,
    led: tuple[tuple[int, str], ...] = (),
) -> FileContents:
    members = servers(A, B, C) if members is None else members
    return FileContents(cid, base, base_term, members, entries, term, None, base if commit is None else commit, led)


class Files:
    """The event history of nb servers A, B and C. Initially, A leads term 1 and all have committed index 2."""

    def __init__(self, world: RunContext | None = None, *, ordered: bool = True) -> None:
        self.monitor = Monitor(CATALOGUE, world)
        self.monitor.context.ordered = ordered
        self.at = 0.0
        first = EntryAppended(2, 1, None)
        for sid in (A, B, C):
            self.open(sid, contents(first, commit=2, led=((1, A),)))
        assert self.monitor.violations == []

    def open(
        self, sid: str, whole: FileContents | None = None, *, joining: bool = False, remotes: tuple[str, ...] = ()
    ) -> Files:
        return self.write(sid, FileOpened(address(sid), joining, remotes, whole if whole is not None else contents()))

    def write(self, sid: str, *facts: RaftEventData) -> Files:
        """Record events of the server ``sid``, one second apart."""
        for fact in facts:
            self.at += 1.0
            self.monitor.record_raft_events([RaftEvent(self.at, EventSource(Database.NB, NODES[sid], sid), fact)])
        return self

    def elect(self, sid: str, term: int, *voters: str) -> Files:
        """Record votes for ``sid`` from itself and ``voters``, and make it the leader of ``term``."""
        for voter in (sid, *voters):
            self.write(voter, TermRecorded(term, sid))
        return self.write(sid, LeaderRecorded(term, sid))

    def commit(self, leader: str, index: int, term: int, *others: str, data: str | None = None) -> Files:
        """Append an entry on the leader and ``others``, then mark it as committed on each of them."""
        for sid in (leader, *others):
            self.write(sid, EntryAppended(index, term, data))
        for sid in (leader, *others):
            self.write(sid, EntriesCommitted(index))
        return self

    @property
    def broken(self) -> list[str]:
        """The IDs of the violated invariants, in order of first violation."""
        return list(dict.fromkeys(violation.invariant for violation in self.monitor.violations))

    @property
    def messages(self) -> list[str]:
        return [str(violation) for violation in self.monitor.violations]
