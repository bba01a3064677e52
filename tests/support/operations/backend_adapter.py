"""Runs the unmodified Kubernetes executor against a simulated cluster, in virtual time and without HTTP or threads.

The lab's request handlers serve its API calls, and the lab's emulated containers run its exec commands.
"""

import copy
import gzip
import json
import math
import re
import threading
from collections.abc import Iterator, Sequence
from contextlib import closing
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from ci.pinned import V1_17_6
from fake_kube import resources
from fake_kube.api_errors import Refusal
from fake_kube.patches import STRATEGIC_MERGE_PATCH_TYPE
from harness.cluster import Database
from harness.cluster.spec import ClusterSpec
from harness.emulator.clock import LabClock
from harness.emulator.kube.objects import LabObjects
from harness.emulator.kube.requests import RequestHandlers, RequestTarget, ResponseOptions
from harness.emulator.nodes.containers import Containers, NotRunning
from harness.emulator.server.rbac import AccessControl
from harness.executors import backend
from harness.executors.kube import api as kube_api
from harness.executors.kube import discovery, executor, lease, node_directory, ovsdb_commands, pod_exec
from harness.executors.kube.pod_exec import ExecOutcome, ExecResult
from harness.executors.sim.executor import SimulatedExecutor
from harness.shell.interpreter import ProgramCall, Streams

USER = "operator@example.org"
RECENT = V1_17_6

START_TIME = 1_767_225_600.0
"""The Unix time at which a lab's clock starts (2026-01-01)."""

METHOD = re.compile(r"(list|read|patch|delete|create|replace)_(?:namespaced_)?(.*?)(?:_for_all_namespaces)?")
"""Splits a method name of the ``kubernetes`` package into its verb and resource kind."""


class VirtualClock(LabClock):
    """A clock whose ``sleep`` advances the lab's virtual time."""

    def __init__(self, lab: SimulatedExecutor) -> None:
        super().__init__(lab, 1.0, lambda: START_TIME + lab.kube.now())
        self._lab = lab

    async def sleep(self, seconds: float, *, limit: bool = False) -> None:
        self._lab.sleep(seconds)


class LabApi(kube_api.ApiServerClient):
    """An API client that calls the lab's request handlers directly."""

    def __init__(self, lab: SimulatedExecutor) -> None:
        super().__init__(SimpleNamespace(context="lab", server="memory"), patience=0.0)  # type: ignore[arg-type]
        self.lab = lab
        self.times = VirtualClock(lab)
        self.objects = LabObjects(lab, self.times)
        self.containers = Containers(lab, self.times)
        self._requests = RequestHandlers(self.objects)
        self._access = AccessControl(lab.kube.store, USER)
        self.takes: dict[str, float] = {}
        """The response delay of exec commands on each node, in seconds."""
        self.endings: dict[object, bytes] = {}
        """Caches the output that the status script prints after the Raft status, keyed by the script's inputs."""

    def another(self) -> LabApi:
        """Return another client for the same lab, for use by another command."""
        return copy.copy(self)

    def server_now(self) -> datetime:
        return datetime.fromtimestamp(self.times.now(), UTC)

    def request(self, api: str, method: str, *args: Any, **options: Any) -> dict[str, Any]:
        if method == "get_code":
            major, minor = self.lab.spec.versions.kubernetes
            return {"major": str(major), "minor": str(minor)}
        if method == "list_cluster_custom_object":
            custom = resources.find_resource(self.objects.resources, *args)
            if custom is None:
                raise backend.ApiRequestError(404, "the server could not find the requested resource", sent=False)
            method = f"list_{custom.kind.lower()}"
        match = METHOD.fullmatch(method)
        assert match is not None, method
        verb, noun = match.groups()
        kind = next((item for item in self.objects.resources if item.kind.lower() == noun.replace("_", "")), None)
        if kind is None:  # Older releases of Kubernetes lack SelfSubjectReview.
            raise backend.ApiRequestError(404, "the server could not find the requested resource", sent=False)
        if kind.kind.endswith("Review"):
            user = self._access.authenticate(f"Bearer {self._access.token}")
            return {"status": self._access.review_status(user, kind, args[0].get("spec", {}))}
        rest = list(args)
        name = rest.pop(0) if verb in ("read", "patch", "delete", "replace") else ""
        namespace = rest.pop(0) if "_namespaced_" in method else ""
        target = RequestTarget(kind, namespace, name, "")
        selectors = {
            "labelSelector": options.get("label_selector", ""),
            "fieldSelector": options.get("field_selector", ""),
            "limit": str(options.get("limit", "")),
            "continue": options.get("_continue", ""),
            "gracePeriodSeconds": str(options.get("grace_period_seconds", "")),
        }
        response_options = ResponseOptions.parse(
            {**selectors, "dryRun": options.get("dry_run", "")}, "", backend.FIELD_MANAGER
        )
        self.objects.refresh([kind])
        try:
            if verb == "list":
                return self._requests.list_objects(target, response_options)
            if verb == "read":
                return self.objects.get(kind, namespace, name)
            if verb == "patch":
                return self._requests.patch(
                    target, STRATEGIC_MERGE_PATCH_TYPE, json.dumps(rest[0]).encode(), response_options
                )
            if verb == "replace":
                return self._requests.replace(target, rest[0], response_options)
            if verb == "create":
                return self._requests.create(target, rest[0], response_options)
            return self._requests.delete(target, options.get("body"), response_options)
        except Refusal as refusal:
            raise backend.ApiRequestError(refusal.code, refusal.status["message"], sent=False) from None


