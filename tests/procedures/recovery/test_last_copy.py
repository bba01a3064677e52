"""Tests for recovering data that exists on only one server or in a backup, on real and simulated servers."""

import shlex
import shutil
import subprocess
from contextlib import closing

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_17_6
from harness import executors
from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import Refused
from harness.procedures.advice.search import diagnose
from harness.procedures.request import PlanRequest, build_plan
from harness.runner.runner import run

pytestmark = [pytest.mark.slow, pytest.mark.essential]

A, B, C = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3))
NB = Database.NB
TIMEOUT = 600.0


@pytest.fixture(params=["sim", pytest.param("ovsdb", marks=pytest.mark.real_ovsdb)])
def lab(request):
    executors.import_backend(request.param)
    with closing(executors.create(request.param, ClusterSpec(members=3, versions=V1_17_6))) as executor:
        yield executor


def write_rows(lab) -> set[str]:
    client = lab.client()
    client.start()
    lab.sleep(20)
    rows = set(client.stop().acknowledged(NB))
    assert rows
    return rows


def is_healthy(lab) -> bool:
    """Return whether the cluster is healthy with three members. A newly bootstrapped single member is healthy too."""
    view = lab.view()
    return not health.all_problems(view) and all(len(health.members(view, database)) == 3 for database in DATABASES)


def wait_for_rows(lab, rows) -> None:
    """Wait until every server has the rows, because followers apply them slightly later than the leader."""
    lab.wait(lambda: all(rows <= (lab.rows(NB, node) or set()) for node in (A, B, C)), 60, "the rows on each server")


def test_newest_data_on_kicked_server_blocks_plans_and_can_be_recovered(lab) -> None:
    """While A is down, B and C restart from stale disks, elect a leader and kick A. The cluster ID stays the same."""
    lab.inject(Fault(FaultKind.KEEP_COPY, (B, C)))
    rows = write_rows(lab)
    lab.inject(Fault(FaultKind.NODE_DOWN, (A,)))
    lab.inject(Fault(FaultKind.STALE_DISK, (B, C)))
    leader, status = lab.wait(lambda: lab.view().leader(NB), TIMEOUT, "a leader without the rows")
    (old,) = (entry.sid4 for entry in status.servers if lab.view().name_at(entry.address) == A)
    lab.wait(lambda: lab.kick(NB, leader, old).ok, TIMEOUT, "the kick")
    lab.inject(Fault(FaultKind.NODE_UP, (A,)))
    lab.wait(lambda: A in dict(lab.view().statuses(NB)), TIMEOUT, f"{A}'s server")
    for request in (PlanRequest("guarded", "repair", A), PlanRequest("guarded", "remove", A, accept_stall=True)):
        checks = {check.id: check for check in build_plan(request, lab.view(), lab.files).refusals}
        assert f"ovnswap plan recover --copy {A}" in checks["LAST-COPY"].todo
    run(lab, build_plan(PlanRequest("guarded", "recover", A), lab.view(), lab.files))
    lab.wait(lambda: is_healthy(lab), TIMEOUT, "a healthy cluster")
    wait_for_rows(lab, rows)


@pytest.mark.real_ovsdb
def test_restore_recovers_backup_after_total_data_loss(tmp_path) -> None:
    """ovn-northd generates a new mac_prefix for the empty databases, which blocks the first restore."""
    executors.import_backend("ovsdb")
    with closing(executors.create("ovsdb", ClusterSpec(members=3, versions=V1_17_6))) as lab:
        rows = write_rows(lab)
        backup = tmp_path / "nb.backup"
        shutil.copy(lab.backup(NB, lab.view().leader(NB)[0]).text, backup)
        lab.inject(Fault(FaultKind.NODE_DOWN, (A, B, C)))
        lab.inject(Fault(FaultKind.WIPE, (A, B, C)))
        lab.inject(Fault(FaultKind.NODE_UP, (A, B, C)))
        lab.wait(lambda: is_healthy(lab), TIMEOUT, "empty databases")
        request = PlanRequest("guarded", "restore", str(backup))
        with pytest.raises(Refused, match="mac_prefix") as refused:
            run(lab, build_plan(request, lab.view(), lab.files))
        command = shlex.split(refused.value.todo.partition(" -- ")[2].partition(";")[0])
        host = lab.machines.hosts[lab.view().leader(NB)[0]]
        subprocess.run([command[0], f"--db=unix:{host.database_socket_path(NB)}", *command[1:]], check=True)
        run(lab, build_plan(request, lab.view(), lab.files))
        wait_for_rows(lab, rows)
        assert len({lab.view().cluster_id(database) for database in DATABASES}) == 2


