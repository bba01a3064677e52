"""Log replication, commitment and snapshots (ovsdb/raft.c)."""

from fake_raft import commands, elections, reconfiguration
from fake_raft.disk import CommitRecord, EntryRecord, Header, LeaderRecord, Record, TermRecord
from fake_raft.messages import AppendReply, AppendRequest, Entry, InstallSnapshot, InstallSnapshotReply
from fake_raft.state import (
    CANDIDATE,
    CATCHUP,
    CAUGHT_UP,
    COMMITTING,
    FOLLOWER,
    LEADER,
    STABLE,
    EntryApplied,
    EntrySyncWaiter,
    Peer,
    Rewrite,
    ServerCrashed,
    State,
)

SEGFAULT_MESSAGE = "Segmentation fault"
ASSERTION_FAILURE_MESSAGE = "assertion raft->commit_index < raft->log_end failed in raft_peek_next_entry()"


def send_heartbeats(s: State) -> None:
    """Send an empty append request to all other members, every third of the election timer and after each commit."""
    key = (s.term, s.commit, s.log.end)
    routine = key == s.beats_key
    if not routine:
        s.beats_key = key
        s.beats.clear()
    beats = s.beats
    for peer in s.others:
        previous = peer.next_index - 1
        request = beats.get(previous)
        if request is None:
            request = beats[previous] = build_append_request(s, previous, ())
        s.send(peer.sid, request, routine)
    if s.commands:
        commands.keep_alive(s)
    s.schedule_ping()


def send_entries(s: State, peer: Peer, count: int) -> None:
    """Send ``count`` entries starting at the peer's next index. A count of 0 only checks whether its log matches."""
    previous = peer.next_index - 1
    entries = s.log.slice(previous + 1, previous + 1 + count) if count else ()
    s.send(peer.sid, build_append_request(s, previous, entries))


def build_append_request(s: State, previous: int, entries: tuple[Entry, ...]) -> AppendRequest:
    """Build an append request for the entries that follow index ``previous``."""
    return AppendRequest(s.term, previous, s.log.term_at(previous), s.commit, entries)


# -- follower --------------------------------------------------------------------------------------------------------


def handle_append_request(s: State, source: str, request: AppendRequest) -> None:
    """Handle an append request in the current term. The sender does not have to be in the configuration."""
    reply = s.beat_reply
    if (
        request is s.beat
        and reply is not None
        and s.role is FOLLOWER
        and s.leader == source
        and s.term == reply.term
        and s.log.end == reply.log_end
    ):
        s.repeats += 1
        s.reset_election()
        s.send(source, reply, True)
        return
    if s.role is LEADER:
        send_append_reply(s, source, request, ok=False)
        return
    if s.leader != source:
        elections.set_leader(s, source)
        s.save(LeaderRecord(s.term, source))
    if s.role is CANDIDATE:
        s.role = FOLLOWER
    s.reset_election()
    check_and_write(s, source, request)


def send_append_reply(s: State, source: str, request: AppendRequest, *, ok: bool) -> None:
    """Reply to an append request, first adopting the leader's commit index if the logs match."""
    _, previous, _, commit, entries = request
    count = len(entries)
    if ok and commit > s.commit:
        update_commit(s, min(commit, previous + count))
    reply = AppendReply(s.term, s.log.end, previous, count, ok)
    if ok and not count:
        s.beat, s.beat_reply = request, reply
    s.send(source, reply)


def check_and_write(s: State, source: str, request: AppendRequest) -> None:
    """Check that the logs match, write any new entries and reply. The request may overlap the local snapshot."""
    previous, entries = request.prev_index, request.entries
    base = s.log.start - 1
    if previous < base:
        last = previous + len(entries)
        if last < base:
            send_append_reply(s, source, request, ok=True)
            return
        if last == base:
            send_append_reply(s, source, request, ok=s.log.prev_term == entries[-1].term if entries else False)
            return
        previous_term = entries[base - previous - 1].term
        entries = entries[base - previous :]
        previous = base
    else:
        previous_term = request.prev_term
    if previous >= s.log.end or s.log.term_at(previous) != previous_term:
        send_append_reply(s, source, request, ok=False)
        return
    if entries:
        write_entries(s, previous + 1, entries)
    send_append_reply(s, source, request, ok=True)


