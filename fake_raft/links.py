"""Manage a server's connections and validate the messages that arrive on them (ovsdb/raft.c)."""

from fake_raft.messages import AddServer, Envelope, Hello, Message, RemoveServer
from fake_raft.state import CloseConnection, Connection, OpenConnection, ReopenConnection, State, nickname_of


def reconcile_connections(s: State) -> None:
    """Close unneeded outgoing connections and open missing ones. Servers with the same address share a connection."""
    s.needs_connection_update = False
    outgoing = [connection for connection in s.connections.values() if connection.outgoing]
    for connection in outgoing:
        if not is_needed(s, connection):
            s.out.append(CloseConnection(connection.id))
            remove_connection(s, connection)
    dialled = [connection.address for connection in outgoing if connection.id in s.connections]
    targets: list[tuple[str, str | None]] = [(peer.address, peer.sid) for peer in s.peers.values()]
    if s.joining:
        targets += [(address, None) for address in s.remotes]
    for address, sid in targets:
        if address != s.address and address not in dialled:
            dialled.append(address)
            number = next_connection_number(s)
            s.connections[number] = Connection(number, address, sid, outgoing=True, up=False)
            s.out.append(OpenConnection(number, address))


def is_needed(s: State, connection: Connection) -> bool:
    """Return whether an outgoing connection is still needed."""
    if s.joining and connection.address in s.remotes:
        return True
    if s.profile.patient_leave and s.removing is not None and connection.sid == s.removing.sid:
        return True  # Keep the connection until the removed server has received the reply.
    return s.sid not in s.peers or connection.sid in s.peers


def next_connection_number(s: State) -> int:
    s.connections_made += 1
    return s.connections_made


def remove_connection(s: State, connection: Connection) -> None:
    """Remove a connection permanently. If it belonged to a joining server, that server must restart its join."""
    del s.connections[connection.id]
    s.routes.clear()
    s.disconnections += 1
    if connection.sid is not None:
        s.adding.pop(connection.sid, None)


def handle_accepted(s: State, number: int) -> None:
    """Register an incoming connection. Its first message will identify the peer."""
    s.connections[number] = Connection(number, "", None, outgoing=False, up=True)
    s.routes.clear()


def handle_connected(s: State, number: int) -> None:
    """Mark an outgoing connection as established and send the message that identifies this server."""
    connection = s.connections.get(number)
    if connection is None:
        return
    connection.up = True
    connection.seen = None
    s.routes.clear()
    allow_snapshot_resend(s, connection)
    if s.joining:
        s.send_on(connection, AddServer(s.address))
    elif s.leaving:
        s.send_on(connection, RemoveServer(s.sid))
    else:
        s.send_on(connection, Hello(s.address))


def handle_disconnected(s: State, number: int) -> None:
    """Handle a closed connection. An incoming one is removed, and an outgoing one is kept for reconnection."""
    connection = s.connections.get(number)
    if connection is None:
        return
    connection.up = False
    s.routes.clear()
    allow_snapshot_resend(s, connection)
    if not connection.outgoing:
        remove_connection(s, connection)


def allow_snapshot_resend(s: State, connection: Connection) -> None:
    """Allow a snapshot to be resent, because one that was in flight may have been lost."""
    peer = s.peers.get(connection.sid) if connection.sid is not None else None
    if peer is not None:
        peer.snapshotting = False


def accept_message(s: State, connection: Connection, envelope: Envelope, message: Message) -> bool:
    """Return whether a message has the expected cluster ID, recipient and sender.

    These checks precede term handling, so a rejected message can never change the term.
    """
    cid, source, target = envelope
    foreign = cid is not None and s.cid is not None and cid != s.cid
    if cid is None and not isinstance(message, AddServer):
        foreign = True
    if not foreign and s.cid is None and cid is not None:
        s.cid = cid
        for existing in s.connections.values():
            existing.envelope = None
    misrouted = target is not None and target != s.sid
    if connection.sid is None and not foreign and not misrouted:
        connection.sid = source
        s.routes.clear()
    if foreign or misrouted or connection.sid != source:
        if s.profile.resets_strangers:
            s.out.append(ReopenConnection(connection.id))
        return False
    if isinstance(message, Hello | AddServer):
        connection.nickname = nickname_of(message.address, source)
    connection.seen = envelope
    return True
