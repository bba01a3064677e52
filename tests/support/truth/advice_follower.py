"""A simulated operator who runs only the commands that ``ovnswap status`` or the last refusal suggests.

The operator reads the same text as a user, so this module depends on the wording of the advice. If the advice offers
alternatives, the operator takes the first feasible one. A command that had no effect is not repeated until the cluster
changes.
"""

import json
import math
import re
import shlex
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import takewhile

from harness.cluster.faults import FaultKind
from harness.executors.sim import database_files
from harness.pasted.collect import node_script
from harness.shell.filesystem import as_disk
from tests.support.truth.advice_writes import can_controller_write
from tests.support.truth.console import Endless, Unknown, run_command, run_on_node
from tests.support.truth.environment import WAIT_SECONDS, CliEnvironment, CliResult, Stuck
from tests.support.truth.faults import inject
from tests.support.truth.quorum_watch import QUORUM_LOST
from tests.support.truth.upgrades import REPOSITORY

MAX_ROUNDS = 8
MAX_SECONDS = 4000.0
"""Simulated seconds after which the operator starts no further plan."""
OVNSWAP_COMMAND = re.compile(
    r"ovnswap (?:(?:plan|apply|check|guide) (?:recover|restore|remove|add|repair|readdress|replace)"
    r"|resume|abort|verify)\b"
)
OPTIONS_WITH_VALUE = {"--with", "--gone", "--copy", "--database", "--ovs-batch-size", "--accept-finding"}
FLAGS = {"--accept-stall", "--from-kubernetes", "--rollback", "--reconcile"}


def parse_command(text: str) -> list[str]:
    """Return the arguments of the ovnswap command at the start of ``text``, without the prose that follows it."""
    arguments = text.split()
    command, needs_argument = arguments[:2], 0
    rest = arguments[2:]
    if arguments[1] in ("plan", "apply", "check", "guide"):
        command.append(rest.pop(0))
        needs_argument = 0 if command[-1].strip(".,;:)") == "recover" else 1
    while rest:
        ends = command[-1][-1] in ".,;:)"
        command[-1] = command[-1].rstrip(".,;:)`")
        if ends:
            break
        if needs_argument and not rest[0].startswith("--"):
            command.append(rest.pop(0))
            needs_argument = 0
        elif rest[0].rstrip(".,;:)") in FLAGS:
            command.append(rest.pop(0))
        elif rest[0] in OPTIONS_WITH_VALUE and len(rest) > 1:
            command += [rest.pop(0), rest.pop(0)]
        else:
            break
    command[-1] = command[-1].rstrip(".,;:)`")
    return command


ALTERNATIVE_BOUNDARY = re.compile(
    r"(?:; |\. |, )(?=if it is permanently lost|or |otherwise|if the problem persists|without cluster access|If )"
    r"| or (?=ovnswap)|\((?=or ovnswap)"
)
"""Matches the boundary between two alternatives in a piece of advice."""
START_NODES = re.compile(r"\bstart (?!script)((?:[\w.-]+, )*[\w.-]+ and [\w.-]+|.+?)(?: again|[,;])")
"""Matches advice to start one node or a list of nodes."""
START_IF_DOWN = re.compile(r"check whether (?P<nodes>.+?) (?:is|are) down\. If so, start ")
"""Matches advice whose commands apply only if the nodes are not down."""
COMPACT_FIRST = re.compile(r"compact the logs of the running members.*?\. Then (?P<rest>.*)")
"""Matches advice whose first commands must run before the rest of it."""
PAUSE_FIRST = re.compile(r"run (?P<command>kubectl rollout pause [^(]*) \(.*?\), and then ")
"""Matches a command that must run before nodes are started, and only then."""
INLINE_LOOP = re.compile(r"(for p in .*?; done)(?:; )?")
"""Matches a loop among the commands of a one-line error."""
SALVAGE = re.compile(r"on (?P<node>\S+), in a container [^:]*: (?P<command>cd .*>(?P<file>\S+\.aside-intact)\)?)")
"""Matches the command that saves the readable records of a damaged file."""
NO_COPY_ADVICE = re.compile("bootstrap (?:empty databases|an empty nb)")
OUTPUT_REQUEST = re.compile(r"add the output (?:of th(?:is|ese) commands? )?to the input")
"""Matches advice that asks for the output of the commands listed below it."""
INLINE_OUTPUT_REQUEST = re.compile(r"add the output of(?: this command[^:]*)?: (?P<command>.*)")
"""Matches an error that asks for the output of a command."""
NODE_SCRIPT = re.compile(r"for n in ([^;]+); do ovnswap collect --node-files \| ssh \$n sudo sh -s (\S+); done")
"""Matches the command that runs node-files.sh on several nodes."""
COLLECT_AGAIN = "if a node does not respond, collect the input again"
"""The advice for a node on which node-files.sh cannot run."""
DATA_CHOICE = re.compile(r"decide which data to keep.* with the copy on (?P<node>\S+): (?P<command>ovnswap .*)")
"""Matches advice that leaves the choice between the running cluster and another copy to the operator."""
MISSING_DATA = re.compile(r"\. If nb lacks [^,]*, (?P<node>\S+) may have the only copy[^:]*: (?P<command>ovnswap .*)")
"""Matches a final sentence that applies only if the operator finds that rows are missing."""
ANNOUNCED_STALL = re.compile(r"writes stop|writes stall|stop ovn-central")
"""Matches advice or the output of a plan that announces a temporary loss of quorum."""
ROLLOUT_SECONDS = 180.0
"""Simulated seconds for which Kubernetes may keep restarting pods after a kubectl command."""
MAX_REQUESTS = 3
"""The number of requests for output that one command may make in a row: statuses, logs and node files."""


