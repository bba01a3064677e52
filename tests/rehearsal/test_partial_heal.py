"""Tests for partial healing, in which some nodes stay broken and the others must converge without them."""

from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import ClusterView, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.problems import CHANGE_PENDING, NO_LEADER, QUOTED_ERROR, UNRESPONSIVE, HealthProblem, Symptom
from harness.cluster.spec import ClusterSpec
from harness.invariants import Violation
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Case
from harness.rehearsal.faults import partial_heal
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.search import shrink
from harness.rehearsal.single_run import RehearsalRun, Verdict
from harness.report.rehearsal.text import replay_command
from harness.tape import Edit
from tests.support import step_lookup
from tests.support.messages import mentions

FIRST, SECOND, OLD_NODE = "kube-ovn-control-plane", "kube-ovn-control-plane2", "kube-ovn-control-plane3"
SPARE = "kube-ovn-control-plane4"
PARTITIONED = step_lookup.with_fault(
    Case(PlanRequest("guarded", "remove", OLD_NODE), ClusterSpec(spares=1, versions=V1_17_6), core=True),
    f"roll pod 1:before:partition@{SECOND}",
)
LEFT_BROKEN = replace(PARTITIONED, edits=(Edit(partial_heal.BROKEN_NODES_CHOICE, 1, 1),))


def view(members: int = 3) -> ClusterView:
    with closing(executors.create("sim", ClusterSpec(members=members, spares=1, versions=V1_17_6))) as lab:
        return lab.view()


def test_sets_of_nodes_that_may_stay_broken_keep_quorum_and_are_ordered_by_size() -> None:
    assert partial_heal.tolerable_failure_sets(view(), [SECOND]) == [(), (SECOND,)]
    assert partial_heal.tolerable_failure_sets(view(), [FIRST, SECOND]) == [(), (FIRST,), (SECOND,)]
    assert partial_heal.tolerable_failure_sets(view(), [FIRST, SPARE])[-1] == (FIRST, SPARE), (
        "a spare does not count toward quorum"
    )
    assert partial_heal.tolerable_failure_sets(view(5), [FIRST, SECOND, OLD_NODE])[4:] == [
        *((FIRST, SECOND), (FIRST, OLD_NODE), (SECOND, OLD_NODE)),
    ]


def test_sets_of_nodes_that_may_stay_broken_account_for_unresponsive_member() -> None:
    full_view = view()
    partial_view = replace(full_view, reports=tuple(report for report in full_view.reports if report.node != OLD_NODE))
    assert partial_heal.tolerable_failure_sets(partial_view, [SECOND]) == [()]
    assert partial_heal.tolerable_failure_sets(partial_view, [SECOND, OLD_NODE]) == [(), (SECOND,), (OLD_NODE,)]


@pytest.mark.slow
def test_default_schedule_heals_all_faults() -> None:
    summary = single_run.run(PARTITIONED, tell=True)
    assert (summary.verdict, summary.ends[0], summary.ends[-1]) == (Verdict.DONE, "stopped", "done")
    assert "all faults are healed" in [event.text for event in summary.story]


@pytest.mark.slow
def test_run_does_not_wait_for_node_that_stays_broken() -> None:
    tape = LEFT_BROKEN.tape()
    with closing(open_lab(LEFT_BROKEN, tape=tape)) as lab:
        rehearsal = RehearsalRun(LEFT_BROKEN, lab, tape)
        rehearsal.execute()
        at, full_view = lab.now(), lab.view()
        summary = rehearsal.summary(0.0, tell=True)
    assert f"nodes left broken: {SECOND}" in [event.text for event in summary.story]
    assert health.all_problems(full_view), "the node is still partitioned"
    assert partial_heal.problems(full_view, (SECOND,)) == []
    broken = next(event.at for event in summary.story if event.text.startswith("nodes left broken"))
    assert at - broken < single_run.CONVERGENCE_TIMEOUT
    assert summary.verdict is Verdict.REFUSED
    assert "Q-STRICT" in summary.reasons[0]
    assert replay_command(LEFT_BROKEN, ReplayArguments(f"remove {OLD_NODE}")).endswith(
        f"--partial-heal --at 8:before:partition@{SECOND}"
    )


