"""The example procedures that are built from steps finish a change that was interrupted."""

import runpy
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, create_cluster, run, scenario
from harness.errors import NothingToDo
from harness.procedures import guarded
from tests.support.paths import ROOT
from tests.support.views import B, D

pytestmark = pytest.mark.slow

EXAMPLE = runpy.run_path(str(ROOT / "examples" / "procedures" / "from_steps.py"))


def run_first_steps(cluster, verb: str, node: str, last_title: str) -> None:
    plan = EXAMPLE[verb](cluster.view(), node)
    count = [step.title for step in plan.steps].index(last_title) + 1
    run(cluster, replace(plan, steps=plan.steps[:count]))


def assert_procedure_finishes(cluster, verb: str, node: str) -> None:
    outcome = scenario.swap(cluster, EXAMPLE[verb](cluster.view(), node))
    scenario.assert_quorum_never_lost(outcome)
    with pytest.raises(NothingToDo):
        getattr(guarded, verb)(cluster.view(), node)


@pytest.mark.parametrize(
    ("verb", "node", "last_title"),
    [
        ("remove", B, "back up sb"),
        ("remove", B, f"unlabel {B}"),
        ("remove", B, "roll pod 1 of 3"),
        ("remove", B, "roll pod 3 of 3"),
        ("remove", B, "remove 172.18.0.4 from nb"),
        ("remove", B, "scale ovn-central to 2"),
        ("remove", B, "set OVN_DB_IPS of ovs-ovn"),
        ("add", D, "back up sb"),
        ("add", D, "scale ovn-central to 4"),
        ("add", D, "roll pod 1 of 4"),
        ("add", D, "resume ovn-central"),
    ],
)
def test_example_resumes_after_step(verb, node, last_title):
    with closing(create_cluster("sim", ClusterSpec(members=3, spares=1, versions=V1_16_2))) as cluster:
        run_first_steps(cluster, verb, node, last_title)

        assert_procedure_finishes(cluster, verb, node)


@pytest.mark.parametrize("last_title", ["back up sb", "roll pod 1 of 5", "roll pod 3 of 5", "roll pod 4 of 5"])
def test_example_resumes_after_old_node_is_lost(last_title):
    with closing(create_cluster("sim", ClusterSpec(members=5, versions=V1_16_2))) as cluster:
        run_first_steps(cluster, "remove", B, last_title)
        scenario.power_off(cluster, B)

        assert_procedure_finishes(cluster, "remove", B)


def test_example_removes_member_whose_node_object_is_deleted():
    with closing(create_cluster("sim", ClusterSpec(members=5, versions=V1_16_2))) as cluster:
        address = cluster.view().node(B).address
        scenario.power_off(cluster, B)
        cluster.delete_node(B)
        cluster.sleep(120)

        assert_procedure_finishes(cluster, "remove", address)
