"""Format the restarts of the nodes' switches as text and as JSON data."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from harness.cluster.switches import SwitchRestarts
from harness.procedures.switch_forecast import SwitchForecast
from harness.util.phrases import count_noun

if TYPE_CHECKING:
    from harness.rehearsal.statistics import SkippedHandovers

LABEL = "ovs-ovn"
_TRAFFIC_LOSS = "a node's pods can lose traffic until ovn-controller has downloaded sb and reinstalled the flows"
_ADVICE = "let the DaemonSet roll out instead of deleting its pods"


def describe_restarts(restarts: SwitchRestarts | None) -> str:
    """Return the three metrics in one line. ``restarts`` is None if they were not measured."""
    if restarts is None:
        return "restarts not measured"
    if not restarts.max_concurrent:
        return "no restarts"
    derived = f", derived for {count_noun(restarts.omitted_workers, 'worker')}" if restarts.omitted_workers else ""
    return (
        f"{count_noun(restarts.with_handover, 'restart')} with flow handover, {restarts.without_handover} without, "
        f"at most {restarts.max_concurrent} at a time{derived}"
    )


def describe_forecast(forecast: SwitchForecast) -> str:
    """Return a plan's restarts, and the consequence if some have no handover."""
    if forecast.restarts is None:
        return f"restarts not counted ({forecast.unknown_reason})"
    text = describe_restarts(forecast.restarts)
    return f"{text}. Without a flow handover, {_TRAFFIC_LOSS}" if forecast.restarts.without_handover else text


def describe_impact(forecast: SwitchForecast) -> Iterator[str]:
    """Yield a sentence about the effect on traffic of each kind of restart that can occur."""
    restarts = forecast.restarts
    if restarts is None or restarts.with_handover:
        yield (
            "With a flow handover, the new ovs-ovn pod restores the switch's flows, "
            "so traffic is at risk only while the switch restarts. ovnswap does not measure packet loss."
        )
    if restarts is None or restarts.without_handover:
        yield f"Without a flow handover, {_TRAFFIC_LOSS}. That takes longer with a larger sb."


def describe_skipped_handovers(skipped: SkippedHandovers) -> str:
    """Return the warning about runs that skipped a flow handover, or "" if there are none."""
    if not skipped.runs:
        return ""
    faults = " ".join(f"--at {fault}" for fault in skipped.faults)
    when = f"in {count_noun(skipped.runs, 'run')}, for example with {faults}" if faults else "even without a fault"
    return f"{LABEL} skipped the flow handover {when} ({_TRAFFIC_LOSS}) -> {_ADVICE}"


def format_switch_facts(restarts: SwitchRestarts | None, skipped: SkippedHandovers) -> Iterator[tuple[str, str]]:
    """Yield (label, text) for the fault-free run's ``restarts``, and for the warning about all runs."""
    yield LABEL, f"{describe_restarts(restarts)} (in the lab, without faults)"
    if warning := describe_skipped_handovers(skipped):
        yield "warning", warning


def format_run_restarts(restarts: SwitchRestarts | None) -> list[str]:
    """Return the summary line of a single run, and a warning if it skipped a handover."""
    lines = [f"{LABEL}: {describe_restarts(restarts)}"]
    if restarts is not None and restarts.skipped_handovers:
        lines.append(f"warning: {LABEL} skipped the flow handover ({_TRAFFIC_LOSS}) -> {_ADVICE}")
    return lines


def serialize_restarts(restarts: SwitchRestarts | None) -> dict[str, int] | None:
    if restarts is None:
        return None
    return {
        "withHandover": restarts.with_handover,
        "withoutHandover": restarts.without_handover,
        "maxConcurrent": restarts.max_concurrent,
        "skippedHandovers": restarts.skipped_handovers,
    }
