"""The lock for operators: a Lease beside ovn-central that says who works on the cluster, and expires by itself.

Each run counts by its own clock, as client-go's leader election does: API servers and machines may be minutes apart. A
run that could not renew its Lease in time makes no further change, and another one takes only a Lease that it has seen
unchanged for as long as a Lease lasts.

It also remembers the last runs (:mod:`harness.cluster.run_record`), so that one that was cut off can be taken up on
another machine, and takes a request to stop, which the holder finds when it renews the Lease.
"""

from __future__ import annotations

import os
import socket
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from harness.cluster import run_record
from harness.cluster.kube_objects import moment
from harness.cluster.run_record import RunRecord, user
from harness.errors import BadInput, Locked, StepFailed
from harness.executors.backend import Object
from harness.executors.kube.api import FIELD_MANAGER, PAUSE, Api, Failure

NAME = run_record.LEASE
TTL = 60
"""Seconds for which a Lease is valid after its last renewal."""

RENEW = 15.0
"""Seconds between two renewals."""

_PREFIX = "ovnswap/"
_RUNS = run_record.ANNOTATION
_STOP = _PREFIX + "stop"


@dataclass(frozen=True, slots=True)
class Holder:
    """The holder of the Lease. ``age``: seconds since the last renewal, if all clocks agree; ``ttl``: for how long that
    counts; ``pids``: where ``pid`` is valid, as :func:`_pids` says it."""

    run_id: str
    who: str
    host: str
    pid: int
    step: str
    since: str
    age: float
    ttl: int
    pids: str = ""

    @property
    def live(self) -> bool:
        return abs(self.age) < self.ttl

    @property
    def at_work(self) -> bool:
        """Whether that run goes on, as far as can be known: one of this machine is asked for its process."""
        return self.live and not _dead(self)

    def words(self) -> str:
        """For people: the user, the host, the run, its step, and whether the lock still counts."""
        state = f"renewed {max(0.0, self.age):.0f} s ago" if self.live else f"expired: not renewed for {self.age:.0f} s"
        at = f", at step {self.step}" if self.step else ""
        return f"{self.who} on {self.host} (process {self.pid}), run {self.run_id}, since {self.since}{at}; {state}"


def read(api: Api, namespace: str) -> Holder | None:
    """The holder of the Lease in ``namespace``, or its last one; None if there was none."""
    return look(api, namespace)[0]


def look(api: Api, namespace: str) -> tuple[Holder | None, tuple[RunRecord, ...]]:
    """:func:`read`, and the last runs that this cluster has seen, the latest last."""
    item = api.find("leases", "read_namespaced_lease", NAME, namespace)
    return _holder(item, api), _runs(item)


def ask_to_stop(api: Api, namespace: str, run_id: str, who: str) -> None:
    """Leave word for run ``run_id`` to stop at its next safe point. Raises :class:`BadInput` if it holds no lock."""
    for _ in range(5):
        item, _holds = _held_by(api, namespace, run_id)
        try:
            return _put(api, namespace, item, {**item["metadata"]["annotations"], _STOP: who}, item["spec"])
        except Failure as failure:
            if failure.status != 409:
                raise api.explain(failure, "ask the run to stop") from None
    raise Locked("the lock is renewed all the time", todo="try again")


def release(api: Api, namespace: str, run_id: str) -> Holder:
    """Take the Lease away from run ``run_id``, on whichever machine it runs.

    Raises :class:`BadInput` if that run does not hold it.
    """
    item, holder = _held_by(api, namespace, run_id)
    try:
        _free(api, namespace, item)
    except Failure as failure:
        raise api.explain(failure, "release the lock") from None
    return holder


def _held_by(api: Api, namespace: str, run_id: str) -> tuple[Object, Holder]:
    item = api.find("leases", "read_namespaced_lease", NAME, namespace)
    holder = _holder(item, api)
    if item is None or holder is None:
        raise BadInput("nobody holds the lock", todo="ovnswap lock show")
    if holder.run_id != run_id:
        raise BadInput(f"run {run_id} does not hold the lock: {holder.words()}", todo=f"--run-id {holder.run_id}")
    return item, holder


class NotRenewed(StepFailed):
    """The API server does not take the renewal, so that the Lease may have expired."""


