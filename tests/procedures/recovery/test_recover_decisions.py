"""Tests for the copies that a recovery decision keeps and discards, and for the rule that protects newer copies."""

from dataclasses import replace

import pytest

from harness.cluster import DATABASES, Database, DatabaseCopy, NodeFiles
from harness.errors import BadInput
from harness.procedures import steps
from harness.procedures.recover import recover
from harness.procedures.recovery import decide, decide_rebuild, losses
from harness.procedures.recovery.facts import gather_facts
from harness.procedures.recovery.missing_copies import CopyProblem
from tests.support.messages import mentions
from tests.support.views import healthy

NODES = healthy(5).view().nodes
A, B, C, D, E = (node.name for node in NODES)
SERVERS = {node.name: (str(number) * 4, node.address) for number, node in enumerate(NODES)}
GONE = (C, D, E)


def files_on(node: str, index: int, cluster: str = "c1d2", members: tuple[str, ...] = (A, B, C, D, E)) -> NodeFiles:
    """Return the files of both databases, with logs that are committed up to ``index``."""
    listed = tuple(SERVERS[name] for name in members)
    copies = tuple(DatabaseCopy(db, db.file, cluster, SERVERS[node][0], 3, index, index, listed) for db in DATABASES)
    return NodeFiles(node, tuple(copy.name for copy in copies), copies)


@pytest.fixture
def outage():
    """A view of five members, of which three are lost. No server responds."""
    return replace(healthy(5).kill(C).kill(D).kill(E).view(), reports=())


@pytest.fixture
def source_is_always_a(monkeypatch):
    """Inject a bug that rebuilds from the first node, regardless of its copy."""
    monkeypatch.setattr(decide_rebuild, "choose_sources", lambda facts, _losses: (facts.view.node(A), None))


def test_rebuild_names_kept_copy_and_discarded_copy_of_each_database(outage):
    files = {A: files_on(A, 7), B: files_on(B, 9)}
    decision = decide.decide(gather_facts(outage, GONE, "", files.get))
    assert [
        (item.database, [copy.node for copy in item.kept], [copy.node for copy in item.discarded])
        for item in decision.selections
    ] == [(Database.NB, [B], [A]), (Database.SB, [B], [A])]
    plan = recover(outage, GONE, "", files.get)
    assert {step.node for step in plan.steps if isinstance(step, steps.FoundCluster)} == {B}
    assert {step.node for step in plan.steps if isinstance(step, steps.SetAside)} == {A}


@pytest.mark.usefixtures("source_is_always_a")
def test_recover_fails_if_decision_discards_newer_copy_of_same_cluster(outage):
    with pytest.raises(BadInput) as raised:
        recover(outage, GONE, "", {A: files_on(A, 7), B: files_on(B, 9)}.get)
    assert raised.value.kind is CopyProblem.CHOICE_NEEDED
    assert mentions(raised.value.todo, f"--copy {B}")


@pytest.mark.usefixtures("source_is_always_a")
def test_recover_allows_discarding_equally_recent_copy(outage):
    assert recover(outage, GONE, "", {A: files_on(A, 9), B: files_on(B, 9)}.get).target.node == A


@pytest.mark.parametrize("choice", [A, SERVERS[A][1]], ids=["name", "address"])
def test_recover_discards_newer_copy_if_operator_chooses_older_copy(outage, choice):
    plan = recover(outage, GONE, choice, {A: files_on(A, 7), B: files_on(B, 9)}.get)
    assert plan.target.node == A
    assert "LAST-COPY" in [check.id for check in plan.checks]


def test_recover_fails_if_decision_prefers_single_member_cluster_to_original_cluster(outage, monkeypatch):
    files = {A: files_on(A, 40, "e3f4", members=(A,)), B: files_on(B, 9)}
    assert recover(outage, GONE, "", files.get).target.node == B
    monkeypatch.setattr(losses, "_infer_cluster", lambda *_: {"e3f4"})
    stopped = replace(healthy(5).kill(C).kill(D).kill(E).put_workload("ovn-central", replicas=0).view(), reports=())
    with pytest.raises(BadInput) as raised:
        recover(stopped, GONE, "", files.get)
    assert mentions(raised.value.todo, f"--copy {B}")


def test_recover_fails_if_decision_discards_copy_that_is_ahead_of_running_cluster(monkeypatch):
    view = healthy(5).view()
    view = replace(view, reports=tuple(report for report in view.reports if report.node != E))
    files = {E: files_on(E, 9000, "e3f4")}

    def skip_question(facts):
        return {db: tuple(copy for copy in facts.find_copies_in_use(db) if copy.node == E) for db in DATABASES}

    monkeypatch.setattr(decide, "_find_copies_ahead", skip_question)
    with pytest.raises(BadInput) as raised:
        recover(view, (), "", files.get)
    assert mentions(raised.value.todo, f"--copy {E}")


def test_choosing_nb_file_does_not_discard_sb_copies_that_are_ahead_of_sb_leader():
    """The first node has bootstrapped an empty sb, so the other members look as if they were kicked from sb."""
    lone_sb = tuple(report for report in healthy(1).view().reports if report.database is Database.SB)
    view = replace(healthy(3).view(), reports=lone_sb)
    files = {node: files_on(node, 9000, "e3f4", members=(A, B, C)) for node in (B, C)}
    with pytest.raises(BadInput) as raised:
        recover(view, (), f"{B}/{Database.NB.file}", files.get)
    assert mentions(raised.value.seen, "sb")
    assert raised.value.kind is CopyProblem.CHOICE_NEEDED
    assert recover(view, (), B, files.get).target.node == B
