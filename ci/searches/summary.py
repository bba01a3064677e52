"""Add up the results of each search, save them with the report, and describe them."""

import json
import math
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from ci.searches.state import State

FILE = "searches.json"
"""The file in the ``--ovn-report`` directory that holds the totals and the failed states."""
MAX_DESCRIPTION_LENGTH = 300


@dataclass(frozen=True)
class CaseResult:
    search: str
    is_stored: bool
    planned: int
    at_least: dict[str, float]
    max_failed: float
    state: State
    labels: list[str]
    is_red: bool
    other_failures: list[str]
    replay: str

    @property
    def has_failed(self) -> bool:
        return self.is_red or bool(self.other_failures)


@dataclass(frozen=True)
class Total:
    """The results of either the stored or the new states of one search."""

    search: str
    is_stored: bool
    states: int
    labels: dict[str, int]
    unmet_bounds: list[str]
    failures: list[dict[str, Any]]
    """The failed cases, each with the keys ``is_red``, ``other_failures``, ``state`` and ``replay``."""


def add_up(results: Iterable[CaseResult]) -> list[Total]:
    groups: dict[tuple[str, bool], list[CaseResult]] = defaultdict(list)
    for result in results:
        groups[result.search, result.is_stored].append(result)
    return [_add_up_group(groups[key]) for key in sorted(groups)]


def _add_up_group(results: Sequence[CaseResult]) -> Total:
    first = results[0]
    labels = Counter(label for result in results for label in result.labels)
    failures = [
        {key: getattr(result, key) for key in ("is_red", "other_failures", "state", "replay")}
        for result in results
        if result.has_failed
    ]
    return Total(
        search=first.search,
        is_stored=first.is_stored,
        states=len(results),
        labels=dict(sorted(labels.items())),
        unmet_bounds=list(_describe_unmet_bounds(results, labels)),
        failures=failures,
    )


def _describe_unmet_bounds(results: Sequence[CaseResult], labels: Counter[str]) -> Iterator[str]:
    first, states = results[0], len(results)
    if states < first.planned:
        return  # The shares in a part of a search vary too much for a useful bound.
    for label, share in first.at_least.items():
        if labels[label] < share * states:
            cause = f"{labels[label]} of {states} states count as {label}, but at least {share:.0%} must"
            yield f"the search is vacuous ({cause}) -> fix its generator, or run more states"
    failed = sum(result.has_failed and not result.is_red for result in results)
    allowed = math.ceil(first.max_failed * states)
    if failed > allowed:
        yield f"too many other failures ({failed} of {states} states, but at most {allowed} may fail) -> replay them"


def save(totals: Sequence[Total], directory: Path) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    (directory / FILE).write_text(json.dumps([asdict(total) for total in totals], indent=1) + "\n", encoding="utf-8")


def describe(totals: Sequence[Total]) -> list[str]:
    """Return the size of the searches, and each failure with its replay command."""
    if not totals:
        return []
    stored = sum(total.states for total in totals if total.is_stored)
    new = sum(total.states for total in totals if not total.is_stored)
    lines = [f"searches: {stored} stored states, {new} new states"]
    for total in totals:
        title = f"{total.search}, {'stored' if total.is_stored else 'new'} states"
        for bound in total.unmet_bounds:
            lines.append(f"failed: {title}: {bound}")
        red = [failure for failure in total.failures if failure["is_red"]]
        others = [failure for failure in total.failures if not failure["is_red"]]
        if red:
            lines.append(f"failed: {title}: {len(red)} of {total.states}")
            lines += [f"    {failure['replay']}" for failure in red]
        if others:
            lines.append(f"other failures: {title}: {len(others)} of {total.states}")
        for failure in others:
            # The last line of a long description is its conclusion. The report has the whole text.
            description = "; ".join(text.strip().rpartition("\n")[2] for text in failure["other_failures"])
            lines += [f"  {description[:MAX_DESCRIPTION_LENGTH]}", f"    {failure['replay']}"]
    return lines
