"""Test the data plane of the kind cluster with application pods. Only the Kube-OVN chart has a data plane.

This module measures how a change of ovn-central affects applications. It also checks that a new pod gets an address,
and that its node reaches it. The pods are started with the cluster's own kubectl.
"""

import itertools
import json
import re
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime

from harness.cluster import CENTRAL, ClusterView
from harness.errors import OvnswapError
from harness.executors.kind import lab_script
from harness.executors.kind.executor import KindExecutor

POD_TIMEOUT = 300
"""Seconds that a pod may wait for its address, and that traffic may take to resume."""

APPLICATION_LABEL = "ovnswap-application"
PING_INTERVAL = 0.2
"""Seconds between the echo requests that one running pod sends to another."""

POD_INTERVAL = 2.0
"""Seconds between deleting one new pod and creating the next."""

TRAFFIC_TIMEOUT = POD_TIMEOUT

BASELINE_PODS = 3

APP = "ovnswap-network-check"

NODE_PINGS, NODE_PING_INTERVAL = 16, 0.5
"""The pings span more than two rounds of kube-ovn-cni, which reconciles a node's routes every 3 s."""

MAX_LOST_PINGS = 1
"""OVN may drop a packet while it resolves an address. A route that is missing for one round loses six."""


def find_image(namespace: str) -> str:
    """Return the image of ovn-central. Every node already has it, and it contains ping."""
    return kubectl(f"get deployment {CENTRAL} -n {namespace} -o jsonpath={{.spec.template.spec.containers[0].image}}")


def start_pod(
    name: str, node: str, image: str, *, app: str, command: Sequence[str], host_network: bool = False
) -> None:
    """Create a pod with the label ``app``, and wait until it has an address."""
    container = {
        "name": "main",
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": list(command),
        "securityContext": {"capabilities": {"add": ["NET_RAW"]}},
    }
    spec = {
        "nodeName": node,
        "hostNetwork": host_network,
        "terminationGracePeriodSeconds": 1,
        "containers": [container],
    }
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": app}}, "spec": spec}
    kubectl("create --validate=false -f -", stdin=json.dumps(pod))
    kubectl(f"wait pod/{name} --for=jsonpath={{.status.podIP}} --timeout={POD_TIMEOUT}s")


def kubectl(arguments: str, stdin: str = "") -> str:
    """Run kubectl, and return its output. Raise :class:`OvnswapError` if it fails."""
    directory = lab_script.lab_directory()
    command = [str(directory / "kubectl"), f"--kubeconfig={directory / 'kubeconfig'}", *arguments.split()]
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=2 * POD_TIMEOUT, check=False)
    if result.returncode != 0:
        raise OvnswapError(f"kubectl {arguments} failed", why=result.stderr.strip())
    return result.stdout


@dataclass(slots=True)
class ApplicationImpact:
    """The effect of a change on application pods. All times are in seconds.

    Attributes:
        baseline_waits: The time from creating a pod until its status has an address, for pods before the change.
        address_waits: The same for each pod that was created during the change.
        replies: The time of each echo reply, by its sequence number.
    """

    baseline_waits: list[float] = field(default_factory=list)
    address_waits: list[float] = field(default_factory=list)
    replies: dict[int, float] = field(default_factory=dict)

    @property
    def interruptions(self) -> list[float]:
        """The time between the two replies that surround each series of lost echo requests."""
        pairs = itertools.pairwise(sorted(self.replies))
        return [round(self.replies[after] - self.replies[before], 1) for before, after in pairs if after - before > 1]


def parse_replies(log: str) -> dict[int, float]:
    """Return the time of each reply in ping's timestamped log, by sequence number. Ignore ICMP errors."""
    replies = re.findall(r"^(\S+) \d+ bytes from \S+ icmp_seq=(\d+) ttl=", log, re.MULTILINE)
    return {int(number): datetime.fromisoformat(timestamp).timestamp() for timestamp, number in replies}


