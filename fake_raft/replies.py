"""Build and route the replies to requests that add and remove servers (ovsdb/raft.c)."""

from fake_raft.disk import NoteRecord
from fake_raft.messages import AddServerReply, RemoveServerReply
from fake_raft.state import State

UNIXCTL_REQUESTER = None
"""The requester of a removal started by an operator through unixctl. It gets no reply on completion."""


def send_add_server_reply(s: State, sid: str, *, success: bool, comment: str) -> None:
    """Reply to a joining server. The reply is also how it learns the addresses of the other members."""
    remotes = () if s.joining else tuple(peer.address for peer in s.others)
    s.send(sid, AddServerReply(success, comment, remotes))


def send_remove_server_reply(s: State, target: str, requester: str | None, *, success: bool, comment: str) -> None:
    """Reply to the requester, if it is a server, and always to the target. Only the target acts on the reply."""
    if requester is not None:
        send_remove_reply_to(s, requester, target, success, comment)
    if requester != target:
        send_remove_reply_to(s, target, target, success, comment)


def send_remove_reply_to(s: State, sid: str, target: str, success: bool, comment: str) -> None:
    if sid == s.sid:
        if success and target == s.sid:
            finish_leaving(s)
        return
    s.send(sid, RemoveServerReply(success, comment, None if sid == target else target))


def finish_leaving(s: State) -> None:
    """Record permanently in the file that this server has left. The database is dropped after the current event."""
    s.save(NoteRecord("left"))
    s.leaving, s.left = False, True
