"""Run a membership controller in a sandbox, against a lab in which machines are added, removed and fail."""

import hashlib
import json
import math
import os
import re
import shlex
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from harness.cluster import CENTRAL, DATABASES, Database
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.spec import ClusterSpec
from harness.cluster.switches import SwitchRestarts
from harness.emulator.clock import LabClock
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.machine_events import MachineEvent, keeps_quorum
from harness.emulator.practice import PracticeResult, is_tidiness_violation
from harness.emulator.practice_report import abbreviate
from harness.emulator.sandbox import bubblewrap
from harness.emulator.sandbox.clock import SandboxClock
from harness.emulator.sandbox.unsupported import assess_unsupported
from harness.emulator.workloads import describe_unknown_command
from harness.errors import BadInput, parsing_file
from harness.gate.controllers.controller import (
    Controller,
    ControllerPod,
    derive_controller_pod,
    load_manifests,
    parse_manifests,
    select_lab_objects,
)
from harness.runbooks.execution.sandbox_lab import SandboxLab, open_sandbox_lab
from harness.runner.evaluation import StallLimit
from harness.util.durations import format_signed_clock
from harness.util.limits import MANIFEST, PROGRAM_OUTPUT_BYTES, format_size
from harness.util.phrases import count_noun

WARM_UP_SECONDS = 60.0
"""The simulated seconds for which the controller runs before the machine event, such as a node reboot, starts."""
MAX_ROLLOUT_WAIT = 600.0
"""The maximum extra seconds to wait for an ovn-central rollout to finish before the machine event starts.

The controller under test may start such a rollout by applying its own pod template.
"""
SETTLE_SECONDS = 600.0
"""The simulated seconds that the controller gets after the event, before the cluster is checked."""
IDLE_WINDOW_SECONDS = 120.0
"""The length of the period at the end of a run in which the controller should be idle, in simulated seconds."""
MAX_IDLE_CHANGES = 3
"""The maximum number of changes in the last :data:`IDLE_WINDOW_SECONDS` seconds for a controller to count as idle."""
BACK_OFF = 10.0
"""The simulated seconds before an exited controller is restarted. The delay doubles each time, as in a kubelet."""
MAX_EXITS = 4
"""The number of times that the controller may exit and be restarted before the run is aborted."""
MAX_LAB_LAG, LAG_WINDOW_SECONDS = 3.0, 30.0
"""The limits for deciding that a slow lab, and not a bug, made the controller exit.

An exit is not counted as a crash if the lab fell more than ``MAX_LAB_LAG`` seconds behind real time within the last
``LAG_WINDOW_SECONDS`` seconds. A slow lab can make a controller exit: with client-go's defaults, a leader exits if it
cannot renew its Lease for 10 s (tools/leaderelection).
"""
PARTITION_SECONDS = 120.0
"""The simulated seconds for which the ``cut-off`` fault partitions a member."""
MAX_REAL_TIME_OVERRUN = 600.0
"""The seconds by which a run's real time may exceed its simulated time."""
POLL_SECONDS = 0.5
"""The seconds between polls of the controller's process and of the lab, in a run that takes place in real time.

The interval is long because dozens of such runs may be active concurrently.
"""

LIVENESS_PATHS = ("/leases", "/events")
"""URL fragments of requests that only report liveness or events. They do not count as changes."""
UNRELATED_PATHS = ("/nodes/", "/namespaces/default/")
"""URL fragments of changes that rarely affect ovn-central.

Such changes have the lowest priority for fault injection.
"""

_MEMBER_REQUEST = re.compile(
    r"^exec |/(pods|nodes|poddisruptionbudgets)\b|/apps/.*/(ovn-central|ovs-ovn|kube-ovn-controller)\b"
)
"""A pattern for requests that may change a member, its files, its pod, NODE_IPS or OVN_DB_IPS."""
SAME_FAILURE_SECONDS = 60.0
"""The maximum difference in simulated seconds between the times of two runs' failures that count as the same."""
WEBHOOK_KINDS = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration", "CustomResourceDefinition")

STALE_WATCH_SECONDS = 45.0
"""The simulated seconds for which the ``stale`` fault withholds watch events.

client-go detects a dead connection after this long (readIdleTimeoutSeconds and pingTimeoutSeconds in
k8s.io/apimachinery, pkg/util/net/http.go).
"""

