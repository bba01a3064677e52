"""Detect ovn-central pods that restart during a step, and read the end of their logs."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.nb_leader import node_ips_of
from harness.executor import Executor
from harness.util.quoting import clean, word

LOG_LINES = 8
"""The number of log lines to show. Kube-OVN's start script prints several lines after the error while it shuts down."""

MAX_LINE_LENGTH = 300


@dataclass(frozen=True, slots=True)
class Restart:
    """A container restart. ``heading`` names the pod, and ``log`` is the end of the previous container's log."""

    heading: str
    log: tuple[str, ...]

    @property
    def text(self) -> str:
        """The heading and the log on separate lines."""
        return "\n".join((self.heading, *self.log))

    @property
    def summary(self) -> str:
        """The heading and the log on one line, for an error message."""
        return f"{self.heading} {' | '.join(self.log)}".rstrip()


class RestartWatcher:
    """A detector of container restarts in the ovn-central pods since ``view``, the state at the start of a step."""

    def __init__(self, executor: Executor, view: ClusterView) -> None:
        self.latest: Restart | None = None
        self._executor = executor
        self._counts = {pod.name: pod.restarts for pod in view.pods_of(CENTRAL)}

    def new_restarts(self, view: ClusterView) -> list[Restart]:
        """Return the restarts since the previous call. Each pod's log is read once for each restart."""
        restarts = []
        for pod in view.pods_of(CENTRAL):
            # A pod whose NODE_IPS lacks its own address is expected to keep exiting until the rollout replaces it.
            if pod.restarts > self._counts.get(pod.name, 0) and pod.address in node_ips_of(pod):
                self._counts[pod.name] = pod.restarts
                self.latest = self._describe(view.namespace, pod.name, f"pod {pod.name} on {pod.node} restarted")
                restarts.append(self.latest)
        return restarts

    def _describe(self, namespace: str, pod: str, event: str) -> Restart:
        reply = self._executor.previous_log(pod, LOG_LINES)
        if not reply.ok:
            command = f"kubectl logs -n {word(namespace)} {word(pod)} -c {CENTRAL} --previous"
            return Restart(f"{event}; failed to read its log ({clean(reply.text)}), try: {command}", ())
        lines = tuple(clean(line)[:MAX_LINE_LENGTH] for line in reply.text.splitlines()[-LOG_LINES:] if line.strip())
        return Restart(f"{event}; its log ends with:" if lines else f"{event}; its log is empty", lines)
