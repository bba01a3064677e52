"""Python procedures that are generated from a seed, by deleting, moving and inserting steps and pauses.

This module has a function ``VERB_SEED`` for every seed, so that real commands can name it, as in
``ovnswap gate tests.support.generated.procedures:remove_7``. The seed selects the original procedure and the edits.
"""

from __future__ import annotations

import random
import re
from dataclasses import replace
from functools import partial

from harness.cluster import DATABASES
from harness.procedures import documented, guarded, steps
from harness.procedures.steps import CENTRAL

VERBS = ("remove", "add", "replace")
PAUSES = (5, 20, 60, 180, 900)


def name_of(seed: int) -> str:
    """Return the argument that names the procedure of ``seed`` on the command line."""
    return f"{__name__}:{verb_of(seed)}_{seed}"


def verb_of(seed: int) -> str:
    return VERBS[seed % len(VERBS)]


def __getattr__(name: str):
    match = re.fullmatch(r"(remove|add|replace)_(\d+)", name)
    if match is None:
        raise AttributeError(name)
    build = partial(_build, int(match[2]), match[1])
    if match[1] == "replace":
        return lambda view, old, new, options: build(view, (old, new), options)
    return lambda view, node, options: build(view, (node,), options)


def _build(seed, verb, view, nodes, options):
    choices = random.Random(seed)
    plan = getattr(guarded, verb)(view, *nodes, options)
    if choices.random() < 0.25:
        plan = getattr(documented, verb)(view, *nodes)
    edited = list(plan.steps)
    for _ in range(choices.choice((1, 1, 2, 3))):
        # Positions are fractions, because the plan is shorter on a cluster where part of the change is done.
        kind, source, target = choices.choice(("delete", "move", "insert", "pause")), choices.random(), choices.random()
        extra, pause = choose_step(choices, view), steps.Sleep(choices.choice(PAUSES))
        if kind in ("delete", "move") and edited:
            extra = edited.pop(int(source * len(edited)))
        if kind != "delete":
            edited.insert(int(target * (len(edited) + 1)), pause if kind == "pause" else extra)
    return replace(plan, steps=tuple(edited))


def choose_step(choices, view):
    """Return a step that an operator might add. Many of them are harmless at some points and harmful at others."""
    node, database = view.nodes[int(choices.random() * len(view.nodes))], choices.choice(DATABASES)
    return choices.choice(
        (
            steps.DeletePod(node.name, node.address),
            steps.DeletePods(CENTRAL),
            steps.DeletePods("ovs"),
            steps.RestartRollout("Deployment", CENTRAL),
            steps.Kick(database, node.address),
            steps.Remove(database, node.address),
            steps.RemoveDirectory(node.name, view.directory),
            steps.Unlabel(node.name, view.label[0]),
            steps.Scale(CENTRAL, choices.randrange(1, 5)),
            steps.PauseRollout(CENTRAL),
            steps.ResumeRollout(CENTRAL),
            steps.SetMinReadySeconds(CENTRAL, 0),
            steps.Drain(node.name, node.address),
            steps.AwaitInOrder(),
            steps.Backup(database),
        )
    )
