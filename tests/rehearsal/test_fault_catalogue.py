"""Tests that the fault tables are complete and consistent with the simulator."""

from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster.faults import CLEARING_FAULTS, FAULT_PROPERTIES, LASTING_FAULTS, Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.rehearsal.faults.catalogue import FAULTS

NODES = ("kube-ovn-control-plane2", "kube-ovn-control-plane3")


def test_properties_table_covers_every_fault_kind() -> None:
    assert set(FAULT_PROPERTIES) == set(FaultKind)
    for kind, properties in FAULT_PROPERTIES.items():
        assert kind not in CLEARING_FAULTS or properties.ended_by is None, (
            f"{kind} ends other faults, so it cannot be a lasting fault"
        )
        assert properties.needs_network or not properties.partitioned_databases, (
            f"{kind} drops packets, so it must be a network fault"
        )


def test_every_named_fault_except_node_loss_ends_by_itself() -> None:
    for fault in FAULTS.values():
        kinds = [kind for _, kind in fault.faults]
        unended = {kind for kind in kinds if FAULT_PROPERTIES[kind].ended_by not in (None, *kinds)}
        assert unended == ({FaultKind.NODE_DOWN} if fault.name == "node-loss" else set()), fault.name


@pytest.mark.parametrize("kind", sorted(LASTING_FAULTS, key=str))
def test_every_lasting_fault_can_be_ended(kind: FaultKind) -> None:
    end = FAULT_PROPERTIES[kind].ended_by
    assert end is not None
    nodes = NODES if kind is FaultKind.BRIDGE else NODES[:1]
    with closing(executors.create("sim", ClusterSpec(members=3, spares=0, versions=V1_17_6))) as lab:
        for fault in (Fault(kind, nodes), Fault(end, () if end is FaultKind.HEAL else nodes)):
            assert lab.inject(fault), "the fault must have an effect"
            lab.sleep(1.0)


@pytest.mark.parametrize("kind", sorted(FaultKind, key=str))
def test_simulator_supports_every_fault_kind(kind: FaultKind) -> None:
    """A kind that ends another fault has no effect on a healthy cluster."""
    ends = {FAULT_PROPERTIES[other].ended_by for other in LASTING_FAULTS}
    with closing(executors.create("sim", ClusterSpec(members=3, spares=0, versions=V1_17_6))) as lab:
        if kind is FaultKind.STALE_DISK:
            lab.inject(Fault(FaultKind.KEEP_COPY, NODES[:1]))
            lab.client().start()
            lab.sleep(10.0)
        assert lab.inject(Fault(kind, NODES if kind is FaultKind.BRIDGE else NODES[:1])) == (kind not in ends)
