"""The state of ovn-central's Deployment, which determines whether a kubectl command restarts or stops members."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from harness.cluster import CENTRAL, ClusterView, other_containers, rollout_order
from harness.cluster.addresses import split_list


@dataclass(frozen=True, slots=True)
class RolloutState:
    """The predicted state of ovn-central's Deployment at one point in a plan. Hosts are IP addresses.

    Attributes:
        app: The value of the ``app`` label that selects the pods.
        label_key: The key of the label by which the Deployment selects nodes.
        env: The environment of the pod template, as (variable, value) pairs.
        max_unavailable: The number of pods that a rollout replaces concurrently.
        hosts: The (name, address) of each node.
        has_deletion_cost: Whether Kubernetes is known to honor pod deletion costs.
        outdated: The hosts whose pods do not use the current template.
        unlabeled: The hosts whose label the plan has removed.
        scaled_down: The hosts whose pods the plan has deleted by scaling down.
        other_addresses: The address variables in the template's other containers, or None if they are unknown.
    """

    app: str
    label_key: str
    env: frozenset[tuple[str, str]]
    paused: bool
    max_unavailable: int
    hosts: tuple[tuple[str, str], ...]
    has_deletion_cost: bool
    outdated: frozenset[str]
    unlabeled: frozenset[str] = frozenset()
    scaled_down: tuple[str, ...] = ()
    other_addresses: other_containers.OtherAddresses | None = field(default=None, hash=False)

    @classmethod
    def from_view(cls, view: ClusterView) -> RolloutState | None:
        """Return the current state, or None if ``view`` has no ovn-central Deployment."""
        if (central := view.workload(CENTRAL)) is None:
            return None
        return cls(
            app=central.app,
            label_key=view.label[0],
            env=frozenset(central.env.items()),
            paused=central.paused,
            max_unavailable=max(1, central.max_unavailable),
            hosts=tuple((node.name, node.address) for node in view.nodes),
            has_deletion_cost=rollout_order.has_deletion_cost(view),
            outdated=frozenset(pod.address for pod in rollout_order.outdated_pods(view, central) if pod.address),
            other_addresses=central.other_addresses,
        )

    @property
    def node_ips(self) -> tuple[str, ...]:
        return split_list(dict(self.env).get("NODE_IPS", ""))

    def find_host(self, node: str) -> str | None:
        """Return the address of the node named ``node``, or None if there is no such node."""
        return dict(self.hosts).get(node)

    def with_variable(self, variable: str, value: str, *, all_containers: bool = False) -> RolloutState:
        """Return the state with one variable of the pod template set to ``value``."""
        others = self.other_addresses
        if all_containers:
            others = other_containers.with_variable(others, variable, value)
        return replace(self, env=frozenset({**dict(self.env), variable: value}.items()), other_addresses=others)
