"""Order single faults so that the most revealing ones run first. ``bench/first_failure`` measures the result.

No case is dropped. Two cases with the same fault and the same cluster state often have different verdicts, because the
steps that follow differ.
"""

import zlib
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from harness.invariants.run_context import REACTION_SECONDS
from harness.rehearsal.case import PlannedFault, Position
from harness.rehearsal.faults.catalogue import COMMAND_FAULTS, GateOrder, get_fault
from harness.rehearsal.search.single_faults import InjectionPoint

INTERRUPTION = "operator-dies"
_COMMAND_FAULTS = tuple(fault.name for fault in COMMAND_FAULTS)
_INTERVALS = {GateOrder.EARLY: 1, GateOrder.BEFORE_STOP: 3, GateOrder.NORMAL: 3, GateOrder.LATE: 8}
"""How rarely a fault type is tried early."""


class FaultSite(NamedTuple):
    """The situation in which a fault would be injected, as a fault-free run shows it.

    Attributes:
        state: A summary of the cluster state.
        is_effective: Whether the fault is likely to have an effect. That is false for a node without a running member.
        stop: The number of a step that soon stops or removes another member than the fault's target, or 0.
    """

    state: Hashable
    is_effective: bool = True
    stop: int = 0


def order_faults(sites: Mapping[PlannedFault, FaultSite], salt: str = "") -> dict[PlannedFault, bool]:
    """Return the faults in ``sites`` in order, and for each whether it is revealing. ``salt`` varies the order."""

    def rank_in_step(fault: PlannedFault) -> tuple[bool, bool, int]:
        is_preferred = fault.position is (Position.TOLERANCE if fault.node else Position.DURING)
        return not sites[fault].is_effective, not is_preferred, zlib.crc32(f"{salt} {fault}".encode())

    faults = sorted(sites, key=rank_in_step)
    effective = [fault for fault in faults if sites[fault].is_effective]
    interruptions = (fault for fault in faults if fault.fault_name == INTERRUPTION)
    before_stops = (fault for fault in effective if sites[fault].stop and _get_order(fault) is GateOrder.BEFORE_STOP)
    lasting = (fault for fault in effective if fault.fault_name == "node-loss" or _is_slow_from_start(fault))
    failures_of_operator = [
        *_put_new_first(_keep_first(interruptions, lambda fault: fault.step), lambda fault: sites[fault].state),
        *(fault for fault in faults if fault.fault_name in _COMMAND_FAULTS),
    ]
    failures_of_members = [
        *_keep_first(before_stops, lambda fault: (sites[fault].stop, fault.fault_name)),
        *_keep_first(lasting, lambda fault: (sites[fault].state, fault.fault_name, fault.node)),
    ]
    ordered = dict.fromkeys([*_alternate_types(failures_of_operator), *_alternate_types(failures_of_members)], True)
    for fault in _order_by_novelty(faults, sites):
        ordered.setdefault(fault, False)
    return ordered


def _get_order(fault: PlannedFault) -> GateOrder:
    return get_fault(fault.fault_name).gate_order


def _is_slow_from_start(fault: PlannedFault) -> bool:
    """Return whether ``fault`` delays every pod start on its node. It has no effect unless it precedes the restart."""
    return fault.fault_name == "slow-start" and fault.step <= 1 and fault.position is Position.BEFORE


def _keep_first(faults: Iterable[PlannedFault], key: Callable[[PlannedFault], Hashable]) -> list[PlannedFault]:
    first: dict[Hashable, PlannedFault] = {}
    for fault in faults:
        first.setdefault(key(fault), fault)
    return list(first.values())


def _count_earlier(faults: Iterable[PlannedFault], key: Callable[[PlannedFault], Hashable]) -> dict[PlannedFault, int]:
    """Return for each fault the number of earlier faults that have the same ``key``."""
    seen, counts = Counter[Hashable](), {}
    for fault in faults:
        counts[fault] = seen[key(fault)]
        seen[key(fault)] += 1
    return counts


