"""Add the abnormal messages of pods that are not Ready to findings, and withdraw advice that they do not support."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from harness.cluster import CENTRAL, ClusterView, Pod
from harness.cluster.logs.evidence import MIN_LOOP_RESTARTS, Evidence
from harness.cluster.logs.lines import Message, Subject, without_header
from harness.cluster.logs.severity import Severity
from harness.cluster.preflight import Advice, Cause, Check, OutputRequest, Quote
from harness.procedures.advice.remedy import request_output
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis._log_context import rate_evidence
from harness.procedures.diagnosis.node_lists import is_rollout_controlled
from harness.util.phrases import join_names
from harness.util.quoting import word

MAX_QUOTED_LINES = 3
"""The maximum number of messages that are quoted for one pod."""

_GENERAL_FINDINGS = ("no-answer", "majority-away", "LEADER", "ALIVE", "PODS")
"""The IDs of the findings which state that servers are down, but not why."""
_MEMBERSHIP_CAUSES = ("damaged-file", "kicked-server", "not-in-node-ips", "VERSION", "second-cluster", "GHOST")
"""The finding IDs of the well-known log lines whose cause a plan can fix."""


def find_failing_pods(view: ClusterView, hosts: Sequence[str] = ()) -> list[Pod]:
    """Return the ovn-central pods that are not Ready. If there are ``hosts``, return only the pods on these hosts."""
    nodes = {view.name_at(host) for host in hosts}
    pods = (pod for pod in view.pods_of(CENTRAL) if not pod.ready and not pod.terminating)
    return [pod for pod in pods if not hosts or pod.node in nodes]


def evidence_of(view: ClusterView, pods: Sequence[Pod]) -> list[Evidence]:
    """Return the evidence about ``pods``. If no pod is Ready, include the logs that do not name their pod."""
    names = {pod.name for pod in pods}
    if pods and not any(pod.ready for pod in view.pods_of(CENTRAL)):
        names.add("")
    return [item for item in rate_evidence(view) if item.pod in names and item.message.subject is not Subject.OVNSWAP]


def quote(view: ClusterView, evidence: Iterable[Evidence]) -> tuple[Quote, ...]:
    """Quote the last few of each pod's most severe messages. A message that several pods share is quoted once."""
    by_pod: dict[str, list[Evidence]] = {}
    for item in evidence:
        by_pod.setdefault(item.pod, []).append(item)
    nodes = {pod.name: pod.node or pod.name for pod in view.pods_of(CENTRAL)}
    shared: dict[str, tuple[str, list[str]]] = {}
    for pod, items in by_pod.items():
        abnormal = [item for item in items if item.message.severity >= Severity.WARNING]
        shown = sorted(abnormal or items, key=lambda item: (item.message.severity, item.is_recent))[-MAX_QUOTED_LINES:]
        for item in (item for item in items if item in shown):
            _, origins = shared.setdefault(without_header(item.message.text), (item.message.text, []))
            origins.append(nodes.get(pod) or item.place)
    return tuple(Quote(f"{', '.join(origins)}: {text}", key) for key, (text, origins) in shared.items())


def explain_failure(view: ClusterView, check: Check, remedy: Check) -> Check:
    """Return ``remedy``, which is ``check`` with a suggested fix, with the evidence about the failing pods added.

    Waiting and rebuilding a member's databases do not help if a pod fails for a reason outside Raft. Such advice is
    therefore replaced, unless the evidence shows a cause that a plan fixes.
    """
    if not check.hosts and check.id not in _GENERAL_FINDINGS:
        return remedy
    pods = _find_affected_pods(view, check)
    evidence = evidence_of(view, pods)
    remedy = remedy.with_quotes(quote(view, evidence))
    if check.id not in _GENERAL_FINDINGS or check.cause is not None:
        return remedy
    pods = [pod for pod in pods if _has_own_problem(view, pod)]
    messages = [item.message for item in evidence_of(view, pods) if _can_explain_failure(item.message)]
    known = [message for message in messages if message.finding_id]
    if any(message.finding_id in _MEMBERSHIP_CAUSES for message in known):
        return remedy
    is_guess = _is_guess(check, remedy, pods)
    if known:
        todo = f"fix this cause, and do not delete any database files: ovnswap explain {known[-1].finding_id}"
        remedy = remedy.with_cause(Cause(check.seen, known[-1].meaning))
        return remedy.with_fix(todo) if is_guess else remedy
    return _explain_unknown_cause(view, check, remedy, pods, has_messages=bool(messages), is_guess=is_guess)


