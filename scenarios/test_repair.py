"""Damage a member, then repair it in place while a client writes."""

import pytest

from harness.cluster import Database
from harness.cluster.spec import ClusterSpec
from harness.procedures.repair import repair
from harness.rehearsal.faults.initial import inject_initial_faults
from scenarios import support

pytestmark = support.NOT_IN_DEFAULT_KIND_RUN


@pytest.mark.parametrize("fault", support.mainly("kicked", ("kicked", "wipe", "nb-damaged", "sb-damaged")))
def test_repair_restores_damaged_member_without_stalling_writes(
    ovn: support.ClusterFactory, ovn_record, fault: str
) -> None:
    # Since v1.14.25, the start script replaces a damaged file, so the member needs no repair.
    executor = support.cluster(ovn, 3, kube_ovn="v1.14.24" if fault.endswith("damaged") else "")
    node = executor.view().labelled()[1].name  # On kind, node names start with the cluster name.
    inject_initial_faults(executor, ClusterSpec(members=3, begin=((fault, node),)))
    plan = repair(executor.view(), node, executor.files)
    outcome = support.swap(executor, plan, pace=support.CAREFUL_PACE)
    ovn_record(stall=outcome.stall())
    support.assert_end(outcome)
    assert len(executor.view().labelled()) == 3
    assert outcome.stall(Database.NB) <= executor.timing.election, "no write should wait longer than one election"
    aside = [name for name in executor.files(node).names or () if ".aside-" in name]
    assert bool(aside) == (fault != "wipe"), "only files that the server cannot use should be moved aside"
