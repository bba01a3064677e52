"""Measure how a change of ovn-central affects applications. This needs the Kube-OVN chart, which has a data plane."""

from __future__ import annotations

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

from harness.cluster import CENTRAL
from harness.errors import OvnswapError
from harness.executors.kind import lab_script
from harness.executors.kind.executor import KindExecutor

APPLICATION_LABEL = "ovnswap-application"
PING_INTERVAL = 0.2
"""Seconds between the echo requests that one running pod sends to another."""

POD_INTERVAL = 2.0
"""Seconds between deleting one new pod and creating the next."""

TIMEOUT = 300
"""Seconds that a pod may wait for its address, and that traffic may take to resume."""

BASELINE_PODS = 3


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
    namespace = executor.view().namespace
    image = _kubectl(f"get deployment {CENTRAL} -n {namespace} -o jsonpath={{.spec.template.spec.containers[0].image}}")
    impact = ApplicationImpact()
    stopping = threading.Event()
    names = (f"new-{number}" for number in itertools.count())

    def time_new_pod() -> float:
        name, started = next(names), time.monotonic()
        _start_pod(name, node, image, ["sleep", "infinity"])
        seconds = time.monotonic() - started
        _kubectl(f"delete pod {name} --wait=false")
        return round(seconds, 1)

    def create_pods() -> None:
        while not stopping.wait(POD_INTERVAL):
            impact.address_waits.append(time_new_pod())

    def read_replies() -> dict[int, float]:
        return parse_replies(_kubectl("logs sender --timestamps"))

    try:
        _start_pod("receiver", node, image, ["sleep", "infinity"])
        address = _kubectl("get pod receiver -o jsonpath={.status.podIP}")
        _start_pod("sender", node, image, ["ping", "-n", "-i", str(PING_INTERVAL), address])
        executor.wait(read_replies, TIMEOUT, "traffic between two pods")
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
        executor.wait(lambda: len(read_replies()) > count, TIMEOUT, "traffic between the pods to resume")
        impact.replies = read_replies()
    finally:
        _kubectl(f"delete pods -l app={APPLICATION_LABEL} --wait=false")


def _start_pod(name: str, node: str, image: str, command: Sequence[str]) -> None:
    """Create a pod, and wait until it has an address."""
    container = {
        "name": "main",
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": list(command),
        "securityContext": {"capabilities": {"add": ["NET_RAW"]}},
    }
    spec = {"nodeName": node, "terminationGracePeriodSeconds": 1, "containers": [container]}
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"app": APPLICATION_LABEL}},
        "spec": spec,
    }
    _kubectl("create --validate=false -f -", stdin=json.dumps(pod))
    _kubectl(f"wait pod/{name} --for=jsonpath={{.status.podIP}} --timeout={TIMEOUT}s")


def _kubectl(arguments: str, stdin: str = "") -> str:
    directory = lab_script.lab_directory()
    command = [str(directory / "kubectl"), f"--kubeconfig={directory / 'kubeconfig'}", *arguments.split()]
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=2 * TIMEOUT, check=False)
    if result.returncode != 0:
        raise OvnswapError(f"kubectl {arguments} failed", why=result.stderr.strip())
    return result.stdout
