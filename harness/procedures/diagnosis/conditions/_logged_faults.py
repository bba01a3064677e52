"""Conditions for faults that only logs, container terminations or certificates show, while Raft may look healthy."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, health
from harness.cluster._evidence import CERTIFICATE_FILES, RECENT_SECONDS, Evidence
from harness.cluster._log_lines import CERTIFICATE_EXPIRED, Severity, without_header
from harness.cluster.preflight import WARN, Check
from harness.procedures.advice_tags import request_output
from harness.procedures.diagnosis import advice_commands as kubectl
from harness.procedures.diagnosis._failing_pods import Cause, Quote, evidence_of, find_failing_pods, quote, with_cause
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.conditions.tls import is_tls_enabled
from harness.procedures.diagnosis.servers import format_duration
from harness.util.phrases import count_noun
from harness.util.tagged_text import tag

RECENT_ERROR, POSSIBLE_ERROR, CERTIFICATE_UNKNOWN = "recent-error", "possible-error", "certificate-unknown"

MIN_CERTIFICATE_SECONDS = 3600
"""The time for which the certificates must remain valid, so that they do not expire during a change."""

_SHARED_CAUSES = ("tls-rotation", "second-cluster")
"""The finding IDs of errors that involve other servers, so that replacing the server that logs them does not help."""


def _of_running_pods(view: ClusterView) -> list[Evidence]:
    """Return the warnings and errors that no finding about a failing pod quotes."""
    quoted = set(evidence_of(view, find_failing_pods(view)))
    return [item for item in view.evidence if item.message.severity >= Severity.WARNING and item not in quoted]


def _shows_expiry(item: Evidence) -> bool:
    return item.message.finding_id == CERTIFICATE_EXPIRED and item.message.severity is Severity.ERROR


def _find_blocking_errors(view: ClusterView) -> list[Evidence]:
    """Return the recent errors of running pods, unless Raft itself shows a problem.

    Such a problem has its own finding. The errors are then probably its effect, and must not block the plan that
    fixes it.
    """
    errors = [item for item in _of_running_pods(view) if item.is_recent and item.message.severity is Severity.ERROR]
    errors = [item for item in errors if not _shows_expiry(item)]
    return errors if errors and not health.all_problems(view) else []


def _describe(view: ClusterView, items: Sequence[Evidence]) -> str:
    """Return a sentence about the most severe of ``items``, with its origin, its age and any known meaning."""
    item = max(reversed(items), key=lambda item: (item.message.severity, bool(item.message.meaning), item.is_recent))
    node = next((pod.node for pod in view.pods_of(CENTRAL) if pod.name == item.pod), None)
    kind = "an error" if item.message.severity is Severity.ERROR else "an abnormal message"
    when = "at an unknown time" if item.age is None else f"{format_duration(int(max(item.age, 0) * 1000))} ago"
    more = f" (and {count_noun(len(items) - 1, 'other message')})" if len(items) > 1 else ""
    origin = f"{CENTRAL} on {node}" if node else item.place
    problem = f"{origin} reported {kind} {when}{more}"
    # An error of apply consists of this sentence alone, so it must include the message.
    meaning = f"; {item.message.meaning}" if item.message.meaning else ""
    sentence = f"{problem}: {without_header(item.message.text).strip()}{meaning}"
    return tag(sentence, Cause(problem, item.message.meaning))


def _advise(items: Sequence[Evidence], then: str) -> str:
    known = [item.message.finding_id for item in items if item.message.finding_id]
    return f"find and fix the cause; {then}" + (f"; see ovnswap explain {known[-1]}" if known else "")


@condition(RECENT_ERROR)
def detect_recent_error(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each running pod that has recently logged an error or was terminated abnormally."""
    by_pod: dict[str, list[Evidence]] = {}
    for item in _find_blocking_errors(view):
        by_pod.setdefault(item.pod, []).append(item)
    for name, items in by_pod.items():
        yield Observation(
            _describe(view, items),
            "a change restarts pods, and a server with a fault may not start or reconnect",
            _advise(items, f"the error stops blocking changes {RECENT_SECONDS / 60:.0f} minutes after it last occurs"),
            evidence=quote(view, items),
            hosts=tuple(pod.address for pod in view.pods_of(CENTRAL) if pod.name == name and pod.address),
            forbids_all=any(item.message.finding_id in _SHARED_CAUSES for item in items),
        )


