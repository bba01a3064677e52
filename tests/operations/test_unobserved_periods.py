"""Tests that ``apply`` reports the periods in which it could not observe the quorum of a real cluster."""

import json
from pathlib import Path

import pytest

from harness.errors import ExitCode
from harness.executors.kube.executor import KubernetesExecutor
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.operations.backend_adapter import lab  # noqa: F401
from tests.support.operations.operators import Operators
from tests.support.views import D

pytestmark = pytest.mark.slow


def test_apply_reports_only_long_backups_as_unobserved(
    lab: SimulatedExecutor,  # noqa: F811
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    backup = KubernetesExecutor.backup
    monkeypatch.setattr(KubernetesExecutor, "backup", lambda *arguments: lab.sleep(40.0) or backup(*arguments))
    result = Operators(lab, tmp_path, monkeypatch).type("apply", "add", D, "--yes", "-o", "json")
    assert result.exit_code == ExitCode.OK, result.output
    for periods in json.loads(result.stdout)["unobserved"].values():
        assert sum(period["until"] - period["from"] for period in periods) == pytest.approx(2 * 40.0, abs=1.0)
