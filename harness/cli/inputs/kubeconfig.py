"""Opens a real cluster from a kubeconfig for the commands, and describes it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from harness import executors
from harness.cli import suggestions as same_cluster
from harness.cli.interrupts import undisturbed
from harness.cli.options.values import ClusterOptions
from harness.cluster import CENTRAL, ClusterView, NodeFiles
from harness.executors import kube
from harness.util.signals import held

if TYPE_CHECKING:
    from harness.cluster.run_record import RunRecord
    from harness.executors.kube.executor import KubernetesExecutor
    from harness.executors.kube.lease import Holder

OPTIONS = ("kube_context", "allow_cluster", "kubeconfig")

LOOKED_INTO = 12
"""Most nodes whose directory a read-only command lists without being asked: each needs a command in a pod."""


@contextmanager
def opened(
    options: ClusterOptions, *, backups: Path | None = None, changes: bool = False
) -> Iterator[KubernetesExecutor]:
    """The cluster that ``options`` name. ``changes``: short-lived pods may be made in it."""
    load()
    same_cluster.remember(same_cluster.real(options))
    executor = kube.connect(
        options.kubeconfig,
        options.kube_context,
        options.allow_cluster,
        namespace=options.namespace,
        backups=backups,
        may_create_pods=changes,
    )
    try:
        yield executor
    finally:
        with undisturbed():
            executor.close()


def load() -> None:
    """Import what the backend needs. Raises :class:`BadInput`, with the line that installs it, if it is not there."""
    executors.require("kube")
    with held():
        executors.load("kube")


def words(executor: KubernetesExecutor) -> str:
    """Which cluster, for people and for reports."""
    found, connection = executor.installation, executor.api.connection
    release = f"Kube-OVN {found.release}" if found.release else f"Kube-OVN of image {found.image}"
    return f"kube, {connection.context} ({connection.server}, {found.uid}): {release} in {found.namespace}"


def lock_of(executor: KubernetesExecutor) -> tuple[Holder | None, tuple[RunRecord, ...]]:
    """The holder of the cluster's lock, or its last one, and the runs that the cluster remembers, the latest last."""
    from harness.executors.kube import lease

    return lease.look(executor.api, executor.installation.namespace)


def files(executor: KubernetesExecutor, view: ClusterView) -> dict[str, NodeFiles]:
    """The files on the nodes, those of ovn-central first, as far as a running pod there can see them."""
    pods = {pod.node for pod in view.pods_of(CENTRAL)}
    key = view.label[0]
    wanted = [node.name for node in view.nodes if node.name in pods or key in node.labels]
    wanted += [node.name for node in view.nodes if node.name not in wanted]
    return {name: executor.files(name) for name in wanted[:LOOKED_INTO]}
