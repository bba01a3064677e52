"""Database files with overwritten entries or a gap. Each entry is written as (index, term, row)."""

from collections.abc import Iterable

from fake_raft.disk import Disk, EntryRecord
from fake_raft.messages import Entry

RETRIED = ((2, 1, "a"), (3, 1, "x"), (3, 2, None), (4, 2, "x"), (5, 2, "b"))
OVERWRITTEN = ((2, 1, "a"), (3, 1, "x"), (3, 2, None), (4, 2, "b"))
GAP = ((2, 1, "a"), (4, 1, "b"))
SERVER_ID, CLUSTER_ID = (f"{digit * 8}-0000-4000-8000-000000000000" for digit in "12")


def build_disk(entries: Iterable[tuple[int, int, str | None]]) -> Disk:
    """Return an nb file whose records are ``entries``, none of which is marked as committed."""
    disk = Disk.create_cluster("OVN_Northbound", "tcp:[172.18.0.3]:6643", SERVER_ID, CLUSTER_ID)
    disk.records += [EntryRecord(index, Entry(term, row)) for index, term, row in entries]
    return disk
