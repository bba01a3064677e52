"""Connect to a real cluster through a kubeconfig."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

from harness import executors
lazy from harness.cli import suggestions
lazy from harness.cli.interrupts import protect_cleanup
lazy from harness.cli.options.values import ClusterOptions
lazy from harness.executors import kube
lazy from harness.executors.kube.executor import KubernetesExecutor
lazy from harness.operations.connection import ClusterRef

KUBECONFIG_PARAMETERS = ("kube_context", "allow_cluster", "kubeconfig")


@contextmanager
def open_cluster(
    options: ClusterOptions, *, backups: Path | None = None, modifies_cluster: bool = False
) -> Iterator[KubernetesExecutor]:
    """Connect to the cluster that ``options`` select, and close the connection on exit.

    If ``modifies_cluster`` is true, the executor may create short-lived helper pods.
    """
    load_backend()
    suggestions.set_current_cluster(suggestions.real_cluster_arguments(options))
    executor = kube.connect(
        options.kubeconfig,
        options.kube_context,
        options.allow_cluster,
        namespace=options.namespace,
        backups=backups,
        may_create_pods=modifies_cluster,
    )
    try:
        yield executor
    finally:
        with protect_cleanup():
            executor.close()


def load_backend() -> None:
    """Import the kube backend. Raises :class:`BadInput`, with the install command, if a dependency is missing."""
    executors.require("kube")
    executors.import_backend("kube")


def cluster_ref(options: ClusterOptions) -> ClusterRef:
    """Return the cluster that ``options`` identify. Its connections are made by :func:`open_cluster`."""

    class CommandLineCluster(ClusterRef):
        def connect(
            self, *, backups: Path | None = None, changes: bool = False
        ) -> AbstractContextManager[KubernetesExecutor]:
            return open_cluster(options, backups=backups, modifies_cluster=changes)

    context, uid = options.kube_context or "", options.allow_cluster or ""
    return CommandLineCluster(context, uid, options.kubeconfig, options.namespace)
