"""Find out on a live cluster whether a machine may have the only copy of a database, without creating a pod.

Since Kube-OVN 1.13, no pod on a worker mounts the database directory. But ovs-ovn mounts the host directory in which
ovn-central writes its logs, and nothing in Kube-OVN deletes them before it is uninstalled.
"""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from harness.cluster import DATABASES, ClusterView, Database, Node
from harness.cluster._deletion_evidence import DeletionEvidence
from harness.cluster._ports.match import NO_MATCH, match_ports
from harness.errors import OvnswapError
from harness.operations._verify.served_cluster import (
    INTERFACE_OWNERS,
    confirm_missing,
    describe_empty_nb,
    describe_missing,
    is_expected_to_serve,
)
from harness.procedures.steps._port_client import PortClient
from harness.procedures.steps._port_comparison import describe_denial, read_owners

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

_SERVER_LOGS = tuple(f"ovsdb-server-{database}.log" for database in DATABASES)
_NODE_LOG = "ovn-controller.log"
"""The log that every node has. A listing without it shows another directory, or one that was cleared."""


class DeletionEvidenceReader:
    """A reader of the evidence for several machines, which checks nb only once. nb must have a leader."""

    def __init__(self, executor: KubernetesExecutor, view: ClusterView) -> None:
        self._executor = executor
        self._view = view

    def read(self, node: Node) -> DeletionEvidence:
        names = self._executor.list_logs(node.name) if node.ready else None
        if names is not None and any(name.startswith(_SERVER_LOGS) for name in names):
            return DeletionEvidence(has_server_logs=True, nb_problem="")
        has_server_logs = False if names is not None and _NODE_LOG in names else None
        try:
            # The logs may have been lost in a reboot, so nb must not contradict them. Without logs, nb has to decide.
            nb_problem = self._port_mismatch if has_server_logs is None else self._empty_nb
        except OvnswapError as error:
            nb_problem = f"ports NOT CHECKED: {error.seen}"
        return DeletionEvidence(has_server_logs, nb_problem)

    @cached_property
    def _empty_nb(self) -> str:
        return describe_empty_nb(self._view, self._executor)

    @cached_property
    def _port_mismatch(self) -> str:
        leader = self._view.leader(Database.NB)
        assert leader is not None, "check_deletion refuses a cluster without a leader first"
        executor = self._executor
        client = PortClient(executor, leader[0])
        ports = client.read_all()
        owners = read_owners(executor, INTERFACE_OWNERS)
        if owners.denied:  # A port that is missing for an unlisted owner would go unnoticed.
            return f"ports NOT CHECKED: {describe_denial(owners.denied)}"
        match = match_ports(ports, owners)
        candidates = match.missing if is_expected_to_serve(self._view, match) else ()
        if missing := confirm_missing(client, executor, ports, missing=candidates, sleep=executor.sleep):
            return describe_missing(missing)
        return "" if match.serves_cluster else f"ports NOT CHECKED: {NO_MATCH}"
