"""A write probe for real clusters, which measures write stalls and detects lost writes.

The probe increments two counters in NB_Global, both under the key ``ovnswap``, and removes them at the end:

- The counter in ``external_ids`` measures how long nb takes to commit a write. That column is reserved for the network
  management system (ovn-nb(5), External IDs).
- The counter in ``options`` measures how long a change in nb takes to reach sb, because ovn-northd copies that column
  to SB_Global. ovn-kubernetes measures the same with ``options:e2e_timestamp``. ``nb_cfg`` is not used, because every
  ovn-controller responds to it with a write to sb.

Both are timed inside the pod, so the time to start an exec does not count. Since OVN 24.03, ovn-northd recomputes no
flows for either key. Older versions recompute all flows after any change, so the probe writes less often there.
"""

import json
import re
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Pod, health
from harness.cluster.client_history import Client, History, Write
from harness.cluster.failed_queries import has_no_listener
from harness.errors import OvnswapError
from harness.executor import Capability, LabExecutor, Reply
from harness.procedures.steps.command_lines import run_on_leader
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
"""The OVS release that ships with OVN 24.03, the first release whose ovn-northd recomputes no flows for the probe."""

WRITE_TIMEOUT = 5
"""The timeout of a write, in seconds. The write is then retried through another member."""

RETRY_DELAY = 0.5

SECOND_MEMBER_DELAY = 1.0
"""The real seconds after which a write without a response is also sent through another member."""

_EXEC_TIMEOUT = WRITE_TIMEOUT + 3.0

_COLUMNS = {Database.NB: "external_ids", Database.SB: "options"}
"""The column of NB_Global that holds the counter for each database."""

_CLIENT = f"ovsdb-client --timeout={WRITE_TIMEOUT} transact"
_TIMED_TRANSACTIONS = (
    f'date +%s.%N; {_CLIENT} "$1" "$2" || exit $?; if [ -n "$3" ]; then {_CLIENT} "$3" "$4" || exit $?; fi; date +%s.%N'
)
"""A script that runs one or two transactions, each given as a socket and JSON, and prints the time before and after."""

_COMMAND_NOT_FOUND = 127
_CLIENT_TIMED_OUT = 142
"""The exit code of ovsdb-client after its own timeout, which ends it with SIGALRM."""
_SERVER_ERROR = '"error"'
"""The key with which a server rejects a transaction. Other errors of ovsdb-client do not show that a write failed."""

type PodCommandRunner = Callable[[str, Sequence[str], float], Reply]
"""Runs a command in a pod's ovn-central container, with a timeout in seconds."""


