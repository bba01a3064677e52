"""Read the evidence of a live cluster that its view lacks: logs, pod messages, certificate dates and an empty nb.

One exec for each running ovn-central pod reads its server logs and checks its certificates.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from harness.cluster import CENTRAL, DATABASES, ClusterView, NodeFiles, Pod, tls
from harness.cluster.controller_hang import find_suspected_hang
from harness.cluster.database_copy import all_copies, copies_ahead, with_backups
from harness.cluster.evidence import (
    CERTIFICATE_FILES,
    ChainCheck,
    Evidence,
    PodLog,
    Symptom,
    SymptomKind,
    drop_repetitions,
    find_start_failures,
    is_before_failure,
    is_old,
    is_unrelated_to_start,
    parse_certificate,
)
from harness.cluster.file_checks import find_members_without_file, with_missing_files
from harness.cluster.kube_objects import parse_timestamp
from harness.cluster.log_lines import Message, Severity, Subject, add_handshake_peers, parse_log_line, shorten
from harness.cluster.names import CONTROLLER
from harness.cluster.preflight import Acceptance
from harness.cluster.tls import is_tls_enabled
from harness.cluster.view import ControllerLease
from harness.errors import OvnswapError
from harness.operations import connection
from harness.operations.verify.ports import describe_empty_nb
from harness.procedures.diagnosis.northd_query import await_northd_report
from harness.procedures.rules.client_ports import probe_members

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

LOG_LINES = 40
"""The number of lines to read from the log of a container that is not Ready."""

TIMEOUTS = (5.0, 20.0)
"""The seconds to wait in each attempt. A busy cluster needs more time, and is the one whose logs matter most."""

LOG_FILES = tuple(f"/var/log/ovn/ovsdb-server-{database}.log" for database in DATABASES)
_HEADING = "== "
_LOG_COMMANDS = {file: f"tail -n 1000 {file} 2>/dev/null | grep -E '[|](WARN|ERR|EMER)[|]'" for file in LOG_FILES}
"""Commands that print the recent warnings and errors of each server. A missing file counts as empty."""
_TLS_COMMANDS = {
    "date": tls.DATE_COMMAND,
    "chain": f"{tls.CHAIN_COMMAND} 2>&1",
    "future chain": f"{tls.FUTURE_CHAIN_COMMAND} 2>&1",
    "digest": tls.DIGEST_COMMAND,
}


def inspect_cluster(
    executor: KubernetesExecutor, accepted: tuple[Acceptance, ...] = ()
) -> tuple[ClusterView, dict[str, NodeFiles]]:
    """Return a view of the cluster that includes its recorded backups and missing files, and the files on its nodes."""
    view = executor.view()
    files = connection.inspect_files(executor, view)
    without_file = find_members_without_file(view, files)
    if without_file or any(copies_ahead(view, database, all_copies(view, files)) for database in DATABASES):
        # The files were read later than the view. The leader may have advanced since, or a member may have left.
        view = executor.view()
        view = with_missing_files(view, without_file & find_members_without_file(view, files))
    return with_backups(add_evidence(executor, view, accepted=accepted), connection.read_lock(executor)[1]), files


def find_unread_logs(view: ClusterView) -> list[str]:
    """Return the names of the failing pods whose logs :func:`inspect_cluster` failed to read."""
    return [pod.name for pod in find_started_unready_pods(view) if pod.node not in {log.node for log in view.logs}]


def find_started_unready_pods(view: ClusterView) -> list[Pod]:
    """Return the ovn-central pods that are not Ready although a container has started on a Ready node."""
    ready_nodes = {node.name for node in view.nodes if node.ready}
    pods = (pod for pod in view.pods_of(CENTRAL) if pod.active and not pod.ready and pod.node in ready_nodes)
    return [pod for pod in pods if pod.restarts or pod.init_container or pod.phase == "Running"]


def add_evidence(
    executor: KubernetesExecutor,
    view: ClusterView,
    *,
    has_started: bool = False,
    accepted: tuple[Acceptance, ...] = (),
    queries_northd: bool = True,
) -> ClusterView:
    """Return ``view`` with the abnormal messages of its ovn-central pods, their certificates and client ports.

    With ``queries_northd``, the result also has the status of ovn-northd.

    If ``has_started`` is set, errors count as warnings. The fault that stopped a run has usually left errors in the
    logs, and they must not delay resuming or rolling back an incomplete change. Neither must an empty nb or an inactive
    ovn-northd. The runner checks the client ports where such a run needs them. ``accepted`` is stored in the view.
    """
    responding = {node for database in DATABASES for node, _ in view.statuses(database)}
    running = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node in responding]
    outputs = read_pods(executor, running, uses_tls=bool(is_tls_enabled(view)))
    now = executor.start_time + view.at
    evidence = list(_date_pod_messages(view))
    for output in outputs:
        evidence += _parse_server_logs(output, view.at, now)
    logs = []
    for pod in find_started_unready_pods(view):
        if (text := _read_container_log(executor, pod)) is not None:
            logs.append(PodLog(str(pod.node), find_start_failures(text)))
            evidence += _parse_container_log(pod, text, view.at)
    if has_started:
        evidence = [_limit_to_warning(item) for item in evidence]
    dates = (
        parse_certificate(output.sections.get("date", ""), f"{CERTIFICATE_FILES[0]} on {output.pod.node}", now)
        for output in outputs
    )
    return replace(
        await_northd_report(executor, view) if queries_northd and not has_started else view,
        accepted=accepted,
        controller_lease=_read_controller_lease(executor) if find_suspected_hang(view) else None,
        symptoms=view.symptoms if has_started else (*view.symptoms, *_query_ports(executor, view)),
        logs=tuple(logs),
        evidence=drop_repetitions(evidence),
        certificates=tuple(filter(None, dates)),
        port_probes=() if has_started else probe_members(executor, view),
        chains=tuple(chain for output in outputs for chain in output.parse_chains()),
    )


def _read_controller_lease(executor: KubernetesExecutor) -> ControllerLease | None:
    """Return the Lease that selects the active kube-ovn-controller, or None if it is unreadable or has no holder."""
    try:
        lease = executor.api.find("leases", "read_namespaced_lease", CONTROLLER, executor.installation.namespace)
    except OvnswapError:
        return None
    spec = (lease or {}).get("spec") or {}
    holder, acquired = spec.get("holderIdentity"), parse_timestamp(spec.get("acquireTime"))
    return ControllerLease(holder, acquired - executor.start_time) if holder and acquired is not None else None


def _query_ports(executor: KubernetesExecutor, view: ClusterView) -> Iterator[Symptom]:
    try:
        if missing := describe_empty_nb(view, executor):
            yield Symptom(SymptomKind.EMPTY_NB, "the leader of nb", missing)
    except OvnswapError as error:
        yield Symptom(SymptomKind.UNREAD_PORTS, "the leader of nb", error.seen)


def _limit_to_warning(item: Evidence) -> Evidence:
    return item._replace(message=item.message._replace(severity=min(item.message.severity, Severity.WARNING)))


def _date_pod_messages(view: ClusterView) -> Iterator[Evidence]:
    for pod in view.pods_of(CENTRAL):
        for message in pod.messages:
            age = view.at - message.at if message.at is not None else None
            if not (pod.ready and is_old(age)):
                yield Evidence(message, pod.name, "pod status", age)


def _parse_server_logs(output: PodOutput, at: float, now: float) -> Iterator[Evidence]:
    """Yield the warnings and errors in a pod's server logs, except the old ones. ``now`` is ``at`` as a Unix time."""
    pod = output.pod
    if output.error:
        yield Evidence(Message(shorten(output.error), Severity.WARNING, subject=Subject.OVNSWAP), pod.name, "exec")
    ready_for = at - pod.ready_since if pod.ready_since is not None else None
    unready_for = at - pod.unready_since if pod.unready_since is not None else None
    for file in LOG_FILES:
        for message in add_handshake_peers([*map(parse_log_line, output.sections.get(file, "").splitlines())]):
            age = now - message.at if message.at is not None else None
            if not (is_old(age, ready_for) if pod.ready else is_before_failure(age, unready_for)):
                yield Evidence(message, pod.name, file, age)


