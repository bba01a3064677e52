"""The options with which the gate runs."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from concurrent.futures import Executor
from dataclasses import dataclass, field
from pathlib import Path

from harness.cluster import Versions
from harness.gate.cases.selection import ALL_CASES, CaseSelection
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.rehearsal.corpus import CorpusEntry
from harness.rehearsal.receipt import ALL
from harness.rehearsal.single_run import RunSummary


def _ignore_failure(_number: int, _run: RunSummary) -> None:
    """Do nothing. Unlike a lambda, this function can be pickled for the worker processes of ``gate --mutants``."""


@dataclass(frozen=True, slots=True)
class PullRequest:
    """The settings of ``--pull-request``, with which the gate runs a fixed list of cases and blocks only new failures.

    Attributes:
        approvals: The location and the reason of each approval, by digest.
        base_directory: A copy of the current directory from the base commit, if there is one.
    """

    approvals: Mapping[str, str] = field(default_factory=dict)
    base_directory: Path | None = None


@dataclass(frozen=True, slots=True)
class GateSettings:
    """Options of the gate.

    Attributes:
        budget: The time limit for all stages in seconds, or None for no limit.
        is_budget_strict: If false, a slow program gets a run on each release and in each stage despite the budget.
        runs: The limit on the number of runs. The first runs of all releases and hazards count as one.
        profiles: The releases that decide the verdict.
        other_profiles: The releases that get one fault-free run, whose failure is only a warning.
        strict: Whether lint findings, and a script that cannot resume after a fault, fail the gate.
        corpus: The known failures whose scenarios are tested.
        max_real_replays: The number of failures to replay on real servers afterwards, outside the budget.
        should_stop: A callback that returns true when the gate should stop.
        min_coverage: The coverage level that is required to pass (``--at-least``). Its cases run first.
        selection: The fault types and the share of the cases to run.
        pool: An executor, such as Dask's, that runs the cases instead of ``jobs`` local processes.
        on_first_failure: A callback that receives the number and the result of the first failed run.
        checks_against_bash: Whether the first run of an interpreted script is repeated in real bash.
        pull_request: The settings of a pull request. With them, ``budget`` is only a timeout.
    """

    budget: float | None = 60.0
    runs: int | None = None
    jobs: int = 1
    profiles: tuple[Versions, ...] = VERSION_PROFILES
    corpus: tuple[CorpusEntry, ...] = ()
    max_real_replays: int = 1
    time_scale: float = 0.1
    strict: bool = False
    clock: Callable[[], float] = time.monotonic
    should_stop: Callable[[], bool] = lambda: False
    min_coverage: str | None = None
    selection: CaseSelection = ALL_CASES
    pool: Executor | None = None
    on_first_failure: Callable[[int, RunSummary], None] = _ignore_failure
    is_budget_strict: bool = True
    other_profiles: tuple[Versions, ...] = ()
    checks_against_bash: bool = True
    pull_request: PullRequest | None = None

    @property
    def uses_fixed_list(self) -> bool:
        """Whether the list for pull requests runs. ``runs`` and ``--at-least all`` select other cases."""
        return self.pull_request is not None and self.runs is None and self.min_coverage != ALL

    @property
    def all_profiles(self) -> tuple[Versions, ...]:
        return *self.profiles, *self.other_profiles

    def is_expired(self, started_at: float, share: float = 1.0) -> bool:
        """Return whether the gate was told to stop, or has used up the fraction ``share`` of its time budget.

        The budget is counted from the time ``started_at``.
        """
        return self.should_stop() or (self.budget is not None and self.clock() - started_at >= self.budget * share)
