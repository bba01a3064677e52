"""A simulated operator who runs the printed commands of a plan one at a time.

After each command, the operator waits for the condition in its comment, so this module depends on the wording of those
comments. After each step, the operator waits for the step to complete. A timeout stops the run. :class:`Watch` records
any loss of quorum.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health, rollout_order
from harness.cluster.addresses import host_of
from harness.cluster.health import majority
from harness.export.commands import CommandLine, step_commands
from harness.procedures.plan import Plan
from harness.procedures.steps import AwaitInOrder, CompactLog, Remove, RollNextPod, Step
from harness.procedures.steps.leadership import find_leader_hosts
from tests.support.truth.console import Endless, Unknown, run_command, run_on_node
from tests.support.truth.lab import Lab

POLL_INTERVAL = 4.0
"""Simulated seconds between polls."""
CONDITION_TIMEOUT = 300.0
"""Simulated seconds that the operator waits for the condition in a command's comment."""


@dataclass
class Watch:
    """Records in ``lost`` when a database first has no majority of running members.

    Databases that had no quorum at the start are ignored. Servers on the ``dying`` hosts count as running, because they
    are about to fail for a reason that the input does not show.
    """

    lab: Lab
    dying: Sequence[str] = ()
    lost: dict[Database, str] = field(default_factory=dict)
    before: frozenset[Database] = frozenset()

    def __post_init__(self) -> None:
        self.before = frozenset(
            database for database in DATABASES if describe_quorum_loss(self.lab, database, self.dying)
        )
        self.lab.watches.append(self.check)

    def check(self) -> None:
        for database in DATABASES:
            if (
                database not in self.lost
                and database not in self.before
                and (loss := describe_quorum_loss(self.lab, database, self.dying))
            ):
                self.lost[database] = f"{database} at {self.lab.now():.0f} s: {loss}"


def describe_quorum_loss(lab: Lab, database: Database, dying: Sequence[str] = ()) -> str:
    """Describe the loss of quorum according to the most recent configuration, or return "" if there is quorum."""
    statuses = [(status, server.paused) for _, server in lab.machines.servers(database) if (status := server.status())]
    if not statuses:
        return "no server runs"
    best, _ = max(
        statuses, key=lambda server: (server[0].status == "cluster member", server[0].term, server[0].log_end)
    )
    entries, up = best.servers, {status.sid[:4] for status, paused in statuses if not paused}
    alive = sum(entry[1] in up or host_of(entry[2]) in dying for entry in entries)
    return f"{alive} of {len(entries)} members run" if entries and alive < majority(len(entries)) else ""


def watch_idle_rollout(lab: Lab) -> list[float]:
    """Return a list that collects the times at which a rollout waits out minReadySeconds without being paused.

    Such a rollout would delete its next pod even if another member failed meanwhile. A few seconds are allowed for the
    pause to take effect.
    """
    times: list[float] = []

    def check() -> None:
        view = lab.view()
        central, pods = view.workload(CENTRAL), [pod for pod in view.pods_of(CENTRAL) if pod.active]
        young = [pod for pod in pods if pod.ready and 5 < view.at - pod.ready_since < rollout_order.BRAKE - 5]
        if (
            young
            and not central.paused
            and rollout_order.outdated_pods(view, central)
            and all(pod.ready for pod in pods)
        ):
            times.append(lab.now())

    lab.watches.append(check)
    return times


@dataclass
class PlanResult:
    """The result of running a plan.

    Attributes:
        broken: The damage that the plan caused.
        stopped: Where and why the operator stopped, or "" if the plan completed.
        only_looked: Whether only read-only steps were run.
    """

    broken: tuple[str, ...]
    stopped: str = ""
    only_looked: bool = False


class Stopped(Exception):
    """The operator stopped because a command failed or a condition was not met."""


def run_plan_commands(
    lab: Lab,
    plan: Plan,
    view: ClusterView,
    *,
    blindly: bool = False,
    loses_writes: bool = False,
    dying: Sequence[str] = (),
) -> PlanResult:
    """Run the commands of ``plan``, which was built from ``view``, on ``lab``.

    With ``blindly``, the operator does not wait for any condition between commands. ``loses_writes`` means that the
    cluster loses writes even without the plan. ``dying`` lists the hosts whose servers are about to fail anyway.
    An unsupported command raises :class:`Unknown`.
    """
    old_address = plan.old.address if plan.old is not None else ""
    operator = PlanOperator(lab, plan, view, blindly=blindly)
    broken, stopped = measure_damage(
        lab, operator.work, old_address=old_address, loses_writes=loses_writes, dying=dying
    )
    return PlanResult(() if operator.only_looked else broken, stopped, operator.only_looked)


