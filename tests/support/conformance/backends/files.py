"""An equivalent of ``ovsdb-tool check-cluster`` for the files of simulated servers."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from fake_raft.disk import CommitRecord, Disk, EntryRecord, LeaderRecord, TermRecord
from fake_raft.messages import Entry


@dataclass(slots=True)
class Findings:
    """The state collected from all files.

    * ``entries`` maps (term, index) to the entry.
    * ``committed`` maps an index to the entry and the earliest term in which it was seen committed.
    * ``led`` maps a term to the leader's log end and log at the time of its election.
    """

    entries: dict[tuple[int, int], Entry] = field(default_factory=dict)
    committed: dict[int, tuple[Entry, int]] = field(default_factory=dict)
    led: dict[int, tuple[int, dict[int, Entry]]] = field(default_factory=dict)
    complaints: list[str] = field(default_factory=list)


def check(disks: Sequence[Disk]) -> str:
    """Return the first inconsistency in the files, or an empty string.

    This checks log matching, one committed entry per index, leader completeness, and that each file lists its own
    server.
    """
    findings = Findings()
    for disk in disks:
        replay(disk, findings)
    for term, (end, log) in findings.led.items():
        for index, (entry, commit_term) in findings.committed.items():
            if commit_term < term and (index >= end or log.get(index, entry) != entry):
                findings.complaints.append(
                    f"the leader of term {term} lacks index {index}, committed in term {commit_term}"
                )
    findings.complaints += [f"no configuration lists server {disk.sid[:4]}" for disk in disks if not is_listed(disk)]
    return next(iter(findings.complaints), "")


def is_listed(disk: Disk) -> bool:
    """Return whether a configuration in the file lists the file's own server.

    A crash while joining can prevent this.
    """
    configurations = [dict(disk.header.servers), *(entry.servers or {} for entry in disk.log().values())]
    return any(disk.sid in servers for servers in configurations)


def replay(disk: Disk, findings: Findings) -> None:
    """Replay the records of one file, and collect its entries, commits and elections."""
    term, end, commit = disk.header.prev_term, disk.header.prev_index + 1, disk.header.prev_index
    log: dict[int, Entry] = {}
    for record in disk.records:
        if isinstance(record, TermRecord):
            term = record.term
        elif isinstance(record, EntryRecord):
            for index in range(record.position, end):
                log.pop(index, None)
            log[record.position], end = record.entry, record.position + 1
            term = max(term, record.entry.term)
            if findings.entries.setdefault((record.entry.term, record.position), record.entry) != record.entry:
                findings.complaints.append(f"two entries of term {record.entry.term} at index {record.position}")
        elif isinstance(record, CommitRecord):
            for index in range(commit + 1, record.position + 1):
                if index in log:
                    record_commit(findings, index, log[index], term)
            commit = max(commit, record.position)
        elif isinstance(record, LeaderRecord) and record.sid == disk.sid:
            findings.led[record.term] = (end, dict(log))


def record_commit(findings: Findings, index: int, entry: Entry, term: int) -> None:
    known_entry, commit_term = findings.committed.setdefault(index, (entry, term))
    if known_entry != entry:
        findings.complaints.append(f"two entries were committed at index {index}")
    findings.committed[index] = (known_entry, min(commit_term, term))
