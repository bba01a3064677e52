"""The sizes of a cluster's databases, and the memory that ovn-central may use."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from harness.cluster.view import ClusterView, Database
from harness.util.quantities import parse_quantity

MIB = 1 << 20

MIN_MODELED_MIB = 4
"""The file size from which a size matters. Below it, no operation occupies a server for more than half a second."""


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
    except (KeyError, TypeError, ValueError):
        return None
    return limit if limit > 0 else None  # The kubelet treats 0 as unlimited.
