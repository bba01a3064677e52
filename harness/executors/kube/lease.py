"""The cluster lock: a Lease in ovn-central's namespace that identifies the active run and expires automatically.

As in client-go's leader election, each run measures time with its own clock, because clocks can differ by minutes
between machines. A run that fails to renew its Lease in time makes no further changes. Another run takes over only
after it has observed no renewal for a full lease duration, or if the holder was a local process that has exited.

The Lease also stores the recent runs (:mod:`harness.cluster.run_record`), so that an interrupted run can be resumed
from another machine. It can carry a stop request, which the holder reads at its next renewal.

A node's stop takes a reservation of the lock, which outlives its process. The caller of ``ovnswap apply stop`` stops
the node after that command has exited, and may be on that node itself. The Lease therefore stays held without renewal.
It is free again once every reserved node reports a new boot ID, when it expires, or when it is released.
"""

import json
import math
import os
import socket
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from harness.cluster import run_record
from harness.cluster.kube_objects import parse_timestamp
from harness.cluster.run_record import RunRecord, current_user
from harness.errors import BadInput, Locked, StepFailed
from harness.executors.backend import FIELD_MANAGER, RETRY_DELAY, ApiRequestError, Object
from harness.executors.kube.api import ApiServerClient
from harness.util.quoting import word

LEASE_NAME = run_record.LEASE
TTL = 60
"""The time for which the Lease stays valid after a renewal, in seconds."""

RENEW_INTERVAL = 15.0
"""The renewal interval, in seconds."""

_ANNOTATION_PREFIX = "ovnswap/"
_STOP_ANNOTATION = _ANNOTATION_PREFIX + "stop"
STOPPING_ANNOTATION = "stopping"
"""The annotation of a reservation. It maps each node that may stop to its boot ID, as JSON."""

_GRANTED = "granted"
"""The annotation that shows that a caller has received permission to stop the nodes."""


@dataclass(frozen=True, slots=True)
class LeaseHolder:
    """The holder of the Lease.

    Attributes:
        seconds_since_renewal: Seconds since the last renewal, assuming that the clocks agree.
        ttl: The lease duration, in seconds.
        pid_namespace: The PID namespace in which ``pid`` is valid, as returned by :func:`_pid_namespace`.
        stopping: The nodes whose stop has reserved the lock, or () if a run holds it.
    """

    run_id: str
    user: str
    host: str
    pid: int
    step: str
    acquired_at: str
    seconds_since_renewal: float
    ttl: int
    pid_namespace: str = ""
    stopping: tuple[str, ...] = ()

    @property
    def release_advice(self) -> str:
        """The advice for a caller that finds the lock held."""
        command = f"ovnswap lock release --run-id {word(self.run_id)}"
        if self.stopping:
            return f"wait for that reboot, or if it was cancelled: {command}"
        return f"wait for that run, or if it has died: {command}"

    @property
    def is_valid(self) -> bool:
        return abs(self.seconds_since_renewal) < self.ttl

    @property
    def is_active(self) -> bool:
        """Whether the run appears to be active: its Lease is valid and, if it is local, its process still exists."""
        return self.is_valid and not _has_exited(self)

    def describe(self) -> str:
        """Return a human-readable description of the user, host, run, current step and expiry state."""
        if self.stopping:
            return (
                f"{self.user} on {self.host}, run {self.run_id}, for the stop of {', '.join(self.stopping)}, "
                f"since {self.acquired_at}; expires in {self.ttl - self.seconds_since_renewal:.0f} s"
            )
        state = (
            f"renewed {max(0.0, self.seconds_since_renewal):.0f} s ago"
            if self.is_valid
            else f"expired: not renewed for {self.seconds_since_renewal:.0f} s"
        )
        at = f", at step {self.step}" if self.step else ""
        return (
            f"{self.user} on {self.host} (process {self.pid}), run {self.run_id}, since {self.acquired_at}{at}; {state}"
        )


