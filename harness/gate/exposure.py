"""Measure a procedure's exposure (:mod:`harness.rehearsal.exposure`) for each tested cluster size, and format it."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from harness.gate.cluster_matrix import ClusterVariant
from harness.rehearsal.case import Case
from harness.rehearsal.exposure import Exposure, FailureCost
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict
from harness.report.rehearsal.exposure import exposure_data, exposure_facts


@dataclass(frozen=True, slots=True)
class ClusterExposure:
    """The exposure on the cluster ``variant``, and the cost of a failure on all clusters of the same size."""

    variant: ClusterVariant
    exposure: Exposure
    cost: FailureCost


def find_exposures(
    runs: Sequence[tuple[str, ClusterVariant, RunSummary]], measure: Callable[[Case], Exposure | None]
) -> tuple[ClusterExposure, ...]:
    """Return the longest exposure for each cluster size that has one. ``runs`` has (stage, cluster, result) tuples.

    Only clusters on which the procedure finished without faults and without pauses are considered. ``measure`` returns
    the exposure of such a run.
    """
    longest: dict[int, tuple[ClusterVariant, RunSummary]] = {}
    costs: dict[int, FailureCost] = {}
    for stage, variant, summary in runs:
        if variant.known_failure:
            continue
        costs.setdefault(variant.members, FailureCost()).add(summary)
        is_baseline = stage == "calm" and not summary.case.pace and summary.verdict is Verdict.DONE
        if is_baseline and summary.lowest <= 0:
            previous = longest.get(variant.members)
            if previous is None or summary.at_zero > previous[1].at_zero:
                longest[variant.members] = variant, summary
    exposures = []
    for members, (variant, summary) in sorted(longest.items()):
        exposure = measure(summary.case)
        if exposure is not None and exposure.steps:
            exposures.append(ClusterExposure(variant, exposure, costs[members]))
    return tuple(exposures)


def format_exposures(exposures: Sequence[ClusterExposure]) -> Iterator[tuple[str, str]]:
    """Yield the (label, text) pairs that describe each exposure."""
    for item in exposures:
        yield from exposure_facts(item.exposure, item.cost, item.variant.description)


def serialize_exposures(exposures: Sequence[ClusterExposure], replay: Callable[[Case], str]) -> list[dict[str, Any]]:
    """Return the exposures as JSON data. ``replay`` returns the replay command of a case."""
    return [
        {"cluster": str(item.variant), **(exposure_data(item.exposure, item.cost, replay) or {})} for item in exposures
    ]
