"""The sizes of a cluster's databases, the memory that ovn-central may use, and timeouts that grow with the size."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from harness.cluster.view import ClusterView, Database
from harness.util.quantities import parse_quantity

MIB = 1 << 20

MIN_MODELED_MIB = 4
"""The file size from which a size matters. Below it, no operation occupies a server for more than half a second."""

LOAD_SECONDS_PER_BYTE = 2.5e-6
"""The extra time that an operation gets for each byte of the database, in seconds.

The value is three times the time per byte for loading 60 MB from a peer, which was measured on a busy machine.
"""


class DatabaseSizes(NamedTuple):
    """The sizes of the files of nb and sb, in MiB.

    A file also contains the Raft log since its last compaction, so it can be much larger than the data.
    """

    nb: int
    sb: int

    def of(self, database: Database) -> int:
        return self.nb if database is Database.NB else self.sb

    def __str__(self) -> str:
        return f"{self.nb} MiB of nb and {self.sb} MiB of sb"


def significant_sizes(nb_bytes: int | None, sb_bytes: int | None) -> DatabaseSizes | None:
    """Return the sizes in MiB, or None if both files are small or have an unknown size."""
    sizes = DatabaseSizes((nb_bytes or 0) // MIB, (sb_bytes or 0) // MIB)
    return sizes if max(sizes) >= MIN_MODELED_MIB else None


def database_sizes(view: ClusterView) -> DatabaseSizes | None:
    """Return the sizes of the largest files in ``view``. See :func:`significant_sizes`."""
    return significant_sizes(view.file_bytes(Database.NB), view.file_bytes(Database.SB))


def read_memory_limit(container: Mapping[str, Any]) -> int | None:
    """Return the memory limit of a container in bytes, or None if its object shows no valid limit.

    The pod's object is more reliable than /sys/fs/cgroup, which shows the node's limits in a container that mounts the
    node's /sys.
    """
    try:
        limit = int(parse_quantity(container["resources"]["limits"]["memory"]))
    except KeyError, TypeError, ValueError:
        return None
    return limit if limit > 0 else None  # The kubelet treats 0 as unlimited.


def extend_timeout(timeout: float, size: int | None) -> float:
    """Return ``timeout`` plus the time to load, send or convert ``size`` bytes. An unknown size adds nothing."""
    return timeout + LOAD_SECONDS_PER_BYTE * (size or 0)
