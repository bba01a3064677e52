"""Tests for the procedure that repairs a member in place."""

import json
from dataclasses import replace

import pytest

from harness.cluster import ClusterView, Database, Fact, Workload
from harness.cluster.names import MONITOR
from harness.errors import BadInput, NothingToDo
from harness.procedures import documented
from harness.procedures.plan import Plan, load
from harness.procedures.repair import repair
from harness.procedures.steps import AwaitReturn, Backup, RemoveStale, RestartPod, ScaleMonitor, SetAside
from harness.report import json_data
from tests.support.cli import SIM, apply_without_loss, error_of, ovnswap
from tests.support.messages import labeled, mentions
from tests.support.views import Cluster, healthy, names_of

A, B, C, D = names_of(4)
NB, SB = Database.NB, Database.SB


def refusal_messages(cluster: Cluster) -> list[str]:
    return [f"{check.id}: {check.seen}" for check in repair(cluster.view(), C).refusals]


def databases_of_steps(plan: Plan, kind: type) -> list[Database]:
    return [step.database for step in plan.steps if isinstance(step, kind)]


def damaged(cluster: Cluster, database: Database, node: str = C) -> ClusterView:
    """Return a view in which only the node's server of ``database`` is down."""
    view = cluster.view()
    reports = [
        replace(item, status=None, error="cannot connect") if (item.database, item.node) == (database, node) else item
        for item in view.reports
    ]
    return replace(view, reports=tuple(reports))


def test_repair_of_healthy_member_raises_nothing_to_do():
    with pytest.raises(NothingToDo, match="both servers"):
        repair(healthy(3).view(), C)


@pytest.mark.parametrize("database", [NB, SB])
def test_repair_changes_only_damaged_database(database):
    plan = repair(damaged(healthy(3), database), C)
    assert plan.refusals == ()
    assert databases_of_steps(plan, RemoveStale) == databases_of_steps(plan, SetAside) == [database]
    assert sum(isinstance(step, RestartPod) for step in plan.steps) == 1
    assert isinstance(plan.steps[0], AwaitReturn)


def test_repair_kicks_stale_member_although_other_node_has_one_too():
    """Two nodes lost their disks and rejoined with new server IDs."""
    view = healthy(3).ghost(NB, B).ghost(NB, C).view()
    for node in (B, C):
        plan = repair(view, node)
        assert plan.refusals == ()
        [step] = [step for step in plan.steps if isinstance(step, RemoveStale)]
        assert step.blocked(view) is None


def test_repair_of_stale_member_kicks_without_restart():
    plan = repair(healthy(3).ghost(NB, C).view(), C)
    assert databases_of_steps(plan, RemoveStale) == [NB]
    assert databases_of_steps(plan, SetAside) == []
    assert not any(isinstance(step, RestartPod) for step in plan.steps)


def test_repair_sets_aside_database_with_inconsistent_data():
    plan = repair(healthy(3).tell(SB, C, storage="ovsdb error: inconsistent data").view(), C)
    assert databases_of_steps(plan, SetAside) == [SB]


def test_repair_stops_server_of_other_cluster_before_renaming_its_files():
    """A compaction would re-create the files. If the label is unknown, a note warns about this instead."""
    view = healthy(3).view()
    reports = [
        replace(item, status=replace(item.status, cluster_id="feed" + item.status.cluster_id[4:]))
        if (item.database, item.node) == (NB, C)
        else item
        for item in view.reports
    ]
    view = replace(view, reports=tuple(reports))
    plan = repair(view, C)
    kinds = [type(step).__name__ for step in plan.steps]
    assert kinds.index("DeletePod") < kinds.index("SetAside")
    assert "ENABLE_COMPACT" not in " ".join(plan.notes)
    assert "ENABLE_COMPACT" in " ".join(repair(replace(view, unknown=frozenset({Fact.LABEL})), C).notes)


