"""Database files left on a spare node never lead to advice that replaces a healthy cluster's data."""

import re
from contextlib import closing

import pytest

from harness.cluster import Database
from harness.cluster.preflight import WARN
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.advice.search import diagnose
from harness.procedures.request import PlanRequest, build_plan
from harness.runner.runner import run
from tests.support.operations.backend_adapter import RECENT

pytestmark = pytest.mark.slow

A, B, C, D = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))


@pytest.fixture
def lab():
    with closing(SimulatedExecutor(ClusterSpec(members=3, spares=1, versions=RECENT))) as simulator:
        yield simulator


def leave_files_on_spare(lab: SimulatedExecutor, address: str) -> None:
    """Copy to D the files of the member at ``address`` of a second cluster."""
    spec = ClusterSpec(nodes=(("x", "10.9.0.1"), ("y", "10.9.0.2"), ("z", address)), versions=RECENT)
    with closing(SimulatedExecutor(spec)) as other:
        lab.machines.require_machine(D).disks.update(
            {db: disk.clone() for db, disk in other.machines.require_machine("z").disks.items()}
        )


def findings(lab: SimulatedExecutor):
    return diagnose(lab.view(), {name: lab.files(name) for name in (A, B, C, D)})


def test_files_of_other_cluster_cause_warning_but_do_not_block_add(lab):
    cluster_id = lab.view().leader(Database.NB)[1].cluster_id
    leave_files_on_spare(lab, "10.9.0.3")
    assert [(check.id, check.verdict) for check in findings(lab)] == [("FILES", WARN)]
    run(lab, build_plan(PlanRequest("guarded", "add", D), lab.view(), lab.files))
    leader = lab.view().leader(Database.NB)[1]
    assert (leader.cluster_id, len(leader.servers)) == (cluster_id, 4)


def test_recover_rejects_foreign_copy_while_cluster_runs(lab):
    leave_files_on_spare(lab, "10.9.0.3")
    with pytest.raises(BadInput) as raised:
        build_plan(PlanRequest("guarded", "recover", D, gone=("10.9.0.1", "10.9.0.2")), lab.view(), lab.files)
    assert type(raised.value) is BadInput


def test_advice_lists_keeping_running_data_before_switching_to_copy_on_spare(lab):
    """The copy lists the spare node's own address, and its other members are unreachable."""
    leave_files_on_spare(lab, lab.machines.require_machine(D).address)
    (finding,) = [check for check in findings(lab) if check.id == "LAST-COPY"]
    with pytest.raises(BadInput) as raised:
        build_plan(PlanRequest("guarded", "recover", "", gone=(D,)), lab.view(), lab.files)
    for advice in (finding.todo, raised.value.todo):
        keep, take = re.findall(r"--copy ([\w-]+)", advice)
        assert keep in (A, B, C)
        assert take == D
