"""Check that plans protect the most complete database copy when the members' copies have diverged.

The copies diverge through outages, wiped disks, restored old disks and kicks. No plan may remove the copy with the
most rows, and a recovery must start from it.
"""

from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from ci.searches.state import SearchCase
from harness import executors
from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.database_copy import reason_to_keep_files
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import OvnswapError
from harness.executors.sim import database_files
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import Backup, ClearFiles, FoundCluster, SetAside
from tests.support.truth.random_choices import RandomChoices

pytestmark = [pytest.mark.slow, pytest.mark.essential]


def apply_random_event(lab, draw: RandomChoices) -> str:
    """Apply a random event that makes the copies diverge, and return its description."""
    node = draw.choice("node", lab.spec.node_names()[: lab.spec.members])
    event = draw.choice("event", ("down", "up", "up", "wiped", "keeps a copy", "gets an old disk", "kicked"))
    if event == "kicked":
        database = draw.choice("database", DATABASES)
        pair = lab.view().leader(database)
        entries = pair[1].entry_at(lab.view().node(node).address) if pair is not None else ()
        for entry in entries:
            lab.kick(database, pair[0], entry.sid4)
    else:
        kinds = {
            "down": (FaultKind.NODE_DOWN,),
            "up": (FaultKind.NODE_UP,),
            "wiped": (FaultKind.WIPE, FaultKind.CRASH),
            "keeps a copy": (FaultKind.KEEP_COPY,),
            "gets an old disk": (FaultKind.STALE_DISK,),
        }[event]
        for kind in kinds:
            lab.inject(Fault(kind, (node,)))
    return f"{node} {event}"


def rows_on(lab, node: str) -> frozenset[str]:
    """Return the rows in the node's nb file, even if its server is not running."""
    disk = lab.machines.require_machine(node).disks.get(Database.NB)
    return frozenset(database_files.rows([disk])) if disk is not None and not disk.joining else frozenset()


def cleared_nodes(plan: Plan) -> set[str]:
    """Return the nodes whose nb file the plan clears or sets aside."""
    clears = (step for step in plan.steps if isinstance(step, ClearFiles | SetAside))
    return {step.node for step in clears if getattr(step, "database", Database.NB) is Database.NB}


def describe_data_loss(
    lab, view: ClusterView, rows: dict[str, frozenset[str]], request: PlanRequest, plan: Plan
) -> str:
    pair = view.leader(Database.NB)
    if plan.refusals:
        return ""
    if request.verb == "recover":
        bootstrap_nodes = [s.node for s in plan.steps if isinstance(s, FoundCluster) and s.database is Database.NB]
        # A cluster bootstrapped from an empty disk has unrelated rows. It is exempt if the plan backs it up and says
        # so.
        saved = {s.source for s in plan.steps if isinstance(s, Backup) and s.database is Database.NB}
        saved = {node for node in saved if any(f"that {node} bootstrapped" in note for note in plan.notes)}
        # If that cluster is not running, the plan must rename its file and say where the rows are.
        renamed = {s.node for s in plan.steps if isinstance(s, SetAside) and s.database is Database.NB}
        unrelated = {node for node in renamed if all(rows[node].isdisjoint(rows[kept]) for kept in bootstrap_nodes)}
        locations = {note.partition("ovnnb_db.db.aside-TIME on ")[2] for note in plan.notes}
        saved |= unrelated & locations
        ready = [len(rows[node.name]) for node in view.nodes if node.ready and node.name not in saved]
        return (
            "the plan recovers from an older copy"
            if bootstrap_nodes and len(rows[bootstrap_nodes[0]]) < max(ready)
            else ""
        )
    if pair is None:
        return ""
    lost = [node for node in cleared_nodes(plan) if len(rows[node]) > len(rows[pair[0]])]
    for node in [node for node in lost if not lab.machines.require_machine(node).powered]:
        # The files on a node that is down are inaccessible. If the node returns in time, the step must keep them.
        lab.inject(Fault(FaultKind.NODE_UP, (node,)))
        lost = [
            other for other in lost if other != node or not reason_to_keep_files(view, lab.files, node, (Database.NB,))
        ]
        lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    return f"{lost[0]} has more rows than {pair[0]}" if lost else ""


@pytest.mark.unsampled
@pytest.mark.search("copies", sample=30, new=2000, at_least={"allowed": 0.6})
def test_plans_never_discard_most_complete_copy(search: SearchCase) -> None:
    losses, allowed = evaluate_plans(RandomChoices(search.seed, search))
    search.count(allowed=allowed)
    assert not losses, "\n".join(losses)


@pytest.mark.parametrize("number", [591, 30160, 51081, 551093700231, 551093701567])
def test_plans_keep_most_complete_copy_for_seeds_that_once_failed(number: int) -> None:
    losses, allowed = evaluate_plans(RandomChoices(number))
    assert not losses, "\n".join(losses)
    assert allowed


def evaluate_plans(draw: RandomChoices) -> tuple[list[str], int]:
    """Make the copies diverge and build every plan. Return the losses of data, and the number of allowed plans."""
    losses, allowed = [], 0
    with closing(executors.create("sim", ClusterSpec(members=3, spares=1, versions=V1_17_6))) as lab:
        events = []
        for _ in range(draw.number("events", 3, 7)):
            client = lab.client()
            client.start()
            lab.sleep(10.0)
            client.stop()
            events.append(apply_random_event(lab, draw))
            lab.sleep(draw.choice("pause", (5.0, 40.0, 200.0)))
        view = lab.view()
        rows = {node.name: rows_on(lab, node.name) for node in view.nodes}
        *members, spare = lab.spec.node_names()
        down = tuple(node.name for node in view.nodes if not node.ready)
        requests = [
            PlanRequest("guarded", verb, node, "", True) for node in members for verb in ("repair", "remove", "add")
        ]
        requests += [PlanRequest("guarded", "replace", node, spare, True) for node in members]
        for request in (*requests, PlanRequest("guarded", "recover", "", gone=down)):
            try:
                plan = build_plan(request, view, lab.files)
            except OvnswapError:
                continue
            allowed += not plan.refusals
            if why := describe_data_loss(lab, view, rows, request, plan):
                losses.append(f"{request.subject}: {why}; {'; '.join(events)}")
    return losses, allowed