class Lock:
    """The Lease, held from :meth:`acquire` to :meth:`release` and renewed by a thread of its own."""

    def __init__(self, api: Api, namespace: str, run_id: str) -> None:
        self._api = api
        self._namespace = namespace
        self.run_id = run_id
        self.runs: tuple[RunRecord, ...] = ()
        """The last runs of this cluster, as they are written with the Lease."""
        self.asked_to_stop = ""
        """The user who wants this run to stop at the next safe point."""
        self._step = ""
        self._since = ""
        self._taken_by: str | None = None
        self._renewed = 0.0
        self._stop = threading.Event()
        self._wake = threading.Event()
        self._busy = threading.Lock()

    @property
    def step(self) -> str:
        """What the run does now. It is written at once, by the thread that renews the Lease."""
        return self._step

    @step.setter
    def step(self, words: str) -> None:
        self._step = words
        self._wake.set()

    def note(self, record: RunRecord) -> None:
        """Put down how this run stands, now. Should that fail, it is written with the next renewal."""
        self.remember(run_record.put(self.runs, record))

    def remember(self, runs: tuple[RunRecord, ...]) -> None:
        """These are the last runs of this cluster."""
        self.runs = runs
        self._renew()

    def acquire(self) -> Holder | None:
        """Take the Lease; returns the dead run that had left it behind, if there was one.

        Raises :class:`Locked`, which names the holder, if it is held.
        """
        self._since = _micro(self._api.server_now())
        before, sent = None, False
        for left in reversed(range(5)):
            item = self._api.find("leases", "read_namespaced_lease", NAME, self._namespace)
            holder = _holder(item, self._api)
            ours = sent and holder is not None and holder.run_id == self.run_id  # only the answer was lost
            before = before if ours else holder
            if before and not ours and (before.at_work or (not _dead(before) and self._is_renewed(before))):
                before = before if before.live else replace(before, age=0.0)  # its clock is another one
                raise Locked(
                    f"somebody else works on this cluster: {before.words()}",
                    why="two runs at once lose the majority",
                    todo=f"wait, or if that run is dead: ovnswap lock release --run-id {before.run_id}",
                )
            self.runs = _runs(item)
            try:
                self._write(item, taken_over=not ours)
            except Failure as failure:
                sent |= failure.sent
                if failure.status == 409 or (failure.passing and left):
                    self._api.sleep(PAUSE)
                    continue
                raise self._api.explain(failure, "take the lock (a Lease)") from None
            threading.Thread(target=self._keep, name="lease", daemon=True).start()
            return before
        raise Locked("several runs want the lock at once", todo="try again")

    def _is_renewed(self, before: Holder) -> bool:
        """Whether a run that seems dead renews its Lease all the same. That takes as long as a Lease lasts."""
        self._api.tell(f"lock: looking for {before.ttl} s whether another run still holds it: {before.words()}")
        ends, version = _elapsed() + before.ttl, ""
        while _elapsed() < ends:
            item = self._api.find("leases", "read_namespaced_lease", NAME, self._namespace)
            now = item["metadata"]["resourceVersion"] if item is not None else version
            if now != (version := version or now):
                return True
            self._api.sleep(PAUSE)
        return False

    def _write(self, item: Object | None, *, taken_over: bool = False) -> None:
        """Create the Lease, or replace the version ``item``. Raises :class:`Failure`: 409 if somebody was faster."""
        began = _elapsed()  # the machine may sleep before it reads the answer
        facts = {"run-id": self.run_id, "host": socket.gethostname(), "pid": str(os.getpid()), "who": user()}
        notes = {_PREFIX + key: value for key, value in (facts | {"pids": _pids(), "step": self.step}).items()}
        if self.runs:
            own = self.run_id, run_record.RUNNING
            runs = (replace(one, step=self._step) if (one.run_id, one.state) == own else one for one in self.runs)
            notes[_RUNS] = run_record.dump(runs)
        spec = {
            "holderIdentity": f"{facts['who']}@{facts['host']}/{self.run_id}",
            "leaseDurationSeconds": TTL,
            "acquireTime": self._since,
            "renewTime": _micro(self._api.server_now()),
            "leaseTransitions": _transitions(item) + taken_over,
        }
        _put(self._api, self._namespace, item, notes, spec)
        self._renewed = began

    def _keep(self) -> None:
        while not self._stop.is_set():
            self._wake.wait(RENEW)
            self._wake.clear()
            self._renew()

    def _renew(self) -> None:
        with self._busy:
            if self._stop.is_set() or self._taken_by is not None:
                return
            try:
                item = self._api.request("leases", "read_namespaced_lease", NAME, self._namespace)
                if (holder := _holder(item, self._api)) is None or holder.run_id != self.run_id:
                    self._taken_by = holder.words() if holder is not None else "nobody: it was released"
                    return
                self.asked_to_stop = self.asked_to_stop or _notes(item).get("stop", "")
                self._write(item)
            except Failure as failure:
                if failure.status == 404:
                    self._taken_by = "nobody: it was deleted"

    def check(self) -> None:
        """Raises :class:`StepFailed` if this run has lost the Lease, :class:`NotRenewed` if it may have expired."""
        todo = "ovnswap lock show; then run the same command again: it goes on from what is really there"
        if self._taken_by is not None:
            raise StepFailed(f"this run has lost its lock; it is held by {self._taken_by}", todo=todo)
        if _elapsed() - self._renewed > TTL - RENEW / 2:
            self._renew()  # renew at once, if that works
            if self._taken_by is None and _elapsed() - self._renewed > TTL - RENEW / 2:
                raise NotRenewed("the lock can't be renewed", why="another run may take it over", todo=todo)
            self.check()

    def release(self) -> None:
        """Give the Lease back, if this run still has it. Never raises, as it expires by itself."""
        self._stop.set()
        self._wake.set()
        with self._busy, suppress(Failure):
            item = self._api.request("leases", "read_namespaced_lease", NAME, self._namespace)
            if (holder := _holder(item, self._api)) is not None and holder.run_id == self.run_id:
                _free(self._api, self._namespace, item)


