"""Tests for generating single faults and pairwise-covering combinations of faults."""

from dataclasses import replace
from itertools import combinations, islice

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case, Position
from harness.rehearsal.faults.catalogue import get_fault
from harness.rehearsal.search import fault_plans
from harness.rehearsal.search.single_faults import InjectionPoint, single_faults
from harness.rehearsal.statistics import fault_step_combinations
from harness.tape import ScheduleSource

CASE = Case(PlanRequest("guarded", "remove", "c"), ClusterSpec(versions=V1_17_6))
INJECTION_POINTS = [
    InjectionPoint(step, "", Position.BEFORE, tuple((node, ()) for node in "abc"[: 2 + step % 2])) for step in range(6)
]
FAULT_TYPES = [get_fault(name) for name in ("crash", "partition", "lost-answer", "operator-dies")]


@pytest.mark.parametrize("sizes", [(2, 2), (3, 4, 5), (7, 3, 3, 2, 6), (1, 1, 9)])
def test_pairwise_array_covers_every_value_pair_in_few_rows(sizes: tuple[int, ...]) -> None:
    rows = list(fault_plans.covering_rows(sizes))
    covered = {(a, row[a], c, row[c]) for row in rows for a, c in combinations(range(len(sizes)), 2)}
    assert covered == set(fault_plans.value_pairs(sizes))
    minimum_rows = sorted(sizes)[-1] * sorted(sizes)[-2]
    assert minimum_rows <= len(rows) <= 2 * minimum_rows
    assert list(fault_plans.covering_rows(sizes)) == rows


def test_pairwise_array_respects_constraint_and_covers_allowed_pairs() -> None:
    sizes = (4, 4, 3)

    def meets(a: int, b: int, c: int, d: int) -> bool:
        return (a, c) != (0, 1) or b <= d

    rows = list(fault_plans.covering_rows(sizes, meets))
    assert all(row[0] <= row[1] for row in rows)
    covered = {(a, row[a], c, row[c]) for row in rows for a, c in combinations(range(3), 2)}
    assert covered == set(fault_plans.value_pairs(sizes, meets))


def test_pairwise_array_omits_pair_that_fits_no_valid_row() -> None:
    rows = list(fault_plans.covering_rows((2, 2, 1), lambda a, b, c, d: (c, b) != (2, 1)))
    assert rows == [(0, 0, 0)]


def test_fault_pairs_cover_steps_fault_types_and_nodes() -> None:
    generated = list(fault_plans.covering_fault_pairs(CASE, INJECTION_POINTS, FAULT_TYPES))
    everything = list(fault_plans.all_pairs(CASE, INJECTION_POINTS, FAULT_TYPES))
    assert len(generated) < len(everything) / 5
    assert {case.planned_faults for case in generated} <= {
        planned_faults for case in everything for planned_faults in (case.planned_faults, case.planned_faults[::-1])
    }
    for case in generated:
        first, second = case.planned_faults
        assert first.step <= second.step
        for fault in case.planned_faults:
            assert (fault.node == "") == (get_fault(fault.fault_name).operator_fault is not None)
            assert fault.node in ("", *(name for name, _ in INJECTION_POINTS[fault.step].nodes))
    steps = {(a.step, b.step) for a, b in (case.planned_faults for case in generated)}
    assert steps == {(a, b) for a in range(6) for b in range(a, 6)}
    fault_pairs = {(a.fault_name, b.fault_name) for a, b in (case.planned_faults for case in generated)}
    assert fault_pairs == {(a.name, b.name) for a in FAULT_TYPES for b in FAULT_TYPES}
    assert fault_step_combinations(generated) == fault_step_combinations(
        single_faults(CASE, INJECTION_POINTS, FAULT_TYPES)
    )


def test_cases_are_grouped_by_random_timing_schedule() -> None:
    cases = single_faults(CASE, INJECTION_POINTS[:1], FAULT_TYPES[:1])
    generated = [case.source for case in fault_plans.with_schedules(cases, (ScheduleSource(), ScheduleSource(3, 2)))]
    assert generated == [ScheduleSource(), ScheduleSource(), ScheduleSource(3, 2), ScheduleSource(3, 2)]


def test_timing_schedules_start_with_requested_seed_then_mix_uniform_and_prioritized() -> None:
    assert fault_plans.schedules(1) == [ScheduleSource()]
    generated = fault_plans.schedules(9, 5)
    assert generated[0] == ScheduleSource(5)
    assert len(set(generated)) == 9
    assert {source.depth for source in generated[1:]} == {0, 2, 3, 4}


@pytest.mark.parametrize("count", [0, 1, 2, 3, 64, 65, 1000])
def test_shuffled_yields_each_number_once(count: int) -> None:
    generated = list(fault_plans.shuffled_indexes(count))
    assert sorted(generated) == list(range(count))
    assert count < 3 or generated != sorted(generated)


def test_all_pairs_lists_each_ordered_pair_once_per_schedule() -> None:
    planned_faults = [single.planned_faults[0] for single in single_faults(CASE, INJECTION_POINTS, FAULT_TYPES)]
    generated = list(fault_plans.all_pairs(CASE, INJECTION_POINTS, FAULT_TYPES, fault_plans.schedules(2)))
    assert len(generated) == len(set(generated))
    both = set(combinations(planned_faults, 2))
    assert {(case.planned_faults, case.seed) for case in generated} == {
        (pair, seed) for pair in both for seed in (None, 1)
    }


def test_all_pairs_is_lazy_and_starts_with_representative_sample() -> None:
    points = [replace(INJECTION_POINTS[0], step=step) for step in range(500)]
    generated = fault_plans.all_pairs(CASE, points, FAULT_TYPES)
    assert len(generated) > 4_000_000
    first = [case.planned_faults for case in islice(generated, 300)]
    assert {planned_fault.fault_name for planned_faults in first for planned_fault in planned_faults} == {
        fault.name for fault in FAULT_TYPES
    }
    assert all(
        any(low <= planned_fault.step < low + 50 for planned_faults in first for planned_fault in planned_faults)
        for low in range(0, 500, 50)
    )


def test_fault_order_covers_every_step_and_fault_type_early() -> None:
    singles = single_faults(CASE, INJECTION_POINTS, FAULT_TYPES)
    planned_faults = [case.planned_faults[0] for case in fault_plans.order_in_rounds(singles)]
    assert sorted(map(str, planned_faults)) == sorted(str(case.planned_faults[0]) for case in singles)
    tried = [(planned_fault.step, planned_fault.fault_name) for planned_fault in planned_faults]
    first = tried[: len(INJECTION_POINTS) * 2]
    assert {step for step, _ in first} == {point.step for point in INJECTION_POINTS}
    assert {name for _, name in first} == {fault.name for fault in FAULT_TYPES}
    combination_count = len(INJECTION_POINTS) * len(FAULT_TYPES)
    assert len(set(tried[:combination_count])) == combination_count, "every combination must appear before any repeats"
    mutating_steps = {INJECTION_POINTS[-1].step}
    steps = [case.planned_faults[0].step for case in fault_plans.order_in_rounds(singles, mutating_steps)]
    assert set(steps[: len(FAULT_TYPES)]) == mutating_steps, "mutating steps must come first"
