"""A simulated cluster with a realistic age and with hooks for monitoring it."""

from collections.abc import Callable
from dataclasses import replace

from harness.cluster import Database, raft_status
from harness.cluster.spec import ClusterSpec
from harness.executor import Reply
from harness.executors.sim.executor import SimulatedExecutor
from harness.tape import Tape

WATCH_INTERVAL = 2.0
"""Simulated seconds between calls to the monitoring hooks."""


class Lab(SimulatedExecutor):
    """A simulated cluster whose full state is visible to tests, while ovnswap sees only command output.

    ``since`` is the age of the cluster, in seconds, at the start of the simulation.
    """

    def __init__(self, spec: ClusterSpec, tape: Tape, since: float = 40 * 86400.0) -> None:
        self.since = since
        self.watches: list[Callable[[], None]] = []
        self.shell = None
        """The operator's shell, which is created on first use."""
        self.notes: list[str] = []
        """The successive values of the annotation ``ovnswap/runs``."""
        self.damaged: set[tuple[Database, str]] = set()
        """The (database, node) pairs that report damaged storage. These servers otherwise work normally."""
        super().__init__(spec, tape)

    def sleep(self, seconds: float) -> None:
        """Advance simulated time, and call the hooks in ``watches`` at regular intervals."""
        if not self.watches:
            super().sleep(seconds)
            return
        while seconds > 0:
            super().sleep(min(seconds, WATCH_INTERVAL))
            seconds -= WATCH_INTERVAL
            for watch in self.watches:
                watch()

    def status_text(self, database: Database, node: str) -> Reply:
        """Return the ``cluster/status`` output. Elections from before the simulation appear as old as the cluster."""
        report = self.status(database, node)
        status = report.status
        if status is None:
            return super().status_text(database, node)
        past = {
            name: ago + round(self.since * 1000)
            for name in ("election_started_ms", "election_won_ms")
            if (ago := getattr(status, name)) is not None and ago / 1000 > self.now()
        }
        return Reply(0, raft_status.render(replace(status, **past)))

    def age(self, at: float) -> float:
        """Return the seconds since the Kubernetes time ``at``. Initial objects appear as old as the cluster."""
        since = self.kube.now() - at
        return since + self.since if at <= self._origin else since
