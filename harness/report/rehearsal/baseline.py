"""Record the rehearsed plan and its run without faults, which the reports compare all other runs with."""

from __future__ import annotations

from contextlib import closing
from dataclasses import dataclass

from harness.cluster import ClusterView
from harness.cluster.runs.recording import Recording
from harness.procedures.plan import Plan
from harness.procedures.request import build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary


@dataclass(frozen=True, slots=True)
class Baseline:
    """A plan, the lab before its first step, and the result and the timeline of its simulated run without faults."""

    plan: Plan
    view: ClusterView
    run: RunSummary
    recording: Recording

    @property
    def step_seconds(self) -> dict[int, float]:
        """The duration of each step that succeeded in the first attempt, by step number."""
        return {
            step.number: step.ended - step.started
            for attempt in self.recording.attempts[:1]
            for step in attempt.steps
            if step.ended is not None and step.outcome in ("done", "skipped")
        }


def record_baseline(case: Case) -> Baseline:
    with closing(open_lab(case)) as lab:
        view = lab.view()
        plan = build_plan(case.request, view, lab.files)
    return Baseline(plan, view, *single_run.run_recorded(case))
