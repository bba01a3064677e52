"""Elections, check quorum and leadership transfer (ovsdb/raft.c)."""

from fake_raft.disk import TRANSFER_NOTE, LeaderRecord, NoteRecord
from fake_raft.messages import AppendRequest, BecomeLeader, Entry, VoteReply, VoteRequest
from fake_raft.profile import PreVote
from fake_raft.replies import send_add_server_reply, send_remove_server_reply
from fake_raft.state import CANDIDATE, FOLLOWER, LEADER, NO_DEADLINE_MS, STABLE, EntrySyncWaiter, State


def handle_timeout(s: State) -> None:
    """Handle an election timeout.

    A leader stays in its role if a quorum has replied since its last check. Otherwise, the server starts an election.
    """
    if s.role is LEADER:
        if has_active_quorum(s):
            restart_quorum_check(s)
            s.schedule_wakeup_by(s.election_min)
            return
        become_follower(s)
        start_election(s, pre_vote=s.profile.pre_vote is not PreVote.NONE, transfer=False)
    else:
        start_election(s, pre_vote=s.profile.pre_vote is not PreVote.NONE and len(s.peers) > 1, transfer=False)


def has_active_quorum(s: State) -> bool:
    """Return whether enough servers have replied to the leader since its last quorum check."""
    return sum([peer.replied for peer in s.peers.values()]) >= len(s.peers) // 2


def restart_quorum_check(s: State) -> None:
    """Start the leader's next election timeout and reset the record of which peers have replied."""
    for peer in s.peers.values():
        peer.replied = False
    s.election_base, s.election_min, s.election_at = s.now, s.now + s.timer, None


def start_election(s: State, *, pre_vote: bool, transfer: bool) -> None:
    """Become a candidate and request votes from all other members.

    A server that is not in its own configuration never campaigns. A leaving server campaigns only in newer OVS releases
    (``Profile.patient_leave``). If a real server does not campaign, its timeout stays expired, which uses a full CPU
    core but has no other effect.
    """
    if s.sid not in s.peers or (s.leaving and not s.profile.patient_leave):
        s.election_min = s.election_at = NO_DEADLINE_MS
        return
    if not pre_vote:
        s.set_term(s.term + 1, s.sid)
    s.role = CANDIDATE
    s.leader = None
    s.pre_voting = pre_vote
    s.election_reason = "leadership_transfer" if transfer else "timeout"
    if s.profile.pre_vote is PreVote.NONE or pre_vote or transfer:
        s.candidate_retrying = not s.had_leader
        s.had_leader = False
        s.election_started, s.election_won = s.now, None
    for peer in s.peers.values():
        peer.vote = None
    s.reset_election()
    request = VoteRequest(s.term, s.log.end - 1, s.log.last_term, transfer, pre_vote)
    for peer in s.others:
        s.send(peer.sid, request)
    s.peers[s.sid].vote = s.sid
    count_votes(s)


def count_votes(s: State) -> None:
    """Count the votes. If this server has won, become leader or proceed from the pre-vote to the election."""
    if sum(1 for peer in s.peers.values() if peer.vote == s.sid) < s.majority:
        return
    if s.pre_voting:
        start_election(s, pre_vote=False, transfer=False)
    else:
        become_leader(s)


def become_leader(s: State) -> None:
    """Become leader and, unless still joining, propose the no-op entry that establishes the commit index."""
    s.role = LEADER
    s.election_won = s.now
    set_leader(s, s.sid)
    s.reset_election()
    if s.joining and s.profile.join_by_commit:
        complete_join(s)
    for peer in s.peers.values():
        peer.next_index, peer.match_index = s.log.end, 0
        peer.phase, peer.replied, peer.snapshotting = STABLE, False, False
    s.timer_new = None
    me = s.peers.get(s.sid)
    if me is not None:
        me.match_index = s.log.end - 1
    s.save(LeaderRecord(s.term, s.sid))
    if not s.joining:
        propose(s, Entry(s.term))
    else:
        s.schedule_ping()


def complete_join(s: State) -> None:
    """Mark the join as complete. From now on, this server considers itself a member."""
    s.joining = False
    s.needs_connection_update = True
    s.schedule_wakeup_by(s.deadline())


def propose(s: State, entry: Entry) -> int:
    """Append an entry to the leader's log, send it to every up-to-date peer, and return its index."""
    index = s.write(entry)
    s.waiters.append(EntrySyncWaiter(s.sync(), index))
    request = AppendRequest(s.term, index - 1, s.log.term_at(index - 1), s.commit, (entry,))
    for peer in s.others:
        if peer.next_index == index:
            s.send(peer.sid, request)
            peer.next_index = index + 1
    s.schedule_ping()
    return index


