"""Faults that write a well-formed but wrong value to a Kubernetes object, for the advice tests."""

import random

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.names import CONTROLLER
from tests.support.truth.environment import CliEnvironment
from tests.support.truth.faults import FaultInjector


def _corrupt_addresses(view: ClusterView, rng: random.Random) -> str:
    """Return NODE_IPS with one or all of its entries replaced by something that is not an address."""
    corrupt = rng.choice(
        (
            view.name_at,
            lambda address: f"{view.name_at(address)}.corp.example",
            lambda address: f"{address}/24",
            lambda address: f"{address}:6643",
            lambda address: address.rpartition(".")[0],
        )
    )
    affected = rng.choice((view.node_ips, [rng.choice(view.node_ips)]))
    return ",".join(corrupt(address) if address in affected else address for address in view.node_ips)


def wrong_node_ips(environment: CliEnvironment, _node: str, rng: random.Random) -> str:
    value = _corrupt_addresses(environment.lab.view(), rng)
    environment.lab.set_env("Deployment", CENTRAL, "NODE_IPS", value)
    return f"NODE_IPS was set to {value}"


def wrong_client_addresses(environment: CliEnvironment, _node: str, rng: random.Random) -> str:
    value = _corrupt_addresses(environment.lab.view(), rng)
    kind, name = rng.choice((("Deployment", CONTROLLER), ("DaemonSet", "ovs-ovn")))
    environment.lab.set_env(kind, name, "OVN_DB_IPS", value)
    return f"OVN_DB_IPS of {name} was set to {value}"


WRONG_VALUES: dict[str, FaultInjector] = {
    "wrong-node-ips": wrong_node_ips,
    "wrong-client-addresses": wrong_client_addresses,
}
