"""Tests for practice sessions in a lab: fault injection, game days and the final summary."""

import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import run_record
from harness.cluster.spec import ClusterSpec
from harness.emulator import practice_report, running_labs
from harness.emulator.clock import LabClock
from harness.emulator.nodes.backends import prepare
from harness.emulator.practice import EARLIEST_FAULT, LATEST_FAULT, PracticeSession
from harness.errors import BadInput, ExitCode
from harness.executors.sim.executor import SimulatedExecutor
from harness.operations.incomplete_change import describe_unfinished_run
from harness.report.page import render
from tests.support.cli import error_message, ovnswap, start_process
from tests.support.lab.session import Lab
from tests.support.messages import labeled, numbers_in

pytestmark = pytest.mark.slow


class FakeWallClock:
    """A wall clock that only advances when the test sets ``now``."""

    def __init__(self) -> None:
        self.now = 1e9

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def cluster() -> Iterator[SimulatedExecutor]:
    executor = executors.create("sim", ClusterSpec(versions=V1_17_6))
    assert isinstance(executor, SimulatedExecutor)
    prepare(executor)
    yield executor
    executor.close()


LONG_ARGUMENTS = ("--selector", "x" * 2000)


def start_practice(cluster: SimulatedExecutor) -> tuple[PracticeSession, LabClock]:
    clock = LabClock(cluster, wall=FakeWallClock())
    return PracticeSession(cluster, clock), clock


def test_kubectl_subcommand_is_recognized_after_global_options() -> None:
    """collect.sh passes its options in this order."""
    options = "--context=lab", "--request-timeout=60s"
    assert practice_report.timed_command(
        0.0, ("kubectl", *options, "get", "node", "-o", "go-template={{.}}")
    ).is_read_only
    assert not practice_report.timed_command(0.0, ("kubectl", *options, "delete", "pod", "get")).is_read_only
    assert not practice_report.timed_command(0.0, ("kubectl", "-n", "logs", "delete", "pod", "a")).is_read_only


def test_database_file_check_is_read_only_unless_other_commands_follow() -> None:
    prefix = "kubectl -n kube-system exec ovn-central-0 -c ovn-central --"
    check = "ovsdb-tool check-cluster /etc/ovn/ovnsb_db.db"
    through_shell = (*prefix.split(), "sh", "-c", "SCRIPT", "sh", f"{prefix} {check}", "sb")  # As in collect.sh.
    assert practice_report.timed_command(0.0, through_shell).is_read_only
    assert practice_report.timed_command(0.0, f"{prefix} {check}".split()).is_read_only
    assert not practice_report.timed_command(
        0.0, (*prefix.split(), "sh", "-c", f"{check} || rm /etc/ovn/*")
    ).is_read_only


def test_summary_reports_write_stall_and_preceding_command(cluster: SimulatedExecutor) -> None:
    practice, clock = start_practice(cluster)
    clock.skip(30)
    commands = [
        practice_report.timed_command(5.0, ("kubectl", "get", "pod")),
        practice_report.timed_command(30.0, ("kubectl", "scale", "deploy", "--replicas=0", *LONG_ARGUMENTS)),
    ]
    cluster.scale("ovn-central", 0)
    clock.skip(90)
    cluster.scale("ovn-central", 3)
    clock.skip(60)
    result = practice.end()
    lines = practice_report.summary_lines(result, commands)
    assert lines[0].startswith("done: ")
    assert numbers_in(lines[0])[:2] == [2, 1], "expected the counts of commands and mutating commands"
    (nb,) = [line for line in lines if line.startswith("STALL:   nb")]
    assert re.search(r"\b0:3\d\b", nb)
    assert ": kubectl scale deploy --replicas=0 " in nb
    assert nb.endswith(" ...")
    assert len(nb) < 200
    (worst,) = labeled("\n".join(lines), "worst")
    assert worst.endswith("nb NO QUORUM, sb NO QUORUM")
    html = render(practice_report.build_report(result, commands, "a lab", "ovnswap lab"))
    assert "kubectl scale deploy --replicas=0" in html
    assert nb.removeprefix("STALL:").strip().partition(";")[0] in html


def test_summary_fails_if_cluster_is_left_unhealthy(cluster: SimulatedExecutor) -> None:
    practice, clock = start_practice(cluster)
    practice.inject_fault({"fault": "node-down", "nodes": ["kube-ovn-control-plane2"]})
    clock.skip(60)
    lines = practice_report.summary_lines(practice.end(), [])
    assert lines[0].startswith("failed: 0 commands")
    assert any(line.startswith("problem: nb server") for line in lines)