def become_follower(s: State) -> None:
    """Become a follower with no known leader. Pending additions and any pending removal fail (ovsdb/raft.c)."""
    s.leader = None
    if s.role is FOLLOWER:
        return
    s.role = FOLLOWER
    s.reset_election()
    for peer in list(s.adding.values()):
        send_add_server_reply(s, peer.sid, success=False, comment="lost leadership")
    if s.profile.join_by_commit:
        s.adding.clear()
    if s.removing is not None:
        send_remove_server_reply(s, s.removing.sid, s.removing.requester, success=False, comment="lost leadership")
        s.removing = None
        s.needs_connection_update = True


def set_leader(s: State, leader: str) -> None:
    """Record the current leader, and note that this server is no longer retrying failed elections."""
    s.leader = leader
    s.had_leader = s.ever_had_leader = True
    s.candidate_retrying = False


def adopt_term(s: State, term: int) -> None:
    """Adopt another server's later term and become a follower."""
    s.set_term(term, None)
    become_follower(s)


# -- votes ---------------------------------------------------------------------------------------------------------


def should_suppress_vote(s: State, request: VoteRequest) -> bool:
    """Return whether a vote request would disrupt a live leader, so that its term must not be adopted.

    This is always true on a leader. On a follower, it is true for one election timer after the timeout was last reset,
    which usually means after the leader's last message. It is never true for a leadership transfer.
    """
    if request.transfer:
        return False
    return s.role is LEADER or (s.role is FOLLOWER and s.now < s.election_base + s.timer)


def handle_vote_request(s: State, source: str, request: VoteRequest) -> None:
    """Handle a vote request (ovsdb/raft.c).

    The server adopts a later term, unless the request would disrupt a live leader (see :func:`should_suppress_vote`).
    Because of this exception, the term is checked here and not together with that of other messages.
    """
    if should_suppress_vote(s, request):
        if s.profile.drops_disruptive:
            return
    elif request.term > s.term:
        adopt_term(s, request.term)
    elif request.term < s.term:
        return
    if decide_vote(s, source, request):
        vote = source if request.pre_vote else s.vote
        assert vote is not None, "the reply to a vote request must contain a vote"
        s.send(source, VoteReply(s.term, vote, request.pre_vote))


def decide_vote(s: State, source: str, request: VoteRequest) -> bool:
    """Cast a vote if allowed, and return whether to reply. A candidate rejected for an outdated log gets no reply."""
    ignores_earlier_vote = request.pre_vote and s.profile.pre_vote is PreVote.FULL
    if s.vote is not None and not ignores_earlier_vote:
        return True
    if (request.last_term, request.last_index) < (s.log.last_term, s.log.end - 1):
        return False
    if not request.pre_vote:
        s.set_term(s.term, source)
        s.reset_election()
    return True


def handle_vote_reply(s: State, source: str, reply: VoteReply) -> None:
    if s.role is not CANDIDATE:
        return
    if s.profile.drops_disruptive and reply.pre_vote and not s.pre_voting:
        return
    peer = s.peers.get(source)
    if peer is not None and source != s.sid and peer.vote != reply.vote:
        peer.vote = reply.vote
        if reply.vote == s.sid:
            count_votes(s)


# -- transfer --------------------------------------------------------------------------------------------------------


def transfer_leadership(s: State, choose: int, preferred: str | None = None) -> None:
    """Ask another server to start an election immediately. The caller is responsible for stepping down.

    ``choose`` is a random number that selects among equally suitable servers. The server ID ``preferred`` overrides
    that choice if the server is connected.
    """
    target = choose_transfer_target(s, choose) if s.role is LEADER else None
    if target is not None:
        if preferred is not None and s.route(preferred) is not None:
            target = preferred
        connection = s.route(target)
        assert connection is not None, "the transfer target must be connected"
        s.send_on(connection, BecomeLeader(s.term))
        s.save(NoteRecord(TRANSFER_NOTE))


def choose_transfer_target(s: State, choose: int) -> str | None:
    """Return the ID of the server to transfer leadership to, or None if there is no candidate.

    The candidates are the connected peers that are not being added or removed. Older OVS releases (without
    ``Profile.join_by_commit``) pick the first one in hash order. Later releases prefer a peer with the longest log,
    then a peer with all committed entries, then any candidate.
    """
    stable = [peer for peer in s.others if peer.phase == STABLE]
    connected = [peer for peer in stable if s.route(peer.sid) is not None]
    if not connected or not s.profile.join_by_commit:
        return connected[0].sid if connected else None
    start_at = choose % len(stable)
    connected = [peer for peer in stable[start_at:] + stable[:start_at] if peer in connected]
    longest = max(peer.match_index for peer in stable)
    for threshold in (longest, min(longest, s.commit), 0):
        for peer in connected:
            if peer.match_index >= threshold:
                return peer.sid
    return None


def handle_become_leader(s: State) -> None:
    if s.role is FOLLOWER:
        start_election(s, pre_vote=False, transfer=True)
