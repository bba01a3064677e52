"""Recover from database files that the start script rejects since Kube-OVN v1.16.18."""

import re
import subprocess
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from fake_raft.disk import Tail
from harness import executors
from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.procedures import steps
from harness.procedures.recover import recover
from harness.procedures.recovery.damaged_files import EMPTY_SB
from harness.runner import Runner

A, B, C = ClusterSpec(versions=V1_17_6).node_names()
BACKENDS = ["sim", pytest.param("ovsdb", marks=pytest.mark.real_ovsdb)]
pytestmark = pytest.mark.slow


def create_lab(backend: str, members: int = 3, release: str = "v1.17.6"):
    return closing(executors.create(backend, ClusterSpec(members, versions=replace(V1_17_6, kube_ovn=release))))


def write_rows(lab) -> dict[Database, set[str]]:
    """Return acknowledged rows. A further write follows them, because a truncation removes the last record."""
    client = lab.client()
    client.start()
    lab.wait(lambda: client.history().acknowledged(Database.SB), 300, "a row in sb")
    rows = {database: set(client.history().acknowledged(database)) for database in DATABASES}
    lab.wait(lambda: len(client.history().acknowledged(Database.SB)) > len(rows[Database.NB]), 300, "another row")
    client.stop()
    return rows


def damage_while_stopped(lab, *faults: tuple[FaultKind, str]) -> None:
    """Inject ``faults`` while no pod runs, then wait until the start script has failed on each of their nodes."""
    replicas = len(lab.view().node_ips)
    lab.scale(CENTRAL, 0)
    lab.wait(lambda: not lab.view().pods_of(CENTRAL), 300, "the pods to stop")
    for kind, node in faults:
        lab.inject(Fault(kind, (node,)))
    lab.scale(CENTRAL, replicas)
    nodes = {node for _, node in faults}
    lab.wait(lambda: nodes <= {pod.node for pod in lab.view().pods_of(CENTRAL) if pod.restarts}, 300, "failed starts")


def assert_healthy_with(lab, rows: dict[Database, set[str]]) -> None:
    lab.wait(lambda: not health.all_problems(lab.view()), 600, "a healthy cluster")
    for node in lab.view().labelled():
        for database in DATABASES:
            assert rows[database] <= lab.rows(database, node.name)


@pytest.mark.parametrize("backend", BACKENDS)
def test_recover_keeps_both_clusters_if_each_database_is_damaged_on_another_node(backend: str) -> None:
    with create_lab(backend) as lab:
        rows, cluster_ids = write_rows(lab), list(map(lab.view().cluster_id, DATABASES))
        damage_while_stopped(lab, (FaultKind.NB_TRUNCATED, A), (FaultKind.SB_DAMAGED, B))
        plan = recover(lab.view(), (), "", lab.files)
        renamed = {(step.database, step.node) for step in plan.steps if isinstance(step, steps.SetAside)}
        assert renamed == {(Database.NB, A), (Database.SB, B)}
        Runner(lab, plan).run()
        assert_healthy_with(lab, rows)
        assert list(map(lab.view().cluster_id, DATABASES)) == cluster_ids


def test_repeated_recovery_does_not_list_node_without_file_first() -> None:
    with create_lab("sim") as lab:
        rows = write_rows(lab)
        damage_while_stopped(lab, (FaultKind.SB_DAMAGED, A), (FaultKind.NB_DAMAGED, B))
        plan = recover(lab.view(), (), "", lab.files)
        start = next(number for number, step in enumerate(plan.steps) if isinstance(step, steps.Scale))
        Runner(lab, replace(plan, steps=plan.steps[:start])).run()
        Runner(lab, recover(lab.view(), (), "", lab.files)).run()
        assert lab.view().name_at(lab.view().node_ips[0]) == C
        assert_healthy_with(lab, rows)


