"""Describe how a plan affects workloads, and which of its steps are manual or cannot be undone.

Exported runbooks and the HTML report of a rehearsal both include these descriptions.
"""

from collections.abc import Iterator

from harness.cluster import ClusterView
from harness.cluster.procedure_names import ProcedureName, can_roll_back
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.steps import CONTROLLER, SetEnv, Step
from harness.procedures.switch_forecast import forecast_switch_restarts
from harness.report.switch_text import LABEL, describe_forecast, describe_impact, describe_restarts
from harness.runner.runner import procedure_option
from harness.util.durations import format_minutes
from harness.util.phrases import count_noun

CLUSTER_OPTIONS = "--backend kube --context NAME --allow-cluster UID"
"""Without these options, a printed command would use a simulated cluster."""

_SERVER_ID_LOSS = (
    "The removed server ID cannot be reused. The node can only rejoin as a new server and copy the data again."
)
IRREVERSIBLE_STEPS: dict[type[Step], str] = {
    steps.Kick: _SERVER_ID_LOSS,
    steps.Remove: _SERVER_ID_LOSS,
    steps.RemoveStale: _SERVER_ID_LOSS,
    steps.FoundCluster: "Data that is not in the source of the new cluster is discarded.",
    steps.RestoreBackup: "Writes made after the backup remain only in the copy that this plan saves first.",
}
"""The irreversible step types, and what each one destroys."""

_RETIRING_STEPS = (steps.Drain, steps.StopMachine, steps.DeleteNode)
"""The steps after which the old node cannot run a member again."""


def describe_manual_steps(plan: Plan) -> list[str]:
    """Return one line for each step that a lab performs, but that the operator must perform on a real cluster."""
    numbered = zip(plan.step_numbers, plan.steps, strict=True)
    return [f"Step {number} ({step.title}): {step.manual.describe()}" for number, step in numbered if step.manual]


def format_duration(plan: Plan, seconds: float) -> str:
    """Format the time that ovnswap's part of ``plan`` takes, and count the manual steps, whose time is unknown."""
    if manual_steps := [step for step in plan.steps if step.manual]:
        return f"{format_minutes(seconds)} plus {count_noun(len(manual_steps), 'manual step')}"
    return format_minutes(seconds)


def describe_lasting_effects(plan: Plan) -> list[str]:
    """Return the lines about the first irreversible step, the backup and the cleanup steps, for every route."""
    numbered, lines = [*enumerate(plan.steps, 1)], []
    for number, step in [pair for pair in numbered if type(pair[1]) in IRREVERSIBLE_STEPS][:1]:
        if number <= count_reversible_steps(plan):
            lines.append(f"After step {number} ({step.title}), a rollback adds the node as a new server.")
        else:
            lines.append(f"Point of no return: step {number}, {step.title}. {IRREVERSIBLE_STEPS[type(step)]}")
    for number, _ in [pair for pair in numbered if isinstance(pair[1], steps.Backup)][:1]:
        lines.append(f"Step {number} takes a backup. To restore it, use `ovnswap plan restore FILE {CLUSTER_OPTIONS}`.")
    for number, step in numbered:
        if isinstance(step, steps.RunCommand) and step.cleanup:
            lines.append(f"Step {number} is a cleanup step. It must also run if the change is abandoned.")
    return lines


def count_reversible_steps(plan: Plan) -> int:
    """Return the number of leading steps at which the previous members can still be restored."""
    if (plan.old or plan.new) is None or not can_roll_back(plan.verb, plan.target):
        return 0
    retiring = [index for index, step in enumerate(plan.steps) if isinstance(step, _RETIRING_STEPS)]
    if not retiring:
        return len(plan.steps)
    # Another procedure has to finish before its reverse plan, and the old node is gone by then.
    return retiring[0] if plan.author == ProcedureName.GUARDED else 0


def format_rollback(plan: Plan) -> list[str]:
    """Return the lines that explain how to undo a run of ``ovnswap apply``, and which step cannot be undone."""
    rollback = "This plan cannot be rolled back. If it is interrupted, run `ovnswap resume` to finish it."
    if can_roll_back(plan.verb, plan.target):
        command = f"ovnswap abort --rollback{procedure_option(plan.author)}"
        rollback = f"`{command}` restores the previous membership, regardless of where the run stopped."
    return [rollback, *describe_lasting_effects(plan)]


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
