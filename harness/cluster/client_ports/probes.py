"""The results of connection attempts between the members' pods."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from enum import Enum
from typing import NamedTuple

TIMED_OUT = "timed out"
"""The error of a connection whose packets are dropped."""

REFUSED = "Connection refused"
"""The error of a connection to a port on which no server listens."""


class PortState(Enum):
    """The result of a probe. The values appear in cluster files."""

    OPEN = "open"
    BLOCKED = "blocked"
    UNKNOWN = "not checked"


class PortProbe(NamedTuple):
    """One attempt to connect from the pod at the address ``source`` to ``port`` at the address ``target``.

    ``port`` is 0 if the attempts for both ports could not be made.
    """

    source: str
    target: str
    port: int
    state: PortState
    error: str = ""


def add_missing_probes(probes: Iterable[PortProbe], errors: Mapping[str, str]) -> tuple[PortProbe, ...]:
    """Return the ``probes`` between the addresses in ``errors``, and an unknown result for each incomplete pair.

    ``errors`` maps each address to the reason why results from its pod may be missing. A pod's probes of its own
    address only confirm the others, and are not returned.
    """
    by_pair: dict[tuple[str, str], list[PortProbe]] = {}
    for probe in _discard_unconfirmed_blocks(tuple(probes)):
        by_pair.setdefault((probe.source, probe.target), []).append(probe)
    complete = []
    for source, error in errors.items():
        for target in errors:
            if target == source:
                continue
            results = by_pair.get((source, target), [])
            complete += results
            if len(results) < 2:  # A member has one port for each database.
                complete.append(PortProbe(source, target, 0, PortState.UNKNOWN, error))
    return tuple(complete)


def _discard_unconfirmed_blocks(probes: tuple[PortProbe, ...]) -> Iterator[PortProbe]:
    """Yield ``probes``, but mark a blocked port as unknown unless its server has answered its own pod.

    A server accepts one connection at a time, so a probe can time out behind many reconnecting clients.
    """
    local = [probe for probe in probes if probe.source == probe.target]
    answered = {(probe.target, probe.port) for probe in local if probe.state is PortState.OPEN}
    for probe in probes:
        # Without any local result, the input cannot show that a server was busy.
        if local and probe.state is PortState.BLOCKED and (probe.target, probe.port) not in answered:
            error = f"port {probe.port} of {probe.target} has not answered its own pod either, so it may be busy"
            yield probe._replace(state=PortState.UNKNOWN, error=f"{error} ({probe.error})")
        else:
            yield probe
