"""Describe the risks that a rehearsal has found, for a reader who does not know the names of the faults."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from harness.cluster.pod_network import MAX_RESTART_SECONDS
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.runs.recording import STALL_OUTCOME
from harness.invariants import rate_damage
from harness.invariants.base import Damage
from harness.rehearsal.campaign import Rehearsal
from harness.rehearsal.case import PlannedFault, Position
from harness.rehearsal.damage import DamageLevel
from harness.rehearsal.fault_damage import FaultDamage, measure_window
from harness.rehearsal.faults import catalogue
from harness.rehearsal.faults.catalogue import Interference
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict
from harness.report.plan_text import format_ranges
from harness.report.rehearsal.text import find_worst_failure
from harness.util.durations import format_seconds
from harness.util.phrases import count_noun

MIN_ADDED_STALL_SECONDS = 3.0
"""The seconds that a fault must add to the stall of the run without faults to be listed as a risk."""
_LASTING_COSTS = {
    DamageLevel.LOST_ROWS: "Rows can be lost.",
    DamageLevel.LASTING_QUORUM_LOSS: "Quorum loss until repair.",
    DamageLevel.LASTING_STALL: "New pods wait until repair.",
}


class Risk(NamedTuple):
    """The cause, cost and outlook of one risk. ``is_added`` means that the change makes the damage worse."""

    condition: str
    cost: str
    outlook: str
    is_added: bool = False


_UNEVALUATED = Risk(
    "A fault occurs during the change.", "Unknown, and possibly worse.", "The other risks were not evaluated."
)


def list_risks(rehearsal: Rehearsal) -> tuple[Risk, ...]:
    """Return the worst failure, then the added risks, and then the others. Each fault type appears once."""
    tally, risks = rehearsal.tally, []
    results = tally.damage.list_worst()
    if (failure := find_worst_failure(rehearsal)) is not None:
        risks.append(_describe_failure(failure.shortest_run))
        if not failure.shortest_run.case.planned_faults:
            # The other runs share this failure, so they do not show what their faults cost.
            return *risks, _UNEVALUATED
        results = {
            name: result
            for name, result in results.items()
            if name not in failure.fault_counts or result.damage > failure.shortest_run.damage
        }
    others = [*_list_damage_risks(rehearsal, results), *_list_exposure_risks(rehearsal)]
    risks += sorted(others, key=lambda risk: not risk.is_added)
    # If the run without faults skips the handover, that is not a risk but a certain impact on pods.
    if tally.skipped_handovers.faults:
        condition = _describe_faults(tally.skipped_handovers.faults)
        risks.append(Risk(condition, "Running pods can lose traffic.", "Heals when ovs-ovn has restored its flows."))
    if refused := tally.verdicts[Verdict.REFUSED]:
        condition = f"A fault makes the run stop safely ({refused:,} of {count_noun(tally.runs, 'run')})."
        risks.append(Risk(condition, "The change is unfinished.", "Fix the cause, and rerun the command."))
    return tuple(risks)


def _describe_failure(run: RunSummary) -> Risk:
    if run.damage.is_lasting:
        cost = _LASTING_COSTS[run.damage]
    elif run.verdict is Verdict.UNSAFE:
        has_lost_quorum = rate_damage(run.problems[0]) is Damage.QUORUM
        cost = "Quorum loss." if has_lost_quorum else "The procedure breaks a safety rule."
    elif run.outcome == STALL_OUTCOME:
        cost = f"New pods wait {format_seconds(max(run.new_pod_wait, *run.stalls))}."
    else:
        cost = "An unfinished change or an unhealthy cluster."
    is_documented = run.case.request.procedure == ProcedureName.DOCUMENTED
    fix = "Use the guarded procedure." if is_documented else "Fix the procedure."
    return Risk(_describe_faults(run.case.planned_faults), cost, f"This fails the rehearsal. {fix}")


def _list_damage_risks(rehearsal: Rehearsal, results: dict[str, FaultDamage]) -> Iterator[Risk]:
    """Yield the risks, worst first. Similar results share a line, unless they are added and lasting."""
    groups: dict[tuple[object, ...], list[FaultDamage]] = {}
    for name, result in sorted(results.items(), key=lambda item: item[1].rank, reverse=True):
        if not result.needs_repair and result.wait <= rehearsal.fault_free_stall + MIN_ADDED_STALL_SECONDS:
            continue
        has_own_line = result.is_added and result.damage.is_lasting and not rehearsal.pairs
        key = result.severity, result.is_added, _has_interference(result), name if has_own_line else ""
        groups.setdefault(key, []).append(result)
    for worst, *similar in groups.values():
        condition = _describe_faults(worst.case.planned_faults, alternatives=len(similar))
        outlook = " ".join(_list_consequences(rehearsal, worst))
        yield Risk(condition, _describe_cost(worst), outlook, is_added=worst.is_added)


def _describe_cost(result: FaultDamage) -> str:
    if result.needs_rerun:
        return "New pods wait until you act."
    if result.damage.is_lasting:
        return _LASTING_COSTS[result.damage]
    if result.needs_repair:
        return "An unhealthy cluster."
    wait = f"New pods wait {format_seconds(result.wait)}."
    if result.wait - result.stall > MAX_RESTART_SECONDS:  # The page's other times are write stalls.
        wait = f"New pods wait {format_seconds(result.wait)}, although writes resume in {format_seconds(result.stall)}."
    if result.seconds_without_quorum and result.case.request.verb != PlanVerb.RECOVER:
        return f"Quorum loss for {format_seconds(result.seconds_without_quorum)}. {wait}"
    return wait


def _list_consequences(rehearsal: Rehearsal, result: FaultDamage) -> Iterator[str]:
    if result.is_added and result.needs_repair and not rehearsal.pairs:
        yield _describe_window(rehearsal, result)
    if result.needs_rerun:
        yield "Ends when you rerun the command."
    else:
        yield "Needs a repair." if result.needs_repair else "Heals by itself."
    name = ", ".join(fault.fault_name for fault in result.case.planned_faults)
    other = rehearsal.tally.damage.other.get(name)
    if _has_interference(result):
        yield "A change freeze prevents it."
    elif not result.is_added and result.needs_repair:
        yield "Also possible without the change."
    elif other is not None and other.damage is DamageLevel.LOST_ROWS:
        node = other.case.planned_faults[0].node or "another node"
        yield f"On {node}, this fault can lose rows even without the change."
    elif result.control is not None and not result.needs_repair:
        yield f"Without the change: {format_seconds(max(result.control.new_pod_wait, result.control.stall))}."


def _describe_window(rehearsal: Rehearsal, result: FaultDamage) -> str:
    seconds = measure_window(result.points, rehearsal.point_times)
    bound = "about" if rehearsal.tally.runs == rehearsal.total else "at least"
    length = f"{bound} {format_seconds(seconds)}" if seconds >= 1 else "a moment"
    numbers = sorted({number for number, _ in result.points})
    window = f"Possible during {length} of the change ({'steps' if numbers[1:] else 'step'} {format_ranges(numbers)})"
    if any(position is Position.AFTER for _, position in result.points):
        return f"{window}, and afterwards."
    return f"{window}."


def _list_exposure_risks(rehearsal: Rehearsal) -> Iterator[Risk]:
    exposure = rehearsal.exposure
    if exposure is None or not exposure.steps:
        return
    if exposure.is_permanent:
        condition = "A member fails after the change, which leaves no fault tolerance."
    elif exposure.pod_restarts:
        # A real pod takes longer to restart than a simulated one, so the lab's seconds would understate the risk.
        condition = f"A member fails while another one restarts ({count_noun(exposure.pod_restarts, 'pod restart')})."
    else:
        condition = f"A member fails while there is no fault tolerance ({format_seconds(exposure.seconds)} in the lab)."
    yield Risk(condition, "Quorum loss: new pods wait.", "Heals when that member returns.")


def _has_interference(result: FaultDamage) -> bool:
    faults = (catalogue.get_fault(fault.fault_name) for fault in result.case.planned_faults)
    return any(fault.interference is not Interference.NONE for fault in faults)


def _describe_faults(faults: Iterable[PlannedFault], *, alternatives: int = 0) -> str:
    """Describe the faults of one run in a sentence. ``alternatives`` counts the other faults with a similar result."""
    text = ", and ".join(_describe_fault(fault.fault_name) for fault in faults)
    text = text or "you make the change (no fault is needed)"
    if alternatives:
        text += f" (or {count_noun(alternatives, 'other fault')})"
    return f"{text[0].upper()}{text[1:]}."


def _describe_fault(name: str) -> str:
    fault = catalogue.get_fault(name)
    if fault in catalogue.MISCONFIGURATIONS:
        node = "the new node"
    elif fault.operator_fault is None:
        node = "one node"
    else:
        return fault.description
    # The catalogue describes a fault without its target, so the reader needs to know that it affects a single node.
    if "the node" in fault.description:
        return fault.description.replace("the node", node, count=1)
    return f"on {node}, {fault.description}"
