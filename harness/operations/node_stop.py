"""Check and prepare the stop of nodes on a real cluster. This adds the lock and the run history to the checks.

The check of whether a machine may have the only copy of a database creates no pod. Since Kube-OVN 1.13, no pod on a
worker mounts the database directory. The check therefore uses ovn-central's logs, whose host directory ovs-ovn mounts.
Nothing in Kube-OVN deletes them before it is uninstalled.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import TYPE_CHECKING, NamedTuple

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Node, kube_objects
from harness.cluster.addresses import split_list
from harness.cluster.file_states import DeletionEvidence
from harness.cluster.nb_ports import NO_MATCH, match_ports
from harness.cluster.preflight import OK, REFUSED, Acceptance, Check
from harness.errors import Locked, OvnswapError
from harness.operations import connection
from harness.operations.incomplete_change import unfinished_change
from harness.operations.inspection import add_evidence
from harness.operations.verify.ports import (
    INTERFACE_OWNERS,
    confirm_missing,
    describe_empty_nb,
    describe_missing,
    is_expected_to_serve,
)
from harness.procedures.steps.ports import PortClient, describe_denial, read_owners
from harness.procedures.stop.checks import (
    NO_MEMBER,
    check_deletion,
    check_stop,
    is_allowed,
    report_no_member,
    resolve_nodes,
    select_members,
)
from harness.procedures.stop.live import check_live_stop, check_stop_quickly, prepare_stop
from harness.util.phrases import join_names
from harness.util.quoting import word

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

LOCK = "LOCK"
_OVERLAP = "two members could go down at the same time"

_SERVER_LOGS = tuple(f"ovsdb-server-{database}.log" for database in DATABASES)
_NODE_LOG = "ovn-controller.log"
"""The log that every node has. A listing without it shows another directory, or one that was cleared."""


@dataclass(frozen=True, slots=True)
class StopRequest:
    """The nodes that are to stop, and the options of the same name."""

    names: tuple[str, ...]
    accepted: tuple[Acceptance, ...] = ()
    accept_stall: bool = False
    is_quick: bool = False
    is_permanent: bool = False


def check_cluster_stop(executor: KubernetesExecutor, request: StopRequest) -> list[Check]:
    """Return the checks for stopping the nodes now. This changes nothing."""
    if request.is_permanent:
        view = replace(executor.view(), accepted=request.accepted)
        _, runs = connection.read_lock(executor)
        nodes, reader = resolve_nodes(view, request.names), DeletionEvidenceReader(executor, view)
        checks = check_deletion(view, nodes, executor.files, runs=runs, read_evidence=reader.read)
        if (change := unfinished_change(executor, view)) is not None and not change.is_reservation:
            seen = f"a change is in progress or unfinished: {change.seen}"
            checks.append(
                Check(LOCK, REFUSED, seen, "it may still need the node, or be rolled back", change.next_command)
            )
        return checks
    if _are_unrelated(executor, request.names):
        return [report_no_member(name) for name in sorted(set(request.names))]
    view = executor.view()
    members = _member_names(view, request.names)
    if not members:
        return check_stop(view, resolve_nodes(view, request.names))
    lock = _check_lock(executor, view, members)
    if lock.verdict != OK:
        return [lock]
    if request.is_quick:
        view = add_evidence(executor, view, accepted=request.accepted, queries_northd=False)
        return [lock, *check_stop_quickly(view, resolve_nodes(view, request.names), accept_stall=request.accept_stall)]
    verify_files = partial(_verify_files, executor, request.accepted)
    checks = check_live_stop(executor, request.names, verify_files, accept_stall=request.accept_stall)
    return [_check_lock(executor, executor.view(), members), *checks]  # The lock may have been taken in the meantime.


def _are_unrelated(executor: KubernetesExecutor, names: Sequence[str]) -> bool:
    """Check that no named node has ovn-central's label, one of its pods or an address in NODE_IPS.

    A server runs only in such a pod, so this needs no exec. Every node of a fleet may make this check every minute.
    """
    objects, installation = executor.objects, executor.installation
    deployment = objects.find("Deployment", installation.namespace, CENTRAL)
    if deployment is None:
        return False
    central = kube_objects.parse_workload("Deployment", deployment, installation.container)
    listed = split_list(central.env.get("NODE_IPS", ""))
    for name in names:
        if (item := objects.find("Node", "", name)) is None:
            return False  # The name may be an address.
        node = kube_objects.parse_node(item, listed)
        if node.address in listed or node.labels.get(installation.label[0]) == installation.label[1]:
            return False
        if objects.list("Pod", installation.namespace, f"app={CENTRAL}", f"spec.nodeName={name}"):
            return False
    return True


def prepare_cluster_stop(executor: KubernetesExecutor, request: StopRequest, hold_seconds: int) -> list[Check]:
    """Reserve the lock for the nodes and move the leaderships off them, if they may stop.

    The checks are repeated under the lock, because another caller may have stopped a node since the first check. The
    executor releases the lock when it is closed, unless every check has passed.
    """
    from harness.executors.kube.lease import StopReservation

    if not _are_unrelated(executor, request.names):  # Other nodes of a fleet need no permission to change anything.
        executor.require("observe", "operate")
    checks = check_cluster_stop(executor, request)
    if not is_allowed(checks) or all(check.id == NO_MEMBER for check in checks):
        return checks
    members = _member_names(executor.view(), request.names)
    reservation = StopReservation(executor.api, executor.installation.namespace, members, hold_seconds)
    try:
        reservation.acquire()
    except Locked as error:
        return [Check(LOCK, REFUSED, error.seen, _OVERLAP, error.todo)]
    executor.lock = reservation
    verify_files = partial(_verify_files, executor, request.accepted)
    checks = prepare_stop(executor, request.names, verify_files, accept_stall=request.accept_stall)
    if not is_allowed(checks):
        return checks
    reservation.grant()
    seen = (
        f"reserved until {join_names(members)} has rebooted, for at most {reservation.seconds} s; "
        f"to release it earlier: ovnswap lock release --run-id {word(reservation.run_id)}"
    )
    return [Check(LOCK, OK, seen), *checks]


def _member_names(view: ClusterView, names: Sequence[str]) -> tuple[str, ...]:
    return tuple(node.name for node in select_members(view, resolve_nodes(view, names)))


def _verify_files(executor: KubernetesExecutor, accepted: tuple[Acceptance, ...], view: ClusterView) -> ClusterView:
    executor.verify_files(view)
    # Reading the files can take minutes, so the earlier view is outdated.
    return add_evidence(executor, executor.view(), accepted=accepted)


def _check_lock(executor: KubernetesExecutor, view: ClusterView, members: tuple[str, ...]) -> Check:
    """Check that no run is active or unfinished, and that no other node has a reservation."""
    holder = connection.read_lock(executor)[0]
    if holder is not None and holder.stopping:
        if holder.stopping == members:
            return Check(LOCK, OK, f"reserved for this stop by {holder.describe()}")
        return Check(LOCK, REFUSED, f"locked by {holder.describe()}", _OVERLAP, holder.release_advice)
    if (change := unfinished_change(executor, view)) is not None:
        return Check(
            LOCK, REFUSED, f"a change is in progress or unfinished: {change.seen}", _OVERLAP, change.next_command
        )
    return Check(LOCK, OK, "no change is in progress, and no other node is about to stop")


class _Comparison(NamedTuple):
    """The descriptions of the missing ports and of the denied lists, or "", and whether nb has this cluster's ports."""

    missing: str
    denial: str
    serves_cluster: bool


