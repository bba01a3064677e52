"""Python procedures that are generated from a seed, by deleting, moving and inserting steps and pauses.

This module has a function ``VERB_SEED`` for every seed, so that real commands can name it, as in
``ovnswap gate tests.support.generated.procedures:remove_7``. The seed selects the original procedure and the edits.
A search stores that selection as a recipe, and gets a name for it from :func:`register`.
"""

import hashlib
import json
import random
import re
from dataclasses import replace

from harness.cluster import DATABASES, Database
from harness.procedures import documented, guarded, steps
from harness.procedures.steps import CENTRAL

VERBS = ("remove", "add", "replace")
PAUSES = (5, 20, 60, 180, 900)
EXTRA_STEPS = {
    "delete-pod": lambda node, **_: steps.DeletePod(node.name, node.address),
    "delete-central-pods": lambda **_: steps.DeletePods(CENTRAL),
    "delete-ovs-pods": lambda **_: steps.DeletePods("ovs"),
    "restart-rollout": lambda **_: steps.RestartRollout("Deployment", CENTRAL),
    "kick": lambda node, database, **_: steps.Kick(database, node.address),
    "remove": lambda node, database, **_: steps.Remove(database, node.address),
    "remove-directory": lambda node, view, **_: steps.RemoveDirectory(node.name, view.directory),
    "unlabel": lambda node, view, **_: steps.Unlabel(node.name, view.label[0]),
    "scale": lambda replicas, **_: steps.Scale(CENTRAL, replicas),
    "pause-rollout": lambda **_: steps.PauseRollout(CENTRAL),
    "resume-rollout": lambda **_: steps.ResumeRollout(CENTRAL),
    "clear-min-ready-seconds": lambda **_: steps.SetMinReadySeconds(CENTRAL, 0),
    "drain": lambda node, **_: steps.Drain(node.name, node.address),
    "await-health": lambda **_: steps.AwaitInOrder(),
    "backup": lambda database, **_: steps.Backup(database),
}
"""The steps that an operator might add. Many of them are harmless at some points and harmful at others."""


def name_of(seed: int) -> str:
    """Return the argument that names the procedure of ``seed`` on the command line."""
    return f"{__name__}:{verb_of(seed)}_{seed}"


def verb_of(seed: int) -> str:
    return VERBS[seed % len(VERBS)]


def __getattr__(name: str):
    match = re.fullmatch(r"(remove|add|replace)_(\d+)", name)
    if match is None:
        raise AttributeError(name)
    return _to_function({**generate(int(match[2])), "verb": match[1]})


def register(recipe) -> str:
    """Add the function of ``recipe`` to this module, and return the argument that names it in this process."""
    digest = hashlib.sha256(json.dumps(recipe).encode()).hexdigest()[:12]
    name = f"{recipe['verb']}_recipe_{digest}"
    globals()[name] = _to_function(recipe)
    return f"{__name__}:{name}"


def generate(seed: int):
    """Return the recipe of a procedure: its verb, the original procedure and the edits."""
    choices = random.Random(seed)
    original, edits = "documented" if choices.random() < 0.25 else "guarded", []
    for _ in range(choices.choice((1, 1, 2, 3))):
        # Positions are fractions, because the plan is shorter on a cluster where part of the change is done.
        kind, source, target = choices.choice(("delete", "move", "insert", "pause")), choices.random(), choices.random()
        step, seconds = _generate_step(choices), choices.choice(PAUSES)
        fields = {
            "delete": {"source": source},
            "move": {"source": source, "target": target},
            "insert": {"target": target, "step": step},
            "pause": {"target": target, "seconds": seconds},
        }
        edits.append({"kind": kind, **fields[kind]})
    return {"verb": verb_of(seed), "original": original, "edits": edits}


def _to_function(recipe):
    if recipe["verb"] == "replace":
        return lambda view, old, new, options: _build(recipe, view, (old, new), options)
    return lambda view, node, options: _build(recipe, view, (node,), options)


def _build(recipe, view, nodes, options):
    plan = getattr(guarded, recipe["verb"])(view, *nodes, replace(options, fewest_restarts=True))
    if recipe["original"] == "documented":
        plan = getattr(documented, recipe["verb"])(view, *nodes)
    edited = list(plan.steps)
    for edit in recipe["edits"]:
        if edit["kind"] == "insert":
            step = _build_step(edit["step"], view)
        elif edit["kind"] == "pause":
            step = steps.Sleep(edit["seconds"])
        elif edited:
            step = edited.pop(int(edit["source"] * len(edited)))
        else:
            continue
        if edit["kind"] != "delete":
            edited.insert(int(edit["target"] * (len(edited) + 1)), step)
    return replace(plan, steps=tuple(edited))


def choose_step(choices, view):
    """Return a random step from :data:`EXTRA_STEPS`."""
    return _build_step(_generate_step(choices), view)


def _generate_step(choices):
    node, database, replicas = choices.random(), choices.choice(DATABASES), choices.randrange(1, 5)
    return {"name": choices.choice(list(EXTRA_STEPS)), "node": node, "database": database.value, "replicas": replicas}


def _build_step(fields, view):
    node, database = view.nodes[int(fields["node"] * len(view.nodes))], Database(fields["database"])
    return EXTRA_STEPS[fields["name"]](view=view, node=node, database=database, replicas=fields["replicas"])
