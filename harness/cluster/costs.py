"""The time and the memory that OVN needs for large databases, and the election timer that follows from them.

The simulator and the preflight checks share this model.

The times and the memory were measured with ``bench.large_database``. Other hardware and other rows can differ
by a factor of two or more.
"""

import math
import re
from dataclasses import dataclass

from harness.cluster import CENTRAL, ClusterView, Database, northd, saved_fields
from harness.cluster.kube_ovn_releases import ovs_patch_release, probes_check_files
from harness.cluster.sizes import DatabaseSizes, database_sizes

TIMER_MARGIN = 2.0
"""The suggested election timer, as a multiple of the expected pause.

A pause can start a third of the timer after the last heartbeat. The rest of the margin is for slower machines.
"""

MAX_TIMER_MS = 600_000
"""The longest election timer that ovsdb-server accepts (ovsdb/raft.c)."""


@dataclass(frozen=True, slots=True)
class CostProfile:
    """The seconds that each long operation takes per MiB of a database file, in one family of OVS releases.

    Attributes:
        load: A server reads its file when it starts.
        send_snapshot: A leader sends the database to a joining server.
        install_snapshot: A joining server stores and applies that database.
        compaction: A server rewrites its file.
        dump: A server replies to ``ovsdb-client backup``.
        download: A leader replies to a client that has no copy of the database, such as a new ovn-northd.
        northd_parse: ovn-northd reads that reply.
        northd_recompute: ovn-northd computes sb again after it has reconnected or taken over. This is per MiB of sb.
        northd_catch_up: ovn-northd handles the changes that arrived while the leader of sb was busy. This is per MiB of
          sb. The OVN releases that come with OVS before 3.3 compute all of sb again, and later ones work incrementally.
        blocking_share: The longest fraction of an operation in which the server cannot send heartbeats or handle Raft
          messages. OVS 3.3 and later run Raft periodically during the rest (lib/cooperative-multitasking.c).
    """

    load: float
    send_snapshot: float
    install_snapshot: float
    compaction: float
    dump: float
    download: float
    northd_parse: float
    northd_recompute: float
    northd_catch_up: float
    blocking_share: float

    def longest_block(self, mib: int) -> float:
        """Return the longest time for which a change keeps the leader of a database of this size from running Raft."""
        return max(self.download, self.send_snapshot) * self.blocking_share * mib


BEFORE_OVS_3_3 = CostProfile(
    load=0.09,
    send_snapshot=0.005,
    install_snapshot=0.08,
    compaction=0.07,
    dump=0.09,
    download=0.09,
    northd_parse=0.05,
    northd_recompute=0.08,
    northd_catch_up=0.07,
    blocking_share=1.0,
)
SINCE_OVS_3_3 = CostProfile(
    load=0.075,
    send_snapshot=0.005,
    install_snapshot=0.075,
    compaction=0.075,
    dump=0.10,
    download=0.095,
    northd_parse=0.05,
    northd_recompute=0.04,
    northd_catch_up=0.0,
    blocking_share=0.15,
)

MEMORY_PER_MIB = 27
"""The peak memory of an ovn-central container, as a multiple of the total size of its two files."""

PROBE_MEMORY_PER_MIB = 10
"""The peak memory of a probe that runs ``ovsdb-tool check-cluster``, as a multiple of that file's size."""

CONCURRENT_PROBES = 2
"""The readiness and the liveness probe can run at the same time. Each of them checks one file after the other."""


def cost_profile(ovs: str) -> CostProfile:
    """Return the costs of an OVS release such as ``3.5.0`` or ``newest``. An unknown release gets the higher costs."""
    match = re.match(r"v?(\d{1,3})\.(\d{1,3})", ovs)
    is_recent = ovs == "newest" or (match is not None and (int(match[1]), int(match[2])) >= (3, 3))
    return SINCE_OVS_3_3 if is_recent else BEFORE_OVS_3_3


def cluster_costs(view: ClusterView) -> CostProfile:
    """Return the costs of the cluster's OVS release, or of the one that its Kube-OVN release ships."""
    return cost_profile(view.versions.ovs or ovs_patch_release(view.versions.kube_ovn))


def peak_memory_mib(sizes: DatabaseSizes, kube_ovn: str) -> int:
    """Return the memory that the servers, ovn-northd and the probes are expected to need in one container.

    The probes of an unknown release are assumed to read the files.
    """
    mib = MEMORY_PER_MIB * (sizes.nb + sizes.sb)
    if not kube_ovn or probes_check_files(kube_ovn):
        mib += CONCURRENT_PROBES * PROBE_MEMORY_PER_MIB * max(sizes)
    return mib


def expected_start_seconds(view: ClusterView, sizes: DatabaseSizes) -> float:
    """Return the time for which a container is expected to fail its probes while it loads both databases or joins."""
    costs = cluster_costs(view)
    return max(costs.load, costs.send_snapshot + costs.install_snapshot) * (sizes.nb + sizes.sb)


def expected_pause(view: ClusterView, database: Database) -> float:
    """Return the seconds for which the leader is expected to send no heartbeats when a pod starts, or 0 if unknown."""
    if (sizes := database_sizes(view)) is None:
        return 0.0
    return cluster_costs(view).longest_block(sizes.of(database))


def suggested_timer_ms(view: ClusterView, database: Database) -> int | None:
    """Return a longer timer if the leader's is shorter than its expected pause, or else None."""
    pause = expected_pause(view, database)
    if not pause or (leader := view.leader(database)) is None or pause * 1000 <= leader[1].election_timer:
        return None
    return min(math.ceil(pause * TIMER_MARGIN) * 1000, MAX_TIMER_MS)


def expected_download_seconds(view: ClusterView) -> float:
    """Return the time that the leader of the larger database needs to reply to a new ovn-northd."""
    sizes = database_sizes(view)
    return 0.0 if sizes is None else cluster_costs(view).download * max(sizes)


def suggested_probe_ms(view: ClusterView) -> int | None:
    """Return a longer probe interval if a new ovn-northd would disconnect during its download, or else None."""
    interval_ms, seconds = northd.get_probe_interval(view), expected_download_seconds(view)
    # A client sends a probe after one interval, and disconnects after another (lib/reconnect.c).
    if not interval_ms or seconds * 1000 <= 2 * interval_ms:
        return None
    return math.ceil(seconds * TIMER_MARGIN) * 1000


def next_timer_ms(current: int, target: int) -> int:
    """Return the next value on the way to ``target``. ovsdb-server lets each change at most double the timer."""
    return min(2 * current, target)


def saved_timer_ms(view: ClusterView, database: Database) -> int | None:
    """Return the timer from before a run raised it, or None if no run has to restore it."""
    central = view.workload(CENTRAL)
    return central.saved.get(saved_fields.ELECTION_TIMERS[database]) if central is not None else None
