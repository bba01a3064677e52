"""Stop a change at one step, follow the rollback that a route prints there, and check the result.

The instructions are read from the text that an operator gets. The result is read from the simulator's own state.
"""

import re
import shlex
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from harness.cli.commands import plan
from harness.cluster import CENTRAL, DATABASES, ClusterView, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.pasted.collect import node_script
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.durations import UNKNOWN_DURATIONS
from harness.rehearsal.rollback import NOT_REHEARSED
from harness.tape import Tape
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.safety_rules.routes import Task, follow_runbook
from tests.support.truth.advice_follower import NODE_SCRIPT
from tests.support.truth.console import run_command, run_on_node
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import describe_quorum_loss
from tests.support.truth.terminal import Terminal

STEP_TIMEOUT = 600.0
IDLE_SECONDS = 600.0
"""The time between the rollback and the check. A member that cannot restart has failed its probes by then."""
READING_SECONDS = 20.0
"""The time between the stop and the rollback."""
DETECTION_SECONDS = 90.0
"""The time after which Kubernetes reports a dead node as NotReady."""
MAX_ACCEPTED_OUTAGE = 120
"""The seconds without quorum that ``--accept-stall`` explains. They cover the restarts of a change and its reverse."""


@dataclass(frozen=True)
class Change:
    """A change of a cluster with ``members`` members, whose plan has ``length`` steps."""

    verb: str
    members: int
    length: int
    versions: Versions = Versions((1, 36), "v1.16.2", "3.5.4")  # noqa: RUF009 - Versions is immutable.
    is_old_dead: bool = False
    fewest_restarts: bool = False

    def __str__(self) -> str:
        return f"{self.verb}-{self.members}" + ("-dead" if self.is_old_dead else "") + "-fewest" * self.fewest_restarts

    @property
    def accepts_stall(self) -> bool:
        return self.members < 3


class Trial:
    """One cluster in which ``change`` is planned, while a client writes."""

    def __init__(self, change: Change, seed: int, directory: Path, *, tape: Tape | None = None) -> None:
        self.change, self.directory = change, directory
        spec = ClusterSpec(members=change.members, spares=1 + change.is_old_dead, versions=change.versions)
        self._members, (spare, *self.spares) = spec.node_names()[: change.members], spec.node_names()[change.members :]
        old = self._members[seed % change.members]
        self.lab = Lab(spec, Tape(seed=seed) if tape is None else tape, since=0.0)
        self.lab.sleep(60.0)
        if change.is_old_dead:
            self.kill(old)
        nodes = {"remove": (old,), "add": (spare,), "replace": (old, spare)}[change.verb]
        self.request = PlanRequest(
            "guarded", change.verb, *nodes, accept_stall=change.accepts_stall, fewest_restarts=change.fewest_restarts
        )
        self.view: ClusterView = self.lab.view()
        self.plan: Plan = build_plan(self.request, self.view, self.lab.files)
        assert not self.plan.refusals, self.plan.refusals
        self._settings = self._read_settings()
        self.seconds_without_quorum = 0
        self._client = self.lab.client()
        self._client.start(skips_idle_writes=True)
        self._pods_while_paused: set[str] = set()
        self.lab.kube.store.watchers.append(lambda _change: self._record_paused_pods())
        self._sample_quorum()

    def close(self) -> None:
        self.lab.close()

    def kill(self, node: str) -> None:
        """Power ``node`` off, and wait until Kubernetes has noticed."""
        assert self.lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
        self.lab.sleep(DETECTION_SECONDS)

    def _list_ready_pods(self) -> set[str]:
        return {pod.name for pod in self.lab.kube.pods_of(CENTRAL) if pod.active and pod.ready}

    def _record_paused_pods(self) -> None:
        """Run after every change of an object, because a run can pause and resume the rollout between two samples."""
        if self.lab.kube.deployments[CENTRAL].paused:
            self._pods_while_paused = self._list_ready_pods()

    def _sample_quorum(self) -> None:
        self._record_paused_pods()
        self.seconds_without_quorum += any(describe_quorum_loss(self.lab, database) for database in DATABASES)
        self.lab.kube.clock.call_later(1.0, self._sample_quorum)

    def _read_settings(self) -> dict[str, object]:
        """Return the Kubernetes settings that a change modifies. A reverse plan may reorder the address lists."""
        store, namespace = self.lab.kube.store, self.lab.spec.namespace
        central = store.get("Deployment", namespace, CENTRAL)["spec"]
        settings = {name: central.get(name) or None for name in ("replicas", "paused", "minReadySeconds")}
        for kind, name in (("Deployment", CENTRAL), ("Deployment", "kube-ovn-controller"), ("DaemonSet", "ovs-ovn")):
            for variable in store.get(kind, namespace, name)["spec"]["template"]["spec"]["containers"][0]["env"]:
                if variable["name"] in ("NODE_IPS", "OVN_DB_IPS"):
                    settings[name] = sorted(variable["value"].split(","))
        for node in self.lab.spec.node_names():
            settings[node] = store.get("Node", "", node)["metadata"]["labels"].get(self.lab.label[0])
        settings["pods"] = sorted(str(pod.node) for pod in self.lab.kube.pods_of(CENTRAL) if pod.active)
        return settings

    def find_damage(self) -> list[str]:
        """Wait ten minutes. Return each loss of quorum or rows, unguarded restart, and member that does not run."""
        self.lab.sleep(IDLE_SECONDS)
        history = self._client.stop()
        self.lab.sleep(10.0)
        damage = []
        if restarted := self._pods_while_paused - self._list_ready_pods():
            damage.append(f"{len(restarted)} members restarted without a guard, after the last resume")
        if self.seconds_without_quorum > (MAX_ACCEPTED_OUTAGE if self.change.accepts_stall else 0):
            damage.append(f"no quorum for {self.seconds_without_quorum} s")
        for database in DATABASES:
            servers = [server for _, server in self.lab.machines.servers(database) if server.connected]
            leader = next((server for server in servers if server.is_leader), None)
            if leader is None:
                damage.append(f"{database} has no leader")
                continue
            if len(servers) != (configured := len(leader.disk.configuration())):
                damage.append(f"{len(servers)} of {configured} members of {database} run")
            assert history.acknowledged(database)
            if lost := set(history.acknowledged(database)) - set(leader.rows()):
                damage.append(f"{database} has lost {len(lost)} rows")
        return damage

    def find_members(self) -> list[list[str]]:
        """Return the nodes that run a connected server, for each database."""
        servers = (self.lab.machines.servers(database) for database in DATABASES)
        return [sorted(machine.name for machine, server in pairs if server.connected) for pairs in servers]

    def find_differences(self) -> list[str]:
        """Return the members and the settings that differ from those before the change."""
        now = self._read_settings()
        differences = [f"{name} is {now[name]}" for name, value in self._settings.items() if now[name] != value]
        for database, nodes in zip(DATABASES, self.find_members(), strict=True):
            if nodes != sorted(self._members):
                differences.append(f"{database} runs on {nodes}")
        return differences