def measure_damage(
    lab: Lab, work: Callable[[], None], *, old_address: str = "", loses_writes: bool = False, dying: Sequence[str] = ()
) -> tuple[tuple[str, ...], str]:
    """Run ``work`` while a client writes. Return the damage that it caused and the reason why it stopped, if any.

    Damage is the loss of quorum, of acknowledged rows, or of a healthy member other than ``old_address``.
    """
    watch = Watch(lab, dying)
    healthy = {database: health.live_hosts(lab.view(), database) for database in DATABASES}
    client = lab.client()
    client.start(skips_idle_writes=True)
    stopped = ""
    try:
        work()
    except Stopped as error:
        stopped = str(error)
    lab.sleep(60.0)
    history = client.stop()
    lab.sleep(10.0)
    broken = list(watch.lost.values())
    lab.watches.clear()
    now = lab.view()
    for database in DATABASES:
        stay = sorted(healthy[database].difference([old_address, *dying]))
        lost_hosts = [host for host in stay if not _becomes_live(lab, now, database, host)]
        broken += [f"{database}: {host} is no longer a healthy member" for host in lost_hosts]
        acknowledged = history.acknowledged(database)
        pair = now.leader(database)
        rows = lab.rows(database, pair[0]) if pair is not None else None
        if rows is not None and not loses_writes and (missing := [row for row in acknowledged if row not in rows]):
            broken.append(f"{database}: {len(missing)} acknowledged rows are lost")
    return tuple(broken), stopped


def _becomes_live(lab: Lab, view: ClusterView, database: Database, host: str) -> bool:
    """Return whether ``host`` is a live member within five minutes, which allows a restarted pod to come up."""
    for _ in range(30):
        if host in health.live_hosts(lab.view(), database):
            return True
        lab.sleep(10.0)
    return False


