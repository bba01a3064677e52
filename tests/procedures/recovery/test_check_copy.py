"""A recovery checks its copy before it stops anything, and compares copies by Raft's rules."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.backups.scripts import PRINT_BACKUP, as_one_line
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.file_checks import parse_reading
from harness.cluster.file_states import FileState
from harness.cluster.spec import ClusterSpec
from harness.errors import OvnswapError
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import Backup, CheckCopy, StopCentral
from harness.runner.runner import run
from tests.support.kept_rows.routes import plan_script_backup_command

A, B, C = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3))
NB = Database.NB
HEADER = """0f9cfc2e-0000-4000-8000-000000000000
 server_id: aaaa
 prev_index: 4
 prev_term: 1
 prev_servers: aaaa("tcp:10.0.0.1:6643"), bbbb("tcp:10.0.0.2:6643")
"""


@pytest.fixture
def lab():
    with closing(executors.create("sim", ClusterSpec(members=3, versions=V1_17_6))) as executor:
        yield executor


def plan_recovery(lab):
    lab.inject(Fault(FaultKind.NODE_DOWN, (A, B)))
    lab.sleep(70)
    return build_plan(PlanRequest("guarded", "recover", C, gone=(A, B)), lab.view(), lab.files)


def test_recovery_from_file_with_gap_fails_before_stopping_ovn_central(lab):
    client = lab.client()
    client.start()
    for kind in (FaultKind.DISK_FULL, FaultKind.MEND):
        lab.inject(Fault(kind, (C,)))
        lab.sleep(3)
    client.stop()
    plan, before = plan_recovery(lab), lab.files(C).names
    with pytest.raises(OvnswapError, match="gap"):
        run(lab, plan)
    assert (lab.view().workload(CENTRAL).replicas, lab.files(C).names) == (3, before)


def test_saved_recovery_can_run_again_after_it_stopped_ovn_central(lab):
    plan = plan_recovery(lab)
    stop = next(index for index, step in enumerate(plan.steps) if isinstance(step, StopCentral))
    assert [step.database for step in plan.steps[:stop] if isinstance(step, CheckCopy)] == list(DATABASES)
    lab.scale(CENTRAL, 0)
    lab.wait(lambda: lab.view().central_pod(C) is None, 300, "the pod to stop")
    run(lab, plan)
    assert not health.all_problems(lab.view())


def replace_nb_files_with_join_files(lab):
    """Do what Kube-OVN's start script does with files that fail its check, and wait until the servers respond."""
    lab.inject(Fault(FaultKind.NODE_DOWN, (A, B, C)))
    machines = [lab.machines.hosts[node] for node in (A, B, C)]
    for machine, other in zip(machines, (*machines[1:], machines[0]), strict=True):
        machine.renamed_files[f"{NB.file}.backup-1766390000-ab12cd"] = machine.disks[NB]
        assert machine.join(NB, (other.address,)) == ""
    lab.inject(Fault(FaultKind.NODE_UP, (A, B, C)))
    lab.wait(lambda: len(list(lab.view().statuses(NB))) == 3, 300, "the nb servers")
    assert all(health.is_joining(status) for _, status in lab.view().statuses(NB))


def test_recovery_does_not_plan_backup_of_joining_server(lab):
    replace_nb_files_with_join_files(lab)
    plan = build_plan(PlanRequest("guarded", "recover", ""), lab.view(), lab.files)
    assert NB not in [step.database for step in plan.steps if isinstance(step, Backup)]
    run(lab, plan)
    assert not health.all_problems(lab.view())


def test_saved_recovery_skips_backup_of_joining_server(lab):
    replace_nb_files_with_join_files(lab)
    assert not lab.backup(NB, A).ok
    plan = build_plan(PlanRequest("guarded", "recover", ""), lab.view(), lab.files)
    run(lab, replace(plan, steps=(Backup(NB, A), *plan.steps)))
    assert not health.all_problems(lab.view())


def read(log, **options):
    return parse_reading(NB.file, f"{HEADER}{log}exit 0\n", "", FileState.UNREAD, "", **options)


def test_copy_has_members_of_last_entry_that_was_not_overwritten():
    kick = ' term: 1\n index: 5\n servers: aaaa("tcp:10.0.0.1:6643")\n'
    assert len(read(kick)[0].members) == 1
    (copy,) = read(f"{kick} term: 2\n index: 5\n")
    assert (len(copy.members), copy.term, copy.index) == (2, 2, 5)


@pytest.mark.parametrize("after_gap", [" term: 2\n index: 7\n", " commit_index: 6\n"])
def test_copy_is_damaged_and_ends_at_gap(after_gap):
    problem, copy = read(f" term: 1\n index: 5\n{after_gap}")
    assert (problem.state, copy.term, copy.index, copy.commit) == (FileState.DAMAGED, 1, 5, 4)


def test_summary_from_node_script_is_not_mistaken_for_gap():
    (copy,) = read(" term: 2\n index: 70\n commit_index: 70\n", is_summary=True)
    assert copy.index == 70


def test_plan_script_backs_up_with_same_text_as_printed_commands():
    assert as_one_line(plan_script_backup_command()[2].strip()) == as_one_line(PRINT_BACKUP)
