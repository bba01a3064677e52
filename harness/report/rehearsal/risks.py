"""Describe the risks that a rehearsal has found, for a reader who does not know the names of the faults."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.runs.recording import STALL_OUTCOME
from harness.invariants import rate_damage
from harness.invariants.base import Damage
from harness.rehearsal.campaign import Rehearsal
from harness.rehearsal.case import PlannedFault
from harness.rehearsal.faults import catalogue
from harness.rehearsal.faults.catalogue import Interference
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import ExemptDamage, Stall
from harness.rehearsal.verdict import Verdict
from harness.report.rehearsal.stalls import format_stall
from harness.report.rehearsal.text import find_worst_failure
from harness.util.durations import format_seconds
from harness.util.phrases import count_noun

MIN_ADDED_STALL_SECONDS = 3.0
"""The seconds that a fault must add to the stall of the run without faults to be listed as a risk."""
_FREEZE = "A change freeze prevents it."
_FAILURE_COSTS = {
    Damage.DATA: "Possible data loss.",
    Damage.QUORUM: "Quorum loss.",
    Damage.RISK: "The procedure breaks a safety rule.",
}


class Risk(NamedTuple):
    """What must happen, what it costs, and whether it heals by itself or also exists without the change."""

    condition: str
    cost: str
    outlook: str


_UNEVALUATED = Risk(
    "A fault occurs during the change.", "Unknown, and possibly worse.", "The other risks were not evaluated."
)


def list_risks(rehearsal: Rehearsal) -> tuple[Risk, ...]:
    """Return the worst failure, then the damage in exempt runs, and then the outages that do no lasting damage."""
    risks = []
    if (failure := find_worst_failure(rehearsal)) is not None:
        risks.append(_describe_failure(failure.shortest_run))
        if not failure.shortest_run.case.planned_faults:
            # The other runs share this failure, so they do not show what their faults cost.
            return *risks, _UNEVALUATED
    risks += [*_list_exempt_risks(rehearsal), *_list_exposure_risks(rehearsal), *_list_outage_risks(rehearsal)]
    tally = rehearsal.tally
    # If the run without faults skips the handover, that is not a risk but a certain impact on pods.
    if tally.skipped_handovers.faults:
        condition = _describe_faults(tally.skipped_handovers.faults)
        risks.append(Risk(condition, "Running pods can lose traffic.", "Heals when ovs-ovn has restored its flows."))
    if refused := tally.verdicts[Verdict.REFUSED]:
        condition = f"A fault makes the run stop safely ({refused:,} of {count_noun(tally.runs, 'run')})."
        risks.append(Risk(condition, "The change is unfinished.", "Fix the cause, and rerun the command."))
    return tuple(risks)


def _describe_failure(run: RunSummary) -> Risk:
    if run.verdict is Verdict.UNSAFE:
        cost = _FAILURE_COSTS[rate_damage(run.problems[0])]
    elif run.outcome == STALL_OUTCOME:
        cost = f"New pods wait {format_seconds(max(run.stalls))}."
    else:
        cost = "An unfinished change or an unhealthy cluster."
    is_documented = run.case.request.procedure == ProcedureName.DOCUMENTED
    fix = "Use the guarded procedure." if is_documented else "Fix the procedure."
    return Risk(_describe_faults(run.case.planned_faults), cost, f"This fails the rehearsal. {fix}")


def _list_exempt_risks(rehearsal: Rehearsal) -> Iterator[Risk]:
    """Yield the damage of the exempt runs, worst first. Each fault counts only for the worst damage that it did."""
    outlook = "Also possible without the change."
    if rehearsal.case.request.verb == PlanVerb.RECOVER:
        outlook = "No recovery can prevent it."
    listed: set[str] = set()
    for damage in ExemptDamage:
        names = sorted(rehearsal.tally.exempt_damage.get(damage, set()) - listed)
        listed.update(names)
        cost = f"{damage.value.capitalize()}."
        if accidents := [name for name in names if not _is_interference(name)]:
            yield Risk(_describe_alternatives(accidents), cost, f"Needs a repair. {outlook}")
        if interferences := [name for name in names if _is_interference(name)]:
            yield Risk(_describe_alternatives(interferences), cost, f"Needs a repair. {_FREEZE}")


def _list_exposure_risks(rehearsal: Rehearsal) -> Iterator[Risk]:
    exposure = rehearsal.exposure
    if exposure is None or not exposure.steps:
        return
    if exposure.is_permanent:
        condition = "A member fails after the change, which leaves no fault tolerance."
    else:
        condition = f"A member fails while there is no fault tolerance ({format_seconds(exposure.seconds)} in the lab)."
    yield Risk(condition, "Quorum loss: new pods wait.", "Heals when that member returns.")


def _list_outage_risks(rehearsal: Rehearsal) -> Iterator[Risk]:
    """Yield the longest quorum loss and the longest write stalls of the runs that are not exempt."""
    tally = rehearsal.tally
    loss, accident = tally.worst_quorum_loss, tally.worst_stalls.with_fault
    stalls = [
        stall
        for stall in (accident, tally.worst_stalls.with_other_actor)
        if stall is not None
        and (stall.needs_repair or stall.seconds > rehearsal.fault_free_stall + MIN_ADDED_STALL_SECONDS)
    ]
    if loss is not None and all(stall.case != loss.case for stall in stalls):
        cost = "Quorum loss until repair." if loss.needs_repair else f"Quorum loss for {format_seconds(loss.seconds)}."
        yield Risk(_describe_faults(loss.case.planned_faults), cost, _describe_outlook(loss))
    for stall in stalls:
        cost, outlook = f"New pods wait {format_stall(stall)}.", _describe_outlook(stall)
        if loss is not None and loss.case == stall.case:
            cost = f"Quorum loss. {cost}"
        if stall is accident and rehearsal.idle_stall is not None:
            outlook += f" Without the change: {format_stall(rehearsal.idle_stall)}."
        yield Risk(_describe_faults(stall.case.planned_faults), cost, outlook)


def _describe_outlook(stall: Stall) -> str:
    if stall.needs_repair:
        outlook = "Needs a repair."
    elif stall.needs_rerun:
        outlook = "Ends when you rerun the command."
    else:
        outlook = "Heals by itself."
    if any(_is_interference(fault.fault_name) for fault in stall.case.planned_faults):
        return f"{outlook} {_FREEZE}"
    return outlook


def _is_interference(name: str) -> bool:
    return catalogue.get_fault(name).interference is not Interference.NONE


def _describe_faults(faults: Iterable[PlannedFault]) -> str:
    """Describe the faults of one run in a sentence."""
    text = ", and ".join(_describe_fault(fault.fault_name) for fault in faults)
    return _to_sentence(text or "you make the change (no fault is needed)")


def _describe_alternatives(names: list[str]) -> str:
    others = f" (or {count_noun(len(names) - 1, 'other fault')})" if names[1:] else ""
    return _to_sentence(_describe_fault(names[0]) + others)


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


def _to_sentence(text: str) -> str:
    return f"{text[0].upper()}{text[1:]}."
