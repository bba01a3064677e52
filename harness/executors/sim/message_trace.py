"""Generate human-readable descriptions of the messages between simulated servers, omitting empty heartbeats."""

from collections.abc import Callable, Mapping

from fake_raft import VirtualClock, messages
from fake_raft.messages import AppendRequest, Entry, Message
from fake_raft.network import Network, split_address
from harness.cluster import DATABASES, Database
from harness.cluster.runs.recording import RecordedMessage

_DATABASES_BY_PORT = {str(database.raft_port): database for database in DATABASES}


def trace_messages(network: Network, now: Callable[[], float], listen: Callable[[RecordedMessage], None]) -> None:
    """Call ``listen`` for every message that has a description. This slows the run but does not change it."""

    def tap(source: str, target: str, message: Message, cut: bool) -> None:
        description = describe_message(message)
        if description:
            (sender, port), (receiver, _) = split_address(source), split_address(target)
            listen(
                RecordedMessage(now(), _DATABASES_BY_PORT.get(port, Database.NB), sender, receiver, description, cut)
            )

    network.tap = tap


def describe_message(message: Message) -> str:
    """Return a short description of a message, or "" for a heartbeat or its reply."""
    match message:
        case messages.AppendRequest(entries=entries) if entries:
            return _describe_entries(message)
        case messages.AppendReply(n_entries=count) if count or not message.ok:
            return f"ack {message.log_end - 1}, term {message.term}" if message.ok else f"rejected, term {message.term}"
        case messages.InstallSnapshot():
            return f"snapshot up to {message.last_index}, {len(message.servers)} members"
        case messages.InstallSnapshotReply():
            return f"ack snapshot up to {message.last_index}"
        case messages.Execute():
            return "client write"
    return _describe_control_message(message)


def _describe_control_message(message: Message) -> str:
    """Describe an election or membership message. Return "" for any other message."""
    match message:
        case messages.VoteRequest():
            ask = "pre-vote request," if message.pre_vote else "vote request,"
            return f"{ask} term {message.term}, log {message.last_index}"
        case messages.VoteReply():
            return f"{'pre-vote for' if message.pre_vote else 'vote for'} {message.vote[:4]}, term {message.term}"
        case messages.BecomeLeader():
            return f"transfer leadership, term {message.term}"
        case messages.AddServer():
            return "join request"
        case messages.AddServerReply():
            return "added" if message.success else f"not added: {message.comment}"
        case messages.RemoveServer():
            return f"remove {message.sid[:4]}"
        case messages.RemoveServerReply():
            return "removed" if message.success else f"not removed: {message.comment}"
    return ""


def _describe_entries(message: messages.AppendRequest) -> str:
    first, last = message.prev_index + 1, message.prev_index + len(message.entries)
    which = f"entry {first}" if first == last else f"entries {first}-{last}"
    changes = [_describe_entry(entry) for entry in message.entries if entry.servers is not None or entry.data is None]
    return f"{which}, term {message.term}" + (f": {changes[-1]}" if changes else "")


def _describe_entry(entry: Entry) -> str:
    if entry.servers is not None:
        return "members " + " ".join(sid[:4] for sid in entry.servers)
    return f"timer {entry.timer}" if entry.timer is not None else "new term"


def at_next_election(network: Network, clock: VirtualClock, terms: Mapping[str, int], act: Callable[[], None]) -> None:
    """Call ``act`` once, after a newly elected leader sends its first entry and before that entry arrives.

    ``terms`` maps each Raft port to its current term. A leader is new if its term is higher. Until then, the run is
    slower but otherwise unchanged.
    """
    previous_tap = network.tap

    def tap(source: str, target: str, message: Message, cut: bool) -> None:
        if previous_tap is not None:
            previous_tap(source, target, message, cut)
        if isinstance(message, AppendRequest) and message.entries and network.tap is tap:
            before = terms.get(split_address(source)[1])
            if before is None or message.term <= before:
                return
            network.tap = previous_tap
            clock.call_later(0, act)

    network.tap = tap