FAULT_DESCRIPTIONS = {
    "killed": "the controller is killed after",
    "answer-lost": "the controller receives no response to",
    "stale": f"the controller's watches deliver no events for {STALE_WATCH_SECONDS:.0f} s, starting at",
    "crash": "the nb leader crashes before",
    "cut-off": "the nb leader is partitioned for two minutes, starting just before",
    "second": "two instances of the controller run for the whole test, including",
}
_TIME_PATTERN = re.compile(r"\d+(?::\d\d)+|\d+ s\b")
GOLDEN_RATIO = (1 + math.sqrt(5)) / 2
"""The golden ratio, used to spread faults evenly over a run: the fractional parts of its multiples are well spaced."""
SERVER_FAULTS = ("crash", "cut-off")
"""The faults that can cause quorum loss regardless of what the controller does."""


class ControllerFault(NamedTuple):
    """A fault from :data:`FAULT_DESCRIPTIONS`, injected at the controller's ``number``-th change to the cluster.

    ``what`` describes that change.
    """

    fault: str
    number: int
    what: str

    def __str__(self) -> str:
        return f"{FAULT_DESCRIPTIONS[self.fault]} change {self.number} ({self.what})"


class ControllerFailure(NamedTuple):
    """One reason why a run failed.

    Attributes:
        end: The kind of failure: unsafe, stuck, hangs, crashes or restless.
        description: The failure message.
        last: The controller's last request before the failure.
        seconds: The duration of the write outage, if the failure is one.
        at: The start of that outage, in seconds after the start of the machine event.
        node: The Node whose deletion hangs, if the kind is ``hangs``.
    """

    end: str
    description: str
    last: str
    seconds: float = 0.0
    at: float = 0.0
    node: str = ""

    def is_same_failure(self, other: ControllerFailure) -> bool:
        """Return whether ``other`` is the same failure at about the same time."""
        same = (self.end, _TIME_PATTERN.sub("", self.description)) == (
            other.end,
            _TIME_PATTERN.sub("", other.description),
        )
        return same and abs(self.at - other.at) <= SAME_FAILURE_SECONDS


@dataclass(frozen=True, slots=True)
class ControllerRun:
    """The result of one run.

    Attributes:
        reasons: The failures, most severe first.
        digest: A hash that is equal for runs with the same history.
        state_by_change: The state of the cluster and of the controller's watches at each change, by change number.
        service_account: The ServiceAccount that the controller used.
        denied_requests: The requests that RBAC denied.
        event_steps: The steps of the event.
    """

    injected_fault: ControllerFault | None
    reasons: tuple[ControllerFailure, ...]
    changes: tuple[RecordedRequest, ...]
    output: str
    digest: str
    seconds: float
    stopped: bool = False
    state_by_change: Mapping[int, str] = field(default_factory=dict)
    service_account: str = ""
    denied_requests: tuple[str, ...] = ()
    event_steps: tuple[tuple[float, str], ...] = ()
    unsupported_objects: tuple[str, ...] = ()
    """The objects in the manifests whose kinds the lab does not support."""
    webhooks: tuple[str, ...] = ()
    """The objects that configure a webhook, whether from the manifests or the controller. A lab never calls them."""
    event_started_at: float = 0.0
    """The time at which the event started."""
    switch_restarts: SwitchRestarts | None = None
    unsupported_changes: tuple[str, ...] = ()
    """The changes that the lab did not simulate, such as a Job with an unknown command."""


def select_suspect_changes(changes: Sequence[RecordedRequest]) -> list[RecordedRequest]:
    """Return the requests in ``changes`` that may affect a member, its files, its pod, NODE_IPS or OVN_DB_IPS."""
    return [change for change in changes if _MEMBER_REQUEST.search(change.what)]


def enumerate_controller_faults(changes: Sequence[RecordedRequest]) -> list[ControllerFault]:
    """Return every combination of fault and change, in priority order.

    Changes to ovn-central come first. The first few items cover as many fault types as possible, at changes spread
    across the run.
    """
    ordered = sorted(changes, key=lambda change: (_is_unrelated_change(change), change.number * GOLDEN_RATIO % 1))
    kinds = [*FAULT_DESCRIPTIONS]
    faults = [
        ControllerFault(kinds[(at + turn) % len(kinds)], change.number, change.what)
        for turn in range(len(kinds))
        for at, change in enumerate(ordered)
    ]
    # A second instance runs for the whole test, so all such faults are equivalent. Keep only one.
    second_instances = [fault for fault in faults if fault.fault == "second"]
    return [fault for fault in faults if fault.fault != "second" or fault is second_instances[0]]


