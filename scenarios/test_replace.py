"""Replace a member with a spare node in a single procedure."""

import pytest

from harness import scenario
from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.procedures import guarded, steps
from scenarios import support

pytestmark = support.NOT_IN_DEFAULT_KIND_RUN


@pytest.mark.essential
@pytest.mark.parametrize("members", support.mainly(3, (3, 5)))
@pytest.mark.parametrize("role", support.mainly("leads-both", support.ROLES))
def test_guarded_replace_keeps_quorum_and_every_write(
    ovn: support.ClusterFactory, ovn_record, members: int, role: str
) -> None:
    executor = support.cluster(ovn, members, spares=1)
    spare = executor.view().nodes[-1].name
    node = support.target(executor, role)
    plan = guarded.replace(executor.view(), node, spare)
    assert plan.order.startswith("remove first" if role == "dead" else "add first")
    outcome = support.swap(executor, plan)
    ovn_record(stall=outcome.stall(), worst_margin=outcome.worst_margin)
    support.assert_end(outcome)
    assert len(outcome.end.expected) == members
    support.assert_quorum_never_lost(outcome)
    assert outcome.stall(Database.NB) <= executor.timing.election


def test_guarded_replace_keeps_every_write_if_member_freezes_at_kick(ovn: support.ClusterFactory, ovn_record) -> None:
    """A remaining member is frozen for 30 s when the old node is about to be kicked from nb."""
    executor = support.cluster(ovn, 3, spares=1)
    old, _, frozen = support.labelled_nodes(executor)
    spare = executor.view().nodes[-1].name
    plan = guarded.replace(executor.view(), old, spare)
    kick = next(number for number, step in enumerate(plan.steps, 1) if isinstance(step, steps.Remove))
    freeze, thaw = Fault(FaultKind.PAUSE, (frozen,)), Fault(FaultKind.RESUME, (frozen,))
    faults = FaultPlan((TimedFault(0, freeze), TimedFault(30, thaw)))

    outcome = scenario.swap_with_faults(
        executor, lambda view: guarded.replace(view, old, spare), faults, from_step=kick
    )

    ovn_record(stall=outcome.stall(), worst_margin=outcome.worst_margin)
    assert [fault for _, fault, had_effect in executor.fired() if had_effect] == [freeze, thaw]
    support.assert_end(outcome)
    assert spare in support.labelled_nodes(executor)
    assert old not in support.labelled_nodes(executor)


@pytest.mark.ovn(backends=["sim"])
def test_guarded_replace_keeps_sb_updated_if_operator_pauses_between_kicks(ovn: support.ClusterFactory) -> None:
    """Once the old node has left nb, ovn-northd can reach both leaders only if sb's leadership is transferred."""
    executor = support.cluster(ovn, 3, spares=1)
    node = support.target(executor, "leads-both")
    plan = guarded.replace(executor.view(), node, executor.view().nodes[-1].name)
    outcome = support.swap(executor, plan, pace=support.CAREFUL_PACE)
    support.assert_end(outcome)
    assert outcome.stall(Database.SB) <= executor.timing.election
