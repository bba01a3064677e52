"""Apply pending membership changes on the leader, one at a time (ovsdb/raft.c, raft_run_reconfigure)."""

from fake_raft import elections
from fake_raft.hash_order import bucket_order
from fake_raft.messages import Entry
from fake_raft.replies import send_add_server_reply, send_remove_server_reply
from fake_raft.state import CAUGHT_UP, COMMITTING, REMOVE, STABLE, Peer, State


def reconfigure(s: State) -> None:
    """Complete the committed changes, then start at most one more. Additions take precedence over removals."""
    if s.log.has_config_after(s.commit):
        return
    for peer in s.peers.values():
        if peer.phase == COMMITTING:
            send_add_server_reply(s, peer.sid, success=True, comment="completed")
            peer.phase = STABLE
    if s.removing is not None:
        removed, s.removing = s.removing, None
        s.needs_connection_update = True
        send_remove_server_reply(s, removed.sid, removed.requester, success=True, comment="completed")
    for sid in bucket_order(s.adding):
        if s.adding[sid].phase == CAUGHT_UP:
            joiner = s.adding.pop(sid)
            joiner.phase = COMMITTING
            propose_configuration(s, {member: s.peers[member] for member in s.servers} | {sid: joiner})
            return
    for sid, peer in s.peers.items():
        if peer.phase == REMOVE:
            # The leader drops the server from its configuration before it sends the new entry. The server therefore
            # never receives the entry that removes it.
            s.removing = peer
            propose_configuration(s, {member: s.peers[member] for member in s.servers if member != sid})
            return


def propose_configuration(s: State, peers: dict[str, Peer]) -> None:
    """Apply a configuration locally and propose it."""
    s.set_peers(peers)
    elections.propose(s, Entry(s.term, servers=s.servers))