@dataclass(frozen=True, slots=True)
class ProbeHistory(History):
    """The writes of the probe. Stalls are measured as the latency of each write.

    The latency of a write to sb is the time from the start of the write in nb until ovn-northd's copy is in sb. The
    gaps between writes cannot be used, because the probe pauses on purpose. ``failure_reason`` is the reason why the
    probe could not write at all. ``interval`` is the pause after each write, in seconds. ``unmeasured`` is the time in
    which no exec reached a server, for the database with the most. A stall in that time is unknown.
    """

    failure_reason: str = ""
    interval: float = INTERVAL
    unmeasured: float = 0.0

    @property
    def is_measured(self) -> bool:
        return not self.failure_reason

    @property
    def pause(self) -> float:
        return self.interval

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
        self._pod_index = dict.fromkeys(DATABASES, 0)
        self._writer_locks = {database: threading.Lock() for database in DATABASES}
        self._client_failures = dict.fromkeys(DATABASES, 0)
        """The number of attempts in which a running server did not complete the write."""
        self._stopped_pods: dict[Database, set[str]] = {database: set() for database in DATABASES}
        """The pods whose latest attempt for the current write found a stopped server."""
        self._unmeasured = dict.fromkeys(DATABASES, 0.0)
        self._has_written = False
        self._started = 0.0
        self._stopped: float | None = None
        self._failure = ""
        self._interval = INTERVAL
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

    def start(self, *, skips_idle_writes: bool = False) -> None:
        """Start writing. ``skips_idle_writes`` has no effect, because the probe writes as rarely as possible."""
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
        self._interval = interval
        for database in DATABASES:
            self._threads.append(threading.Thread(target=self._write, args=(database, interval), daemon=True))
            self._threads[-1].start()

    def write_now(self) -> None:
        """Try one write to each database without waiting for the end of the pause, which can last minutes.

        A failed attempt is not recorded, because the regular writer retries the same value.
        """
        for database, lock in self._writer_locks.items():
            if not lock.acquire(timeout=_EXEC_TIMEOUT):
                continue  # The regular writer is retrying a stalled write.
            try:
                self._try_write(database)
            finally:
                lock.release()

    def stop(self) -> History:
        self._stop_requested.set()
        for thread in self._threads:
            thread.join(2 * WRITE_TIMEOUT)
        self._stopped = self._stopped or self.now()
        return self.history()

    def history(self) -> History:
        writes = sorted((w for each in self._writes.values() for w in tuple(each)), key=lambda write: write.invoked)
        stopped = self._stopped or self.now()
        return ProbeHistory(
            self._started,
            stopped,
            tuple(writes),
            failure_reason=self._failure,
            interval=self._interval,
            unmeasured=max(self._unmeasured.values()),
        )

    def rows(self, database: Database, node: str) -> frozenset[str] | None:
        """Return the writes that the server on ``node`` has applied, or None if it does not respond.

        Each write overwrites one counter, so a stored value of N stands for the writes 1 to N.
        """
        pod = self._pods(database).get(node)
        reply = self._transact(database, pod, {"op": "select", "columns": [_COLUMNS[database]]}) if pod else None
        if reply is None:
            return None
        match = re.search(rf'"{PROBE_KEY}", *"{re.escape(self._run_id)} (\d+)"', reply)
        return frozenset(map(str, range(1, int(match[1]) + 1))) if match is not None else frozenset()

    def remove_key(self) -> list[str]:
        """Remove the probe's keys from nb, and return the manual command if that failed.

        ovn-northd then removes its copy from sb. Do nothing if the lock was lost, because the new holder now uses the
        keys.
        """
        if not self._has_written or not self._has_lock():
            return []
        removal = {"op": "mutate", "mutations": [_delete_key(column) for column in _COLUMNS.values()]}
        if any(self._transact(Database.NB, pod, removal) is not None for pod in self._pods(Database.NB).values()):
            return []
        commands = (f"remove NB_Global . {column} {PROBE_KEY}" for column in _COLUMNS.values())
        return [run_on_leader(self._view or self.view(), Database.NB, f"ovn-nbctl {' -- '.join(commands)}")]

    def _has_lock(self) -> bool:
        with suppress(OvnswapError):
            self._check_lock()
            return True
        return False

    def _write(self, database: Database, interval: float) -> None:
        """Increment the counter until the probe stops."""
        while not self._stop_requested.is_set() and not self._failure:
            with self._writer_locks[database]:
                self._write_next(database)
            if not self._failure:
                self._stop_requested.wait(interval)
        if self._failure:
            self._writes[database].clear()

    def _try_write(self, database: Database) -> None:
        writes, pods = self._writes[database], [*self._pods(database).values()]
        if self._failure or not pods or not self._has_lock():
            return
        row, started = str(len(writes) + 1), self.now()
        seconds = self._attempt_with_fallback(database, pods, row)
        if seconds is not None:
            writes.append(Write(database, row, started, started + seconds))

    def _write_next(self, database: Database) -> None:
        """Write the counter's next value, trying the members in turn until one succeeds, and record the write.

        An attempt that fails early only shows that one pod is unavailable. The write counts as stalled once an attempt
        has timed out or every member has failed. That requires a running server that does not complete the write, or
        too few running members for a quorum. Neither a failed exec nor a stopped minority shows anything about the
        database, so their time is recorded as unmeasured instead.

        No write starts while it is uncertain whether the run still holds its lock. The write would have to wait for the
        lock, and that time would be counted as a database stall.
        """
        if not self._has_lock():
            return
        writes = self._writes[database]
        write = Write(database, str(len(writes) + 1), self.now(), None)
        is_stalled, failures = False, 0
        first_client_failure = self._client_failures[database]
        self._stopped_pods[database].clear()
        while not self._stop_requested.is_set() and not self._failure:
            pods = [*self._pods(database).values()] if not failures or self._has_lock() else []
            started, client_failures = self.now(), self._client_failures[database]
            seconds = self._attempt_with_fallback(database, pods, write.row) if pods else None
            if seconds is not None:
                if is_stalled:
                    writes[-1] = replace(write, acknowledged=started + seconds)
                else:
                    writes.append(replace(write, invoked=started, acknowledged=started + seconds))
                return
            failures += 1
            self._pod_index[database] += 1
            has_timed_out = self.now() - started >= WRITE_TIMEOUT
            if failures < len(pods) and not has_timed_out:
                continue
            if not is_stalled and self._has_database_failed(database, since=first_client_failure):
                is_stalled = True
                writes.append(write)
            self._stop_requested.wait(RETRY_DELAY)
            # A member that is down fails quickly, and does not interrupt a stall that the others confirm.
            has_exec_timed_out = has_timed_out and self._client_failures[database] == client_failures
            if has_exec_timed_out or not is_stalled:
                elapsed = self.now() - started
                self._unmeasured[database] += elapsed
                write = replace(write, invoked=write.invoked + elapsed)
                if is_stalled:
                    writes[-1] = write
        if failures and not is_stalled:  # The probe has stopped, but a failed attempt may have stored the value.
            writes.append(replace(write, invoked=self.now()))

    def _has_database_failed(self, database: Database, *, since: int) -> bool:
        """Check whether running servers have failed more than ``since`` writes, or too few may run for a quorum."""
        if self._client_failures[database] > since:
            return True
        view = self._view or self.view()
        running = {pod.name for pod in view.pods_of(CENTRAL) if _may_run_member(view, database, pod)}
        # The latest view can be older than the stop that an attempt has found.
        running -= self._stopped_pods[database]
        # The servers disagree during a membership change. Only the smallest configuration proves an outage.
        sizes = [len(status.servers) for _, status in view.statuses(database) if status.servers]
        return len(running) < health.majority(min(sizes, default=1))

    def _pods(self, database: Database) -> dict[str, str]:
        """Map each member's node to its pod, based on the latest view. The leader comes first."""
        view = self._view or self.view()
        members = sorted((not status.is_leader, node) for node, status in view.statuses(database) if status.is_member)
        pods = ((node, view.central_pod(node)) for _, node in members)
        return {node: pod.name for node, pod in pods if pod is not None}

    def _attempt_with_fallback(self, database: Database, pods: Sequence[str], row: str) -> float | None:
        """Write through the current member and, while it is slow, through the others. Return the shortest latency.

        One busy or frozen member is not a stall of the database. All attempts end before this returns, so that none of
        them is still running when the next value is written.
        """
        index, started = self._pod_index[database] % len(pods), self.now()
        latencies: list[float] = []
        has_returned = threading.Event()

        def try_other_members() -> None:
            delay = self.now() - started
            for pod in (*pods[index + 1 :], *pods[:index]):
                if latencies or has_returned.is_set():
                    return
                client_failures = self._client_failures[database]
                if (latency := self._attempt(database, pod, row)) is not None:
                    latencies.append(delay + latency)
                elif self._client_failures[database] > client_failures:  # The time of a failed exec does not count.
                    delay = self.now() - started

        fallback = threading.Timer(SECOND_MEMBER_DELAY, try_other_members)
        fallback.daemon = True
        fallback.start()
        try:
            if (seconds := self._attempt(database, pods[index], row)) is not None:
                latencies.append(seconds)
        finally:
            has_returned.set()
            fallback.cancel()
            fallback.join()
        return min(latencies, default=None)

    def _attempt(self, database: Database, pod: str, row: str) -> float | None:
        """Set the counter through ``pod``. Return the seconds until ``database`` had the value, or None on failure."""
        column, entry = _COLUMNS[database], ["map", [[PROBE_KEY, f"{self._run_id} {row}"]]]
        mutations = [_delete_key(column), [column, "insert", entry]]  # Other keys in the column are preserved.
        arguments = _transaction(Database.NB, {"op": "mutate", "mutations": mutations})
        if database is Database.SB:
            copied = {"where": [[column, "includes", entry]], "columns": [], "until": "!=", "rows": []}
            arguments += _transaction(Database.SB, {"op": "wait", **copied})
        self._has_written, started = True, self.now()
        reply = self._run(pod, ("sh", "-c", _TIMED_TRANSACTIONS, "transact", *arguments), _EXEC_TIMEOUT)
        self._stopped_pods[database].discard(pod)
        if has_no_listener(reply.text):
            self._stopped_pods[database].add(pod)
        elif reply.code == _CLIENT_TIMED_OUT or _SERVER_ERROR in reply.text:
            self._client_failures[database] += 1
        if (output := self._read_output(pod, reply)) is None:
            return None
        elapsed = self.now() - started
        times = [float(line) for line in re.findall(r"(?m)^\d+\.\d+$", output)]
        # The pod's clock can be set during the write, and the whole exec is an upper bound.
        return min(max(times[1] - times[0], 0.0), elapsed) if len(times) == 2 else elapsed

    def _transact(self, database: Database, pod: str, operation: Mapping[str, object]) -> str | None:
        """Run ``operation`` on the member in ``pod``. Return its response, or None on failure."""
        command = (*_CLIENT.split(), *_transaction(database, operation))
        return self._read_output(pod, self._run(pod, command, _EXEC_TIMEOUT))

    def _read_output(self, pod: str, reply: Reply) -> str | None:
        """Return the output of a successful command in ``pod``, or None."""
        # Every container runtime reports this error from Go's os/exec.
        if reply.code == _COMMAND_NOT_FOUND or "executable file not found" in reply.text:
            self._failure = f"pod {pod} has no ovsdb-client or no sh"
        return reply.text if reply.ok and _SERVER_ERROR not in reply.text else None


def _may_run_member(view: ClusterView, database: Database, pod: Pod) -> bool:
    """Check whether ``pod`` may run a member of ``database``. After a failed exec, only its readiness shows that."""
    report = view.report(database, pod.node or "")
    if report is None or report.has_exec_failed:
        return pod.ready
    if report.query_failed:
        return True  # The container is running, and its readiness probe may fail for the same reason as the query.
    return report.status is not None and report.status.is_member


def _delete_key(column: str) -> list[object]:
    return [column, "delete", ["set", [PROBE_KEY]]]


def _transaction(database: Database, operation: Mapping[str, object]) -> tuple[str, ...]:
    """Return the arguments of ``ovsdb-client transact`` that run ``operation`` on NB_Global or SB_Global."""
    table = {"table": f"{database.value.upper()}_Global", "where": []}
    return f"unix:/var/run/ovn/ovn{database}_db.sock", json.dumps([database.schema, {**table, **operation}])