class _ControllerProcesses:
    """The processes of a controller. A process that exits is restarted, as in a pod."""

    def __init__(self, lab: SandboxLab, controller: Controller, stack: ExitStack) -> None:
        self.exit_codes: list[int] = []
        self.is_stopped = False
        """Whether the controller has been stopped permanently."""
        self._lab = lab
        self._controller = controller
        self._stack = stack
        self._lags = deque[tuple[float, float]]()
        """The real time of each recent poll, and how far the cluster's clock lagged behind it."""
        self._path = f"/lab/programs:/lab/plugins:{shlex.quote(str(controller.program.parent))}"
        self.unsupported_objects: Sequence[str] = ()
        self._skipped_workloads: Sequence[str] = ()
        self.pod = ControllerPod(lab.cluster.spec.namespace)
        self._options = controller.prepare_sandbox(lab, self.pod)
        if controller.manifests is not None:
            self._install(controller.manifests)
            self._options = controller.prepare_sandbox(lab, self.pod)

    def start(self, command: str = "") -> bubblewrap.Sandbox:
        arguments = ["sh", "-c", f"PATH={self._path}:$PATH; exec {command or self._controller.command}"]
        opened = bubblewrap.open_sandbox(self._lab.folder, arguments, self._options, self._lab.output.fileno())
        box = self._stack.enter_context(opened)
        self._lab.start_sandbox(box)
        # Only kubectl needs real time to settle after a request. A Python controller waits in simulated time.
        if isinstance(self._lab.clock, SandboxClock):
            self._lab.clock.connected = lambda: any(other.kubectl_pids for other in self._lab.sandboxes)
        return box

    def restart_exited(self) -> None:
        """Restart the controller instances that have exited, and record their exit codes.

        An exit is not recorded if the lab was lagging behind real time, because the lag may have caused it.
        """
        now = time.monotonic()
        self._lags.append((now, now - self._lab.cluster.now()))
        while self._lags[0][0] < now - LAG_WINDOW_SECONDS:
            self._lags.popleft()
        for box in [*self._lab.sandboxes]:
            code = box.process.poll()
            if code is not None and not self.is_stopped:
                late = self._lags[-1][1] - min(lag for _, lag in self._lags)
                self._lags = deque([self._lags[-1]])
                self._lab.server.call_between_requests(
                    partial(self._lab.clock.skip, min(BACK_OFF * 2 ** len(self.exit_codes), 300.0))
                )
                if late > MAX_LAB_LAG and not isinstance(self._lab.clock, SandboxClock):
                    note = f"ovnswap: this exit is not counted as a crash, because the lab lagged by {late:.0f} s\n"
                    os.write(self._lab.output.fileno(), note.encode())
                else:
                    self.exit_codes.append(code)
                self._lab.sandboxes.remove(box)
                self.start()

    def list_unsupported_changes(self) -> tuple[str, ...]:
        """Return the workloads in the manifests and the controller's changes that the lab did not simulate."""
        requests = self._lab.server.call_between_requests(lambda: self._lab.server.unsupported_requests)
        commands = (assess_unsupported(RecordedRequest(0.0, what, ""), (), shell=False) for what in requests)
        return (*self._skipped_workloads, *(command.what for command in commands if command.changes))

    def _install(self, path: Path) -> None:
        """Apply the manifests and derive the controller's pod from them. Raise :class:`BadInput` on failure."""
        lab, namespace = self._lab, self._lab.cluster.spec.namespace
        if (path / "kustomization.yaml").is_file():
            objects = parse_manifests(
                self._kubectl(f"kustomize {shlex.quote(str(path))} 2>/tmp/e || ! cat /tmp/e"), path
            )
        else:
            objects = load_manifests(path)
        with parsing_file(str(path)):
            self.pod = derive_controller_pod(objects, self._controller.program.name, namespace)
            batches, self.unsupported_objects = select_lab_objects(
                objects, {resource.kind for resource in lab.server.objects.resources}, namespace
            )
            # The controller's own workload is exempt, because its program does run in the sandbox.
            others = (item for item in objects if item["metadata"]["name"] != self.pod.workload)
            self._skipped_workloads = [*filter(None, map(describe_unknown_command, others))]
        file = lab.folder / "manifests.json"
        self._options += ["--ro-bind", str(file), "/lab/manifests.json"]
        for items in filter(None, batches):
            file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}, default=str))
            self._kubectl("apply --validate=false --server-side --force-conflicts -f /lab/manifests.json >/dev/null")
        lab.server.call_between_requests(lab.server.unsupported_calls.clear)

    def _kubectl(self, arguments: str) -> str:
        """Run kubectl in the sandbox and return its output. If it fails, raise :class:`BadInput` with the output."""
        box = self.start(f"sh -c {shlex.quote(f'kubectl {arguments}')}")
        code, output = box.process.wait(), self._lab.output.read()
        self._lab.sandboxes.remove(box)
        if self._lab.output.is_truncated:
            raise BadInput(
                f"kubectl printed more than {format_size(PROGRAM_OUTPUT_BYTES)} for {self._controller.manifests}",
                why="the limit for the output of a program in the sandbox",
                todo=MANIFEST.advice,
            )
        self._lab.output.clear()
        if code:
            problem = f"kubectl failed to apply {self._controller.manifests}"
            raise BadInput(
                problem, why=" ".join(output.split())[:500], todo="fix the manifests that --manifests refers to"
            )
        return output