@contextmanager
def measure_applications(executor: KindExecutor, node: str) -> Iterator[ApplicationImpact]:
    """Create pods on ``node`` one after another, and ping between two pods there, during the ``with`` block.

    The result is complete after the block. Raises OvnswapError if a pod gets no address or traffic does not resume.
    """
    image = find_image(executor.view().namespace)
    impact = ApplicationImpact()
    stopping = threading.Event()
    names = (f"new-{number}" for number in itertools.count())

    def time_new_pod() -> float:
        name, started = next(names), time.monotonic()
        start_pod(name, node, image, app=APPLICATION_LABEL, command=["sleep", "infinity"])
        seconds = time.monotonic() - started
        kubectl(f"delete pod {name} --wait=false")
        return round(seconds, 1)

    def create_pods() -> None:
        while not stopping.wait(POD_INTERVAL):
            impact.address_waits.append(time_new_pod())

    def read_replies() -> dict[int, float]:
        return parse_replies(kubectl("logs sender --timestamps"))

    try:
        start_pod("receiver", node, image, app=APPLICATION_LABEL, command=["sleep", "infinity"])
        address = kubectl("get pod receiver -o jsonpath={.status.podIP}")
        start_pod(
            "sender", node, image, app=APPLICATION_LABEL, command=["ping", "-n", "-i", str(PING_INTERVAL), address]
        )
        executor.wait(read_replies, TRAFFIC_TIMEOUT, "traffic between two pods")
        impact.baseline_waits = [time_new_pod() for _ in range(BASELINE_PODS)]
        with ThreadPoolExecutor(1) as pool:
            creating = pool.submit(create_pods)
            try:
                yield impact
            finally:
                stopping.set()
            creating.result()
        # Lost pings only show as a gap between two replies, so wait for one more reply before reading the log.
        count = len(read_replies())
        executor.wait(lambda: len(read_replies()) > count, TRAFFIC_TIMEOUT, "traffic between the pods to resume")
        impact.replies = read_replies()
    finally:
        kubectl(f"delete pods -l app={APPLICATION_LABEL} --wait=false")


def find_network_problems(view: ClusterView) -> list[str]:
    """Create a pod on each node, ping it from that node, and delete it. Return a description of each failure."""
    image = find_image(view.namespace)
    try:
        with ThreadPoolExecutor(len(view.nodes)) as pool:
            results = pool.map(lambda node: _check_node(node.name, image), view.nodes)
            return [problem for problem in results if problem is not None]
    finally:
        kubectl(f"delete pods -l app={APP} --timeout={POD_TIMEOUT}s")


def _check_node(node: str, image: str) -> str | None:
    receiver = f"receiver-{node}"
    try:
        start_pod(receiver, node, image, app=APP, command=["sleep", "infinity"])
    except OvnswapError as error:
        return f"a new pod on {node} got no address: {error}"
    address = kubectl(f"get pod {receiver} -o jsonpath={{.status.podIP}}")
    output = _ping_from_node(node, image, address)
    replies = set(re.findall(r"^\d+ bytes from \S+ icmp_seq=(\d+) ttl=", output, re.MULTILINE))
    lost = NODE_PINGS - len(replies)
    if lost > MAX_LOST_PINGS:
        return f"{node} lost {lost} of {NODE_PINGS} pings to its new pod at {address}:\n{output}"
    return None


def _ping_from_node(node: str, image: str, address: str) -> str:
    """Return the output of ping. It runs in a pod on the host network, because a node image may not have ping."""
    sender = f"sender-{node}"
    start_pod(sender, node, image, app=APP, command=["sleep", "infinity"], host_network=True)
    kubectl(f"wait pod/{sender} --for=condition=Ready --timeout={POD_TIMEOUT}s")
    # The exit code of ping does not show a partial loss, so the caller counts the replies.
    script = f"ping -n -c {NODE_PINGS} -i {NODE_PING_INTERVAL} {address} 2>&1 || true\n"
    return kubectl(f"exec -i {sender} -- sh", stdin=script)
