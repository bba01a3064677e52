"""Format a procedure's exposure (:mod:`harness.rehearsal.exposure`) as text and as JSON data."""

from collections.abc import Callable, Sequence
from typing import Any

from harness.rehearsal.case import Case
from harness.rehearsal.exposure import Exposure, FailureCost
from harness.util.phrases import count_noun


def exposure_lines(exposure: Exposure | None, cost: FailureCost) -> list[str]:
    return [f"{label}: {text}" for label, text in exposure_facts(exposure, cost)]


def exposure_facts(exposure: Exposure | None, cost: FailureCost, cluster: str = "") -> list[tuple[str, str]]:
    """Return (label, text) pairs for the steps without fault tolerance, the cost of a failure, and the members needed.

    ``cluster`` describes the cluster on which the steps were measured, if the report covers several clusters. The
    result is empty if the exposure is unknown, or if there is none.
    """
    if exposure is None or not exposure.steps:
        return []
    steps = _format_steps([step.number for step in exposure.steps], exposure.step_noun)
    when = f"no fault tolerance for {exposure.seconds:.0f} s in {steps} ({_describe_lab_time(exposure)})"
    if exposure.is_permanent:
        when += ", and still none at the end"
    if cluster:
        when += f", on {cluster}"
    facts = [("exposure", when), ("cost", _describe_cost(cost))]
    if exposure.removes_first:
        facts.append(("order", "add the new node before you remove the old one, which shortens this exposure"))
    return [*facts, ("members", _describe_members(exposure))]


def _describe_lab_time(exposure: Exposure) -> str:
    if not exposure.pod_restarts:
        return "lab time"
    return f"lab time, with {count_noun(exposure.pod_restarts, 'pod restart')}; real pods can take longer"


def _format_steps(numbers: Sequence[int], noun: str) -> str:
    """Format ascending step numbers, for example as ``steps 6, 9-11``."""
    ranges: list[list[int]] = []
    for number in numbers:
        if ranges and ranges[-1][-1] == number - 1:
            ranges[-1].append(number)
        else:
            ranges.append([number])
    labels = [f"{steps[0]}-{steps[-1]}" if len(steps) > 1 else str(steps[0]) for steps in ranges]
    return f"{noun + 's' if len(numbers) > 1 else noun} {', '.join(labels)}"


def _describe_cost(cost: FailureCost) -> str:
    if not cost.runs:
        return "a member that fails at such a time costs quorum; no run has measured for how long"
    runs = count_noun(cost.runs, "run")
    parts = [f"a fault on a member at such a time cost quorum in {cost.quorum_losses} of {runs}"]
    if cost.longest_outage:
        name, outage = max(cost.longest_outage.items(), key=lambda item: item[1].without)
        if outage.without:
            parts.append(f"no quorum for up to {outage.without:.0f} s ({name})")
        name, stall = max(cost.longest_stall.items(), key=lambda item: max(item[1].stalls))
        parts.append(f"writes stalled for up to {max(stall.stalls):.0f} s ({name})")
    if cost.unrecovered:
        parts.append(f"{count_noun(cost.unrecovered, 'run')} ended unsafe or needed manual repair")
    return "; ".join(parts)


def _describe_members(exposure: Exposure) -> str:
    if exposure.sufficient_members is None:
        return "more members would not avoid this exposure, because the procedure stops or rebuilds all of them"
    members = f"{exposure.sufficient_members} members instead of {exposure.members}"
    return f"starting with {members} would avoid this exposure, with the same order of steps"


def exposure_data(exposure: Exposure | None, cost: FailureCost, replay: Callable[[Case], str]) -> dict[str, Any] | None:
    """Return the exposure as JSON data, or None if it is unknown. ``replay`` returns the replay command of a case."""
    if exposure is None:
        return None
    faults = {}
    for name, outage in cost.longest_outage.items():
        faults[name] = {
            "longestSecondsWithoutQuorum": round(outage.without, 1),
            "longestStallSeconds": round(max(cost.longest_stall[name].stalls), 1),
            "replay": replay((outage if outage.without else cost.longest_stall[name]).case),
        }
    return {
        "seconds": round(exposure.seconds, 1),
        "steps": [
            {"step": step.number, "title": step.title, "seconds": round(step.seconds, 1)} for step in exposure.steps
        ],
        "podRestarts": exposure.pod_restarts,
        "remainsAfterChange": exposure.is_permanent,
        "members": exposure.members,
        "sufficientMembers": exposure.sufficient_members,
        "cost": {
            "runs": cost.runs,
            "runsWithoutQuorum": cost.quorum_losses,
            "unrecoveredRuns": cost.unrecovered,
            "faults": faults,
        },
    }