def _can_explain_failure(message: Message) -> bool:
    is_about_client = message.subject is Subject.INCOMING_HANDSHAKE and not message.finding_id
    return message.severity >= Severity.WARNING and not is_about_client


def _explain_unknown_cause(
    view: ClusterView, check: Check, remedy: Check, pods: Sequence[Pod], *, has_messages: bool, is_guess: bool
) -> Check:
    """Return ``remedy`` for ``pods`` without a well-known message. If it is a guess, suggest investigating instead."""
    looping = [
        pod for pod in pods if pod.restarts >= MIN_LOOP_RESTARTS or advice_commands.find_failing_init_container(pod)
    ]
    read = {log.node for log in view.logs}
    unread = [pod for pod in looping if pod.node not in read and "" not in read]
    if has_messages or (is_guess and len(unread) < len(looping)):
        remedy = remedy.with_cause(Cause(check.seen, ""))
        return _advise_investigation(view, remedy, pods) if is_guess else remedy
    if unread and is_guess and view.from_input:
        commands = tuple(advice_commands.log(view, str(pod.node)) for pod in unread)
        return request_output(commands, ", to find the cause", several=len(unread) > 1).apply_to(remedy)
    return remedy


def _find_affected_pods(view: ClusterView, check: Check) -> list[Pod]:
    pods = find_failing_pods(view, check.hosts)
    if check.id == "PODS" and not check.hosts:  # Only the finding for an unscheduled pod has no host.
        return [pod for pod in pods if pod.node is None]
    return pods


def _has_own_problem(view: ClusterView, pod: Pod) -> bool:
    """Return whether neither a node that is down nor a rollout explains why ``pod`` is not Ready."""
    if not pod.active or is_rollout_controlled(view):
        return False
    if pod.node is None:  # The scheduler waits until the previous pod has left its node.
        return not any(other.terminating for other in view.pods_of(CENTRAL))
    node = view.node(pod.node)
    return node is None or node.ready


def _is_guess(check: Check, remedy: Check, pods: Sequence[Pod]) -> bool:
    """Return whether ``remedy`` suggests waiting or a plan only because no better fix is known."""
    if isinstance(remedy.advice, OutputRequest):
        return False
    if remedy.advice is Advice.WAIT:
        return True
    if remedy.commands:
        return False
    if check.id in ("ALIVE", "PODS") and any(pod.node for pod in pods):
        return True
    return check.id in ("LEADER", "PODS") and remedy.todo == check.todo


def _advise_investigation(view: ClusterView, remedy: Check, pods: Sequence[Pod]) -> Check:
    names = join_names(pod.node or pod.name for pod in pods)
    todo = f"find out why ovn-central does not start on {names}, and do not delete any database files"
    if not any(pod.node for pod in pods):
        todo = "find out why no node accepts the ovn-central pod, and do not delete any database files"
    if init_container := next(filter(None, map(advice_commands.find_failing_init_container, pods)), ""):
        todo = (
            f"find out why the init container {init_container} fails on {names}, and do not delete any database files"
        )
    describe = f"kubectl describe pod {advice_commands.kubectl_with_namespace(view)} {word(pods[0].name)}"
    read = {log.node for log in view.logs}
    logs = (advice_commands.log(view, pod.node) for pod in pods if pod.node and pod.node not in read and "" not in read)
    return remedy.with_fix(todo, (describe, *logs))
