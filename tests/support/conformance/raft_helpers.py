"""Helpers that form and inspect a cluster on both ovsdb-server and the simulator."""

from harness.cluster import MemberStatus
from tests.support.conformance.raft_backends import RaftBackend

Observations = dict[str, object]
TIMEOUT = 20.0
"""Seconds, real or virtual, to wait for an expected event."""


def status(backend: RaftBackend, number: int) -> MemberStatus:
    result = backend.status(number)
    assert result is not None, f"s{number} has dropped its database"
    return result


def is_member(backend: RaftBackend, number: int) -> bool:
    result = backend.status(number)
    return result is not None and result.is_member and result.has_leader


def entries(backend: RaftBackend, number: int) -> list[tuple[str, str]]:
    """Return the server's configuration in the order of its status output."""
    return [(entry.sid4, entry.address) for entry in status(backend, number).servers]


def form_cluster(backend: RaftBackend, size: int) -> None:
    backend.create(1)
    for number in range(2, size + 1):
        backend.join(number, 1)
        assert backend.until(
            lambda n=number: is_member(backend, n) and len(status(backend, 1).servers) == n,  # type: ignore[misc]
            TIMEOUT,
        )
    numbers = range(1, size + 1)
    assert backend.until(lambda: all(status(backend, n).uncommitted == 0 for n in numbers), TIMEOUT)
    assert backend.until(lambda: all(len(status(backend, n).servers) == size for n in numbers), TIMEOUT)
