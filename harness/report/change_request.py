"""What a review board needs to approve a plan: its impact, the way back, how long its checks hold, and the evidence.

It is the head of a plan's Markdown page, at most two printed pages before the first step.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from harness.cluster import ClusterView
from harness.procedures.plan import Plan, StepForecast
from harness.procedures.wanted import Wanted
from harness.report.durations import durations, spoken
from harness.report.wording import lowest_line
from harness.runner.runner import has_way_back
from harness.steps import (
    CONTROLLER,
    Backup,
    FoundCluster,
    Kick,
    Remove,
    RemoveStale,
    RestartOutdated,
    RestoreBackup,
    SetEnv,
    Step,
)

_ID = "Its server's id is gone for good: the node can only join as a new server, with a copy of the data."
LOST: dict[type[Step], str] = {
    Kick: _ID,
    Remove: _ID,
    RemoveStale: _ID,
    FoundCluster: "What only the lost members had is gone.",
    RestoreBackup: "What was written since the backup is only in the copy that is made first.",
}
"""Steps that can't be taken back, and what is lost with each."""


def change_request(plan: Plan, rows: tuple[StepForecast, ...], view: ClusterView) -> dict[str, list[str]]:
    """The sections by their titles, as lines of plain text; commands stand between backticks."""
    typed = replace(Wanted.like(plan), at_once=0).typed
    back = ["There is none: what was begun is finished by `ovnswap resume`."]
    if has_way_back(plan.verb, plan.target.node):
        back = [
            "`ovnswap abort --back` leads back to the members that there were before, wherever the run has stopped."
        ]
    steps = [*enumerate(plan.steps, 1)]
    for number, step in [one for one in steps if type(one[1]) in LOST][:1]:
        back += [f"Point of no return: step {number}, {step.title}. {LOST[type(step)]}"]
    for number, _ in [one for one in steps if isinstance(one[1], Backup)][:1]:
        back += [f"The rows are copied first, in step {number}: `ovnswap plan restore FILE` puts a copy back."]
    return {
        "Impact": [*_impact(plan, rows, view)],
        "The way back": back,
        "For how long this holds": [
            "What the checks say is true until somebody changes the cluster, or a server fails.",
            f"`ovnswap check {typed}` looks again, right before the change, and says GO or NO-GO.",
            "`ovnswap apply` looks again before each step, and stops where the cluster is not as planned.",
        ],
        "Evidence": [
            f"Before: `ovnswap rehearse {typed}` tries it with everything that may go wrong.",
            "After: `ovnswap history RUN --report run.html` has each step with its time, and the user that made it.",
            "That page also has what every server said of itself before and after, and the checksums of the copies.",
        ],
    }


def _impact(plan: Plan, rows: tuple[StepForecast, ...], view: ClusterView) -> Iterator[str]:
    """What pods feel when ovs-ovn restarts was measured by Kube-OVN's maintainers: a second from outside of the cluster
    (kubeovn/kube-ovn#1420), some milliseconds between pods (#2291). What new pods feel was measured by
    ``tests/lab/new_pods.py``; the simulated client goes on writing while kube-ovn-controller restarts."""
    times = durations(plan, view)
    if times.seconds:
        waits = ", ".join(
            f"to {name} {seconds:.0f} s" for name, seconds in zip(("nb", "sb"), times.waits, strict=False)
        )
        yield f"It takes about {spoken(times.total)}. The longest that a write waits: {waits} (in a simulation)."
    if rows:
        yield f"Servers that may still fail at the worst moment: {lowest_line(rows)}"
    yield "Pods that run keep their network. New pods, and changes of Services and policies, wait while writes do."
    steps = enumerate(plan.steps, 1)
    if numbers := [number for number, step in steps if isinstance(step, SetEnv) and step.workload == CONTROLLER]:
        when = f"step{'s' * (len(numbers) > 1)} {' and '.join(map(str, numbers))}"
        yield f"{CONTROLLER} restarts at {when}: new pods wait until it has started, 10 to 20 s in a small cluster."
    agents = {step.workload for step in plan.steps if isinstance(step, RestartOutdated)}
    for workload in (one for one in view.workloads if one.name in agents):
        nodes = f"{workload.current} node{'s' * (workload.current != 1)}"
        yield f"{workload.name} restarts on {nodes} in turn: pods there lose packets for up to a second."
