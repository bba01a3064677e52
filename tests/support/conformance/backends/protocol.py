"""The interface of the real and simulated backends.

Servers are identified by number. Each Create or Join starts a new incarnation ("life") with a new server ID.
"""

from collections.abc import Callable
from typing import Protocol

from harness.cluster import MemberStatus

NAME = "OVN_Northbound"
CommandReply = tuple[int, str]
ACKNOWLEDGED, NO_ANSWER, REFUSED = "acknowledged", "no answer", "refused"


class RaftBackend(Protocol):
    partitions: bool
    """Whether :meth:`cut` and :meth:`cut_at` are supported."""

    def create(self, number: int, timer: int | None = None) -> None: ...

    def join(self, number: int, *via: int, cid: str = "", database: str = NAME) -> None: ...

    def start(self, number: int) -> str:
        """Start the server. Return its error message if it refuses to start, otherwise an empty string."""

    def kill(self, number: int) -> None: ...

    def stop(self, number: int) -> None:
        """Send SIGTERM and wait for the process to exit."""

    def exit(self, number: int) -> None:
        """Run ``ovs-appctl exit`` and wait for the process to exit."""

    def pause(self, number: int) -> None:
        """Send SIGSTOP."""

    def resume(self, number: int) -> None:
        """Send SIGCONT."""

    def alive(self, number: int) -> bool:
        """Return whether the process exists, even if it is paused."""

    def death(self, number: int) -> str:
        """Return the reason why the process crashed, or an empty string."""

    def isolate(self, number: int) -> None:
        """Drop all Raft messages to and from this server, without stopping it."""

    def rejoin(self, number: int) -> None:
        """Undo :meth:`isolate`."""

    def cut(self, source: int, target: int) -> None:
        """Drop all packets from ``source`` to ``target``."""

    def cut_at(self, source: int, target: int, word: str) -> None:
        """Block a stream from ``source`` to ``target`` at the first message that contains ``word``."""

    def heal(self, *between: int) -> None:
        """Remove the packet filters between these servers, or all filters if no servers are given."""

    def remove_file(self, number: int) -> None: ...

    def copy(self, number: int) -> None:
        """Save a copy of the server's file."""

    def restore(self, number: int, *, pristine: bool) -> None:
        """Restore the saved copy of the file. With ``pristine``, restore the latest join file instead."""

    def appctl(self, number: int, command: str, *args: str) -> CommandReply:
        """Run an ovs-appctl command and return the exit code and the server's reply."""

    def status(self, number: int) -> MemberStatus | None: ...

    def sid(self, number: int, life: int = -1) -> str: ...

    def lives(self, number: int) -> int: ...

    def address(self, number: int) -> str: ...

    def insert(self, number: int, row: str, seconds: float) -> str:
        """Insert a row and return ACKNOWLEDGED, NO_ANSWER or REFUSED."""

    def write(self, number: int, row: str, seconds: float) -> bool: ...

    def read(self, number: int, seconds: float) -> list[str] | str:
        """Return all rows in sorted order, or NO_ANSWER or REFUSED."""

    def rows(self, number: int) -> list[str] | None:
        """Return all rows like :meth:`read`, or None if the server does not respond immediately."""

    def connected(self, number: int) -> bool:
        """Return the ``connected`` column of the ``_Server`` database."""

    def check_cluster(self, *numbers: int) -> str:
        """Return the error of ``ovsdb-tool check-cluster`` for these servers' files, or an empty string."""

    def now(self) -> float:
        """Return a monotonic time in seconds."""

    def run(self, seconds: float) -> None: ...

    def until(self, condition: Callable[[], object], seconds: float) -> bool: ...


class Names(Protocol):
    """A source of server IDs and addresses for the simulated backend."""

    def address(self, number: int) -> str: ...

    def sid(self, number: int, life: int = -1) -> str: ...
