"""Fault kinds, their properties, and timed fault plans."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto

from harness.cluster import DATABASES, Database


class FaultKind(Enum):
    """The faults that can be injected. Each executor declares the kinds that it supports.

    **Servers.** CRASH kills the servers in a node's ovn-central pod, and STOP sends them SIGTERM. The kubelet restarts
    them in both cases. PAUSE suspends the processes (SIGSTOP), and RESUME continues them. SLOW_START delays every start
    of the node's ovn-central container by :data:`STARTS_LATE`. SAYS_READY forces the readiness probe of a running
    container to succeed, and SAYS_UNREADY forces it to fail.

    **Machines and disks.** NODE_DOWN powers a node off, and NODE_UP powers it on. WIPE empties the database directory
    while the server is running. NB_DAMAGED and SB_DAMAGED corrupt one database's file so that no server can read it.
    NB_TRUNCATED and SB_TRUNCATED truncate one file in the middle of its last record. ZERO_TAIL kills the
    servers and appends zeros to both files, as a power failure can.
    KEEP_COPY saves a copy of the directory, and STALE_DISK kills the servers and restores that copy. FORGET makes the
    disk acknowledge syncs without persisting data, so a later NODE_DOWN loses all writes since then. DISK_FULL makes
    writes fail, and SLOW_DISK delays every sync by :data:`SYNCS_LATE`. MEND clears the slow-start, readiness, FORGET,
    full-disk and slow-disk faults of the nodes.

    **Kubelet.** KUBELET_STOP stops only the kubelet, and KUBELET_START starts it again. Exec fails immediately, and the
    node turns NotReady after about 45 seconds. Its servers keep voting, even if their pod is deleted.

    **Network.** PARTITION isolates ``nodes`` from all other nodes, in both databases. ONE_WAY drops only the packets
    that ``nodes`` send. NB_CUT and SB_CUT drop only one database's Raft connections. BRIDGE separates two nodes from
    each other, while all other nodes can reach both. DELAY adds latency to the Raft connections of ``nodes``, and LOSS
    drops some of their packets. REORDER gives each connection a different latency, which reorders messages between
    connections. TCP preserves the order within a connection. CLIENT_CUT drops only the connections on the
    client ports (6641 and 6642) to and from ``nodes``, so Raft stays healthy. HEAL clears all network faults on all
    nodes.
    """

    CRASH = "crash"
    STOP = "stop"
    NODE_DOWN = "node-down"
    NODE_UP = "node-up"
    PARTITION = "partition"
    ONE_WAY = "one-way"
    NB_CUT = "nb-only"
    SB_CUT = "sb-only"
    BRIDGE = "bridge"
    DELAY = "delay"
    LOSS = "loss"
    REORDER = "reorder"
    HEAL = "heal"
    PAUSE = "pause"
    RESUME = "resume"
    WIPE = "wipe"
    NB_DAMAGED = "nb-damaged"
    SB_DAMAGED = "sb-damaged"
    KEEP_COPY = "keep-copy"
    STALE_DISK = "stale-disk"
    FORGET = "forget"
    DISK_FULL = "disk-full"
    SLOW_DISK = "slow-disk"
    SLOW_START = "slow-start"
    SAYS_READY = "says-ready"
    SAYS_UNREADY = "says-unready"
    MEND = "mend"
    KUBELET_STOP = "kubelet-stop"
    KUBELET_START = "kubelet-start"
    CLIENT_CUT = "clients-only"
    NB_TRUNCATED = "nb-truncated"
    SB_TRUNCATED = "sb-truncated"
    ZERO_TAIL = "zero-tail"


class ServerEffect(Enum):
    """The effect of a fault on the servers of its nodes. It decides which outages are attributed to the fault."""

    STOPS = auto()
    """A running server stops immediately."""
    DEGRADES = auto()
    """A server keeps running, but can exit or fail its liveness probe later."""
    DELAYS_START = auto()
    """No server stops, but a start is delayed, or the pod is Ready before its servers are."""
    UNNOTICED = auto()
    """Something has failed, but the servers do not notice it."""
    NOT_A_FAILURE = auto()
    """The kind only prepares or clears another fault."""


@dataclass(frozen=True, slots=True)
class FaultProperties:
    """The backend-independent properties of a fault kind. See :data:`FAULT_PROPERTIES`."""

    effect: ServerEffect
    ended_by: FaultKind | None = None
    """The fault kind that clears this fault, or None if the fault is instantaneous.

    HEAL clears faults on all nodes. The other kinds clear them only on the nodes that they name.
    """
    needs_network: bool = False
    """Whether the fault needs a backend that can drop packets between the nodes."""
    partitioned_databases: tuple[Database, ...] = ()
    """The databases whose Raft connections lose packets."""
    is_latent: bool = False
    """Whether the fault has no immediate effect, and only affects later operations such as disk writes.

    ``LabExecutor.count_fault_effects`` counts the operations that such a fault has affected.
    """
    loses_acknowledged_data: bool = False
    """Whether a server may lose data that it has acknowledged."""

    @property
    def replaces_files(self) -> bool:
        """Whether the fault changes the files permanently. A running server may notice it only at its next restart."""
        return self.loses_acknowledged_data and not self.is_latent


FAULT_PROPERTIES: Mapping[FaultKind, FaultProperties] = {
    FaultKind.CRASH: FaultProperties(ServerEffect.STOPS),
    FaultKind.STOP: FaultProperties(ServerEffect.STOPS),
    FaultKind.PAUSE: FaultProperties(ServerEffect.STOPS, ended_by=FaultKind.RESUME),
    FaultKind.RESUME: FaultProperties(ServerEffect.NOT_A_FAILURE),
    FaultKind.NODE_DOWN: FaultProperties(ServerEffect.STOPS, ended_by=FaultKind.NODE_UP),
    FaultKind.NODE_UP: FaultProperties(ServerEffect.NOT_A_FAILURE),
    FaultKind.SLOW_START: FaultProperties(ServerEffect.DELAYS_START, ended_by=FaultKind.MEND, is_latent=True),
    FaultKind.SAYS_READY: FaultProperties(ServerEffect.DELAYS_START, ended_by=FaultKind.MEND, is_latent=True),
    FaultKind.SAYS_UNREADY: FaultProperties(ServerEffect.UNNOTICED, ended_by=FaultKind.MEND, is_latent=True),
    FaultKind.WIPE: FaultProperties(ServerEffect.DEGRADES, loses_acknowledged_data=True),
    FaultKind.NB_DAMAGED: FaultProperties(ServerEffect.DEGRADES, loses_acknowledged_data=True),
    FaultKind.SB_DAMAGED: FaultProperties(ServerEffect.DEGRADES, loses_acknowledged_data=True),
    FaultKind.NB_TRUNCATED: FaultProperties(ServerEffect.DEGRADES, loses_acknowledged_data=True),
    FaultKind.SB_TRUNCATED: FaultProperties(ServerEffect.DEGRADES, loses_acknowledged_data=True),
    FaultKind.ZERO_TAIL: FaultProperties(ServerEffect.STOPS),
    FaultKind.KEEP_COPY: FaultProperties(ServerEffect.NOT_A_FAILURE),
    FaultKind.STALE_DISK: FaultProperties(ServerEffect.STOPS, loses_acknowledged_data=True),
    FaultKind.FORGET: FaultProperties(
        ServerEffect.UNNOTICED, ended_by=FaultKind.MEND, is_latent=True, loses_acknowledged_data=True
    ),
    FaultKind.DISK_FULL: FaultProperties(
        ServerEffect.DEGRADES, ended_by=FaultKind.MEND, is_latent=True, loses_acknowledged_data=True
    ),
    FaultKind.SLOW_DISK: FaultProperties(ServerEffect.DEGRADES, ended_by=FaultKind.MEND, is_latent=True),
    FaultKind.MEND: FaultProperties(ServerEffect.NOT_A_FAILURE),
    FaultKind.KUBELET_STOP: FaultProperties(ServerEffect.UNNOTICED, ended_by=FaultKind.KUBELET_START),
    FaultKind.KUBELET_START: FaultProperties(ServerEffect.NOT_A_FAILURE),
    FaultKind.PARTITION: FaultProperties(
        ServerEffect.DEGRADES, ended_by=FaultKind.HEAL, needs_network=True, partitioned_databases=DATABASES
    ),
    FaultKind.ONE_WAY: FaultProperties(
        ServerEffect.DEGRADES, ended_by=FaultKind.HEAL, needs_network=True, partitioned_databases=DATABASES
    ),
    FaultKind.NB_CUT: FaultProperties(
        ServerEffect.DEGRADES, ended_by=FaultKind.HEAL, needs_network=True, partitioned_databases=(Database.NB,)
    ),
    FaultKind.SB_CUT: FaultProperties(
        ServerEffect.DEGRADES, ended_by=FaultKind.HEAL, needs_network=True, partitioned_databases=(Database.SB,)
    ),
    FaultKind.BRIDGE: FaultProperties(
        ServerEffect.DEGRADES, ended_by=FaultKind.HEAL, needs_network=True, partitioned_databases=DATABASES
    ),
    FaultKind.DELAY: FaultProperties(
        ServerEffect.DEGRADES, ended_by=FaultKind.HEAL, needs_network=True, is_latent=True
    ),
    FaultKind.LOSS: FaultProperties(
        ServerEffect.DEGRADES,
        ended_by=FaultKind.HEAL,
        needs_network=True,
        partitioned_databases=DATABASES,
        is_latent=True,
    ),
    FaultKind.REORDER: FaultProperties(
        ServerEffect.DEGRADES, ended_by=FaultKind.HEAL, needs_network=True, is_latent=True
    ),
    FaultKind.CLIENT_CUT: FaultProperties(ServerEffect.DEGRADES, ended_by=FaultKind.HEAL, needs_network=True),
    FaultKind.HEAL: FaultProperties(ServerEffect.NOT_A_FAILURE, needs_network=True),
}
"""The properties of every fault kind. :func:`kinds_with` derives sets of kinds from this table."""


def kinds_with(predicate: Callable[[FaultProperties], object]) -> frozenset[FaultKind]:
    """Return the fault kinds for whose :class:`FaultProperties` the function ``predicate`` returns a true value."""
    return frozenset(kind for kind, properties in FAULT_PROPERTIES.items() if predicate(properties))


EVERY_FAULT = frozenset(FaultKind)
NETWORK_FAULTS = kinds_with(lambda properties: properties.needs_network)
LATENT_FAULTS = kinds_with(lambda properties: properties.is_latent)
LASTING_FAULTS = kinds_with(lambda properties: properties.ended_by)
CLEARING_FAULTS = tuple(
    dict.fromkeys(properties.ended_by for properties in FAULT_PROPERTIES.values() if properties.ended_by is not None)
)
"""The fault kinds that clear other faults, in the order in which to inject them.

