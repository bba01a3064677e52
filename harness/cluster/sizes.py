"""The sizes of a cluster's databases, and the memory that ovn-central may use."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.util.quantities import parse_quantity

MIB = 1 << 20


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