def run_controller(
    controller: Controller | None,
    event: MachineEvent,
    spec: ClusterSpec,
    fault: ControllerFault | None = None,
    seed: int | None = None,
    stopped: Callable[[], bool] = lambda: False,
    until: int | None = None,
) -> ControllerRun:
    """Run the machine event ``event`` in a new lab with ``controller``, or with no controller if it is None.

    If ``until`` is set, stop the controller permanently after that many requests that may affect a member (see
    :func:`select_suspect_changes`). Raise :class:`BadInput` if the controller needs a sandbox and none is available.
    """
    started_at = time.monotonic()
    if controller is not None:
        bubblewrap.require_sandbox()
    driven = controller is None or controller.is_python
    with (
        open_sandbox_lab(spec, seed, partial(SandboxClock, in_turn=True) if driven else LabClock) as lab,
        ExitStack() as stack,
    ):
        if isinstance(lab.clock, SandboxClock):
            lab.clock.publish_time(lab.folder / "clock")
        else:
            lab.clock.tick = POLL_SECONDS
        running = _ControllerProcesses(lab, controller, stack) if controller is not None else None
        tracker = _RequestTracker(lab, running, fault, until)
        event_starts = list[float]()
        is_finished = _schedule_event(lab, event, event_starts, () if driven else tracker.changes)
        if running is not None:
            for _ in range(2 if fault is not None and fault.fault == "second" else 1):
                running.start()
        # A real-time run can overrun only because of machine load, which is not the controller's fault.
        max_overrun = MAX_REAL_TIME_OVERRUN if driven else math.inf
        while (
            not (finished := is_finished())
            and time.monotonic() - started_at < lab.cluster.now() + max_overrun
            and not stopped()
        ):
            if running is None or running.is_stopped:
                lab.sandboxes.clear()
                lab.server.call_between_requests(partial(lab.clock.skip, 10.0))
            elif len(running.exit_codes) > MAX_EXITS:
                break
            else:
                running.restart_exited()
                time.sleep(0.05 if driven else POLL_SECONDS)
        lab.sandboxes.clear()
        stack.close()
        changes = tuple(tracker.changes)
        exit_codes = running.exit_codes[fault is not None :] if running is not None else []
        start = sum(event_starts)
        # After this time, the fault or the machine event can cause an outage regardless of what the controller does.
        fault_free_until = (
            0.0 if fault and fault.fault in SERVER_FAULTS else math.inf if keeps_quorum(event, spec.members) else start
        )
        failures = _find_failures(
            lab,
            changes,
            exit_codes,
            limit=StallLimit(controller.max_stall if controller else None, until=fault_free_until),
            finished=finished or bool(exit_codes) or stopped(),
        )
        reasons = tuple(failure._replace(at=failure.at - start) if failure.at else failure for failure in failures)
        text = json.dumps(
            [
                [(change.at, change.what, change.client_name) for change in changes],
                reasons,
                lab.practice.infrastructure.log,
            ]
        )
        digest = hashlib.sha256(text.encode()).hexdigest()[:12]
        output = lab.output.read()
        return ControllerRun(
            *(fault, reasons, changes, output, digest, time.monotonic() - started_at, stopped(), tracker.seen),
            service_account=f"{running.pod.namespace}/{running.pod.service_account}"
            if running and running.pod.service_account
            else "",
            denied_requests=tuple(str(act) for _, act in lab.server.access.refused),
            event_started_at=start,
            switch_restarts=lab.practice.observer.read_switch_restarts(),
            unsupported_objects=tuple(running.unsupported_objects) if running else (),
            webhooks=_find_webhooks(lab),
            unsupported_changes=running.list_unsupported_changes() if running else (),
            event_steps=tuple(lab.practice.infrastructure.log),
        )