def _parse_container_log(pod: Pod, text: str, at: float) -> Iterator[Evidence]:
    unready_for = at - pod.unready_since if pod.unready_since is not None else None
    for message in map(parse_log_line, text.splitlines()):
        if not is_unrelated_to_start(message, unready_for, pod.restarts, is_running=not pod.reason):
            yield Evidence(message, pod.name, "container log")


def _read_container_log(executor: KubernetesExecutor, pod: Pod) -> str | None:
    """Return the end of the output of the pod's previous and current containers, or None if neither is readable."""
    from harness.executors.kube import logs as kube_logs  # The Kubernetes client is optional.
    from harness.executors.kube.pod_exec import ContainerRef

    name = pod.init_container or executor.installation.container
    container = ContainerRef(executor.installation.namespace, pod.name, name)
    replies = [executor.previous_log(pod.name, LOG_LINES)] if pod.restarts and not pod.init_container else []
    replies.append(kube_logs.read_current(executor.api, container, LOG_LINES))
    texts = [reply.text for reply in replies if reply.ok]
    return "\n".join(texts) if texts else None


class PodOutput(NamedTuple):
    """The output of each command in ``pod``, by its name. ``error`` is the reason why the exec failed, or ""."""

    pod: Pod
    sections: dict[str, str]
    error: str = ""

    def parse_chains(self) -> Iterator[ChainCheck]:
        digest = tls.parse_bundle_digest(self.sections.get("digest", ""))
        for name, is_future in (("chain", False), ("future chain", True)):
            output = self.sections.get(name, "")
            chain = tls.parse_chain_check(output, self.pod.name, str(self.pod.node), is_future=is_future)
            if chain is not None:
                yield chain._replace(bundle=digest)