def test_rows_written_to_accidental_second_cluster_are_kept_in_file(lab) -> None:
    """The first node loses its disk while the others are down, bootstraps a new cluster and accepts writes."""
    old = write_rows(lab)
    lab.inject(Fault(FaultKind.NODE_DOWN, (B, C)))
    lab.inject(Fault(FaultKind.WIPE, (A,)))
    lab.inject(Fault(FaultKind.CRASH, (A,)))
    lab.wait(lambda: lab.view().leader(NB), TIMEOUT, "a leader of the empty cluster")
    new = write_rows(lab)
    cluster = dict(lab.view().statuses(NB))[A].cluster_id
    lab.inject(Fault(FaultKind.NODE_UP, (B, C)))

    def find_old_cluster_leader() -> str | None:
        pair = lab.view().leader(NB)
        return pair[0] if pair is not None and pair[0] != A else None

    leader = lab.wait(find_old_cluster_leader, TIMEOUT, "a leader of the old cluster")
    lab.wait(lambda: len(list(lab.view().statuses(Database.SB))) == 3, TIMEOUT, "all servers")
    lab.sleep(30)
    request = PlanRequest("guarded", "repair", A)
    if "LAST-COPY" in {check.id for check in build_plan(request, lab.view(), lab.files).refusals}:
        request = PlanRequest("guarded", "recover", leader)
    plan = build_plan(request, lab.view(), lab.files)
    assert any(A in note or "different cluster" in note for note in plan.notes)
    run(lab, plan)
    lab.wait(lambda: is_healthy(lab), TIMEOUT, "a healthy cluster")
    wait_for_rows(lab, old)
    assert any(new <= rows for rows in lab.rows_aside(NB, frozenset({cluster})).values())


def test_repair_keeps_quorum_of_nb_with_stale_id_while_it_stops_second_cluster_of_sb(lab) -> None:
    """B rejoins nb with a new ID, so nb has four voters on three nodes. B also has a separate cluster of sb."""
    rows = write_rows(lab)
    lab.scale(CENTRAL, 0)
    lab.wait(lambda: not lab.view().pods_of(CENTRAL) or None, TIMEOUT, "no pods")
    assert lab.remove_directory(B, (NB.file, NB.header)).ok
    assert lab.found_cluster(Database.SB, B).ok
    lab.scale(CENTRAL, 3)

    def find_allowed_repair():
        view = lab.view()
        if {"second-cluster", "GHOST"} <= {check.id for check in diagnose(view)}:
            plan = build_plan(PlanRequest("guarded", "repair", B), view, lab.files)
            return None if plan.refusals else plan
        return None

    run(lab, lab.wait(find_allowed_repair, TIMEOUT, "a repair that passes its checks"))
    lab.wait(lambda: is_healthy(lab), TIMEOUT, "a healthy cluster")
    wait_for_rows(lab, rows)


@pytest.mark.real_ovsdb
def test_recover_uses_backup_files_left_by_start_script() -> None:
    """After a power failure, Kube-OVN's start script has renamed each nb file to ``.backup-*`` and created a join
    file. Since v1.16.18, it does so only while the other members are running.
    """
    executors.import_backend("ovsdb")
    with closing(executors.create("ovsdb", ClusterSpec(members=3, versions=V1_13_OVS_3_1))) as lab:
        rows = write_rows(lab)
        lab.inject(Fault(FaultKind.NODE_DOWN, (A, B, C)))
        machines = [lab.machines.hosts[node] for node in (A, B, C)]
        for machine, other in zip(machines, (*machines[1:], machines[0]), strict=True):
            file = machine.database_path(NB)
            file.rename(file.with_name(f"{file.name}.backup-1766390000-ab12cd"))
            addresses = machine.raft_address(NB), other.raft_address(NB)
            subprocess.run(["ovsdb-tool", "join-cluster", file, NB.schema, *addresses], check=True)
        lab.inject(Fault(FaultKind.NODE_UP, (A, B, C)))
        lab.wait(lambda: lab.view().leader(Database.SB), TIMEOUT, "a leader of sb")
        lab.wait(lambda: len(list(lab.view().statuses(NB))) == 3, TIMEOUT, "the joining nb servers")
        assert not lab.backup(NB, A).ok
        advice = diagnose(lab.view(), {node: lab.files(node) for node in (A, B, C)})
        assert "ovnswap plan recover" in advice[0].todo
        run(lab, build_plan(PlanRequest("guarded", "recover", ""), lab.view(), lab.files))
        wait_for_rows(lab, rows)
