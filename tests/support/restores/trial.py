"""One restore or recovery with random disturbances, after which an operator follows the printed advice."""

import random
import re
from contextlib import nullcontext
from itertools import count, cycle, islice

import pytest

from harness.cli import change_output
from harness.cluster import CENTRAL, Versions
from harness.cluster.spec import ClusterSpec
from harness.executors.kube.executor import KubernetesExecutor
from tests.support.operations.operators import Killed
from tests.support.restores.workload import Workload
from tests.support.truth.advice_follower import OVNSWAP_COMMAND, START_NODES, last_error, parse_advice, parse_command

INJECTION_POINTS = {"online": 9, "offline": 28, "recover": 48}
"""The approximate number of injection points in an undisturbed run: each step's start, and both sides of a change."""
CHANGES = ("scale", "set_aside", "found_cluster", "restore_rows")
RELEASES = {"v1.13.15": Versions((1, 30), "v1.13.15", "3.1"), "v1.16.2": Versions((1, 33), "v1.16.2", "3.5.4")}
FAULT_CHANCES = {"start_tool": 0.5, "fail_node": 0.5, "kill": 0.8}
MAX_COMMANDS = 12
STORED_DECISIONS = 60
"""The number of stored values for each kind of decision. A longer trial starts again with the first value."""


def _generate_setup(rng):
    kind = rng.choice(("online", "offline", "offline", "offline", "recover", "recover"))
    members = 5 if kind == "offline" and rng.random() < 0.2 else 3
    release = rng.choice(list(RELEASES))
    selected = [fault for fault, chance in FAULT_CHANCES.items() if rng.random() < chance]
    faults = {fault: rng.randrange(INJECTION_POINTS[kind]) for fault in selected}
    return {"kind": kind, "members": members, "release": release, "faults": faults}


def _generate_decisions(rng, members):
    """Return an endless iterator for each kind of decision that a trial makes while it runs."""
    return {
        "pod": (rng.randrange(1, 12) for _ in count()),
        "tool_acts": (rng.random() < 0.3 for _ in count()),
        "tool_pause": (rng.choice((0, 5, 40)) for _ in count()),
        "failed_node": (rng.randrange(members) for _ in count()),
        "command": (rng.choice(("resume", "resume", "abort")) for _ in count()),
    }


def run_state(open_cluster, search, folder):
    """Run the trial of a search's state.

    The number of decisions depends on the plan's steps, so the state has a fixed supply of each kind.
    """
    rng = random.Random(search.seed)
    setup = search.keep("setup", lambda: _generate_setup(rng))
    decisions = {
        name: cycle(search.keep(name, lambda values=values: list(islice(values, STORED_DECISIONS))))
        for name, values in _generate_decisions(rng, setup["members"]).items()
    }
    has_finished = _run(open_cluster, setup, decisions, seed=search.seed, folder=folder)
    search.expect(has_finished, f"{setup['kind']}: the advice does not finish the run")


def run_trial(open_cluster, seed, folder):
    """Run the trial ``seed``. Raise AssertionError if a property is violated, or if the advice does not finish."""
    rng = random.Random(seed)
    setup = _generate_setup(rng)
    has_finished = _run(open_cluster, setup, _generate_decisions(rng, setup["members"]), seed=seed, folder=folder)
    assert has_finished, "the advice does not finish the run"


def _run(open_cluster, setup, decisions, *, seed, folder):
    print(setup)
    spec = ClusterSpec(members=setup["members"], versions=RELEASES[setup["release"]])
    with pytest.MonkeyPatch.context() as patch, open_cluster(spec, seed, folder, patch) as cluster:
        return Trial(cluster, setup, decisions).run(patch)


