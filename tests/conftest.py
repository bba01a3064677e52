"""Fixtures for all tests of the harness."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from ci.pinned import FAULTS_OF_0_6
from tests.support.default_faults import use_default_faults


@pytest.fixture(scope="session", autouse=True)
def _skip_bash_check() -> Iterator[None]:
    """Keep the gate from repeating each script's first run in the sandbox, which takes seconds.

    Reports are then the same with and without a sandbox. A gate that runs in a subprocess still does the check, and so
    does ``integration/gate/test_bash_check.py``.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("harness.addons.gate.script_campaign.check_against_bash", lambda run, *_: (run, None))
        yield


@pytest.fixture(scope="module")
def faults_of_0_6() -> Iterator[None]:
    """Pin the default faults for a whole test file, so that a new fault does not change its sampled runs."""
    with use_default_faults(FAULTS_OF_0_6):
        yield
