"""Convert a clustered file to a standalone database, as ``ovsdb-tool cluster-to-standalone`` does.

A standalone database is represented by its commands in file order. :mod:`fake_raft.file_loading` determines how many
of them OVSDB loads.
"""

from fake_raft.disk import CommitRecord, Disk, EntryRecord
from fake_raft.file_data import Json, marker_transaction


def copy_entries(disk: Disk) -> tuple[str, ...]:
    """Return the commands that the tool writes after the snapshot (ovsdb/ovsdb-tool.c).

    The tool ignores indexes. It copies entries that a later leader overwrote, and it continues after a gap.

    A marker does not store the UUID of its row, so this function assigns one. If a marker was overwritten and then
    retried, the retry becomes a JSON transaction that inserts a second row with the same name.
    """
    commands: list[str] = []
    live = dict.fromkeys(disk.header.data, 0)  # The lowest index of each marker in the log so far.
    first_entries: dict[str, str] = {}
    end = disk.header.prev_index + 1
    for record in disk.records:
        if not isinstance(record, EntryRecord):
            continue
        if record.position < end:
            live = {marker: index for marker, index in live.items() if index < record.position}
        end, data = record.position + 1, record.entry.data
        if isinstance(data, Json):
            commands.append(data)
        # A real server rejects a retry whose row already exists, so its file would not have that entry.
        elif data is not None and data not in live:
            live[data] = record.position
            # A later leader can restore an overwritten entry. That is the same row again, not a retry.
            entry_id = f"{record.entry.term}.{record.position}"
            is_retry = first_entries.setdefault(data, entry_id) != entry_id
            commands.append(Json(marker_transaction(data, "Address_Set", "name", entry_id)) if is_retry else data)
    return tuple(commands)


def find_gap(disk: Disk) -> str:
    """Describe the first entry index or commit index beyond the end of the log, or return "" if there is none."""
    last = disk.header.prev_index
    for number, record in enumerate(disk.records, start=1):
        if isinstance(record, EntryRecord):
            if record.position > last + 1:
                return f"record {number} has index {record.position}, but the log ends at index {last}"
            last = record.position
        elif isinstance(record, CommitRecord) and record.position > last:
            return f"record {number} commits index {record.position}, but the log ends at index {last}"
    return ""