class Trial(nullcontext):
    """The trial is also the progress reporter of its commands, which makes each step an injection point."""

    def __init__(self, cluster, setup, decisions):
        super().__init__()
        self._cluster, self._decisions, self._kind = cluster, decisions, setup["kind"]
        self.workload = Workload(cluster)
        faults = {"start_tool": self._start_tool, "fail_node": self._fail_node, "kill": self._kill}
        self._faults = [(point, faults[name]) for name, point in setup["faults"].items()]
        self._point, self._is_tool_running, self._claims_success = -1, False, False
        self._command = []

    def run(self, patch):
        """Print the events, assert the safety properties, and return whether the advice finished the run."""
        cluster, workload = self._cluster, self.workload
        workload.start()
        self._command = self._lose_quorum() if self._kind == "recover" else self._lose_rows()
        patch.setattr(change_output, "create_reporter", lambda *_: self)
        for name in CHANGES:
            patch.setattr(KubernetesExecutor, name, self._with_injection_points(name))
        if not self._follow_advice():
            self._assert_unfinished_run_kept_rows()
            return False
        is_restored = workload.is_restored()
        assert is_restored or not (self._claims_success or self._kind == "recover"), "the data was not restored"
        workload.assert_ports_match_pods()
        # A file of another cluster shows only when its server starts.
        for node in sorted(cluster.down):
            cluster.inject("node-up", node)
        cluster.sleep(60)
        workload.assert_one_cluster()
        cluster.lab.delete_pods(CENTRAL)
        cluster.sleep(60)
        assert workload.is_restored() == is_restored
        workload.assert_one_cluster()
        workload.assert_ports_match_pods()
        print(f"restored: {is_restored}; writes after the restore: {len(workload.written_after_restore)}")
        return True

    def _assert_unfinished_run_kept_rows(self):
        """Start all servers, because the rows can only be read from a leader. Fail if none is elected."""
        cluster = self._cluster
        for node in sorted(cluster.down):
            cluster.inject("node-up", node)
        cluster.scale(len(cluster.nodes))
        cluster.sleep(60)
        self.workload.assert_one_cluster()
        self.workload.assert_writes_kept()
        assert self.workload.is_restored() or not self._claims_success, "the data was not restored"

    def _decide(self, name):
        return next(self._decisions[name])

    def _lose_rows(self):
        backup = self._cluster.back_up()
        self.workload.diverge()
        return ["apply", "restore", str(backup), *(["--offline"] if self._kind == "offline" else [])]

    def _lose_quorum(self):
        """Leave only an old copy, on a node that was down while the pods changed."""
        cluster = self._cluster
        survivor, *others = cluster.nodes
        cluster.inject("node-down", survivor)
        self.workload.diverge()
        for node in others:
            cluster.inject("wipe", node)
        for node in others:
            cluster.inject("crash", node)
        cluster.inject("node-up", survivor)
        cluster.sleep(60)
        return ["apply", "recover"]

    # -- Faults --

    def margins(self, _values):
        return

    def __call__(self, progress):
        if progress.kind == "started":
            self._reach(f"step {progress.number}: {progress.step.title}")

    def _with_injection_points(self, name):
        method = getattr(KubernetesExecutor, name)

        def change(*arguments):
            self._reach(f"before {name}")
            result = method(*arguments)
            self._reach(f"after {name}")
            return result

        return change

    def _reach(self, place):
        self._point += 1
        print(f"    {place}")
        self._act_concurrently()
        for point, fault in self._faults:
            if point == self._point:
                print(f"  FAULT {fault.__name__}")
                fault()

    def _act_concurrently(self):
        if self._is_tool_running and self._decide("tool_acts") and self._cluster.scale(len(self._cluster.nodes)):
            print("  the tool restores the replica count")
            self._cluster.sleep(self._decide("tool_pause"))
        self.workload.change_pod(f"web-{self._decide('pod')}")
        self.workload.assert_one_cluster()

    def _start_tool(self):
        self._is_tool_running = True

    def _fail_node(self):
        node = self._cluster.nodes[self._decide("failed_node")]
        print(f"  {node} fails")
        self._cluster.inject("node-down", node)

    def _kill(self):
        raise Killed

    # -- The operator --

    def _follow_advice(self):
        """Return whether the advice finished the run."""
        command = self._command
        for _ in range(MAX_COMMANDS):
            advice = self._run(command) if command else ""
            for _ in range(3):
                self._act_concurrently()
                self._cluster.sleep(20)
            if command := self._choose_command(advice, command):
                continue
            status = self._cluster.run("status")
            head = status.stdout.partition("\n\n")[0]
            print(f"$ ovnswap status\n{head}{status.stderr}")
            if not re.search("ovnswap (resume|abort)", head) and self._cluster.read_ports():
                return True
            entries = parse_advice(status.stdout)
            if entries[0].text.startswith(("ovnswap resume", "ovnswap abort")):
                command = [self._decide("command")]
            else:
                command = self._choose_command(str(entries[0]), [])
        return False

    def _run(self, command):
        """Run a command, and return the advice in its error."""
        print(f"$ ovnswap {' '.join(command)}")
        result = self._cluster.run(*command)
        error = last_error(result.stderr)
        print(f"  exit code {result.exit_code}: {error}")
        assert "internal error" not in error or "Killed" in error, error
        is_same_change = command[0] == "resume" or command[:2] == self._command[:2]
        if result.exit_code == 0 and is_same_change:
            self._claims_success = True
        return error.partition(" -> ")[2]

    def _choose_command(self, advice, previous):
        """Do what ``advice`` asks for first, and return the next ovnswap command, or [] to run ``status``."""
        if re.search("suspend|Argo CD", advice):
            self._is_tool_running = False
        if (match := START_NODES.search(advice)) and (nodes := self._cluster.down & set(re.split("[ ,]+", match[1]))):
            self._cluster.inject("node-up", *nodes)
            print("  the operator starts the node")
            self._cluster.sleep(60)
            return []
        if match := OVNSWAP_COMMAND.search(advice):
            command = parse_command(advice[match.start() :])[1:]
            if command[:2] == ["plan", "restore"]:  # This only shows which rows differ.
                return []
            return ["apply", *command[1:]] if command[0] == "plan" else command
        if re.search("rerun th(is|e) command", advice) and "ovnswap status" not in advice:
            return previous
        return []
