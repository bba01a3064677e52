"""Check that a new pod gets an address, and that its node reaches it. This needs the Kube-OVN chart."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import ClusterView
from harness.errors import OvnswapError
from harness.executors.kind import _pods

APP = "ovnswap-network-check"

PINGS, PING_INTERVAL = 16, 0.5
"""The pings span more than two rounds of kube-ovn-cni, which reconciles a node's routes every 3 s."""

MAX_LOST_PINGS = 1
"""OVN may drop a packet while it resolves an address. A route that is missing for one round loses six."""


def find_network_problems(view: ClusterView) -> list[str]:
    """Create a pod on each node, ping it from that node, and delete it. Return a description of each failure."""
    image = _pods.find_image(view.namespace)
    try:
        with ThreadPoolExecutor(len(view.nodes)) as pool:
            results = pool.map(lambda node: _check_node(node.name, image), view.nodes)
            return [problem for problem in results if problem is not None]
    finally:
        _pods.kubectl(f"delete pods -l app={APP} --timeout={_pods.TIMEOUT}s")


def _check_node(node: str, image: str) -> str | None:
    receiver = f"receiver-{node}"
    try:
        _pods.start_pod(receiver, node, image, app=APP, command=["sleep", "infinity"])
    except OvnswapError as error:
        return f"a new pod on {node} got no address: {error}"
    address = _pods.kubectl(f"get pod {receiver} -o jsonpath={{.status.podIP}}")
    output = _ping_from_node(node, image, address)
    replies = set(re.findall(r"^\d+ bytes from \S+ icmp_seq=(\d+) ttl=", output, re.MULTILINE))
    lost = PINGS - len(replies)
    if lost > MAX_LOST_PINGS:
        return f"{node} lost {lost} of {PINGS} pings to its new pod at {address}:\n{output}"
    return None


def _ping_from_node(node: str, image: str, address: str) -> str:
    """Return the output of ping. It runs in a pod on the host network, because a node image may not have ping."""
    sender = f"sender-{node}"
    _pods.start_pod(sender, node, image, app=APP, command=["sleep", "infinity"], host_network=True)
    _pods.kubectl(f"wait pod/{sender} --for=condition=Ready --timeout={_pods.TIMEOUT}s")
    # The exit code of ping does not show a partial loss, so the caller counts the replies.
    script = f"ping -n -c {PINGS} -i {PING_INTERVAL} {address} 2>&1 || true\n"
    return _pods.kubectl(f"exec -i {sender} -- sh", stdin=script)
