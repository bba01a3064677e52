"""The time and the memory that OVN needs for large databases. The simulator and the preflight checks share this model.

The values were measured with the benchmark that docs/explanation/evidence.md describes. Other hardware and other rows
can differ by a factor of two or more.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from harness.cluster.sizes import DatabaseSizes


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
        blocking_share: The fraction of an operation during which the server sends no heartbeats and handles no Raft
          messages. OVS 3.3 and later run Raft during most of a long operation (lib/cooperative-multitasking.c).
    """

    load: float
    send_snapshot: float
    install_snapshot: float
    compaction: float
    dump: float
    download: float
    northd_parse: float
    northd_recompute: float
    blocking_share: float

    def longest_block(self, mib: int) -> float:
        """Return the longest time for which a change keeps the leader of a database of this size from running Raft."""
        return max(self.download, self.send_snapshot) * self.blocking_share * mib


BEFORE_OVS_3_3 = CostProfile(0.08, 0.02, 0.07, 0.06, 0.10, 0.075, 0.06, 0.07, 1.0)
SINCE_OVS_3_3 = CostProfile(0.08, 0.02, 0.07, 0.06, 0.10, 0.085, 0.06, 0.07, 0.4)

MEMORY_PER_MIB = 24
"""The peak memory of an ovn-central container, as a multiple of the total size of its two files."""


def cost_profile(ovs: str) -> CostProfile:
    """Return the costs of an OVS release such as ``3.5.0`` or ``newest``. An unknown release gets the higher costs."""
    match = re.match(r"v?(\d{1,3})\.(\d{1,3})", ovs)
    is_recent = ovs == "newest" or (match is not None and (int(match[1]), int(match[2])) >= (3, 3))
    return SINCE_OVS_3_3 if is_recent else BEFORE_OVS_3_3


def peak_memory_mib(sizes: DatabaseSizes) -> int:
    """Return the memory that both servers and ovn-northd are expected to need in one container during a change."""
    return MEMORY_PER_MIB * (sizes.nb + sizes.sb)
