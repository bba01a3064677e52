"""Why a run that stayed stuck after a fault does not count against a procedure."""

from __future__ import annotations

import re

from harness.gate.verdict import Story
from harness.rehearsal import fault_catalogue
from harness.rehearsal.control_run import Controls
from harness.rehearsal.fault_catalogue import OperatorFault
from harness.rehearsal.single_run import Verdict

NOT_DONE = "L2: neither done nor refused"
"""The words for a run that stopped half-way. Anything else that is wrong at its end has words of its own."""
_UNFINISHED = re.compile(rf"{NOT_DONE}|P[589]: ")
"""Reasons that only say what a procedure has not done yet: files, members, lists. A script that stops is not asked for
them either."""


def excuse(story: Story, verb: str, controls: Controls | None = None) -> str:
    """Why a run that ended badly after a fault does not count, in words; "" if it counts. ``controls`` are those of
    other stories, which need not be made again."""
    run, hits = story.shortest, story.shortest.case.hits
    by_hand = bool(hits) and run.case.wanted.procedure == "runbook"
    if by_hand and all(reason.startswith("P4: ") for reason in run.reasons):
        return "the status no longer listed the server: a reader can't see whether its removal is committed"
    if story.verdict is not Verdict.STUCK or len(hits) != 1:
        return ""
    if told := _needs_a_person(story):
        return told
    if by_hand and verb != "repair" and run.ends[-1:] == ("stopped",) and all(map(_UNFINISHED.match, run.reasons)):
        return "it stops at a command that fails after the fault, and only its later steps are missing"
    if fault_catalogue.named(hits[0].trouble).hands is not None:
        return ""
    # The pod of a dead node stays until its kubelet answers (Kubernetes documentation, Pod Lifecycle).
    is_lost = hits[0].trouble == "node-loss" and hits[0].node == run.case.wanted.node
    if verb == "repair" and is_lost and all(reason.startswith(NOT_DONE) for reason in run.reasons):
        return "the node that is repaired lost its power for good: no repair can be done, and nothing else is wrong"
    return (controls or Controls()).reason(story.shortest)


def _needs_a_person(story: Story) -> str:
    """Why a runbook can only stop, and say so; "" if it could go on, or did not stop. Procedures of ours are made anew
    after each fault, and have to come to an end."""
    run = story.shortest
    (hit,) = run.case.hits
    if run.case.wanted.given is None or run.ends[-1:] != ("stopped",):
        return ""
    if fault_catalogue.named(hit.trouble).hands is OperatorFault.KICKS:
        return "it stops where automation kicks a member: somebody has to end that first"
    if hit.trouble == "node-loss" and hit.node != run.case.wanted.node:
        return f"it stops where {hit.node} lost its power for good: that member has to be replaced first"
    return ""
