"""Measure how a change of ovn-central affects applications. This needs the Kube-OVN chart, which has a data plane."""

from __future__ import annotations

import itertools
import re
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime

from harness.executors.kind import _pods
from harness.executors.kind.executor import KindExecutor

APPLICATION_LABEL = "ovnswap-application"
PING_INTERVAL = 0.2
"""Seconds between the echo requests that one running pod sends to another."""

POD_INTERVAL = 2.0
"""Seconds between deleting one new pod and creating the next."""

TIMEOUT = _pods.TIMEOUT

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
    image = _pods.find_image(executor.view().namespace)
    impact = ApplicationImpact()
    stopping = threading.Event()
    names = (f"new-{number}" for number in itertools.count())

    def time_new_pod() -> float:
        name, started = next(names), time.monotonic()
        _pods.start_pod(name, node, image, app=APPLICATION_LABEL, command=["sleep", "infinity"])
        seconds = time.monotonic() - started
        _pods.kubectl(f"delete pod {name} --wait=false")
        return round(seconds, 1)

    def create_pods() -> None:
        while not stopping.wait(POD_INTERVAL):
            impact.address_waits.append(time_new_pod())

    def read_replies() -> dict[int, float]:
        return parse_replies(_pods.kubectl("logs sender --timestamps"))

    try:
        _pods.start_pod("receiver", node, image, app=APPLICATION_LABEL, command=["sleep", "infinity"])
        address = _pods.kubectl("get pod receiver -o jsonpath={.status.podIP}")
        _pods.start_pod(
            "sender", node, image, app=APPLICATION_LABEL, command=["ping", "-n", "-i", str(PING_INTERVAL), address]
        )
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
        _pods.kubectl(f"delete pods -l app={APPLICATION_LABEL} --wait=false")
