"""Advise on an installation with one address, which runs standalone databases since Kube-OVN v1.17.0.

With one address in NODE_IPS, the start script keeps a standalone file as it is, and exits if the node also has a Raft
file or header. It converts the file to a cluster only if NODE_IPS has several entries. Listing the same address twice
has that effect without a second node.
"""

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.kube_ovn_releases import is_standalone_with_one_address
from harness.cluster.running_releases import find_template_releases
from harness.procedures.steps import SetEnv, command_lines

CONVERSION = (
    "list the address twice, so that the start script converts each standalone file to a cluster with one member and "
    "keeps its rows; then list it once again (writes stop while the pod restarts)"
)
"""The description of the commands that :func:`format_conversion` returns."""


def keeps_standalone_files(view: ClusterView) -> bool:
    """Check whether a new ovn-central pod would run standalone databases if NODE_IPS had only one address."""
    return any(map(is_standalone_with_one_address, find_template_releases(view)))


def find_standalone_host(view: ClusterView) -> str:
    """Return the address of the only ovn-central node if a restart would not convert its files, or else ""."""
    hosts = {*view.node_ips, *(pod.address for pod in view.pods_of(CENTRAL) if pod.active and pod.address)}
    return hosts.pop() if len(hosts) == 1 and len(view.node_ips) < 2 and keeps_standalone_files(view) else ""


def format_conversion(view: ClusterView, host: str, *, start: tuple[str, ...] = ()) -> tuple[str, ...]:
    """Return the commands that make the node at ``host`` run Raft clusters with one member.

    ``start`` has the commands that start ovn-central, if it is stopped.
    """
    wait = command_lines.rollout_command(view, "status", CENTRAL)
    list_twice = SetEnv("Deployment", CENTRAL, "NODE_IPS", (host, host)).commands(view)
    list_once = SetEnv("Deployment", CENTRAL, "NODE_IPS", (host,)).commands(view)
    return (*list_twice, *start, wait, *list_once, wait)
