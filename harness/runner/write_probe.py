"""A write probe for real clusters, which measures write stalls and detects lost writes.

The probe increments a counter under the key ``ovnswap`` in the ``external_ids`` of NB_Global and SB_Global. Its
transactions change nothing else, and it removes the key at the end. That column is reserved for the network management
system (ovn-nb(5), External IDs), and ovn-controller ignores it (``ovsdb_idl_omit`` in its source). Since OVN 24.03,
ovn-northd does no work for it either. Older versions recompute all flows after any change, so the probe writes less
often there.
"""

from __future__ import annotations

import json
import re
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.client_history import Client, History, Write
from harness.errors import OvnswapError
from harness.executor import Capability, LabExecutor, Reply
from harness.runner.executor_wrapper import ExecutorWrapper

PROBE_KEY = "ovnswap"
INTERVAL, SLOW_INTERVAL = 2.0, 10.0
"""The seconds between a response and the probe's next write.

``INTERVAL`` is the default. ``SLOW_INTERVAL`` is the minimum before OVN 24.03, where each write makes ovn-northd
recompute all flows.
"""

RECOMPUTE_MULTIPLIER = 5
"""The interval between the probe's writes before OVN 24.03, as a multiple of ovn-northd's longest recomputation.

In those releases, each write makes ovn-northd recompute all flows. The multiplier limits the load that this adds.
"""

INCREMENTAL_NORTHD_RELEASE = (3, 3)
"""The OVS release that ships with OVN 24.03, the first release whose ovn-northd ignores the probe's writes."""

WRITE_TIMEOUT = 5
"""The timeout of a write, in seconds. The write is then retried through another member."""

RETRY_DELAY = 0.5

PodCommandRunner = Callable[[str, Sequence[str], float], Reply]
"""Runs a command in a pod's ovn-central container, with a timeout in seconds."""


@dataclass(frozen=True, slots=True)
class ProbeHistory(History):
    """The writes of the probe. Stalls are measured as the latency of each write.

    The gaps between writes cannot be used, because the probe pauses on purpose. ``failure_reason`` is the reason why
    the probe could not write at all.
    """

    failure_reason: str = ""

    def gaps(self, database: Database) -> list[tuple[float, float]]:
        writes = (write for write in self.writes if write.database is database)
        return [(w.invoked, w.acknowledged or self.stopped) for w in writes] or [(self.started, self.started)]


def probe_failure(history: History) -> str:
    """Return the reason why write stalls were not measured, or "" if they were."""
    return history.failure_reason if isinstance(history, ProbeHistory) else ""