@dataclass
class Advice:
    """The advice after a label such as ``next:``, and the commands listed below it."""

    text: str
    commands: list[str] = field(default_factory=list)
    finding_id: str = ""
    """The finding ID from the line ``more: ovnswap explain ID``."""

    def __str__(self) -> str:
        return " | ".join([self.text, *self.commands])


def parse_advice(out: str) -> list[Advice]:
    """Parse the ``first:``, ``next:`` and ``or:`` entries of a command's output, with their indented steps."""
    entries: list[Advice] = []
    head = re.search(r"(?m)^(?:first|next|or):", out)
    if head is None:
        return entries
    for line in out[head.start() :].split("\n"):
        if match := re.match(r"(first|next|or)\b[^:]*: +(.*)", line):
            entries.append(Advice(match[2]))
        elif re.match(r"  \S", line) and entries:
            entries[-1].commands.append(re.sub(r"^\d+\. ", "", line.strip()))
        elif match := re.match(r"more: ovnswap explain (\S+)", line):
            entries[-1].finding_id = match[1]
        else:
            break
    return entries


def requested_commands(result: CliResult) -> list[str]:
    """Return the commands whose output ovnswap asks the operator to add to the input."""
    if SALVAGE.search(result.out + result.err):
        return []  # The node's files are read again only after the salvage.
    if script := NODE_SCRIPT.search(last_error(result.err) or result.out.partition("\n\n")[0]):
        return [script[0]]
    if request := INLINE_OUTPUT_REQUEST.search(last_error(result.err)):
        return [request["command"]]
    return next((entry.commands for entry in parse_advice(result.out) if OUTPUT_REQUEST.search(entry.text)), [])


def last_error(err: str) -> str:
    lines = [line for line in err.splitlines() if line.startswith("ovnswap: ")]
    return lines[-1].removeprefix("ovnswap: ") if lines else ""


