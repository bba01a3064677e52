"""The case loop of ``ovnswap rehearse --backend kind``, with real ovsdb-server processes in place of the real pods."""

import json
import os
import tempfile
from pathlib import Path

import pytest

from harness.errors import ExitCode
from tests.support.cli import OLD_NODE, ovnswap
from tests.support.kind.machine import create_machine, replace_cluster
from tests.support.kind.substitute import substitute_kind

pytestmark = pytest.mark.slow


@pytest.mark.real_ovsdb
def test_rehearse_compares_crash_on_real_servers_with_prediction(tmp_path: Path, monkeypatch) -> None:
    path, temporary_directory = os.environ["PATH"], tempfile.gettempdir()
    create_machine(tmp_path, monkeypatch)
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{path}")
    monkeypatch.setattr(tempfile, "tempdir", temporary_directory)  # The servers' socket paths must be short.
    monkeypatch.setenv("LAB_NAME", f"fake-{os.getpid()}")
    replace_cluster(monkeypatch)
    substitute_kind(monkeypatch, "ovsdb")
    fault = "4:before:crash@nb-leader"
    result = ovnswap("rehearse", "remove", OLD_NODE, "--backend", "kind", "--at", fault, "-o", "json")
    Path(temporary_directory, f"fake-{os.getpid()}.tests.lock").unlink(missing_ok=True)
    assert result.exit_code == ExitCode.OK, result.output
    (case,) = json.loads(result.stdout)["cases"]
    for run in (case["predicted"], case["actual"]):
        assert run["ends"] == "done"
        assert run["longestStallSeconds"]["nb"] > 1, "the crash of the leader causes an election"
    assert case["predicted"]["digest"] != case["actual"]["digest"]
