"""The clusters and faults with which a mutant is tried.

The usual cluster comes first, then others in which the changed step has more to do: the node that leaves is first in
NODE_IPS, and its pod became Ready last; or it is dead already, and an operator reads each answer; or the release does
not restart ovs-ovn pods by itself.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import islice

from harness.addons.gate.cluster_matrix import FIRST, FOLLOWER, NEW, PROFILES, ClusterVariant
from harness.addons.gate.stages import READS
from harness.addons.gate.subject import Subject
from harness.cluster import ClusterView
from harness.errors import BadInput
from harness.procedures import mutations
from harness.procedures.plan import Plan
from harness.procedures.request import make
from harness.procedures.steps import AwaitClients, Remove, ScaleIn, SetEnv
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.lab_setup import opened

AIMED = ("pause", "partition", "crash", "restart", "node-loss")
HANDS = ("reset", "stale-view", "lost-answer", "operator-dies")
MOST = 45
"""The most runs with a fault for a mutant on each cluster, before it is said to live there."""
SEED = 7
SIZES = {"guarded": {"remove": 3, "add": 3, "replace": 3}, "documented": {"remove": 5, "add": 3, "replace": 5}}
"""Members before the procedure. The documented removal from three fails without any mistake, so it is tried with
five."""
PACES = {"guarded": 0.0}
"""Cluster seconds in which the operator reads each answer. The guarded procedure checks by itself; the documented one
fails without a reader."""
USUAL, FIRST_LISTED, DEAD, OLD = "usual", "first", "dead", "old"
ON_DELETE = "v1.11.17"
"""A Kube-OVN whose ovs-ovn pods stay as they are until they are deleted."""
EARLIER = 3
"""Steps before a check at which a probe begins to fail, so that Kubernetes has noticed when the check is made."""


@dataclass(frozen=True, slots=True)
class MutantCluster:
    """A cluster on which mutants are tried; ``plan`` is the procedure there, ``view`` the cluster at its beginning."""

    name: str
    case: Case
    plan: Plan
    view: ClusterView


def case_of(subject: Subject) -> Case:
    """The procedure on the usual cluster of three members, for a follower or a newcomer."""
    size = subject.sizes[0] if subject.sizes else SIZES.get(subject.procedure, {}).get(subject.verb, 3)
    shape = ClusterVariant(size, NEW if subject.verb == "add" else FOLLOWER, False, PROFILES[0])
    return subject.case(shape, SEED, PACES.get(subject.procedure, READS))


def mutant_clusters(subject: Subject) -> tuple[MutantCluster, ...]:
    """The clusters for a subject's mutants, the usual one first. The guarded procedure has two more, as it alone has a
    way for them; the documented one has one where ovs-ovn pods must be deleted."""
    usual = _ground(USUAL, case_of(subject))
    if subject.procedure == "documented":
        spec = replace(usual.case.spec, versions=replace(usual.case.spec.versions, kube_ovn=ON_DELETE))
        return usual, _ground(OLD, replace(usual.case, spec=spec))
    if subject.procedure != "guarded" or subject.verb == "add":
        return (usual,)
    first = subject.case(ClusterVariant(usual.case.spec.members, FIRST, True, PROFILES[0]), SEED)
    dead = subject.case(ClusterVariant(usual.case.spec.members + 1, FOLLOWER, False, PROFILES[0]), SEED, READS)
    spec = replace(dead.spec, down=(dead.wanted.node,))
    return usual, _ground(FIRST_LISTED, first), _ground(DEAD, replace(dead, spec=spec))


@lru_cache(maxsize=64)
def _ground(name: str, case: Case) -> MutantCluster:
    with closing(opened(case)) as lab:
        view = lab.view()
        return MutantCluster(name, case, make(case.wanted, view, lab.files), view)


def there(mutation: str, usual: Plan, plan: Plan) -> str:
    """The same mistake in ``plan``: in the step of the same kind (the second, if it was the second). "" if that plan
    has no such step."""
    kind, _, key = mutation.partition(" ")
    if key in mutations.keys(plan):
        return mutation
    wanted = type(usual.steps[mutations.keys(usual).index(key)])
    places = [[n for n, step in enumerate(one.steps) if type(step) is wanted] for one in (usual, plan)]
    if len(places[0]) != len(places[1]):
        return ""
    at = places[1][places[0].index(mutations.keys(usual).index(key))]
    return f"{kind} {mutations.keys(plan)[at]}"


def spoiled(ground: MutantCluster, case: Case, mutation: str) -> Case:
    """``case`` with the mistake, and with each fault at the same step as before, which may have another number now.
    Faults of a step that is left out come before the next one."""
    where, hits = mutations.places(ground.plan, mutation, ground.view), list[PlannedFault]()
    last = max(one[-1] for one in where if one)
    for hit in case.hits:
        if not 0 < hit.step <= len(where):
            hits.append(hit)
        elif now := where[hit.step - 1]:
            hits.append(replace(hit, step=(now[-1] if hit.position is Position.AFTER else now[0]) + 1))
        elif now.start > last:  # the step that is left out was the last one
            hits.append(replace(hit, step=last + 1, position=Position.AFTER))
        else:
            hits.append(replace(hit, step=now.start + 1, position=Position.BEFORE))
    return replace(case, mutation=mutation, hits=tuple(hits))


def step_of(plan: Plan, mutation: str) -> int:
    """The number (from 1) of the step with the mistake. Raises :class:`BadInput` if there is no such step."""
    names, key = mutations.keys(plan), mutation.partition(" ")[2]
    if key not in names:
        raise BadInput(f"the plan has no step {key}", todo="ovnswap gate guarded --mutants -o json lists the mutants")
    return names.index(key) + 1


def cases(ground: MutantCluster, mutation: str) -> Iterator[Case]:
    """Cases for the mutant and for the procedure without the mistake: first without a fault, then the cases that need
    the changed step."""
    step = step_of(ground.plan, mutation)
    if ground.name == USUAL:
        yield replace(ground.case, seed=None)
    yield ground.case
    # Cases that only some steps are there for.
    kind, what = mutation.partition(" ")[0], ground.plan.steps[step - 1]
    if kind == "unchecked":
        # Another operator has done the whole procedure while this one paused.
        hands = (PlannedFault(step, Position.BEFORE, name) for name in ("second-operator", "operator-pauses"))
        yield _hit(ground, *hands)
    if kind == "unchecked" and isinstance(what, Remove):
        # The second kick waits for no silent member, unless it would cost the majority: that may take two of them.
        staying = [node for node in _nodes(ground) if node != ground.case.wanted.node]
        yield _hit(ground, *(PlannedFault(step, Position.BEFORE, "pause", node) for node in staying[:2]))
    if isinstance(what, AwaitClients) or (isinstance(what, SetEnv) and what.variable == "OVN_DB_IPS"):
        yield _hit(ground, PlannedFault(step, Position.BEFORE, "helm"))
    if isinstance(what, ScaleIn) and step > EARLIER:
        # Scaling removes a pod that is not Ready, even if its server is healthy.
        for node in _nodes(ground):
            yield _hit(ground, PlannedFault(step - EARLIER, Position.BEFORE, "says-unready", node))
    yield from islice(_aimed(ground, step, mutation), MOST)


def _aimed(ground: MutantCluster, step: int, mutation: str) -> Iterator[Case]:
    """Faults at the changed step and at the next one. A missing check shows if something is wrong before the step, a
    missing wait if it goes wrong during it. A step that only looks has no DURING."""
    first, then = (Position.DURING, Position.BEFORE) if "unawaited" in mutation else (Position.BEFORE, Position.DURING)
    inside = not ground.plan.steps[step - 1].read_only
    for place in ((step, first), (step, then), (step + 1, Position.BEFORE)):
        if place[1] is not Position.DURING or inside:
            yield from (_hit(ground, PlannedFault(*place, name)) for name in HANDS)
            yield from (_hit(ground, PlannedFault(*place, name, node)) for name in AIMED for node in _nodes(ground))


def _hit(ground: MutantCluster, *hits: PlannedFault) -> Case:
    return replace(ground.case, hits=hits)


def _nodes(ground: MutantCluster) -> list[str]:
    """Running nodes with a part in the procedure, newcomers first."""
    spec, verb = ground.case.spec, ground.case.wanted.verb
    names = spec.node_names()[: spec.members if verb == "remove" else None]
    return [name for name in reversed(names) if name not in spec.down]
