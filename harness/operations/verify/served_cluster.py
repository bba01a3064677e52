"""Check on a live cluster that nb has the ports of the cluster's nodes and pods."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from harness.cluster import ClusterView, Database
from harness.cluster.ports.match import PortMatch, find_missing, match_ports
from harness.cluster.ports.owners import Interface, OwnerResource
from harness.cluster.ports.rows import SwitchPort
from harness.errors import Inconclusive
from harness.executor import RowAccess
from harness.procedures.planning import lookup
from harness.procedures.steps.port_client import PortClient
from harness.procedures.steps.port_comparison import describe_denial, read_owners
from harness.util.phrases import count_noun
from harness.util.quoting import clean

RECHECK_SECONDS = 30.0
"""The time for which a port may be missing. kube-ovn-controller looks for missing ports every 20 s."""

MAX_NAMED_OWNERS = 3
INTERFACE_OWNERS = (OwnerResource.NODES, OwnerResource.PODS)


def is_expected_to_serve(view: ClusterView, match: PortMatch) -> bool:
    """Return whether every interface needs a port in this nb.

    A cluster that only hosts ovn-central for another cluster may run a second Kube-OVN for its own pods.
    """
    return match.serves_cluster or bool(lookup.find_clients(view))


def confirm_missing(
    client: PortClient,
    access: RowAccess,
    ports: Sequence[SwitchPort],
    *,
    missing: Sequence[Interface],
    sleep: Callable[[float], None],
) -> Sequence[Interface]:
    """Return those of ``missing`` that still exist and have no port after a while. ``ports`` were read before them."""
    if missing:  # In a busy cluster, some pods are always newer than the list of ports.
        missing = find_missing(missing, client.read_newer(ports))
    if missing:
        sleep(RECHECK_SECONDS)
        missing = find_missing(missing, client.read_newer(ports))
    if missing:  # The controller deletes the port of a pod that was deleted in the meantime.
        owners = read_owners(access, INTERFACE_OWNERS)
        current = {*owners.node_interfaces, *owners.pod_interfaces}
        missing = [interface for interface in missing if interface in current]
    return missing


def describe_missing(missing: Sequence[Interface]) -> str:
    names = ", ".join(interface.owner for interface in missing[:MAX_NAMED_OWNERS])
    subject = f"nb has no port for {count_noun(len(missing), 'allocated interface')}"
    return clean(f"{subject}, such as {names}" if len(missing) > MAX_NAMED_OWNERS else f"{subject}: {names}")


def describe_empty_nb(view: ClusterView, access: RowAccess) -> str:
    """Describe the missing ports if nb has none at all, and otherwise return "". Raise OvnswapError if a query fails.

    This needs one small query if nb has ports, so it suits commands that are polled.
    """
    leader = view.leader(Database.NB)
    if leader is None or not lookup.find_clients(view):
        return ""
    client = PortClient(access, leader[0])
    if client.has_ports():
        return ""
    owners = read_owners(access, INTERFACE_OWNERS)
    missing = match_ports([], owners).missing
    if owners.denied and not missing:  # A list that was denied is not an empty list.
        raise Inconclusive(f"nb has no ports, and there is {describe_denial(owners.denied)}")
    # A new cluster may have allocated its first interface since the first query.
    return describe_missing(missing) if missing and not client.has_ports() else ""
