"""Record the quorum of a lab's real servers whenever one of them stops, and whenever their statuses are read."""

from __future__ import annotations

import subprocess
import threading
from collections.abc import Callable, Iterable

from harness.cluster import DATABASES, Database, Report
from harness.cluster.runs.quorum import QuorumLog, QuorumReader
from harness.executors.ovsdb.container_runtime import ProcessRuntime


class QuorumWatcher:
    """The last status of each server process, combined with whether that process is still running.

    A stop takes effect immediately, so no outage can start and end between two polls. A start or a configuration change
    takes effect with the next status. ``now`` returns the time on the executor's clock.
    """

    def __init__(self, machines: ProcessRuntime, now: Callable[[], float]) -> None:
        self._machines = machines
        self._now = now
        self._log = QuorumLog()
        self._lock = threading.Lock()
        self._reports: dict[tuple[str, Database], tuple[subprocess.Popen[bytes], Report]] = {}
        for machine in machines.hosts.values():
            machine.on_process_change = self.update

    def running_servers(self) -> list[tuple[Database, str]]:
        """Return the database and the node of each server process that is neither dead nor paused."""
        return [
            (database, node)
            for database in DATABASES
            for node in self._machines.hosts
            if self._find_running_process(node, database) is not None
        ]

    def update(self, reports: Iterable[Report] = ()) -> None:
        """Record the current quorum, given the new statuses in ``reports``. Any thread may call this."""
        with self._lock:
            for report in reports:
                if (process := self._find_running_process(report.node, report.database)) is not None:
                    self._reports[report.node, report.database] = process, report
            for database in DATABASES:
                current = [
                    report
                    for process, report in self._reports.values()
                    if report.database is database and process is self._find_running_process(report.node, database)
                ]
                self._log.record(self._now(), database, current)

    def open_reader(self) -> QuorumReader:
        with self._lock:
            return self._log.open_reader(self._now())

    def _find_running_process(self, node: str, database: Database) -> subprocess.Popen[bytes] | None:
        machine = self._machines.hosts[node]
        process = machine.servers.get(database)
        if process is None or process.poll() is not None or process.pid in machine.paused_pids:
            return None
        return process
