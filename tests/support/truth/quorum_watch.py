"""Record each loss of quorum while an operator follows advice. The watch reads the simulator's true state."""

from dataclasses import dataclass

from harness.cluster import CENTRAL, DATABASES, Database, health
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import describe_quorum_loss

QUORUM_LOST = "quorum lost"
STABLE_SECONDS = 150.0
"""How long both databases need quorum before a new loss counts. Until then, earlier probe failures can end pods."""


@dataclass(frozen=True)
class QuorumLoss:
    database: Database
    at: float
    trigger: str

    def __str__(self) -> str:
        return f"{QUORUM_LOST}: {self.database} at {self.at:.0f} s, {self.trigger}"


class QuorumWatch:
    """Appends to ``losses`` whenever a database goes from a stable quorum to none."""

    def __init__(self, lab: Lab) -> None:
        self._lab, view = lab, lab.view()
        self.losses: list[QuorumLoss] = []
        # The leader of a second cluster does not mean that the original cluster has quorum.
        running = [db for db in DATABASES if 2 * len(health.running_hosts(view, db)) > len(health.members(view, db))]
        self._watched = {database for database in running if not describe_quorum_loss(lab, database)}
        self._last_outage = lab.now()
        self._pods = self._find_serving_pods()
        self._podless = {node.name for node in view.nodes if view.central_pod(node.name) is None}
        lab.watches.append(self._check)

    def _find_serving_pods(self) -> set[str]:
        """Return the names of the pods on the nodes that run a server."""
        machines = self._lab.machines
        nodes = {machine.name for database in DATABASES for machine, _ in machines.servers(database)}
        return {
            name for name, item in machines.containers.items() if item.machine.name in nodes and not item.has_exited
        }

    def _check(self) -> None:
        now = self._lab.now()
        for database in DATABASES:
            if not describe_quorum_loss(self._lab, database):
                continue
            self._last_outage = now
            if database in self._watched:
                self._watched.remove(database)
                self.losses.append(QuorumLoss(database, now, self._find_trigger(database)))
        if now - self._last_outage >= STABLE_SECONDS:
            self._watched = set(DATABASES)
        self._pods = self._find_serving_pods()

    def _find_trigger(self, database: Database) -> str:
        view = self._lab.view()
        pods = [pod for pod in view.pods_of(CENTRAL) if pod.active]
        if {pod.name for pod in pods}.issuperset(self._pods):
            return "without a pod deletion"
        foreign = {node for node, status in view.statuses(database) if health.is_foreign(view, database, status)}
        if any(pod.ready and pod.node in foreign & self._podless for pod in pods):
            return "after a pod deletion, because a node that had no pod became Ready in a second cluster"
        return "after a pod deletion"
