"""Follow a stopped server or a quorum loss back to the change or fault that caused it."""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from itertools import takewhile

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database
from harness.cluster.addresses import split_list
from harness.cluster.faults import CLEARING_FAULTS, FAULT_PROPERTIES, Fault, ServerEffect
from harness.cluster.names import CONTROLLER
from harness.cluster.runs.events import Event
from harness.cluster.runs.lab_state import PodStop, StopReason
from harness.cluster.runs.quorum import QuorumSample
from harness.executor import Capability, LabExecutor
from harness.invariants import OperatorAction
from harness.invariants.actions import STOP_SERVERS, kicked_host
from harness.invariants.outages import FaultHistory
from harness.invariants.procedure.deletions import FilesAfterRemoval
from harness.runner.explain import remedies
from harness.runner.explain.precautions import Precautions
from harness.runner.explain.remedies import Remedy
from harness.runner.explain.trace import Change, RunTrace, Stall, Stop
from harness.util.phrases import count_noun

REPORTING_DELAY = 1.0
"""The seconds on the executor's clock by which the kubelet may notice an exit after the servers have stopped."""

STALL_ONSET = 3.0
"""The seconds on the executor's clock after the last acknowledged write within which a stall's cause occurs."""

TRANSFER_EFFECT_SECONDS = 30.0
"""The seconds after a leadership transfer within which the leader checker reacts to it. It polls every 5 or 15 s."""

_TEMPLATE_METHODS = ("set_env", "restart_rollout")
_STOP_DESCRIPTIONS = {
    StopReason.ROLLOUT: "the ReplicaSet deleted the pod on {node} for the rollout",
    StopReason.SCALE_DOWN: "the ReplicaSet had too many pods, and deleted the pod on {node}",
    StopReason.NODE_LOST: "Kubernetes removed the pod on {node}, because the node was unreachable or deleted",
    StopReason.NODE_AFFINITY: "the kubelet on {node} rejected the pod, because the node no longer has the label",
    StopReason.LIVENESS: "the kubelet killed the container on {node}, because its liveness probe failed",
    StopReason.EXITED: "the container on {node} exited",
}


@dataclass(frozen=True, slots=True)
class Cause:
    """The ``change``, ``fault`` or ``omission`` that caused a problem, if it is known, and the events in between."""

    change: Change | None = None
    fault: str = ""
    omission: str = ""
    events: tuple[Event, ...] = ()
    remedy: Remedy | None = None