def read(api: ApiServerClient, namespace: str) -> LeaseHolder | None:
    """Return the holder of the Lease in ``namespace``, even if it has expired, or None if there is no holder."""
    return read_holder_and_runs(api, namespace)[0]


def read_holder_and_runs(api: ApiServerClient, namespace: str) -> tuple[LeaseHolder | None, tuple[RunRecord, ...]]:
    """Return the holder, as :func:`read` does, and the cluster's recent runs from oldest to newest."""
    item = api.find("leases", "read_namespaced_lease", LEASE_NAME, namespace)
    holder = parse_holder(item, api)
    active_run_id = holder.run_id if holder is not None and holder.is_active else ""
    return holder, run_record.close_unchanged_runs(_parse_runs(item), active_run_id)


def request_stop(api: ApiServerClient, namespace: str, run_id: str, who: str) -> None:
    """Request that run ``run_id`` stop at the next step after which the cluster can safely be left as it is.

    The request is an annotation on the Lease, and ``who`` is the requesting user. Raises :class:`BadInput` if that run
    does not hold the lock.
    """
    for _ in range(5):
        item, _holds = _require_holder(api, namespace, run_id)
        try:
            return _write_lease(
                api, namespace, item, {**item["metadata"]["annotations"], _STOP_ANNOTATION: who}, item["spec"]
            )
        except ApiRequestError as failure:
            if failure.status != 409:
                raise api.to_user_error(failure, "request a stop") from None
    raise Locked(
        "failed to request a stop", why="every attempt conflicted with an update of the Lease", todo="try again"
    )


def release(api: ApiServerClient, namespace: str, run_id: str) -> LeaseHolder:
    """Force the release of the Lease held by run ``run_id``, which may be on another machine.

    Raises :class:`BadInput` if that run does not hold the Lease. A reservation that has ended can be released too,
    because exports obey it until it expires.
    """
    item, holder = _require_holder(api, namespace, run_id, include_ended=True)
    try:
        _clear_holder(api, namespace, item)
    except ApiRequestError as failure:
        raise api.to_user_error(failure, "release the lock") from None
    return holder


def _require_holder(
    api: ApiServerClient, namespace: str, run_id: str, *, include_ended: bool = False
) -> tuple[Object, LeaseHolder]:
    item = api.find("leases", "read_namespaced_lease", LEASE_NAME, namespace)
    holder = parse_holder(item, api, include_ended=include_ended)
    if item is None or holder is None:
        raise BadInput("no run holds the lock", todo="ovnswap lock show")
    if holder.run_id != run_id:
        raise BadInput(
            f"run {run_id} does not hold the lock; it is held by {holder.describe()}",
            todo=f"use --run-id {word(holder.run_id)}",
        )
    return item, holder


class NotRenewed(StepFailed):
    """The Lease could not be renewed, so it may have expired."""


