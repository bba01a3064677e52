"""Tests that partial healing and control runs read a problem's symptom, and not the text of its message."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2, V1_17_6
from harness import executors
from harness.cluster import Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.problems import CHANGE_PENDING, QUOTED_ERROR, HealthProblem, Symptom
from harness.cluster.spec import ClusterSpec
from harness.invariants import Violation
from harness.rehearsal import single_run
from harness.rehearsal.faults import partial_heal
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import failure_key
from tests.support.idle_cases import idle_cluster_case

SPEC = ClusterSpec(members=3, spares=1, versions=V1_17_6)
FIRST, SECOND, THIRD, SPARE = SPEC.node_names()
SECOND_ADDRESS = SPEC.addresses()[1]
CASE = idle_cluster_case(replace(SPEC, versions=V1_16_2), "wipe", SECOND)
"""A run that fails, because this release leaves the stale member in the cluster."""


@pytest.fixture(scope="module")
def view():
    with closing(executors.create("sim", SPEC)) as lab:
        return lab.view()


def failed(*reasons):
    return RunSummary(CASE, Verdict.STUCK, reasons, (), (0.0, 0.0), 0.0, 0.0, 0, (), "", 0.0)


def is_explained(view, broken, problem):
    return bool(partial_heal.explain_problems(view, (broken,), SPARE, (problem,)))


@pytest.mark.parametrize("node", [SECOND, SECOND_ADDRESS])
def test_broken_node_explains_problem_whose_text_does_not_name_it(view, node):
    problem = Violation("P8", "a server is down", symptom=Symptom.on("unresponsive", node))
    assert is_explained(view, SECOND, problem)
    assert not is_explained(view, THIRD, problem)


@pytest.mark.parametrize("symptom", [None, Symptom.on("lagging", THIRD)])
def test_broken_node_does_not_explain_violation_that_only_mentions_it(view, symptom):
    assert not is_explained(view, SECOND, Violation("L1", f"it is unlike {SECOND}", symptom=symptom))


def test_broken_new_node_explains_pending_change_in_any_wording(view):
    problem = HealthProblem("the leader is busy", Symptom.on(CHANGE_PENDING, FIRST))
    assert is_explained(view, SPARE, problem)
    assert not is_explained(view, SECOND, problem)
    assert not is_explained(view, SPARE, HealthProblem("membership change pending", Symptom.on("lagging", FIRST)))


def test_error_of_procedure_is_explained_only_if_it_names_broken_node(view):
    assert is_explained(view, SECOND, Violation("L2", f"ssh: {SECOND_ADDRESS}: no route", symptom=QUOTED_ERROR))
    assert not is_explained(view, SECOND, Violation("L2", "ssh: no route", symptom=QUOTED_ERROR))


def test_same_failure_survives_rewording_of_real_reasons():
    control = single_run.run(CASE)
    assert control.verdict is Verdict.STUCK
    reworded = replace(control, problems=tuple(replace(problem, text="other words") for problem in control.problems))
    assert failure_key(reworded) == failure_key(control)


def test_same_text_with_another_symptom_or_property_is_different_failure():
    labels = Violation("P9", "wrong", symptom=Symptom("labels"))
    assert failure_key(failed(labels)) == failure_key(failed(labels))
    assert failure_key(failed(labels)) != failure_key(failed(Violation("P9", "wrong", symptom=Symptom("replicas"))))
    other_property = Violation("P8", "wrong", symptom=Symptom("labels"))
    assert failure_key(failed(labels)) != failure_key(failed(other_property))


@pytest.mark.parametrize(
    ("nodes", "expected"),
    [
        ((SECOND,), Symptom("unresponsive", frozenset({SECOND_ADDRESS}))),
        ((FIRST, SECOND), Symptom("no leader")),
    ],
)
def test_health_problem_has_symptom_with_affected_host(nodes, expected):
    with closing(executors.create("sim", SPEC)) as lab:
        for node in nodes:
            lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
        lab.sleep(30.0)
        problems = health.problems(lab.view(), Database.NB)
    assert [problem.symptom for problem in problems] == [expected]
