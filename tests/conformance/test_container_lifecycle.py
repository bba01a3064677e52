"""Both backends run the start script, health check and leader checker as fake_kube/README.md says."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness.cluster import CENTRAL, DATABASES, Database, Pod, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executor import LabExecutor
from harness.lab import Lab
from harness.scenario import leader

pytestmark = pytest.mark.slow

NB = Database.NB
FIRST, SECOND, THIRD = ClusterSpec(versions=V1_13_OVS_3_1).node_names()
CreateLab = Callable[[str], LabExecutor]


@pytest.fixture(params=["sim", pytest.param("ovsdb", marks=pytest.mark.real_ovsdb)])
def create_lab(request: pytest.FixtureRequest) -> Iterator[CreateLab]:
    with ExitStack() as stack:

        def create(release: str) -> LabExecutor:
            spec = ClusterSpec(versions=replace(V1_16_2, kube_ovn=release))
            return stack.enter_context(Lab(request.param).closing(spec))

        yield create


def inject(lab: LabExecutor, kind: FaultKind, *nodes: str) -> None:
    assert lab.inject(Fault(kind, nodes))


def pod_on(lab: LabExecutor, node: str) -> Pod:
    pod = lab.view().central_pod(node)
    assert pod is not None
    return pod


def has_file(lab: LabExecutor, node: str, name: str) -> bool:
    return name in (lab.files(node).names or ())


def start_joiner_without_cluster(lab: LabExecutor) -> None:
    """Start a new pod with an empty disk on THIRD, while its Raft connections are blocked."""
    old = pod_on(lab, THIRD).name
    inject(lab, FaultKind.NB_CUT, THIRD)
    inject(lab, FaultKind.SB_CUT, THIRD)
    lab.delete_pod(old)
    inject(lab, FaultKind.WIPE, THIRD)
    lab.wait(lambda: (status := lab.status(NB, THIRD).status) and health.is_joining(status), 200, "a joining server")
    assert pod_on(lab, THIRD).name != old


def test_joining_pod_is_not_ready_until_northd_starts(create_lab: CreateLab) -> None:
    lab = create_lab("v1.13.15")
    start_joiner_without_cluster(lab)
    lab.wait(lambda: lab.status(Database.SB, THIRD).status, 100, "the sb server")
    start = lab.now()
    assert "ovn-nb-leader" not in pod_on(lab, THIRD).labels
    lab.wait(lambda: pod_on(lab, THIRD).ready, 100, "the pod to become Ready")
    assert lab.now() - start > 20  # The script waits 30 s for sb before it starts northd.


def test_first_node_in_node_ips_exits_if_it_restarts_without_quorum(create_lab: CreateLab) -> None:
    lab = create_lab("v1.13.15")
    inject(lab, FaultKind.NB_CUT, FIRST, SECOND)
    inject(lab, FaultKind.NB_CUT, SECOND)
    lab.wait(lambda: lab.view().leader(NB) is None, 100, "nb to lose its leader")
    inject(lab, FaultKind.CRASH, FIRST)
    name = pod_on(lab, FIRST).name
    lab.wait(lambda: lab.machines.previous_log(name), 200, "the start script to exit with an error")  # type: ignore[attr-defined]


def test_unreadable_file_is_not_replaced_before_v1_14_25(create_lab: CreateLab) -> None:
    lab = create_lab("v1.14.20")
    inject(lab, FaultKind.NB_DAMAGED, THIRD)
    inject(lab, FaultKind.CRASH, THIRD)
    lab.wait(lambda: pod_on(lab, THIRD).restarts >= 2, 300, "the pod to restart twice")
    assert lab.status(NB, THIRD).status is None
    assert len(health.members(lab.view(), NB)) == 3


def test_checker_does_not_terminate_frozen_leader(create_lab: CreateLab) -> None:
    lab = create_lab("v1.16.2")
    old = leader(lab, NB)
    inject(lab, FaultKind.PAUSE, old)
    lab.wait(lambda: (pair := lab.view().leader(NB)) and pair[0] != old, 100, "a new leader")
    lab.sleep(15)
    assert pod_on(lab, old).restarts == 0


def test_kicked_server_stays_ready_before_v1_10_7(create_lab: CreateLab) -> None:
    lab = create_lab("v1.10.6")
    status = lab.status(NB, THIRD).status
    assert status is not None
    assert lab.kick(NB, leader(lab, NB), status.server_id).ok
    lab.wait(lambda: lab.status(NB, THIRD).status is None, 60, "the server to leave")
    lab.sleep(60)
    assert pod_on(lab, THIRD).ready


@pytest.mark.parametrize(("release", "returns"), [("v1.12.2", True), ("v1.12.3", False)])
def test_compaction_recreates_renamed_database_file_depending_on_release(
    create_lab: CreateLab, release: str, returns: bool
) -> None:
    lab = create_lab(release)
    assert lab.set_aside(THIRD, (NB.file,)).ok
    assert lab.move_leadership(NB, leader(lab, NB)).ok  # The new leader appends an entry.
    lab.sleep(30)
    assert has_file(lab, THIRD, NB.file) is returns


def test_enable_compact_turns_on_compaction(create_lab: CreateLab) -> None:
    lab = create_lab("v1.13.15")
    lab.set_env("Deployment", CENTRAL, "ENABLE_COMPACT", "true")
    lab.wait(lambda: lab.rollout_status("Deployment", CENTRAL).done and lab.view().leader(NB), 600, "the rollout")
    lab.sleep(20)
    status = lab.status(NB, THIRD).status
    assert status is not None
    assert status.log_start == status.log_end


def test_joining_server_is_restarted_after_compaction_crashes_it(create_lab: CreateLab) -> None:
    lab = create_lab("v1.12.2")
    start_joiner_without_cluster(lab)
    lab.wait(lambda: "ovn-nb-leader" in pod_on(lab, THIRD).labels, 200, "the leader checker")
    restarts = pod_on(lab, THIRD).restarts
    lab.inject(Fault(FaultKind.HEAL))
    address = pod_on(lab, THIRD).address or ""
    lab.wait(lambda: all(address in health.live_hosts(lab.view(), db) for db in DATABASES), 60, "the servers to join")
    assert pod_on(lab, THIRD).restarts == restarts


@pytest.mark.parametrize(("release", "is_saved"), [("v1.16.2", True), ("v1.15.24", False)])
def test_raft_header_of_joining_server_is_saved_only_in_some_releases(
    create_lab: CreateLab, release: str, is_saved: bool
) -> None:
    lab = create_lab(release)
    start_joiner_without_cluster(lab)
    lab.wait(lambda: "ovn-nb-leader" in pod_on(lab, THIRD).labels, 200, "the leader checker")
    lab.sleep(10)
    assert has_file(lab, THIRD, NB.header) is is_saved