async def gunzip(call: ProgramCall) -> int:
    name = call.words[0]
    content = call.shell.files.read(name)
    assert isinstance(content, bytes)
    call.shell.files.write(name.removesuffix(".gz"), gzip.decompress(content))
    return 0


async def emulate_restore(lab: SimulatedExecutor, pod: dict[str, Any], client: Any, call: ProgramCall) -> int:
    """Emulate ``ovsdb-client restore`` with the simulator's ``restore`` method. The lab's ``client`` runs the rest."""
    if call.words[1] != "restore":
        return await client(call)
    assert await call.streams.read()
    database = next(candidate for candidate in Database if candidate.schema == call.words[3])
    return lab.restore(database, pod["spec"]["nodeName"], Path("backup")).code


def _status(
    lab: SimulatedExecutor, pod: Any, place: pod_exec.ContainerRef, command: Sequence[str]
) -> tuple[bytes, object]:
    """Return the Raft status and a cache key for a status command. The status is empty if it is unavailable."""
    if command[3:4] != ["status"]:
        return b"", None
    machine = lab.machines.require_machine(pod["spec"]["nodeName"])
    reply = lab.status_text(next(candidate for candidate in Database if candidate.schema in command), machine.name)
    setting = place, *command, pod["metadata"]["resourceVersion"], machine.file_names(), *machine.converted
    return f"{reply.text.rstrip()}\n".encode() * reply.ok, setting


