"""A scriptable executor for unit tests of single steps and the runner.

It has no controllers, so it never creates, starts or replaces pods. Use ``simulation`` to test whole plans. ``at``
schedules a function, and the ``before`` and ``after`` hooks run around every mutation.
"""

from collections.abc import Callable, Mapping, Sequence
from itertools import permutations
from typing import Any

from harness.cluster import ClusterView, Database, Node, NodeFiles, Pod, Report, RolloutStatus
from harness.cluster.client_port_probes import PortProbe, PortState
from harness.errors import WaitTimeout
from harness.executor import Capability, Reply, Timing
from tests.support.views import Cluster

_NOT_MODELED = Reply(1, "not modeled by the stub")


class StubExecutor:
    """A stub :class:`harness.executor.Executor`. A majority elects a leader immediately unless ``still`` is set."""

    name = "stub"
    capabilities: frozenset[Capability] = frozenset()
    timing = Timing(election=6.0, restart=10.0, poll=1.0)
    command_runner = None

    def __init__(self, cluster: Cluster, *, still: bool = False) -> None:
        self.cluster = cluster
        self.start = cluster.at
        self.still = still
        self.mutations: list[tuple[object, ...]] = []
        self.looks = 0
        self.before: Callable[[tuple[object, ...]], None] = lambda mutation: None
        self.after: Callable[[tuple[object, ...]], None] = lambda mutation: None
        self.disks: dict[str, list[str] | None] = {node.name: [] for node in cluster.nodes}
        self._script: list[tuple[float, Callable[[], object]]] = []
        for server in [server for raft in cluster.raft.values() for server in raft.servers]:
            if server.node is not None:
                self.disks[server.node] = ["ovnnb_db.db", "ovnsb_db.db"]

    def file_damage(self, database: Database, node: str) -> str:
        return ""

    def probe_client_ports(self, nodes: Sequence[Node]) -> tuple[PortProbe, ...]:
        return tuple(
            PortProbe(source.address, target.address, port, PortState.OPEN)
            for source, target in permutations(nodes, 2)
            for port in (6641, 6642)
        )

    # -- features that the stub does not model ------------------------------------------------------------------

    def last_file_check_error(self, database: Database, node: str) -> str:
        return ""

    def previous_log(self, pod: str, lines: int) -> Reply:
        return _NOT_MODELED

    def check_conversion(self, database: Database, node: str, source: str = "") -> Reply:
        return _NOT_MODELED

    def control_northd(self, node: str, *commands: str) -> Reply:
        return _NOT_MODELED

    def reconnect_sb_clients(self, node: str) -> Reply:
        return _NOT_MODELED

    def watch_quorum(self) -> None:
        return None

    def watch_switches(self) -> Callable[[], None]:
        return lambda: None

    def pod_stops(self) -> None:
        return None

    def list_events(self) -> tuple[()]:
        return ()

    def rows_aside(self, database: Database, clusters: frozenset[str]) -> Mapping[str, frozenset[str]]:
        return {}

    # -- script -------------------------------------------------------------------------------------------------

    def at(self, seconds: float, action: Callable[[], object]) -> None:
        """Schedule ``action`` for the time when ``now()`` reaches ``seconds``."""
        self._script.append((seconds, action))

    def _mutate(self, *mutation: object) -> None:
        self.before(mutation)
        self.mutations.append(mutation)

    def _done(self) -> None:
        self._elect()
        self.after(self.mutations[-1])

    # -- observe ------------------------------------------------------------------------------------------------

    def now(self) -> float:
        return self.cluster.at - self.start

    def view(self) -> ClusterView:
        self.looks += 1
        return self.cluster.view()

    def status(self, database: Database, node: str) -> Report:
        return self.cluster.report(database, node) or Report(node, database, None, "no pod")

    def status_text(self, database: Database, node: str) -> Reply:
        report = self.status(database, node)
        return (
            Reply(0, f"{report.status.nickname}\nName: {database.schema}\n")
            if report.status
            else Reply(2, report.error)
        )

    def configuration(self, database: Database, node: str) -> Mapping[str, str]:
        return {server.sid: server.address for server in self.cluster.raft[database].servers}

    def files(self, node: str) -> NodeFiles:
        names = self.disks[node]
        reachable = self.cluster.node(node).ready and names is not None
        return NodeFiles(node, tuple(sorted(names or ())) if reachable else None)

    def rollout_status(self, kind: str, workload: str) -> RolloutStatus:
        target = self.cluster.workloads[workload]
        pods = [p for p in self.cluster.pods if p.app == target.app and not p.terminating]
        fresh = [p for p in pods if _has_env(p, target.env) and p.ready]
        done = not target.paused and len(fresh) == len(pods) >= (target.replicas if kind == "Deployment" else 0)
        return RolloutStatus(done, f"{target.ref} {'successfully rolled out' if done else 'is rolling'}")

    # -- act ----------------------------------------------------------------------------------------------------

    def kick(self, database: Database, via: str, server: str) -> Reply:
        self._mutate("kick", database, via, server)
        reply = self._kick(database, via, server)
        self._done()
        return reply

    def _kick(self, database: Database, via: str, server: str) -> Reply:
        raft = self.cluster.raft[database]
        via_status = self.status(database, via).status
        if via_status is None:
            return Reply(2, "unknown cluster")
        matches = [s for s in raft.servers if s.sid.startswith(server) or s.address == server]
        if len(matches) != 1:
            return Reply(2, "unknown server")
        if raft.leader is None:
            return Reply(2, "failed to send removal request")
        raft.servers.remove(matches[0])
        leads = raft.leader == via
        raft.elect()
        return Reply(0, "started removal" if leads else "sent removal request to leader")

    def move_leadership(self, database: Database, via: str) -> Reply:
        self._mutate("move_leadership", database, via)
        raft = self.cluster.raft[database]
        others = [s.node for s in raft.live() if s.node != via]
        if raft.leader == via and others:
            raft.leader, raft.term = others[0], raft.term + 1
        self._done()
        return Reply(0, "")

    def compact_log(self, database: Database, via: str) -> Reply:
        self._mutate("compact_log", database, via)
        raft = self.cluster.raft[database]
        raft.log_start = raft.log_end
        self._done()
        return Reply(0, "")

    def backup(self, database: Database, via: str) -> Reply:
        self._mutate("backup", database, via)
        self._done()
        return Reply(0, f"/tmp/ovn{database}_db.backup")

    def label_node(self, node: str, key: str, value: str | None) -> None:
        self._mutate("label_node", node, key, value)
        self.cluster.label(node, value)
        self._done()

    def annotate_pod(self, pod: str, key: str, value: str | None) -> None:
        self._mutate("annotate_pod", pod, key, value)
        self.cluster.put_pod(pod, annotations={} if value is None else {key: value})
        self._done()

    def scale(self, workload: str, replicas: int) -> None:
        self._mutate("scale", workload, replicas)
        self.cluster.put_workload(workload, replicas=replicas)
        self._done()

    def set_env(self, kind: str, workload: str, name: str, value: str) -> None:
        self._mutate("set_env", kind, workload, name, value)
        self.cluster.set_env(workload, name, value)
        self._done()

    def set_env_in_all_containers(self, kind: str, workload: str, name: str, value: str) -> None:
        self.set_env(kind, workload, name, value)

    def patch_rollout(self, workload: str, *, min_ready_seconds: int | None = None) -> None:
        self._mutate("patch_rollout", workload, min_ready_seconds)
        self.cluster.put_workload(workload, min_ready_seconds=min_ready_seconds)
        self._done()

    def pause(self, workload: str) -> None:
        self._mutate("pause", workload)
        self.cluster.put_workload(workload, paused=True)
        self._done()

    def resume(self, workload: str) -> None:
        self._mutate("resume", workload)
        self.cluster.put_workload(workload, paused=False)
        self._done()

    def delete_pod(self, pod: str) -> None:
        self._mutate("delete_pod", pod)
        self._terminate(next(p for p in self.cluster.pods if p.name == pod))
        self._done()

    def delete_pods(self, app: str) -> tuple[str, ...]:
        self._mutate("delete_pods", app)
        names = tuple(pod.name for pod in self.cluster.pods if pod.app == app)
        for pod in [pod for pod in self.cluster.pods if pod.app == app]:
            self._terminate(pod)
        self._done()
        return names

    def remove_directory(self, node: str, names: tuple[str, ...] = ()) -> Reply:
        self._mutate("remove_directory", node)
        if not self.cluster.node(node).ready:
            return Reply(1, "no route to host")
        self.disks[node] = []
        self._done()
        return Reply(0, "")

    # -- time ---------------------------------------------------------------------------------------------------

    def wait[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        deadline = self.now() + timeout
        while True:
            result = condition()
            if result:
                return result
            if self.now() >= deadline:
                raise WaitTimeout(reason, timeout)
            self.tick()

    def sleep(self, seconds: float) -> None:
        end = self.now() + seconds
        while self.now() < end:
            self.tick()

    def close(self) -> None:
        return None

    def tick(self) -> None:
        """Advance the time by one second, and run the actions that are due."""
        self.cluster.at += 1.0
        due = [action for at, action in self._script if at <= self.now()]
        self._script = [(at, action) for at, action in self._script if at > self.now()]
        for action in due:
            action()
        self._elect()

    def _elect(self) -> None:
        for raft in () if self.still else self.cluster.raft.values():
            raft.elect()

    def _terminate(self, pod: Pod) -> None:
        if pod.terminating:
            return
        if pod.node is None:
            self.cluster.pods.remove(pod)
            return
        self.cluster.put_pod(pod.name, terminating=True, ready=False, ready_since=None)
        for raft in self.cluster.raft.values() if pod.app == "ovn-central" else ():
            for server in raft.servers:
                if server.node == pod.node:
                    server.running = False
            raft.elect()


def _has_env(pod: Pod, env: Mapping[str, str]) -> bool:
    return all(pod.env.get(name) == value for name, value in env.items())


class MemoryJournal:
    """Keeps events in a list, for tests."""

    def __init__(self) -> None:
        self.events: list[dict[str, Any]] = []

    def record(self, event: str, **values: Any) -> None:
        self.events.append({"event": event, **values})
