"""Classify the commands of a fault-free run as changes, backups, waits and checks, in a form that can be compared."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from itertools import pairwise

from harness.cluster import CENTRAL
from harness.emulator.nodes.containers import CallSite
from harness.gate._scripts.backups import BACKUP_COMMAND
from harness.gate._scripts.bash_comparison import GENERATED_POD_NAME, TIME_DEPENDENT_TEXT
from harness.procedures import steps
from harness.runbooks.command_table import installs_database_file
from harness.runbooks.execution.command_history import ExecutedCommand
from harness.runbooks.execution.script_run import ScriptRun
from harness.runbooks.unreached import Effect, find_effects
from harness.shell.cmdline.normalize import normalize_command, strip_wrappers
from harness.shell.cmdline.read_only import is_irrelevant_command

DATABASE_NAMES = frozenset(("nb", "sb"))
NODES = "nodes"
MEMBERS = DATABASE_NAMES | {CENTRAL, NODES}
"""The targets of a change that can stop or start a member."""
_MAX_SHORT_SLEEP = 5.0
"""The longest sleep in seconds that counts as a polling interval even in a loop that makes changes."""
_MIN_POLL_INTERVAL = 1.0
"""The idle time in seconds that makes a repeated query a poll. The lab does not record the sleeps of libraries."""

_WAIT = re.compile(
    r"kubectl (?:rollout status(?!.* (?:--watch|-w)=false)|wait) |.*\bovsdb-client .*\bwait |GET .*watch="
)
_WAIT_OPTION = re.compile(r"helm .* --(?:wait|atomic|rollback-on-failure)\b(?!=false)")
_DATABASE_CHECK = re.compile(
    r"\bko [ns]b (?:db)?status\b|cluster/status|get-db-storage-status|ovsdb-client .*\bwait "
    r"|^(?:kubectl )?ovnswap (?:status|check)\b"
)
_READINESS_CHECK = re.compile(r"kubectl (?:rollout status |get .*(?i:ready|available|updated))")
_OBJECT_QUERY = re.compile(r"kubectl get (?:po|deploy|ds|daemonset|no)|GET \S*/(?:pods|deployments|daemonsets|nodes)\b")
_DATABASE = re.compile(r"\bko ([ns]b) |ovn([ns]b)_db|OVN_([NS])")
_CLIENT = re.compile(r"ovs-ovn|app(?:=|%3D)ovs\b|kube-ovn-(?:controller|cni|monitor|pinger)")
_NODE_QUERY = re.compile(r"ssh |GET \S*/nodes\b|kubectl (?:get|wait) (?:.* )?(?:nodes?|no)\b")
_FILE_COPY = re.compile(r"\b(?:cp|tar|rsync) .*(?:ovn[ns]b_db\.db|/etc/(?:origin/)?ovn\b)")
_SERVER_ID = re.compile(r"(\bkick (?:OVN_\w+ )?)[0-9a-f][0-9a-f-]{3,}")
_SHORT_NAMES = {"deployment": "deploy", "daemonset": "ds", "pod": "po", "node": "no"}
_RESOURCE = re.compile(r" (deployment|daemonset|pod|node|deploy|ds|po|no)s?(?:\.apps)?(?:[ /]|$)")


class Role(Enum):
    """The purpose of a command."""

    CHANGE = auto()
    BACKUP = auto()
    SLEEP = auto()
    WAIT = auto()
    """A command that blocks until a condition holds, such as ``kubectl rollout status``."""
    CHECK = auto()
    """A query of a database's status or of the readiness of pods."""
    QUERY = auto()
    """Any other command that changes nothing. It may be a check, a lookup or logging."""


