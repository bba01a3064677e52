"""Helpers that run whole plans in the simulator, interrupt them and compare their end states."""

import contextlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from ci.pinned import V1_17_6
from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.addresses import split_list
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.plan import Plan
from harness.procedures.steps import CONTROLLER, RollNextPod
from harness.rehearsal import single_run, worker_pool
from harness.rehearsal.case import Case
from harness.runner import Runner, RunResult
from tests.support.views import names_of

Planner = Callable[[ClusterView], Plan]
CHANGES = ("kick", "move_leadership", "backup", "label_node", "annotate_pod", "scale", "set_env", "patch_rollout")
CHANGES += ("pause", "resume", "delete_pod", "delete_pods", "remove_directory")


class Killed(BaseException):
    """Simulates a crash of the operator's machine. It bypasses ``except Exception`` handlers."""


class Lab(SimulatedExecutor):
    """A simulated cluster that records mutations and outages. Its nodes and addresses match ``views.healthy``.

    Each mutation is appended to ``mutations`` and passed to ``after``. After each sleep, ``stalled`` records the
    databases without quorum, and ``out_of_reach`` records those whose leader is not in the controller's OVN_DB_IPS.
    """

    def __init__(self, members: int = 3, spares: int = 0, *, minor: int = 20, prefix: str = "172.18.0.") -> None:
        self.mutations: list[tuple[object, ...]] = []
        self.stalled: list[tuple[float, Database]] = []
        self.out_of_reach: list[tuple[float, Database]] = []
        self.after: Callable[[tuple[object, ...]], None] = lambda mutation: None
        nodes = tuple((name, f"{prefix}{number}") for number, name in enumerate(names_of(members + spares), start=3))
        super().__init__(ClusterSpec(members, spares, replace(V1_17_6, kubernetes=(1, minor)), nodes=nodes))
        self.stalled.clear()
        for name in CHANGES:
            setattr(self, name, partial(self._change, name, getattr(self, name)))

    def _change(self, name: str, act: Callable[..., object], *arguments: object, **options: object) -> object:
        answer = act(*arguments, **options)
        self.mutations.append((name, *arguments))
        self.after(self.mutations[-1])
        return answer

    def sleep(self, seconds: float) -> None:
        super().sleep(seconds)
        view = self.view()
        for database in DATABASES:
            members = health.member_hosts(view, database)
            if 2 * len(health.running_hosts(view, database).intersection(members)) <= len(members):
                self.stalled.append((self.now(), database))
            elif (leader := view.leader(database)) is not None:
                known = split_list(self.kube.workload("Deployment", CONTROLLER).env["OVN_DB_IPS"])
                if self.spec.address(leader[0]) not in known:
                    self.out_of_reach.append((self.now(), database))

    def idle(self, seconds: int) -> Lab:
        """Advance the time, checking for outages every second."""
        for _ in range(seconds):
            self.sleep(1.0)
        return self

    def kill(self, node: str) -> Lab:
        """Power off the node, and wait until Kubernetes marks it NotReady."""
        self.inject(Fault(FaultKind.NODE_DOWN, (node,)))
        self.sleep(60.0)
        return self

    def restart(self, *nodes: str) -> Lab:
        """Restart the pods on ``nodes`` in order, so that the last one has the latest Ready time."""
        for node in nodes:
            self.delete_pod(self.pod_on(node).name)
            self.sleep(90.0)
        self.mutations.clear()
        return self

    def roll_by_hand(self, addresses: tuple[str, ...]) -> Lab:
        """Set minReadySeconds, pause the rollout and set NODE_IPS to ``addresses``, without replacing any pod."""
        self.patch_rollout(CENTRAL, min_ready_seconds=30)
        self.pause(CENTRAL)
        self.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(addresses))
        self.sleep(31.0)
        self.mutations.clear()
        return self

    def central(self):
        return self.view().workload(CENTRAL)

    def pod_on(self, node: str | None):
        """Return the active ovn-central pod on the node, or None."""
        return next((pod for pod in self.view().pods if pod.app == CENTRAL and pod.node == node and pod.active), None)

    def sizes(self) -> list[int]:
        """Return the member counts of nb and sb."""
        return [len(health.members(self.view(), database)) for database in DATABASES]


@dataclass(frozen=True)
class EndSnapshot:
    """The state after a procedure, without the pod names and times that differ between runs."""

    members: tuple[tuple[str, ...], ...]
    deployment: tuple[object, ...]
    pods: tuple[tuple[str, str], ...]
    labelled: tuple[str, ...]
    disks: tuple[tuple[str, tuple[str, ...]], ...]
    clients: tuple[tuple[str, str], ...]
    client_pods: tuple[tuple[str, str], ...]


def capture_end_state(lab: Lab, *, without: tuple[str, ...] = ()) -> EndSnapshot:
    """Return the lab's end state, ignoring files and client pods on the unreachable nodes in ``without``."""
    view, central = lab.view(), lab.central()
    nodes = [node.name for node in view.nodes if node.name not in without]
    return EndSnapshot(
        tuple(health.member_hosts(view, database) for database in DATABASES),
        (central.env["NODE_IPS"], central.replicas, central.paused, central.min_ready_seconds),
        tuple(sorted((str(p.node), p.env["NODE_IPS"]) for p in view.pods if p.app == CENTRAL and p.active)),
        tuple(node.name for node in view.labelled()),
        tuple((node, tuple(name for name in lab.files(node).names or () if name.endswith(".db"))) for node in nodes),
        tuple((w.name, w.env["OVN_DB_IPS"]) for w in view.workloads if "OVN_DB_IPS" in w.env),
        tuple(sorted((p.node, p.env["OVN_DB_IPS"]) for p in view.pods if p.app == "ovs" and p.node in nodes)),
    )


def run(lab: Lab, planner: Planner) -> tuple[Lab, RunResult]:
    return lab, Runner(lab, planner(lab.view())).run()


def run_killed(lab: Lab, planner: Planner, mutations: int) -> Lab:
    """Run the plan, and kill the run right after it has made this number of mutations."""

    def power_cut(_mutation: tuple[object, ...]) -> None:
        if len(lab.mutations) >= mutations:
            raise Killed

    lab.after = power_cut
    with contextlib.suppress(Killed):
        run(lab, planner)
    lab.after = lambda mutation: None
    return lab


def run_rolls(lab: Lab, planner: Planner, rolls: int) -> Lab:
    """Run the plan until it has replaced ``rolls`` pods."""
    plan = planner(lab.view())
    ends = [number for number, step in enumerate(plan.steps, start=1) if isinstance(step, RollNextPod)]
    Runner(lab, replace(plan, steps=plan.steps[: ends[rolls - 1]])).run()
    lab.mutations.clear()
    return lab


def finish(lab: Lab, planner: Planner, *, patience: int = 60) -> RunResult:
    """Plan and run again, as an operator would. If the plan is refused, wait before replanning."""
    if planner(lab.view()).refusals:
        lab.idle(patience)
    return run(lab, planner)[1]


def compute_run_digests(cases: Sequence[Case]) -> list[str]:
    """Run the cases in a new process, and return the digest of each run."""
    return [summary.digest for summary in worker_pool.ordered_map(single_run.run, cases, 1, use_processes=True)]