@pytest.mark.sampled("searches", 6)
def test_run_is_stuck_if_healed_nodes_do_not_converge(monkeypatch: pytest.MonkeyPatch) -> None:
    """The mutant secretly partitions a second node in addition to the one that stays broken."""

    def both(done: Sequence[Fault], left: Sequence[str]) -> Iterator[Fault]:
        yield Fault(FaultKind.PARTITION, tuple(left))
        yield Fault(FaultKind.PARTITION, (*left, FIRST))

    monkeypatch.setattr(partial_heal, "partitions_to_restore", both)
    summary = single_run.run(LEFT_BROKEN)
    assert summary.verdict is Verdict.STUCK
    left_broken = LEFT_BROKEN.spec.addresses()[1]
    assert not any(left_broken in reason for reason in summary.reasons), "the reasons must be about the other nodes"
    shrunk = shrink.shrink(summary)
    assert shrunk.is_complete
    assert shrunk.case.core, "the failure requires partial healing"


@pytest.mark.sampled("searches", 6)
def test_shrinking_heals_all_faults_if_failure_does_not_need_broken_node() -> None:
    failed = single_run.run(replace(PARTITIONED, mutation="drop Remove(nb, 172.18.0.5)"))
    assert failed.has_failed, failed.reasons
    shrunk = shrink.shrink(failed)
    assert shrunk.is_complete
    assert (shrunk.case.core, shrunk.case.planned_faults) == (False, ())


def test_partitions_are_reapplied_only_for_nodes_that_stay_broken() -> None:
    injected = [
        Fault(FaultKind.PARTITION, (FIRST,)),
        Fault(FaultKind.NODE_DOWN, (OLD_NODE,)),
        Fault(FaultKind.BRIDGE, (SECOND, FIRST)),
        Fault(FaultKind.DELAY, (OLD_NODE,)),
        Fault(FaultKind.PARTITION, (FIRST, SECOND)),
    ]
    assert list(partial_heal.partitions_to_restore(injected, (SECOND,))) == [
        injected[2],
        Fault(FaultKind.PARTITION, (SECOND,)),
    ]
    assert list(partial_heal.partitions_to_restore(injected, (OLD_NODE,))) == [injected[3]]
    assert list(partial_heal.partitions_to_restore(injected, ())) == []


def quote_error(error: str) -> Violation:
    return Violation("L2", f"the procedure did not finish (stopped): {error}", symptom=QUOTED_ERROR)


@pytest.mark.parametrize(
    ("problem", "left", "is_exempt"),
    [
        (quote_error(f"{SECOND} is not responding"), SECOND, True),
        (quote_error(f"{SECOND} is not responding"), FIRST, False),
        (Violation("P8", "a server is not responding", symptom=Symptom.on(UNRESPONSIVE, "172.18.0.4")), SECOND, True),
        (HealthProblem("nb has no leader", NO_LEADER), SECOND, False),
        (Violation("P9", "a pod is missing", mismatched_hosts=frozenset({"172.18.0.4"})), SECOND, True),
        (
            Violation("P9", "172.18.0.4 has no label", mismatched_hosts=frozenset({"172.18.0.4", "172.18.0.5"})),
            SECOND,
            False,
        ),
        (HealthProblem("a change is pending", Symptom.on(CHANGE_PENDING, FIRST)), SPARE, True),
        (HealthProblem("a change is pending", Symptom.on(CHANGE_PENDING, FIRST)), SECOND, False),
    ],
)
def test_problem_is_exempt_only_if_it_concerns_broken_node(
    problem: Violation | HealthProblem, left: str, is_exempt: bool
) -> None:
    explanations = partial_heal.explain_problems(view(), (left,), SPARE, (problem,))
    assert [mentions(explanation, left, problem) for explanation in explanations] == [True] * is_exempt
    assert (
        partial_heal.explain_problems(view(), (left,), SPARE, (problem, HealthProblem("sb has no leader", NO_LEADER)))
        == ()
    )


def ipv6(text: str) -> str:
    return text.replace("172.18.0.", "fd00:10::")


@pytest.mark.parametrize(
    ("problem", "left", "is_exempt"),
    [
        (quote_error("nb server at fd00:10::4 is not responding"), SECOND, True),
        (quote_error("nb server at fd00:10::41 is not responding"), SECOND, False),
        (quote_error("nb server at fd00:10::4:1 is not responding"), SECOND, False),
        (Violation("P9", "a pod is missing", mismatched_hosts=frozenset({"fd00:10::4"})), SECOND, True),
        (
            Violation("P9", "fd00:10::4 has no label", mismatched_hosts=frozenset({"fd00:10::4", "fd00:10::5"})),
            SECOND,
            False,
        ),
    ],
)
def test_problem_is_matched_to_broken_node_by_exact_ipv6_address(
    problem: Violation | HealthProblem, left: str, is_exempt: bool
) -> None:
    full_view = view()
    ipv6_view = replace(full_view, nodes=tuple(replace(node, address=ipv6(node.address)) for node in full_view.nodes))
    assert bool(partial_heal.explain_problems(ipv6_view, (left,), SPARE, (problem,))) == is_exempt
