"""Check that the kubelet's back-off delays the surviving members after a long loss of quorum."""

from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, Fault, FaultKind, Tape, create_cluster
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY

SAMPLE_SECONDS = 10


def find_longest_back_off(spec: ClusterSpec, lost: tuple[str, ...], survivor: str) -> int:
    """Power off the ``lost`` nodes for half an hour, and return the survivor's longest time in CrashLoopBackOff."""
    longest = current = 0
    with closing(create_cluster("sim", spec, Tape(seed=7))) as lab:
        lab.inject(Fault(FaultKind.NODE_DOWN, lost))
        for _ in range(1800 // SAMPLE_SECONDS):
            lab.sleep(SAMPLE_SECONDS)
            is_waiting = lab.view().central_pod(survivor).reason == "CrashLoopBackOff"
            current = current + SAMPLE_SECONDS if is_waiting else 0
            longest = max(longest, current)
    return longest


@pytest.mark.parametrize("compatibility", ["", CHART_V2_VERSION_COMPATIBILITY], ids=["liveness-kill", "script-exit"])
def test_survivor_waits_five_minutes_to_restart_without_quorum(compatibility: str) -> None:
    spec = ClusterSpec(members=4, spares=0, versions=V1_16_2, version_compatibility=compatibility)
    first, survivor, _, last = spec.node_names()
    assert 290 <= find_longest_back_off(spec, (first, last), survivor) <= 320


def test_survivor_does_not_back_off_with_quorum() -> None:
    spec = ClusterSpec(members=4, spares=0, versions=V1_16_2)
    first, survivor, *_ = spec.node_names()
    assert find_longest_back_off(spec, (first,), survivor) == 0
