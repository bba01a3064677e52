"""Reproduce the order in which OVS iterates over servers, which is that of a hash map keyed by server ID.

The hash of a UUID is its first 32 bits. A map starts with one bucket, grows to four at two entries, and then doubles. A
new entry goes to the front of its bucket, and resizing reverses the order within each bucket (lib/hmap.c, lib/uuid.h).

A real map does not shrink. This is not modelled, so the order within a bucket can differ after removals.
"""

from collections.abc import Iterable
from functools import lru_cache


def bucket_order(sids: Iterable[str]) -> tuple[str, ...]:
    """Return ``sids``, which are given oldest first, in hash map order."""
    return cached_bucket_order(tuple(sids))


@lru_cache(maxsize=1024)
def cached_bucket_order(sids: tuple[str, ...]) -> tuple[str, ...]:
    """Compute :func:`bucket_order`. The result is cached because every member of a configuration needs it."""
    buckets: list[list[str]] = [[]]
    for count, sid in enumerate(sids, start=1):
        buckets[uuid_hash(sid) & (len(buckets) - 1)].insert(0, sid)
        if count // 2 > len(buckets) - 1:
            inserted = [item for bucket in buckets for item in bucket]
            buckets = [[] for _ in range(max(4, 2 * len(buckets)))]
            for item in inserted:
                buckets[uuid_hash(item) & (len(buckets) - 1)].insert(0, item)
    return tuple([sid for bucket in buckets for sid in bucket])


@lru_cache(maxsize=1024)
def uuid_hash(sid: str) -> int:
    """Return the first 32 bits of a UUID. For any other ID, return the sum of its bytes to keep the order defined."""
    try:
        return int(sid[:8], 16)
    except ValueError:
        return sum(sid.encode())
