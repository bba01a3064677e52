"""Tests of how a case moves to the cluster that the base commit states."""

from dataclasses import replace

from ci.pinned import V1_13_OVS_3_1
from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.gate.baselines.case_mapping import ClusterChange, ClusterSettings
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case

FIRST, SECOND = Versions((1, 33), "v1.15.24", "3.5"), Versions((1, 29), "v1.15.24", "3.5")
NODES = tuple((name, f"10.7.0.{number}") for number, name in enumerate("abcd", 1))
OLD_COPY = ClusterSpec(3, 1, FIRST, nodes=NODES, namespace="old")
NEW_COPY = ClusterSpec(3, 2, FIRST, nodes=(*NODES, ("e", "10.7.0.5")), namespace="new")
FILE_CHANGE = ClusterChange(ClusterSettings((FIRST,), OLD_COPY), ClusterSettings((FIRST,), NEW_COPY), (3,))


def build_case(spec, node="a"):
    return Case(PlanRequest("guarded", "add", node), spec)


def test_translate_replaces_only_releases_that_base_lacks():
    bumped = tuple(replace(row, kube_ovn="v1.16.2") for row in (FIRST, SECOND))
    change = ClusterChange(ClusterSettings((FIRST, SECOND)), ClusterSettings(bumped), (3,))
    from_corpus = Versions((1, 20), "v1.13.15", "3.1")
    cases = [build_case(ClusterSpec(versions=row)) for row in (*bumped, from_corpus)]
    assert [change.translate(case).spec.versions for case in cases] == [FIRST, SECOND, from_corpus]


def test_stated_size_matches_only_if_base_was_gated_with_it():
    change = ClusterChange(ClusterSettings((FIRST,)), ClusterSettings((FIRST,), members=5), (3, 5))
    case = build_case(ClusterSpec(5, versions=V1_13_OVS_3_1))
    assert not change.explain_mismatch(case)
    assert replace(change, old_sizes=(3,)).explain_mismatch(case)


def test_added_spare_node_has_no_counterpart_but_other_nodes_do():
    assert FILE_CHANGE.translate(build_case(NEW_COPY, "d")).spec == OLD_COPY
    assert FILE_CHANGE.explain_mismatch(build_case(NEW_COPY, "e"))


def test_known_failure_keeps_its_nodes_and_gets_installation_of_base():
    spec = ClusterSpec(5, 1, FIRST, namespace="new")
    assert FILE_CHANGE.translate(build_case(spec)).spec == replace(spec, namespace="old")
