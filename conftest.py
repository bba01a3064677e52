"""Shared configuration of this checkout's tests: plugins and Hypothesis profiles.

The default Hypothesis profile, ``ovn-pr``, generates the same examples on every run. The others are random: ``ovn-dev``
is quick and remembers failures, ``ovn-random`` is used by ``make nightly``, and ``ovn-nightly`` searches for hours.
No profile has a deadline, because the tests run in simulated time and on shared machines.
"""

import gc
import os
import signal
import sys
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import HealthCheck, settings

import harness.pytest_plugin
from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec

pytest_plugins = ("ci.tiers", "ci.sampling", "ci.searches.plugin")
gc.set_threshold(100_000)  # With Python's default of 700, garbage collection takes a third of the test collection time.
# A lazy import that is first used while a test has patched its source would keep the patch for all later tests.
# Commands that run in a subprocess still import lazily.
sys.set_lazy_imports_filter(lambda importer, *_: not importer.startswith("harness."))

RUNS_ALL_CASES = os.environ.get("OVN_SAMPLE") == "all"
"""Whether all tests run, without samples, as in ``make nightly``."""

BASE_SETTINGS = settings(
    deadline=None,
    derandomize=False,  # Hypothesis defaults to True if the variable CI is set.
    print_blob=True,
    # The cluster factory fixture is function-scoped, but each example creates and closes its own cluster.
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow],
)
settings.register_profile("ovn-dev", parent=BASE_SETTINGS, max_examples=10)
settings.register_profile("ovn-pr", parent=BASE_SETTINGS, max_examples=60 if RUNS_ALL_CASES else 20, derandomize=True)
settings.register_profile("ovn-random", parent=BASE_SETTINGS, max_examples=60, database=None)
settings.register_profile("ovn-nightly", parent=BASE_SETTINGS, max_examples=2000, stateful_step_count=30)
settings.load_profile("ovn-pr")

# Hypothesis mixes the literals of all imported project modules into its examples. Even with a fixed seed, the examples
# would then change with unrelated edits and with the order of the tests. No public setting turns this off.
with suppress(ImportError):  # Older versions have neither the module nor the feature.
    from hypothesis.internal.conjecture import providers

    providers.is_local_module_file = lambda path: False


def pytest_addoption(pluginmanager: pytest.PytestPluginManager) -> None:
    """Register ovnswap's plugin from the checkout, unless pytest has already loaded it through its entry point."""
    if not pluginmanager.is_registered(harness.pytest_plugin):
        pluginmanager.register(harness.pytest_plugin, "ovnswap")


def pytest_sessionstart() -> None:
    """Keep subprocesses from inheriting ignored signals.

    A background job ignores SIGINT, and nohup ignores SIGHUP. Tests that send these signals would hang until their
    timeout. Unlike an ignored signal, a handler is reset when a subprocess starts.
    """
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
        signal.signal(signal.SIGHUP, lambda *_: None)


def pytest_collection_finish() -> None:
    """Keep ``make nightly-coverage`` from tracing the programs that tests start.

    Tests kill such programs, run them in a sandbox, and check their imports and output. The xdist controller does not
    collect tests, so it keeps the variable for its workers.
    """
    os.environ.pop("COVERAGE_PROCESS_START", None)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_logstart() -> None:
    """Collect the previous test's garbage, and exclude all surviving objects from later collections.

    Repeatedly scanning the modules and about ten thousand test items would take a tenth of the run time.
    """
    gc.collect()
    gc.freeze()


@pytest.fixture(scope="session")
def kind_cluster(ovn_kind_cluster: Any) -> Any:
    """Override pytest-kind's fixture, so that this checkout's tests never create a second cluster."""
    return ovn_kind_cluster


class LoadAwareClusterFactory:
    """A cluster factory for real servers that slows cluster time on a busy machine, which extends all timeouts."""

    def __init__(self, factory: Any, members: int) -> None:
        self._factory = factory
        self._members = members

    def __getattr__(self, name: str) -> Any:
        return getattr(self._factory, name)

    def __call__(self, spec: ClusterSpec | None = None, tape: Any = None) -> Any:
        spec = spec or ClusterSpec(members=self._members, versions=V1_17_6)
        return self._factory(replace(spec, time_scale=spec.time_scale * load_factor()), tape)


def load_factor() -> float:
    """Return the time scale factor: half the load average per CPU, limited to the range from 1 to 4."""
    return min(max(os.getloadavg()[0] / (2 * (os.cpu_count() or 1)), 1.0), 4.0)


@pytest.fixture
def ovn(ovn: Any, ovn_backend: str, request: pytest.FixtureRequest) -> Any:
    """Wrap the plugin's ``ovn`` fixture to adapt to the machine's load on ovsdb."""
    if ovn_backend == "ovsdb":
        marker = request.node.get_closest_marker("ovn")
        return LoadAwareClusterFactory(ovn, marker.kwargs.get("nodes", 3) if marker else 3)
    return ovn
