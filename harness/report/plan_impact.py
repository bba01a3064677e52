"""Describe how a plan affects workloads, and which of its steps are manual.

Exported runbooks and the HTML report of a rehearsal both include these descriptions.
"""

from collections.abc import Iterator

from harness.cluster import ClusterView
from harness.procedures.plan import Plan
from harness.procedures.steps import CONTROLLER, SetEnv
from harness.procedures.switch_forecast import forecast_switch_restarts
from harness.report.switch_text import LABEL, describe_forecast, describe_impact, describe_restarts
from harness.util.durations import format_minutes
from harness.util.phrases import count_noun

CLUSTER_OPTIONS = "--backend kube --context NAME --allow-cluster UID"
"""Without these options, a printed command would use a simulated cluster."""


def describe_manual_steps(plan: Plan) -> list[str]:
    """Return one line for each step that a lab performs, but that the operator must perform on a real cluster."""
    numbered = zip(plan.step_numbers, plan.steps, strict=True)
    return [f"Step {number} ({step.title}): {step.manual.describe()}" for number, step in numbered if step.manual]


def format_duration(plan: Plan, seconds: float) -> str:
    """Format the time that ovnswap's part of ``plan`` takes, and count the manual steps, whose time is unknown."""
    if manual_steps := [step for step in plan.steps if step.manual]:
        return f"{format_minutes(seconds)} plus {count_noun(len(manual_steps), 'manual step')}"
    return format_minutes(seconds)


def format_workload_impact(plan: Plan, view: ClusterView, *, counts_nodes: bool = True) -> Iterator[str]:
    """Yield the lines that describe the plan's impact on workloads.

    The delay for new pods was measured with ``tests/support/lab/pod_startup.py``, because the simulated client keeps
    writing while kube-ovn-controller restarts.
    """
    yield "While writes pause, running pods keep their connectivity, but new pods and Service or policy changes wait."
    steps = enumerate(plan.steps, 1)
    if numbers := [number for number, step in steps if isinstance(step, SetEnv) and step.workload == CONTROLLER]:
        when = f"step{'s' * (len(numbers) > 1)} {' and '.join(map(str, numbers))}"
        yield f"{CONTROLLER} restarts at {when}. New pods wait for it, about 10 to 20 s in a small cluster."
    forecast = forecast_switch_restarts(plan.steps, view)
    if counts_nodes:
        counts = describe_forecast(forecast) if forecast.restarts is None else describe_restarts(forecast.restarts)
        yield f"{LABEL}: {counts}."
    yield from describe_impact(forecast)
