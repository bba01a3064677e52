"""Conditions for faults that only logs, container terminations or certificates show, while Raft may look healthy."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, health
from harness.cluster.evidence import RECENT_SECONDS, ChainCheck, Evidence
from harness.cluster.log_lines import CERTIFICATE_EXPIRED, Severity, Subject, without_header
from harness.cluster.preflight import RECENT_ERROR, WARN, Acceptance, Cause, Check, OutputRequest, Quote, is_specific
from harness.cluster.tls import CHAIN_COMMAND, DATE_COMMAND, MIN_VALID_SECONDS, is_tls_enabled
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.failing_pods import (
    MAX_QUOTED_LINES,
    evidence_of,
    find_failing_pods,
    quote_evidence,
    rate_evidence,
)
from harness.util.durations import format_milliseconds
from harness.util.phrases import count_noun

POSSIBLE_ERROR, CERTIFICATE_UNKNOWN, LOGS_NOT_READ = "possible-error", "certificate-unknown", "logs-not-read"

_SHARED_CAUSES = ("tls-rotation", "second-cluster")
"""The finding IDs of errors that involve other servers, so that replacing the server that logs them does not help."""


def _of_running_pods(view: ClusterView) -> list[Evidence]:
    """Return the warnings and errors that no finding about a failing pod quotes."""
    quoted = set(evidence_of(view, find_failing_pods(view)))
    logged = (item for item in rate_evidence(view) if item.message.subject is not Subject.OVNSWAP)
    return [item for item in logged if item.message.severity >= Severity.WARNING and item not in quoted]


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


def _report(view: ClusterView, items: Sequence[Evidence], why: str, todo: str) -> Check:
    """Return a finding that quotes ``items``, and gives the origin, age and known meaning of the most severe one."""
    item = max(reversed(items), key=lambda item: (item.message.severity, bool(item.message.meaning), item.is_recent))
    node = next((pod.node for pod in view.pods_of(CENTRAL) if pod.name == item.pod), None)
    kind = "an error" if item.message.severity is Severity.ERROR else "an abnormal message"
    when = "at an unknown time" if item.age is None else f"{format_milliseconds(int(max(item.age, 0) * 1000))} ago"
    more = f" (and {count_noun(len(items) - 1, 'other message')})" if len(items) > 1 else ""
    origin = f"{CENTRAL} on {node}" if node else item.place
    problem = f"{origin} reported {kind} {when}{more}"
    problem += f" about {item.message.peer}" if item.message.peer else ""
    # An error of apply consists of this sentence alone, so it must include the message.
    meaning = f"; {item.message.meaning}" if item.message.meaning else ""
    sentence = f"{problem}: {without_header(item.message.text).strip()}{meaning}"
    finding = Observation(sentence, why, todo, cause=Cause(problem, item.message.meaning))
    return finding.with_quotes(quote_evidence(view, items))


def _advise(items: Sequence[Evidence], then: str) -> str:
    known = [item.message.finding_id for item in items if item.message.finding_id]
    return f"find and fix the cause; {then}" + (f"; see ovnswap explain {known[-1]}" if known else "")


def _offer_acceptance(items: Sequence[Evidence]) -> str:
    """Return advice to accept the errors ``items``, or "" if one of them is a well-known fault."""
    if any(item.message.finding_id for item in items):
        return ""
    texts = dict.fromkeys(without_header(item.message.text).partition(" ... ")[0].strip() for item in items)
    options = [Acceptance(RECENT_ERROR, text).option for text in texts if is_specific(text)]
    return f"; if you know that it is harmless, add {' '.join(options[:MAX_QUOTED_LINES])}" if options else ""


@condition(RECENT_ERROR)
def detect_recent_error(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each running pod that has recently logged an error or was terminated abnormally."""
    by_pod: dict[str, list[Evidence]] = {}
    for item in _find_blocking_errors(view):
        by_pod.setdefault(item.pod, []).append(item)
    for name, items in by_pod.items():
        todo = _advise(
            items, f"the error stops blocking changes {RECENT_SECONDS / 60:.0f} minutes after it last occurs"
        )
        why = "a change restarts pods, and a server with a fault may not start or reconnect"
        yield replace(
            _report(view, items, why, todo + _offer_acceptance(items)),
            hosts=tuple(pod.address for pod in view.pods_of(CENTRAL) if pod.name == name and pod.address),
            forbids_all=any(item.message.finding_id in _SHARED_CAUSES or item.message.peer for item in items),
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
        yield _report(view, items, "if the fault still exists, a restarted server may not start or reconnect", todo)


@condition(LOGS_NOT_READ, blocks_plans=False)
def detect_unread_logs(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn that ovnswap failed to read the server logs of a running pod, so that a logged fault could be missed."""
    nodes = {pod.name: pod.node for pod in view.pods_of(CENTRAL)}
    for item in (item for item in view.evidence if item.message.subject is Subject.OVNSWAP):
        yield Observation(
            f"ovnswap failed to read the server logs on {nodes.get(item.pod)}: {item.message.text}",
            "a fault that only these logs show would not be detected",
            "run the command again; if the exec keeps failing, check the load on that node and its kubelet",
            evidence=(f"exec in pod {item.pod}: {item.message.text}",),
        )


def _print_expiry_commands(view: ClusterView) -> tuple[str, ...]:
    pods = sorted((pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node), key=lambda pod: not pod.ready)
    return tuple(
        advice_commands.in_pod(view, str(pod.node), line) for pod in pods[:1] for line in (DATE_COMMAND, CHAIN_COMMAND)
    )


def _quote_chains(chains: Sequence[ChainCheck]) -> tuple[Quote, ...]:
    """Quote each distinct error of ``openssl verify`` once."""
    places = {chain.error: chain.place for chain in reversed(chains)}
    return tuple(Quote(f"{place}: openssl verify: {error}", error) for error, place in places.items())


@condition("certificate-invalid", suppressed_ids=("tls-rotation",))
def detect_invalid_certificate(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report a certificate that its pod's CA bundle does not verify, and members whose bundles differ."""
    present = [chain for chain in view.chains if not chain.is_future]
    bundles = {chain.bundle: chain.place for chain in present if chain.bundle}
    why = "open connections keep working, but a restarted server may not reconnect"
    if invalid := [chain for chain in present if chain.error and not _has_expired(chain)]:
        yield Observation(
            f"the TLS certificate of {CENTRAL} is invalid: {invalid[0].error}",
            why,
            "put a certificate and the CA that signed it in the Secret kube-ovn-tls, and wait two minutes; "
            "until then, do not restart any pod. To check the chain:",
            _print_expiry_commands(view),
            forbids_all=True,
        ).with_quotes(_quote_chains(invalid))
    elif len(bundles) > 1:
        yield Observation(
            f"the {CENTRAL} pods have different CA bundles",
            why,
            "wait two minutes, until every kubelet has updated the Secret kube-ovn-tls; "
            "if the problem persists, check the kubelet of the node that has the old bundle",
            evidence=tuple(f"{place}: cacert has the SHA-256 digest {bundle}" for bundle, place in bundles.items()),
            forbids_all=True,
        )


def _has_expired(chain: ChainCheck) -> bool:
    return chain.error == "certificate has expired"


def _find_expiry_errors(view: ClusterView) -> list[Evidence]:
    recent = [item for item in _of_running_pods(view) if item.is_recent]
    return [item for item in (*recent, *evidence_of(view, find_failing_pods(view))) if _shows_expiry(item)]


def _describe_outage(view: ClusterView) -> str:
    """Return a sentence that names the databases without a leader, or "" if there are none."""
    leaderless = [str(db) for db in DATABASES if any(view.statuses(db)) and view.leader(db) is None]
    return f"{' and '.join(leaderless)} {'have' if len(leaderless) > 1 else 'has'} no leader" if leaderless else ""


@condition(CERTIFICATE_EXPIRED, suppressed_ids=("LEADER", "PODS", "tls-rotation"))
def detect_expired_certificate(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report a certificate that has expired or is about to, based on its date, its chain or the errors it causes."""
    expiring = [item for item in view.certificates if item.seconds_left < MIN_VALID_SECONDS]
    chains = [chain for chain in view.chains if _has_expired(chain)]
    logged = _find_expiry_errors(view)
    if not expiring and not chains and not logged:
        return
    has_expired = bool(logged) or any(item.seconds_left <= 0 for item in expiring)
    has_expired |= any(not chain.is_future for chain in chains)
    cause = f"a TLS certificate {'has expired' if has_expired else 'expires within an hour'}"
    problem = _describe_outage(view) if has_expired else ""
    dates = {item.not_after: item.place for item in reversed(expiring)}
    quotes = [Quote(f"{place}: valid until {date}", date) for date, place in dates.items()]
    expiry = Cause(problem or "a restarted server could not reconnect", cause)
    yield Observation(
        expiry.format(),
        "open connections survive the expiry, but new ones fail, so each pod restart disconnects another member",
        "renew the certificates in the Secret kube-ovn-tls; until then, do not restart any pod or delete any "
        "database files. To check the expiry date and the chain:",
        _print_expiry_commands(view),
        forbids_all=True,
        cause=expiry,
    ).with_quotes((*(quotes or _quote_chains(chains)), *quote_evidence(view, logged)))


def detect_plan_warnings(view: ClusterView, blocking: Collection[Check]) -> list[Check]:
    """Return the warnings for a plan that the findings ``blocking`` block.

    A recent error on a node that the plan removes or adds does not block it, and becomes a warning.
    """
    exempt = [replace(check, verdict=WARN) for check in detect_recent_error.detect(view) if check not in blocking]
    warnings = [*exempt, *detect_possible_error.detect(view), *detect_unread_logs.detect(view)]
    uses_tls = any(status.address.startswith("ssl:") for db in DATABASES for _, status in view.statuses(db))
    is_reported = any(check.id == CERTIFICATE_EXPIRED for check in blocking)
    if (uses_tls or is_tls_enabled(view)) and not (view.certificates or view.chains) and not is_reported:
        request = OutputRequest() if view.from_input else None
        warnings.append(
            Check(
                CERTIFICATE_UNKNOWN,
                WARN,
                "the expiry dates of the TLS certificates are unknown",
                "if a certificate has expired, a restarted server cannot reconnect",
                request.format(several=True) if request is not None else "check the dates before you start",
                _print_expiry_commands(view),
                advice=request,
            )
        )
    return warnings
