"""Find the backups, waits and checks of a baseline that a script no longer has.

The runs cannot be trusted to reveal such a loss, because the lab is faster and more reliable than a real cluster.
A safeguard belongs to the changes around it. The script must have it, or a replacement, between the same changes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher
from itertools import takewhile

from harness.cluster import CENTRAL
from harness.gate.baselines.command_steps import DATABASE_NAMES, CommandStep, Role
from harness.procedures import steps

_TIMING_MARGIN_SECONDS = 10.0
"""The time by which a wait may end earlier than in the baseline, for example because another member is the leader."""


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
