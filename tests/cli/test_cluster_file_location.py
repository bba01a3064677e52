"""Tests for the path of the file that stores a real cluster's state, from which a lab is created."""

from pathlib import Path

import pytest

from harness.cli.inputs.new_cluster import collected_file_path


@pytest.mark.parametrize("context", ["prod", "arn:aws:eks:eu-1:12:cluster/prod", "../../../etc/x", "/etc/x"])
def test_collected_file_stays_in_state_directory_for_any_context_name(
    context: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    path = collected_file_path(context)
    assert path.parent == tmp_path / "ovnswap" / "clusters"
    assert path.name.endswith(".txt")
