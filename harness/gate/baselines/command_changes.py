"""Compare the commands that a script or runbook ran without faults with those that its baseline ran.

Each command is classified as a change or as a safeguard, which is a backup, a wait or a check. New and moved changes
are only listed, because the runs test them. A lost safeguard or a dropped change is an error until it is approved.

The runs cannot be trusted to reveal a lost safeguard, because the lab is faster and more reliable than a real cluster.
A safeguard belongs to the changes around it. The script must have it, or a replacement, between the same changes.
"""

import os
import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from difflib import SequenceMatcher
from enum import Enum, auto
from itertools import pairwise, takewhile
from pathlib import Path
from typing import NamedTuple

from harness.cluster import CENTRAL
from harness.cluster.runs.lab_state import StopReason
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.nodes.containers import CallSite
from harness.gate.baselines.approvals import ComparisonFinding
from harness.gate.baselines.step_changes import COMPARISON_FIX, RULES_BY_ID, StepChanges
from harness.gate.baselines.stub_calls import find_dropped_stub_calls
from harness.gate.bash_comparison import GENERATED_POD_NAME, TIME_DEPENDENT_TEXT
from harness.gate.script_evaluation import BACKUP_COMMAND
from harness.procedures import steps
from harness.runbooks.command_table import installs_database_file
from harness.runbooks.execution.attribution import describe_change
from harness.runbooks.execution.observed_changes import ExecutedCommand
from harness.runbooks.execution.plan_executor import PLAN_CLIENT
from harness.runbooks.execution.result import ScriptRun
from harness.runbooks.lint import ERROR
from harness.runbooks.lint.base import SourceLine
from harness.runbooks.unreached import Effect, find_effects
from harness.shell.cmdline.effects import is_irrelevant_command
from harness.shell.cmdline.normalize import normalize_command, strip_wrappers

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

_TIMING_MARGIN_SECONDS = 10.0
"""The time by which a wait may end earlier than in the baseline, for example because another member is the leader."""

_CONDITIONAL_EFFECTS = frozenset((Effect.RESTARTS_POD.name, "transfer-leadership"))
"""The changes that scripts often make only for the current leader, so that a correct run may lack them."""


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


@dataclass(frozen=True, slots=True)
class _Phase:
    """The steps between two changes. ``started_at`` is the time of the first change, or of the run's first step."""

    steps: Sequence[CommandStep]
    started_at: float

    @classmethod
    def between(cls, sequence: Sequence[CommandStep], start: int, end: int) -> _Phase:
        started_at = sequence[max(start, 0)].command.source.at if sequence else 0.0
        return cls(sequence[start + 1 : end], started_at)


