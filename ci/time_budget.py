"""Select the slow tests that CI has time for, with ``--tier ci``. The checkout's conftest.py loads this pytest plugin.

The candidates are the cases that ``make test-all`` runs in addition to ``make test``. CI runs these among them:

1. Every essential case, and every case whose function has no stored duration.
2. A fixed selection of the others, up to a time budget. It depends only on the tests and on the stored durations.
3. The remaining cases of the files in ``--changed-tests``, in that order, up to a second budget.
"""

from __future__ import annotations

import hashlib
import os
from collections import Counter
from collections.abc import Generator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from ci import durations, sampling
from ci.tiers import Tier, tier_of
from harness.pytest_plugin import backend_of
from tests.support.releases import RELEASES

FIXED_SECONDS = {durations.SIMULATED: 180, durations.REAL_SERVERS: 240}
"""The budget of the fixed selection in each stage. It is a sum of stored durations, which the workers share."""
CHANGED_SECONDS = {durations.SIMULATED: 300, durations.REAL_SERVERS: 240}
"""The additional budget of the changed test files in each stage."""

RELEASE_TESTS = "tests/migrations/test_released"
"""The prefix of the files that test the stored files of earlier releases."""

SUMMARY = pytest.StashKey[list[str]]()


@dataclass(frozen=True)
class Case:
    """A test with a stored duration."""

    test_id: str
    seconds: float
    is_essential: bool

    @property
    def file(self) -> str:
        return self.test_id.partition("::")[0]


@dataclass(frozen=True)
class Choice:
    """The cases of one stage, by the reason for which they run or do not run."""

    essential: list[Case]
    fixed: list[Case]
    changed: list[Case]
    omitted: list[Case]


def is_essential(item: pytest.Item) -> bool:
    if item.get_closest_marker("essential") or item.get_closest_marker("unsampled"):
        return True
    return item.nodeid.startswith(RELEASE_TESTS) and RELEASES[-1] in item.name


def rank(cases: Sequence[Case]) -> list[Case]:
    """Order the cases so that a budget covers many functions: one case of each, cheapest first, then the next one."""
    cases_per_function: Counter[str] = Counter()
    rounds: dict[Case, int] = {}
    for case in sorted(cases, key=lambda case: hashlib.sha256(case.test_id.encode()).digest()):
        function = case.test_id.partition("[")[0]
        cases_per_function[function] += 1
        rounds[case] = cases_per_function[function]
    return sorted(rounds, key=lambda case: (rounds[case], case.seconds))


def split_at_budget(cases: Sequence[Case], seconds: float) -> tuple[list[Case], list[Case]]:
    """Take each case in turn if it still fits into ``seconds``. Return the cases taken and the other cases."""
    taken, left = [], []
    for case in cases:
        if case.seconds <= seconds:
            seconds -= case.seconds
            taken.append(case)
        else:
            left.append(case)
    return taken, left


def choose(cases: Sequence[Case], changed_files: Sequence[str], stage: str) -> Choice:
    essential = [case for case in cases if case.is_essential]
    fixed, others = split_at_budget(rank([case for case in cases if not case.is_essential]), FIXED_SECONDS[stage])
    in_changed_files = [case for name in changed_files for case in others if case.file == name]
    changed, over_budget = split_at_budget(in_changed_files, CHANGED_SECONDS[stage])
    unchanged = [case for case in others if case.file not in changed_files]
    return Choice(essential, fixed, changed, omitted=[*over_budget, *unchanged])


def describe(choice: Choice, changed_files: Sequence[str], stage: str) -> list[str]:
    def count(cases: list[Case]) -> str:
        return f"{len(cases)} ({sum(case.seconds for case in cases):.0f} s)"

    summary = (
        f"expensive cases, {stage}: essential {count(choice.essential)}, fixed {count(choice.fixed)}, "
        f"changed {count(choice.changed)}, left to make test-all {count(choice.omitted)}"
    )
    lines = [summary]
    if over_budget := [case for case in choice.omitted if case.file in changed_files]:
        lines.append(f"cases of changed files that exceed the time budget, {stage}: {count(over_budget)}")
    return lines


def list_cases(config: pytest.Config, items: list[pytest.Item]) -> dict[str, list[Case]]:
    """Return the candidates that have a stored duration, by stage."""
    record = durations.load(config.rootpath)
    outside_sample = sampling.find_outside_sample(config, items)
    cases: dict[str, list[Case]] = {stage: [] for stage in FIXED_SECONDS}
    for item in items:
        stage = durations.stage_of(backend_of(item))
        seconds = durations.look_up(record, stage, item.nodeid)
        if seconds is not None and tier_of(item) is Tier.ALL and item not in outside_sample:
            cases[stage].append(Case(item.nodeid, seconds, is_essential=is_essential(item)))
    return cases


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--changed-tests",
        metavar="FILE",
        help="with --tier ci: a list of test files to run in addition, as `python -m ci.changed_tests` prints it",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.stash[SUMMARY] = []


def read_changed_files(config: pytest.Config) -> list[str]:
    name = config.getoption("changed_tests")
    return Path(name).read_text(encoding="utf-8").splitlines() if name else []


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> Generator[None]:
    """Choose the cases before ``-m`` and ``-k`` apply, so that they cannot change the selection.

    This wrapper finishes before that of ``ci.sampling``, which then counts only the cases that run.
    """
    if config.getoption("tier") != "ci" or os.environ.get(sampling.VARIABLE) == sampling.EVERY:
        return (yield)
    if not durations.load(config.rootpath):
        config.stash[SUMMARY].append(f"no durations found in {durations.FILE}, so all slow tests run -> make durations")
    changed_files = read_changed_files(config)
    choices = {stage: choose(cases, changed_files, stage) for stage, cases in list_cases(config, items).items()}
    omitted = {case.test_id for choice in choices.values() for case in choice.omitted}
    yield
    for stage in sorted({durations.stage_of(backend_of(item)) for item in items}):
        config.stash[SUMMARY] += describe(choices[stage], changed_files, stage)
    config.hook.pytest_deselected(items=[item for item in items if item.nodeid in omitted])
    items[:] = [item for item in items if item.nodeid not in omitted]
    if hasattr(config, "workeroutput"):
        config.workeroutput["time_budget"] = config.stash[SUMMARY]
    return None


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    """Copy the summary from an xdist worker. All workers select the same cases."""
    if lines := getattr(node, "workeroutput", {}).get("time_budget"):
        node.config.stash[SUMMARY] = lines


@pytest.hookimpl(trylast=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    for line in config.stash[SUMMARY]:
        terminalreporter.write_line(line)
