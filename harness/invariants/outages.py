"""Record when each server stopped, what had asked it to stop, and which faults can have stopped it or kept it down.

``procedure/quorum.py`` evaluates these records.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from itertools import product

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.faults import CLEARING_FAULTS, FAULT_PROPERTIES, Fault, FaultKind, ServerEffect
from harness.cluster.runs.quorum import QuorumSample

type Server = tuple[Database, str]
"""A database and the host of one of its servers."""

FAULT_GRACE_SECONDS = 180.0
"""The grace period after a fault, in seconds on the executor's clock.

During it, the kubelet may still restart a server because of probes that failed during the fault.
"""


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


@dataclass(slots=True)
class FaultPeriod:
    """A fault on one host. ``end`` is infinite while the fault lasts, and equals ``start`` for a crash or a stop."""

    fault: Fault
    start: float
    end: float

    @property
    def effect(self) -> ServerEffect:
        return FAULT_PROPERTIES[self.fault.kind].effect

    def overlaps(self, start: float, end: float) -> bool:
        return self.start <= end and start <= self.end


class FaultHistory:
    """The faults that can affect a server. They may be recorded ahead of other events, so each query takes a time."""

    def __init__(self) -> None:
        self._periods: dict[str, list[FaultPeriod]] = {}
        self._partitions: list[tuple[FaultPeriod, frozenset[str]]] = []
        """Each fault that cuts Raft connections completely, with its hosts."""
        self.link_changes: list[float] = []
        """The times at which those faults have started or ended."""

    def record(self, at: float, fault: Fault, hosts: Sequence[str]) -> None:
        """Record a fault that had an effect. HEAL names no host, and ends the network faults of all."""
        kind, properties = fault.kind, FAULT_PROPERTIES[fault.kind]
        if kind in CLEARING_FAULTS:
            for host in self._periods if kind is FaultKind.HEAL else hosts:
                for period in self.list_periods(host):
                    if FAULT_PROPERTIES[period.fault.kind].ended_by is kind:
                        period.end = min(period.end, at)
        elif properties.effect not in (ServerEffect.UNNOTICED, ServerEffect.NOT_A_FAILURE):
            is_lasting = properties.replaces_files or properties.ended_by is not None
            for host in hosts:
                self._periods.setdefault(host, []).append(FaultPeriod(fault, at, math.inf if is_lasting else at))
        if hosts and properties.partitioned_databases and kind is not FaultKind.LOSS:
            self._partitions.append((self._periods[hosts[0]][-1], frozenset(hosts)))
            self.link_changes.append(at)
        elif kind is FaultKind.HEAL and self._partitions:
            self.link_changes.append(at)

    def list_periods(self, host: str) -> list[FaultPeriod]:
        """Return the faults of ``host`` in the order of their start."""
        return self._periods.get(host, [])

    def is_partitioned(self, host: str, database: Database, at: float) -> bool:
        """Return whether a fault drops Raft traffic of the server on ``host`` at the time ``at``."""
        active = (period.fault.kind for period in self.list_periods(host) if period.overlaps(at, at))
        return any(database in FAULT_PROPERTIES[kind].partitioned_databases for kind in active)

    def is_link_cut(self, host: str, other: str, database: Database, at: float) -> bool:
        """Return whether the servers on two hosts cannot exchange any Raft messages at the time ``at``."""
        cuts: set[FaultKind] = set()
        for period, named in self._partitions if host != other else ():
            kind, named_ends = period.fault.kind, len(named & {host, other})
            if not period.start <= at < period.end:
                continue
            if named_ends == (2 if kind is FaultKind.BRIDGE else 1):
                cuts.add(kind)
            elif named_ends == 2 and kind in (FaultKind.PARTITION, FaultKind.ONE_WAY):
                cuts &= {FaultKind.NB_CUT, FaultKind.SB_CUT}  # These two faults reconnect the nodes that they name.
        return any(database in FAULT_PROPERTIES[kind].partitioned_databases for kind in cuts)

    def find_cause_of_stop(
        self, host: str, *, started_at: float, stopped_at: float, was_requested: bool
    ) -> FaultPeriod | None:
        """Return the fault that stopped a server which ran from ``started_at`` to ``stopped_at``, or None.

        ``was_requested`` is true if a change, such as a pod deletion, had asked the server to stop.
        """
        periods = self.list_periods(host)[::-1]
        for period in periods:
            if period.effect is ServerEffect.STOPS and started_at <= period.start <= stopped_at:
                return period
        if was_requested:
            return None
        # A server that is partitioned, slow or without files can exit, or fail its liveness probe some time later.
        since = max(started_at, stopped_at - FAULT_GRACE_SECONDS)
        recent = (period for period in periods if period.overlaps(since, stopped_at))
        return next((period for period in recent if period.effect is not ServerEffect.DELAYS_START), None)
