"""The ``kube`` backend: any cluster in a kubeconfig, including production.

Start with ``executor.py``, which combines the other modules. These details matter on a real cluster:

- ``ovnswap apply`` holds a Lease as its lock, and renews it every 15 s (``lease.py``).
- REST requests and exec share one transport, which follows kubectl's rules for credentials, impersonation, proxies and
  TLS (``transport.py``; see ``docs/how-to/install.md``).
- In a cluster with more than 50 nodes, all nodes and their ovs-ovn pods are listed once (``list_cache.py``). Later
  status checks read only the nodes involved in the change, and follow ovs-ovn through its DaemonSet status. Everything
  is listed again only if that status makes no progress for five minutes, or counts pods on new nodes.
- If the response to a change is lost, every member is queried before any further decision.
- If the API server stays unreachable, a run may be unable to pause a rollout that it resumed. The error message then
  starts with that fact, because the rollout continues unattended.
- A removed node's database files are renamed, not deleted. A temporary pod does this and is deleted afterwards
  (``node_directory.py``).

:mod:`harness.runner` describes the test write that measures write stalls.
"""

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
    """Connect to the cluster of a kubeconfig ``context``, and verify that its kube-system UID equals ``allowed``.

    ``backups`` is the directory for database backups. ``may_create_pods`` allows temporary pods for inspecting a node's
    files. Raises :class:`BadInput` if the context or UID is missing or wrong, and Refused if the cluster is
    unsupported.
    """
    executors.require("kube")
    from harness.executors.kube import discovery, executor

    api, uid = executor.open_api(kubeconfig, context, allowed)
    installation = discovery.find(api, uid, namespace)
    return executor.KubernetesExecutor(api, installation, backups=backups, may_create_pods=may_create_pods)