class LeaseLock:
    """A lock on the Lease. A background thread renews it between :meth:`acquire` and :meth:`release`."""

    def __init__(self, api: ApiServerClient, namespace: str, run_id: str) -> None:
        self._api = api
        self._namespace = namespace
        self.run_id = run_id
        self.runs: tuple[RunRecord, ...] = ()
        """The cluster's recent runs, which are stored with every write of the Lease."""
        self.stop_requested_by = ""
        """The user who requested a stop at the next safe point, or "" if there is no request."""
        self._step = ""
        self._acquired_at = ""
        self._loss_reason: str | None = None
        self._renewed_at = 0.0
        self._stop = threading.Event()
        self._wake = threading.Event()
        self._renew_lock = threading.Lock()

    @property
    def current_step(self) -> str:
        """The run's current step. Setting it wakes the renewal thread, which writes it to the Lease immediately."""
        return self._step

    @current_step.setter
    def current_step(self, description: str) -> None:
        self._step = description
        self._wake.set()

    def save_record(self, record: RunRecord) -> None:
        """Write this run's record to the Lease now. If the write fails, the next renewal includes the record."""
        self.save_runs(run_record.upsert_record(self.runs, record))

    def save_runs(self, runs: tuple[RunRecord, ...]) -> None:
        """Replace the list of recent runs, and write it to the Lease."""
        self.runs = runs
        self._renew()

    def refresh(self) -> None:
        """Renew the Lease now, which also updates :attr:`stop_requested_by`."""
        self._renew()

    def acquire(self, *, outwait_holder: bool = False) -> LeaseHolder | None:
        """Acquire the Lease. Return the previous holder if its Lease was stale, or None.

        Raises :class:`Locked`, which names the holder, if another run holds the Lease. With ``outwait_holder``, a
        Lease that has not expired yet is observed for one lease duration, and is taken over unless it is renewed.
        """
        self._acquired_at = _format_microtime(self._api.server_now())
        previous, sent = None, False
        for attempts_left in reversed(range(5)):
            item = self._api.find("leases", "read_namespaced_lease", LEASE_NAME, self._namespace)
            holder = parse_holder(item, self._api)
            # If this run is the holder, an earlier attempt succeeded but its response was lost.
            is_own_lease = holder is not None and ((sent and holder.run_id == self.run_id) or self._can_share(holder))
            previous = previous if is_own_lease else holder
            if (
                previous
                and not is_own_lease
                and not _has_exited(previous)
                and (previous.stopping or (previous.is_valid and not outwait_holder) or self._is_renewed(previous))
            ):
                # The holder still renews the Lease. If it looks expired, the cause is clock skew, so do not describe it
                # as expired in the error.
                previous = previous if previous.is_valid else replace(previous, seconds_since_renewal=0.0)
                raise Locked(
                    f"the cluster is locked by {previous.describe()}",
                    why="concurrent runs can cause quorum loss",
                    todo=previous.release_advice,
                )
            self.runs = run_record.close_unchanged_runs(_parse_runs(item))
            try:
                self._write(item, taken_over=not is_own_lease)
            except ApiRequestError as failure:
                sent |= failure.sent
                if failure.status == 409 or (failure.is_transient and attempts_left):
                    self._api.sleep(RETRY_DELAY)
                    continue
                raise self._api.to_user_error(failure, "acquire the lock (a Lease)") from None
            threading.Thread(target=self._renew_periodically, name="lease", daemon=True).start()
            return previous
        raise Locked("failed to acquire the lock", why="other runs are competing for it", todo="try again")

    def _can_share(self, holder: LeaseHolder) -> bool:
        """Return whether this lock may be acquired while ``holder`` has it. Only reservations can be shared."""
        return False

    def _choose_duration(self, item: Object | None) -> int:
        """Return the seconds for which the next write is valid. ``item`` is the current Lease."""
        return TTL

    def _should_clear(self, item: Object) -> bool:
        """Return whether :meth:`release` frees the Lease ``item``, which this run holds."""
        return True

    def _describe_holder(self, item: Object | None) -> Mapping[str, str]:
        """Return the annotations that identify this run, without their prefix. ``item`` is the current Lease."""
        facts = {"run-id": self.run_id, "host": socket.gethostname(), "pid": str(os.getpid()), "who": current_user()}
        return facts | {"pids": _pid_namespace(), "step": self.current_step}

    def _is_renewed(self, holder: LeaseHolder) -> bool:
        """Return whether the Lease is still being renewed. This waits up to one lease duration."""
        self._api.notify(
            f"lock: waiting up to {holder.ttl} s to see if its holder still renews it: {holder.describe()}"
        )
        deadline, version = _monotonic_time() + holder.ttl, ""
        while _monotonic_time() < deadline:
            item = self._api.find("leases", "read_namespaced_lease", LEASE_NAME, self._namespace)
            current = item["metadata"]["resourceVersion"] if item is not None else version
            if current != (version := version or current):
                return True
            self._api.sleep(RETRY_DELAY)
        return False

    def _write(self, item: Object | None, *, taken_over: bool = False) -> None:
        """Write this run to the Lease as its holder. Replace the version ``item``, or create the Lease without one.

        ``taken_over`` increments ``leaseTransitions``. Raises :class:`ApiRequestError`, with status 409 on a conflict.
        """
        # Count the Lease's validity from before the request, because this machine may be suspended while it waits.
        started = _monotonic_time()
        facts = self._describe_holder(item)
        now, duration = self._api.server_now(), self._choose_duration(item)
        annotations = {_ANNOTATION_PREFIX + key: value for key, value in facts.items()}
        annotations[run_record.EXPIRY_ANNOTATION] = str(math.ceil(now.timestamp()) + duration)
        if self.runs:
            own_key = self.run_id, run_record.RUNNING
            runs = (
                replace(record, step=self._step) if (record.run_id, record.state) == own_key else record
                for record in self.runs
            )
            annotations[run_record.ANNOTATION] = run_record.dump(runs)
        spec = {
            "holderIdentity": f"{facts['who']}@{facts['host']}/{self.run_id}",
            "leaseDurationSeconds": duration,
            "acquireTime": self._acquired_at,
            "renewTime": _format_microtime(now),
            "leaseTransitions": _lease_transitions(item) + taken_over,
        }
        _write_lease(self._api, self._namespace, item, annotations, spec)
        self._renewed_at = started

    def _renew_periodically(self) -> None:
        while not self._stop.is_set():
            self._wake.wait(RENEW_INTERVAL)
            self._wake.clear()
            self._renew()

    def _renew(self) -> None:
        with self._renew_lock:
            if self._stop.is_set() or self._loss_reason is not None:
                return
            try:
                item = self._api.request("leases", "read_namespaced_lease", LEASE_NAME, self._namespace)
                if (holder := parse_holder(item, self._api)) is None or holder.run_id != self.run_id:
                    self._loss_reason = (
                        f"it is now held by {holder.describe()}" if holder is not None else "it was released"
                    )
                    return
                self.stop_requested_by = self.stop_requested_by or read_annotations(item).get("stop", "")
                self._write(item)
            except ApiRequestError as failure:
                if failure.status == 404:
                    self._loss_reason = "the Lease was deleted"

    def check(self) -> None:
        """Verify that this run still holds the Lease.

        Raises :class:`StepFailed` if the Lease was lost, and :class:`NotRenewed` if it may have expired.
        """
        todo = "check ovnswap lock show, then rerun the command to resume from the cluster's current state"
        if self._loss_reason is not None:
            raise StepFailed(f"this run has lost its lock: {self._loss_reason}", todo=todo)
        if _monotonic_time() - self._renewed_at > TTL - RENEW_INTERVAL / 2:
            self._renew()  # The Lease is about to expire, so try to renew it now.
            if self._loss_reason is None and _monotonic_time() - self._renewed_at > TTL - RENEW_INTERVAL / 2:
                raise NotRenewed("failed to renew the lock", why="another run may take it over", todo=todo)
            self.check()

    def is_taken_over(self) -> bool:
        """Check whether another run holds the Lease now, or has held it and changed the cluster since this run lost it.

        The second case is detected by an unknown run in the Lease's run history. Raises :class:`ApiRequestError` if the
        API server does not respond, as during a network partition.
        """
        if self._loss_reason is None and _monotonic_time() - self._renewed_at <= TTL - RENEW_INTERVAL / 2:
            return False
        try:
            item = self._api.request("leases", "read_namespaced_lease", LEASE_NAME, self._namespace)
        except ApiRequestError as failure:
            if failure.status == 0:
                raise
            return False
        if (holder := parse_holder(item, self._api)) is not None:
            return holder.run_id != self.run_id
        return not {record.run_id for record in _parse_runs(item)} <= {record.run_id for record in self.runs}

    def release(self) -> None:
        """Release the Lease if this run still holds it. API failures are ignored, because the Lease expires anyway."""
        self._stop.set()
        self._wake.set()
        with self._renew_lock, suppress(ApiRequestError):
            item = self._api.request("leases", "read_namespaced_lease", LEASE_NAME, self._namespace)
            holder = parse_holder(item, self._api)
            if holder is not None and holder.run_id == self.run_id and self._should_clear(item):
                _clear_holder(self._api, self._namespace, item)


