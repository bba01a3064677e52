"""The options with which the gate runs.

The depth is a fixed list of cases, from which ``--runs``, ``--faults`` and ``--shard`` select.
"""

import re
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import Executor
from dataclasses import dataclass, field, replace
from itertools import islice
from pathlib import Path

from harness.cluster import Versions
from harness.errors import BadInput
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.rehearsal.case import PlannedFault
from harness.rehearsal.corpus import CorpusEntry
from harness.rehearsal.depth import QUICK_GATE_RUNS, Depth
from harness.rehearsal.faults.catalogue import SELECTABLE_FAULTS
from harness.rehearsal.single_run import RunSummary

MAX_SHARDS = 256
"""The largest number of shards. It is also the limit for a job matrix in GitHub Actions."""
_FAULT_NUMBERS = {name: number for number, name in enumerate(SELECTABLE_FAULTS)}


def _ignore_failure(_number: int, _run: RunSummary) -> None:
    """Do nothing. Unlike a lambda, this function can be pickled for the worker processes of ``gate --mutants``."""


@dataclass(frozen=True, slots=True)
class PullRequest:
    """The settings for gating a change, with which the gate blocks only new failures that are not approved.

    Attributes:
        approvals: The location and the reason of each approval, by digest.
        base_directory: A copy of the current directory from the base commit, if there is one.
    """

    approvals: Mapping[str, str] = field(default_factory=dict)
    base_directory: Path | None = None


@dataclass(frozen=True, slots=True)
class Shard:
    """The share ``number`` of ``count`` shares, which are numbered from 1."""

    number: int = 1
    count: int = 1

    def __str__(self) -> str:
        return f"{self.number}/{self.count}"

    @classmethod
    def parse(cls, text: str) -> Shard:
        """Parse ``I/N``. Raise :class:`BadInput` if it is invalid."""
        match = re.fullmatch(r"([0-9]{1,3})/([0-9]{1,3})", text)
        if match is None or not 1 <= int(match[1]) <= int(match[2]) <= MAX_SHARDS:
            why = f"expected I/N, where I is between 1 and N, and N is at most {MAX_SHARDS}"
            raise BadInput(f"invalid value for --shard: {text!r}", why=why, todo="for example: --shard 1/4")
        return cls(int(match[1]), int(match[2]))

    def select[T](self, cases: Iterable[T]) -> Iterator[T]:
        return islice(cases, self.number - 1, None, self.count)

    def includes(self, fault: PlannedFault) -> bool:
        """Return whether this shard runs ``fault``.

        One shard has all cases of a fault type at a step, so that it can tell by itself whether that is covered.
        """
        return (fault.step + _FAULT_NUMBERS[fault.fault_name]) % self.count == self.number - 1


@dataclass(frozen=True, slots=True)
class CaseSelection:
    """The cases that the gate may run. If ``faults`` is empty, it uses its default fault types."""

    faults: tuple[str, ...] = ()
    shard: Shard = Shard()

    def has_fault_types(self, faults: Iterable[PlannedFault]) -> bool:
        """Return whether the types of all ``faults`` are selected."""
        return not self.faults or all(fault.fault_name in self.faults for fault in faults)

    def includes(self, fault: PlannedFault) -> bool:
        """Return whether a run with the single fault ``fault`` is selected."""
        return self.has_fault_types((fault,)) and self.shard.includes(fault)


ALL_CASES = CaseSelection()


@dataclass(frozen=True, slots=True)
class GateSettings:
    """Options of the gate.

    Attributes:
        depth: The list of cases.
        runs: The limit on the number of runs that follow the first run of each release and hazard.
        budget: The timeout in seconds, or None for no timeout. It never selects cases.
        started_at: The time of ``clock`` from which the timeout is counted. All procedures of a command share it.
        profiles: The releases that decide the verdict.
        other_profiles: The releases that get one fault-free run, whose failure is only a warning.
        strict: Whether lint findings, and a script that cannot resume after a fault, fail the gate.
        corpus: The known failures whose scenarios are tested.
        max_real_replays: The number of failures to replay on real servers afterwards.
        should_stop: A callback that returns true when all work must stop. A timeout alone only ends the list of cases.
        selection: The fault types and the share of the cases to run.
        pool: An executor, such as Dask's, that runs the cases instead of ``jobs`` local processes.
        on_first_failure: A callback that receives the number and the result of the first failed run.
        checks_against_bash: Whether the first run of an interpreted script is repeated in real bash.
        pull_request: The settings for a changed or new procedure. Without them, every failure counts.
        measures_longest_stall: Whether all cases without a fault run, even after a write stall has failed the gate.
    """

    depth: Depth = Depth.STANDARD
    runs: int | None = None
    budget: float | None = None
    started_at: float = field(default_factory=time.monotonic)
    jobs: int = 1
    profiles: tuple[Versions, ...] = VERSION_PROFILES
    corpus: tuple[CorpusEntry, ...] = ()
    max_real_replays: int = 1
    time_scale: float = 0.1
    strict: bool = False
    clock: Callable[[], float] = time.monotonic
    should_stop: Callable[[], bool] = lambda: False
    selection: CaseSelection = ALL_CASES
    pool: Executor | None = None
    on_first_failure: Callable[[int, RunSummary], None] = _ignore_failure
    other_profiles: tuple[Versions, ...] = ()
    checks_against_bash: bool = True
    pull_request: PullRequest | None = None
    measures_longest_stall: bool = True

    @property
    def run_limit(self) -> int | None:
        """The limit on the runs that results from ``depth`` and ``runs``, or None if there is no limit."""
        return min(self.runs or QUICK_GATE_RUNS, QUICK_GATE_RUNS) if self.depth is Depth.QUICK else self.runs

    @property
    def all_profiles(self) -> tuple[Versions, ...]:
        return *self.profiles, *self.other_profiles

    def for_comparison(self) -> GateSettings:
        """Return the settings for a procedure that has a baseline, from which it always inherits failures."""
        return replace(self, pull_request=self.pull_request or PullRequest())

    def has_timed_out(self) -> bool:
        return self.budget is not None and self.clock() - self.started_at >= self.budget

    def is_expired(self) -> bool:
        """Return whether the gate was told to stop, or has timed out."""
        return self.should_stop() or self.has_timed_out()
