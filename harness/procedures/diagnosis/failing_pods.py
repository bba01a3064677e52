"""Add the abnormal messages of pods that are not Ready to findings, and withdraw advice that they do not support.

Some log lines can only be rated together with the state of the cluster, so their severity is adjusted here.
"""

import re
from collections.abc import Iterable, Sequence

from harness.cluster import CENTRAL, DATABASES, ClusterView, Pod, health
from harness.cluster.addresses import host_of
from harness.cluster.evidence import MIN_LOOP_RESTARTS, Evidence
from harness.cluster.kube_objects import canonical_address
from harness.cluster.log_lines import CERTIFICATE_EXPIRED, SECOND_LEADER, Message, Severity, Subject, without_header
from harness.cluster.preflight import RECENT_ERROR, Advice, Cause, Check, OutputRequest, Quote
from harness.procedures.advice.remedy import request_output
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.node_lists import is_rollout_controlled
from harness.util.phrases import join_names
from harness.util.quoting import word

MAX_QUOTED_LINES = 3
"""The maximum number of messages that are quoted for one pod."""

_GENERAL_FINDINGS = ("no-answer", "majority-away", "LEADER", "ALIVE", "PODS")
"""The IDs of the findings which state that servers are down, but not why."""
_MEMBERSHIP_CAUSES = (
    "damaged-file",
    "file-check-failed",
    "kicked-server",
    "not-in-node-ips",
    "VERSION",
    "second-cluster",
    "GHOST",
)
"""The finding IDs of the well-known log lines whose cause a plan can fix."""

_ACCEPTED = "accepted with --accept-finding"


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


def quote_evidence(view: ClusterView, evidence: Iterable[Evidence]) -> tuple[Quote, ...]:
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
    remedy = remedy.with_quotes(quote_evidence(view, evidence))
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


def rate_evidence(view: ClusterView) -> list[Evidence]:
    """Return the evidence of ``view``, rated with its members, election timers, certificates and accepted findings."""
    return [item._replace(message=_apply_acceptance(view, _rate(view, item))) for item in view.evidence]


def _rate(view: ClusterView, item: Evidence) -> Message:
    message = item.message
    if message.pause_ms and item.is_recent:
        timers = (status.election_timer for database in DATABASES for _, status in view.statuses(database))
        if message.pause_ms > (timer := min(timers, default=message.pause_ms)):
            meaning = f"the server paused for longer than the election timer of {timer} ms"
            return message._replace(severity=Severity.WARNING, meaning=meaning, finding_id="")
    if message.subject is Subject.INCOMING_HANDSHAKE and _is_caused_by_client(view, message):
        meaning = "a client failed its TLS handshake, which does not affect the members"
        return message._replace(severity=min(message.severity, Severity.WARNING), meaning=meaning, finding_id="")
    if message.finding_id == CERTIFICATE_EXPIRED and _are_chains_verified(view):
        return message._replace(meaning="the certificates are valid now, so check the nodes' clocks", finding_id="")
    if message.meaning == SECOND_LEADER and _is_one_cluster(view):
        meaning = "leadership moved while the leader checker was polling; all members are in one cluster now"
        return message._replace(severity=min(message.severity, Severity.WARNING), meaning=meaning, finding_id="")
    return message


def _is_one_cluster(view: ClusterView) -> bool:
    """Return whether each database has one leader, and every address in NODE_IPS reports that leader's cluster ID."""
    for database in DATABASES:
        statuses = [status for _, status in view.statuses(database)]
        has_all_statuses = {host_of(status.address) for status in statuses}.issuperset(view.node_ips)
        cluster_ids = {status.cluster_id for status in statuses}
        if not has_all_statuses or len(cluster_ids) != 1 or len(view.leaders(database)) != 1:
            return False
    return True


def _is_caused_by_client(view: ClusterView, message: Message) -> bool:
    """Return whether a failed handshake of an incoming connection cannot be a fault of the members.

    A member's address is not proof of a member, because Kube-OVN's clients also use the host network.
    """
    if _are_chains_verified(view):
        return True
    members = {canonical_address(host) for host in (*health.all_member_hosts(view), *view.node_ips)}
    if canonical_address(message.peer) in members:
        return False
    is_rejected_by_peer = "alert" in message.text  # The server's own certificate may be at fault.
    if message.peer and not is_rejected_by_peer:
        return True
    has_valid_dates = bool(view.certificates) and all(item.seconds_left > 0 for item in view.certificates)
    return has_valid_dates and not any(chain.error for chain in view.chains)


def _are_chains_verified(view: ClusterView) -> bool:
    """Return whether every running member has a valid chain and the same CA bundle, so that they trust each other."""
    pods = {pod.name for pod in view.pods_of(CENTRAL) if pod.active and pod.ready}
    present = [chain for chain in view.chains if not chain.is_future]
    bundles = {chain.bundle for chain in present}
    is_complete = pods <= {chain.pod for chain in present} and len(bundles) == 1 and "" not in bundles
    return is_complete and not any(chain.error for chain in present)


def _apply_acceptance(view: ClusterView, message: Message) -> Message:
    """Return ``message`` as a warning if the operator has accepted it. Numbers may differ, as counters and ports do."""
    if message.severity is Severity.ERROR:
        text = _mask_numbers(message.text)
        if any(item.finding_id == RECENT_ERROR and _mask_numbers(item.text) in text for item in view.accepted):
            return message._replace(severity=Severity.WARNING, meaning=_ACCEPTED, finding_id="")
    return message


def _mask_numbers(text: str) -> str:
    return re.sub(r"\d+", "0", " ".join(text.split()))
