"""Identify a real cluster, connect to it, and read its lock and database files."""

from contextlib import AbstractContextManager, closing
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from harness.cluster import CENTRAL, ClusterView, NodeFiles
from harness.executors import kube

if TYPE_CHECKING:
    from harness.cluster.run_record import RunRecord
    from harness.executors.kube.executor import KubernetesExecutor
    from harness.executors.kube.lease import LeaseHolder

MAX_INSPECTED_NODES = 12
"""The maximum number of nodes whose directory a read-only command lists by default. Each requires a pod exec."""


@dataclass(frozen=True)
class ClusterRef:
    """A real cluster, identified by both a kubeconfig context and the UID of its kube-system namespace."""

    context: str
    uid: str
    kubeconfig: Path | None = None
    namespace: str | None = None
    """The namespace of ovn-central. By default, it is discovered."""

    def connect(
        self, *, backups: Path | None = None, changes: bool = False
    ) -> AbstractContextManager[KubernetesExecutor]:
        """Connect for the duration of a ``with`` block. If ``changes`` is set, helper pods may be created on nodes.

        Raises :class:`BadInput` if the context or the UID is missing, or if the context leads to another cluster.
        """
        executor = kube.connect(
            self.kubeconfig, self.context, self.uid, namespace=self.namespace, backups=backups, may_create_pods=changes
        )
        return closing(executor)


def describe_cluster(executor: KubernetesExecutor) -> str:
    """Return a human-readable description of the cluster."""
    installation, connection = executor.installation, executor.api.connection
    release = f"Kube-OVN {installation.release}" if installation.release else f"Kube-OVN image {installation.image}"
    return (
        f"kube, {connection.context} ({connection.server}, {installation.uid}): {release} in {installation.namespace}"
    )


def read_lock(executor: KubernetesExecutor) -> tuple[LeaseHolder | None, tuple[RunRecord, ...]]:
    """Return the holder of the lock, even if its Lease has expired, and the recorded runs from oldest to newest.

    The holder is None if the lock was released.
    """
    from harness.executors.kube import lease

    return lease.read_holder_and_runs(executor.api, executor.installation.namespace)


def inspect_files(executor: KubernetesExecutor, view: ClusterView) -> dict[str, NodeFiles]:
    """Inspect the database directories of up to :data:`MAX_INSPECTED_NODES` nodes, and return the results by node.

    Nodes with ovn-central's pod or label come first.
    """
    pods = {pod.node for pod in view.pods_of(CENTRAL)}
    key = view.label[0]
    node_names = [node.name for node in view.nodes if node.name in pods or key in node.labels]
    node_names += [node.name for node in view.nodes if node.name not in node_names]
    return {name: executor.files(name) for name in node_names[:MAX_INSPECTED_NODES]}