class CauseFinder:
    """The evidence of one finished run. ``samples`` are its changes of quorum, and ``view`` provides the node names.

    ``is_injected`` selects the faults of the test, because a lab also simulates a script's own reboot as a fault.
    """

    def __init__(
        self,
        lab: LabExecutor,
        trace: RunTrace,
        samples: Sequence[QuorumSample],
        view: ClusterView | None,
        *,
        is_injected: Callable[[Fault], bool] = lambda _fault: True,
    ) -> None:
        self._changes = trace.changes
        self._started = trace.started
        self._interference = trace.interference
        self._unlisted_leaders = trace.unlisted_leaders
        self._samples = samples
        self._precautions = Precautions(trace.changes, samples)
        self._view = view
        self._pod_stops = lab.pod_stops()
        views = (view, *(change.action.view for change in trace.changes[:1]))  # The run may have deleted a node.
        self._names = {node.address: node.name for known in views if known is not None for node in known.nodes}
        fired = lab.fired() if Capability.FAULTS in lab.capabilities else ()
        self._faults = [
            (at, fault)
            for at, fault, had_effect in fired
            if had_effect
            and FAULT_PROPERTIES[fault.kind].effect is not ServerEffect.NOT_A_FAILURE
            and is_injected(fault)
        ]
        self._fault_history = FaultHistory()
        for at, fault, had_effect in fired:
            if had_effect and (fault.kind in CLEARING_FAULTS or is_injected(fault)):
                self._fault_history.record(
                    at, fault, [host for host, node in self._names.items() if node in fault.nodes]
                )

    # -- Queries --

    def find_last_change(self, until: float, matches: Callable[[OperatorAction], bool]) -> Change | None:
        earlier = (change for change in reversed(self._changes) if change.action.at <= until)
        return next((change for change in earlier if matches(change.action)), None)

    def list_faults(self, until: float) -> list[Event]:
        """Return the faults that were injected during the run, up to the time ``until``."""
        events = [Event(at, f"injected fault: {fault}") for at, fault in self._faults]
        return [event for event in (*events, *self._interference) if self._started <= event.at <= until]

    def list_recent_changes(self, until: float, count: int) -> list[Event]:
        """Return the last ``count`` changes that affect the servers, their nodes or their files."""
        relevant = [change for change in self._changes if change.action.at <= until and is_disruptive(change.action)]
        latest = {str(change.action): change for change in relevant}  # Show a repeated change only once.
        return [self.describe(change) for change in relevant if latest[str(change.action)] is change][-count:]

    def describe(self, change: Change) -> Event:
        action = change.action
        actor = f"step {change.step.number}" if change.step is not None else action.actor
        if change.step is not None and change.step.attempt:
            actor += f" of attempt {change.step.attempt + 1}"
        description = f"ran: {action}, which was rejected" if change.was_rejected else self._describe_action(action)
        step = change.step.reference if change.step is not None else None
        return Event(action.at, f"{actor} {description}", step=step)

    def _describe_action(self, action: OperatorAction) -> str:
        first = str(action.arguments[0]) if action.arguments else ""
        match action.what:
            case "kick" if host := kicked_host(action):
                return f"kicked {self._name(host)} from {action.database}{self._describe_remaining(action, host)}"
            case "set_env":
                return f"changed {action.arguments[2]} in the pod template of {action.arguments[1]}"
            case "restart_rollout":
                return f"restarted the rollout of {action.arguments[1]}"
            case "pause" | "resume":
                return f"{action.what}d the rollout of {first}"
            case "move_leadership":
                return f"asked the {first} leader to transfer leadership"
            case "scale":
                return f"scaled {first} to {action.arguments[1]}"
            case "patch_rollout" if len(action.arguments) > 1:
                return f"set minReadySeconds of {first} to {action.arguments[1]}"
            case "delete_pod":
                return f"deleted the pod on {_node_of_deleted_pod(action) or first}"
            case "delete_pods":
                return f"deleted all {first} pods"
            case "label_node":
                return f"removed the label from {first}" if action.arguments[2] is None else f"labeled {first}"
            case "remove_directory":
                return f"deleted database files on {first}"
        return f"ran: {action}"

    def _describe_remaining(self, kick: OperatorAction, host: str) -> str:
        """Return the number of voters after ``kick`` as a clause, or "" if the removal never took effect."""
        later = (sample for sample in self._samples if sample.database is kick.database and sample.at >= kick.at)
        after = next((sample for sample in later if host not in sample.members), None)
        return f", which left {count_noun(len(after.members), 'voter')}" if after is not None else ""

    def _name(self, host: str) -> str:
        return self._names.get(host, host)

    def _history(self, database: Database, until: float) -> list[QuorumSample]:
        return [sample for sample in self._samples if sample.database is database and sample.at <= until]

    # -- Quorum --

    def explain_quorum_loss(self, loss: QuorumSample) -> Cause:
        """Return the cause of the last failure before ``loss``, with the events that used up the fault tolerance."""
        history = self._history(loss.database, loss.at)
        history = history[: history.index(loss) + 1]
        previous = history[-2] if len(history) > 1 else loss
        removed = sorted(set(previous.members) - set(loss.members))
        stopped = sorted((previous.running - loss.running).intersection(loss.members))
        if stopped:
            cause = self._explain_stop(history, stopped[0])
        elif removed and (kick := self._find_kick(loss.database, removed[0], loss.at)) is not None:
            cause = Cause(kick, events=(self.describe(kick),), remedy=remedies.KICK_WHILE_DOWN)
        else:
            cause = Cause(events=tuple(self.list_recent_changes(loss.at, 2)))
        return self._add_low_tolerance(cause, history, is_restart=bool(stopped))

    def explain_unsafe_change(self, change: Change, database: Database) -> Cause:
        """Return ``change``, which would leave ``database`` without quorum, with the events that made it unsafe."""
        is_kick = change.action.what == "kick"
        remedy = remedies.KICK_WHILE_DOWN if is_kick else remedies.BY_METHOD.get(change.action.what)
        cause = Cause(change, events=(self.describe(change),), remedy=remedy)
        history = self._history(database, change.action.at)
        is_restart = change.action.what in ("delete_pod", "resume")
        return self._add_low_tolerance(cause, history, is_restart=is_restart) if history else cause

    def _add_low_tolerance(self, cause: Cause, history: Sequence[QuorumSample], *, is_restart: bool) -> Cause:
        """Add the kicks and the other stopped servers that made the database vulnerable to ``cause``."""
        last = history[-1]
        removed = sorted({host for sample in history for host in sample.members} - set(last.members))
        kicks = [kick for host in removed if (kick := self._find_kick(last.database, host, last.at)) is not None]
        events = [self.describe(kick) for kick in kicks]
        for host in sorted(set(last.members) - last.running):
            stop = self._explain_stop(history, host)
            events += stop.events
            # A later restart would have been safe if the scale-down had not taken this member's pod.
            if not cause.fault and self._precautions.is_early_scale_down(stop.change):
                cause = replace(cause, change=stop.change, remedy=stop.remedy)
        # A voter without its files never returns. If a new server has taken its address, that address is listed twice.
        for host in sorted(Counter(last.members) - Counter(last.running)):
            if not cause.fault and (deletion := self._find_early_deletion(last.database, host, last.at)):
                events.append(self.describe(deletion))
                cause = replace(cause, change=deletion, remedy=remedies.DELETE_FILES_LAST)
        remedy = cause.remedy
        if is_restart and len(last.members) <= 2 and remedy in (remedies.ROLL_ONE_POD, remedies.DELETE_ONE_POD):
            had_three = any(len(sample.running.intersection(sample.members)) >= 3 for sample in history)
            remedy = remedies.RESTART_BEFORE_KICK if kicks and had_three else remedies.ADD_VOTER_FIRST
        return replace(cause, events=(*events, *cause.events), remedy=self._precautions.revise(remedy, cause.change))

    def _find_early_deletion(self, database: Database, host: str, until: float) -> Change | None:
        """Return the change that deleted the files of the member on ``host``, unless that member was kicked later."""
        deletion = None
        for change in takewhile(lambda change: change.action.at <= until, self._changes):
            violated = {found.invariant for found in change.violations if found.database is database}
            if FilesAfterRemoval.id in violated and change.action.arguments[0] == self._name(host):
                deletion = deletion or change
            elif change.action.database is database and _is_kick_of(change.action, host):
                deletion = None
        return deletion

    def _find_kick(self, database: Database, host: str, until: float) -> Change | None:
        return self.find_last_change(until, lambda act: act.database is database and _is_kick_of(act, host))

    # -- Write stalls --

    def explain_stall(self, stall: Stall) -> Cause:
        """Return the quorum loss, the unlisted leader or the stopped server that caused ``stall``."""
        history = self._history(stall.database, stall.end)
        loss = next((sample for sample in history if sample.at >= stall.start and sample.margin < 0), None)
        if loss is not None:
            cause = self.explain_quorum_loss(loss)
            events = (*cause.events, Event(loss.at, f"{loss.database} lost quorum"))
            return replace(cause, events=events)
        trigger = self._find_stall_trigger(stall)
        unlisted = next(((at, node) for at, node in self._unlisted_leaders if stall.start < at < stall.end), None)
        if unlisted is None or stall.database is not Database.NB:
            # The trigger's fix is for a quorum loss, which did not occur.
            return replace(trigger, remedy=self._precautions.select_stall_remedy(stall, trigger.change))
        at, node = unlisted
        election = Event(at, f"the nb leader was {node}, which OVN_DB_IPS of {CONTROLLER} did not list")
        events = (*trigger.events, election)
        update = self.find_last_change(stall.end, lambda act: act.what == "set_env" and act.arguments[1] == CONTROLLER)
        if update is None:
            return replace(trigger, events=events, remedy=remedies.UPDATE_CLIENTS_FIRST)
        listed = map(self._name, split_list(str(update.action.arguments[-1])))
        was_updated_first = update.action.at <= stall.start and node in listed
        remedy = remedies.AWAIT_CLIENTS if was_updated_first else remedies.UPDATE_CLIENTS_FIRST
        return replace(trigger, events=(*events, self.describe(update)), remedy=remedy)

    def _find_stall_trigger(self, stall: Stall) -> Cause:
        """Return the leadership transfer or the stopped server that started ``stall``, or else the earlier events."""
        onset = stall.start + STALL_ONSET
        transfer = self.find_last_change(
            onset, lambda act: act.what == "move_leadership" and act.database is stall.database
        )
        if transfer is not None and transfer.action.at >= stall.start - STALL_ONSET:
            return Cause(transfer, events=(self.describe(transfer),))
        history = self._history(stall.database, onset)
        for index, sample in enumerate(history[1:], 1):
            stopped = sorted(history[index - 1].running - sample.running)
            if stopped and sample.at >= stall.start:
                kick = None if stopped[0] in sample.members else self._find_kick(stall.database, stopped[0], sample.at)
                if kick is not None:
                    return Cause(kick, events=(self.describe(kick),))
                return self._explain_stop(history[: index + 1], stopped[0])
        return Cause(events=(*self.list_faults(onset), *self.list_recent_changes(onset, 2)))

    # -- Stopped servers --

    def explain_down_member(self, until: float, departing: str) -> Cause | None:
        """Return why a member was not running at the time ``until``, or None if all members were running.

        ``departing`` is the address that the procedure removes, or "".
        """
        for database in DATABASES:
            history = self._history(database, until)
            for host in sorted(set(history[-1].members) - history[-1].running) if history else ():
                cause = self._explain_stop(history, host)
                still_down = Event(until, f"the {database} member on {self._name(host)} was still not running")
                remedy = remedies.KEEP_MEMBER_STARTABLE if self._is_kept_from_starting(host, history[-1]) else None
                cause = replace(cause, events=(*cause.events, still_down), remedy=remedy)
                was_kicked = self._find_kick(database, host, until) is not None  # The kick was not committed.
                if cause.change is not None and cause.change.action.what == "kick":
                    return replace(cause, remedy=None if was_kicked else remedies.KICK_FROM_BOTH)
                if host == departing:  # Stopping its pod is correct, so the change that did so is not the mistake.
                    return replace(cause, change=None, remedy=None if was_kicked else remedies.KICK_DEPARTING)
                if self._precautions.is_early_scale_down(cause.change):
                    return replace(cause, remedy=remedies.AWAIT_KICKED_POD)
                return self._add_start_obstacle(cause, self._name(host), until)
        return None

    def _is_kept_from_starting(self, host: str, sample: QuorumSample) -> bool:
        """Return whether the member on ``host`` lacks its label, a replica or its address in NODE_IPS."""
        view = self._view
        if view is None or (central := view.workload(CENTRAL)) is None:
            return False
        is_labeled = any(node.address == host for node in view.labelled())
        return not is_labeled or host not in view.node_ips or central.replicas < len(sample.members)

    def find_failed_members(self, stop: Stop) -> set[str]:
        """Return the address of each member whose node was NotReady at ``stop``, or that stopped without a change."""
        view = stop.view or self._view
        not_ready = {node.address for node in view.nodes if not node.ready} if view is not None else set()
        failed: set[str] = set()
        for database in DATABASES:
            if history := self._history(database, stop.at):
                members = set(history[-1].members)
                down = sorted(members - history[-1].running)
                failed |= {host for host in down if self._explain_stop(history, host).change is None}
                failed |= members & not_ready
        return failed

    def _add_start_obstacle(self, cause: Cause, node: str, until: float) -> Cause:
        """Return why the member on ``node`` could not start again, if that is known. Otherwise, return ``cause``."""
        label = self._find_label_removal(node, until)
        if label is None or cause.fault:
            return cause
        return replace(cause, change=label, events=(self.describe(label), *cause.events))

    def _find_label_removal(self, node: str, until: float) -> Change | None:
        """Return the change that removed the label from ``node``, unless a later change restored the label."""
        label = self.find_last_change(until, lambda act: act.what == "label_node" and act.arguments[0] == node)
        return label if label is not None and label.action.arguments[2] is None else None

    def _explain_stop(self, history: Sequence[QuorumSample], host: str) -> Cause:
        """Return why the member on ``host`` is not running at the end of ``history``."""
        node = self._name(host)
        since, stopped_at = _find_last_uptime(history, host)
        if stopped_at is None:
            return Cause(events=(Event(history[0].at, f"the server on {node} was not running"),))
        stop = self._find_pod_stop(node, since, stopped_at)
        stop_events = (
            describe_pod_stop(stop) if stop is not None else [Event(stopped_at, f"the server on {node} stopped")]
        )
        changes = self._find_changes_behind(stop, host, since, stopped_at)
        is_deletion = stop is not None and stop.reason.is_requested
        # Without Kubernetes' reasons, the changes are only a guess.
        was_requested = is_deletion or (bool(changes) and self._pod_stops is not None)
        if is_deletion:
            stop_events = [*self._list_interference(changes, stopped_at), *stop_events]
        elif not was_requested:
            stop_events = [*self._list_transfers(since, stopped_at), *stop_events]
        period = self._fault_history.find_cause_of_stop(
            host, started_at=since, stopped_at=stopped_at, was_requested=was_requested
        )
        if period is not None:
            return Cause(
                fault=str(period.fault), events=(Event(period.start, f"injected fault: {period.fault}"), *stop_events)
            )
        events = (*map(self.describe, changes), *stop_events)
        if not changes:
            return Cause(events=events)
        return Cause(changes[-1], events=events, remedy=remedies.BY_METHOD.get(changes[-1].action.what))

    def _list_transfers(self, started_at: float, stopped_at: float) -> list[Event]:
        """Return each database's last leadership transfer, if the leader checker can have ended the server for it."""
        since = max(started_at, stopped_at - TRANSFER_EFFECT_SECONDS)
        recent = (change for change in self._changes if since <= change.action.at <= stopped_at)
        transfers = {change.action.database: change for change in recent if change.action.what == "move_leadership"}
        return [self.describe(change) for change in transfers.values()]

    def _list_interference(self, changes: Sequence[Change], stopped_at: float) -> list[Event]:
        """Return the interference between the last of ``changes`` and a pod deletion, which it may have caused."""
        since = changes[-1].action.at if changes else self._started
        return [event for event in self._interference if since <= event.at <= stopped_at]

    def _find_pod_stop(self, node: str, since: float, stopped_at: float) -> PodStop | None:
        stops = [stop for stop in self._pod_stops or () if stop.node == node and stop.at >= since]
        before = [stop for stop in stops if stop.at <= stopped_at]
        if before:
            return before[-1]
        return next((stop for stop in stops if stop.at <= stopped_at + REPORTING_DELAY), None)

    def _find_changes_behind(self, stop: PodStop | None, host: str, since: float, stopped_at: float) -> list[Change]:
        """Return the changes that led to ``stop``. The last one triggered it."""
        node, until = self._name(host), stop.at if stop is not None else stopped_at

        def find(matches: Callable[[OperatorAction], bool]) -> list[Change]:
            change = self.find_last_change(until, matches)
            return [change] if change is not None else []

        match stop.reason if stop is not None else None:
            case StopReason.ROLLOUT:
                template = find(_changes_template)
                trigger = find(lambda act: _changes_template(act) or _is_central(act, "resume"))
                return template if trigger == template else [*template, *trigger]
            case StopReason.SCALE_DOWN:
                return find(lambda act: _is_central(act, "scale"))
            case StopReason.REQUEST:
                return find(lambda act: _deletes_pod_on(act, node))
            case StopReason.NODE_AFFINITY:
                return find(lambda act: act.what == "label_node" and act.arguments[0] == node)
        direct = find(lambda act: act.at >= since and (_is_kick_of(act, host) or _damages_node(act, node)))
        if direct or self._pod_stops is not None:
            return direct
        # Real Kubernetes does not report its reason, so use the last change that can have deleted the pod.
        return find(lambda act: _deletes_pod_on(act, node) or _can_replace_pods(act))

    # -- Pods that cannot start --

    def add_misplaced_pod(self, cause: Cause, loss: QuorumSample, until: float) -> Cause:
        """Extend ``cause`` if quorum never returned because a member's pod was scheduled on a kicked node."""
        view = self._view
        if view is None or all(view.central_pod(self._name(host)) is not None for host in loss.members):
            return cause
        for node in view.labelled():
            is_kicked = node.address not in loss.members and self._find_kick(loss.database, node.address, until)
            if is_kicked and view.central_pod(node.name) is not None:
                text = f"{node.name} was kicked but still has the label, so it has the pod that a member needs"
                return replace(cause, events=(*cause.events, Event(until, text)), remedy=remedies.UNLABEL_KICKED_NODE)
        return cause

    def explain_lost_label(self, node: str, until: float) -> Cause | None:
        """Return why the member on ``node`` has no label, or None if no recorded change removed the label."""
        label = self._find_label_removal(node, until)
        if label is None:
            return None
        return Cause(label, events=(self.describe(label),), remedy=remedies.KEEP_MEMBER_STARTABLE)

    def explain_pending_pod(self, view: ClusterView) -> Cause | None:
        """Return why ``view`` has an ovn-central pod without a node, or None if it has no such pod.

        No step is named as the cause, because either the labels or the replica count may be the mistake.
        """
        central = view.workload(CENTRAL)
        if central is None or not any(pod.active and pod.node is None for pod in view.pods_of(CENTRAL)):
            return None
        scale = self.find_last_change(view.at, lambda act: _is_central(act, "scale"))
        label = self.find_last_change(view.at, lambda act: act.what in ("label_node", "cordon"))
        counts = f"{count_noun(central.replicas, 'replica')}, {count_noun(len(view.labelled()), 'labeled node')}"
        events = [self.describe(change) for change in (scale, label) if change is not None]
        events.append(Event(view.at, f"the scheduler had no node for a pod of {CENTRAL} ({counts})"))
        schedulable = [node for node in view.labelled() if not node.unschedulable]
        remedy = remedies.MATCH_REPLICAS if len(schedulable) < central.replicas else None
        return Cause(events=tuple(events), remedy=remedy)


