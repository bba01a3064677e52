"""Tests for passing a cluster file as a command argument, including common mistakes."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from harness.errors import ExitCode
from tests.support.cli import PAGE, error_message, ovnswap
from tests.support.messages import labeled, mentions
from tests.support.paths import ROOT, TRANSCRIPTS_DIR

pytestmark = pytest.mark.slow

CLUSTER_FILE = TRANSCRIPTS_DIR / "clusters" / "version-1.txt"
"""Output of the first released collect.sh. Never regenerate it, because it tests backward compatibility."""
OLD_NODE = "kube-ovn-control-plane2"


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Change to a temporary directory that contains cluster.txt."""
    shutil.copy(CLUSTER_FILE, tmp_path / "cluster.txt")
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.mark.usefixtures("here")
def test_commands_accept_cluster_file_as_argument() -> None:
    file = ("cluster.txt",)
    commands = [
        ("status", *file),
        ("status", "--from", *file),
        ("plan", "remove", OLD_NODE, *file),
        ("lint", str(PAGE / "remove.txt"), *file, "--node", OLD_NODE),
        ("rehearse", "remove", OLD_NODE, *file, "--no-faults"),
    ]
    for arguments in commands:
        result = ovnswap(*arguments)
        assert result.exit_code in (0, ExitCode.FAILED if arguments[0] == "lint" else 0), result.stderr
        assert "cluster.txt" in result.output
        # The file also predates the check of the client ports.
        assumed = [line for line in result.output.splitlines() if "assumed:" in line and "connect" not in line]
        # This file predates OVN_VERSION_COMPATIBILITY in the script, so a lab has to assume that it is set.
        assert ["OVN_VERSION_COMPATIBILITY" in line for line in assumed] == [True] * (arguments[0] == "rehearse")
        assert not labeled(result.output, "skipped")
        reports_age = arguments[0] in ("status", "plan", "lint")
        assert bool(re.search(r"\d+ days\b.*collect\.sh", result.output)) is reports_age


@pytest.mark.usefixtures("here")
def test_version_option_overrides_cluster_file() -> None:
    result = ovnswap("plan", "remove", OLD_NODE, "cluster.txt", "--kube-ovn", "v1.16.1", "-o", "json")
    checks = {check["id"]: check["seen"] for check in json.loads(result.stdout)["checks"]}
    assert "v1.16.1" in checks["VERSION"]


@pytest.mark.parametrize(
    ("command_line", "pattern"),
    [
        ("plan cluster.txt", r" NODE cluster.txt \(see cli plan -h\)"),
        ("plan remove cluster.txt", "missing node name: cluster.txt .* -> .*NODE cluster.txt"),
        ("rehearse add cluster.txt", "missing node name: cluster.txt "),
        ("apply cluster.txt", r"cluster.txt .* -> ovnswap apply remove\|add\|replace NODE cluster.txt"),
        ("rehearse cluster.txt", r"cluster.txt .* -> ovnswap rehearse remove\|add\|replace NODE cluster.txt"),
        ("lint cluster.txt", "cluster.txt .* -> ovnswap lint RUNBOOK cluster.txt"),
        ("gate cluster.txt", "cluster.txt .* -> ovnswap gate RUNBOOK cluster.txt"),
        ("gate guarded cluster.txt --members 3", "--members .*--from"),
        ("status cluster.txt --backend sim", "--from .*--backend sim"),
        ("status cluster.txt --members 5", "--members .*input files"),
        ("plan remove n1 n2", "n2 not found -> .*n2 is a node"),
        ("collect --redact cluster.txt -n x", "-n .*--redact"),
    ],
)
@pytest.mark.usefixtures("here")
def test_misplaced_argument_is_reported_as_usage_error(command_line: str, pattern: str) -> None:
    result = ovnswap(*command_line.split())
    assert re.search(pattern, error_message(result))
    assert result.exit_code == ExitCode.USAGE


def test_collect_command_imports_no_executor() -> None:
    """The command must work on any laptop, but some executors require Linux."""
    code = "import sys, harness.cli.commands.collect; print(*sys.modules)"
    process = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=True)
    loaded = [
        name
        for name in process.stdout.split()
        if name.startswith(("harness.executors.", "fake_", "harness.rehearsal.search"))
    ]
    assert loaded == []


@pytest.mark.usefixtures("here")
def test_status_suggests_kubectl_command_if_file_lacks_deployment() -> None:
    """The list of Deployments is empty if collect.sh lacks permission to read them."""
    path = Path("cluster.txt")
    lines = path.read_text().splitlines()
    first = next(
        number for number, line in enumerate(lines) if line.startswith("$ kubectl get") and "deployment" in line
    )
    last = next(number for number, line in enumerate(lines) if number > first and line == "]}")
    path.write_text("\n".join([*lines[: first + 1], '{"kind":"List","items":[', *lines[last:]]) + "\n")
    output = " ".join(ovnswap("status", "cluster.txt").stdout.split())
    assert output.startswith("NOT safe to work: cluster.txt, line "), output
    assert mentions(output.partition("next:")[0], "Deployments", "ovn-central")
    assert re.search(r"collect\.sh.*kubectl get .*deployment", output)
    assert "more: ovnswap explain partly-told" in output
    assert ovnswap("plan", "remove", OLD_NODE, "cluster.txt").exit_code == ExitCode.REFUSED


@pytest.mark.usefixtures("here")
@pytest.mark.parametrize("arguments", [("status",), ("check", "remove", OLD_NODE)])
def test_verdict_starts_with_age_of_old_cluster_file(arguments: tuple[str, ...]) -> None:
    assert ovnswap(*arguments, "cluster.txt").stdout.split()[1:3] == ["days", "ago:"]
