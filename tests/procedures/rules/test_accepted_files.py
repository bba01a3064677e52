"""Tests that the operator can accept a database file whose check cannot finish, so that its node may stop."""

import shlex
from dataclasses import replace

from harness.cluster import ClusterView
from harness.cluster.evidence import Symptom, SymptomKind
from harness.cluster.preflight import REFUSED, Check, parse_acceptance
from harness.procedures.stop.checks import check_stop
from tests.support.views import B, C, healthy


def find_refusals(view: ClusterView, node: str) -> list[Check]:
    return [check for check in check_stop(view, [view.node(node)]) if check.verdict == REFUSED]


def test_suggested_option_allows_stop_of_only_that_node() -> None:
    symptoms = tuple(Symptom(SymptomKind.UNVERIFIED_FILE, node, "out of memory", node, "sb") for node in (B, C))
    view = replace(healthy(3).view(), symptoms=symptoms)
    (refusal,) = find_refusals(view, B)
    accepted = replace(view, accepted=(parse_acceptance(shlex.split(refusal.todo)[-1]),))
    assert find_refusals(accepted, B) == []
    assert [check.id for check in find_refusals(accepted, C)] == ["RESTART"]
