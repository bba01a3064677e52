"""Tests that fake_kube and a real kind cluster behave the same in each conformance case.

By default, the cases run on fake_kube with several seeds, and are compared with the recording in
``tests/data/recordings/kubernetes.json``. With ``--ovn-backend kind``, they also run on kind. Add ``--ovn-report DIR``
to write a new recording to ``DIR/recorded.json``.
"""

from __future__ import annotations

import contextlib
import itertools
import json
from collections.abc import Iterator
from typing import Any

import pytest

from harness.cluster.spec import ClusterSpec
from harness.pytest_plugin import OPTIONS_KEY
from tests.support.conformance.kube import (
    node_cases,  # noqa: F401  (importing these modules adds their cases to CASES)
    scaling_cases,  # noqa: F401
)
from tests.support.conformance.kube.cases import CASES
from tests.support.conformance.kube.fake_backend import FakeKubeBackend
from tests.support.paths import RECORDINGS_DIR

RECORDED: dict[str, Any] = json.loads((RECORDINGS_DIR / "kubernetes.json").read_text(encoding="utf-8"))
VERSION = (1, 20)
"""The Kubernetes version of the recorded cluster."""
SEEDS = range(5)
SERIALS = itertools.count()


def through_json(value: object) -> Any:
    return json.loads(json.dumps(value))


def simulate(name: str, seed: int, version: tuple[int, int] = VERSION) -> Any:
    backend = FakeKubeBackend(version, seed)
    try:
        return through_json(CASES[name](backend))
    finally:
        backend.close()


@pytest.mark.parametrize("name", CASES)
def test_simulator_matches_recording_of_kind_cluster(name: str) -> None:
    assert name in RECORDED["cases"], "this case has no recording"
    for seed in SEEDS:
        assert simulate(name, seed) == RECORDED["cases"][name], f"seed {seed}"


def test_recording_has_only_known_cases_and_expected_version() -> None:
    assert set(RECORDED["cases"]) <= set(CASES)
    assert tuple(RECORDED["kubernetes"]) == VERSION


@pytest.fixture(scope="module")
def cluster(request: pytest.FixtureRequest) -> Iterator[Any]:
    request.getfixturevalue("kind_cluster")
    from harness.executors.kind.executor import KindExecutor

    lab = KindExecutor(ClusterSpec(members=3, spares=1), anew=False)
    try:
        lab.release_lock()
        yield lab
    finally:
        lab.close()


@pytest.mark.ovn(backends=["kind"])
@pytest.mark.parametrize("name", CASES)
def test_kind_cluster_matches_simulator(
    ovn_backend: str, request: pytest.FixtureRequest, name: str, ovn_record: Any
) -> None:
    assert ovn_backend == "kind"
    from tests.support.conformance.kube.kind_backend import KindBackend

    lab = request.getfixturevalue("cluster")
    backend = KindBackend(lab, next(SERIALS))
    try:
        observed = through_json(CASES[name](backend))
    finally:
        backend.close()
    ovn_record(seen=observed, seconds=backend.now())
    record(request, name, observed, lab.view().versions.kubernetes)
    assert observed in simulated_results(name, lab.view().versions.kubernetes)


def simulated_results(name: str, version: tuple[int, int]) -> list[Any]:
    """Return the simulator's result for each seed. Since 1.22, scale-down picks randomly among pods of similar age."""
    results = []
    for seed in SEEDS:
        with contextlib.suppress(AssertionError):  # With this seed, the case does not reach its expected state.
            results.append(simulate(name, seed, version))
    return results


def record(request: pytest.FixtureRequest, name: str, observed: Any, version: tuple[int, int]) -> None:
    report = request.config.stash[OPTIONS_KEY].report
    if report is None:
        return
    path = report / "recorded.json"
    recording = json.loads(path.read_text(encoding="utf-8")) if path.exists() else {"cases": {}}
    recording["kubernetes"] = list(version)
    recording["cases"][name] = observed
    report.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(recording, indent=1, sort_keys=True) + "\n", encoding="utf-8")
