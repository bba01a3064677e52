"""Shared configuration of this checkout's tests: plugins, Hypothesis profiles and the kind cluster.

The default Hypothesis profile, ``ovn-pr``, generates the same examples on every run. The others are random: ``ovn-dev``
is quick and remembers failures, ``ovn-random`` is used by ``make nightly``, and ``ovn-nightly`` searches for hours.
No profile has a deadline, because the tests run in simulated time and on shared machines.
"""

from __future__ import annotations

import gc
import os
import shutil
import signal
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from filelock import FileLock
from hypothesis import HealthCheck, settings

import harness.pytest_plugin
from harness.cluster.spec import ClusterSpec

pytest_plugins = ("ci.tiers", "ci.sampling")
gc.set_threshold(100_000)  # with Python's 700, garbage collection takes a third of the time to collect the tests

EVERYTHING = os.environ.get("OVN_SAMPLE") == "all"
"""Whether all tests run, without samples, as in ``make nightly``."""

SHARED = settings(
    deadline=None,
    derandomize=False,  # Hypothesis defaults to True if the variable CI is set.
    print_blob=True,
    # A test's cluster factory is function-scoped; each example makes and closes its own cluster.
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow],
)
settings.register_profile("ovn-dev", parent=SHARED, max_examples=10)
settings.register_profile("ovn-pr", parent=SHARED, max_examples=60 if EVERYTHING else 20, derandomize=True)
settings.register_profile("ovn-random", parent=SHARED, max_examples=60, database=None)
settings.register_profile("ovn-nightly", parent=SHARED, max_examples=2000, stateful_step_count=30)
settings.load_profile("ovn-pr")

# Hypothesis mixes the literals of all imported project modules into its examples. Even with a fixed seed, the examples
# would then change with unrelated edits and with the order of the tests. No public setting turns this off.
with suppress(ImportError):  # Older versions have neither the module nor the feature.
    from hypothesis.internal.conjecture import providers

    providers.is_local_module_file = lambda path: False


def pytest_addoption(pluginmanager: pytest.PytestPluginManager) -> None:
    """Load ovnswap's plugin from the checkout if the package is not installed. If it is, pytest loads it by its entry
    point."""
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


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_logstart() -> None:
    """Between two tests: remove the garbage of the last one, and keep what is left out of all later collections. To go
    through the modules and ten thousand tests again and again takes a tenth of a run."""
    gc.collect()
    gc.freeze()


# -- the backend kind: one cluster for the whole run, from pytest-kind ------------------------------------------------
# Its own fixture takes no configuration and downloads an old kind (pytest-kind 22.11.1 has v0.17.0); this one gives it
# the lab's configuration and node image, and the kind on PATH. Its options go on working, but for --cluster-name:
# LAB_NAME.


@pytest.fixture(scope="session")
def kind_cluster(request: pytest.FixtureRequest) -> Iterator[Any]:
    """The kind cluster for the scenarios. It is deleted afterwards if this run has created it."""
    from harness.executors.kind import executor

    def option(name: str) -> Any:
        return request.config.getoption(name, None)

    where = executor.directory()
    where.mkdir(parents=True, exist_ok=True)
    # By the cluster's name, as runs in other checkouts would begin the same cluster anew.
    with FileLock(Path(tempfile.gettempdir(), f"{executor.name()}.tests.lock")):
        kubeconfig = Path(option("kubeconfig") or where / "kubeconfig")
        image = option("kind_image") or executor.lab("prepare").strip() or None
        kind_path, kubectl_path = (
            Path(option(name) or shutil.which(program) or program)
            for name, program in (("kind_bin", "kind"), ("kind_kubectl_bin", "kubectl"))
        )
        is_ours = not (kubeconfig.exists() and kubeconfig.stat().st_size)
        cluster = executor.cluster(kubeconfig, image, kind_path, kubectl_path)
        cluster.create(config_file=where / "kind.yaml")
        try:
            yield cluster
        finally:
            if is_ours and not option("keep_cluster") and not option("ovn_keep"):
                cluster.delete()
                shutil.rmtree(where, ignore_errors=True)


class Fitting:
    """Creates clusters, and skips a scenario that does not fit the kind cluster."""

    def __init__(self, maker: Any) -> None:
        self._maker = maker

    def __getattr__(self, name: str) -> Any:
        return getattr(self._maker, name)

    def __call__(self, spec: ClusterSpec | None = None, tape: Any = None) -> Any:
        from harness.executors.kind import executor

        reason = executor.unsuitable(spec) if spec is not None else None
        if reason is not None:
            pytest.skip(reason)
        return self._maker(spec, tape)


class Unhurried:
    """Creates clusters of real servers, with longer cluster seconds on a busy machine, so that all deadlines are longer
    too."""

    def __init__(self, maker: Any, members: int) -> None:
        self._maker = maker
        self._members = members

    def __getattr__(self, name: str) -> Any:
        return getattr(self._maker, name)

    def __call__(self, spec: ClusterSpec | None = None, tape: Any = None) -> Any:
        spec = spec or ClusterSpec(members=self._members)
        return self._maker(replace(spec, time_scale=spec.time_scale * slowness()), tape)


def slowness() -> float:
    """Factor for a busy machine: processes that want to run, for each processor, divided by two; from 1 to 4."""
    return min(max(os.getloadavg()[0] / (2 * (os.cpu_count() or 1)), 1.0), 4.0)


@pytest.fixture
def ovn(ovn: Any, ovn_backend: str, request: pytest.FixtureRequest) -> Any:
    """The plugin's fixture ``ovn``, on ``kind`` with this session's cluster, on ``ovsdb`` adapted to a busy machine."""
    if ovn_backend == "ovsdb":
        marker = request.node.get_closest_marker("ovn")
        return Unhurried(ovn, marker.kwargs.get("nodes", 3) if marker else 3)
    if ovn_backend != "kind":
        return ovn
    request.getfixturevalue("kind_cluster")
    return Fitting(ovn)
