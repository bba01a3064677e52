"""Fixtures for all tests of the harness."""

from collections.abc import Iterator

import pytest

from ci.pinned import FAULTS_OF_0_6
from ci.tiers import Tier, tier_of
from tests.support.default_faults import use_default_faults
from tests.support.hidden_programs import hide_installed_ovs


@pytest.fixture(scope="session", autouse=True)
def _use_temporary_state(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Keep the failed runs of the tests out of the developer's state directory."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("state")))
        yield


@pytest.fixture(scope="session", autouse=True)
def _skip_bash_check() -> Iterator[None]:
    """Keep the gate from repeating each script's first run in the sandbox, which takes seconds.

    Reports are then the same with and without a sandbox. A gate that runs in a subprocess still does the check, and so
    does ``gate/test_bash_check.py``.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("harness.gate.scripts.check_against_bash", lambda run, *_: (run, None))
        yield


@pytest.fixture(autouse=True)
def _hide_ovs_from_fast_tests(request: pytest.FixtureRequest) -> Iterator[None]:
    """Make a test of ``make test`` that needs OVS fail on every machine, and not only on those without it."""
    if tier_of(request.node) is Tier.FAST:
        with hide_installed_ovs():
            yield
    else:
        yield


@pytest.fixture(scope="module")
def faults_of_0_6() -> Iterator[None]:
    """Pin the default faults for a whole test file, so that a new fault does not change its sampled runs."""
    with use_default_faults(FAULTS_OF_0_6):
        yield


@pytest.fixture
def without_start_checks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Skip the simulation before ``apply``, to test a run whose damage it did not predict."""
    monkeypatch.setattr("harness.operations.replan.add_start_checks", lambda _request, plan, *_, **__: plan)


@pytest.fixture
def leaders_stay_on_first_member(monkeypatch):
    """Let the first member in NODE_IPS keep leading, for a test of the other rules that move a leader."""
    monkeypatch.setattr("harness.cluster.bootstrap_risk.find_exposed_leaders", lambda *_: [])
