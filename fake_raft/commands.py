"""Propose, forward, complete and time out client commands. Failed commands are retried (at-least-once delivery)."""

from fake_raft import elections
from fake_raft.messages import Entry, Execute, ExecuteReply
from fake_raft.state import FOLLOWER, LEADER, CommandCompleted, PendingCommand, State

SUCCESS, INCOMPLETE, NOT_LEADER, LOST, TIMEOUT = "success", "incomplete", "not leader", "lost leadership", "timeout"
BAD_PREREQ, SHUTDOWN = "prerequisite check failed", "server shutdown"


def execute(s: State, data: str, eid: str) -> str:
    """Propose a local client's command, or forward it to the leader, and return its status."""
    if s.joining or s.left or (s.leaving and not s.profile.patient_leave):
        return SHUTDOWN
    if s.role is LEADER:
        return propose(s, data, eid, s.applied_eid, None)
    if s.role is not FOLLOWER or s.leader is None or not s.send(s.leader, Execute(data, eid, s.applied_eid)):
        return NOT_LEADER
    s.commands[eid] = PendingCommand(eid, 0, s.now, None)
    s.schedule_ping()
    return INCOMPLETE


def propose(s: State, data: str, eid: str, prereq: str | None, sid: str | None) -> str:
    """Append a client command to the leader's log and return its status.

    The command is rejected unless ``prereq`` is the ID of the last command in the log. ``eid`` is the new command's ID,
    and ``sid`` is the server that forwarded it, or None for a local client.
    """
    if prereq != s.log.eid():
        return BAD_PREREQ
    s.commands[eid] = PendingCommand(eid, s.log.end, s.now, sid)
    elections.propose(s, Entry(s.term, data=data, eid=eid))
    return INCOMPLETE


def handle_execute_request(s: State, source: str, request: Execute) -> None:
    status = NOT_LEADER
    if s.role is LEADER:
        status = propose(s, request.data, request.eid, request.prereq, source)
    if status != INCOMPLETE:
        s.send(source, ExecuteReply(request.eid, status))


def handle_execute_reply(s: State, reply: ExecuteReply) -> None:
    command = s.commands.get(reply.eid)
    if command is None:
        return
    if reply.status == INCOMPLETE:
        command.stamp = s.now
    else:
        complete(s, command, reply.status)


def complete(s: State, command: PendingCommand, status: str) -> None:
    """Report the result to the local client, or to the server that forwarded the command."""
    del s.commands[command.eid]
    if command.sid is not None:
        s.send(command.sid, ExecuteReply(command.eid, status))
    else:
        s.out.append(CommandCompleted(command.eid, status))


def complete_committed(s: State, eid: str) -> None:
    """Complete a pending command whose entry has been committed, regardless of which leader appended it."""
    command = s.commands.get(eid)
    if command is not None:
        if command.position and s.role is not LEADER:
            command.sid = None
        complete(s, command, SUCCESS)


def keep_alive(s: State) -> None:
    """Notify the servers that forwarded commands that those commands are still in progress."""
    for command in s.commands.values():
        if command.sid is not None:
            s.send(command.sid, ExecuteReply(command.eid, INCOMPLETE))


def expire_commands(s: State) -> None:
    """Fail the commands that have had no update for twice the election timer."""
    for command in list(s.commands.values()):
        if s.now - command.stamp > 2 * s.timer:
            complete(s, command, LOST if command.position and s.role is not LEADER else TIMEOUT)


def shut_down(s: State) -> None:
    for command in list(s.commands.values()):
        complete(s, command, SHUTDOWN)