def test_repair_stops_monitor_while_database_is_damaged():
    """kube-ovn-monitor would replace the nb file on that node within three minutes."""
    cluster = healthy(3).tell(SB, C, storage="ovsdb error: inconsistent data")
    counts = dict.fromkeys(("replicas", "updated", "ready", "available", "current"), 1)
    cluster.workloads[MONITOR] = Workload("Deployment", MONITOR, MONITOR, env={}, **counts)
    view = cluster.view()
    plan = repair(view, C)
    assert (plan.steps[0], plan.steps[-1]) == (ScaleMonitor(0), ScaleMonitor(1))
    assert databases_of_steps(plan, Backup) == [NB, SB]
    restart = next(step for step in plan.steps if isinstance(step, RestartPod))
    assert "db-is-clustered /etc/ovn/ovnnb_db.db && kubectl delete pod" in restart.commands(view)[-1]
    cluster.tell(SB, C, storage="ok").put_workload(MONITOR, replicas=0)
    assert repair(cluster.view(), C).steps[-1] == ScaleMonitor(1), "an interrupted run left the monitor stopped"


def test_monitor_commands_tolerate_missing_deployment_if_workloads_are_unknown():
    view = healthy(3).tell(SB, C, storage="ovsdb error: inconsistent data").view()
    assert not any(isinstance(step, ScaleMonitor) for step in repair(view, C).steps), "the cluster has no monitor"
    first = repair(replace(view, unknown=frozenset({Fact.CLIENTS})), C).steps[0]
    assert "--ignore-not-found -o name | xargs -r kubectl scale" in first.commands(view)[0]
    assert first.satisfied(view)


def test_repair_is_refused_while_another_member_is_down():
    view = damaged(healthy(3).crash(B), NB)
    assert any(check.id in ("LEADER", "ALIVE", "Q-STRICT") for check in repair(view, C).refusals)


def test_repair_is_refused_without_leader_or_on_dead_node():
    assert any("nb has no leader" in item for item in refusal_messages(healthy(3).leaderless(NB)))
    assert any(mentions(item, C, "Ready") for item in refusal_messages(healthy(3).kill(C)))


def test_repair_is_refused_in_release_that_deletes_databases():
    view = damaged(healthy(3).kube_ovn("v1.16.0"), NB)
    assert [check.id for check in repair(view, C).refusals] == ["VERSION"]


def test_repair_rejects_non_member():
    with pytest.raises(BadInput, match=f"ovnswap plan add {D}"):
        repair(healthy(3, spares=1).view(), D)


def test_renaming_database_files_is_blocked_while_server_is_member():
    view = damaged(healthy(3), NB)
    step = next(item for item in repair(view, C).steps if isinstance(item, SetAside))
    problem = step.blocked(view)
    assert problem is not None
    assert mentions(problem.seen, step.address, "nb")
    assert mentions(problem.todo, f"ovnswap plan repair {C}")


def test_repair_plan_round_trips_through_json():
    view = damaged(healthy(3), NB)
    plan = repair(view, C)
    assert load(json_data.dump(plan.as_dict()), "plan.json") == plan


def test_apply_repairs_kicked_member_in_lab():
    apply_without_loss("repair", B, "--initial-fault", f"kicked@{B}")
    assert mentions(error_of(ovnswap("plan", "repair", B), NothingToDo).seen, B)


@pytest.mark.parametrize("fault", ["wipe", "nb-deleted"])
def test_apply_reports_file_with_rows_of_abandoned_cluster(fault):
    releases = ("--kubernetes", "1.20", "--kube-ovn", "v1.13.15", "--ovs", "3.1")
    result = ovnswap("apply", "repair", A, "--initial-fault", f"{fault}@{A}", *SIM, *releases)
    assert result.exit_code == 0, result.output
    assert not labeled(result.stdout, "LOST")
    notes = labeled(result.stdout, "note")
    aside = "ovnnb_db.db.aside-1" if fault == "wipe" else "ovnnb_db.db.aside-2"
    assert any(mentions(text, "nb", A, aside, "kube-ovn-controller") for text in notes)


def test_documented_repair_follows_documentation():
    result = ovnswap("plan", "repair", B, "--procedure", "documented", "--initial-fault", f"kicked@{B}", "-o", "json")
    assert result.exit_code == 0
    steps = [step["step"] for step in json.loads(result.stdout)["steps"]]
    assert steps == [*["ShowStatus", "RemoveFile"] * 2, "DeletePod"], "the member is already kicked"
    stale_member_plan = documented.repair(healthy(3).ghost(NB, C).view(), C)
    assert [type(step).__name__ for step in stale_member_plan.steps] == [
        "ShowStatus",
        "Kick",
        "RemoveFile",
        "DeletePod",
    ]
