"""Measure a plan's exposure (:mod:`harness.rehearsal._exposure`) for each cluster size that the gate has tested."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from harness.addons.gate.cluster_matrix import ClusterVariant
from harness.rehearsal._exposure import Exposure, FailureCost, measure_exposure
from harness.rehearsal.single_run import RunSummary, Verdict


@dataclass(frozen=True, slots=True)
class ClusterExposure:
    """The exposure on the cluster ``variant``, and the cost of a failure on all clusters of the same size."""

    variant: ClusterVariant
    exposure: Exposure
    cost: FailureCost


def find_exposures(runs: Sequence[tuple[str, ClusterVariant, RunSummary]]) -> tuple[ClusterExposure, ...]:
    """Return the longest exposure for each cluster size that has one. ``runs`` has (stage, cluster, result) tuples.

    Only clusters on which the plan finished without faults and without pauses are considered.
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
    exposures = [
        ClusterExposure(variant, measure_exposure(summary.case), costs[members])
        for members, (variant, summary) in sorted(longest.items())
    ]
    return tuple(item for item in exposures if item.exposure.steps)
