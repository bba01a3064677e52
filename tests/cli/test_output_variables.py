"""``--file`` and ``--output`` can be set by environment variables."""

import json
from pathlib import Path

import pytest

from harness.errors import ExitCode
from tests.support.cli import ovnswap
from tests.support.paths import TRANSCRIPTS_DIR


@pytest.mark.parametrize("variable", ["OVNSWAP_FILE", "OVNSWAP_STATUS_PATH"])
def test_status_writes_to_file_from_environment(variable: str, tmp_path: Path) -> None:
    path = tmp_path / "status.json"
    result = ovnswap("status", "--backend", "sim", env={variable: str(path), "OVNSWAP_OUTPUT": "json"})
    assert (result.exit_code, result.stdout) == (ExitCode.OK, "")
    assert "apiVersion" in json.loads(path.read_text())


def test_file_option_takes_precedence_over_environment(tmp_path: Path) -> None:
    ovnswap("status", "--backend", "sim", "-f", str(tmp_path / "option"), env={"OVNSWAP_FILE": str(tmp_path / "env")})
    assert [path.name for path in tmp_path.iterdir()] == ["option"]


def test_status_does_not_overwrite_cluster_file_from_environment(tmp_path: Path) -> None:
    content = (TRANSCRIPTS_DIR / "clusters" / "version-1.txt").read_text()
    (path := tmp_path / "cluster.txt").write_text(content)
    assert ovnswap("status", "--backend", "sim", env={"OVNSWAP_FILE": str(path)}).exit_code == ExitCode.USAGE
    assert path.read_text() == content