class DeletionEvidenceReader:
    """A reader of the evidence for several machines, which checks nb only once. nb must have a leader."""

    def __init__(self, executor: KubernetesExecutor, view: ClusterView) -> None:
        self._executor = executor
        self._view = view

    def read(self, node: Node, *, is_former_member: bool = False) -> DeletionEvidence:
        """Return the evidence for ``node``. The logs of a known former member are not needed."""
        has_server_logs = is_former_member or self._find_server_logs(node)
        try:
            if has_server_logs is False:  # The logs may have been lost in a reboot, so nb must not contradict them.
                return DeletionEvidence(has_server_logs, self._empty_nb)
            if is_former_member:
                problem = self._empty_nb or self._comparison.missing
                return DeletionEvidence(has_server_logs, problem, "" if problem else self._comparison.denial)
            if has_server_logs is None:
                return DeletionEvidence(has_server_logs, self._find_port_mismatch())
        except OvnswapError as error:
            return DeletionEvidence(has_server_logs, f"ports NOT CHECKED: {error.seen}")
        return DeletionEvidence(has_server_logs, nb_problem="")

    def _find_server_logs(self, node: Node) -> bool | None:
        names = self._executor.list_logs(node.name) if node.ready else None
        if names is None:
            return None
        if any(name.startswith(_SERVER_LOGS) for name in names):
            return True
        return False if _NODE_LOG in names else None

    def _find_port_mismatch(self) -> str:
        """Return a problem unless nb has the ports of all nodes and pods. Without logs, that is the only evidence."""
        comparison = self._comparison
        if comparison.missing:
            return comparison.missing
        if comparison.denial:  # A port that is missing for an unlisted owner would go unnoticed.
            return f"ports NOT CHECKED: {comparison.denial}"
        return "" if comparison.serves_cluster else f"ports NOT CHECKED: {NO_MATCH}"

    @cached_property
    def _empty_nb(self) -> str:
        return describe_empty_nb(self._view, self._executor)

    @cached_property
    def _comparison(self) -> _Comparison:
        leader = self._view.leader(Database.NB)
        assert leader is not None, "check_deletion refuses a cluster without a leader first"
        executor = self._executor
        client = PortClient(executor, leader[0])
        ports = client.read_all()
        owners = read_owners(executor, INTERFACE_OWNERS)
        match = match_ports(ports, owners)
        candidates = match.missing if is_expected_to_serve(self._view, match) else ()
        missing = confirm_missing(client, executor, ports, missing=candidates, sleep=executor.sleep)
        return _Comparison(
            missing=describe_missing(missing) if missing else "",
            denial=describe_denial(owners.denied) if owners.denied else "",
            serves_cluster=match.serves_cluster,
        )
