"""Tests for the logs that ``status``, ``check``, ``apply`` and ``resume`` read from a live cluster."""

import json
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from harness.cluster import CENTRAL
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.log_lines import Severity, parse_log_line
from harness.errors import ExitCode
from tests.support.cli import ovnswap
from tests.support.lab.session import Lab, start_lab
from tests.support.operations.scaled_time import scale_min_ready_wait
from tests.support.pasted.outputs import NB, NODE_TABLE, POD_TABLE, PODS, SB

pytestmark = pytest.mark.slow

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")


@pytest.fixture(autouse=True)
def _short_polls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr("harness.executors.kube.executor.POLL_INTERVAL", 1.0)


def cluster_options(lab: Lab) -> tuple[str, ...]:
    cluster = "--context", "ovnswap-lab", "--allow-cluster", lab.server.cluster_uid()
    return "--backend", "kube", "--kubeconfig", str(lab.kubeconfig), *cluster


def test_status_quotes_unknown_error_of_crashing_pods(tmp_path: Path) -> None:
    line = "/kube-ovn/start-db.sh: line 412:    88 Bus error"
    with start_lab(tmp_path, speed=1e-6) as lab:

        def crash_until_backoff() -> None:
            for _ in range(100):
                pods = [pod for pod in lab.cluster.view().pods_of(CENTRAL) if pod.reason != "CrashLoopBackOff"]
                if not pods:
                    return
                for pod in (pod for pod in pods if pod.name in lab.cluster.machines.containers):
                    lab.cluster.machines.containers[pod.name].log_lines.append(line)
                    lab.cluster.inject(Fault(FaultKind.CRASH, (pod.node,)))
                lab.server.clock.skip(1.0)

        lab.server.call_between_requests(crash_until_backoff)
        lines = ovnswap("status", *cluster_options(lab)).stdout.splitlines()
    assert lines[1] == "cause unknown", lines
    assert lines[2].startswith("evidence: ")
    assert lines[2].endswith("88 Bus error")


@pytest.mark.parametrize(
    ("error", "severity"),
    [
        ("Invalid argument", Severity.TRANSIENT),
        ("Bad file descriptor", Severity.TRANSIENT),
        ("Input/output error", Severity.ERROR),
    ],
)
def test_failed_fsync_is_routine_only_if_compaction_has_closed_file(error: str, severity: Severity) -> None:
    line = f"2031-05-04T12:00:00.000Z|00001|ovsdb_log(log_fsync3)|WARN|fsync failed ({error})"
    assert parse_log_line(line).severity is severity


@pytest.mark.usefixtures("real_ovsdb")
def test_real_logs_of_replacement_block_nothing_but_added_error_does(tmp_path: Path, monkeypatch) -> None:
    with start_lab(tmp_path, speed=5.0, backend="ovsdb") as lab:
        scale_min_ready_wait(monkeypatch, lab.cluster.spec.time_scale)
        options = cluster_options(lab)
        first, old, third, new = lab.cluster.spec.node_names()
        stopped = ovnswap("apply", "replace", old, "--with", new, "--until", "from sb", "-y", *options)
        assert stopped.exit_code == ExitCode.STOPPED_SAFE, stopped.output
        resumed = ovnswap("resume", "-y", *options[2:])  # resume has no --backend option.
        assert resumed.exit_code == ExitCode.OK, resumed.output
        change = ("replace", third, "--with", old, *options)
        checked = ovnswap("check", *change)
        assert checked.stdout.startswith("GO: "), checked.output
        logs = {path: path.read_text() for path in lab.cluster.where().glob("n*/log/ov*.log")}
        # The lab creates this file on every node, but does not run ovn-controller.
        logs = {path: text for path, text in logs.items() if path.name != "ovn-controller.log"}

        host = lab.cluster.machines.find_by_name(first)
        now = datetime.fromtimestamp(lab.server.clock.now(), UTC)
        with (host.log / "ovsdb-server-nb.log").open("a") as log:
            log.write(f"{now:%Y-%m-%dT%H:%M:%S.%f}Z|09999|ovsdb_file|ERR|the volume was remounted\n")
        for command in (("check", *change), ("apply", *change, "-y")):
            refused = ovnswap(*command)
            assert refused.exit_code == ExitCode.REFUSED, refused.output
            assert "the volume was remounted" in refused.output

    # Paste all that the real programs have logged during the change, as if every line were one second old.
    assert {path.name for path in logs} == {"ovsdb-server-nb.log", "ovsdb-server-sb.log", "ovn-northd.log"}
    statuses = (NB + SB).replace("(self) next_index=41", "(self) next_index=3")  # The leaders have committed entries.
    pasted = f"{POD_TABLE}{NODE_TABLE}{statuses}$ date -u +%FT%TZ\n2031-05-04T12:00:01Z\n"
    for path, text in logs.items():
        pasted += f"$ kubectl exec {PODS['ctl-a']} -- cat /var/log/ovn/{path.name}\n"
        pasted += re.sub(r"(?m)^[^|\n]+Z\|", "2031-05-04T12:00:00.000Z|", text)
    report = json.loads(ovnswap("status", "-o", "json", "-", stdin=pasted).stdout)
    assert [item for item in report["findings"] if item["id"] in ("recent-error", "possible-error")] == []
    assert report["inOrder"]
