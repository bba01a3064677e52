"""Tests for real clusters whose image has scripts that ovnswap does not know."""

import pytest

from harness.cluster import DATABASES, health
from harness.emulator.nodes import image_scripts
from harness.errors import ExitCode
from tests.support.cli import OLD_NODE

pytestmark = pytest.mark.slow


def test_apply_warns_about_unknown_scripts_and_runs(operators, monkeypatch):
    assert "unknown-scripts" not in operators.type("status", "-o", "json").stdout
    monkeypatch.setattr(image_scripts, "find_checksums", lambda _release: {"start-db.sh": "0f" * 32})

    result = operators.type("apply", "remove", OLD_NODE, "--yes", "--no-write-probe")
    assert result.exit_code == ExitCode.OK, result.output
    assert "scripts match no examined Kube-OVN release" in " ".join(result.output.split())
    assert [len(health.members(operators.lab.view(), database)) for database in DATABASES] == [2, 2]