class SafeguardComparison:
    """Compares the safeguards in the steps ``old`` of a baseline with those in the steps ``new`` of a script."""

    def __init__(self, old: Sequence[CommandStep], new: Sequence[CommandStep]) -> None:
        self._old, self._new = old, new
        self._matches = _match_changes(old, new)

    def find_lost(self) -> Iterator[tuple[CommandStep, int]]:
        """Yield each lost safeguard of the baseline, and the index of the script's step before which it is missing."""
        for index, step in enumerate(self._old):
            if step.role is Role.BACKUP:
                if not self._has_backup(step):
                    yield step, 0
            elif step.role is not Role.CHANGE and step.targets:
                start, end = self._find_old_bounds(index)
                if start >= 0 and start not in self._matches and end < len(self._old):
                    continue  # The step waits for a change that the script does not make, or did not need in this run.
                new_start, new_end = self._find_new_bounds(index)
                old, new = _Phase.between(self._old, start, end), _Phase.between(self._new, new_start, new_end)
                if not self._is_kept(step, old, new, is_first=start < 0, is_last=end == len(self._old)):
                    yield step, new_start + 1

    def _has_backup(self, backup: CommandStep) -> bool:
        """Return whether the script has ``backup``. One backup before the first change makes later ones optional."""
        is_early = any(step is backup for step in _list_preparations(self._old))
        candidates = _list_preparations(self._new) if is_early else self._new
        return backup.targets <= {name for step in candidates if step.role is Role.BACKUP for name in step.targets}

    def _list_related_changes(self, index: int) -> list[int]:
        targets = self._old[index].targets
        return [at for at, step in enumerate(self._old) if step.role is Role.CHANGE and step.targets & targets]

    def _find_old_bounds(self, index: int) -> tuple[int, int]:
        related = self._list_related_changes(index)
        start = max((at for at in related if at < index and _needs_wait(self._old[at])), default=-1)
        return start, min((at for at in related if at > index), default=len(self._old))

    def _find_new_bounds(self, index: int) -> tuple[int, int]:
        """Return the indexes of the script's changes that correspond to those around the baseline's step ``index``."""
        related = [at for at in self._list_related_changes(index) if at in self._matches]
        earlier = [self._matches[at] for at in related if at < index and _needs_wait(self._old[at])]
        start = earlier[-1] if earlier else -1
        later = (self._matches[at] for at in related if at > index)
        return start, min((at for at in later if at > start), default=len(self._new))

    def _is_kept(self, step: CommandStep, old: _Phase, new: _Phase, *, is_first: bool, is_last: bool) -> bool:
        old_texts = {other.text for other in old.steps}
        safeguards = [other for other in new.steps if other.role in (Role.WAIT, Role.CHECK, Role.QUERY)]
        added = [other for other in safeguards if other.text not in old_texts]
        if step.role is Role.SLEEP:
            return any(other.is_wait for other in added) or _has_sleep(step, old, new)
        if step.role is Role.QUERY:
            # A plain query may be logging or a lookup. It is a check only if it is polled or ends the script.
            if not step.is_wait and (is_first or not is_last):
                return True
            candidates = safeguards
        else:
            candidates = [other for other in safeguards if other.text == step.text] + added
        if _covers([other for other in candidates if _is_as_strong(other, new, step, old)], step):
            return True
        # In the middle of a script, a single status query often only looks up a server ID, and can be moved.
        is_movable = not (step.is_wait or is_first or is_last)
        return is_movable and _count_checks(self._new, step) >= _count_checks(self._old, step)


def _match_changes(old: Sequence[CommandStep], new: Sequence[CommandStep]) -> dict[int, int]:
    """Map the index of each change in ``old`` to that of the change in ``new`` that has the same effects, if any."""
    old_changes, new_changes = ([at for at, step in enumerate(sequence) if step.effects] for sequence in (old, new))
    old_effects, new_effects = [old[at].effects for at in old_changes], [new[at].effects for at in new_changes]
    blocks = SequenceMatcher(None, old_effects, new_effects, autojunk=False).get_matching_blocks()
    matches = {
        old_changes[block.a + offset]: new_changes[block.b + offset] for block in blocks for offset in range(block.size)
    }
    for index in old_changes:  # Match the changes that were moved, split or merged.
        free = (at for at in new_changes if old[index].effects & new[at].effects and at not in matches.values())
        if index not in matches and (moved := next(free, None)) is not None:
            matches[index] = moved
    return matches


def _needs_wait(change: CommandStep) -> bool:
    """Return whether the cluster reacts to ``change``. It does not react to the cleanup of a node that has left."""
    effects = change.command.steps
    return not effects or not all(isinstance(effect, steps.RemoveFile | steps.DeleteNode) for effect in effects)


def _list_preparations(sequence: Sequence[CommandStep]) -> list[CommandStep]:
    return list(takewhile(lambda step: step.role is not Role.CHANGE or not step.targets, sequence))


def _has_sleep(sleep: CommandStep, old: _Phase, new: _Phase) -> bool:
    """Return whether ``new`` sleeps long enough in total, or else whether ``sleep`` is not the missing one."""
    # The length of a sleep is an estimate, so the runs decide whether a somewhat shorter one is enough.
    if sum(step.seconds for step in new.steps) > sum(step.seconds for step in old.steps) / 2:
        return True
    old_count, new_count = (sum(step.text == sleep.text for step in phase.steps) for phase in (old, new))
    return new_count >= old_count


def _is_as_strong(other: CommandStep, new: _Phase, step: CommandStep, old: _Phase) -> bool:
    """Return whether the script's step ``other`` can take the place of the baseline's ``step``."""
    if other.is_wait:
        return True
    if step.role is Role.WAIT:
        return False
    if step.polled_until is None:
        return step.role is Role.QUERY or other.role is Role.CHECK
    # A loop that ends at its first poll looks like a single query. It must then come late enough to have succeeded.
    return other.command.source.at - new.started_at >= step.polled_until - old.started_at - _TIMING_MARGIN_SECONDS


