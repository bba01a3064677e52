"""The result of a scenario's run."""

from dataclasses import dataclass, field

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.client_history import History
from harness.cluster.switches import SwitchRestarts
from harness.executor import LabExecutor
from harness.invariants import EndState, Monitor
from harness.procedures.plan import Plan
from harness.runner import RunResult
from harness.runner.evaluation import Evaluation, StallLimit, evaluate_run
from harness.scenario.session import QuorumLoss, ScenarioExecutor


@dataclass(frozen=True, slots=True)
class Outcome:
    """A finished run: the result of each step, the client's history, the end state and the observations on the way.

    ``worst_margin`` is the lowest number of further server failures that a database could have survived. It is
    negative if a database lost quorum, and ``quorum_losses`` then lists each loss.
    """

    result: RunResult
    history: History
    end: EndState
    worst_margin: int
    monitor: Monitor
    quorum_losses: tuple[QuorumLoss, ...]
    _session: ScenarioExecutor = field(repr=False, compare=False)
    switch_restarts: SwitchRestarts | None = None
    """The restarts of the ovs-ovn pods, or None if they were not measured."""
    lab_events: tuple[tuple[float, str], ...] = ()
    """The time and description of each action that only the lab sees, such as a leader checker deleting a database."""

    def stall(self, database: Database | None = None) -> float:
        """Return the longest time in which ``database``, or by default either one, acknowledged no write.

        The time is in seconds on the executor's clock.
        """
        return max(map(self.history.longest_stall, DATABASES if database is None else [database]))

    def evaluate(self, max_stall: float | None) -> Evaluation:
        """Check the run. The stall limit ``max_stall``, or else the default one, applies until the first fault."""
        limit = StallLimit(max_stall, until=self.monitor.context.first_fault_at)
        return evaluate_run(self._session.observer, self.end, self.history, limit)


def read_end_state(executor: LabExecutor, plan: Plan, history: History | None) -> EndState:
    """Read the end state that :func:`assert_end` checks."""
    view = executor.view()
    # The run may have stopped halfway, so do not assert anything about NODE_IPS here. Property P9 checks it.
    old = {plan.old.address} if plan.old is not None else set()
    new = {plan.new.address} if plan.new is not None else set()
    expected = frozenset((set(view.node_ips) - old) | new)
    rows = {
        (database, node.name): executor.rows(database, node.name)
        for database in DATABASES
        for node in view.nodes
        if node.address in expected
    }
    retired = (plan.old.node,) if plan.old is not None and view.node(plan.old.node) is not None else ()
    files = {name: executor.files(name) for name in retired}
    return EndState(
        view,
        expected,
        retired,
        history and history.without_backoff(),
        rows,
        files,
        defers_ovs_restart=plan.defers_ovs_restart,
    )


def expected_addresses(view: ClusterView, plan: Plan) -> frozenset[str]:
    """Return the addresses that should be members after ``plan``, which are those in NODE_IPS."""
    central = view.workload("ovn-central")
    assert central is not None, "the Deployment ovn-central was not found"
    listed = frozenset(central.env["NODE_IPS"].split(","))
    if plan.old is not None:
        assert plan.old.address not in listed, "the old node is still in NODE_IPS"
    if plan.new is not None:
        assert plan.new.address in listed, "the new node is not in NODE_IPS"
    return listed