def _write_lease(
    api: ApiServerClient, namespace: str, item: Object | None, annotations: Mapping[str, str], spec: Object
) -> None:
    """Replace the Lease if it is unchanged since ``item`` was read, or create it if ``item`` is None.

    Raises :class:`ApiRequestError`.
    """
    meta = {"name": LEASE_NAME, "namespace": namespace, "annotations": annotations}
    body = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": meta, "spec": spec}
    if item is None:
        api.request("leases", "create_namespaced_lease", namespace, body, field_manager=FIELD_MANAGER)
    else:
        meta["resourceVersion"] = item["metadata"]["resourceVersion"]
        api.request("leases", "replace_namespaced_lease", LEASE_NAME, namespace, body, field_manager=FIELD_MANAGER)


def _clear_holder(api: ApiServerClient, namespace: str, item: Object) -> None:
    """Clear the holder of the Lease.

    Deleting the Lease would require another permission, and would lose the transition count and the run history.
    """
    runs = read_annotations(item).get("runs")
    _write_lease(
        api,
        namespace,
        item,
        {run_record.ANNOTATION: runs} if runs else {},
        {"leaseTransitions": _lease_transitions(item)},
    )


def _lease_transitions(item: Object | None) -> int:
    return ((item or {}).get("spec") or {}).get("leaseTransitions") or 0


