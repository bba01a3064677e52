"""Select the cases that ``--at-least first-round`` requires: each fault type at each step, on each cluster size."""

from __future__ import annotations

from collections.abc import Iterable

from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.stages import Combination, StageCase
from harness.rehearsal.case import Position


def split_first_round(cases: Iterable[StageCase]) -> tuple[list[StageCase], list[StageCase]]:
    """Split single-fault ``cases`` into a smallest set that covers the first round, and all other cases.

    The first round starts with the faults at changed steps. It is otherwise ordered by cluster, because adjacent cases
    on the same cluster share the simulation up to their fault. Step numbers differ between clusters, so a node fault
    is taken from a cluster on which the step lowers the fault tolerance, if there is one.
    """
    first_round: dict[Combination, StageCase] = {}
    others: list[StageCase] = []
    for stage_case in cases:
        combination = stage_case.combination
        chosen = first_round.setdefault(combination, stage_case)
        if _rank_case(stage_case) > _rank_case(chosen):
            first_round[combination] = stage_case
            others.append(chosen)
        elif chosen is not stage_case:
            others.append(stage_case)
    ranks: dict[ClusterVariant, int] = {}
    for stage_case in first_round.values():
        ranks.setdefault(stage_case.variant, len(ranks))
    return sorted(first_round.values(), key=lambda item: (not item.is_at_changed_step, ranks[item.variant])), others


def _rank_case(stage_case: StageCase) -> tuple[bool, bool]:
    (fault,) = stage_case.case.planned_faults
    return stage_case.is_at_changed_step, fault.position is Position.TOLERANCE and bool(fault.node)
