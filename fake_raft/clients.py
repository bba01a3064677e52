"""Transactions from the clients of one server. As in ovsdb-server, each is retried until it commits."""

from collections.abc import Callable

from fake_raft import commands
from fake_raft.server import Server
from fake_raft.state import LEADER

type CommitCallback = Callable[[bool | None], None]
"""A callback that is called once, with True if the transaction commits or False if the server drops the database."""


class Transaction:
    """A transaction that has no result yet.

    ``eid`` is the ID of its Raft command while one is in flight. ``last_attempt_state`` is the server's state at the
    last attempt. A retry would fail again unless that state has changed.
    """

    __slots__ = ("data", "done", "eid", "last_attempt_state")

    def __init__(self, data: str, done: CommitCallback) -> None:
        self.data = data
        self.done = done
        self.eid: str | None = None
        self.last_attempt_state: tuple[object, ...] = ()


class Transactions:
    """The pending transactions of one process."""

    __slots__ = ("_serial", "waiting")

    def __init__(self) -> None:
        self.waiting: list[Transaction] = []
        self._serial = 0

    def add(self, data: str, done: CommitCallback) -> None:
        self.waiting.append(Transaction(data, done))

    def clear(self) -> None:
        """Discard all transactions without replying, because the process has died."""
        self.waiting.clear()

    def drop(self, done: CommitCallback) -> None:
        """Discard the transaction of a disconnected client. It may still commit if it has already been submitted."""
        self.waiting = [transaction for transaction in self.waiting if transaction.done is not done]

    def fail_all(self) -> None:
        """Fail all pending transactions, because the database is no longer available."""
        waiting, self.waiting = self.waiting, []
        for transaction in waiting:
            transaction.done(False)

    def submit(self, server: Server, now_us: int) -> None:
        """Submit the pending transactions, skipping those that already failed in the server's current state."""
        for transaction in self.waiting:
            if transaction.eid is None:
                break
        else:
            return
        s = server.state
        can_reach_leader = s.role is LEADER or (s.leader is not None and s.route(s.leader) is not None)
        end = s.log.end if s.role is LEADER else 0
        attempt_state = (s.role, s.leader, can_reach_leader, s.term, s.joining, s.applied_eid, end)
        for transaction in self.waiting:
            if transaction.eid is not None or transaction.last_attempt_state == attempt_state:
                continue
            if s.role is LEADER and s.applied_eid != s.log.eid():
                # The leader accepts a command only after it has applied the previous one, so the remaining ones must
                # wait.
                return
            self._serial += 1
            eid = f"{s.sid}/{now_us}.{self._serial}"
            status = server.execute(now_us // 1000, transaction.data, eid)
            transaction.last_attempt_state = attempt_state
            if status == commands.INCOMPLETE:
                transaction.eid = eid

    def handle_result(self, eid: str, status: str) -> None:
        """Handle the result of a submitted transaction: report success to the client, or keep it for a retry."""
        for transaction in self.waiting:
            if transaction.eid == eid:
                transaction.eid = None
                if status == commands.SUCCESS:
                    self.waiting.remove(transaction)
                    transaction.done(True)
                elif status not in (commands.BAD_PREREQ, commands.NOT_LEADER):
                    transaction.last_attempt_state = ()
                return
