"""Find the causes of pauses in the servers' logs, in their network traffic and in the commands that ovnswap ran."""

import re
import subprocess
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from bench.large_database.cluster import LargeCluster
from harness.cluster import DATABASES

MIN_TRANSFER_BYTES = 2**20
"""A connection that receives this much between two samples carries a database, and not only the client's writes."""

_SOCKET_PATTERN = re.compile(r"(\S+:(\d+))\s+(\S+:(\d+))\s*\n[^\n]*bytes_received:(\d+)")
_BUSY_PATTERN = re.compile(r"Unreasonably long (\d+)ms poll interval \((\d+)ms user, (\d+)ms")
_LOGGED_CAUSES = {
    "received leadership transfer": "leadership transfer",
    "timeout expired, starting election": "election timeout",
    "Database compaction took": "compaction",
    "lock acquired": "reconnect",
    "IDL reconnected": "reconnect",
    "opened log file": "start",
}


@dataclass(frozen=True, order=True)
class Event:
    """Something that a program on ``node`` did between two times. ``program`` is nb, sb, northd or ovnswap."""

    started: float
    ended: float
    cause: str
    program: str
    node: str
    cpu: float = 0.0


class TrafficWatcher(threading.Thread):
    """Samples the TCP counters of every node, and records snapshots and downloads in ``events``."""

    def __init__(self, cluster: LargeCluster) -> None:
        super().__init__(daemon=True)
        self.events: list[Event] = []
        self.stop_requested = threading.Event()
        self._hosts = cluster.lab.machines.hosts
        self._received: dict[tuple[str, str], int] = {}

    def run(self) -> None:
        previous = time.time()
        while not self.stop_requested.wait(1.0):
            now = time.time()
            for node, host in self._hosts.items():
                listing = host.start(["ss", "-tinH", "state", "established"], stdout=subprocess.PIPE).communicate()[0]
                self.events += [Event(previous, now, *transfer, node) for transfer in self._find_transfers(listing)]
            previous = now

    def _find_transfers(self, listing: bytes) -> Iterator[tuple[str, str]]:
        for local, local_port, peer, peer_port, total in _SOCKET_PATTERN.findall(listing.decode()):
            received = int(total) - self._received.get((local, peer), 0)
            self._received[local, peer] = int(total)
            if received < MIN_TRANSFER_BYTES:
                continue
            for db in DATABASES:
                if db.raft_port in (int(local_port), int(peer_port)):
                    yield "snapshot", db.value
                elif db.client_port == int(peer_port):
                    yield "download", db.value


def _read_log(path: Path, program: str, node: str) -> Iterator[Event]:
    for line in path.read_text(errors="replace").splitlines() if path.exists() else ():
        if not re.match(r"\d{4}-\S+Z\|", line):
            continue
        at = datetime.fromisoformat(line.partition("|")[0]).timestamp()
        if busy := _BUSY_PATTERN.search(line):
            elapsed, user, system = (int(value) / 1000 for value in busy.groups())
            yield Event(at - elapsed, at, "busy", program, node, user + system)
        for text, cause in _LOGGED_CAUSES.items():
            if text in line and "pre-vote" not in line:  # A pre-vote starts no term.
                yield Event(at, at, cause, program, node)


def collect_events(cluster: LargeCluster, traffic: TrafficWatcher) -> list[Event]:
    """Return all events since the cluster started, in chronological order."""
    events = list(traffic.events)
    events += [Event(usage.started, usage.ended, "read", "ovnswap", node, usage.cpu) for node, usage in cluster.reads]
    events += [Event(at, at, "probe", "ovnswap", "") for at in cluster.probe_writes]
    for node, host in cluster.lab.machines.hosts.items():
        events += _read_log(host.log / "ovn-northd.log", "northd", node)
        for db in DATABASES:
            events += _read_log(host.log / f"ovsdb-server-{db}.log", db.value, node)
    return sorted(events)


def _overlaps(event: Event, started: float, ended: float) -> bool:
    return event.started <= ended and event.ended >= started


def _explain_busy_program(busy: Event, events: list[Event]) -> str:
    """Return why a program did not return to its main loop. Data is sent after it was serialized, hence the margin."""
    nearby = [event for event in events if _overlaps(event, busy.started - 1.5, busy.ended + 2.5)]
    local = {event.cause for event in nearby if event.node == busy.node and event.program == busy.program}
    if busy.program == "northd":
        if any(event.cause == "download" and event.node == busy.node for event in nearby):
            return "download"
        # ovn-northd may first finish an earlier computation, so the trigger can be one computation in the past.
        earlier = [event for event in events if _overlaps(event, 2 * busy.started - busy.ended - 2, busy.ended)]
        has_reconnected = any(event.cause == "reconnect" and event.node == busy.node for event in earlier)
        if has_reconnected or any(event.cause == "leadership transfer" for event in earlier):
            return "ovn-northd recomputes after reconnecting"
        return "our probe" if any(event.cause == "probe" for event in earlier) else "ovn-northd recomputes"
    if "compaction" in local:
        return "compaction"
    if "start" in local:
        return "server loads its file"
    for cause in ("snapshot", "download"):
        if any(event.cause == cause and event.program == busy.program for event in nearby):
            return cause
    return "our reads" if any(event.cause == "read" and event.node == busy.node for event in nearby) else "unknown"


def explain(started: float, ended: float, programs: set[str], events: list[Event]) -> dict[str, float]:
    """Return the causes for which ``programs`` were busy during a pause, each with the seconds that it overlaps."""
    causes: dict[str, float] = {}
    for event in events:
        if event.program not in programs or not _overlaps(event, started - 0.5, ended):
            continue
        if event.cause == "busy":
            cause = _explain_busy_program(event, events)
            overlap = min(ended, event.ended) - max(started, event.started)
            causes[cause] = max(causes.get(cause, 0.0), round(overlap, 1))
        elif event.cause in ("leadership transfer", "election timeout"):
            causes.setdefault(event.cause, 0.0)
    return dict(sorted(causes.items(), key=lambda item: -item[1]))
