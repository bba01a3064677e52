"""The cases of the interruption matrix, and the run of one case.

A case interrupts a change at one point, and then follows up on it. An independent client writes all the time.
"""

import signal
import zlib
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from enum import StrEnum
from itertools import product
from pathlib import Path

import pytest
from click.testing import Result

from ci.pinned import V1_15_39, V1_16_24, V1_17_6
from harness.cluster import CENTRAL, DATABASES, Versions, health
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode, NothingToDo
from harness.executors.sim.executor import SimulatedExecutor
from harness.invariants.liveness import MAX_STALL_SECONDS
from harness.rehearsal.faults.initial import inject_initial_faults
from tests.support.cli import error_message, error_of
from tests.support.operations.interruptions import InterruptedCommand, Point
from tests.support.operations.operators import Killed, Operators
from tests.support.operations.pod_ports import SimulatedPodPorts
from tests.support.operations.synchronous_probe import use_synchronous_probe
from tests.support.restores.clusters import Cluster
from tests.support.restores.workload import Workload
from tests.support.views import names_of

VERSIONS = Versions((1, 34), "v1.16.2", "3.5")
MEMBERSHIP_VERSIONS = (V1_17_6, V1_16_24, V1_15_39, VERSIONS)
"""The releases among which the cases of the membership changes are divided. Their plans have the same steps."""
RESTART_SECONDS = 5.0
"""The time until the next command after a kill. ``apply`` rightly refuses while a kick or an election is under way."""
PAUSE_SECONDS = 600.0
IDLE_SECONDS = 3600.0
MEMBERSHIP_VERBS = ("add", "remove", "replace")
RESTORES = ("restore", "restore_offline")

SIZES = {
    ("add", 3): (25, 4),
    ("add", 5): (27, 6),
    ("remove", 3): (25, 4),
    ("remove", 5): (26, 5),
    ("replace", 3): (36, 7),
    ("replace", 5): (40, 11),
    ("repair", 3): (5, 0),
    ("repair", 5): (5, 0),
    ("readdress", 3): (23, 4),
    ("readdress", 5): (30, 5),
    ("recover", 3): (20, 0),
    ("recover", 5): (29, 0),
    ("restore", 3): (7, 0),
    ("restore", 5): (7, 0),
    ("restore_offline", 3): (19, 0),
    ("restore_offline", 5): (23, 0),
}
"""For each verb and member count, the number of steps and the number of times that the run resumes the rollout.

Building the plans would slow down the collection of every test run, so a test checks this table instead.
"""


class Interruption(StrEnum):
    CTRL_C = "ctrl_c"
    KILL = "kill"
    PAUSE = "pause"
    """The process is suspended for ten minutes. A follow-up command runs elsewhere, before the process wakes up."""


class FollowUp(StrEnum):
    RESUME = "resume"
    SAME_COMMAND = "same"
    ROLLBACK = "rollback"
    NOTHING = "nothing"
    """The cluster is left alone for an hour. The run is resumed after that."""


@dataclass(frozen=True)
class Case:
    verb: str
    members: int
    interruption: Interruption
    point: Point
    number: int
    follow_up: FollowUp

    def __str__(self) -> str:
        return f"{self.verb}-{self.members}-{self.interruption}-{self.point}-{self.number}-{self.follow_up}"

    @property
    def versions(self) -> Versions:
        if self.verb not in MEMBERSHIP_VERBS:
            return VERSIONS
        return MEMBERSHIP_VERSIONS[zlib.crc32(str(self).encode()) % len(MEMBERSHIP_VERSIONS)]

    @classmethod
    def parse(cls, name: str) -> Case:
        verb, members, interruption, point, number, follow_up = name.split("-")
        return cls(verb, int(members), Interruption(interruption), Point(point), int(number), FollowUp(follow_up))


def list_cases() -> Iterator[Case]:
    for (verb, members), (steps, rollouts) in SIZES.items():
        kinds = [(Interruption.KILL, Point.START), *product(Interruption, (Point.CHANGE, Point.ROLLOUT))]
        for interruption, point in kinds:
            count = rollouts if point is Point.ROLLOUT else steps
            for number, follow_up in product(range(1, count + 1), FollowUp):
                yield Case(verb, members, interruption, point, number, follow_up)


@dataclass(frozen=True)
class Change:
    """A command, the faults that it is meant to fix, and the members before and after it."""

    arguments: tuple[str, ...]
    before: tuple[str, ...]
    after: tuple[str, ...]
    faults: tuple[tuple[str, str], ...] = ()


