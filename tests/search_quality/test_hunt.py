"""Check that the search rediscovers a known failure: two leaders that both commit while the cluster has four members.

The search is given only an unsafe membership change and the fault types. It has no knowledge of the failure.
"""

import pytest

from bench import hunt
from bench.model_checker.checker import GATED, OVSDB, Certificate, Violation, explore
from bench.model_checker.model import Bounds, Property
from harness.cluster import Database
from harness.invariants.validity import property_id_for_error
from harness.rehearsal.case import Case, Position
from harness.rehearsal.search.shrink import ShrinkResult
from harness.tape import ScheduleSource
from tests.support.simulation import compute_run_digests

pytestmark = [pytest.mark.slow, pytest.mark.sampled("searches", 6)]

FIRST, OLD_NODE = "kube-ovn-control-plane", "kube-ovn-control-plane3"
MAX_RUNS = 300
"""The maximum number of runs for finding the failure. It usually takes about half as many."""
ATTEMPTS = 8
"""The maximum number of runs on real servers. Their elections are random, so not every run reproduces the failure."""
VIOLATED_PROPERTIES = {"S1", "S3", "S4", "S5", "S6"}
"""The Raft properties that two committing leaders can violate.

The one that ``ovsdb-tool check-cluster`` reports depends on the elections, and on whether one log has been overwritten.
"""


@pytest.fixture(scope="module")
def search_result() -> hunt.SearchResult:
    return hunt.hunt(hunt.careless_case(OLD_NODE), MAX_RUNS)


@pytest.fixture(scope="module")
def minimized(search_result: hunt.SearchResult) -> ShrinkResult:
    assert search_result.summary is not None, f"no failure found in {search_result.runs} runs"
    return hunt.minimize(search_result.summary)


@pytest.mark.unsampled
def test_search_finds_lost_acknowledged_writes(search_result: hunt.SearchResult) -> None:
    assert search_result.summary is not None, f"no failure found in {search_result.runs} runs"
    assert any(reason.startswith("S17") for reason in search_result.summary.reasons)
    assert search_result.states > 100


def test_failure_shrinks_to_two_faults_with_default_schedule(minimized: ShrinkResult) -> None:
    """The leader is partitioned before a kick. A second node is partitioned with it when the next leader is elected."""
    assert minimized.is_complete
    first, second = minimized.case.planned_faults
    assert (first.node, second.position) == (FIRST, Position.ELECTED)
    assert minimized.case.source == ScheduleSource()
    assert compute_run_digests([minimized.case]) == [minimized.summary.digest], "another process ran it differently"


def test_search_finds_no_failure_in_guarded_procedure() -> None:
    assert hunt.hunt(hunt.guarded_case(OLD_NODE), 40).summary is None


@pytest.mark.parametrize("bounds", [Bounds(members=4), Bounds(members=5, changes=2, entries=4)], ids=["4", "5"])
def test_model_is_safe_only_if_changes_wait_for_commit_in_current_term(bounds: Bounds) -> None:
    """``bench/configurations.py`` checks larger bounds, with more elections and longer logs."""
    proof = explore(GATED, bounds)
    assert isinstance(proof, Certificate)
    assert proof.is_complete
    broken = explore(OVSDB, bounds)
    assert isinstance(broken, Violation)
    assert broken.broken in (Property.ONE_LEADER, Property.COMPLETENESS, Property.STATE_MACHINE)


def test_real_servers_reproduce_minimized_failure(real_ovsdb: None, minimized: ShrinkResult) -> None:
    case = hunt.scale_for_real_servers(minimized.case)
    errors = next((error for _ in range(ATTEMPTS) if (error := hunt.run_on_real_servers(case))), {})
    assert VIOLATED_PROPERTIES & {property_id_for_error(error) for error in errors.values()}, errors
    assert set(errors) <= {*Database}


def test_search_finds_no_failure_with_three_members() -> None:
    three: Case = hunt.careless_case(OLD_NODE, members=3)
    assert hunt.hunt(three, 60).summary is None