@dataclass(frozen=True, slots=True)
class CommandStep:
    """A command of a run. A polling loop has one step for each of its queries.

    Attributes:
        text: The command without generated names, dates and temporary paths.
        targets: The databases and workloads that the command changes, backs up or observes.
        effects: The kinds of change that the command makes. They do not depend on its syntax or on node names.
        polled_until: The time of the last poll that did not end the loop, or None if the command was not repeated.
    """

    command: ExecutedCommand
    role: Role
    text: str
    targets: frozenset[str] = frozenset()
    effects: frozenset[str] = frozenset()
    polled_until: float | None = None

    @property
    def is_wait(self) -> bool:
        return self.role is Role.WAIT or self.polled_until is not None

    @property
    def seconds(self) -> float:
        """The duration of a sleep, or 0 for any other step."""
        return float(self.command.source.typed.split()[1]) if self.role is Role.SLEEP else 0.0


def list_steps(run: ScriptRun) -> list[CommandStep]:
    """Return the steps of ``run`` in order, without the repetitions and the sleeps of its polling loops."""
    result: list[CommandStep] = []
    poll_sleeps = _find_short_poll_sleeps(run.commands)
    since_change: list[CommandStep] = []
    for step in (step for command in run.commands for step in _classify(command)):
        if step.effects:
            result += [*_merge_polls(since_change), step]
            since_change = []
        else:
            since_change.append(step)
    return [step for step in (*result, *_merge_polls(since_change)) if step.command.site not in poll_sleeps]


def _find_short_poll_sleeps(commands: Sequence[ExecutedCommand]) -> set[CallSite]:
    """Return the short sleeps after which a command is repeated. A polling loop may also make changes."""
    seen, sleeps = set[CallSite](), set[CallSite]()
    for command, following in pairwise(commands):
        seen.add(command.site)
        program, _, argument = command.source.typed.partition(" ")
        if program == "sleep" and float(argument) <= _MAX_SHORT_SLEEP and following.site in seen:
            sleeps.add(command.site)
    return sleeps


def _merge_polls(sequence: Sequence[CommandStep]) -> list[CommandStep]:
    """Merge the repetitions of each command in ``sequence``, and drop the sleeps between them."""
    merged: dict[object, CommandStep] = {}
    last_index: dict[CallSite, int] = {}
    poll_sleeps = set[CallSite]()
    for index, step in enumerate(sequence):
        site = step.command.site
        if step.role is Role.SLEEP:
            merged[index] = step
            continue
        merged.setdefault(site, step)
        if site in last_index:
            sleeps = {other.command.site for other in sequence[last_index[site] : index] if other.role is Role.SLEEP}
            times = [other.command.source.at for other in sequence[last_index[site] : index + 1]]
            if sleeps or times[-1] - times[-2] >= _MIN_POLL_INTERVAL:
                merged[site] = replace(merged[site], polled_until=times[0])
                poll_sleeps |= sleeps
        last_index[site] = index
    return [step for step in merged.values() if step.command.site not in poll_sleeps]


def _classify(command: ExecutedCommand) -> Iterator[CommandStep]:
    typed = command.source.typed
    if typed.startswith("sleep "):
        yield CommandStep(command, Role.SLEEP, typed, MEMBERS)
        return
    words = normalize_command(shlex.split(typed)) if typed.startswith("kubectl ") else typed.split()
    plain = " ".join(words)
    text = _normalize(plain)
    if effects := _find_effects(command, plain):
        targets = _find_changed_targets(command, plain)
        yield CommandStep(command, Role.CHANGE, text, targets, effects)
        if _WAIT_OPTION.match(plain):
            yield CommandStep(command, Role.WAIT, "helm --wait", frozenset([CENTRAL]))
    elif databases := _find_backups(command, words):
        yield CommandStep(command, Role.BACKUP, text, databases)
    elif _WAIT.match(plain):
        yield CommandStep(command, Role.WAIT, text, _find_observed_targets(plain))
    elif _DATABASE_CHECK.search(plain) or _READINESS_CHECK.match(plain):
        yield CommandStep(command, Role.CHECK, text, _find_observed_targets(plain))
    elif _is_other_change(command, words):
        yield CommandStep(command, Role.CHANGE, text)
    else:
        is_relevant = _OBJECT_QUERY.match(plain) or words[0] == "ssh"
        yield CommandStep(command, Role.QUERY, text, _find_observed_targets(plain) if is_relevant else frozenset())