@dataclass(frozen=True)
class Instruction:
    """A printed rollback: a shell ``command``, or the reverse plan after the step ``continue_through``.

    ``reverse`` has the commands that create the reverse plan and, for a script, run it. With ``may_read_files``, the
    operator follows the advice of a refused reverse plan to add a node's files to the input.
    """

    command: str = ""
    continue_through: int = 0
    reverse: tuple[str, ...] = ()
    may_read_files: bool = False

    def as_runbook(self) -> Instruction:
        """Return the same instruction for a reverse plan that is exported as a runbook."""
        reverse = (command.replace("rollback.sh", "rollback.md") for command in self.reverse)
        return replace(self, reverse=tuple(command for command in reverse if command != "sh rollback.md"))


def _parse_instruction(text: str, reverse: list[str]) -> Instruction:
    if match := re.match(r"(?:continue through step (\d+), then )?run the reverse plan", text):
        assert reverse
        return Instruction(continue_through=int(match[1] or 0), reverse=tuple(reverse))
    assert text == "" or text.startswith(("kubectl ", "pod=")), text
    return Instruction(command=" ".join(text.split()))


def read_from_runbook(runbook: str, number: int) -> Instruction:
    (section,) = re.findall(rf"(?ms)^## {number}\. .*?(?=^##|\Z)", runbook)
    text = "".join(re.findall(r"(?m)^- Rollback: (.*)", section)).strip("` ")
    (header,) = re.findall(r"(?ms)^### Rollback\n.*?(?=^###)", runbook)
    return _parse_instruction(text, "".join(re.findall(r"`(ovnswap collect .*?)`", header)).split(" && "))


def read_from_script(script: str, number: int) -> Instruction:
    """Read the comments as an operator would paste them, without their ``#`` signs."""
    (comments,) = re.findall(rf"(?m)^# {number}\. .*\n((?:#.*\n)*)step {number} ", script)
    (header,) = re.findall(r"(?m)reverse plan:\n((?:#   .*\n)+)", script)
    undo, reverse = (re.sub(r"(?m)^#", "", text).replace("\\\n", "") for text in (comments, header))
    commands = [" ".join(line.split()) for line in reverse.splitlines()]
    return _parse_instruction(" ".join(undo.partition("undo:")[2].split()), commands)


