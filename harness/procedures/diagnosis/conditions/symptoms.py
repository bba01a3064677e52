"""Conditions for damaged files of running servers, and for problems of clients, ovn-northd and leader labels."""

from collections.abc import Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.evidence import Symptom, SymptomKind
from harness.cluster.file_checks import NOT_LISTED, get_file_damage
from harness.cluster.installation import CONTAINER_DIRECTORY
from harness.cluster.kube_ovn_releases import parse_release, probes_check_files
from harness.cluster.preflight import REFUSED, Check, OutputRequest
from harness.cluster.running_releases import find_central_releases
from harness.cluster.transfer_risk import can_transfer_stop_leader
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.servers import report_host
from harness.procedures.steps import ResetAgents
from harness.procedures.steps.command_lines import query_all_statuses
from harness.procedures.steps.kubectl_ko import leader_label
from harness.util.phrases import join_names

SECOND_NETWORK = "second-network"


def _select(view: ClusterView, kind: SymptomKind) -> list[Symptom]:
    return [symptom for symptom in view.symptoms if symptom.kind is kind]


def _quote(*symptoms: Symptom) -> tuple[str, ...]:
    return tuple(f"{symptom.place}: {symptom.line}" for symptom in symptoms)


def _on_nodes(symptoms: list[Symptom]) -> str:
    nodes = join_names(dict.fromkeys(symptom.node for symptom in symptoms if symptom.node))
    return f" on {nodes}" if nodes else ""


def _check_file_command(view: ClusterView, database: Database, node: str) -> str:
    return advice_commands.in_pod(view, node, f"ovsdb-tool check-cluster {CONTAINER_DIRECTORY}/{database.file}")