def parse_holder(item: Object | None, api: ApiServerClient, *, include_ended: bool = False) -> LeaseHolder | None:
    if item is None or not (spec := item.get("spec") or {}).get("holderIdentity"):
        return None
    annotations = read_annotations(item)
    renewed = parse_timestamp(spec.get("renewTime")) or 0.0
    pid, boot_ids = annotations.get("pid", "0"), _parse_boot_ids(annotations.get(STOPPING_ANNOTATION, ""))
    holder = LeaseHolder(
        run_id=annotations.get("run-id", spec["holderIdentity"]),
        user=annotations.get("who", spec["holderIdentity"]),
        host=annotations.get("host", "an unknown host"),
        pid=int(pid) if pid.isdecimal() else 0,
        step=annotations.get("step", ""),
        acquired_at=datetime.fromtimestamp(parse_timestamp(spec.get("acquireTime")) or renewed, UTC).strftime(
            "%Y-%m-%dT%H:%M:%SZ"
        ),
        seconds_since_renewal=api.server_now().timestamp() - renewed,
        ttl=int(spec.get("leaseDurationSeconds") or TTL),
        pid_namespace=annotations.get("pids", ""),
        stopping=tuple(sorted(boot_ids)),
    )
    # A reservation that has ended is not a stale lock to take over, because its holder never renews or releases it.
    if include_ended or not boot_ids:
        return holder
    return None if not holder.is_valid or all(_has_rebooted(api, *pair) for pair in boot_ids.items()) else holder


def _parse_boot_ids(text: str) -> dict[str, str]:
    with suppress(ValueError, AttributeError):  # The annotation may have been edited manually.
        return {node: str(boot_id) for node, boot_id in json.loads(text).items()}
    return {}


def read_boot_id(api: ApiServerClient, node: str) -> str | None:
    """Return the boot ID that the node's kubelet reports, "" if it reports none, or None if the Node is deleted."""
    item = api.find("core", "read_node", node)
    return None if item is None else str(item.get("status", {}).get("nodeInfo", {}).get("bootID", ""))


def _has_rebooted(api: ApiServerClient, node: str, boot_id: str) -> bool:
    """Check whether the node has booted since it reported ``boot_id``. A deleted Node may still be running."""
    return read_boot_id(api, node) not in (boot_id, "", None)


def read_annotations(item: Object) -> dict[str, str]:
    """Return the Lease's annotations, with the ``ovnswap/`` prefix removed from the keys."""
    return {k.removeprefix(_ANNOTATION_PREFIX): v for k, v in (item["metadata"].get("annotations") or {}).items()}