def _find_last_uptime(history: Iterable[QuorumSample], host: str) -> tuple[float, float | None]:
    """Return when the server on ``host`` last started and stopped. The stop is None if the server never ran."""
    since, stopped_at, was_running = 0.0, None, False
    for sample in history:
        is_running = host in sample.running
        if is_running and not was_running:
            since = sample.at
        elif was_running and not is_running:
            stopped_at = sample.at
        was_running = is_running
    return since, stopped_at


def describe_pod_stop(stop: PodStop) -> list[Event]:
    if stop.reason is StopReason.REQUEST:  # The change that deleted the pod is already an event.
        return []
    return [Event(stop.at, _STOP_DESCRIPTIONS[stop.reason].format(node=stop.node))]


def _is_central(action: OperatorAction, method: str) -> bool:
    return action.what == method and action.arguments[0] == CENTRAL


def _changes_template(action: OperatorAction) -> bool:
    return action.what in _TEMPLATE_METHODS and action.arguments[1] == CENTRAL


def _can_replace_pods(action: OperatorAction) -> bool:
    return _changes_template(action) or _is_central(action, "resume") or _is_central(action, "scale")


def _is_kick_of(action: OperatorAction, host: str) -> bool:
    return action.what == "kick" and kicked_host(action) == host


def _damages_node(action: OperatorAction, node: str) -> bool:
    methods = ("remove_directory", "set_aside", "stop_machine", "delete_node", STOP_SERVERS)
    return action.what in methods and action.arguments[0] == node