@condition("file-check-failed")
def file_check_failed(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each running server whose file is missing, or was rejected by ovsdb-tool.

    The finding blocks all plans except a repair that does not restart that member from its file.
    """
    why = "the server runs from memory, and cannot start from this file when its pod restarts"
    deadline = _find_restart_deadline(view)
    if deadline:
        why += f"; the liveness probe restarts the pod about {deadline} seconds after the damage"
    damaged = [report for report in view.reports if get_file_damage(report.status)]
    is_repairable = len({report.node for report in damaged}) == 1
    for report in damaged:
        database, node = report.database, report.node
        damage = get_file_damage(report.status)
        if damage == NOT_LISTED:
            state, evidence = "missing", f"directory listing on {node}: no {database.file}"
        else:
            state, evidence = f"damaged: {damage}", f"ovsdb-tool on {node}: {damage}"
        finding = Observation(
            f"the {database} file on {node} is {state}",
            why,
            evidence=(evidence,),
            hosts=(report_host(view, report),),
            databases=(database.value,),
            forbids_all=True,
        )
        # A repair needs a quorum of other members with intact files, and must not restart this member from its file.
        is_needed = _is_needed_for_quorum(view, report_host(view, report))
        if not is_repairable or is_needed or can_repair_restart_leader(view, node):
            compact = f"ovn-appctl -t {database.control} ovsdb-server/compact {database.schema}"
            when = " now, before the liveness probe restarts it" if deadline else ""
            finding = replace(
                finding,
                todo=f"do not restart any pod; make the server rewrite its file{when}, then check the file again",
                commands=(advice_commands.in_pod(view, node, compact), _check_file_command(view, database, node)),
            )
        yield finding
    for symptom in _select(view, SymptomKind.DAMAGED_FILE):
        database = Database(symptom.database)
        yield Observation(
            f"the {database} file on an unknown node is damaged: {symptom.line}",
            why,
            "check the file of every member, and append the commands and their output to the input",
            tuple(_check_file_command(view, database, node) for node, _ in view.statuses(database)),
            _quote(symptom),
            databases=(database.value,),
            forbids_all=True,
        )


def _find_restart_deadline(view: ClusterView) -> int | None:
    """Return the seconds for which the charts' liveness probe tolerates a damaged file, or None if it ignores files."""
    releases = filter(probes_check_files, find_central_releases(view))
    return min((150 if parse_release(release) >= (17, 0) else 75 for release in releases), default=None)


def can_repair_restart_leader(view: ClusterView, node: str) -> bool:
    """Check whether a repair of ``node`` would start with a leadership transfer that can restart its servers."""
    is_leader = any(report.node == node and report.status and report.status.is_leader for report in view.reports)
    return is_leader and can_transfer_stop_leader(view)


def _is_needed_for_quorum(view: ClusterView, host: str) -> bool:
    """Check whether a database with known members would lack quorum while the pod at ``host`` restarts."""
    for database in DATABASES:
        members = health.member_hosts(view, database)
        others = health.running_hosts(view, database).intersection(members) - {host}
        if members and len(others) < health.majority(len(members)):
            return True
    return False


@condition("file-not-verified", blocks_plans=False)
def file_not_verified(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn about each file of a running server whose check did not finish."""
    for symptom in _select(view, SymptomKind.UNVERIFIED_FILE):
        file = f"{view.directory}/{Database(symptom.database).file}"
        yield Observation(
            f"failed to verify the {symptom.database} file on {symptom.node}: {symptom.line}",
            "if the file is damaged, the server cannot start from it when its pod restarts",
            f"copy {file} to a machine with enough free memory, and run ovsdb-tool check-cluster on the copy",
            evidence=_quote(symptom),
            databases=(symptom.database,),
        )


_ADDRESS_FINDINGS = (
    *("unsupported-mode", "second-cluster", "address-changed", "node-object-gone", "dead-and-drained", "no-pod"),
    *("kicked-server", "starts-anew", "not-in-node-ips", "no-northd", "label", "HALFWAY", "DRIFT", "FILES"),
    "storage-not-asked",
)
"""The findings that match members to nodes by address, and are therefore wrong if Raft uses a second network."""


@condition(SECOND_NETWORK, suppressed_ids=_ADDRESS_FINDINGS)
def second_network(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report that Raft uses other addresses than those of the pods. The message also names the healthy databases."""
    symptoms, central = _select(view, SymptomKind.SECOND_NETWORK), view.workload(CENTRAL)
    if symptoms and central is not None:
        seen, why, todo = central.unsupported[:3]
        healthy = [str(db) for db in DATABASES if view.leader(db) and not health.leader_problems(view, db, frozenset())]
        healthy = [name for name in healthy if _are_members_alive(view, Database(name))]
        state = f"{join_names(healthy)} {'are' if len(healthy) > 1 else 'is'} healthy, but " if healthy else ""
        yield Observation(state + seen, why, todo, evidence=_quote(*symptoms), forbids_all=True)


def _are_members_alive(view: ClusterView, database: Database) -> bool:
    pair = view.leader(database)
    return pair is not None and not any(
        health.server_problems(view, database, entry, pair[1]) for entry in pair[1].servers
    )


@condition("leader-label", blocks_plans=False)
def wrong_leader_label(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report leader labels that disagree with Raft.

    If ``kubectl ko`` found no leader label after the last status in the input, the finding blocks plans. The database
    may have lost its leader since that status.
    """
    for symptom in _select(view, SymptomKind.NO_LEADER_LABEL):
        database = Database(symptom.database)
        request = OutputRequest()
        finding = Observation(
            f"kubectl ko found no leader of {database}: {symptom.line}",
            f"{symptom.place}; no pod has the leader label, so {database} may have lost its leader since its status",
            request.format(),
            (query_all_statuses(database, view.namespace),),
            _quote(symptom),
            databases=(database.value,),
            forbids_all=True,
            advice=request,
        )
        yield replace(finding, verdict=REFUSED)
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node]
    for database in DATABASES:
        key, pair = leader_label(database.value), view.leader(database)
        # An unhealthy database has its own finding, which also explains an outdated label.
        if pair is None or not all(key in pod.labels and pod.ready for pod in pods):
            continue
        labelled = [str(pod.node) for pod in pods if pod.labels[key] == "true"]
        if pair[0] not in [pod.node for pod in pods] or labelled == [pair[0]] or health.problems(view, database):
            continue
        holders = f"is on {join_names(labelled)}" if labelled else "is not on any pod"
        yield Observation(
            f"{pair[0]} is the leader of {database}, but the label {key}=true {holders}",
            f"kubectl ko {database} and the Service ovn-{database} use this label to find the leader",
            "wait ten seconds, then check the status again; if the label is still wrong, "
            f"look for errors of kube-ovn-leader-checker in the ovn-central logs on {pair[0]} and the labeled nodes",
            evidence=tuple(f"{pod.name}: {key}={pod.labels[key]}" for pod in pods),
            databases=(database.value,),
        )


@condition("stale-client", blocks_plans=False)
def stale_client(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn about clients that reject the servers of a database as stale, in one finding per database and program."""
    groups: dict[tuple[str, bool], list[Symptom]] = {}
    for symptom in _select(view, SymptomKind.STALE_DATA):
        groups.setdefault((symptom.database, symptom.database == "nb" or symptom.is_northd), []).append(symptom)
    for (database, is_northd), symptoms in groups.items():
        reset = f"{database}-cluster-state-reset"
        pods = (str(pod.node) for pod in view.pods_of(CENTRAL) if pod.active and pod.node)
        northd_commands = tuple(
            advice_commands.in_pod(view, node, f"ovn-appctl -t ovn-northd {reset}") for node in pods
        )
        yield Observation(
            f"{'ovn-northd' if is_northd else 'ovn-controller'}{_on_nodes(symptoms)} rejects {database} as stale: "
            f"{symptoms[-1].line}",
            f"it remembers a higher log index, usually from before {database} was rebuilt, and receives no updates",
            f"if the message still repeats for every server, run {reset}",
            northd_commands if is_northd else tuple(ResetAgents().commands(view)),
            _quote(*symptoms),
            databases=(database,),
        )


@condition("northd-failure", blocks_plans=False)
def northd_failure(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn, in one finding, about all input lines that show a crashed or stopped ovn-northd."""
    if symptoms := _select(view, SymptomKind.NORTHD_FAILURE):
        yield Observation(
            f"ovn-northd{_on_nodes(symptoms)} has crashed or is not running: {symptoms[-1].line}",
            "without ovn-northd, changes do not propagate from nb to sb and new pods get no network",
            "check whether it still fails, and find the cause in /var/log/ovn/ovn-northd.log; "
            "a membership change does not fix it",
            evidence=_quote(*symptoms),
        )


def detect_warnings(view: ClusterView) -> list[Check]:
    """Return the warnings from this module's conditions that are also shown among a plan's preflight checks."""
    return [check for warning in (file_not_verified, stale_client, northd_failure) for check in warning.detect(view)]