@pytest.mark.parametrize(
    ("fault", "nodes", "pattern"),
    [
        ("crush", [], "unknown fault 'crush'"),
        ("crash", ["nobody"], "node nobody not found"),
        ("crash", [], "crash requires a node"),
        ("bridge", ["kube-ovn-control-plane"], r"bridge\D+2\D+1\b"),
    ],
)
def test_invalid_fault_is_rejected(cluster: SimulatedExecutor, fault: str, nodes: list[str], pattern: str) -> None:
    with pytest.raises(BadInput, match=pattern):
        start_practice(cluster)[0].inject_fault({"fault": fault, "nodes": nodes})


def test_same_seed_selects_same_surprise_fault(cluster: SimulatedExecutor) -> None:
    practice, clock = start_practice(cluster)
    faults = set()
    for seed in range(1, 30):
        practice.schedule_game_day_fault(seed)
        first = practice.game_day_fault
        practice.schedule_game_day_fault(seed)
        assert practice.game_day_fault == first
        faults.add(first)
    assert len(faults) > 8
    clock.skip(LATEST_FAULT + 1)
    fired = [at for at, _, _ in cluster.fired()]
    assert len(fired) == 58
    assert all(EARLIEST_FAULT <= at <= LATEST_FAULT for at in fired)


def test_lab_client_can_query_status_and_inject_faults(lab: Lab) -> None:
    practice = lab.server.call_between_requests(lambda: PracticeSession(lab.cluster, lab.server.clock))
    lab.server.lab_endpoints |= {
        "status": lambda _request: practice.status(describe_unfinished_run),
        "fault": practice.inject_fault,
    }
    folder = running_labs.find_running_lab({})
    assert folder == lab.folder
    assert re.match(r"client: .*\bnb \d", running_labs.send_request(folder, "status", {})["lines"][-1])
    assert running_labs.send_request(folder, "fault", {"fault": "pause", "nodes": ["kube-ovn-control-plane"]}) == {
        "changed": True
    }
    with pytest.raises(BadInput, match=r"'x'.*-> .*\bpause\b"):
        running_labs.send_request(folder, "fault", {"fault": "x"})


def test_lab_status_is_not_positive_while_file_is_missing_or_port_is_blocked(lab: Lab) -> None:
    node = "kube-ovn-control-plane2"
    practice = lab.server.call_between_requests(lambda: PracticeSession(lab.cluster, lab.server.clock))

    def is_safe() -> bool:
        return lab.server.call_between_requests(lambda: practice.status(describe_unfinished_run))["lines"][
            0
        ].startswith("safe to work")

    pod = lab.server.call_between_requests(lab.cluster.view).central_pod(node).name
    in_pod = f"kubectl -n kube-system exec {pod} -c ovn-central --"
    assert lab.type(f"{in_pod} rm /etc/ovn/ovnnb_db.db").returncode == 0
    assert not is_safe()
    compact = "ovn-appctl -t /var/run/ovn/ovnnb_db.ctl ovsdb-server/compact OVN_Northbound"
    assert lab.type(f"{in_pod} {compact}").returncode == 0
    assert is_safe()
    lab.server.call_between_requests(lambda: practice.inject_fault({"fault": "clients-only", "nodes": [node]}))
    assert not is_safe()


def test_lab_status_shows_recorded_run(lab: Lab) -> None:
    runs = run_record.dump([run_record.RunRecord("1", "remove", "m2", who="ann", step="27/31 OVN_DB_IPS of ovs-ovn")])
    metadata = {"name": "ovnswap", "namespace": "kube-system", "annotations": {"ovnswap/runs": runs}}
    lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": {}}
    lab.server.call_between_requests(lambda: lab.cluster.kube.store.put(lease))
    first, *_ = lab.server.call_between_requests(
        lambda: PracticeSession(lab.cluster, lab.server.clock).status(describe_unfinished_run)
    )["lines"]
    assert "remove m2, by ann, at step 27/31" in first


def test_lab_status_fails_if_no_lab_is_running(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.delenv("OVNSWAP_LAB", raising=False)
    (tmp_path / "ovnswap" / "labs" / "999999999").mkdir(parents=True)
    result = ovnswap("lab", "status")
    assert result.exit_code == 2
    assert error_message(result).partition(" -> ")[2].endswith("ovnswap lab")


def test_sigterm_stops_lab_even_if_shell_ignores_it(tmp_path: Path) -> None:
    """Interactive shells ignore SIGTERM."""
    shell = tmp_path / "shell"
    shell.write_text("#!/bin/sh\ntrap '' TERM\necho open\nwhile :; do sleep 0.1; done\n")
    shell.chmod(0o755)
    lab = start_process("lab", state=tmp_path, env={"SHELL": str(shell)}, stderr=subprocess.DEVNULL)
    try:
        assert lab.stdout is not None
        assert lab.stdout.readline() == "open\n"
        lab.send_signal(signal.SIGTERM)
        assert lab.wait(60) == ExitCode.INTERRUPTED
    finally:
        lab.kill()
