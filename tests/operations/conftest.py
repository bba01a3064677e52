"""Fixtures for the tests that run commands with the Kubernetes executor against a simulated cluster."""

from pathlib import Path

import pytest

from harness import executors
from harness.cluster.spec import ClusterSpec
from tests.support.operations.backend_adapter import RECENT
from tests.support.operations.operators import Operators


@pytest.fixture
def operators(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """Return a command runner for a simulated cluster with three members and a spare."""
    lab = executors.create("sim", ClusterSpec(members=3, spares=1, versions=RECENT))
    yield Operators(lab, tmp_path, monkeypatch)
    lab.close()
