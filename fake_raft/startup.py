"""Load and validate a database file at server startup (ovsdb/raft.c)."""

from fake_raft.disk import CommitRecord, Disk, EntryRecord, LeaderRecord, NoteRecord, Record, TermRecord
from fake_raft.profile import Profile
from fake_raft.state import DEFAULT_ELECTION_TIMER_MS, State


class StartRefused(Exception):
    """ovsdb-server cannot open its file. The message matches the server's output, without the log prefixes."""


def open_file(disk: Disk, profile: Profile) -> State:
    """Return the state of a server that has just loaded ``disk``.

    A joining server reads only the header. It forgets any earlier votes, and its next write overwrites their records.
    Raise :class:`StartRefused` if the server has left, is missing from the configuration, or has inconsistent records,
    such as a truncation below the commit index.
    """
    header = disk.header
    s = State(profile, header)
    if header.joining:
        disk.records.clear()
        disk.synced = 0
        return s
    s.log.reset(header.prev_index, header.prev_term, dict(header.servers), header.data, header.timer, header.eid)
    s.commit = header.prev_index
    s.applied = header.prev_index - 1
    for number, record in enumerate(disk.records, start=1):
        try:
            replay(s, number, record)
        except StartRefused as error:
            raise StartRefused(f"error reading record {number} from {header.name} log: {error}") from None
    s.synced_term, s.synced_vote, s.log_synced = s.term, s.vote, s.log.end - 1
    s.timer = s.log.timer_up_to(s.commit) or DEFAULT_ELECTION_TIMER_MS
    servers = s.log.servers()
    if s.sid not in servers:
        raise StartRefused("server does not belong to cluster")
    s.apply_configuration(servers)
    return s


def check_file(disk: Disk, profile: Profile) -> str:
    """Return the reason why a server would refuse the file, or an empty string. The file is not modified."""
    try:
        open_file(disk.clone(), profile)
    except StartRefused as error:
        return str(error)
    return ""


def replay(s: State, number: int, record: Record) -> None:
    """Apply one record of the file to the state."""
    if type(record) is EntryRecord:
        replay_term(s, record.entry.term)
        replay_entry(s, number, record)
    elif type(record) is CommitRecord:
        replay_commit(s, number, record.position)
    elif type(record) is TermRecord:
        replay_term(s, record.term)
        replay_vote(s, number, record)
    elif type(record) is LeaderRecord:
        replay_term(s, record.term)
    elif type(record) is NoteRecord and record.note == "left":
        raise StartRefused(
            f"record {number} indicates server has left the cluster; it cannot be added back "
            '(use "ovsdb-tool join-cluster" to add a new server)'
        )


def replay_term(s: State, term: int) -> None:
    if term > s.term:
        s.term, s.vote = term, None


def replay_vote(s: State, number: int, record: TermRecord) -> None:
    """Apply the record's vote, if any. It must be for the current term and must not contradict an earlier vote."""
    if record.vote is None:
        return
    if record.term < s.term:
        raise StartRefused(f"record {number} votes for term {record.term} but current term is {s.term}")
    if s.vote not in (None, record.vote):
        raise StartRefused(
            f"record {number} votes for {s.vote[:4]} in term {record.term} "
            f"but a previous record for the same term voted for {record.vote[:4]}"
        )
    s.vote = record.vote


def replay_entry(s: State, number: int, record: EntryRecord) -> None:
    """Append the record's entry to the log. If the log already has that index, truncate the log there first.

    Like OVS, reject a truncation below the commit index, but allow one at the commit index itself.
    """
    position, entry, log = record.position, record.entry, s.log
    if position < s.commit:
        raise StartRefused(
            f"record {number} attempts to truncate log from {log.end} to {position} "
            f"entries, but commit index is already {s.commit}"
        )
    if position > log.end:
        raise StartRefused(f"record {number} with index {position} skips past expected index {log.end}")
    if position < log.end:
        log.truncate(position)
    if entry.term < log.last_term:
        raise StartRefused(
            f"record {number} with index {position} term {entry.term} precedes previous entry's term {log.last_term}"
        )
    log.append(entry)


def replay_commit(s: State, number: int, commit: int) -> None:
    if commit < s.commit:
        raise StartRefused(f"record {number} regresses commit index from {s.commit} to {commit}")
    if commit >= s.log.end:
        raise StartRefused(f"record {number} advances commit index to {commit} but last log index is {s.log.end - 1}")
    s.commit = commit
