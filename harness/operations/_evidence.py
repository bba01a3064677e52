"""Read the logs, pod messages and certificate dates of a live cluster."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from harness.cluster import CENTRAL, DATABASES, ClusterView, Pod
from harness.cluster._evidence import (
    CERTIFICATE_FILES,
    FAILING_POD_SECONDS,
    Certificate,
    Evidence,
    drop_repetitions,
    is_old,
    parse_certificate,
)
from harness.cluster._log_lines import Message, Severity, parse_log_line, shorten
from harness.cluster.start_failure import PodLog, find_start_failures
from harness.procedures.diagnosis.conditions.tls import is_tls_enabled

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor
    from harness.executors.kube.pod_exec import ExecJob

LOG_LINES = 40
"""The number of lines to read from the log of a container that is not Ready."""
EXEC_TIMEOUT = 5.0
"""Seconds to wait for a server log or a certificate."""

SERVER_LOG_SCRIPT = "tail -n 1000 \"$1\" 2>/dev/null | grep -E '[|](WARN|ERR|EMER)[|]'; true"
"""Prints the recent warnings and errors in the log file ``$1``. A missing file counts as empty."""


def find_started_unready_pods(view: ClusterView) -> list[Pod]:
    """Return the ovn-central pods that are not Ready although a container has started on a Ready node."""
    ready_nodes = {node.name for node in view.nodes if node.ready}
    pods = (pod for pod in view.pods_of(CENTRAL) if pod.active and not pod.ready and pod.node in ready_nodes)
    return [pod for pod in pods if pod.restarts or pod.phase == "Running"]


def add_evidence(executor: KubernetesExecutor, view: ClusterView, *, has_started: bool = False) -> ClusterView:
    """Return ``view`` with the abnormal messages of its ovn-central pods, and the expiry dates of their certificates.

    If ``has_started`` is set, errors count as warnings. The fault that stopped a run has usually left errors in the
    logs, and they must not delay resuming or rolling back an incomplete change.
    """
    responding = {node for database in DATABASES for node, _ in view.statuses(database)}
    running = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node in responding]
    certificates = _start_certificate_queries(executor, running) if is_tls_enabled(view) else []
    evidence = [*_date_pod_messages(view), *_read_server_logs(executor, view, running)]
    logs = []
    for pod in find_started_unready_pods(view):
        if (text := _read_container_log(executor, pod)) is not None:
            logs.append(PodLog(str(pod.node), find_start_failures(text)))
            evidence += (Evidence(parse_log_line(line), pod.name, "container log") for line in text.splitlines())
    if has_started:
        evidence = [_limit_to_warning(item) for item in evidence]
    dates = tuple(_parse_certificates(certificates, executor.start_time + view.at))
    return replace(view, logs=tuple(logs), evidence=drop_repetitions(evidence), certificates=dates)


def _limit_to_warning(item: Evidence) -> Evidence:
    return item._replace(message=item.message._replace(severity=min(item.message.severity, Severity.WARNING)))


def _date_pod_messages(view: ClusterView) -> Iterator[Evidence]:
    for pod in view.pods_of(CENTRAL):
        for message in pod.messages:
            age = view.at - message.at if message.at is not None else None
            if not (pod.ready and is_old(age)):
                yield Evidence(message, pod.name, "pod status", age)


def _start(executor: KubernetesExecutor, pod: Pod, *command: str) -> ExecJob:
    from harness.executors.kube.pod_exec import ContainerRef, ExecJob  # The Kubernetes client is optional.

    container = ContainerRef(executor.installation.namespace, pod.name, executor.installation.container)
    return ExecJob(executor.api, container, command, EXEC_TIMEOUT)


def _read_server_logs(executor: KubernetesExecutor, view: ClusterView, pods: list[Pod]) -> Iterator[Evidence]:
    """Yield the warnings and errors in the log files of the servers in ``pods``, except the old ones."""
    files = [f"/var/log/ovn/ovsdb-server-{database}.log" for database in DATABASES]
    jobs = [
        (pod, file, _start(executor, pod, "sh", "-c", SERVER_LOG_SCRIPT, "sh", file)) for pod in pods for file in files
    ]
    for pod, file, job in jobs:
        result = job.result()
        if not result.ok:
            failure = Message(shorten(f"failed to read {file}: {result.text}"), Severity.WARNING)
            yield Evidence(failure, pod.name, file)
        ready_for = view.at - pod.ready_since if pod.ready_since is not None else None
        for message in map(parse_log_line, result.stdout_text.splitlines() if result.ok else ()):
            age = executor.start_time + view.at - message.at if message.at is not None else None
            if not (is_old(age, ready_for) if pod.ready else is_old(age, limit=FAILING_POD_SECONDS)):
                yield Evidence(message, pod.name, file, age)


def _read_container_log(executor: KubernetesExecutor, pod: Pod) -> str | None:
    """Return the end of the output of the pod's previous and current containers, or None if neither is readable."""
    from harness.executors.kube import pod_log  # The Kubernetes client is optional.
    from harness.executors.kube.pod_exec import ContainerRef

    container = ContainerRef(executor.installation.namespace, pod.name, executor.installation.container)
    replies = [executor.previous_log(pod.name, LOG_LINES)] if pod.restarts else []
    replies.append(pod_log.read_current(executor.api, container, LOG_LINES))
    texts = [reply.text for reply in replies if reply.ok]
    return "\n".join(texts) if texts else None


def _start_certificate_queries(executor: KubernetesExecutor, pods: list[Pod]) -> list[tuple[str, ExecJob]]:
    return [
        (f"{file} on {pod.node}", _start(executor, pod, "openssl", "x509", "-noout", "-enddate", "-in", file))
        for pod in pods
        for file in CERTIFICATE_FILES
    ]


def _parse_certificates(jobs: list[tuple[str, ExecJob]], now: float) -> Iterator[Certificate]:
    for place, job in jobs:
        if (certificate := parse_certificate(job.result().stdout_text, place, now)) is not None:
            yield certificate