def _node_of_deleted_pod(action: OperatorAction) -> str | None:
    """Return the node of the ovn-central pod that a ``delete_pod`` action deletes, or None for any other pod."""
    return next((pod.node for pod in action.view.pods_of(CENTRAL) if pod.name == action.arguments[0]), None)


def _deletes_pod_on(action: OperatorAction, node: str) -> bool:
    return _is_central(action, "delete_pods") or (action.what == "delete_pod" and _node_of_deleted_pod(action) == node)


def concerns_node(action: OperatorAction, node: str, host: str) -> bool:
    """Return whether ``action`` changes the label, files, pod or membership of ``node``, whose address is ``host``."""
    is_label = action.what == "label_node" and action.arguments[0] == node
    return is_label or _damages_node(action, node) or _deletes_pod_on(action, node) or _is_kick_of(action, host)


def is_disruptive(action: OperatorAction) -> bool:
    """Return whether ``action`` affects a server, its node or its files."""
    if action.what == "delete_pod":
        return _node_of_deleted_pod(action) is not None
    methods = ("kick", "remove_directory", "set_aside", "found_cluster", "stop_machine", "delete_node", STOP_SERVERS)
    return action.what in (*methods, "label_node") or _can_replace_pods(action) or _is_central(action, "delete_pods")