class LabJob:
    """A replacement for ``ExecJob`` that runs the command in an emulated container.

    Interpreting the status script would take half the time of a run. Its output is therefore cached, and only the Raft
    status is refreshed.
    """

    def __init__(
        self, api: LabApi, place: pod_exec.ContainerRef, command: Sequence[str], timeout: float, stdin: bytes = b""
    ) -> None:
        printed, stderr = bytearray(), bytearray()
        self._lab, self._finished_at = api.lab, 0.0

        async def read(_enough: int = 0) -> bytes:
            return stdin

        try:
            api.objects.refresh([resources.PODS])
            pod = api.objects.get(resources.PODS, place.namespace, place.pod)
            shell = api.containers.container_shell(pod, place.container)
        except (Refusal, NotRunning) as refusal:
            self._result = ExecResult(ExecOutcome.NOT_STARTED, None, b"", b"", str(refusal), container_stopped=True)
            return
        takes = api.takes.get(pod["spec"]["nodeName"], 0.0)
        self._finished_at = api.lab.now() + min(takes, timeout)
        if takes > timeout:
            self._result = ExecResult(ExecOutcome.TIMEOUT, None, b"", b"", f"no answer within {timeout:g} s")
            return
        status, setting = _status(api.lab, pod, place, command)
        if status and setting in api.endings:
            self._result = ExecResult(ExecOutcome.DONE, 0, status + api.endings[setting], b"", "")
            return
        client = partial(emulate_restore, api.lab, pod, shell.programs["ovsdb-client"])
        shell.programs = {**shell.programs, "gunzip": gunzip, "ovsdb-client": client}
        work = api.containers.run(shell, list(command), Streams(printed.extend, stderr.extend, read))
        try:
            while work.send(None) is None:  # Shell loops yield to let other tasks run.
                pass
        except StopIteration as end:
            code = end.value
        else:
            raise AssertionError(f"{command} is blocked on I/O")
        assert code is not None, f"no program {command[0]}"
        if status and printed.startswith(status) and not (code or stderr):
            api.endings[setting] = bytes(printed.removeprefix(status))
        verdict, error = (ExecOutcome.NONZERO, f"exit code {code}") if code else (ExecOutcome.DONE, "")
        self._result = ExecResult(verdict, code, bytes(printed), bytes(stderr), error)

    def wait(self, seconds: float) -> bool:
        remaining = self._finished_at - self._lab.now()
        if min(seconds, remaining) > 0:
            self._lab.sleep(min(seconds, remaining))
        return remaining <= seconds + 1e-6

    def result(self) -> ExecResult:
        self.wait(math.inf)
        return self._result


def finished_job(result: ExecResult) -> Any:
    """Return a replacement for an ``ExecJob`` that has already ended with ``result``."""
    return SimpleNamespace(result=lambda: result, wait=lambda _seconds: True)


class Renewals:
    """A replacement for the Lease renewal thread. It renews on the lab's clock and whenever the step changes."""

    def __init__(self, lab: SimulatedExecutor, target: Any, **_: object) -> None:
        self._lab = lab
        self._lock: lease.LeaseLock = target.__self__
        self._lock._wake = SimpleNamespace(set=self._lock._renew)  # type: ignore[assignment]

    def start(self) -> None:
        self._lab.kube.clock.call_later(lease.RENEW_INTERVAL, self._renew)

    def _renew(self) -> None:
        if not self._lock._stop.is_set():
            self._lock._renew()
            self.start()


def use_lab_clock(lab: SimulatedExecutor, monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the Kubernetes executor and its lock use the lab's virtual clock."""
    clock = SimpleNamespace(
        sleep=lab.sleep, monotonic=lab.now, time_ns=lambda: round((START_TIME + lab.kube.now()) * 1e9)
    )
    for module in (executor, node_directory, kube_api):
        monkeypatch.setattr(module, "time", clock)
    parts = {name: getattr(threading, name) for name in ("Event", "Lock")}
    monkeypatch.setattr(lease, "threading", SimpleNamespace(**parts, Thread=partial(Renewals, lab)))
    monkeypatch.setattr(lease, "_monotonic_time", lab.now)


def connect_kube_executor(
    lab: SimulatedExecutor, backups: Path, monkeypatch: pytest.MonkeyPatch
) -> executor.KubernetesExecutor:
    """Return a Kubernetes executor that is connected to ``lab`` and holds the lock."""
    use_lab_clock(lab, monkeypatch)
    for module in (pod_exec, ovsdb_commands):
        monkeypatch.setattr(module, "ExecJob", LabJob)
    api = LabApi(lab)
    installation = discovery.find(api, "lab", lab.spec.namespace)
    kube_executor = executor.KubernetesExecutor(api, installation, backups=backups, may_create_pods=True)
    _ = kube_executor.versions  # Query them now, so that a test can script the execs of the next view.
    kube_executor.acquire("this-run")
    return kube_executor


@pytest.fixture
def lab() -> Iterator[SimulatedExecutor]:
    spec = ClusterSpec(members=3, spares=1, versions=RECENT)
    with closing(SimulatedExecutor(spec)) as simulator:
        yield simulator


@pytest.fixture
def real(lab: SimulatedExecutor, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> executor.KubernetesExecutor:
    return connect_kube_executor(lab, tmp_path, monkeypatch)
