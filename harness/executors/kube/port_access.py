"""The requests with which the ``kube`` executor reads and changes the ports in nb."""

from collections.abc import Iterator

from harness.cluster.nb_ports import OwnerResource
from harness.executor import Reply
from harness.executors.backend import Object
from harness.executors.kube import ovsdb_commands, permissions, pod_exec
from harness.executors.kube.api import Absent, ApiServerClient
from harness.executors.kube.pod_exec import ContainerRef

PAGE_SIZE = 500
TIMEOUT = 30

# The transaction arrives on standard input, because the arguments of an exec are part of its URL. The server may lose
# its leadership between two transactions, for example when it compacts its file.
TRANSACT = (
    f'ovsdb-client --timeout={TIMEOUT} --no-leader-only transact unix:/var/run/ovn/ovnnb_db.sock "$(head -c "$1")"'
)

_CORE_METHODS = {OwnerResource.PODS: "list_pod_for_all_namespaces", OwnerResource.NODES: "list_node"}


def transact(api: ApiServerClient, container: ContainerRef, transaction: bytes) -> Reply:
    """Send a transaction to the nb server in ``container``, and return its results as JSON."""
    command = ["sh", "-c", TRANSACT, "ports", str(len(transaction))]
    result = pod_exec.run(api, container, command, TIMEOUT + ovsdb_commands.EXEC_OVERHEAD, stdin=transaction)
    return Reply(0, result.stdout_text) if result.ok else ovsdb_commands.to_reply(result)


def list_owners(api: ApiServerClient, resource: OwnerResource) -> Iterator[Object] | None:
    """Return the objects of ``resource`` in all namespaces, or None if the user may not list them."""
    permission = permissions.Permission("list", resource.plural, resource.group, is_cluster_scoped=True)
    return None if permissions.find_missing(api, "", [permission]) else _read_pages(api, resource)


def _read_pages(api: ApiServerClient, resource: OwnerResource) -> Iterator[Object]:
    """Yield the current objects. A request with a resourceVersion could return a stale list that lacks a new pod."""
    if resource.group:
        request = ["custom", "list_cluster_custom_object", resource.group, "v1", resource.plural]
    else:
        request = ["core", _CORE_METHODS[resource]]
    try:
        page = api.read(*request, limit=PAGE_SIZE)
    except Absent:
        if resource.group:  # The custom resource is not installed, so it has no objects.
            return
        raise
    yield from page["items"]
    while token := page["metadata"].get("continue"):
        page = api.read(*request, limit=PAGE_SIZE, _continue=token)
        yield from page["items"]
