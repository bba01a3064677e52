"""Model how a server behaves when its disk is full.

The behavior was measured on OVS 3.1.0 by limiting file size with RLIMIT_FSIZE, which fails write(2) as ENOSPC does:

- A leader that cannot write a local client's command reports ``failed`` and does nothing more until it is killed.
  It still reports itself as leader, and the other servers elect a new one after their timeout.
- A server that cannot write its term or vote drops the database and reports ``unknown cluster``. So does a leader
  that cannot write any other entry.
- A follower keeps new entries in memory, serves them and reports itself as a healthy member. It stops replying
  ("deferred append_reply message completed but not ready to send"), so it does not count towards commits. Once space
  is available it replies normally again, but its file has a gap. The next start refuses that file ("skips past
  expected index").
"""

from enum import Enum

from fake_raft.disk import Disk, EntryRecord, Record, TermRecord
from fake_raft.state import LEADER, State


class FailedWriteEffect(Enum):
    """The consequence of a failed write: the database is dropped, the file has a gap, or nothing happens."""

    FATAL = "fatal"
    HOLE = "hole"
    NOTHING = "nothing"


def failed_write_effect(record: Record, s: State) -> FailedWriteEffect:
    """Return the consequence of failing to write ``record`` for a server in state ``s``."""
    if isinstance(record, TermRecord):
        return FailedWriteEffect.FATAL
    if isinstance(record, EntryRecord):
        return FailedWriteEffect.FATAL if s.role is LEADER else FailedWriteEffect.HOLE
    return FailedWriteEffect.NOTHING


def apply_failed_write(disk: Disk, record: Record, s: State) -> bool:
    """Apply the effects of a full ``disk`` rejecting ``record``, and return whether the server drops its database."""
    disk.unwritten += 1
    effect = failed_write_effect(record, s)
    if effect is FailedWriteEffect.HOLE:
        disk.has_gap = True
    elif effect is FailedWriteEffect.FATAL:
        s.died = True
        s.out.clear()
    return effect is FailedWriteEffect.FATAL
