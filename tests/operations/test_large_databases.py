"""Tests that plans and rehearsals use the size of the databases, and that the advice about a size works."""

import json
import re
from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import CENTRAL, Database, Versions
from harness.cluster.preflight import Check
from harness.cluster.sizes import MIB, DatabaseSizes
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import diagnosis, guarded
from harness.rehearsal.durations import estimate_durations
from harness.rehearsal.lab_setup import apply_initial_faults
from harness.runner import run
from harness.runner.session import MonitoredExecutor
from tests.support.cli import ovnswap
from tests.support.operations.advised_commands import run_commands
from tests.support.paths import TRANSCRIPTS_DIR

pytestmark = pytest.mark.slow

OLD, NEW = "kube-ovn-control-plane2", "kube-ovn-control-plane4"
LARGE = DatabaseSizes(nb=19, sb=126)
TIMER, MEMORY = "election-timer-too-short", "memory-limit-too-low"


def create_lab(ovs: str = "3.1.0", sizes: DatabaseSizes | None = LARGE, **options) -> closing[SimulatedExecutor]:
    spec = ClusterSpec(spares=1, versions=Versions((1, 30), "v1.13.15", ovs), sizes=sizes, **options)
    lab = SimulatedExecutor(spec)
    apply_initial_faults(lab, spec)
    return closing(lab)


def set_memory_limit(lab: SimulatedExecutor, limit: str) -> None:
    container = {"name": CENTRAL, "resources": {"limits": {"memory": limit}}}
    patch = json.dumps({"spec": {"template": {"spec": {"containers": [container]}}}})
    target = f"-n kube-system deployment/{CENTRAL}"
    run_commands(lab, [f"kubectl patch {target} -p '{patch}'", f"kubectl rollout status {target}"])
    lab.sleep(60)


def size_findings(lab: SimulatedExecutor) -> list[Check]:
    return [check for check in diagnosis.findings(lab.view()) if check.id in (TIMER, MEMORY)]


def count_terms_of_restart(lab: SimulatedExecutor) -> int:
    """Restart a follower's pod, and return the number of terms that this starts in sb."""
    leader, status = lab.view().leader(Database.SB)
    lab.delete_pod(next(pod.name for pod in lab.view().pods_of(CENTRAL) if pod.node != leader))
    lab.sleep(120)
    return lab.view().leader(Database.SB)[1].term - status.term


@pytest.mark.parametrize(
    ("ovs", "sizes", "has_elections"),
    [("3.1.0", LARGE, True), ("3.1.0", DatabaseSizes(6, 40), False), ("3.3.1", LARGE, False), ("3.1.0", None, False)],
)
def test_timer_warning_appears_if_restart_causes_elections(ovs, sizes, has_elections):
    with create_lab(ovs, sizes) as lab:
        assert [(check.id, check.databases) for check in size_findings(lab)] == [(TIMER, ("sb",))] * has_elections
        assert (count_terms_of_restart(lab) > 0) == has_elections


@pytest.mark.parametrize(("ovs", "sizes"), [("3.1.0", LARGE), ("3.5.0", DatabaseSizes(40, 400))])
def test_timer_advice_removes_warning_and_elections(ovs, sizes):
    with create_lab(ovs, sizes) as lab:
        (finding,) = size_findings(lab)
        run_commands(lab, finding.commands)
        lab.sleep(1)
        assert size_findings(lab) == []
        assert count_terms_of_restart(lab) == 0


def test_memory_advice_removes_warning_and_keeps_quorum():
    with create_lab("3.5.0") as lab:
        set_memory_limit(lab, "1Gi")
        (finding,) = size_findings(lab)
        plan = guarded.replace(lab.view(), OLD, NEW)
        assert (finding.id, plan.refusals) == (MEMORY, ())
        assert finding in plan.checks
        session = MonitoredExecutor(lab)
        session.view()
        run_commands(lab, finding.commands)
        session.sleep(60)
        session.view()
        assert size_findings(lab) == []
        assert lab.view().memory_limit > 1024 * MIB
        assert min(session.lowest_tolerance.values()) == 0


