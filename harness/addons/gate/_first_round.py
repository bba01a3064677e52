"""Select the cases that ``--at-least first-round`` requires: each fault type at each step, on each cluster size."""

from __future__ import annotations

from collections.abc import Iterable

from harness.addons.gate.cluster_matrix import ClusterVariant
from harness.addons.gate.stages import StageCase


def split_first_round(cases: Iterable[StageCase]) -> tuple[list[StageCase], list[StageCase]]:
    """Split single-fault ``cases`` into a smallest set that covers the first round, and all other cases.

    The first round starts with the faults at changed steps. It is otherwise ordered by cluster, because adjacent cases
    on the same cluster share the simulation up to their fault.
    """
    first_round: dict[tuple[int, int, str], StageCase] = {}
    others: list[StageCase] = []
    for stage_case in cases:
        (hit,) = stage_case.case.hits
        if first_round.setdefault((stage_case.variant.members, hit.step, hit.trouble), stage_case) is not stage_case:
            others.append(stage_case)
    ranks: dict[ClusterVariant, int] = {}
    for stage_case in first_round.values():
        ranks.setdefault(stage_case.variant, len(ranks))
    return sorted(first_round.values(), key=lambda item: (not item.is_at_changed_step, ranks[item.variant])), others
