"""The backend ``kube``, one subject a file; :mod:`harness.executors.kube.executor` puts them together."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from harness import executors

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor


def connect(
    kubeconfig: Path | None,
    context: str | None,
    allowed: str | None,
    *,
    namespace: str | None = None,
    backups: Path | None = None,
    may_create_pods: bool = False,
) -> KubernetesExecutor:
    """The cluster of a kubeconfig's ``context`` whose identity is ``allowed`` (the UID of its namespace kube-system).

    ``backups`` is where copies of databases go; ``may_create_pods`` lets it look into nodes by short-lived pods. Raises
    :class:`BadInput` if the cluster is not named twice, Refused if it is none that can be worked on.
    """
    executors.require("kube")
    from harness.executors.kube import discovery, executor

    api, uid = executor.open_api(kubeconfig, context, allowed)
    found = discovery.find(api, uid, namespace)
    return executor.KubernetesExecutor(api, found, backups=backups, may_create_pods=may_create_pods)