def _put_new_first(faults: Sequence[PlannedFault], key: Callable[[PlannedFault], Hashable]) -> list[PlannedFault]:
    return sorted(faults, key=_count_earlier(faults, key).__getitem__)


def _alternate_types(faults: Sequence[PlannedFault]) -> list[PlannedFault]:
    """Spread the faults of each type evenly over the list, so that a short prefix already has every type."""
    unique = list(dict.fromkeys(faults))
    totals, earlier = (
        Counter(fault.fault_name for fault in unique),
        _count_earlier(unique, lambda fault: fault.fault_name),
    )
    return sorted(unique, key=lambda fault: earlier[fault] / totals[fault.fault_name])


def _order_by_novelty(faults: Sequence[PlannedFault], sites: Mapping[PlannedFault, FaultSite]) -> list[PlannedFault]:
    """Return one case for each fault type and step first, and among those, the ones with a new cluster state."""
    in_step = _count_earlier(faults, lambda fault: (fault.step, fault.fault_name))
    in_state = _count_earlier(faults, lambda fault: (in_step[fault], sites[fault].state, fault.fault_name))
    by_novelty = sorted(faults, key=in_state.__getitem__)
    in_type = _count_earlier(by_novelty, lambda fault: (in_step[fault], fault.fault_name))
    return sorted(by_novelty, key=lambda fault: (in_step[fault], in_type[fault] * _INTERVALS[_get_order(fault)]))


def describe_plan_sites(
    points: Sequence[InjectionPoint], faults: Iterable[PlannedFault]
) -> dict[PlannedFault, FaultSite]:
    """Return the site of each of a plan's ``faults``. ``points`` are the plan's injection points."""
    by_position = {(point.step, point.position): point for point in points}
    stops = {(step, node): stop for step, node, stop in _find_stops(points)}
    sites = {}
    for fault in faults:
        point = by_position[fault.step, fault.position]
        stop = stops.get((fault.step, fault.node), 0) if fault.position is Position.BEFORE else 0
        sites[fault] = FaultSite(point.state, not fault.node or fault.node in point.running_members, stop)
    return sites


def _find_stops(points: Sequence[InjectionPoint]) -> Iterator[tuple[int, str, int]]:
    """Yield (step, node, stop) if the step ``stop`` stops or removes a member, and ``node`` must stay up for that.

    ``step`` is that step, or the last one that starts so early that an operator would notice a fault.
    """
    starts = [point for point in points if point.position is Position.BEFORE]
    lowest = {point.step: point for point in points if point.position is Position.TOLERANCE}
    for start, end in pairwise([*starts, *points[-1:]]):
        if start.step in lowest:
            survivors = lowest[start.step].running_members
        elif end.running_members < start.running_members or end.member_count < start.member_count:
            survivors = end.running_members
        else:
            continue
        earlier = max((point.step for point in starts if point.at < start.at - REACTION_SECONDS), default=1)
        for node in sorted(survivors):
            yield from ((earlier, node, start.step), (start.step, node, start.step))


def describe_script_sites(
    faults: Sequence[PlannedFault], at_lowest_tolerance: Iterable[PlannedFault]
) -> dict[PlannedFault, FaultSite]:
    """Return the site of each of a script's ``faults``. Their steps are the script's changes, and 0 is its start.

    ``at_lowest_tolerance`` shows which changes stop or remove a member, and which nodes must stay up for that. A script
    can only see a fault that precedes its checks, so the fault belongs to the change before the stop, or to the start.
    """
    stops = {(fault.step - 1, fault.node): fault.step for fault in at_lowest_tolerance}
    first_stop = min(stops.values(), default=0)
    stops |= {(0, node): stop for (_, node), stop in stops.items() if stop == first_stop}
    sites = {}
    for fault in faults:
        is_visible = fault.position is not Position.BEFORE or not fault.step
        sites[fault] = FaultSite(fault.step, stop=stops.get((fault.step, fault.node), 0) if is_visible else 0)
    return sites
