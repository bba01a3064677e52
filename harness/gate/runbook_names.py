"""Report the gate's results with the node names and addresses of the user's plan.

The gate runs a saved or exported plan on simulated clusters, whose nodes have other names and addresses.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace

from harness.cluster import ClusterView
from harness.cluster.recording import RecordedAttempt, Recording
from harness.gate.result import FailureMode
from harness.procedures.plan import Plan
from harness.rehearsal.rebind import match_nodes
from harness.runbooks.lint import LintFinding

_NAME_OR_ADDRESS = re.compile(r"\w(?:[\w.-]*\w)?")


@dataclass(frozen=True, slots=True)
class RunbookNames:
    """A mapping from the node names and addresses of a simulated cluster to those in the user's plan.

    ``note`` is printed next to a replay command. It says which simulated node stands for which of the user's nodes.
    """

    names: Mapping[str, str]
    note: str = ""

    @classmethod
    def from_plans(cls, original: Plan, in_lab: Plan, lab: ClusterView) -> RunbookNames:
        """Build the mapping by comparing the user's plan ``original`` with its translation ``in_lab``.

        ``lab`` is the simulated cluster for which the plan was translated.
        """
        old, new = (target.node if target is not None else "" for target in (in_lab.old, in_lab.new))
        nodes, addresses = match_nodes(original, lab, old, new)
        if all(lab_value == plan_value for plan_value, lab_value in (*nodes.items(), *addresses.items())):
            return cls({})
        names = {lab_value: plan_value for plan_value, lab_value in addresses.items()}
        # A plan knows the remaining members only by address, so their simulated names are replaced by addresses.
        names |= {node.name: names[node.address] for node in lab.nodes if node.address in names}
        names |= {lab_value: plan_value for plan_value, lab_value in nodes.items()}
        roles = (
            f"{lab_value.node} ({lab_value.address}) stands for {plan_value.node} ({plan_value.address})"
            for lab_value, plan_value in ((in_lab.old, original.old), (in_lab.new, original.new))
            if lab_value is not None and plan_value is not None
        )
        return cls(names, f"the replay uses the lab's nodes: {', '.join(roles)}")

    def rename_in_text(self, message: str) -> str:
        return _NAME_OR_ADDRESS.sub(lambda match: self.names.get(match[0], match[0]), message)

    def rename_in_finding(self, finding: LintFinding) -> LintFinding:
        return replace(finding, seen=self.rename_in_text(finding.seen), fix=self.rename_in_text(finding.fix))

    def rename_in_failure(self, failure: FailureMode, recording: Recording | None) -> FailureMode:
        """Return the failure ``failure`` with the user's node names in its messages.

        Its test case keeps the simulated names, so that it can be replayed.
        """
        run = failure.shortest_run
        events = tuple(replace(event, text=self.rename_in_text(event.text)) for event in run.story)
        problems = tuple(replace(problem, text=self.rename_in_text(problem.text)) for problem in run.problems)
        shortest = replace(run, problems=problems, story=events)
        if run.explanation is not None:
            shortest = replace(shortest, explanation=run.explanation.map_text(self.rename_in_text))
        return replace(
            failure,
            shortest_run=shortest,
            simulated_recording=recording and self._rename_in_recording(recording),
            lab_nodes=self.note,
        )

    def _rename_in_recording(self, recording: Recording) -> Recording:
        return replace(
            recording,
            reasons=tuple(map(self.rename_in_text, recording.reasons)),
            explanation=recording.explanation and recording.explanation.map_text(self.rename_in_text),
            attempts=tuple(map(self._rename_in_attempt, recording.attempts)),
            server_timelines=tuple(
                replace(lane, node=self.rename_in_text(lane.node)) for lane in recording.server_timelines
            ),
            marks=tuple(replace(mark, description=self.rename_in_text(mark.description)) for mark in recording.marks),
            node_names={host: self.rename_in_text(node) for host, node in recording.node_names.items()},
        )

    def _rename_in_attempt(self, attempt: RecordedAttempt) -> RecordedAttempt:
        """Put the user's node names into the titles and replies of recorded steps, but not into their commands."""
        steps = (
            replace(step, title=self.rename_in_text(step.title), reply=self.rename_in_text(step.reply))
            for step in attempt.steps
        )
        return replace(attempt, steps=tuple(steps))
