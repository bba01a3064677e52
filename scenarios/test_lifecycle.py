"""Change the members of one installation of the newest examined Kube-OVN release, with the guarded procedures.

The first scenario is the default run on kind. CI runs the second one on kind.
"""

import pytest

from harness.cluster import Database
from harness.executor import LabExecutor
from harness.procedures import guarded
from harness.procedures.plan import Plan
from harness.scenario import Outcome
from harness.scenario.pod_network import assert_pod_network_works
from scenarios import support

pytestmark = pytest.mark.ovn(backends=["sim", "kind"])


def test_guarded_replace_remove_and_add_keep_quorum_and_every_write(ovn: support.ClusterFactory, ovn_record) -> None:
    executor = support.cluster(ovn, 3, spares=1)
    members = set(support.labelled_nodes(executor))
    spare = executor.view().nodes[-1].name
    assert_pod_network_works(executor)

    replaced = support.leader(executor, Database.NB)
    members = (members - {replaced}) | {spare}
    replacement = change_members(executor, guarded.replace(executor.view(), replaced, spare), members, kicks=2)

    removed = support.leader(executor, Database.NB)
    members -= {removed}
    removal = change_members(executor, guarded.remove(executor.view(), removed), members, kicks=2)

    # A former member can only join if its old database files were cleared.
    members |= {replaced}
    addition = change_members(executor, guarded.add(executor.view(), replaced), members, kicks=0)

    outcomes = (replacement, removal, addition)
    ovn_record(
        stall=max(outcome.stall() for outcome in outcomes),
        worst_margin=min(outcome.worst_margin for outcome in outcomes),
    )


@support.NOT_IN_DEFAULT_KIND_RUN
def test_guarded_remove_of_leader_keeps_quorum_and_every_write(ovn: support.ClusterFactory, ovn_record) -> None:
    executor = support.cluster(ovn, 3)
    assert_pod_network_works(executor)
    removed = support.leader(executor, Database.NB)
    members = set(support.labelled_nodes(executor)) - {removed}

    removal = change_members(executor, guarded.remove(executor.view(), removed), members, kicks=2)

    ovn_record(stall=removal.stall(), worst_margin=removal.worst_margin)


def change_members(executor: LabExecutor, plan: Plan, members: set[str], *, kicks: int) -> Outcome:
    """Run ``plan``, and assert that it safely leads to a cluster of exactly these ``members``."""
    outcome = support.swap(executor, plan)
    support.assert_end(outcome)
    support.assert_quorum_never_lost(outcome)
    assert outcome.result.kicks == kicks
    assert outcome.end.expected == {node.address for node in outcome.end.view.nodes if node.name in members}
    assert outcome.stall(Database.NB) <= executor.timing.election, "no write should wait longer than one election"
    assert_pod_network_works(executor)
    return outcome
