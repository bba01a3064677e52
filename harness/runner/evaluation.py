"""Decide whether a run left a cluster on which clients can work.

Scenarios, rehearsals, the gate, the simulation before ``check`` and ``apply``, and ``apply`` itself all call
:func:`evaluate_run`. Call :func:`await_service` first, while the client still writes, because only a write that arrives
shows that the cluster serves its clients.
"""

import math
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from harness.cluster import DATABASES, ClusterView, Database, pod_network
from harness.cluster.client_history import WRITE_INTERVAL, Client, History
from harness.cluster.problems import NEW_POD_WAIT, Symptom
from harness.cluster.sizes import extend_timeout
from harness.errors import WaitTimeout
from harness.executor import LabExecutor
from harness.invariants import EndState, Grade, Violation
from harness.invariants.liveness import (
    MAX_STALL_SECONDS,
    WRITE_RECOVERY_SECONDS,
    WorkloadsServe,
    WriteOutage,
    describe_missing_service,
    list_unready_workloads,
)
from harness.invariants.procedure.quorum import WorstMargin
from harness.runner.session import Observer
from harness.runner.write_probe import WriteProbe

_SCALED_TIMEOUT = 900.0
"""The timeout on real servers in scaled time. The time scale does not shorten ovn-northd's pauses of up to 8 s."""

_RESTART_TIMEOUT = 360.0
"""The seconds allowed for a client's pod to become Ready. The kubelet delays a restart by up to five minutes."""


@dataclass(frozen=True, slots=True)
class StallLimit:
    """The write stalls that a run may cause.

    Attributes:
        seconds: The stall that the applications tolerate, or None for the default limit. A stated limit covers the
            whole stall. The default excludes ovn-northd's back-off, which no procedure controls, and the steps for
            which the caller has accepted an outage.
        until: The time from which something other than the procedure may stall writes.
    """

    seconds: float | None = None
    until: float = math.inf


NO_STALL_LIMIT = StallLimit(until=-math.inf)
"""The limit for a run in which a fault may be active from the start, such as any run on a real cluster."""


@dataclass(frozen=True, slots=True)
class Evaluation:
    """Everything that is wrong with a run. The run passes if :attr:`violations` is empty.

    Attributes:
        unsafe: The violations of safety properties, such as a lost row or a quorum loss that the procedure caused.
        incomplete: The problems that a finished run must not leave, such as a missing write or a stopped workload.
        invalid: The reasons why the run did not test what was intended.
        outages: The write outages, with a quorum loss or else the longest stall first.
        unserved: The violations in ``incomplete`` that leave new pods without a network. Even a run that was refused or
            has stopped must not leave them.
    """

    unsafe: tuple[Violation, ...]
    incomplete: tuple[Violation, ...]
    invalid: tuple[Violation, ...]
    outages: tuple[WriteOutage, ...]
    unserved: tuple[Violation, ...]

    @property
    def violations(self) -> tuple[Violation, ...]:
        """All violations, including the worst outage."""
        return (*self.unsafe, *self.incomplete, *self.invalid, *(outage.violation for outage in self.outages[:1]))


def evaluate_run(observer: Observer, end: EndState, history: History | None, limit: StallLimit) -> Evaluation:
    """Check the run that ``observer`` has watched, the state ``end`` that it left, and the client's ``history``."""

    def find_violations(grade: Grade) -> tuple[Violation, ...]:
        return (*observer.monitor.violations_with_grade(grade), *observer.monitor.at_end(end, (grade,)))

    incomplete = find_violations(Grade.ORDER)
    unserved = tuple(describe_missing_service(end, observer.monitor.context.disturbed))
    outages: list[WriteOutage] = []
    if history is not None and _has_limit(observer, history, limit):
        outages += _find_outages(observer, history, limit)
        if not (outages or unserved):  # Otherwise, the blockage would report the same problem again.
            incomplete += _describe_long_blockage(observer, history, limit)
    return Evaluation(
        unsafe=find_violations(Grade.SAFETY),
        incomplete=incomplete,
        invalid=find_violations(Grade.RUN),
        outages=tuple(sorted(outages, key=lambda outage: (outage.lost_quorum_at is None, -round(outage.seconds)))),
        unserved=unserved,
    )


def _has_limit(observer: Observer, history: History, limit: StallLimit) -> bool:
    context = observer.monitor.context
    # Clients could not work before a recovery either, and it must stop the servers.
    is_recovery = bool(context.last_copies or context.divided)
    return not is_recovery and limit.until > history.started and history.is_measured