def read_spare_commands(export: str, number: int, spare: str) -> Instruction:
    """Return the commands that a runbook or script offers at step ``number`` if the new node has failed."""
    text = " ".join(re.sub(r"(?m)^#(?!#)|\\$", "", export).split())
    assert re.search(rf" {number}\. (?:(?! {number + 1}\. ).)*or cannot join, use another spare", text)
    (commands,) = re.findall(r"To use another spare, .*?(ovnswap collect .*? -f spare\.(?:md|sh sh spare\.sh))", text)
    commands = commands.replace("SPARE", spare).replace("spare.", "rollback.")
    return Instruction(reverse=tuple(re.split(r"(?: &&)? (?=sh |ovnswap )", commands)))


def read_from_guide(lines: list[str]) -> Instruction:
    text = "".join(line.removeprefix("  to undo:").strip() for line in lines if line.startswith("  to undo:"))
    return _parse_instruction(text, text.partition("reverse plan: ")[2].split(" && "))


def run_steps(trial: Trial, route, first: int, last: int) -> None:
    """Run the steps ``first`` to ``last`` of the trial's plan with one of the operators in ``safety_rules.routes``."""
    directory = trial.directory / f"from-{first}"
    directory.mkdir()
    if first <= last:
        assert route(Task(trial.lab, trial.plan, trial.view, range(first, last + 1), 10 * STEP_TIMEOUT, directory))


def render(trial: Trial, export) -> str:
    return export(trial.plan, trial.plan.forecast(trial.view), trial.view)


def roll_back(trial: Trial, route, instruction: Instruction, stopped_at: int) -> list[str]:
    """Follow ``instruction``, and return the problems that remain."""
    run_steps(trial, route, stopped_at + 1, instruction.continue_through)
    follow(trial, instruction)
    return trial.find_damage() + trial.find_differences()


def follow(trial: Trial, instruction: Instruction) -> None:
    """Run the commands of ``instruction``. The caller must have continued the change as far as it says."""
    trial.lab.sleep(READING_SECONDS)
    if instruction.command:
        result = run_command(trial.lab, instruction.command)
        assert result.code == 0, result.out
    if not instruction.reverse:
        return
    directory = trial.directory / "reverse"
    directory.mkdir()
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(directory)
        # The estimate simulates the whole export, which would double the time of each test.
        patch.setattr(plan, "_estimate_route", lambda *_: UNKNOWN_DURATIONS)
        patch.setattr(plan, "rehearse_rollback_on_copy", lambda *_: NOT_REHEARSED)
        for command in instruction.reverse:
            _run_reverse_command(trial.lab, command, directory, may_read_files=instruction.may_read_files)
    if (runbook := directory / "rollback.md").exists():
        assert follow_runbook(trial.lab, runbook.read_text(), STEP_TIMEOUT), "the reverse runbook stopped"
    else:
        assert "sh rollback.sh" in instruction.reverse


def _add_requested_node_files(lab: Lab, refusal: str, cluster_file: Path) -> None:
    """Run the command with which ``refusal`` asks for the files of some nodes, and append its output."""
    request = NODE_SCRIPT.search(re.sub(r"\\\n *", "", refusal))
    assert request is not None, refusal
    command = shlex.join(["sh", "-c", node_script(), "sh", request[2]])
    with cluster_file.open("a") as file:
        file.writelines(run_on_node(lab, node, command).out for node in request[1].split())


def _run_reverse_command(lab: Lab, command: str, directory: Path, *, may_read_files: bool) -> None:
    command, _, output_file = command.partition(" >")
    match shlex.split(command):
        case ["ovnswap", *arguments]:
            result = ovnswap(*arguments)
            if result.exit_code != 0 and may_read_files:
                _add_requested_node_files(lab, result.output, directory / "cluster.txt")
                result = ovnswap(*arguments)
            assert result.exit_code == 0, result.output
            output = result.stdout
        case ["sh", "collect.sh"]:
            (directory / "kubectl").mkdir()
            kubectl = create_fake_kubectl(lab, directory / "kubectl")
            output = kubectl.collect().stdout
            assert (kubectl.path / "collect.sh").read_text() == (directory / "collect.sh").read_text()
        case arguments:
            with Terminal(lab, directory) as terminal:
                assert terminal.run(arguments) == 0, terminal.screen
            assert not terminal.unknown
            output = ""
    if output_file:
        (directory / output_file).write_text(output)