def _find_webhooks(lab: SandboxLab) -> tuple[str, ...]:
    """Return the objects that configure a webhook. A lab never calls webhooks."""
    return tuple(
        f"{kind} {item['metadata']['name']}"
        for kind in WEBHOOK_KINDS
        for item in lab.cluster.kube.store.list(kind)
        if item.get("webhooks") or (item.get("spec", {}).get("conversion") or {}).get("webhook")
    )


def _find_failures(
    lab: SandboxLab,
    changes: Sequence[RecordedRequest],
    exit_codes: Sequence[int],
    *,
    limit: StallLimit,
    finished: bool,
) -> Iterator[ControllerFailure]:
    """Yield the reasons why the run failed, most severe first.

    ``exit_codes`` holds the controller's exit codes, excluding the first exit in a run with a fault.
    """
    now, last = lab.cluster.now(), _describe_last_change(changes, math.inf)
    nodes = [node["metadata"] for node in lab.cluster.kube.store.list("Node")]
    result: PracticeResult = lab.server.call_between_requests(partial(lab.practice.end, limit))
    for violation in (*result.end.lost, *result.end.violations):
        if not is_tidiness_violation(violation):
            yield ControllerFailure("unsafe", str(violation), last)
    for outage in sorted(result.end.outages, key=lambda outage: (outage.at, outage.database.value)):
        cause = _describe_last_change(changes, outage.at)
        yield ControllerFailure("unsafe", str(outage.violation), cause, outage.seconds, outage.at)
    for meta in nodes:
        if "deletionTimestamp" in meta:
            finalizers = ", ".join(meta["finalizers"])
            message = (
                f"the deletion of Node {meta['name']} is blocked by finalizers that are never removed: {finalizers}"
            )
            yield ControllerFailure("hangs", message, last, node=meta["name"])
    if exit_codes:
        yield ControllerFailure(
            "crashes",
            f"the controller exited {count_noun(len(exit_codes), 'time')} (last exit code: {exit_codes[-1]})",
            last,
        )
    if not finished:
        yield ControllerFailure(
            "restless",
            f"the controller is never idle: simulating {now:.0f} s took more "
            f"than {MAX_REAL_TIME_OVERRUN:.0f} s of real time",
            last,
        )
    nb, sb = (sorted(result.end.members.get(database.value, ())) for database in DATABASES)
    if nb and sb and nb != sb:
        yield ControllerFailure(
            "stuck", f"nb and sb have different members (nb: {', '.join(nb)}; sb: {', '.join(sb)})", last
        )
    for problem in (*result.end.problems, *filter(is_tidiness_violation, result.end.violations)):
        yield ControllerFailure("stuck", str(problem), last)
    late = sum(change.at > now - IDLE_WINDOW_SECONDS for change in changes)
    if late > MAX_IDLE_CHANGES:
        yield ControllerFailure(
            "restless",
            f"the controller made {late} changes in the last {IDLE_WINDOW_SECONDS:.0f} s, long after the event ended",
            last,
        )


def _schedule_event(
    lab: SandboxLab, event: MachineEvent, event_starts: list[float], changes: Sequence[RecordedRequest]
) -> Callable[[], bool]:
    """Schedule the machine event, and return a function that reports whether the run is over.

    The event's start time is appended to ``event_starts``. The event is delayed until any ovn-central rollout has
    finished and the controller has stopped adding to ``changes``. This is necessary because a controller that runs in
    real time can take minutes to start on a busy machine.
    """
    machines, kube, ends = lab.practice.infrastructure, lab.cluster.kube, list[float]()
    latest = kube.now() + WARM_UP_SECONDS + MAX_ROLLOUT_WAIT

    def start_event() -> None:
        pods = lab.cluster.view().pods_of(CENTRAL)
        is_rolling = len({pod.template for pod in pods}) > 1 or not all(pod.ready for pod in pods)
        is_starting = bool(changes) and changes[-1].at > lab.cluster.now() - WARM_UP_SECONDS
        if (is_starting or (is_rolling and not lab.cluster.spec.begin)) and kube.now() < latest:
            kube.clock.call_later(10.0, start_event)
            return
        machines.start_event(event)
        event_starts.append(lab.cluster.now())

    def schedule_end() -> None:
        if event_starts and machines.is_finished and not ends:
            ends.append(kube.now() + SETTLE_SECONDS)
            if isinstance(lab.clock, SandboxClock):
                lab.clock.until = ends[0]

    lab.clock.tick_callbacks.append(schedule_end)
    lab.server.call_between_requests(lambda: kube.clock.call_later(WARM_UP_SECONDS, start_event))
    return lambda: bool(ends) and ends[0] - kube.now() < 1e-6  # Allow for rounding errors in the lab's clocks.