@dataclass
class RunOutcome:
    """The outcome and the event log of one run."""

    number: int
    state: str
    kind: str = ""
    cause: str = ""
    rounds: int = 0
    events: list[str] = field(default_factory=list)
    requests: list[str] = field(default_factory=list)
    """The decisions and resources that the advice required from the operator."""
    refusals: list[str] = field(default_factory=list)
    """Suggested commands that ovnswap refused without changing the cluster."""
    damage: list[str] = field(default_factory=list)
    control_damage: list[str] = field(default_factory=list)
    """Damage that also occurred in a control run without any advice."""
    lost_rows: dict[str, frozenset[tuple[str, str]]] = field(default_factory=dict)
    """For each entry of ``damage`` that is about rows, the database and the name of each lost row."""
    seconds: float = 0.0
    """The simulated time for which the operator worked."""
    remaining_problems: list[str] = field(default_factory=list)
    first_change_at: float = math.inf
    """The time of the operator's first command that is not read-only."""
    announced_stalls: list[tuple[float, float]] = field(default_factory=list)
    """The start and the end of each action for which ovnswap announced that writes would stop."""

    def find_inexcusable(self) -> list[str]:
        """Return the failures that no known failure may exempt: lost rows or members, a false "safe" and a crash."""
        failures = [item for item in self.damage if not item.startswith(QUORUM_LOST)]
        return [*failures, self.kind] if self.kind in ("false-safe", "crash") else failures

    def list_signatures(self) -> list[str]:
        """Return the other failures as signatures for tests/known_failures.toml, each followed by the fault types."""
        symptoms = [re.sub(r" at \d+ s", "", item) for item in self.damage if item.startswith(QUORUM_LOST)]
        if self.kind not in ("healthy", "no-copy"):
            symptoms.append(f"{self.kind}: {' '.join(self.cause.split())}")
        cluster, *faults = self.state.split()
        names = " ".join(sorted(re.split("[:=]", fault)[0] for fault in faults))
        return [f"{symptom} [{cluster} {names}]" for symptom in symptoms]

    def summary(self) -> str:
        more = {
            "DAMAGE": self.damage,
            "ALSO WITHOUT ADVICE": self.control_damage,
            "REFUSED": self.refusals,
            "LEFT": self.remaining_problems,
        }
        details = [
            f"{name} {'; '.join(item[:160] for item in entries[:4])}" for name, entries in more.items() if entries
        ]
        cause = " ".join(self.cause.split())
        return " ".join(
            [f"{self.number} [{self.state}] {self.kind} after {self.rounds}: {cause[:300]}", *details]
        ).rstrip(": ")


