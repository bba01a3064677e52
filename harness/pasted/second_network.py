"""Recognize servers that use a second network for Raft instead of the addresses of their pods."""

from __future__ import annotations

from collections.abc import Sequence

from harness.cluster import Node
from harness.cluster.addresses import host_of, is_ip
from harness.cluster.installation import SUPPORTED_MODE
from harness.cluster.symptoms import Symptom, SymptomKind
from harness.pasted.kubectl_tables import PodRow
from harness.pasted.raft_status import StatusResponse


def find_second_network(responses: Sequence[StatusResponse], pods: Sequence[PodRow]) -> list[Symptom]:
    """Return a symptom for each node whose server uses a second network for Raft, instead of its pod's address.

    The symptom's ``line`` is the server's Raft address. No pod may have any of the cluster's Raft addresses, and the
    server must have a leader. The leader shows that these addresses work. This distinguishes a second network from
    nodes whose addresses have changed, where the servers also report other addresses but cannot elect a leader.
    """
    ready = {row.pod.name: row.pod for row in pods if row.pod.ready and row.pod.node and row.pod.address}
    addresses = {row.pod.address for row in pods}
    symptoms: dict[str, Symptom] = {}
    for answer in responses:
        status = answer.status
        if status is None:
            continue
        hosts = {host_of(status.address), *(host_of(entry.address) for entry in status.servers)}
        if not addresses.isdisjoint(hosts):
            return []
        pod = ready.get(answer.pod) or next((pod for pod in ready.values() if pod.node == answer.host), None)
        if pod is not None and status.has_leader and len(hosts) > 1 and all(map(is_ip, hosts)):
            node = str(pod.node)
            symptoms[node] = Symptom(SymptomKind.SECOND_NETWORK, str(answer.source), host_of(status.address), node)
    return list(symptoms.values())


def describe_second_network(symptom: Symptom, nodes: Sequence[Node]) -> tuple[str, str, str]:
    """Return the problem, cause and fix for the error that refuses a plan because Raft uses a second network."""
    address = next(node.address for node in nodes if node.name == symptom.node)
    seen = f"Raft uses a second network: the server on {symptom.node} has {symptom.line}, and its pod has {address}"
    return seen, SUPPORTED_MODE, "change the membership manually, using the addresses that cluster/status shows"