def _describe_last_change(changes: Sequence[RecordedRequest], until: float) -> str:
    """Describe the controller's last change up to ``until``, preferring changes that affect ovn-central."""
    earlier = sorted(
        (change for change in changes if change.at <= until),
        key=lambda change: (not _is_unrelated_change(change), change.at),
    )
    return f"{abbreviate(earlier[-1].what)}, at {format_signed_clock(earlier[-1].at)}" if earlier else "none"


def _is_unrelated_change(request: RecordedRequest) -> bool:
    return any(part in request.what for part in UNRELATED_PATHS)


class _RequestTracker:
    """An API server hook that numbers the controller's requests, injects the fault and collects the changes.

    A request counts as a change if it updates an object's version or runs a command in a pod. Controllers routinely
    reapply unchanged objects, which does not count. If ``until`` is set, the controller is stopped after that many
    changes that may affect a member (see :func:`select_suspect_changes`).
    """

    def __init__(
        self, lab: SandboxLab, running: _ControllerProcesses | None, fault: ControllerFault | None, until: int | None
    ) -> None:
        self.changes: list[RecordedRequest] = []
        self.seen: dict[int, str] = {}
        self._lab, self._running, self._fault, self._until = lab, running, fault, until
        self._in_progress: dict[int, tuple[RecordedRequest, int]] = {}
        """The unfinished requests, keyed by the API server's request number.

        Each value holds the request with this tracker's own number, and the store's version before the request.
        """
        self._stale_description = ""
        lab.server.before_change, lab.server.after_change = self._before_request, self._after_request

    def _before_request(self, request: RecordedRequest) -> None:
        if not request.what.startswith("exec ") and any(part in request.what for part in LIVENESS_PATHS):
            return
        lab, number = self._lab, len(self.seen) + 1
        pods = [pod for pod in lab.cluster.view().pods_of(CENTRAL) if pod.active]
        ready = f"{sum(pod.ready for pod in pods)} of {len(pods)} ovn-central pods were Ready"
        watches = (
            self._stale_description
            if lab.server.objects.watches_delayed
            else "the controller's watches were up to date"
        )
        self.seen[number] = f"{ready}, and {watches}"
        fault = self._fault_at(number)
        if fault == "stale":
            lab.server.objects.delay_watches(STALE_WATCH_SECONDS)
            self._stale_description = (
                f"the controller's watches had been stale since {format_signed_clock(request.at)}, when {ready}"
            )
        elif fault in SERVER_FAULTS and (pair := lab.cluster.view().leader(Database.NB)):
            lab.cluster.inject(Fault(FaultKind.CRASH if fault == "crash" else FaultKind.PARTITION, (pair[0],)))
            if fault == "cut-off":
                lab.cluster.arm(FaultPlan((TimedFault(PARTITION_SECONDS, Fault(FaultKind.HEAL)),)))
        lab.server.objects.refresh()
        self._in_progress[request.number] = replace(request, number=number), lab.server.objects.version

    def _after_request(self, request: RecordedRequest) -> None:
        if request.number not in self._in_progress or self._running is None or self._running.is_stopped:
            return
        change, version = self._in_progress.pop(request.number)
        written = {update.item["metadata"]["name"] for update in self._lab.server.objects.changes_since(version)}
        if change.what.startswith(("PATCH ", "PUT ")):
            written &= {*change.what.split("/")}  # Ignore concurrent writes to other objects.
        if written or change.what.startswith("exec "):
            self.changes.append(change)
        self._running.is_stopped = len(select_suspect_changes(self.changes)) == self._until
        if self._running.is_stopped or self._fault_at(change.number) == "killed":
            for box in self._lab.sandboxes:
                box.kill()
        if self._fault_at(change.number) == "answer-lost":
            raise ConnectionResetError

    def _fault_at(self, number: int) -> str:
        return self._fault.fault if self._fault is not None and self._fault.number == number else ""
