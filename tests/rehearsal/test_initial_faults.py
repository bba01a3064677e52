"""Tests for labs that start with a fault."""

from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from fake_raft.file_loading import load
from fake_raft.file_standalone import copy_entries
from harness import executors
from harness.cluster import DATABASES, Database, health
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.faults.initial import INITIAL_FAULTS, inject_initial_faults, parse
from tests.support.cli import error_of, ovnswap
from tests.support.messages import labeled, mentions

SECOND = "kube-ovn-control-plane2"
ADDRESS = "172.18.0.4"


def open_lab_with_fault(fault, node=SECOND):
    spec = ClusterSpec(begin=((fault, node),), versions=V1_17_6)
    lab = executors.create("sim", spec)
    inject_initial_faults(lab, spec)
    return lab


def test_every_node_fault_is_available_as_initial_fault():
    assert {name for name, entry in FAULTS.items() if entry.operator_fault is None} < set(INITIAL_FAULTS)


@pytest.mark.slow
@pytest.mark.parametrize("fault", sorted({*INITIAL_FAULTS} - {"kicked", "new-address", "old-files"}))
def test_temporary_initial_fault_is_still_active_when_lab_opens(fault):
    with closing(open_lab_with_fault(fault)) as lab:
        started, pending = [], []
        for after, kind in INITIAL_FAULTS[fault].faults:
            (pending if after > lab.now() else started).append(kind)
        fired = {entry.kind: changed for _, entry, changed in lab.fired()}
        assert all(fired[kind] for kind in started)
        assert not set(pending) & set(fired)
        assert bool(pending) == (INITIAL_FAULTS[fault].duration > 0)


def test_damaged_file_keeps_pod_from_starting():
    with closing(open_lab_with_fault("nb-damaged")) as lab:
        view = lab.view()
        assert not view.central_pod(SECOND).ready
        assert health.member_hosts(view, Database.NB).count(ADDRESS) == 1


def test_deleted_file_leaves_stale_member_only_in_that_database():
    with closing(open_lab_with_fault("nb-deleted")) as lab:
        view = lab.view()
        assert health.member_hosts(view, Database.NB).count(ADDRESS) == 2
        assert health.member_hosts(view, Database.SB).count(ADDRESS) == 1


def test_kicked_node_is_not_member_but_keeps_its_pod():
    with closing(open_lab_with_fault("kicked")) as lab:
        view = lab.view()
        assert all(ADDRESS not in health.member_hosts(view, database) for database in DATABASES)
        assert view.central_pod(SECOND) is not None


def test_deleted_node_remains_member():
    with closing(open_lab_with_fault("node-deleted")) as lab:
        view = lab.view()
        assert view.node(SECOND) is None
        assert all(ADDRESS in health.member_hosts(view, database) for database in DATABASES)


@pytest.mark.parametrize("node", ClusterSpec(versions=V1_17_6).node_names())
def test_retried_write_leaves_healthy_cluster_with_both_inserts_in_one_file(node):
    with closing(open_lab_with_fault("retried-write", node)) as lab:
        assert not health.all_problems(lab.view())
        loads = {machine.name: load(copy_entries(machine.disks[Database.NB])) for machine in lab.machines}
        assert [name for name, result in loads.items() if not result.is_complete] == [node]
        assert len(lab.rows(Database.NB, node) - set(loads[node].commands)) >= 10


@pytest.mark.parametrize("options", [("--members", "2"), ("--initial-fault", f"node-loss@{SECOND}")])
def test_retried_write_is_rejected_unless_cluster_is_healthy_and_can_elect_leader(options):
    result = ovnswap("status", *options, "--initial-fault", f"retried-write@{SECOND}")
    assert mentions(error_of(result, BadInput).seen, "retried-write", SECOND)


@pytest.mark.parametrize(("procedure", "code"), [("documented", ExitCode.FAILED), ("guarded", ExitCode.OK)])
def test_rehearse_reports_lost_rows_only_for_documented_recovery(procedure, code):
    survivor, *others = ClusterSpec(versions=V1_17_6).node_names()
    faults = [f"retried-write@{survivor}", *(f"wipe@{node}" for node in others)]
    options = [word for fault in faults for word in ("--initial-fault", fault)]
    result = ovnswap("rehearse", "recover", "--procedure", procedure, "--no-faults", "--pace", "15", *options)
    assert (result.exit_code, "P14" in result.stdout) == (code, code == ExitCode.FAILED)


@pytest.mark.parametrize(
    ("text", "pattern"),
    [("wipe", "'wipe'.*FAULT@NODE"), ("stroke@node1", "'stroke' -> "), ("helm@node1", "'helm'.*operator")],
)
def test_parse_rejects_invalid_initial_fault(text, pattern):
    with pytest.raises(BadInput, match=pattern):
        parse(text)


def test_status_reports_initial_fault_and_rejects_unknown_node():
    result = ovnswap("status", "--initial-fault", f"wipe@{SECOND}")
    assert result.exit_code == 0
    assert mentions(labeled(result.stdout, "input")[0], "wipe", SECOND)
    assert "GHOST" in result.stdout
    unknown = ovnswap("status", "--initial-fault", "wipe@nobody")
    assert unknown.exit_code == 2
    assert mentions(error_of(unknown, BadInput).seen, "nobody")
