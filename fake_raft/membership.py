"""Joining, adding and removing servers (ovsdb/raft.c)."""

from fake_raft import elections, reconfiguration, replication
from fake_raft.messages import AddServer, AddServerReply, Entry, RemoveServer, RemoveServerReply
from fake_raft.replies import UNIXCTL_REQUESTER, finish_leaving, send_add_server_reply, send_remove_server_reply
from fake_raft.state import CATCHUP, COMMITTING, LEADER, REMOVE, STABLE, Peer, State

JOIN_RETRY_MS = 1000
"""The interval between join requests in milliseconds. It does not depend on the election timer."""


# -- joining and adding ------------------------------------------------------------------------------------------


def send_join_requests(s: State) -> None:
    """Send a join request on every connection and schedule a retry in one second."""
    s.join_at = s.now + JOIN_RETRY_MS
    for connection in s.connections.values():
        s.send_on(connection, AddServer(s.address))


def add_server(s: State, source: str, request: AddServer) -> None:
    """Handle a request to join the cluster (ovsdb/raft.c, raft_handle_add_server_request)."""
    if s.role is not LEADER:
        send_add_server_reply(s, source, success=False, comment="not leader")
        return
    peer = s.peers.get(source)
    if peer is not None:
        if peer.phase == REMOVE:
            peer.phase = STABLE
            send_add_server_reply(s, source, success=False, comment="canceled")
            return
        if peer.phase != STABLE:
            # OVS does not return here and also sends the success reply below. The joining server therefore considers
            # itself a member before its addition commits.
            send_add_server_reply(s, source, success=False, comment="in progress")
        send_add_server_reply(s, source, success=True, comment="already in cluster")
        return
    if s.removing is not None and s.removing.sid == source:
        send_add_server_reply(s, source, success=False, comment="committing")
        return
    if source in s.adding:
        send_add_server_reply(s, source, success=False, comment="in progress")
        return
    joiner = s.adding[source] = Peer(source, request.address, s.log.end)
    joiner.phase = CATCHUP
    joiner.last_msg = s.now
    replication.send_entries(s, joiner, 0)


def handle_add_server_reply(s: State, reply: AddServerReply) -> None:
    if not s.joining:
        return
    if reply.success:
        elections.complete_join(s)
        return
    for address in reply.remotes:
        if address not in s.remotes:
            s.remotes.append(address)
            s.needs_connection_update = True


# -- removing ------------------------------------------------------------------------------------------


def remove_server(s: State, target: str, requester: str | None) -> str:
    """Start removing the server ``target`` (ovsdb/raft.c, raft_handle_remove_server_request).

    Return "" if the removal started. Otherwise, return the reason that ``ovs-appctl`` would print.
    """

    def reply(success: bool, comment: str) -> str:
        send_remove_server_reply(s, target, requester, success=success, comment=comment)
        return comment

    if s.role is not LEADER:
        return reply(False, "not leader")
    if target in s.adding:
        send_add_server_reply(s, target, success=False, comment="canceled")
        del s.adding[target]
        return "canceled"
    if s.profile.patient_leave and s.removing is not None and s.removing.sid == target:
        return reply(False, "in progress")
    peer = s.peers.get(target)
    if peer is None:
        return reply(True, "already not in cluster")
    if peer.phase == COMMITTING:
        return reply(False, "committing")
    if peer.phase == REMOVE:
        return reply(False, "in progress")
    if not any(other.phase != REMOVE for other in s.peers.values() if other is not peer):
        return reply(False, "empty")
    peer.phase = REMOVE
    peer.requester = requester
    reconfiguration.reconfigure(s)
    return ""


def handle_remove_server_request(s: State, source: str, request: RemoveServer) -> None:
    remove_server(s, request.sid, source)


def handle_remove_server_reply(s: State, reply: RemoveServerReply) -> None:
    if reply.success and reply.target in (None, s.sid):
        finish_leaving(s)


# -- operator commands --------------------------------------------------------------------------------------------


def leave(s: State, choose: int, jitter: int) -> str | None:
    """Run ``cluster/leave`` and return the error message, if any.

    ``choose`` selects the next leader. ``jitter`` is a random addition to the retry delay, less than a tenth of the
    election timer.
    """
    if s.leaving:
        return "already in progress leaving cluster"
    if s.joining:
        return "can't leave while join in progress"
    s.leaving = True
    if not s.profile.patient_leave:
        # Older releases step down in every role. A candidate stops campaigning, and a follower forgets who the leader
        # is until the leader's next message.
        elections.transfer_leadership(s, choose)
        elections.become_follower(s)
    send_leave_requests(s, choose, jitter)
    return None


def send_leave_requests(s: State, choose: int, jitter: int) -> None:
    """Ask all peers to remove this server, because the leader may be unknown, and schedule a retry.

    In newer OVS releases (``Profile.patient_leave``), a leaving server may still be the leader. It then transfers
    leadership instead, and retries sooner.
    """
    delay = s.timer
    if s.role is LEADER:
        elections.transfer_leadership(s, choose)
        elections.become_follower(s)
        delay = s.timer // 10 + jitter
    else:
        for peer in s.others:
            s.send(peer.sid, RemoveServer(s.sid))
    s.leave_at = s.now + delay
    s.schedule_wakeup_by(s.leave_at)


def kick(s: State, text: str, choose: int, jitter: int) -> tuple[int, str]:
    """Run ``cluster/kick`` and return its exit code and output (ovsdb/raft.c)."""
    target = match_server(s, text)
    if target is None:
        return 2, "unknown server"
    if target == s.sid:
        error = leave(s, choose, jitter)
        return (2, error) if error else (0, "")
    if s.role is not LEADER:
        if s.leader is not None and s.send(s.leader, RemoveServer(target)):
            return 0, "sent removal request to leader"
        return 2, "failed to send removal request"
    comment = remove_server(s, target, UNIXCTL_REQUESTER)
    if not comment:
        return 0, "started removal"
    cluster = (s.cid or "0000")[:4]
    return 2, f"request via unixctl to remove {s.nickname(target)} from cluster {cluster} failed ({comment})"


def match_server(s: State, text: str) -> str | None:
    """Return the ID of the server that best matches ``text``, an address or ID prefix. Return None if there is a tie.

    As in OVS, the best server is chosen even if it does not match at all. Any text therefore selects the only member of
    a single-server cluster.
    """
    best_score, best_sid, ties = -1, None, 0
    for sid, peer in s.peers.items():
        score = 1 << 30 if text == peer.address else len(text) if sid.startswith(text) else 0
        if score > best_score:
            best_score, best_sid, ties = score, sid, 1
        elif score == best_score:
            ties += 1
    return best_sid if ties == 1 else None


def change_timer(s: State, value: int) -> tuple[int, str]:
    """Run ``cluster/change-election-timer`` and return its exit code and output (ovsdb/raft.c)."""
    if s.role is not LEADER:
        return 2, "election timer must be changed through leader."
    if s.timer_new is not None:
        return 2, "election timer change pending."
    if value == s.timer:
        return 0, "change election timer to current value."
    if not 100 <= value <= 600000:
        return 2, "election timer must be between 100 and 600000, in msec."
    if value > s.timer * 2:
        return 2, "election timer increase should not exceed the current value x 2."
    s.timer_new = value
    elections.propose(s, Entry(s.term, timer=value))
    return 0, "change of election timer initiated."