def write_entries(s: State, first: int, entries: tuple[Entry, ...]) -> None:
    """Write the new entries, starting at index ``first``, and apply any configuration among them.

    Conflicting entries in the local log are truncated, even if they were committed.
    """
    reconfigured = False
    offset, count = 0, len(entries)
    while offset < count and first + offset < s.log.end:
        if s.log.term_at(first + offset) != entries[offset].term:
            reconfigured = s.log.truncate(first + offset)
            break
        offset += 1
    if offset == count:
        return
    for entry in entries[offset:]:
        s.write(entry)
        reconfigured = reconfigured or entry.servers is not None
    s.waiters.append(EntrySyncWaiter(s.sync(), s.log.end - 1))
    if reconfigured:
        s.apply_configuration(s.log.servers())


# -- commitment ------------------------------------------------------------------------------------------------------


def update_commit(s: State, commit: int) -> bool:
    """Advance the commit index to ``commit``, and return whether it changed."""
    if commit <= s.commit:
        return False
    log = s.log
    for index in range(s.commit + 1, commit + 1):
        s.commit = index
        handle_committed_entry(s, log.entries[index - log.start])
    s.out.append(CommitRecord(commit))
    return True


def handle_committed_entry(s: State, entry: Entry) -> None:
    """Handle a newly committed entry: complete its command, apply its timer, or finish its membership change."""
    _, _, servers, timer, eid = entry
    if eid is not None and s.commands:
        commands.complete_committed(s, eid)
    if timer is not None:
        s.timer, s.timer_new = timer, None
    if servers is None:
        return
    if s.role is LEADER:
        reconfiguration.reconfigure(s)
    elif s.profile.join_by_commit and not s.log.has_config_after(s.commit):
        for sid in servers:
            peer = s.peers.get(sid)
            if peer is not None and peer.phase == COMMITTING:
                peer.phase = STABLE
        if s.joining and s.sid in servers:
            elections.complete_join(s)


def apply_committed(s: State) -> None:
    """Apply the committed entries to the database, as the server's main loop does after each event."""
    if s.commit >= s.log.end:
        s.died = True
        s.out.append(ServerCrashed(ASSERTION_FAILURE_MESSAGE))
        return
    if s.joining:
        return
    if s.applied < s.log.start - 1:
        s.rows = list(s.log.data)
        s.applied, s.applied_eid = s.log.start - 1, s.log.prev_eid
    log = s.log
    for index in range(s.applied + 1, s.commit + 1):
        _, data, _, _, eid = log.entries[index - log.start]
        if data is not None:
            s.rows.append(data)
            s.applied_eid = eid
            s.out.append(EntryApplied(index, data))
    s.applied = s.commit


# -- leader ----------------------------------------------------------------------------------------------------------


def handle_append_reply(s: State, source: str, reply: AppendReply) -> None:
    if s.role is not LEADER:
        return
    peer = s.peers.get(source) if source != s.sid else None
    if peer is None:
        peer = s.adding.get(source)
        if peer is None:
            return
    peer.replied = True
    _, log_end, previous, count, ok = reply
    if ok:
        acked_index = previous + count
        if acked_index <= peer.match_index and acked_index < peer.next_index == s.log.end and peer.phase != CATCHUP:
            s.repeats += 1
            return
        if peer.next_index <= acked_index:
            peer.next_index = acked_index + 1
        if acked_index > peer.match_index:
            # The match index never decreases, even if the peer's disk has since been replaced.
            peer.match_index = acked_index
            advance_commit_index(s)
    else:
        peer.next_index = min(peer.next_index - 1, log_end) if peer.next_index > 0 else 0
    if s.role is LEADER:
        catch_up(s, peer)


def catch_up(s: State, peer: Peer) -> None:
    """Send the peer the snapshot or entries that it lacks. If a joining server has caught up, try to add it."""
    if peer.next_index < s.log.start:
        send_snapshot(s, peer)
    elif peer.next_index < s.log.end:
        send_entries(s, peer, s.log.end - peer.next_index)
    elif peer.phase == CATCHUP:
        peer.phase = CAUGHT_UP
        reconfiguration.reconfigure(s)


def handle_entry_synced(s: State, index: int) -> None:
    """Record that the local log is durable up to ``index``. Only then does the leader's copy count for a commit."""
    if s.role is LEADER:
        me = s.peers.get(s.sid)
        if me is not None and index > me.match_index:
            me.match_index = index
            advance_commit_index(s)
    s.log_synced = index


