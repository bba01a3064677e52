"""Simulate a concurrent operator, whose procedure runs in a thread that alternates with the main run.

Only one thread is active at a time. Whenever the first operator polls the cluster during a wait, the second runs until
its own next wait. This keeps the run deterministic, and interleaves the commands like those of two people who wait for
the same pods.
"""

import threading
from collections.abc import Callable
from dataclasses import dataclass

from harness.cluster import CENTRAL, DATABASES, ClusterView, Workload, health
from harness.cluster.addresses import host_of
from harness.errors import NothingToDo, OvnswapError, WaitTimeout
from harness.executor import LabExecutor
from harness.procedures.plan import Plan
from harness.runner import Pace, Progress, Runner
from harness.runner.executor_wrapper import ExecutorWrapper

MAX_RETRIES = 3
"""The maximum number of times that the second operator reruns a stopped command."""
RETRY_DELAY = 150.0
"""The simulated seconds before the first retry. The delay grows with each retry to prevent a livelock."""


class _Left(BaseException):
    """Raised to end the second operator's thread. It is a BaseException so that steps do not catch it."""


class SecondOperator(ExecutorWrapper):
    """An operator that creates a plan and runs it in its own thread.

    ``make`` builds the plan, and ``tell`` receives the progress messages. ``changed`` records whether the operator
    modified the cluster, and ``done`` whether it finished.
    """

    def __init__(self, lab: LabExecutor, make: Callable[[], Plan], tell: Callable[[str], None]) -> None:
        super().__init__(lab)
        self._build_plan = make
        self._log = tell
        self._own_turn, self._main_turn = threading.Semaphore(0), threading.Semaphore(0)
        self._should_stop = False
        self._sleeps_until = 0.0
        self._failure: BaseException | None = None
        self.has_ended = False
        self.done = False
        self.changed = False
        self._thread = threading.Thread(target=self._work, name="second operator", daemon=True)
        self._thread.start()

    def take_turn(self) -> None:
        """Run the operator until it waits or finishes. Unexpected errors propagate, but procedure failures do not."""
        if self.has_ended or self.inner.now() < self._sleeps_until:
            return
        self._own_turn.release()
        self._main_turn.acquire()
        if self._failure is not None:
            raise self._failure

    def stop(self) -> None:
        """Stop the operator permanently. This method is idempotent."""
        self._should_stop = True
        self._own_turn.release()
        self._thread.join()

    def _work(self) -> None:
        self._own_turn.acquire()
        try:
            for attempt in range(1 + MAX_RETRIES if not self._should_stop else 0):
                if attempt:
                    self.sleep(RETRY_DELAY * attempt)
                    self._log("runs the same command again")
                if self._run_command(is_retry=attempt > 0):
                    return
        except _Left:
            pass
        except BaseException as error:
            self._failure = error
        finally:
            self.has_ended = True
            self._main_turn.release()

    def _run_command(self, *, is_retry: bool) -> bool:
        """Create the plan and run it once. Return True if it is complete, or False if it was refused or stopped."""
        try:
            plan = self._build_plan()
            Runner(self, plan, watch=self._watch, pace=Pace()).run()
        except NothingToDo as error:
            self._log(f"has nothing left to do: {error}" if is_retry else f"stops: {error}")
            self.done = is_retry
            return is_retry
        except OvnswapError as error:
            self._log(f"stops: {error}")
            return False
        self._log("finishes")
        self.done = True
        return True

    def _watch(self, progress: Progress) -> None:
        if progress.kind == "started" and not progress.step.read_only:
            self._log(progress.step.title)
        elif progress.kind == "done" and not progress.step.read_only:
            self.changed = True

    # -- Executor methods called by this operator's runner --

    def wait[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        deadline = self.inner.now() + timeout
        while True:
            result = condition()
            if result:
                return result
            if self.inner.now() >= deadline:
                raise WaitTimeout(reason, timeout)
            self._pause()

    def sleep(self, seconds: float) -> None:
        self._sleeps_until = self.inner.now() + seconds
        if seconds > 0:
            self._pause()

    def _pause(self) -> None:
        self._main_turn.release()
        self._own_turn.acquire()
        if self._should_stop:
            raise _Left


NODE_IPS, OVN_DB_IPS = "NODE_IPS", "OVN_DB_IPS"


@dataclass(frozen=True, slots=True)
class OutdatedAutomation:
    """Automation that acts on outdated information: the cluster's state from before the plan started."""

    view: ClusterView

    # -- Configuration --

    def revert_node_ips(self, lab: LabExecutor) -> bool:
        """Restore ovn-central's NODE_IPS to its value from before the plan started. Return whether it changed."""
        old, new = self.view.workload(CENTRAL), lab.view().workload(CENTRAL)
        return old is not None and new is not None and _revert_env(lab, old, new, NODE_IPS)

    def revert_chart(self, lab: LabExecutor) -> bool:
        """Simulate ``helm upgrade``: revert ovn-central's NODE_IPS and replicas, and every workload's OVN_DB_IPS."""
        changed = self.revert_node_ips(lab)
        for old in self.view.workloads:
            new = lab.view().workload(old.name)
            if new is None:
                continue
            changed |= _revert_env(lab, old, new, OVN_DB_IPS)
            if old.name == CENTRAL and old.replicas is not None and new.replicas != old.replicas:
                lab.scale(old.name, old.replicas)
                changed = True
        return changed

    def reinstall(self, lab: LabExecutor) -> bool:
        """Simulate Kube-OVN's install script: restore the node labels, then revert the same values as the chart."""
        changed = False
        key = self.view.label[0]
        for node in self.view.nodes:
            now = lab.view().node(node.name)
            if now is not None and now.labels.get(key) != node.labels.get(key) and key in node.labels:
                lab.label_node(node.name, key, node.labels[key])
                changed = True
        return self.revert_chart(lab) or changed

    # -- Membership --

    def kick_unlisted_servers(self, lab: LabExecutor, on_kick: Callable[[], None] = lambda: None) -> bool:
        """Kick every server whose address was not in NODE_IPS before the procedure (ovn-kubernetes #1747).

        ``on_kick`` is called after each accepted kick. Return whether there was one.
        """
        view, changed = lab.view(), False
        for database in DATABASES:
            leader = view.leader(database)
            if leader is None:
                continue
            node, status = leader
            unlisted = [server for server in status.servers if host_of(server.address) not in self.view.node_ips]
            for server in unlisted:
                if lab.kick(database, node, server.address).ok:
                    changed = True
                    on_kick()
        return changed


def change_template(lab: LabExecutor) -> bool:
    """Add an environment variable to ovn-central. Return whether this starts an uncontrolled rollout."""
    lab.set_env("Deployment", CENTRAL, "OVN_LEADER_PROBE_INTERVAL", "6")
    return not _is_paused(lab)


def set_rollout_paused(lab: LabExecutor, *, paused: bool) -> bool:
    """Pause or resume the rollout of ovn-central. Return whether its state changed."""
    if _is_paused(lab) is paused:
        return False
    (lab.pause if paused else lab.resume)(CENTRAL)
    return True


def _is_paused(lab: LabExecutor) -> bool:
    central = lab.view().workload(CENTRAL)
    return central is not None and not central.is_resumed


def _revert_env(lab: LabExecutor, old: Workload, new: Workload, variable: str) -> bool:
    value = old.env.get(variable)
    if value is None or new.env.get(variable) == value:
        return False
    lab.set_env(old.kind, old.name, variable, value)
    return True


def pick_uninvolved_member(view: ClusterView, involved_nodes: tuple[str, ...]) -> str:
    """Return the last member node that is not one of the nodes ``involved_nodes``, or "" if there is none."""
    hosts = health.member_hosts(view, DATABASES[0])
    candidates = [node.name for node in view.labelled() if node.address in hosts and node.name not in involved_nodes]
    return candidates[-1] if candidates else ""
