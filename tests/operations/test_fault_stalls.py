"""Tests that a guarded change adds at most 30 s to the write stall that one node fault causes in an idle cluster."""

import pytest

from harness.cluster import Versions, northd
from harness.cluster.spec import ClusterSpec
from harness.procedures import steps
from harness.rehearsal import single_run
from tests.support.idle_cases import idle_cluster_case
from tests.support.known_failures import find_unlisted, stored_cases
from tests.support.truth.fault_stalls import (
    CHANGES,
    FIRST,
    MARGIN,
    NODE_FAULTS,
    SECOND,
    THIRD,
    build_case,
    describe_excess,
    list_cases,
    load_case,
    measure_idle_stall,
)

pytestmark = pytest.mark.slow

SLICES = 20
"""The number of test cases into which the runs of one change and one fault are divided."""

FULL_DISK_OF_LOCK_HOLDER = f"14:before:disk-full@{FIRST}"
STOP_AT_SCALE_DOWN = f"19:during:stop@{SECOND}"


@pytest.mark.sampled("stalls with a fault", 80)
@pytest.mark.parametrize("part", range(SLICES))
@pytest.mark.parametrize("fault", NODE_FAULTS)
@pytest.mark.parametrize("change", CHANGES)
def test_single_fault_stays_within_limit_or_has_listed_cause(change, fault, part):
    cases = list_cases(change, fault)[part::SLICES]
    assert cases
    signatures = {str(case.planned_faults[0]): describe_excess(case) for case in cases}
    assert not {at: text for at, text in signatures.items() if text and find_unlisted("fault-stalls", [text])}


@pytest.mark.essential
@pytest.mark.parametrize(
    ("change", "at"),
    [
        ("add", FULL_DISK_OF_LOCK_HOLDER),
        ("replace-follower", f"19:during:disk-full@{FIRST}"),
        ("replace-leader", STOP_AT_SCALE_DOWN),
        ("replace-leader", f"15:before:partition@{SECOND}"),
        ("remove", f"12:during:crash@{FIRST}"),
    ],
)
def test_chosen_fault_stays_within_limit(change, at):
    assert describe_excess(build_case(change, at)) is None


def test_limit_is_exceeded_if_scale_down_can_delete_failed_member(monkeypatch):
    monkeypatch.setattr(steps.ScaleIn, "act", steps.Scale.act)
    assert describe_excess(build_case("replace-leader", STOP_AT_SCALE_DOWN)) is not None


@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_limit_is_exceeded_if_failed_member_keeps_northd_lock(monkeypatch):
    monkeypatch.setattr(northd, "find_pods_of_failed_members", lambda _view: [])
    assert describe_excess(build_case("add", FULL_DISK_OF_LOCK_HOLDER)) is not None


def test_simulated_sb_gets_rows_from_northd_that_reports_being_active(monkeypatch):
    # Without this handover, a pod that lacks the leader of nb is the only one to run when sb elects its next leader.
    monkeypatch.setattr(northd, "find_pods_of_failed_members", lambda _view: [])
    run = single_run.run(build_case("replace-leader", f"19:before:disk-full@{SECOND}"))
    # The new node's ovn-northd takes the lock 79 s after the fault. The other one never lists the leader.
    assert MARGIN < run.stalls[1] < 90


@pytest.mark.parametrize("failure", stored_cases("fault-stalls"))
def test_known_cause_still_exceeds_limit(failure):
    signature = describe_excess(load_case(failure.state))
    failure.raise_if_reproduced([signature] if signature else [])


@pytest.mark.parametrize(("fault", "node"), [("nb-only", THIRD), ("bridge", FIRST)])
def test_idle_cluster_with_two_leader_nodes_also_exceeds_limit(fault, node):
    """Check the claim of two known failures that their stall needs no procedure."""
    versions = Versions(kubernetes=(1, 34), kube_ovn="v1.16.2", ovs="3.5")
    spec = ClusterSpec(members=3, spares=1, versions=versions, leaders=(THIRD, FIRST))
    runs = (single_run.run(idle_cluster_case(spec, fault, node, seed=seed)) for seed in range(20))
    assert any(max(run.stalls) > measure_idle_stall(versions, fault) + MARGIN for run in runs)
