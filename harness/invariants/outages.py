"""Record when each server stopped, and what had asked it to stop. ``_procedure/responsibility.py`` evaluates this."""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto
from itertools import product

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.runs.quorum import QuorumSample

Server = tuple[Database, str]
"""A database and the host of one of its servers."""


class StopMethod(Enum):
    """The way in which a change stops a server."""

    CONTROLLER = auto()
    """Kubernetes deletes the pod, for example in a rollout. That does not show which actor started the rollout."""
    DIRECT = auto()
    """The procedure deletes the pod or its files, or kicks the server."""
    SHUTDOWN = auto()
    """The procedure stops the processes or the machine. A lab records that like an injected fault."""


@dataclass(frozen=True, slots=True)
class StopRequest:
    at: float
    method: StopMethod


@dataclass(slots=True)
class ServerOutage:
    """A period in which a member's server is not running.

    Attributes:
        started_at: The server's last start, or None if it has never run as a member during this run.
        request: The change that had asked the server to stop, if any.
        last_view: The last poll before the stop.
        ignored_at: The first time at which the procedure stopped servers although it could know of this outage.
    """

    database: Database
    host: str
    started_at: float | None
    stopped_at: float
    request: StopRequest | None
    last_view: ClusterView | None
    ignored_at: float = math.inf


class OutageLog:
    """The outages of one run. ``current`` has those that have not ended, and ``latest`` each server's last one."""

    def __init__(self) -> None:
        self.current: dict[Server, ServerOutage] = {}
        self.latest: dict[Server, ServerOutage] = {}
        self.last_view: ClusterView | None = None
        self.has_pod_stops = False
        """Whether the backend reports the pods that Kubernetes deletes. If it does not, they must be predicted."""
        self.needless_transfers: dict[str, float] = {}
        """The time of each host's last needless leadership transfer while another member was known to be down."""
        self.stall_transfers: dict[str, float] = {}
        """The time of each host's last leadership transfer while a fault had left sb stalled."""
        self._started_at: dict[Server, float] = {}
        self._requests: dict[Server, list[StopRequest]] = {}

    def record_request(self, hosts: Iterable[str], request: StopRequest) -> None:
        """Record a request to stop the servers on ``hosts``. nb and sb share a container, so it applies to both."""
        for server in product(DATABASES, hosts):
            self._requests.setdefault(server, []).append(request)
            # A script's action is derived from its effect, so it can be reported after the stop.
            if (outage := self.current.get(server)) is not None:
                outage.request = self._find_request(server, outage.started_at, outage.stopped_at)

    def record_sample(self, sample: QuorumSample) -> list[ServerOutage]:
        """Record which members are running, and return the outages that start with ``sample``."""
        database, down = sample.database, set(sample.members) - sample.running
        for outage in self.list_current(database):
            if outage.host not in down:
                del self.current[database, outage.host]
        for host in sample.running:
            self._started_at.setdefault((database, host), sample.at)
        outages = []
        for host in sorted(down):
            if (server := (database, host)) not in self.current:
                started_at = self._started_at.get(server)
                request = self._find_request(server, started_at, sample.at)
                outages.append(ServerOutage(database, host, started_at, sample.at, request, self.last_view))
                self.current[server] = self.latest[server] = outages[-1]
        for db, host in list(self._started_at):
            if db is database and host not in sample.running:
                del self._started_at[db, host]
        return outages

    def list_current(self, database: Database) -> list[ServerOutage]:
        return [outage for outage in self.current.values() if outage.database is database]

    def _find_request(self, server: Server, started_at: float | None, stopped_at: float) -> StopRequest | None:
        """Return the last request while the server ran. Prefer the procedure's action to Kubernetes' report of it."""
        if started_at is None:
            return None
        requests = [request for request in self._requests.get(server, ()) if started_at <= request.at <= stopped_at]
        own = [request for request in requests if request.method is not StopMethod.CONTROLLER]
        return max(own or requests, key=lambda request: request.at, default=None)