def _parse_runs(item: Object | None) -> tuple[RunRecord, ...]:
    return run_record.load(read_annotations(item).get("runs", "")) if item is not None else ()


def _monotonic_time() -> float:
    """Return a monotonic time in seconds that includes system suspend, during which a laptop can lose the lock."""
    clock = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", None))
    return time.monotonic() if clock is None else time.clock_gettime(clock)


def _pid_namespace() -> str:
    """Return an identifier for this process's PID namespace, or "" if Linux's /proc is unavailable.

    The host name is not enough, because containers on the host network share it but have their own process IDs. See
    pid_namespaces(7).
    """
    with suppress(OSError):
        return f"{Path('/proc/sys/kernel/random/boot_id').read_text().strip()} {os.readlink('/proc/self/ns/pid')}"
    return ""


def _has_exited(holder: LeaseHolder) -> bool:
    """Return whether the holder was a local process that has exited, so that its Lease can be taken immediately."""
    if holder.host != socket.gethostname() or holder.pid_namespace not in ("", _pid_namespace()) or holder.pid <= 0:
        return False
    try:
        os.kill(holder.pid, 0)
    except OSError as error:
        return isinstance(error, ProcessLookupError)  # Any other error means that the process belongs to another user.
    return False


def _format_microtime(moment_: datetime) -> str:
    """Format a time as a Kubernetes MicroTime. The API server requires all six digits, even if they are zero."""
    return moment_.strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def reservation_id(nodes: Sequence[str]) -> str:
    """Return the run ID of the reservation for ``nodes``. It is predictable, so that scripts can release it."""
    return "stop-" + "+".join(sorted(nodes))


class StopReservation(LeaseLock):
    """The lock for stopping ``nodes``, valid for ``seconds``. Callers for the same nodes share one reservation."""

    def __init__(self, api: ApiServerClient, namespace: str, nodes: Sequence[str], seconds: int) -> None:
        super().__init__(api, namespace, reservation_id(nodes))
        self.seconds = self._requested_seconds = seconds
        """The time for which the reservation was valid when it was last written."""
        self._boot_ids = {node: read_boot_id(api, node) or "" for node in nodes}
        self._is_granted = False

    def grant(self) -> None:
        """Keep the lock after this process has exited. Raises :class:`StepFailed` if the lock was lost."""
        self._is_granted = True
        renewed_at = self._renewed_at
        self._renewed_at = 0.0
        self._renew()
        if not self._renewed_at:
            self._is_granted, self._renewed_at = False, renewed_at
            raise StepFailed(
                "failed to reserve the lock", why=self._loss_reason or "the Lease was not updated", todo="try again"
            )

    def _can_share(self, holder: LeaseHolder) -> bool:
        return bool(holder.stopping) and holder.run_id == self.run_id

    def _choose_duration(self, item: Object | None) -> int:
        """Never shorten a reservation, because its first caller may still rely on it."""
        holder = parse_holder(item, self._api)
        remaining = holder.ttl - holder.seconds_since_renewal if holder is not None and self._can_share(holder) else 0
        self.seconds = max(self._requested_seconds, math.ceil(remaining))
        return self.seconds

    def _describe_holder(self, item: Object | None) -> Mapping[str, str]:
        notes = {**super()._describe_holder(item), STOPPING_ANNOTATION: json.dumps(self._boot_ids)}
        del notes["pid"]  # Other runs would take over the lock of a local process that has exited.
        if self._is_granted or self._was_granted(item):
            notes[_GRANTED] = "true"
        return notes

    def _should_clear(self, item: Object) -> bool:
        """Keep a reservation that any caller was granted, because that caller may be about to stop the nodes."""
        return not self._was_granted(item)

    def _was_granted(self, item: Object | None) -> bool:
        holder = parse_holder(item, self._api)
        return (
            item is not None and holder is not None and self._can_share(holder) and _GRANTED in read_annotations(item)
        )
