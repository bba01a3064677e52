"""The sb addresses of the ovn-controller in an ovs-ovn pod (``external_ids:ovn-remote`` in start-ovs.sh)."""

from collections.abc import Iterable

from fake_kube.objects import Pod

_SB_PORT = 6642


def format_ovn_remote(addresses: Iterable[str]) -> str:
    return ",".join(f"tcp:[{address}]:{_SB_PORT}" for address in addresses)


def read_ovn_remote(pod: Pod) -> str:
    """Return the value that was set in the running container, or else the value that it started with."""
    if pod.ovn_remote is not None:
        return pod.ovn_remote
    return format_ovn_remote(pod.env.get("OVN_DB_IPS", "").replace(",", " ").split())
