"""Find out on a live cluster whether a machine may have the only copy of a database, without creating a pod.

Since Kube-OVN 1.13, no pod on a worker mounts the database directory. But ovs-ovn mounts the host directory in which
ovn-central writes its logs, and nothing in Kube-OVN deletes them before it is uninstalled.
"""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from harness.cluster import DATABASES, ClusterView, Database, Node
from harness.cluster.deletion_evidence import DeletionEvidence
from harness.cluster.ports.match import NO_MATCH, match_ports
from harness.errors import OvnswapError
from harness.operations.verify.served_cluster import (
    INTERFACE_OWNERS,
    confirm_missing,
    describe_empty_nb,
    describe_missing,
    is_expected_to_serve,
)
from harness.procedures.steps.port_client import PortClient
from harness.procedures.steps.port_comparison import describe_denial, read_owners

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

_SERVER_LOGS = tuple(f"ovsdb-server-{database}.log" for database in DATABASES)
_NODE_LOG = "ovn-controller.log"
"""The log that every node has. A listing without it shows another directory, or one that was cleared."""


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
