"""Check that every way to run a recovery or an offline restore leaves snapshots that list all members."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster import DATABASES, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode, NothingToDo
from harness.procedures import steps
from harness.procedures.plan import ClusterFingerprint
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.faults.initial import inject_initial_faults
from harness.runner import run
from harness.tape import Tape
from tests.support.operations.backend_adapter import RECENT
from tests.support.operations.operators import Operators
from tests.support.restores.clusters import needs_ovsdb_tool, open_simulated_cluster
from tests.support.restores.workload import Workload
from tests.support.truth.lab import Lab
from tests.support.truth.routes import ROUTES
from tests.support.truth.two_clusters import read_uid

pytestmark = pytest.mark.slow

A, B, C = ClusterSpec(versions=V1_13_OVS_3_1).node_names()
RECOVER = PlanRequest("guarded", "recover", "")
OUTAGES = {
    "both databases": (("wipe", B), ("wipe", C)),
    "only nb": (("nb-damaged", B), ("nb-damaged", C)),
}
ALL_MEMBERS = [3] * 6


def open_lab(faults=(), versions=RECENT):
    spec = ClusterSpec(members=3, spares=2, begin=faults, versions=versions)
    lab = Lab(spec, Tape(seed=5))
    inject_initial_faults(lab, spec)
    return closing(lab)


def count_snapshot_members(lab):
    """Return the number of members in each running server's snapshot, from the simulated disks."""
    return [len(server.disk.header.servers) for db in DATABASES for _, server in lab.machines.servers(db)]


def plan_recovery(lab):
    view = lab.view()
    plan = build_plan(RECOVER, view, lab.files)
    assert not plan.refusals
    return replace(plan, bound=ClusterFingerprint.from_view(view, read_uid(lab))), view


@pytest.mark.parametrize("route", ROUTES)
def test_recovery_compacts_every_member(route, tmp_path):
    with open_lab(OUTAGES["both databases"]) as lab:
        assert ROUTES[route](lab, *plan_recovery(lab), tmp_path) == ""
        assert count_snapshot_members(lab) == ALL_MEMBERS


@pytest.mark.parametrize("outage", OUTAGES)
@pytest.mark.parametrize("database", DATABASES)
def test_resume_compacts_after_killed_recovery(outage, database, tmp_path, monkeypatch):
    with open_lab(OUTAGES[outage]) as lab:
        operators = Operators(lab, tmp_path, monkeypatch)
        operators.killed_at(steps.CompactLog(database).title, "apply", "recover", "--yes")
        assert 1 in count_snapshot_members(lab)
        result = operators.type("resume", "--yes", "--no-write-probe")
        assert result.exit_code == ExitCode.OK, result.output
        assert count_snapshot_members(lab) == ALL_MEMBERS


def test_resume_compacts_after_killed_creation_of_empty_sb(tmp_path, monkeypatch):
    """This recovery keeps no last copy and records no replaced database."""
    with open_lab(tuple(("sb-damaged", node) for node in (A, B, C)), Versions((1, 30), "v1.16.3", "3.5")) as lab:
        assert any(isinstance(step, steps.AwaitBootstrap) for step in plan_recovery(lab)[0].steps)
        operators = Operators(lab, tmp_path, monkeypatch)
        operators.killed_at("compact", "apply", "recover", "--yes")
        result = operators.type("resume", "--yes", "--no-write-probe")
        assert result.exit_code == ExitCode.OK, result.output
        assert count_snapshot_members(lab) == ALL_MEMBERS


def test_recover_only_compacts_after_unrecorded_run_that_did_not():
    with open_lab(OUTAGES["both databases"]) as lab:
        plan, _ = plan_recovery(lab)
        run(lab, replace(plan, steps=tuple(step for step in plan.steps if not isinstance(step, steps.CompactLog))))
        assert count_snapshot_members(lab) == [1] * 6
        remaining, _ = plan_recovery(lab)
        assert {type(step) for step in remaining.steps} == {steps.CompactLog}
        run(lab, remaining)
        assert count_snapshot_members(lab) == ALL_MEMBERS
        with pytest.raises(NothingToDo):
            plan_recovery(lab)


def test_addition_to_single_survivor_replaces_snapshot_that_lists_it_alone(tmp_path, monkeypatch):
    with open_lab((("node-loss", B), ("node-loss", C))) as lab:
        operators = Operators(lab, tmp_path, monkeypatch)

        def apply(*arguments):
            result = operators.type("apply", *arguments, "--yes", "--no-write-probe")
            assert result.exit_code == ExitCode.OK, result.output

        apply("recover", "--gone", B, "--gone", C)
        for spare in lab.spec.node_names()[3:]:
            apply("add", spare, "--accept-stall")
        assert count_snapshot_members(lab) == [2] * 6
        with pytest.raises(NothingToDo):
            plan_recovery(lab)


def test_recover_has_nothing_to_do_in_new_installation():
    with open_lab() as lab, pytest.raises(NothingToDo):
        plan_recovery(lab)


def test_recovery_waits_for_leader_that_restarts_after_its_compaction(monkeypatch):
    with open_lab(OUTAGES["both databases"]) as lab:
        compact, crashed = lab.compact_log, []

        def compact_and_crash(database, via):
            assert len(dict(lab.view().statuses(database))) == 3, "a member has not returned yet"
            is_leader = lab.view().leader(database)[0] == via
            reply = compact(database, via)
            if is_leader:
                crashed.append(lab.inject(Fault(FaultKind.CRASH, (via,))))
            return reply

        monkeypatch.setattr(lab, "compact_log", compact_and_crash)
        run(lab, plan_recovery(lab)[0])
        assert crashed == [True, True]
        assert count_snapshot_members(lab) == ALL_MEMBERS


@needs_ovsdb_tool
@pytest.mark.parametrize("is_killed", [False, True], ids=["apply", "resume"])
def test_offline_restore_compacts_every_member(is_killed, tmp_path, monkeypatch):
    with open_simulated_cluster(ClusterSpec(members=3, versions=RECENT), 5, tmp_path, monkeypatch) as cluster:
        Workload(cluster).start()
        lab, operators = cluster.lab, Operators(cluster.lab, tmp_path, monkeypatch)
        command = ["apply", "restore", str(cluster.back_up()), "--offline", "--yes"]
        if is_killed:
            operators.killed_at(steps.CompactLog(DATABASES[0]).title, *command)
            assert count_snapshot_members(lab) == [1] * 6
            command = ["resume", "--yes"]
        result = operators.type(*command, "--no-write-probe")
        assert result.exit_code == ExitCode.OK, result.output
        assert count_snapshot_members(lab) == ALL_MEMBERS
