"""Checks the end state of the kind cluster after a run in another process, with the invariants that scenarios use."""

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database
from harness.cluster.client_history import History
from harness.executors.kind.executor import KindExecutor
from harness.invariants import END_STATE, violations
from harness.procedures.plan import Plan
from scenarios import support


class Client:
    """The lab's write client. The constructor waits until ovn-northd has propagated a write to sb."""

    def __init__(self, lab: KindExecutor) -> None:
        self._client = lab.client()
        self._client.start()
        lab.wait(
            lambda: self._client.history().acknowledged(Database.SB),
            support.NORTHD_TIMEOUT,
            "ovn-northd to write a row to sb",
        )

    def history(self) -> History:
        return self._client.history()

    def stop(self) -> History:
        return self._client.stop()


def assert_ended(lab: KindExecutor, plan: Plan, history: History) -> None:
    """Assert that the end state violates no invariant, and that the temporary rollout settings were restored."""
    support.wait_until_healthy(lab)
    end = support.read_end_state(lab, plan, history)
    violated = violations(end, END_STATE)
    assert not violated, "\n".join(f"{violation.invariant}: {violation.text}" for violation in violated)
    assert len(history.acknowledged(Database.NB)) > 10, "the client wrote too few rows for a meaningful check"
    assert left_behind(end.view) == []


def left_behind(view: ClusterView) -> list[str]:
    """Return a message for each temporary rollout setting that is still in effect."""
    central = view.workload(CENTRAL)
    assert central is not None
    leftovers = [f"{CENTRAL} is paused"] if central.paused else []
    leftovers += [f"minReadySeconds is {central.min_ready_seconds}"] if central.min_ready_seconds else []
    return leftovers


def summary(view: ClusterView) -> dict[str, object]:
    """Return the parts of the cluster state that identify the result of a run."""
    central = view.workload(CENTRAL)
    assert central is not None
    return {
        "labelled": sorted(node.name for node in view.labelled()),
        "replicas": central.replicas,
        "ready": central.ready,
        "paused": central.paused,
        "minReadySeconds": central.min_ready_seconds,
        "addresses": {
            f"{w.name} {key}": w.env[key] for w in view.workloads for key in ("NODE_IPS", "OVN_DB_IPS") if key in w.env
        },
        "members": {
            database.value: sorted({entry.address for _, s in view.statuses(database) for entry in s.servers})
            for database in DATABASES
        },
        "pods": sorted((pod.app, pod.node or "", pod.ready) for pod in view.pods if not pod.terminating),
    }
