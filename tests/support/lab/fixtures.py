"""Fixtures for tests that need a running lab."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.lab.session import SPEED, Lab, start_lab


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest) -> Iterator[Lab]:
    """Yield a new lab that runs 30 times faster than real time, or at the speed given as an indirect parameter."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    speed = getattr(request, "param", SPEED)
    with start_lab(tmp_path, speed=speed) as running_lab:
        yield running_lab