def _covers(candidates: Sequence[CommandStep], step: CommandStep) -> bool:
    targets = {name for other in candidates for name in other.targets}
    if targets & DATABASE_NAMES:  # A server that responds also shows that its pod runs.
        targets.add(CENTRAL)
    return step.targets <= targets


def _count_checks(sequence: Sequence[CommandStep], check: CommandStep) -> int:
    return sum(step.role in (Role.CHECK, Role.WAIT) and check.targets <= step.targets for step in sequence)


_PROBLEMS = {
    Role.CHANGE: "a change of the baseline is missing",
    Role.BACKUP: "a backup of the baseline is missing, or comes after the first change",
    Role.SLEEP: "a sleep of the baseline is missing or much shorter",
    Role.WAIT: "a wait of the baseline is missing",
    Role.CHECK: "a check of the baseline is missing",
    Role.QUERY: "a check of the baseline is missing",
}


class _Loss(NamedTuple):
    """A step that the script has lost. ``position`` is the index of the step at which it is reported."""

    step: CommandStep
    position: int
    problem: str


def compare_commands(old_run: ScriptRun, new_run: ScriptRun, old_path: Path, new_path: Path) -> StepChanges:
    """Compare the fault-free run of the baseline ``old_path`` with that of the script ``new_path``.

    The two runs may have other arguments, nodes and releases.
    """
    old, new = list_steps(old_run), list_steps(new_run)
    losses = list(_find_losses(old_run, new_run, old, new))

    def describe_old(step: CommandStep) -> str:
        source = step.command.source
        if source.file:  # The baseline may be in a temporary directory, so name its libraries as the script does.
            relative = os.path.relpath(source.file, old_path.parent)
            source = replace(source, files=(os.path.normpath(new_path.parent / relative),))
        return _describe(source, step.command.min_ready_seconds)

    removed, added = _diff(old, new)
    lost = [loss.step for loss in losses]
    # Equal commands can make the diff select another occurrence than the one that was lost.
    removed = [step for step in removed if all(step.text != other.text for other in lost)] + lost
    removed.sort(key=lambda step: step.command.source.at)
    lines = [f"- baseline {describe_old(step)}" for step in removed]
    lines += [f"+ {_describe(step.command.source, step.command.min_ready_seconds)}" for step in added]
    findings: dict[str, ComparisonFinding] = {}
    for loss in losses:
        source = new[min(loss.position, len(new) - 1)].command.source if new else RecordedRequest(0.0, "", "")
        seen = f"{loss.problem} ({describe_old(loss.step)})"
        finding = _build_finding(loss.step, source.file or str(new_path), source.line or 1, seen)
        lost_at = loss.step.command.source
        baseline_source = SourceLine(lost_at.file or str(old_path), lost_at.line)
        findings.setdefault(seen, replace(finding, baseline_source=baseline_source))
    return StepChanges(tuple(dict.fromkeys(lines)), tuple(findings.values()))


def _find_losses(
    old_run: ScriptRun, new_run: ScriptRun, old: Sequence[CommandStep], new: Sequence[CommandStep]
) -> Iterator[_Loss]:
    if old_run.stopped or new_run.code != 0:
        return  # The run is incomplete, which the gate reports anyway.
    for call in find_dropped_stub_calls(old_run, new_run):
        position = sum(step.command.source.at < call.source.at for step in old)
        yield _Loss(
            CommandStep(call, Role.CHANGE, call.source.typed), position, "a stub call of the baseline is missing"
        )
    if _applies_plan(new_run) and not _applies_plan(old_run):
        return  # A plan has its own backups, waits and checks.
    if old_run.code != 0:  # The baseline's last wait or check has failed, so a fix may have to change it.
        old = old[: max((index + 1 for index, step in enumerate(old) if step.effects), default=0)]
    reported = set[tuple[str, int, str]]()
    for step, index in SafeguardComparison(old, new).find_lost():
        source = step.command.source
        if (source.file, source.line, step.text) in reported:
            continue  # The line repeats the same query for each pod.
        reported.add((source.file, source.line, step.text))
        yield _Loss(step, index, _PROBLEMS[Role.WAIT if step.is_wait else step.role])
    yield from _find_lowered_delays(old_run, new_run, old, new)
    old_effects, new_effects = ({effect for step in sequence for effect in step.effects} for sequence in (old, new))
    # A change may be dropped to fix the baseline's failure, or be replaced by a change of another kind.
    if not old_run.verdict[1] and new_effects <= old_effects:
        for index, step in enumerate(old):
            # A minReadySeconds that is no longer raised is reported above, and need not be restored.
            is_delay = bool(step.command.min_ready_seconds) and not any(
                other.command.min_ready_seconds for other in new
            )
            if step.effects - new_effects - _CONDITIONAL_EFFECTS and not is_delay:
                yield _Loss(step, index, _PROBLEMS[Role.CHANGE])