class WriteProbe(ExecutorWrapper):
    """An executor wrapper that adds a write probe to the real cluster ``inner``.

    The callback ``may_write`` must raise an error if the run has lost its lock.
    """

    def __init__(self, inner: LabExecutor, run_id: str, run: PodCommandRunner, may_write: Callable[[], None]) -> None:
        super().__init__(inner)
        self._run_id = run_id
        self._run = run
        self._check_lock = may_write
        self._view: ClusterView | None = None
        self._writes: dict[Database, list[Write]] = {database: [] for database in DATABASES}
        self._started = 0.0
        self._stopped: float | None = None
        self._failure = ""
        self._stop_requested = threading.Event()
        self._threads: list[threading.Thread] = []

    @property
    def capabilities(self) -> frozenset[Capability]:
        return self.inner.capabilities | {Capability.CLIENT}

    def view(self) -> ClusterView:
        self._view = self.inner.view()
        return self._view

    def client(self) -> Client:
        return self

    def start(self, *, sparing: bool = False) -> None:
        """Start writing. ``sparing`` has no effect, because the probe already writes as rarely as possible."""
        self._started = self.now()
        release = re.match(r"v?(\d+)\.(\d+)", self.view().versions.ovs)
        interval = INTERVAL
        if release is None or (int(release[1]), int(release[2])) < INCREMENTAL_NORTHD_RELEASE:
            # Each write causes a full recomputation, so ask ovn-northd how long its longest one has taken.
            command = ("ovn-appctl", "-t", "ovn-northd", "stopwatch/show", "ovn-northd-loop")
            output = " ".join(self._run(pod, command, WRITE_TIMEOUT).text for pod in self._pods(Database.NB).values())
            interval = max(
                [
                    SLOW_INTERVAL,
                    *(
                        RECOMPUTE_MULTIPLIER * int(milliseconds) / 1000
                        for milliseconds in re.findall(r"Maximum: (\d+) msec", output)
                    ),
                ]
            )
        for database in DATABASES:
            self._threads.append(threading.Thread(target=self._write, args=(database, interval), daemon=True))
            self._threads[-1].start()

    def stop(self) -> History:
        self._stop_requested.set()
        for thread in self._threads:
            thread.join(2 * WRITE_TIMEOUT)
        self._stopped = self._stopped or self.now()
        return self.history()

    def history(self) -> History:
        writes = sorted((w for each in self._writes.values() for w in tuple(each)), key=lambda write: write.invoked)
        return ProbeHistory(self._started, self._stopped or self.now(), tuple(writes), failure_reason=self._failure)

    def rows(self, database: Database, node: str) -> frozenset[str] | None:
        """Return the writes that the server on ``node`` has applied, or None if it does not respond.

        Each write overwrites one counter, so a stored value of N stands for the writes 1 to N.
        """
        pod = self._pods(database).get(node)
        reply = self._transact(database, pod, {"op": "select", "columns": ["external_ids"]}) if pod else None
        if reply is None:
            return None
        match = re.search(rf'"{PROBE_KEY}", *"{re.escape(self._run_id)} (\d+)"', reply)
        return frozenset(map(str, range(1, int(match[1]) + 1))) if match is not None else frozenset()

    def remove_key(self) -> list[str]:
        """Remove the probe's key, and return the manual command for each database in which that failed.

        Do nothing if the lock was lost, because the new holder now uses the key.
        """
        touched = [database for database in DATABASES if self._writes[database]] if self._has_lock() else []
        return [
            f"kubectl ko {database}ctl remove {database.value.upper()}_Global . external_ids {PROBE_KEY}"
            for database in touched
            if not any(self._write_value(database, pod, None) for pod in self._pods(database).values())
        ]

    def _has_lock(self) -> bool:
        with suppress(OvnswapError):
            self._check_lock()
            return True
        return False

    def _write(self, database: Database, interval: float) -> None:
        """Increment the counter until the probe stops.

        No write starts while it is uncertain whether the run still holds its lock. The write would have to wait for the
        lock, and that time would be counted as a database stall.
        """
        writes, tries = self._writes[database], 0
        while not self._stop_requested.is_set():
            if self._has_lock():
                writes.append(Write(database, str(len(writes) + 1), self.now(), None))
            while writes and writes[-1].acknowledged is None and not self._stop_requested.is_set():
                pods = [*self._pods(database).values()] if self._has_lock() else []
                if pods and self._write_value(database, pods[tries % len(pods)], f"{self._run_id} {writes[-1].row}"):
                    writes[-1] = replace(writes[-1], acknowledged=self.now())
                else:
                    tries += 1
                    self._stop_requested.wait(RETRY_DELAY)
                if self._failure:
                    writes.clear()
                    return
            self._stop_requested.wait(interval)

    def _pods(self, database: Database) -> dict[str, str]:
        """Map each member's node to its pod, based on the latest view. The leader comes first."""
        view = self._view or self.view()
        members = sorted((not status.is_leader, node) for node, status in view.statuses(database) if status.is_member)
        pods = ((node, view.central_pod(node)) for _, node in members)
        return {node: pod.name for node, pod in pods if pod is not None}

    def _write_value(self, database: Database, pod: str, value: str | None) -> bool:
        """Set the probe's key, or remove it if ``value`` is None. Other keys in the column are preserved."""
        changes: list[object] = [["external_ids", "delete", ["set", [PROBE_KEY]]]]
        if value is not None:
            changes.append(["external_ids", "insert", ["map", [[PROBE_KEY, value]]]])
        return self._transact(database, pod, {"op": "mutate", "mutations": changes}) is not None

    def _transact(self, database: Database, pod: str, operation: dict[str, object]) -> str | None:
        """Run ``operation`` on the member in ``pod``. Return its response, or None on failure."""
        table = {"table": f"{database.value.upper()}_Global", "where": []}
        socket = f"unix:/var/run/ovn/ovn{database}_db.sock"
        transaction = json.dumps([database.schema, {**operation, **table}])
        command = "ovsdb-client", f"--timeout={WRITE_TIMEOUT}", "transact", socket, transaction
        reply = self._run(pod, command, WRITE_TIMEOUT + 1.0)
        if "executable file not found" in reply.text:  # Every container runtime reports this error from Go's os/exec.
            self._failure = f"pod {pod} has no ovsdb-client"
        return reply.text if reply.ok and '"error"' not in reply.text else None