@pytest.mark.parametrize(("members", "down"), [(2, ()), (3, (OLD,))])
def test_memory_advice_has_no_commands_if_restart_would_lose_quorum(members, down):
    with create_lab("3.5.0", members=members) as lab:
        set_memory_limit(lab, "1Gi")
        apply_initial_faults(lab, ClusterSpec(down=down, versions=V1_17_6))
        assert [(check.id, check.commands) for check in size_findings(lab)] == [(MEMORY, ())]


@pytest.mark.parametrize("ovs", ["3.1.0", "3.5.0"])
@pytest.mark.parametrize("down", [(), (OLD,)], ids=["live", "dead"])
def test_size_changes_stall_but_not_plan(ovs, down):
    digests, stalls = set(), []
    for sizes in (None, LARGE):
        with create_lab(ovs, sizes, down=down) as lab:
            plan = guarded.replace(lab.view(), OLD, NEW)
            digests.add(plan.digest)
            stalls.append(estimate_durations(plan, lab.view()).longest_stalls[1])
    assert len(digests) == 1
    assert stalls[0] < 3
    assert 10 < stalls[1] < 60


def test_estimate_includes_member_that_is_down():
    with create_lab(sizes=None, down=(OLD,)) as lab:
        plan, started = guarded.replace(lab.view(), OLD, NEW), lab.now()
        estimate = estimate_durations(plan, lab.view())
        lab.client().start(
            skips_idle_writes=True
        )  # The estimate also runs a client, whose writes affect the elections.
        run(lab, plan)
        assert estimate.total == pytest.approx(lab.now() - started, rel=0.1)


def test_estimate_is_unavailable_for_huge_file():
    with create_lab(sizes=DatabaseSizes(1, 90_000)) as lab:
        estimate = estimate_durations(guarded.replace(lab.view(), OLD, NEW), lab.view())
    assert (estimate.seconds, estimate.longest_stalls) == ((), ())
    assert estimate.unavailable_reason


def write_cluster_file(path: Path, sb_bytes: int) -> str:
    """Write a file of the first release of ``collect``, with another size of sb."""
    text = (TRANSCRIPTS_DIR / "clusters" / "version-1.txt").read_text()
    text, count = re.subn(r"\d+( \w{3} +\d+ \S+ ovnsb_db\.db\n)", rf"{sb_bytes}\1", text)
    assert count == 3
    path.write_text(text)
    return str(path)


def test_plan_and_rehearsal_use_size_in_cluster_file(tmp_path):
    digests, planned, rehearsed = set(), [], []
    for size in (1000, 3 * MIB, 100 * MIB):
        file = write_cluster_file(tmp_path / "cluster.txt", size)
        text = " ".join(ovnswap("plan", "remove", OLD, file).stdout.split())
        digests.add(re.search(r"digest: (\w+)", text)[1])
        planned.append(int(re.search(r"(\d+) s in sb", text)[1]))
        result = ovnswap("rehearse", "remove", OLD, file, "--no-faults", "-o", "json")
        assert result.exit_code == 0, result.output
        rehearsed.append(json.loads(result.stdout))
    assert len(digests) == 1
    assert planned[0] == planned[1] < planned[2] / 3
    assert rehearsed[0]["digest"] == rehearsed[1]["digest"] != rehearsed[2]["digest"]


def test_advice_restores_overridden_timer():
    with create_lab(sizes=None) as lab:
        lab.save_election_timer(Database.SB, 5000)
        lab.set_election_timer(Database.SB, lab.view().leader(Database.SB)[0], 10_000)
        lab.sleep(5)
        (finding,) = (check for check in diagnosis.findings(lab.view()) if check.id == "election-timer-overridden")
        run_commands(lab, finding.commands)
        lab.sleep(5)
        assert lab.view().election_timer_ms == 5000
        assert finding.id not in [check.id for check in diagnosis.findings(lab.view())]


def test_interrupted_estimate_is_not_reported_as_failed_simulation(monkeypatch):
    def interrupt(*_arguments):
        raise KeyboardInterrupt

    with create_lab() as lab:
        plan = guarded.replace(lab.view(), OLD, NEW)
        monkeypatch.setattr(SimulatedExecutor, "kick", interrupt)
        with pytest.raises(KeyboardInterrupt):
            estimate_durations(plan, lab.view())