def advance_commit_index(s: State) -> None:
    """Commit the highest entry of the current term that a majority of the latest configuration has stored.

    The leader counts towards the majority only while it is in that configuration.
    """
    match_indexes = [peer.match_index for peer in s.peers.values() if peer.match_index > s.commit]
    if len(match_indexes) <= len(s.peers) // 2:
        return
    match_indexes.sort(reverse=True)
    index = min(match_indexes[len(s.peers) // 2], s.log.end - 1)
    if index > s.commit and s.log.term_at(index) == s.term and update_commit(s, index):
        send_heartbeats(s)


# -- snapshots -------------------------------------------------------------------------------------------------------


def send_snapshot(s: State, peer: Peer) -> None:
    """Send the snapshot to ``peer``, unless one is already in flight.

    The message has the current election timer, but the configuration as of the snapshot.
    """
    if peer.snapshotting:
        return
    log = s.log
    peer.snapshotting = s.send(
        peer.sid,
        InstallSnapshot(s.term, log.start - 1, log.prev_term, log.prev_servers, log.data, s.timer, log.prev_eid),
    )


def handle_install_snapshot(s: State, source: str, request: InstallSnapshot) -> None:
    """Install a snapshot unless the local log extends past it, and always reply.

    Unlike an append request, this message does not make the server record the sender as the leader.
    """
    s.reset_election()
    if request.last_index + 1 >= s.log.end:
        apply_snapshot(s, request)
    s.send(source, InstallSnapshotReply(s.term, request.last_index, request.last_term))


def apply_snapshot(s: State, request: InstallSnapshot) -> None:
    """Replace the log with the snapshot.

    The new header is no longer marked as joining, even if the configuration omits this server. A joining server that
    stops at this point is left with an unusable file (ovsdb/raft.c).
    """
    s.log.reset(request.last_index, request.last_term, request.servers, request.data, request.timer, request.eid)
    s.log_synced = s.log.end - 1
    s.commit = s.log.start - 1
    if s.applied < s.commit:
        s.applied = s.log.start - 2
    s.timer = request.timer
    s.apply_configuration(request.servers)
    rewrite_file(s)


def rewrite_file(s: State) -> None:
    """Rewrite the file with the snapshot header, the remaining entries, the term and vote, and the commit index."""
    log = s.log
    header = Header(
        s.name,
        s.address,
        s.sid,
        s.cid,
        prev_index=log.start - 1,
        prev_term=log.prev_term,
        servers=tuple(log.prev_servers.items()),
        data=log.data,
        timer=log.prev_timer,
        eid=log.prev_eid,
    )
    records: list[Record] = [EntryRecord(log.start + offset, entry) for offset, entry in enumerate(log.entries)]
    records.append(TermRecord(s.term, s.vote))
    if s.commit >= log.start:
        records.append(CommitRecord(s.commit))
    s.out.append(Rewrite(header, records))


def handle_install_snapshot_reply(s: State, source: str, reply: InstallSnapshotReply) -> None:
    if s.role is not LEADER:
        return
    peer = s.peers.get(source) or s.adding.get(source)
    if peer is None or source == s.sid:
        return
    peer.snapshotting = False
    if (reply.last_index, reply.last_term) != (s.log.start - 1, s.log.prev_term):
        send_snapshot(s, peer)
        return
    peer.next_index = s.log.start
    send_entries(s, peer, s.log.end - s.log.start)


def compact(s: State) -> str | None:
    """Write a snapshot of the applied entries, in any role, and return the server's error message, if any."""
    if s.joining or s.lacks_database:
        # OVS does not check that a database exists before it compacts. 3.1.0, 3.5.0 and 4.0 crash here (measured).
        s.died = True
        s.out.append(ServerCrashed(SEGFAULT_MESSAGE))
        return "no server"
    for state, text in ((s.leaving, "while leaving"), (s.left, "after leaving")):
        if state:
            return f"ovsdb error: cannot store a snapshot {text} cluster"
    if s.applied < s.log.start:
        return "ovsdb error: not storing a duplicate snapshot"
    s.log.compact(s.applied, tuple(s.rows), s.timer)
    s.log_synced = s.log.end - 1
    rewrite_file(s)
    return None