def build_script(*, uses_tls: bool) -> str:
    """Return a shell script that prints the output of each command below a heading."""
    commands = _LOG_COMMANDS | (_TLS_COMMANDS if uses_tls else {})
    return "".join(f"echo '{_HEADING}{name}'; {command}; " for name, command in commands.items()) + "true"


def split_output(output: str) -> dict[str, str]:
    """Return the parts of the output of :func:`build_script`, by their heading."""
    parts = (part.partition("\n") for part in f"\n{output}".split(f"\n{_HEADING}")[1:])
    return {name: text for name, _, text in parts}


def read_pods(executor: KubernetesExecutor, pods: Sequence[Pod], *, uses_tls: bool) -> list[PodOutput]:
    """Run the script in all ``pods`` concurrently, and once more in those where the exec has failed."""
    from harness.executors.kube.pod_exec import ContainerRef, ExecJob  # The Kubernetes client is optional.

    installation, command = executor.installation, ("sh", "-c", build_script(uses_tls=uses_tls))
    outputs: dict[str, PodOutput] = {}
    remaining = pods
    for timeout in TIMEOUTS:
        containers = (ContainerRef(installation.namespace, pod.name, installation.container) for pod in remaining)
        jobs = [ExecJob(executor.api, container, command, timeout) for container in containers]
        for pod, job in zip(remaining, jobs, strict=True):
            result = job.result()
            if result.ok:
                outputs[pod.name] = PodOutput(pod, split_output(result.stdout_text))
            else:
                outputs[pod.name] = PodOutput(pod, {}, result.text or "the exec failed")
        remaining = [output.pod for output in outputs.values() if output.error]
    return list(outputs.values())