class PlanOperator:
    """Runs the commands of one plan as an operator would."""

    def __init__(self, lab: Lab, plan: Plan, view: ClusterView, *, blindly: bool = False) -> None:
        self._lab = lab
        self._blindly = blindly
        self._plan = plan
        self._lines = step_commands(plan.steps, view)
        self.only_looked = True

    def work(self) -> None:
        total = len(self._plan.steps)
        for number, (step, lines) in enumerate(zip(self._plan.steps, self._lines, strict=True), 1):
            self.only_looked &= step.read_only
            for line in lines:
                self._run_line(step, line)
            where = f"step {number} of {total} ({step.title})"
            # The next step checks the nodes that cannot reach each other.
            printed = replace(step, apart=()) if isinstance(step, RollNextPod) else step
            self._poll(partial(self._pending, printed), step.deadline, where)

    def _pending(self, step: Step) -> str | None:
        waiting = step.pending(self._lab.view())
        return None if waiting is None else str(waiting)

    def _run_check(self, step: Step, line: CommandLine) -> None:
        """Run the command of a safety rule. Stop if it prints STOP, or if it exceeds the step's time limit."""
        try:
            result = run_command(self._lab, line.command, timeout=step.deadline)
        except Endless:
            raise Stopped(f"timed out: {line.purpose}") from None
        if stop := re.search(r"^STOP: .*", result.out, re.MULTILINE):
            raise Stopped(stop[0])

    def _run_line(self, step: Step, line: CommandLine) -> None:
        if line.rule:
            self._run_check(step, line)
            return
        if line.manual_reason.startswith("on "):
            node = line.manual_reason.removeprefix("on ").partition(",")[0].partition(" ")[0]
            if "only if" in line.manual_reason:
                raise Unknown(line.manual_reason)
            run_on_node(self._lab, node, line.command)
            return
        if line.manual_reason.startswith("only if") and step.pending(self._lab.view()) is None:
            return
        if "<NAME>" in line.command:
            self._restart_pods_in_turn(line.command)
            return
        if "<ID>" in line.command:
            self._kick(step, line.command)
            return
        command = line.command
        if re.search(r"<[A-Z][^<>]*>", command):
            raise Unknown(f"{line.manual_reason}: {line.command}")
        self._lab.sleep(1.0)  # Entering a command takes time.
        try:
            result = run_command(self._lab, command)
        except Endless as error:
            raise Stopped(str(error)) from None
        if re.search(r"can't (pause|resume) \S+: it is", result.out):
            return  # The rollout is already in the requested state.
        if re.match(r"kubectl delete pod .*ovs-ovn", command) and "NotFound" in result.out:
            return  # The pod has already been replaced.
        if result.code and not re.match(r"(for p in .*; )?kubectl (get|ko|exec|wait)", command):
            raise Stopped(f"{command}: {result.out.strip()}")
        if printed := re.fullmatch(r"then run the printed command on (\S+)", line.until):
            run_on_node(self._lab, printed[1], result.out)
        elif line.until and isinstance(step, CompactLog):
            self._poll(partial(self._pending, step), CONDITION_TIMEOUT, line.until)
        elif not self._check_output(line.until, result.out) and line.until and not isinstance(step, AwaitInOrder):
            self._wait_for_condition(line.until)

    def _check_output(self, until: str, out: str) -> bool:
        """Return whether ``until`` describes the command's own output. Raise :class:`Stopped` if that differs."""
        if listed := re.fullmatch(r"every non-empty OVN_DB_IPS is (\S+)", until):
            values = {value for name, _, value in (row.partition(": ") for row in out.splitlines()) if value}
            if values != {listed[1]}:
                raise Stopped(f"OVN_DB_IPS is {' and '.join(sorted(values))}")
        elif labelled := re.fullmatch(r"the list contains exactly (.*)", until):
            labeled_nodes = {node.name for node in self._lab.view().labelled()}
            if labeled_nodes != set(labelled[1].split(", ")):
                raise Stopped(f"{', '.join(sorted(labeled_nodes))} have the label")
        elif counted := re.fullmatch(r"every line ends with (?P<suffix>.+) \(expected lines: (?P<count>\d+)\)", until):
            lines = out.splitlines()
            if len(lines) != int(counted["count"]) or not all(value.endswith(counted["suffix"]) for value in lines):
                raise Stopped(f"expected {counted['count']} lines with {counted['suffix']}: {'; '.join(lines)}")
        return bool(listed or labelled or counted)

    def _kick(self, step: Step, command: str) -> None:
        """Run the kick for each server ID that the leader lists at the step's address."""
        assert isinstance(step, Remove)
        pair = self._lab.view().leader(step.database)
        for entry in pair[1].entry_at(step.address) if pair is not None else ():
            run_command(self._lab, command.replace("<ID>", entry.sid4))

    def _wait_for_condition(self, condition: str) -> None:
        """Wait for the condition in a command's comment. Raise :class:`Unknown` if it is not recognized."""
        if condition.startswith("if this fails"):
            return  # The command succeeded.
        if leads := re.match(r"the leader of (nb|sb) is (.*?);", condition):
            at = lambda: find_leader_hosts(self._lab.view()).get(Database(leads[1])) in leads[2].split()  # noqa: E731
            self._poll(lambda: None if at() else "another server is the leader", CONDITION_TIMEOUT, condition)
        elif re.search(r"nor any other lists|no longer listed|has no ovn-central pod|no pod remains", condition):
            self._lab.sleep(POLL_INTERVAL)
        elif re.search(r"caught-up voter|Ready", condition):
            address = re.search(r"(?:server at |^)([0-9.]+) ", condition)
            self._poll(lambda: self._find_problem(address[1] if address else ""), CONDITION_TIMEOUT, condition)
        else:
            raise Unknown(f"wait until: {condition}")

    def _find_problem(self, address: str) -> str | None:
        """Return a reason to keep waiting for the voter at ``address``, or for the whole cluster if that is empty."""
        view = self._lab.view()
        if address:
            voter = all(health.is_voter(view, database, address) for database in DATABASES)
            return None if voter else f"{address} is not a caught-up voter"
        pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node and not pod.ready]
        if pods:
            return f"{pods[0].name} is not Ready"
        return next(map(str, health.all_problems(view)), None)

    def _restart_pods_in_turn(self, command: str) -> None:
        view = self._lab.view()
        workload = next((candidate for candidate in view.workloads if candidate.name == "ovs-ovn"), None)
        for pod in view.pods_of("ovs"):
            if workload is not None and rollout_order.is_updated(pod, workload):
                continue
            node = view.node(pod.node or "")
            if node is None or not node.ready:
                continue
            run_command(self._lab, command.replace("<NAME>", pod.name))
            self._lab.sleep(20.0)

    def _poll(self, pending: object, timeout: float, where: str) -> None:
        """Poll until ``pending()`` returns None. Raise :class:`Stopped` on timeout."""
        if self._blindly:
            return
        started = self._lab.now()
        while (awaited := pending()) is not None:  # type: ignore[operator]
            if self._lab.now() - started > timeout:
                raise Stopped(f"{where}: {awaited}")
            self._lab.sleep(POLL_INTERVAL)
