"""A write client that uses the address list of kube-ovn-controller, and none of ovnswap's diagnosis."""

from harness.cluster import Database
from tests.support.truth.lab import Lab

ATTEMPTS = 10
ATTEMPT_SECONDS = 1.0


def can_controller_write(lab: Lab) -> bool:
    """Return whether nb commits a row through the OVN_DB_IPS of every running kube-ovn-controller pod."""
    pods = [pod for pod in lab.view().pods_of("kube-ovn-controller") if pod.active and pod.ready]
    lists = sorted({pod.env["OVN_DB_IPS"] for pod in pods})
    # A controller without a running pod has no list in use, so test the list with which it would start.
    lists = lists or [lab.kube.workload("Deployment", "kube-ovn-controller").env["OVN_DB_IPS"]]
    return all(_can_write(lab, [address.strip() for address in value.split(",")]) for value in lists)


def _can_write(lab: Lab, addresses: list[str]) -> bool:
    results: list[bool | None] = []
    for _ in range(ATTEMPTS):
        for machine, server in lab.machines.servers(Database.NB):
            is_reachable = machine.address in addresses and machine.powered and not lab.machines.is_isolated(machine)
            if is_reachable and server.is_leader and server.connected and not server.paused:
                server.execute(f"controller-{lab.now():.3f}", results.append)
        lab.sleep(ATTEMPT_SECONDS)
        if any(results):
            return True
    return False