def _put(api: Api, namespace: str, item: Object | None, notes: Mapping[str, str], spec: Object) -> None:
    """Write the Lease, unless it has changed since ``item`` was read; None: there was none. Raises :class:`Failure`."""
    meta = {"name": NAME, "namespace": namespace, "annotations": notes}
    body = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": meta, "spec": spec}
    if item is None:
        api.request("leases", "create_namespaced_lease", namespace, body, field_manager=FIELD_MANAGER)
    else:
        meta["resourceVersion"] = item["metadata"]["resourceVersion"]
        api.request("leases", "replace_namespaced_lease", NAME, namespace, body, field_manager=FIELD_MANAGER)


def _free(api: Api, namespace: str, item: Object) -> None:
    """Leave the Lease without a holder. It is not deleted: that would need one permission more, and lose the count and
    what is known of earlier runs."""
    runs = _notes(item).get("runs")
    _put(api, namespace, item, {_RUNS: runs} if runs else {}, {"leaseTransitions": _transitions(item)})


def _transitions(item: Object | None) -> int:
    return ((item or {}).get("spec") or {}).get("leaseTransitions") or 0


def _holder(item: Object | None, api: Api) -> Holder | None:
    if item is None or not (spec := item.get("spec") or {}).get("holderIdentity"):
        return None
    notes = _notes(item)
    renewed = moment(spec.get("renewTime")) or 0.0
    pid = notes.get("pid", "0")
    return Holder(
        run_id=notes.get("run-id", spec["holderIdentity"]),
        who=notes.get("who", spec["holderIdentity"]),
        host=notes.get("host", "an unknown host"),
        pid=int(pid) if pid.isdecimal() else 0,
        step=notes.get("step", ""),
        since=f"{datetime.fromtimestamp(moment(spec.get('acquireTime')) or renewed, UTC):%Y-%m-%dT%H:%M:%SZ}",
        age=api.server_now().timestamp() - renewed,
        ttl=int(spec.get("leaseDurationSeconds") or TTL),
        pids=notes.get("pids", ""),
    )


def _notes(item: Object) -> dict[str, str]:
    """The annotations, ours without their prefix."""
    return {k.removeprefix(_PREFIX): v for k, v in (item["metadata"].get("annotations") or {}).items()}


def _runs(item: Object | None) -> tuple[RunRecord, ...]:
    return run_record.load(_notes(item).get("runs", "")) if item is not None else ()


def _elapsed() -> float:
    """Seconds, of a clock that goes on while the machine sleeps: an opened laptop may have lost the lock."""
    clock = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", None))
    return time.monotonic() if clock is None else time.clock_gettime(clock)


def _pids() -> str:
    """Names the processes that this one can see: containers on the host's network have the host's name, and process
    ids of their own (pid_namespaces(7)). "" without Linux's /proc."""
    with suppress(OSError):
        return f"{Path('/proc/sys/kernel/random/boot_id').read_text().strip()} {os.readlink('/proc/self/ns/pid')}"
    return ""


def _dead(holder: Holder) -> bool:
    """Whether the holder was a process of this machine that has ended, so that its Lease can be taken at once."""
    if holder.host != socket.gethostname() or holder.pids not in ("", _pids()) or holder.pid <= 0:
        return False
    try:
        os.kill(holder.pid, 0)
    except OSError as error:
        return isinstance(error, ProcessLookupError)  # otherwise it is a process of another user
    return False


def _micro(moment_: datetime) -> str:
    """A MicroTime for a Lease, never a whole second: some releases of the client drop the zeros, and the API server
    refuses such a time."""
    return moment_.replace(microsecond=moment_.microsecond or 1).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
