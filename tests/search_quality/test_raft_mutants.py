"""Inject bugs into the Raft model, and check that the search finds each one, names the invariant and shrinks the case.

The search is given only a procedure, a few fault types and the invariants. It must find nothing in the correct model.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace

import pytest

from bench import hunt
from ci.pinned import V1_13_OVS_3_1
from ci.tiers import mark_cases
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.search import shrink
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import violated_invariants
from harness.tape import ScheduleSource
from tests.support.fake_raft import mutants
from tests.support.simulation import compute_run_digests

pytestmark = [pytest.mark.slow, pytest.mark.sampled("searches", 6)]


OLD_NODE = "kube-ovn-control-plane3"
REMOVE = Case(PlanRequest("guarded", "remove", OLD_NODE), ClusterSpec(members=3, versions=V1_13_OVS_3_1))
"""The case that the search varies. Its OVS has no pre-vote, which prevents most elections that reveal these bugs."""
DEFAULT_FAULT_TYPES = ("crash", "restart", "partition", "pause")
"""The fault types to inject. The list is short, because a mutant may hold endless elections, which makes runs slow."""
RUNS = 200
"""The run limit. Most mutants are found within ten runs, but the number for rare ones changes with the procedure."""


@dataclass(frozen=True, slots=True)
class RaftMutant:
    """A bug in the Raft model and the expected result of the search.

    Attributes:
        rule: The function that injects the bug.
        invariant: The ID of the invariant that must detect it.
        faults: The maximum number of faults in the minimized case.
        fault_types: The fault types that the search may inject.
    """

    rule: Callable[[pytest.MonkeyPatch], None]
    invariant: str
    faults: int = 1
    fault_types: tuple[str, ...] = DEFAULT_FAULT_TYPES


MUTANTS = (
    RaftMutant(mutants.half_elects, "S5"),
    RaftMutant(mutants.votes_twice, "S2", faults=2),
    RaftMutant(mutants.votes_for_any_log, "S8"),
    RaftMutant(mutants.new_leader_tidies_up, "S4"),
    RaftMutant(mutants.half_commits, "S7"),
    RaftMutant(mutants.who_answers_is_a_quorum, "S7", faults=2),
    RaftMutant(mutants.overwrites_what_it_has, "S6"),
    RaftMutant(mutants.commits_without_a_match, "S6"),
    RaftMutant(mutants.deposed_leader_is_obeyed, "S1", faults=2),
    RaftMutant(mutants.answers_before_the_commit, "S17"),
    RaftMutant(mutants.serves_before_the_commit, "S18"),
    RaftMutant(mutants.ghost_is_replaced, "S13", fault_types=("wipe",)),
)


def violates(identity: str) -> Callable[[RunSummary], bool]:
    return lambda summary: summary.has_failed and identity in violated_invariants(summary)


@pytest.mark.parametrize(
    "mutant", mark_cases(MUTANTS, pytest.mark.core, "votes_twice", name_of=lambda mutant: mutant.rule.__name__)
)
def test_search_finds_and_shrinks_raft_mutant(mutant: RaftMutant, monkeypatch: pytest.MonkeyPatch) -> None:
    mutant.rule(monkeypatch)
    result = hunt.hunt(REMOVE, RUNS, mutant.fault_types)
    assert result.summary is not None, f"no failure found in {result.runs} runs"
    assert mutant.invariant in violated_invariants(result.summary), result.summary.reasons
    minimized = shrink.shrink(result.summary, violates(mutant.invariant))
    assert minimized.is_complete
    assert len(minimized.case.planned_faults) <= mutant.faults
    assert minimized.case.source == ScheduleSource()


def test_single_fault_reveals_that_deposed_leader_is_obeyed(monkeypatch: pytest.MonkeyPatch) -> None:
    """The search stops at its first failure, which may need two faults, although this one is enough."""
    case = replace(REMOVE, planned_faults=(PlannedFault.parse("8:during:partition@kube-ovn-control-plane"),))
    assert not single_run.run(case).has_failed
    mutants.deposed_leader_is_obeyed(monkeypatch)
    assert violates("S1")(single_run.run(case))


def test_search_finds_no_failure_in_unmutated_model() -> None:
    assert hunt.hunt(REMOVE, 20, DEFAULT_FAULT_TYPES).summary is None


def test_failing_case_passes_without_mutant() -> None:
    with pytest.MonkeyPatch.context() as patch:
        mutants.half_elects(patch)
        result = hunt.hunt(REMOVE, RUNS, DEFAULT_FAULT_TYPES).summary
    assert result is not None
    unmutated = single_run.run(result.case)
    assert not unmutated.has_failed
    assert compute_run_digests([result.case]) == [unmutated.digest] != [result.digest]