def describe_change(verb: str, members: int) -> Change:
    *names, spare = names_of(members + 1)
    before, old = tuple(names), names[1]
    others = tuple(name for name in before if name != old)
    match verb:
        case "add":
            return Change((verb, spare), before, (*before, spare))
        case "remove":
            return Change((verb, old), before, others)
        case "replace":
            return Change((verb, old, "--with", spare), before, (*others, spare))
        case "repair":
            return Change((verb, old), before, before, faults=(("wipe", old),))
        case "readdress":
            return Change((verb, old), before, before, faults=(("new-address", old),))
        case "recover":
            survivors, lost = before[: members // 2], before[members // 2 :]
            gone = tuple(word for name in lost for word in ("--gone", name))
            return Change((verb, *gone), before, survivors, faults=tuple(("node-loss", name) for name in lost))
        case "restore":
            return Change((verb,), before, before)
        case "restore_offline":
            return Change(("restore", "--offline"), before, before)
    raise ValueError(verb)


@contextmanager
def open_cluster(change: Change, folder: Path, versions: Versions = VERSIONS) -> Iterator[Operators]:
    spec = ClusterSpec(len(change.before), spares=1, versions=versions, begin=change.faults)
    with closing(SimulatedExecutor(spec)) as lab, pytest.MonkeyPatch.context() as patch:
        inject_initial_faults(lab, spec)
        operators = Operators(lab, folder, patch)
        use_synchronous_probe(operators, patch)
        yield operators


def prepare_command(change: Change, operators: Operators, folder: Path) -> tuple[tuple[str, ...], Workload | None]:
    """Return the command line. For a restore, also return a workload whose pods have changed since the backup."""
    arguments = ("apply", *change.arguments, "--yes")
    if change.arguments[0] != "restore":
        return arguments, None
    cluster = Cluster(operators.lab, SimulatedPodPorts(operators), folder, operators.type)
    workload = Workload(cluster)
    workload.start()
    backup = cluster.back_up()
    workload.diverge()
    return (*arguments, str(backup)), workload


def measure_size(verb: str, members: int, folder: Path) -> tuple[int, int]:
    """Run the change without an interruption, and return its entry for :data:`SIZES`."""
    change = describe_change(verb, members)
    with open_cluster(change, folder) as operators:
        arguments, _ = prepare_command(change, operators, folder)
        command = InterruptedCommand(operators, Point.START, 1)
        result = command.run(arguments, interrupt=lambda: None)
    assert result.exit_code == ExitCode.OK, result.output
    return command.steps, command.rollouts


def run_case(case: Case, folder: Path) -> list[str]:
    """Run the case, and return a signature for each problem. Lost rows fail the test, because they are never exempt."""
    change = describe_change(case.verb, case.members)
    with open_cluster(change, folder, case.versions) as operators:
        return _Trial(case, change, operators, folder).run()


class _Trial:
    def __init__(self, case: Case, change: Change, operators: Operators, folder: Path) -> None:
        self._case = case
        self._change = change
        self._operators = operators
        self._lab = operators.lab
        self._apply, self._workload = prepare_command(change, operators, folder)
        self._command = InterruptedCommand(operators, case.point, case.number)
        self._expected = change.after
        self._problems: list[str] = []
        self._read_quorum = self._lab.watch_quorum()
        self._client = self._lab.client()
        self._earlier_rows = {database: self._lab.rows(database, change.before[0]) for database in DATABASES}

    def run(self) -> list[str]:
        case = self._case
        self._client.start(skips_idle_writes=True)
        handlers = {Interruption.CTRL_C: self._ctrl_c, Interruption.KILL: self._kill, Interruption.PAUSE: self._pause}
        result = self._command.run(self._apply, handlers[case.interruption])
        assert self._command.step_title, f"the run did not reach the point:\n{result.output}"
        if case.interruption is not Interruption.KILL:
            self._continue_after_exit(result)
        return [f"{case} ({self._command.step_title}): {problem}" for problem in self._problems]

    def _ctrl_c(self) -> None:
        signal.raise_signal(signal.SIGINT)

    def _kill(self) -> None:
        with self._command.suspended():
            self._command.mark_dead()
            self._lab.sleep(RESTART_SECONDS)
            self._follow_up(has_finished=False)
            self._check_cluster()
        raise Killed

    def _pause(self) -> None:
        with self._command.suspended():
            self._lab.sleep(PAUSE_SECONDS)
            if self._case.follow_up is not FollowUp.NOTHING:
                self._follow_up(has_finished=False)

    def _continue_after_exit(self, result: Result) -> None:
        print(result.output)
        if result.exit_code != ExitCode.OK:
            error_of(result)  # Any error of ovnswap may end the run, but a crash may not.
        is_ctrl_c = self._case.interruption is Interruption.CTRL_C
        if is_ctrl_c and result.exit_code not in (ExitCode.OK, ExitCode.STOPPED_SAFE):
            self._problems.append(f"Ctrl-C ends the run with code {result.exit_code}: {error_message(result)}")
        if is_ctrl_c or self._case.follow_up is FollowUp.NOTHING:
            self._follow_up(has_finished=result.exit_code == ExitCode.OK)
        self._check_cluster()

    def _follow_up(self, *, has_finished: bool) -> None:
        match self._case.follow_up:
            case FollowUp.RESUME:
                self._resume(has_finished=has_finished)
            case FollowUp.SAME_COMMAND:
                self._run_command(*self._apply)
            case FollowUp.ROLLBACK:
                self._roll_back(has_finished=has_finished)
            case FollowUp.NOTHING:
                self._lab.sleep(IDLE_SECONDS)
                self._resume(has_finished=has_finished)

    def _resume(self, *, has_finished: bool) -> None:
        was_open = self._run_command("resume", "--yes")
        if not was_open and not has_finished:
            # A run that changed nothing is closed. Any other run must be resumable.
            if self._case.verb in MEMBERSHIP_VERBS:
                self._problems += [f"no run is open, but {text}" for text in self._compare_with(self._change.before)]
            self._run_command(*self._apply)

    def _roll_back(self, *, has_finished: bool) -> None:
        if self._case.verb in MEMBERSHIP_VERBS:
            self._run_command("abort", "--rollback", "--yes")
            if not has_finished:
                self._expected = self._change.before
            return
        # The other verbs have no rollback. The attempt must be rejected, and must leave the run resumable.
        result = self._operators.type("abort", "--rollback", "--yes")
        if self._case.verb in RESTORES and result.exit_code == ExitCode.OK:
            # A restore that has changed nothing is closed instead, so the backup's rows must not be in place yet.
            assert self._workload is not None
            assert not self._workload.is_restored(), result.output
            error_of(self._operators.type("resume", "--yes"), NothingToDo)
        else:
            error_of(result, BadInput)
        self._resume(has_finished=has_finished)

    def _run_command(self, *arguments: str) -> bool:
        """Run a command, and record a problem if it fails. Return False if it is rejected as having nothing to do."""
        result = self._operators.type(*arguments)
        print(f"$ ovnswap {' '.join(arguments)}\n{result.output}")
        if result.exit_code == ExitCode.OK:
            return True
        if isinstance(error_of(result), NothingToDo):
            return False
        self._problems.append(f"{arguments[0]} exits with code {result.exit_code}: {error_message(result)}")
        return True

    def _compare_with(self, names: tuple[str, ...]) -> Iterator[str]:
        """Yield each difference from a healthy and consistent cluster whose members are the nodes ``names``."""
        view = self._lab.view()
        expected = sorted(node.address for node in view.nodes if node.name in names)
        found = {f"the members of {database}": health.member_hosts(view, database) for database in DATABASES}
        found["the addresses in NODE_IPS"] = view.node_ips
        found["the labeled nodes"] = tuple(node.address for node in view.labelled())
        for subject, addresses in found.items():
            if sorted(addresses) != expected:
                yield f"{subject} are {','.join(addresses)}"
        central = view.workload(CENTRAL)
        if central.paused or central.min_ready_seconds or central.replicas != len(names):
            yield "the Deployment's pause, minReadySeconds or replicas are not restored"
        yield from map(str, health.all_problems(view))

    def _check_cluster(self) -> None:
        finished = self._lab.now()
        self._lab.sleep(60.0)  # A late effect, such as a pod restart, also counts.
        history = self._client.stop()
        self._lab.sleep(5.0)  # Let the followers receive the last row.
        self._problems += self._compare_with(self._expected)
        view = self._lab.view()
        for database in DATABASES:
            rows = {*history.acknowledged(database), *self._earlier_rows[database]}
            if self._workload is not None:  # A restore discards the earlier rows on purpose.
                rows = set(history.acknowledged(database, since=finished))
            # A cluster that has a problem may have members that are down or behind, but some copy must be complete.
            assert any(rows <= copy for copy in self._lab.copies(database)), f"{database} has lost rows"
            for host in health.member_hosts(view, database) if not self._problems else ():
                assert rows <= self._lab.rows(database, view.name_at(host)), f"{database} on {host} has lost rows"
            if history.last_acknowledgement(database) < finished:
                self._problems.append(f"no write reaches {database} at the end")
            stall = history.longest_stall(database)
            if self._case.verb in MEMBERSHIP_VERBS and stall > MAX_STALL_SECONDS:
                undelayed = history.without_backoff().longest_stall(database)
                self._problems.append(f"{database} stalls for {stall:.0f} s, or {undelayed:.0f} s without the back-off")
        if self._workload is not None and not self._problems:
            assert self._workload.is_restored()
            self._workload.assert_one_cluster()
            self._workload.assert_ports_match_pods()
        if self._case.verb not in ("recover", "restore_offline"):  # These rebuild the databases without quorum.
            lost = {sample.database for sample in self._read_quorum() if sample.margin < 0}
            self._problems += [f"{database} loses quorum" for database in DATABASES if database in lost]