@condition(POSSIBLE_ERROR, blocks_plans=False)
def detect_possible_error(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn, in one finding, about the abnormal messages of running pods that do not block a change."""
    blocking = _find_blocking_errors(view)
    items = [item for item in _of_running_pods(view) if item not in blocking]
    if items := [item for item in items if not (item.is_recent and _shows_expiry(item))]:
        todo = _advise(items, "if the message is harmless or old, you can proceed")
        if view.from_input and any(item.age is None for item in items):
            todo += "; to show its age, add the output of date -u to the input, and use kubectl logs --timestamps"
        yield Observation(
            _describe(view, items),
            "if the fault still exists, a restarted server may not start or reconnect",
            todo,
            evidence=quote(view, items),
        )


def _print_expiry_commands(view: ClusterView) -> tuple[str, ...]:
    pods = sorted((pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node), key=lambda pod: not pod.ready)
    return tuple(
        kubectl.in_pod(view, str(pod.node), f"openssl x509 -noout -enddate -in {file}")
        for pod in pods[:1]
        for file in CERTIFICATE_FILES
    )


@condition(CERTIFICATE_EXPIRED, suppressed_ids=("LEADER", "PODS", "tls-rotation"))
def detect_expired_certificate(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report a certificate that has expired or is about to, based on its date or on the errors that it causes."""
    expiring = [item for item in view.certificates if item.seconds_left < MIN_CERTIFICATE_SECONDS]
    logged = [item for item in _of_running_pods(view) if item.is_recent]
    logged = [item for item in (*logged, *evidence_of(view, find_failing_pods(view))) if _shows_expiry(item)]
    if not expiring and not logged:
        return
    has_expired = bool(logged) or any(item.seconds_left <= 0 for item in expiring)
    cause = f"a TLS certificate {'has expired' if has_expired else 'expires within an hour'}"
    leaderless = [str(db) for db in DATABASES if any(view.statuses(db)) and view.leader(db) is None]
    problem = "a restarted server could not reconnect"
    if leaderless and has_expired:
        problem = f"{' and '.join(leaderless)} {'have' if len(leaderless) > 1 else 'has'} no leader"
    dates = {item.not_after: item.place for item in reversed(expiring)}
    yield Observation(
        with_cause(problem, cause),
        "open connections survive the expiry, but new ones fail, so each pod restart disconnects another member",
        "renew the certificates in the Secret kube-ovn-tls; until then, do not restart any pod or delete any "
        "database files. To check the expiry dates:",
        _print_expiry_commands(view),
        (*(tag(f"{place}: valid until {date}", Quote(date)) for date, place in dates.items()), *quote(view, logged)),
        forbids_all=True,
    )


def detect_plan_warnings(view: ClusterView, blocking: Collection[Check]) -> list[Check]:
    """Return the warnings for a plan that the findings ``blocking`` block.

    A recent error on a node that the plan removes or adds does not block it, and becomes a warning.
    """
    exempt = [replace(check, verdict=WARN) for check in detect_recent_error.detect(view) if check not in blocking]
    warnings = [*exempt, *detect_possible_error.detect(view)]
    uses_tls = any(status.address.startswith("ssl:") for db in DATABASES for _, status in view.statuses(db))
    is_reported = any(check.id == CERTIFICATE_EXPIRED for check in blocking)
    if (uses_tls or is_tls_enabled(view)) and not view.certificates and not is_reported:
        warnings.append(
            Check(
                CERTIFICATE_UNKNOWN,
                WARN,
                "the expiry dates of the TLS certificates are unknown",
                "if a certificate has expired, a restarted server cannot reconnect",
                request_output(several=True) if view.from_input else "check the dates before you start",
                _print_expiry_commands(view),
            )
        )
    return warnings
