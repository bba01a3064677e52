"""A membership change keeps one lost or damaged disk from starting a second cluster."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2, V1_17_6
from harness import ClusterSpec, Fault, FaultKind, create_cluster, procedures, run, scenario
from harness.cluster import DATABASES, Database, bootstrap_risk
from harness.procedures.request import PlanRequest
from harness.procedures.steps.compaction import keeps_bootstrap_snapshot
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.damage import DamageLevel
from harness.runner.bootstrap_snapshots import compact_bootstrap_snapshots
from tests.support import step_lookup
from tests.support.views import healthy, names_of

FIRST, SECOND, THIRD, SPARE = names_of(4)


def list_uncompacted(view):
    return [node for db in DATABASES for node, status in view.statuses(db) if keeps_bootstrap_snapshot(status)]


@pytest.mark.parametrize(
    ("moved", "exposed"), [((Database.NB,), [Database.SB]), ((Database.SB,), [Database.NB]), (DATABASES, [])]
)
def test_leader_is_exposed_only_if_it_is_first_in_its_own_list(moved, exposed):
    cluster = healthy(3)
    for database in DATABASES:
        cluster.lead(database, SECOND if database in moved else FIRST)
    assert bootstrap_risk.find_exposed_leaders(cluster.view()) == exposed


def test_leader_stays_without_suitable_successor():
    cluster = healthy(3).lead(Database.NB, FIRST)
    view = cluster.view()
    assert not bootstrap_risk.find_exposed_leaders(view, [cluster.address(SECOND), cluster.address(THIRD)])
    assert not bootstrap_risk.find_exposed_leaders(replace(view, versions=replace(view.versions, ovs="3.1.0")))
    shorter = healthy(3).lead(Database.NB, FIRST).rollout_halfway(view.node_ips[:2], (SECOND,))
    assert not bootstrap_risk.find_exposed_leaders(shorter.view())
    assert not bootstrap_risk.find_exposed_leaders(cluster.crash(THIRD).view())


@pytest.mark.slow
@pytest.mark.core
@pytest.mark.parametrize("step", ["label kube-ovn-control-plane4", "last roll pod 2"])
def test_wipe_of_first_member_during_replacement_loses_no_rows(step):
    case = Case(
        PlanRequest("guarded", "replace", SECOND, SPARE), ClusterSpec(spares=1, versions=V1_17_6, leaders=(SECOND,) * 2)
    )
    summary = single_run.run(step_lookup.with_fault(case, f"{step}:before:wipe@{FIRST}"))
    assert summary.damage < DamageLevel.LASTING_STALL, summary.reasons


@pytest.mark.slow
@pytest.mark.parametrize("versions", [V1_17_6, V1_16_2], ids=["v1.17.6", "v1.16.2"])
def test_change_moves_leader_off_first_member_before_its_first_restart(versions):
    with closing(create_cluster("sim", ClusterSpec(spares=1, versions=versions))) as lab:
        plan = procedures.guarded.add(lab.view(), SPARE)
        assert {scenario.leader(lab, database) for database in DATABASES} == {FIRST}
        restart = step_lookup.number([step.title for step in plan.steps], "roll pod 1")
        run(lab, replace(plan, steps=plan.steps[: restart - 1]))
        assert FIRST not in {scenario.leader(lab, database) for database in DATABASES}


@pytest.mark.slow
def test_damaged_file_of_first_member_loses_no_rows_after_cluster_has_grown_from_one_member():
    with closing(create_cluster("sim", ClusterSpec(members=1, spares=2, versions=V1_16_2))) as lab:
        for node in (SECOND, THIRD):
            lab.sleep(30)
            run(lab, procedures.guarded.add(lab.view(), node, procedures.guarded.PlanOptions(accept_stall=True)))
        assert list_uncompacted(lab.view()) == []
        lab.choose_leader(FIRST, DATABASES)
        lab.sleep(30)
        with scenario.observe(lab, settle=False) as observation:
            lab.sleep(20)
            for kind, seconds in ((FaultKind.NODE_DOWN, 0), (FaultKind.NB_DAMAGED, 45), (FaultKind.NODE_UP, 150)):
                lab.inject(Fault(kind, (FIRST,)))
                lab.sleep(seconds)
        assert not {"S15", "S17"} & {found.invariant for found in scenario.non_exempt_violations(observation.outcome)}


def test_compaction_is_skipped_while_member_is_down():
    with closing(create_cluster("sim", ClusterSpec(versions=V1_17_6))) as lab:
        lab.inject(Fault(FaultKind.NODE_DOWN, (THIRD,)))
        lab.sleep(60)
        assert len(list_uncompacted(compact_bootstrap_snapshots(lab, lab.view()))) == 4
        lab.inject(Fault(FaultKind.NODE_UP, (THIRD,)))
        lab.sleep(120)
        assert list_uncompacted(compact_bootstrap_snapshots(lab, lab.view())) == []
