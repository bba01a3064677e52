"""Attribute the failure of a script's run to the change that did the harm, using only the events of that run.

- A violated rule of conduct is attributed to the change that violated it, unless an incomplete kick led to it.
- A quorum loss or a write stall is attributed to the change that stopped the decisive server.
- A wrong end state is attributed to the change that last set the wrong value. If a change is missing, the failure is
  attributed to the change that made the omission harmful.

The events have the form in which the failures of a plan are explained. :class:`RecoveryObserver` detects the mistakes
that make a recovery lose data, so that a failed run can report its cause and not a symptom.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import product
from typing import NamedTuple

from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.addresses import split_list
from harness.cluster.faults import Fault
from harness.cluster.runs.events import Event
from harness.cluster.runs.quorum import QuorumSample
from harness.emulator.kube.requests import RecordedRequest
from harness.executors.sim.executor import SimulatedExecutor
from harness.invariants import Violation, rate_damage
from harness.invariants.actions import STOP_SERVERS, kicked_host
from harness.invariants.base import Damage, Reason, SetBy, find_invariant_id, find_setter, find_violation
from harness.invariants.liveness import Converged, WorkloadsServe
from harness.invariants.procedure.deletions import FilesAfterRemoval, NodeAfterRemoval
from harness.invariants.procedure.kicks import KickConfirmed
from harness.invariants.procedure.quorum import QuorumMargin, WorstMargin
from harness.runbooks.execution.plan_executor import PLAN_CLIENT
from harness.runner.explain import remedies
from harness.runner.explain.causes import STALL_ONSET, Cause, CauseFinder, concerns_node, is_disruptive
from harness.runner.explain.failure import PREDICTION_SECONDS, RECENT_CHANGES
from harness.runner.explain.remedies import Remedy
from harness.runner.explain.trace import Change, Stall
from harness.runner.session import Observer

MAX_PENDING_HOSTS = 2
"""The number of addresses by which two lists can differ during a correct change: the old node's and the new node's."""

_EXEC_ON_DATABASE = re.compile(r"exec in (ovs-ovn-\S+): .*/etc/ovn/ovn[ns]b_db\.db")


class ScriptEvidence(CauseFinder):
    """The evidence of a finished script run that ``observer`` has traced. The script's lines take the place of steps.

    ``requests`` are the script's changes, and ``calls`` are all of its commands. ``numbers`` maps the index of each
    traced action to the number of the request that made it. ``faults`` are the injected faults.
    ``delayed_actions`` are the indexes of the stops that a ``shutdown`` command scheduled. Unlike the observer, this
    object can be sent to another process.
    """

    def __init__(
        self,
        observer: Observer,
        requests: Sequence[RecordedRequest],
        numbers: Mapping[int, int],
        *,
        calls: Sequence[RecordedRequest],
        faults: Collection[Fault],
        delayed_actions: Collection[int] = (),
    ) -> None:
        assert observer.trace is not None, "the run must have been traced"
        self.requests, self.calls = requests, calls
        self.changes = observer.trace.changes
        self.samples = observer.monitor.get_property(WorstMargin).samples
        self.end = observer.lab.view()
        self._numbers = numbers
        self._delayed = [self.changes[index] for index in sorted(delayed_actions)]
        super().__init__(
            observer.lab, observer.trace, self.samples, self.end, is_injected=lambda fault: fault in faults
        )

    def find_request(self, change: Change | None) -> RecordedRequest | None:
        """Return the request that made ``change``, or None if the script did not make it."""
        for index, number in self._numbers.items():
            if self.changes[index] is change:
                return self.requests[number - 1]
        return None

    def is_delayed(self, change: Change | None) -> bool:
        """Return whether ``change`` is a stop that a ``shutdown`` command scheduled for later."""
        return any(delayed is change for delayed in self._delayed)

    def has_run_check(self, *words: str) -> bool:
        """Return whether the script ran an ovnswap command that has all of ``words`` among its arguments."""
        return any({"ovnswap", *words} <= set(call.typed.split()) for call in self.calls)

    def list_ineffective_requests(self) -> list[RecordedRequest]:
        """Return the requests that changed no member, workload, label or database file."""
        effective = set(self._numbers.values())
        return [request for request in self.requests if request.number not in effective]

    def describe(self, change: Change) -> Event:
        request = self.find_request(change)
        if request is not None and self.is_delayed(change):
            where = f" of line {request.line}" if request.line else ""
            return Event(change.action.at, f"the pending shutdown{where} stopped {change.action.arguments[0]}")
        return super().describe(change) if request is None else Event(request.at, describe_change(request))


def describe_change(request: RecordedRequest) -> str:
    """Describe a change, including its source line if known."""
    where = f"line {request.line}{request.file and f' of {request.file}'}: " if request.line else ""
    if request.client_name == PLAN_CLIENT:
        return f"{where}{PLAN_CLIENT}, change {request.number:02}: {request.what}"
    return where + (request.typed or f"{request.what} by {request.client_name}")


@dataclass(frozen=True, slots=True)
class Blame:
    """The change to which ``failure`` is attributed, the events that connect the two, and the fix.

    Attributes:
        loss: The quorum loss that the failure reports or predicts, if it occurred.
        is_traced: If false, no event connects the two, and ``request`` is only the last change that affected a member.
    """

    failure: Reason
    request: RecordedRequest | None
    events: tuple[Event, ...] = ()
    remedy: Remedy | None = None
    loss: QuorumSample | None = None
    is_traced: bool = True


def attribute_failure(evidence: ScriptEvidence, failures: Sequence[Reason], *, has_finished: bool) -> Blame | None:
    """Return the blame for the first of ``failures``, which are violations and problems of the cluster.

    Return None if the script did no harm, but only left work undone because it has not finished.
    """
    first = failures[0]
    violations = [found for found in map(find_violation, failures) if found and found.at is not None]
    if violations:
        return _attribute_violation(evidence, first, _select_violation(first, violations))
    if blame := _attribute_end_state(evidence, failures, has_finished=has_finished):
        return blame
    has_left_outage = find_invariant_id(first) in (Converged.id, WorkloadsServe.id)
    if not has_finished and has_left_outage and evidence.list_faults(evidence.end.at):
        return _build_blame(evidence, first, Cause(remedy=remedies.RESTORE_SERVICE_ON_EXIT), evidence.end.at)
    if not has_finished and rate_damage(first) is not Damage.DATA:
        return None
    remedy: Remedy | None
    if rate_damage(first) is Damage.DATA:
        remedy = remedies.KEEP_ROWS
    elif (invariant := find_invariant_id(first)) in (Converged.id, WorkloadsServe.id):
        remedy = remedies.BY_PROPERTY[invariant]
    elif evidence.has_run_check("status"):
        remedy = None
    else:
        remedy = remedies.CHECK_END_STATE
    return _build_blame(evidence, first, Cause(remedy=remedy), evidence.end.at)


def attribute_stall(evidence: ScriptEvidence, failure: Reason, stall: Stall) -> Blame:
    """Return the blame for ``stall``, which ``failure`` describes."""
    return _build_blame(evidence, failure, evidence.explain_stall(stall), stall.start + STALL_ONSET)


def _build_blame(evidence: ScriptEvidence, failure: Reason, cause: Cause, at: float) -> Blame:
    """Convert ``cause`` to a blame. If it names no change, use the last disruptive one by the time ``at``."""
    events = (*evidence.list_faults(at), *cause.events)
    if request := evidence.find_request(cause.change):
        return Blame(failure, request, (*events, Event(request.at, describe_change(request))), cause.remedy)
    request = evidence.find_request(evidence.find_last_change(at, is_disruptive))
    if request is None:
        request = next((earlier for earlier in reversed(evidence.requests) if earlier.at <= at), None)
    events = (*events, *evidence.list_recent_changes(at, RECENT_CHANGES))
    return Blame(failure, request, events, cause.remedy, is_traced=False)


# -- Violations during the run --


def _select_violation(failure: Reason, violations: Sequence[Violation]) -> Violation:
    """Return the violation that explains ``failure``. Lost data has the cause of the first violation of the run."""
    if rate_damage(failure) is Damage.DATA:
        return min(violations, key=lambda violation: violation.at or 0.0)
    return violations[0]


def _attribute_violation(evidence: ScriptEvidence, failure: Reason, violation: Violation) -> Blame:
    at = violation.at or 0.0
    change = next((change for change in evidence.changes if violation in change.violations), None)
    if violation.invariant in (QuorumMargin.id, WorstMargin.id):
        return _attribute_quorum_loss(evidence, failure, violation, change)
    if violation.invariant in (FilesAfterRemoval.id, NodeAfterRemoval.id) and change and violation.database:
        node = change.action.view.node(str(change.action.arguments[0]))
        if node and (blame := _attribute_incomplete_kick(evidence, failure, violation.database, node.address, at=at)):
            return replace(blame, events=(*blame.events, evidence.describe(change)))
    events: tuple[Event, ...] = ()
    if violation.invariant == KickConfirmed.id:
        earlier = evidence.changes if change is None else evidence.changes[: evidence.changes.index(change)]
        kicks = [kick for kick in earlier if kick.action.what == "kick" and kick.action.database is violation.database]
        events = tuple(map(evidence.describe, kicks[-1:]))
        if change is None and kicks:  # The script ended before the removal was committed.
            change = kicks[-1]
    remedy = remedies.BY_PROPERTY.get(violation.invariant, remedies.KEEP_ROWS)
    return _build_blame(evidence, failure, Cause(change, events=events, remedy=remedy), at)


def _attribute_quorum_loss(
    evidence: ScriptEvidence, failure: Reason, violation: Violation, change: Change | None
) -> Blame:
    """Return the blame for a quorum loss. ``change`` is set if the violation predicted the loss for that change."""
    at = violation.at or 0.0
    samples = (sample for sample in evidence.samples if sample.database is violation.database)
    loss = next(
        (sample for sample in samples if sample.margin < 0 and at <= sample.at <= at + PREDICTION_SECONDS), None
    )
    cause = Cause() if loss is None else evidence.explain_quorum_loss(loss)
    if change is not None and violation.database is not None:
        unsafe = evidence.explain_unsafe_change(change, violation.database)
        cause = replace(unsafe, events=(*cause.events, *unsafe.events))
    if loss is not None and cause.change is not None and cause.change.action.what == "kick":
        # A kick from one database ends the pod's other server too, which then is a stopped voter.
        host = kicked_host(cause.change.action) or ""
        if change is None and (blame := _attribute_incomplete_kick(evidence, failure, loss.database, host, at=at)):
            return replace(blame, events=(*cause.events, *blame.events), loss=loss)
    if loss is not None:
        cause = evidence.add_misplaced_pod(cause, loss, evidence.end.at)
    is_manual_stop = cause.change is not None and cause.change.action.what in ("delete_pod", STOP_SERVERS)
    if is_manual_stop and evidence.list_faults(at):
        cause = replace(cause, remedy=remedies.CHECK_BEFORE_STOP)
    if cause.remedy is None and change is not None:
        cause = replace(cause, remedy=remedies.CHECK_BEFORE_STOP)
    if cause.remedy == remedies.CHECK_BEFORE_STOP and _has_checked_node(evidence, cause.change):
        cause = replace(cause, remedy=None)
    if evidence.is_delayed(cause.change):
        cause = replace(cause, remedy=remedies.REBOOT_WITHOUT_DELAY)
    return replace(_build_blame(evidence, failure, cause, at), loss=loss)


def _has_checked_node(evidence: ScriptEvidence, stop: Change | None) -> bool:
    """Return whether the script ran ``ovnswap check stop`` for the node whose member ``stop`` stopped."""
    if stop is None:
        return False
    nodes = (node for node in evidence.end.nodes if concerns_node(stop.action, node.name, node.address))
    return any(evidence.has_run_check("check", "stop", node.name) for node in nodes)


def _attribute_incomplete_kick(
    evidence: ScriptEvidence, failure: Reason, database: Database, host: str, *, at: float
) -> Blame | None:
    """Return the blame if the script tried to remove ``host`` by the time ``at``, but never from ``database``."""
    kicks = [change for change in evidence.changes if change.action.what == "kick" and change.action.at <= at]
    kicked = {(kick.action.database, kicked_host(kick.action)) for kick in kicks}
    if (database, host) in kicked:
        return None
    # A kick that was only repeated after a successful one is harmless.
    has_kicked = any(kick.action.database is database for kick in kicks)
    for request in () if has_kicked else reversed(evidence.list_ineffective_requests()):
        if request.at <= at and "cluster/kick" in request.what and database.schema in request.what:
            events = (*evidence.list_faults(at), Event(request.at, describe_change(request)))
            return Blame(failure, request, events, remedies.CHECK_KICK)
    unpaired = [kick for kick in kicks if any((db, kicked_host(kick.action)) not in kicked for db in DATABASES)]
    hosts = {kicked_host(kick.action) for kick in unpaired}
    if host not in hosts:
        return None
    remedy = remedies.KICK_FROM_BOTH if len(hosts) == 1 else remedies.CHECK_KICK  # nb and sb lost different members.
    cause = Cause(unpaired[-1], events=tuple(map(evidence.describe, unpaired)), remedy=remedy)
    return _build_blame(evidence, failure, cause, at)


# -- The end state --


def _attribute_end_state(evidence: ScriptEvidence, problems: Sequence[Reason], *, has_finished: bool) -> Blame | None:
    """Return the blame for the first of ``problems`` that a change explains, or None.

    A server that does not work explains the other problems, so it takes precedence over a wrong value.
    """
    end = evidence.end
    hosts = [(problem, host) for problem in problems for host in _list_hosts(evidence, problem)]
    for (problem, host), database in product(hosts, DATABASES):
        if host in health.member_hosts(end, database) and (
            blame := _attribute_incomplete_kick(evidence, problem, database, host, at=end.at)
        ):
            return blame
    for problem, host in hosts:
        if cause := _explain_broken_server(evidence, host, has_finished=has_finished):
            return _build_blame(evidence, problem, cause, end.at)
    if cause := _explain_pending_pod(evidence):
        placements = (problem for problem in problems if find_setter(problem) == SetBy("scale", CENTRAL))
        return _build_blame(evidence, next(placements, problems[0]), cause, end.at)
    for problem in problems:
        if blame := _attribute_wrong_value(evidence, problem, has_finished=has_finished):
            return blame
    return None


def _list_hosts(evidence: ScriptEvidence, problem: Reason) -> list[str]:
    """Return the addresses of the nodes that ``problem`` concerns."""
    nodes = problem.symptom.nodes if problem.symptom is not None else frozenset()
    return [node.address for node in evidence.end.nodes if node.name in nodes or node.address in nodes]


def _explain_broken_server(evidence: ScriptEvidence, host: str, *, has_finished: bool) -> Cause | None:
    """Return why ``host`` has no working member although it should have one, or None if no change did that."""
    end, node = evidence.end, evidence.end.name_at(host)
    is_labeled, is_listed = any(labeled.address == host for labeled in end.labelled()), host in end.node_ips
    node_ips = _find_last_setting(evidence, SetBy("set_env", CENTRAL))
    last = evidence.find_last_change(end.at, lambda action: concerns_node(action, node, host))
    if host in health.all_member_hosts(end):
        if is_labeled and not is_listed and node_ips is not None:
            return Cause(node_ips, remedy=remedies.KEEP_MEMBER_STARTABLE)
        stop = evidence.explain_down_member(end.at, "")
        if stop is not None and not is_labeled and not is_listed:
            return replace(stop, remedy=remedies.KICK_DEPARTING)
        if stop is not None and (stop.change is not None or stop.fault or last is None):
            return replace(stop, remedy=stop.remedy or remedies.RESTART_OR_KICK)
        return None if last is None else Cause(last, remedy=remedies.KICK_BEFORE_REJOIN)
    if not is_listed:
        return None
    was_voter = any(host in sample.members for sample in evidence.samples)
    is_leaving = was_voter and (not is_labeled or last is None or last.action.what == "kick")
    if is_leaving and not has_finished:
        return None  # The rest of the script may remove the address.
    if is_leaving:
        central = end.workload(CENTRAL)
        has_replica = central is not None and central.replicas > len(health.all_member_hosts(end))
        return Cause(node_ips or last, remedy=remedies.finish_removal(has_label=is_labeled, has_replica=has_replica))
    if not is_labeled:
        label = _find_last_setting(evidence, SetBy("label_node", node))
        return Cause(label or node_ips, remedy=remedies.FOR_END_STATE["label_node"])
    if end.central_pod(node) is None:
        scale = _find_last_setting(evidence, SetBy("scale", CENTRAL))
        return Cause(scale or last, remedy=remedies.MATCH_REPLICAS)
    return Cause(last, remedy=remedies.REJOIN_WITHOUT_FILES)


def _explain_pending_pod(evidence: ScriptEvidence) -> Cause | None:
    """Return the last change of the labels or replicas if an ovn-central pod has no node, or else None."""
    if (cause := evidence.explain_pending_pod(evidence.end)) is None:
        return None
    change = evidence.find_last_change(
        evidence.end.at, lambda act: act.what == "label_node" or (act.what == "scale" and CENTRAL in act.arguments)
    )
    return replace(cause, change=change)


def _attribute_wrong_value(evidence: ScriptEvidence, problem: Reason, *, has_finished: bool) -> Blame | None:
    """Return the blame for the change that last set the value in ``problem``, or else for the one that outdated it."""
    end, setter = evidence.end, find_setter(problem)
    if setter is None or (not has_finished and _may_be_pending(evidence, problem)):
        return None
    remedy = remedies.FOR_END_STATE[setter.method]
    if change := _find_last_setting(evidence, setter):
        return _build_blame(evidence, problem, Cause(change, remedy=remedy), end.at)
    if setter.method == "set_env":  # kubectl sends no request for a command that repeats the current list.
        for call in reversed(evidence.calls):
            if str(setter.target) in call.typed and "_IPS=" in call.typed:
                return Blame(
                    problem, call, (Event(end.at, f"{describe_change(call)} did not change the list"),), remedy
                )
    # Outdated pods have missed a change of their own list. All other values are compared with NODE_IPS.
    owners = (workload.name for workload in end.workloads if setter == SetBy("delete_pods", workload.app))
    change = _find_last_setting(evidence, SetBy("set_env", next(owners, CENTRAL)))
    omission = Event(end.at, remedies.OMISSIONS[setter.method].format(target=setter.target))
    return _build_blame(evidence, problem, Cause(change, events=(omission,), remedy=remedy), end.at)


def _may_be_pending(evidence: ScriptEvidence, problem: Reason) -> bool:
    """Return whether the wrong value in ``problem`` can also occur in the middle of a correct procedure."""
    hosts = problem.mismatched_hosts if isinstance(problem, Violation) else frozenset()
    return len(hosts) <= MAX_PENDING_HOSTS and hosts <= {node.address for node in evidence.end.nodes}


def _find_last_setting(evidence: ScriptEvidence, setter: SetBy) -> Change | None:
    return evidence.find_last_change(
        evidence.end.at, lambda action: action.what == setter.method and setter.target in action.arguments
    )


class RecoveryMistake(NamedTuple):
    """A mistake in a recovery script.

    ``change`` is the 1-based position of the faulty change among the run's changes.
    """

    change: int
    description: str


class RecoveryObserver:
    """Watches the database files while a script runs. Call :meth:`after` after each change."""

    def __init__(self, cluster: SimulatedExecutor) -> None:
        self._cluster = cluster
        self._installed: dict[tuple[str, Database], int] = {}
        """The number of the change that first installed a standalone database file, by node and database."""
        self._misplaced: dict[Database, RecoveryMistake] = {}
        self._unmounted: RecoveryMistake | None = None
        self.sb_discarded_at: float | None = None
        """The time of the last change after which a standalone nb file was installed and no node had an sb file.

        Discarding sb is a valid recovery, because ovn-northd and the chassis fill an empty sb again.
        """

    @property
    def has_installed_files(self) -> bool:
        """Whether the script has put a standalone file into a database directory, with any command."""
        return bool(self._installed)

    @property
    def mistake(self) -> RecoveryMistake | None:
        """The script's first mistake, or None. It is reported as the cause only if the run harmed the cluster."""
        return min(filter(None, [self._unmounted, *self._misplaced.values()]), default=None)

    def after(self, request: RecordedRequest) -> None:
        if self._unmounted is None and (match := _EXEC_ON_DATABASE.match(request.what)):
            self._check_mount(match[1], request.number)
        for database in DATABASES:
            holders = [machine.name for machine in self._cluster.machines if database in machine.converted]
            for node in holders:
                self._installed.setdefault((node, database), request.number)
            if holders:
                self._check_placement(database, holders)
        machines = [*self._cluster.machines]
        if any(database is Database.SB for _, database in self._installed):
            self.sb_discarded_at = None
        elif any(machine.converted for machine in machines) and not any(Database.SB in m.disks for m in machines):
            self.sb_discarded_at = self._cluster.now()

    def _check_mount(self, pod: str, change: int) -> None:
        """Record a mistake if the ovs-ovn pod does not mount the database directory."""
        spec = self._cluster.spec
        if pod not in self._cluster.kube.pods:
            return
        volumes = self._cluster.kube.store.get("Pod", spec.namespace, pod)["spec"].get("volumes") or []
        if all((volume.get("hostPath") or {}).get("path") != spec.directory for volume in volumes):
            self._unmounted = RecoveryMistake(
                change,
                f"ovs-ovn pods do not mount the database directory in Kube-OVN {spec.versions.kube_ovn}, so this "
                f"command does not reach the database files. Work on the nodes instead, in {spec.directory}",
            )

    def _check_placement(self, database: Database, holders: list[str]) -> None:
        """Record a mistake if the standalone file was installed on the wrong nodes.

        ``holders`` are the nodes that have a standalone file of ``database``. Only the first node of NODE_IPS
        bootstraps a cluster from such a file.
        """
        central = self._cluster.view().workload(CENTRAL)
        addresses = split_list(central.env.get("NODE_IPS", "")) if central is not None else ()
        first = self._cluster.machines.find_by_address(addresses[0]) if addresses else None
        if first is None or first.name in holders:
            self._misplaced.pop(database, None)
        elif database not in first.disks:
            self._misplaced[database] = RecoveryMistake(
                self._installed[holders[0], database],
                f"the standalone {database} file is installed on {holders[0]}, where the start script discards it. "
                f"Only {first.name}, the first node of NODE_IPS, bootstraps a cluster from a standalone file, so "
                f"install the files on {first.name}",
            )