class AdviceFollower:
    """Follows advice in ``environment`` and records each action in ``outcome``."""

    def __init__(self, environment: CliEnvironment, outcome: RunOutcome, *, use_pasted_input: bool) -> None:
        self.text = environment.folder / "cluster.txt" if use_pasted_input else None
        self.is_live, self.stays_live = not use_pasted_input, False
        self.environment = environment
        self.outcome = outcome
        self.ineffective: set[tuple[object, ...]] = set()
        """Commands that had no effect, each with a fingerprint of the cluster at that time."""

    def note(self, event: str) -> None:
        self.outcome.events.append(f"[{self.environment.lab.now():.0f} s] {event}")

    def note_change(self) -> None:
        self.outcome.first_change_at = min(self.outcome.first_change_at, self.environment.lab.now())

    def paste(self) -> None:
        if self.text is not None:
            self.text.write_text(self.environment.capture_output())
        self.is_live, self.stays_live = self.text is None or self.stays_live, False

    def read(self, *arguments: str) -> CliResult:
        """Run a read-only command on the cluster or on the pasted output. Add the output that it asks for."""
        if self.text is None or self.is_live:
            return self.environment.run_cli(*arguments)
        result = self.environment.run_cli(*arguments, str(self.text))
        given: list[list[str]] = []
        while (commands := requested_commands(result)) and commands not in given and len(given) < MAX_REQUESTS:
            given.append(commands)
            self.note(f"ovnswap asks for the output of: {' | '.join(commands)}")
            with self.text.open("a") as text, suppress(Endless):
                for line in commands:
                    text.write(f"$ {line}\n{self.capture(line)}")
            result = self.environment.run_cli(*arguments, str(self.text))
        if arguments == ("status",) and commands:
            script = NODE_SCRIPT.fullmatch(commands[-1])
            if script and self.is_any_machine_down(script[1]) and COLLECT_AGAIN in " ".join(result.out.split()):
                self.note("cannot reach a node, and collects the input again")
                self.environment.lab.sleep(WAIT_SECONDS)
                self.paste()
                return self.read(*arguments)
            raise Stuck("repeated-request", (result.out + result.err).partition("\n\n")[0])
        return result

    def capture(self, line: str) -> str:
        """Return the output of a command that ovnswap asked for."""
        lab = self.environment.lab
        if (match := NODE_SCRIPT.fullmatch(line)) is None:
            return run_command(lab, line).out
        command = shlex.join(["sh", "-c", node_script(), "sh", match[2]])
        return "".join(run_on_node(lab, node, command).out for node in match[1].split())

    def collect(self) -> str:
        """Return pasted output in place of a cluster file, because the simulated shell cannot run ``collect.sh``."""
        return self.environment.capture_output() + self.environment.capture_directories()

    def compare_files(self, commands: list[str], depth: int, *, is_comparison: bool) -> bool:
        """Add a node's files to the input. Follow the finding about those files, or else the first finding."""
        _, script, _ = commands
        previous, self.text, self.is_live = self.text, self.environment.folder / "cluster.txt", False
        self.text.write_text(self.collect() + self.capture(script.removesuffix(" >>cluster.txt")))
        self.read("status")  # Add any statuses that it asks for, which a cluster file would already have.
        findings = json.loads(self.read("status", "-o", "json").out)["findings"]
        about_files = [item for item in findings if item["id"] in ("LAST-COPY", "FILES")]
        finding = next(iter(about_files if is_comparison else findings), None)
        if finding is None:  # The problem has ended in the meantime.
            self.text = previous
            return True
        self.note(f"status with the node's files: {finding['id']}: {finding['seen']}")
        if finding["commands"] == commands:
            raise Stuck("repeated-request", finding["todo"])
        has_acted = self.follow(Advice(finding["todo"], finding["commands"], finding["id"]), depth + 1)
        self.text = previous
        return has_acted

    def is_running_cluster_empty(self, node: str) -> bool:
        """Return whether a leader has none of the rows on ``node``. An operator would notice that they are missing."""
        lab = self.environment.lab
        for database, disk in lab.machines.require_machine(node).disks.items():
            stored, leader = set(database_files.rows([disk])), lab.view().leader(database)
            if stored and leader is not None and stored.isdisjoint(lab.rows(database, leader[0]) or ()):
                return True
        return False

    def check_writes(self) -> None:
        """Raise :class:`Stuck` if ``status --exit-code`` passes although kube-ovn-controller could not write."""
        if can_controller_write(self.environment.lab):
            return
        # The attempt took a while, so ask again. The cluster may have failed only after the first status.
        self.paste()
        if self.read("status", "--exit-code").code == 0 and not can_controller_write(self.environment.lab):
            raise Stuck("false-safe", "status --exit-code exits with 0, but kube-ovn-controller cannot write")

    def run(self) -> None:
        """Follow the advice until ``status`` reports no problem. Raise :class:`Stuck` if that is impossible."""
        advice_counts: Counter[tuple[object, ...]] = Counter()
        while self.outcome.rounds < MAX_ROUNDS:
            self.paste()
            result = self.read("status")
            head, advice = result.out.split("\n\n")[0], parse_advice(result.out)
            self.note(f"status: {head}")
            if result.code and self.text is not None:  # Pasted output causes an error if ovn-central is not running.
                advice, head = [Advice(last_error(result.err).rpartition(" -> ")[2])], last_error(result.err)
                self.note(head)
            elif result.code or not head.strip():
                raise Stuck("unclear-advice", f"status exited with code {result.code}: {last_error(result.err)}")
            if head.startswith("safe to work"):
                self.check_writes()
            if head.startswith("safe to work") and "warning:" not in head:
                return
            if head.startswith("safe to work") and advice and advice[0].finding_id == "VERSION":
                return  # This is the last warning, and only an upgrade removes it.
            if not advice:
                raise Stuck("unclear-advice", f"no advice: {head}")
            self.outcome.rounds += 1
            key = (*(str(entry) for entry in advice), self.environment.fingerprint())
            advice_counts[key] += 1
            if advice_counts[key] > 2:
                raise Stuck("loop", f"{advice[0].finding_id}: {re.sub(r' +', ' ', str(advice[0]))}")
            any(self.follow(entry) for entry in advice)
            # Vary the delay, so that the checks do not stay in phase with a crash-looping pod.
            self.environment.lab.sleep(WAIT_SECONDS * (1 + advice_counts[key]) / 2)
        raise Stuck("too-long", f"after {MAX_ROUNDS} rounds: {self.outcome.events[-1]}")

    def follow(self, advice: Advice, depth: int = 0, refused_command: list[str] | None = None) -> bool:
        """Take the first feasible alternative in ``advice``, and return whether there was one.

        ``refused_command`` is the command whose refusal contained the advice, if any.
        """
        if salvage := SALVAGE.search("\n".join([advice.text, *advice.commands])):
            self.salvage(salvage["node"], salvage["command"], salvage["file"])
            return self.run_ovnswap(["ovnswap", "apply", "recover"], depth)
        if "ovnswap collect gathers more" in advice.text:
            self.stays_live = True  # The simulated shell cannot run that script, so the next status uses the cluster.
        if (check := START_IF_DOWN.match(advice.text)) and self.is_any_machine_down(check["nodes"]):
            machines, command = self.find_powered_off(check["nodes"]), OVNSWAP_COMMAND.search(advice.text)
            if command and not machines:  # The machines are lost.
                return self.run_ovnswap(parse_command(advice.text[command.start() :]), depth)
            self.switch_on(machines)
            return True
        if compaction := COMPACT_FIRST.match(advice.text):
            commands = list(takewhile(lambda line: "ovsdb-server/compact" in line, advice.commands))
            self.run_commands(commands or INLINE_LOOP.findall(advice.text), advice, depth)
            rest = INLINE_LOOP.sub("", compaction["rest"])
            advice = replace(advice, text=rest, commands=advice.commands[len(commands) :])
        choice = DATA_CHOICE.search(advice.text) or MISSING_DATA.search(advice.text)
        if choice and self.is_running_cluster_empty(choice["node"]):
            self.outcome.requests.append("choose the authoritative copy")
            return self.run_ovnswap(parse_command(choice["command"]), depth)
        advice = replace(advice, text=MISSING_DATA.sub("", advice.text))
        first, *others = ALTERNATIVE_BOUNDARY.split(advice.text)
        is_conditional = any(option.startswith("if it is permanently lost") for option in others)
        if advice.commands and is_conditional and self.try_alternative(first, advice, depth, refused_command):
            return True  # The commands belong to the other alternative.
        if advice.commands[-1:] == ["ovnswap status cluster.txt"]:
            return self.compare_files(advice.commands, depth, is_comparison=advice.text.startswith("compare"))
        # The steps that bootstrap empty databases are not all commands, and they end the run anyway.
        if advice.commands and not NO_COPY_ADVICE.search(advice.text):
            has_run = self.run_commands_once(advice.commands, advice, depth)
            if (
                has_run
                and "without cluster access" not in advice.text
                and not all("kubectl cp" in line or " ls " in line or "db-cid" in line for line in advice.commands)
            ):
                return True
        is_node_command = re.search(r"  # on \S+$", advice.text)
        for option in [advice.text] if is_node_command else ALTERNATIVE_BOUNDARY.split(advice.text):
            if self.try_alternative(option, advice, depth, refused_command):
                return True
        self.note(f"finds no {'other ' if depth else ''}feasible action in the advice")
        return False

    def try_alternative(self, option: str, advice: Advice, depth: int, refused_command: list[str] | None) -> bool:
        """Try one alternative of ``advice``, and return whether the operator acted on it."""
        pause, option = PAUSE_FIRST.search(option), PAUSE_FIRST.sub("", option)
        if match := START_NODES.search(option):
            if machines := self.find_powered_off(match[1]):
                if pause:
                    self.run_commands([pause["command"]], advice, depth)
                self.switch_on(machines)
                return True
            if not (OVNSWAP_COMMAND.search(option) or NO_COPY_ADVICE.search(option) or "kubectl" in option):
                return False
        if NO_COPY_ADVICE.search(option):
            raise Stuck("no-copy", option)
        if "rerun its command to resume it" in option:  # Pasted output has no run records, but the operator knows.
            return self.run_ovnswap(["ovnswap", "resume"], depth)
        if "if a former member still has database files" in option:
            option = option.replace("--copy NODE", f"--copy {self.find_former_member()}")
        if match := OVNSWAP_COMMAND.search(option):
            return self.run_ovnswap(parse_command(option[match.start() :]), depth)
        flags = re.findall(r"--(?:reconcile|accept-stall|from-kubernetes)\b|--(?:copy|gone) [\w.-]*\w", option)
        if flags and refused_command and flags[0].split()[-1] not in refused_command:
            if "--copy" in flags[0]:
                self.outcome.requests.append("choose the authoritative copy")
            return self.run_ovnswap([*refused_command, *(word for flag in flags for word in flag.split())], depth)
        if upgrade := re.match(r"upgrade Kube-OVN to (v\S+) or later first; all pods", option):
            image = f"ovn-central=REPOSITORY:{upgrade[1]}"
            line = f"kubectl set image deployment/ovn-central -n {self.environment.lab.spec.namespace} {image}"
            return self.run_commands_once([f"{line}  # until all pods are replaced"], advice, depth)
        if former := re.search(r"the node that had the address (\S+)", option):
            option = option.replace("<NODE>", self.environment.original_names.get(former[1], "<NODE>"))
        lines = [command.strip(" .)") for command in re.findall(r"kubectl [^;()]*", option)]
        if lines:
            return self.run_commands_once(lines, advice, depth)
        if re.search(r"\bwait\b", option):
            self.note("waits")
            self.environment.lab.sleep(WAIT_SECONDS)
            return True
        if match := re.fullmatch(r"(if \[ .*|cd /.*)  # on (\S+)", option):
            machine = self.environment.lab.machines.require_machine(match[2])
            if not machine.powered:
                self.note(f"cannot log in to {match[2]} because it is powered off, and checks the status again")
                return True
            self.note_change()
            run_on_node(self.environment.lab, match[2], match[1])
            self.note(f"$ (on {match[2]}) {match[1]}")
            return True
        return False

    def salvage(self, node: str, command: str, file: str) -> None:
        """Run the ``command`` that saves the readable records of a damaged file as ``file``."""
        lab = self.environment.lab
        self.note_change()
        result = run_on_node(lab, node, command)
        self.note(f"$ (on {node}) {command} -> {result.code} {result.out}")
        # Each emulated shell has its own files, so give the new file to the machine that they share.
        content = run_on_node(lab, node, f"cat {lab.spec.directory}/{file}").out
        lab.machines.require_machine(node).renamed_files[file] = as_disk(content.encode())

    def find_former_member(self) -> str:
        """Return a running machine that the operator has removed without clearing its files, or else "NODE"."""
        removed = self.environment.removable_members.difference(self.environment.members())
        machines = (machine for machine in self.environment.lab.machines if machine.powered and machine.disks)
        return next((machine.name for machine in machines if machine.name in removed), "NODE")

    def find_powered_off(self, text: str) -> list[str]:
        """Return the machines named in ``text`` that are off and can be powered on."""
        return [
            name for name in sorted(self.environment.powered_off) if re.search(rf"{re.escape(name)}(?![\w-])", text)
        ]

    def is_any_machine_down(self, text: str) -> bool:
        names = re.findall(r"[\w.-]+", text)
        return any(machine.name in names and not machine.powered for machine in self.environment.lab.machines)

    def switch_on(self, machines: list[str]) -> None:
        for name in self.environment.powered_off.intersection(machines):
            self.note(f"powers on {name}")
            self.note_change()
            inject(self.environment, FaultKind.NODE_UP, name)
        self.environment.powered_off.difference_update(machines)

    # -- ovnswap commands --

    def run_ovnswap(self, arguments: list[str], depth: int) -> bool:
        """Run an ovnswap command, and apply the plan if it creates one. Return False if no progress was possible."""
        if unknown := {"NODE", "OLD", "NODE_OR_ADDRESS"}.intersection(arguments):
            self.note(f"cannot fill in {' or '.join(unknown)} in {' '.join(arguments)}")
            return False
        if self.environment.lab.now() > MAX_SECONDS:
            raise Stuck("too-long", f"after {MAX_SECONDS:.0f} s: {' '.join(arguments)}")
        arguments = [self.fill_placeholder(word) for word in arguments]
        key = (*arguments, self.environment.fingerprint())
        if key in self.ineffective:
            self.note(f"skips {' '.join(arguments)}, which had no effect before")
            return False
        if arguments[1] in ("plan", "check", "guide"):
            result = self.read(*arguments[1:])
            if result.code:
                return self.follow_refusal(arguments, result, depth, key)
            arguments = [arguments[0], "apply", *arguments[2:]]
        yes = ["--yes", "--no-write-probe"] if arguments[1] in ("apply", "resume", "abort") else []
        # apply connects to the cluster, so the commands that it suggests do too.
        started_at = self.environment.lab.now()
        self.note_change()
        result, self.is_live = self.environment.run_cli(*arguments[1:], *yes), True
        if ANNOUNCED_STALL.search(" ".join((result.out + result.err).split())):
            self.outcome.announced_stalls.append((started_at, self.environment.lab.now()))
        if result.code and arguments[1] != "verify":
            return self.follow_refusal(arguments, result, depth, key)
        self.note(f"{' '.join(arguments)} -> {result.code}: {result.out.split(chr(10))[0]}")
        return True

    def follow_refusal(self, arguments: list[str], result: CliResult, depth: int, key: tuple[object, ...]) -> bool:
        """Follow the advice in the error of a refused command."""
        error = last_error(result.err)
        _, arrow, todo = error.rpartition(" -> ")
        advice = Advice(todo if arrow else "")
        steps = re.findall(r"(?m)^ +\d+\. (.*)$", result.err)
        if steps and (SALVAGE.search(steps[0]) or all(step.startswith("kubectl ") for step in steps)):
            advice.commands = steps
        if not error and arguments[1] == "plan":  # The text output wraps the failed checks, so read them as JSON.
            checks = json.loads(self.read(*arguments[1:], "-o", "json").out)["checks"]
            first = next(check for check in checks if check["verdict"] == "refused")
            error = f"{first['id']}: {first['seen']} ({first['why']}) -> {first['todo']}"
            advice = Advice(first["todo"], list(first["commands"]), first["id"])
        self.note(f"{' '.join(arguments)} -> {result.code}: {error}")
        if key[-1] == self.environment.fingerprint():
            self.ineffective.add(key)
            self.outcome.refusals.append(f"{' '.join(arguments[1:])}: {re.sub(' -> .*', '', error)}")
        if not advice.text and not advice.commands:
            return False
        if "ovnswap status" in advice.text and not OVNSWAP_COMMAND.search(advice.text) and not advice.commands:
            self.note("is told to run ovnswap status")
            self.stays_live = self.is_live  # Run status on the same input as the refused command.
            return key[-1] != self.environment.fingerprint()
        if depth >= 5:
            return False
        return self.follow(advice, depth + 1, arguments)

    def fill_placeholder(self, word: str) -> str:
        """Return a spare node if ``word`` is a placeholder for one. Otherwise return ``word``."""
        if word not in ("SPARE", "NEW"):
            return word
        free = self.environment.spares()
        if not free:
            self.outcome.requests.append("provide a new node")
            self.note("adds a new node")
            free = [self.environment.add_machine()]
            if not self.is_live:
                self.paste()
        return free[0]

    # -- Other commands --

    def run_commands_once(self, lines: list[str], advice: Advice, depth: int) -> bool:
        """Run the shell commands. Return False if they were already run in this cluster state without effect."""
        key = (*lines, self.environment.fingerprint())
        if key in self.ineffective:
            self.note(f"skips {lines[0]} ..., which had no effect before")
            return False
        started_at = self.environment.lab.now()
        self.run_commands(lines, advice, depth)
        if ANNOUNCED_STALL.search(advice.text):
            self.outcome.announced_stalls.append((started_at, self.environment.lab.now() + ROLLOUT_SECONDS))
        if key[-1] == self.environment.fingerprint():
            self.ineffective.add(key)
        return True

    def run_commands(self, lines: list[str], advice: Advice, depth: int) -> None:
        lab = self.environment.lab
        machine = ""
        for line in (line.replace("=REPOSITORY:", f"={REPOSITORY}:") for line in lines):
            if line.startswith("#"):
                machine = line.partition(" on ")[2].split()[0]
                continue
            if line.startswith("ovnswap "):
                self.run_ovnswap(parse_command(line), depth)
                continue
            if "<" in line and re.search(r"<[A-Z][^<>]*>", line):
                raise Stuck("unclear-advice", f"{advice.finding_id}: cannot fill in the placeholder in {line}")
            if machine and not lab.machines.require_machine(machine).powered:
                self.note(f"cannot log in to {machine} because it is powered off")
                self.switch_on([machine])
                return
            if not re.match(r"kubectl (get|logs|describe) ", line):
                self.note_change()
            lab.view()
            self.environment.record_rows()
            try:
                result = run_on_node(lab, machine, line) if machine else run_command(lab, line)
            except Endless:
                self.note(f"$ {line} -> timed out")
                return
            except Unknown as error:
                raise Stuck("unknown-command", f"{advice.finding_id}: {error}") from None
            self.note(f"$ {f'(on {machine}) ' if machine else ''}{line} -> {result.code} {result.out.strip()[:200]}")
            machine = ""
            if "ovsdb-server/compact" in line and not result.code:
                self.ineffective.clear()  # The fingerprint does not cover the content of files.
            if result.code and not re.match(r"kubectl (get|logs|exec|ko|describe)", line):
                return
            lab.sleep(WAIT_SECONDS if "  # until" in line else 3.0)
