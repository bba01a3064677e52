"""Tests that fake_kube and a real kind cluster behave the same in each conformance case.

By default, the cases run on fake_kube with several seeds, and are compared with the recording in
``tests/data/recordings/kubernetes.json``. With ``--ovn-backend kind``, they also run on kind. Add ``--ovn-report DIR``
to write a new recording to ``DIR/recorded.json``.
"""

import json
from collections.abc import Iterator
from typing import Any
from unittest import mock

import pytest

from ci.pinned import V1_13_OVS_3_1
from fake_kube.deployment import age_bucket
from harness.cluster.spec import ClusterSpec
from harness.pytest_plugin import OPTIONS_KEY
from tests.support.conformance.kube import (
    node_cases,  # noqa: F401  (importing these modules adds their cases to CASES)
    scaling_cases,  # noqa: F401
)
from tests.support.conformance.kube.cases import CASES
from tests.support.conformance.kube.fake_backend import FakeKubeBackend
from tests.support.paths import RECORDINGS_DIR

pytestmark = pytest.mark.slow

RECORDED: dict[str, Any] = json.loads((RECORDINGS_DIR / "kubernetes.json").read_text(encoding="utf-8"))
VERSION = (1, 20)
"""The Kubernetes version of the recorded cluster."""
SEEDS = range(5)
SHIFTS = 100


def through_json(value: object) -> Any:
    return json.loads(json.dumps(value))


def simulate(name: str, seed: int, version: tuple[int, int] = VERSION) -> Any:
    backend = FakeKubeBackend(version, seed)
    try:
        return through_json(CASES[name](backend))
    finally:
        backend.close()


def simulate_possible_results(name: str, version: tuple[int, int]) -> list[Any]:
    """Return the distinct results that a real cluster may have, whose timing differs from the simulator's.

    Since 1.22, scale-down picks randomly among pods whose ages lie between the same powers of two. Each run shifts
    these boundaries, so two pods are tied in some runs unless one is at least twice as old as the other.
    """
    results = []
    for seed in range(SHIFTS):

        def shifted_bucket(now: float, then: float | None, shift: float = seed / SHIFTS) -> float:
            return age_bucket(now + (now - (then or 0.0)) * shift, then)

        with mock.patch("fake_kube.deployment.age_bucket", shifted_bucket):
            result = simulate(name, seed, version)
        if result not in results:
            results.append(result)
    return results


@pytest.mark.parametrize("name", CASES)
def test_simulator_matches_recording_of_kind_cluster(name: str) -> None:
    assert name in RECORDED["cases"], "this case has no recording"
    for seed in SEEDS:
        assert simulate(name, seed) == RECORDED["cases"][name], f"seed {seed}"


@pytest.mark.parametrize(("version", "orders"), [((1, 20), {"ACB"}), ((1, 34), {"ACB", "ABC"})])
def test_only_pods_of_similar_age_can_be_deleted_in_either_order(version: tuple[int, int], orders: set[str]) -> None:
    """A kind cluster with Kubernetes 1.34 deleted the pods in the order ABC."""
    results = simulate_possible_results("a_rollout_takes_one_after_the_other_the_most_recently_ready_first", version)
    assert {result["deleted"] for result in results} == orders


def test_recording_has_only_known_cases_and_expected_version() -> None:
    assert set(RECORDED["cases"]) <= set(CASES)
    assert tuple(RECORDED["kubernetes"]) == VERSION


@pytest.fixture(scope="module")
def cluster(request: pytest.FixtureRequest) -> Iterator[Any]:
    request.getfixturevalue("kind_cluster")
    from harness.executors.kind.executor import KindExecutor

    lab = KindExecutor(ClusterSpec(members=3, spares=1, versions=V1_13_OVS_3_1), anew=False)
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
    backend = KindBackend(lab)
    try:
        observed = through_json(CASES[name](backend))
    finally:
        backend.close()
    ovn_record(seen=observed, seconds=backend.now())
    record(request, name, observed, backend.version)
    assert observed in simulate_possible_results(name, backend.version)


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
