"""Tests for diagnosing a mismatch between the labeled nodes and the members."""

from dataclasses import replace

from harness.cluster import Fact
from harness.procedures import guarded
from harness.procedures.advice.search import diagnose
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)


def test_unlabeled_member_blocks_removal_of_other_members() -> None:
    cluster = healthy(3, 1)
    cluster.label(B, None)
    view = cluster.view()
    finding = next(check for check in diagnose(view) if check.id == "label")
    assert B in finding.seen
    assert f"kubectl label node {B} kube-ovn/role=master" in finding.commands
    assert "label" in {check.id for check in guarded.remove(view, C).refusals}
    assert "label" not in {check.id for check in guarded.remove(view, B).refusals}


def test_labeled_non_member_blocks_plans_except_its_addition() -> None:
    cluster = healthy(3, 1)
    cluster.label(D)
    view = cluster.view()
    assert "label" in {check.id for check in guarded.remove(view, C).refusals}
    assert "label" not in {check.id for check in guarded.add(view, D).refusals}


def test_unknown_labels_cause_no_finding() -> None:
    cluster = healthy(3, 1)
    cluster.label(D)
    view = replace(cluster.view(), unknown=frozenset({Fact.LABELLED}))
    assert all(check.id != "label" for check in diagnose(view))