@pytest.mark.parametrize("backend", BACKENDS)
def test_recover_rebuilds_from_files_that_end_in_zeros_and_new_files_pass_check(backend: str) -> None:
    with create_lab(backend, members=1, release="v1.17.1") as lab:
        rows = write_rows(lab)
        damage_while_stopped(lab, (FaultKind.ZERO_TAIL, A))
        plan = recover(lab.view(), (), "", lab.files)
        assert EMPTY_SB not in plan.checks
        Runner(lab, plan).run()
        assert_healthy_with(lab, rows)
        # The start script would reject a file without log records, which the final compaction could leave.
        lab.inject(Fault(FaultKind.CRASH, (A,)))
        lab.wait(lambda: lab.view().central_pod(A).restarts, 300, "a restart")
        assert_healthy_with(lab, rows)


@pytest.mark.usefixtures("real_ovsdb")
def test_salvage_command_recovers_only_member_with_truncated_record() -> None:
    with create_lab("ovsdb", members=1) as lab:
        rows = write_rows(lab)
        damage_while_stopped(lab, (FaultKind.NB_TRUNCATED, A))
        with pytest.raises(BadInput) as caught:
            recover(lab.view(), (), "", lab.files)
        command = re.search(r"cd \S+ && (.*); \(2\)", caught.value.todo)[1]
        subprocess.run(["sh", "-c", command], cwd=lab.machines.require_machine(A).databases, check=True, timeout=60)
        Runner(lab, recover(lab.view(), (), "", lab.files)).run()
        assert_healthy_with(lab, rows)


@pytest.mark.parametrize("backend", BACKENDS)
def test_advice_converts_standalone_file_of_only_member(backend: str) -> None:
    with create_lab(backend, members=1) as lab:
        rows = write_rows(lab)
        lab.scale(CENTRAL, 0)
        lab.wait(lambda: not lab.view().pods_of(CENTRAL), 300, "the pod to stop")
        for step in (steps.ConvertFile, steps.UseConverted):
            step(Database.SB, A, lab.spec.directory).act(lab, lab.view())
        with pytest.raises(BadInput) as caught:
            recover(lab.view(), (), "", lab.files)
        values = re.findall(r"NODE_IPS=\W?([\d.,]+)", caught.value.todo)
        assert [len(value.split(",")) for value in values] == [2, 1]
        for value in values:
            lab.set_env("Deployment", CENTRAL, "NODE_IPS", value)
            lab.scale(CENTRAL, 1)
            expected = [(value, True)]
            lab.wait(lambda expected=expected: list_pods(lab) == expected, 300, "the rollout")
        assert_healthy_with(lab, rows)


def list_pods(lab) -> list[tuple[str, bool]]:
    return [(pod.env["NODE_IPS"], pod.ready) for pod in lab.view().pods_of(CENTRAL)]


@pytest.mark.parametrize("backend", BACKENDS)
@pytest.mark.parametrize(("release", "is_accepted"), [("v1.17.6", True), ("v1.17.1", False)])
def test_file_check_accepts_zero_tail_only_if_release_does(backend: str, release: str, is_accepted: bool) -> None:
    with create_lab(backend, members=1, release=release) as lab:
        lab.scale(CENTRAL, 0)
        lab.wait(lambda: not lab.view().pods_of(CENTRAL), 300, "the pod to stop")
        lab.inject(Fault(FaultKind.ZERO_TAIL, (A,)))
        assert (lab.file_damage(Database.NB, A) == "") is is_accepted


@pytest.mark.parametrize("backend", BACKENDS)
def test_follower_removes_zero_tail_before_it_is_healthy(backend: str) -> None:
    """The file checks of a plan run on healthy members, so they do not need to recognize a zero tail."""
    with create_lab(backend) as lab:
        follower = next(node for node in (A, B, C) if all(lab.view().leader(db)[0] != node for db in DATABASES))
        assert lab.inject(Fault(FaultKind.ZERO_TAIL, (follower,)))
        lab.wait(lambda: lab.view().central_pod(follower).restarts, 300, "a restart")
        lab.wait(lambda: not health.all_problems(lab.view()), 600, "a healthy cluster")
        machine = lab.machines.require_machine(follower)
        for database in DATABASES:
            if backend == "sim":
                assert machine.disks[database].tail is Tail.NONE
            else:
                assert b"\0" not in machine.database_path(database).read_bytes()