def _normalize(text: str) -> str:
    text = _SERVER_ID.sub(r"\1ID", GENERATED_POD_NAME.sub(r"\1-*", text))
    text = _RESOURCE.sub(lambda match: f" {_SHORT_NAMES.get(match[1], match[1])}/", text)
    return TIME_DEPENDENT_TEXT.sub("*", text)


def _find_effects(command: ExecutedCommand, text: str) -> frozenset[str]:
    """Return the kinds of change that ``command`` makes to the members, their nodes or their clients."""
    if not any(request.number for request in command.requests):
        return frozenset()
    observed = {
        " ".join([type(step).__name__, *(str(getattr(step, name, "")) for name in ("database", "workload"))])
        for step in command.steps
    }
    if observed:
        return frozenset(observed)
    if effects := find_effects(text) - {Effect.OTHER_CHANGE}:
        return frozenset(effect.name for effect in effects)
    if command.min_ready_seconds:
        # A value of 0 restores the default, so that command has another purpose than one that raises the value.
        return frozenset(f"minReadySeconds {name} {bool(value)}" for name, value in command.min_ready_seconds.items())
    if re.match(r"DELETE \S*/pods|POST \S*/eviction", text) and not _CLIENT.search(text):
        return frozenset([Effect.RESTARTS_POD.name])
    if re.match(r"kubectl (?:rollout restart|delete po)|DELETE \S*/pods", text):
        return frozenset(f"restart {name}" for name in _find_clients(text))
    return frozenset(re.findall(r"\buncordon\b|transfer-leadership", text))


def _find_changed_targets(command: ExecutedCommand, text: str) -> frozenset[str]:
    """Return the databases and workloads that ``command`` can disrupt."""
    targets = set[str]()
    for step in command.steps:
        if isinstance(step, steps.Kick):
            targets |= {str(step.database), CENTRAL}
        elif isinstance(step, steps.SetEnv) and step.workload != CENTRAL:
            targets.add(step.workload)
        elif not isinstance(step, steps.PauseRollout):
            targets |= MEMBERS
    if command.steps or command.min_ready_seconds or "uncordon" in text:
        return frozenset(targets)
    return _find_clients(text) or MEMBERS


def _find_backups(command: ExecutedCommand, words: list[str]) -> frozenset[str]:
    """Return the databases that ``command`` backs up."""
    text = " ".join(words)
    dumped = {name for request in command.requests for name in BACKUP_COMMAND.findall(request.what)}
    if dumped:
        return frozenset(dumped)
    is_copy = _FILE_COPY.search(text) is not None and not installs_database_file(words)
    if is_copy or re.search(r"ovsdb-client .*\bbackup\b", text):
        return _find_databases(text)
    return frozenset()


def _find_observed_targets(text: str) -> frozenset[str]:
    if _DATABASE_CHECK.search(text):
        return _find_databases(text)
    return _find_clients(text) or frozenset([NODES if _NODE_QUERY.match(text) else CENTRAL])


def _find_databases(text: str) -> frozenset[str]:
    """Return the databases that ``text`` names, or both if it names none."""
    return frozenset(f"{''.join(groups)[0].lower()}b" for groups in _DATABASE.findall(text)) or DATABASE_NAMES


def _find_clients(text: str) -> frozenset[str]:
    return frozenset("ovs-ovn" if "ovs" in name else name for name in _CLIENT.findall(text))


def _is_other_change(command: ExecutedCommand, words: list[str]) -> bool:
    """Return whether ``command`` may change something. The lab counts most remote commands as changes."""
    if words[0] == "ssh":
        words = strip_wrappers(words[2:]) or ["true"]
    return any(request.number for request in command.requests) and not is_irrelevant_command(words)