NODE_UP precedes MEND, because a node must be powered on before its containers can start.
"""

STARTS_LATE = 120.0
"""The delay of a slow container start, in seconds on the executor's clock. It simulates an image pull."""

SYNCS_LATE = 1.0
"""The additional latency of each sync on a slow disk, in seconds on the executor's clock."""

LINKS_LATE = 1.0
"""The delay that the DELAY fault adds to each packet, in seconds on the executor's clock."""

REORDER_DELAYS = (0.0, 0.7, 1.4)
"""The delays that the REORDER fault assigns in turn to a node's connections, in seconds on the executor's clock."""


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault on the named ``nodes``. ``nodes`` is empty for HEAL.

    ``is_clean`` makes NODE_DOWN an orderly shutdown, in which ovn-northd releases its lock. Otherwise, the leader of sb
    keeps that lock until the connection times out. The ``kind`` backend ignores it.
    """

    kind: FaultKind
    nodes: tuple[str, ...] = ()
    is_clean: bool = field(default=False, kw_only=True, compare=False, repr=False)

    def __str__(self) -> str:
        return f"{self.kind.value} {','.join(self.nodes)}".strip()


@dataclass(frozen=True, slots=True)
class TimedFault:
    """A fault that happens ``after`` seconds on the executor's clock, counted from when its plan is scheduled."""

    after: float
    fault: Fault


@dataclass(frozen=True, slots=True)
class FaultPlan:
    """A list of faults in chronological order."""

    faults: tuple[TimedFault, ...] = ()