def _describe_long_blockage(observer: Observer, history: History, limit: StallLimit) -> tuple[Violation, ...]:
    """Describe the longest blockage if it exceeds the limit. A stated limit can only raise the default one."""
    allowed = max(pod_network.MAX_RESTART_SECONDS, limit.seconds or 0.0)
    lengths = {
        blockage: min(blockage.end, history.stopped, limit.until) - blockage.start
        for blockage in history.blockages
        if not blockage.is_upstream_hang
        if limit.seconds is not None or not observer.monitor.context.was_waived(blockage.start)
    }
    longest = max(lengths, key=lengths.__getitem__, default=None)
    if longest is None or lengths[longest] <= allowed:
        return ()
    pods = f"new pods on {longest.node}" if longest.node else "new pods"
    wait = NEW_POD_WAIT.format(seconds=lengths[longest])
    text = f"{pods} {wait}, because {longest.obstacle.value} (limit: {allowed:g} s)"
    return (Violation(WorkloadsServe.id, text, symptom=Symptom("new pods wait")),)


def _find_outages(observer: Observer, history: History, limit: StallLimit) -> Iterator[WriteOutage]:
    context = observer.monitor.context
    is_default = limit.seconds is None
    history = history.without_backoff() if is_default else history
    for database in DATABASES:
        allowed = limit.seconds or _compute_default_limit(observer.lab, database)
        losses = _list_unaccepted_losses(observer, database, limit.until)
        for start, end in history.stalls(database, 0.0):
            seconds = min(end, limit.until) - start
            lost_at = next((at for at in losses if start <= at < end), None)
            is_too_long = seconds > allowed and not (is_default and context.was_waived(start + WRITE_INTERVAL))
            if is_too_long or lost_at is not None:
                yield WriteOutage(database, start, seconds, allowed, lost_at)


def _list_unaccepted_losses(observer: Observer, database: Database, until: float) -> list[float]:
    """Return the times at which ``database`` lost quorum without a fault, if the property P2 could not decide that."""
    context = observer.monitor.context
    if context.are_faults_known:
        return []
    samples = observer.monitor.get_property(WorstMargin).samples
    losses = (sample.at for sample in samples if sample.database is database and sample.margin < 0)
    return [at for at in losses if at < until and not context.was_waived(at)]


def _compute_default_limit(lab: LabExecutor, database: Database) -> float:
    """Return the default limit in seconds on the lab's clock.

    Only the simulator can separate ovn-northd's back-off from the rest of a stall, so the other labs allow for it.
    """
    if lab.name == "sim":
        return MAX_STALL_SECONDS
    seconds = max(MAX_STALL_SECONDS, lab.timing.election)
    return seconds + lab.timing.northd_backoff if database is Database.SB else seconds


def await_service(
    executor: LabExecutor,
    client: Client | None,
    before: ClusterView | None,
    *,
    on_wait: Callable[[str], None] = lambda _text: None,
) -> None:
    """Wait until a new write of ``client`` has arrived, and the workloads that ran in the view ``before`` run again.

    A timeout is not an error here, because the properties L1 and L4 then report the problem. ``on_wait`` receives a
    message if a real cluster is not ready at the first attempt.
    """
    if client is not None:
        await_write(executor, client, on_wait=on_wait)
    # By now, the status of a workload reflects the last change.
    if before is not None and (unready := list_unready_workloads(before, executor.view())):
        on_wait(f"all steps are done; waiting up to {_RESTART_TIMEOUT:.0f} s for a Ready pod of {unready[0].ref}")
        with suppress(WaitTimeout):
            executor.wait(
                lambda: not list_unready_workloads(before, executor.view()), _RESTART_TIMEOUT, "the clients to be Ready"
            )


def await_write(executor: LabExecutor, client: Client, *, on_wait: Callable[[str], None] = lambda _text: None) -> None:
    """Wait until nb and sb have each acknowledged a write that ``client`` starts from now on.

    An earlier write proves nothing, because it may have passed ovn-northd before the procedure's last change.
    """
    since = executor.now()

    def has_arrived() -> bool:
        history = client.history()
        arrived = {
            write.database for write in history.writes if write.invoked >= since and write.acknowledged is not None
        }
        return not history.is_measured or arrived.issuperset(DATABASES)

    client.write_now()
    if has_arrived():
        return
    view = executor.view()
    size = max(view.file_bytes(database) or 0 for database in DATABASES)
    timeout = _SCALED_TIMEOUT if executor.name == "ovsdb" else extend_timeout(2 * WRITE_RECOVERY_SECONDS, size)
    timeout += client.history().pause
    if isinstance(client, WriteProbe):
        on_wait(f"all steps are done; waiting up to {timeout:.0f} s for a write to reach nb and sb")
    with suppress(WaitTimeout):
        executor.wait(has_arrived, timeout, "a write to reach nb and sb")