def _applies_plan(run: ScriptRun) -> bool:
    return any(change.client_name == PLAN_CLIENT for change in run.changes)


def _find_lowered_delays(
    old_run: ScriptRun, new_run: ScriptRun, old: Sequence[CommandStep], new: Sequence[CommandStep]
) -> Iterator[_Loss]:
    """Yield each ``minReadySeconds`` of the baseline that the script lowers, or does not keep during its rollout."""
    for old_index, step in enumerate(old):
        for workload, seconds in step.command.min_ready_seconds.items():
            values = [(other.command.min_ready_seconds.get(workload, 0), -at) for at, other in enumerate(new)]
            highest, negated_index = max(values, default=(0, 0))
            index = -negated_index if highest else old_index
            if highest < seconds:
                yield _Loss(step, index, f"minReadySeconds of {workload} is {highest} instead of {seconds}")
            elif workload == CENTRAL and _find_rollout_delay(new_run) < seconds <= _find_rollout_delay(old_run):
                yield _Loss(step, index, f"minReadySeconds of {workload} does not apply to the whole rollout")


def _find_rollout_delay(run: ScriptRun) -> float:
    """Return the lowest ``minReadySeconds`` that was in effect when a rollout stopped an ovn-central pod."""
    settings = [
        (command.source.at, command.min_ready_seconds[CENTRAL])
        for command in run.commands
        if CENTRAL in command.min_ready_seconds
    ]
    stops = [stop.at for stop in run.pod_stops if stop.reason is StopReason.ROLLOUT]
    # The first pod stops without a delay in any case.
    delays = (next((value for at, value in reversed(settings) if at <= stop), 0) for stop in stops[1:])
    return min(delays, default=float("inf"))


def _diff(old: Sequence[CommandStep], new: Sequence[CommandStep]) -> tuple[list[CommandStep], list[CommandStep]]:
    """Return the removed and the added steps. Omit queries, because they are often logging and depend on timing."""
    old, new = ([step for step in sequence if step.role not in (Role.CHECK, Role.QUERY)] for sequence in (old, new))
    old_keys, new_keys = ([_identify(step) for step in sequence] for sequence in (old, new))
    removed, added = list[CommandStep](), list[CommandStep]()
    matcher = SequenceMatcher(None, old_keys, new_keys, autojunk=False)
    for kind, old_start, old_end, new_start, new_end in matcher.get_opcodes():
        if kind != "equal":
            removed += old[old_start:old_end]
            added += new[new_start:new_end]
    return removed, added


def _identify(step: CommandStep) -> tuple[object, ...]:
    # The text of a library's request or of `kubectl apply` does not include the values that it sets.
    return step.text, *(effect.title for effect in step.command.steps), *step.command.min_ready_seconds.items()


def _describe(source: RecordedRequest, min_ready_seconds: dict[str, int]) -> str:
    text = describe_change(replace(source, client_name=""))
    if min_ready_seconds and "minReadySeconds" not in text:
        text += f" (minReadySeconds: {', '.join(map(str, min_ready_seconds.values()))})"
    return text


def _build_finding(step: CommandStep, file: str, line: int, seen: str) -> ComparisonFinding:
    rule = RULES_BY_ID[steps.Backup.changed if step.role is Role.BACKUP else steps.Step.changed]
    return ComparisonFinding(**asdict(replace(rule.finding(file, line, seen), level=ERROR, fix=COMPARISON_FIX)))
