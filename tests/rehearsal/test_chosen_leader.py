"""Tests of the initial condition ``leads``."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness.cluster import DATABASES, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.procedures import guarded
from harness.procedures.request import PlanRequest
from harness.procedures.steps import AwaitVoter
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.runner.runner import Runner

NODES = ClusterSpec(spares=1, versions=V1_13_OVS_3_1).node_names()


def create_lab(*begin, seed=None):
    spec = ClusterSpec(spares=1, versions=V1_16_2, begin=begin)
    return closing(open_lab(Case(PlanRequest("guarded", "remove", ""), spec, seed=seed)))


@pytest.mark.parametrize("node", NODES[:3])
def test_chosen_member_leads_healthy_cluster_without_restart(node):
    with create_lab(("leads", node)) as lab:
        view = lab.view()
    assert [view.leader(database)[0] for database in DATABASES] == [node, node]
    assert not health.all_problems(view)
    assert not any(pod.restarts for pod in view.pods)


def test_leader_of_broken_cluster_cannot_be_chosen():
    with pytest.raises(BadInput):
        create_lab(("node-loss", NODES[0]), ("leads", NODES[1]))


def elect_after_join(begin, seed, *, is_transfer):
    """Let the spare node join, end the term of nb's leader, and return the next leader."""
    with create_lab(*begin, seed=seed) as lab:
        view = lab.view()
        plan = guarded.add(view, NODES[3])
        joined = next(index for index, step in enumerate(plan.steps) if isinstance(step, AwaitVoter))
        Runner(lab, replace(plan, steps=plan.steps[: joined + 1])).run()
        leader = lab.view().leader(Database.NB)[0]
        if is_transfer:
            lab.move_leadership(Database.NB, leader)
        else:
            lab.inject(Fault(FaultKind.NODE_DOWN, (leader,)))
        lab.sleep(15)
        return lab.view().leader(Database.NB)[0]


@pytest.mark.parametrize("is_transfer", [True, False])
def test_chosen_spare_wins_its_first_election_in_every_schedule(is_transfer):
    seeds = (None, 1, 2)
    assert {elect_after_join([("leads", NODES[3])], seed, is_transfer=is_transfer) for seed in seeds} == {NODES[3]}
    assert any(elect_after_join([], seed, is_transfer=is_transfer) != NODES[3] for seed in seeds)
