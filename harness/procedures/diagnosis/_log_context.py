"""Adjust the severity of log lines that can only be rated together with the state of the cluster."""

from __future__ import annotations

import re

from harness.cluster import CENTRAL, DATABASES, ClusterView, health
from harness.cluster.addresses import host_of
from harness.cluster.kube_objects import canonical_address
from harness.cluster.logs.acceptance import RECENT_ERROR
from harness.cluster.logs.evidence import Evidence
from harness.cluster.logs.lines import CERTIFICATE_EXPIRED, SECOND_LEADER, Message, Subject
from harness.cluster.logs.severity import Severity

_ACCEPTED = "accepted with --accept-finding"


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
