"""Tests for choosing the most up-to-date copy, which is not always the one with the longest log."""

from contextlib import suppress
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import Database, DatabaseCopy
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.executor import LabExecutor
from harness.executors.ovsdb.jsonrpc import insert_marker
from harness.procedures.recover import recover
from tests.support.messages import mentions

NB = Database.NB
TIMEOUT = 300.0
TIMER = 6000


def copy_with(terms: tuple[int, int], index: int, commit: int) -> DatabaseCopy:
    """Return a copy whose last entry has a term in the range ``terms``.

    A file gives the exact term. The status of a running server gives only an upper bound.
    """
    name = NB.file if terms[0] == terms[1] else ""
    return DatabaseCopy(NB, name, "c1d2", "a1b2", terms[1], index, commit, ())


@pytest.mark.parametrize(
    ("copy", "other", "covers"),
    [
        (copy_with((3, 3), 8, 5), copy_with((2, 2), 9, 5), (True, False)),
        (copy_with((3, 3), 8, 5), copy_with((0, 3), 9, 5), (False, False)),
        (copy_with((3, 3), 8, 5), copy_with((0, 2), 9, 5), (True, False)),
        (copy_with((3, 3), 8, 5), copy_with((0, 3), 8, 5), (True, False)),
        (copy_with((0, 3), 9, 8), copy_with((0, 3), 8, 5), (True, False)),
        (copy_with((0, 3), 9, 9), copy_with((0, 3), 9, 9), (True, True)),
        (copy_with((2, 2), 9, 9), copy_with((3, 3), 8, 5), (True, False)),
    ],
    ids=[
        "newer term",
        "unknown term",
        "term can only be older",
        "one length",
        "committed",
        "the same",
        "never committed",
    ],
)
def test_copy_covers_another_only_if_it_is_certainly_at_least_as_recent(copy, other, covers):
    assert (copy.covers(other), other.covers(copy)) == covers


def write_unreplicated(lab: LabExecutor, node: str) -> bool:
    """Append a row and an election timer change that only the leader on ``node`` receives.

    Return False if the leader has already stepped down.
    """
    if lab.name == "sim":
        server = lab.machines.find_by_name(node).server(NB)
        server.execute("alone", lambda _committed: None)
        succeeded = server.change_election_timer(TIMER).ok
        lab.sleep(1)  # Wait for the disk to sync.
        return succeeded
    host = lab.machines.hosts[node]
    with suppress(OSError):  # The write is never acknowledged.
        insert_marker(host.connect_local(NB, 1.0), "alone", 0.2)
    return lab._appctl(host, NB, "cluster/change-election-timer", NB.schema, str(TIMER // 10)).ok


def leader(lab: LabExecutor) -> str | None:
    pair = lab.view().leader(NB)
    return pair[0] if pair is not None and pair[1].own_term_committed else None


def isolate_leader_with_entries(lab: LabExecutor) -> tuple[str, tuple[str, ...]]:
    """Power off the followers and write unreplicated entries. Return the leader and the followers."""
    while True:
        old = lab.wait(lambda: leader(lab), TIMEOUT, "a leader")
        others = tuple(node.name for node in lab.view().nodes if node.name != old)
        lab.inject(Fault(FaultKind.NODE_DOWN, others))
        if write_unreplicated(lab, old):
            return old, others
        lab.inject(Fault(FaultKind.NODE_UP, others))


@pytest.fixture(params=["sim", pytest.param("ovsdb", marks=pytest.mark.real_ovsdb)])
def lab(request):
    executors.import_backend(request.param)
    executor = executors.create(request.param, ClusterSpec(members=5, versions=V1_17_6))
    yield executor
    executor.close()


def test_recover_prefers_shorter_copy_with_newer_term(lab):
    old, others = isolate_leader_with_entries(lab)
    lab.inject(Fault(FaultKind.NODE_DOWN, (old,)))
    lab.inject(Fault(FaultKind.NODE_UP, others))
    new = lab.wait(lambda: leader(lab), TIMEOUT, "another leader")
    lab.wait(
        lambda: len({status.log_end for _, status in lab.view().statuses(NB)}) == 1, TIMEOUT, "its entry to replicate"
    )
    gone = tuple(node for node in others if node != new)
    lab.inject(Fault(FaultKind.NODE_DOWN, gone))
    lab.inject(Fault(FaultKind.NODE_UP, (old,)))

    def both():
        view = lab.view()
        return view if len(list(view.statuses(NB))) == 2 else None

    view = lab.wait(both, TIMEOUT, "two nb servers, which can't elect a leader")
    ends = {node: status.log_end for node, status in view.statuses(NB)}
    assert ends[old] > ends[new], "the copy with the older term must be longer"
    assert recover(view, gone, "", lab.files).target.node == new

    def without_nb(node):
        files = lab.files(node)
        return replace(files, copies=tuple(copy for copy in files.copies if copy.database is not NB))

    with pytest.raises(BadInput) as raised:
        recover(view, gone, "", without_nb)
    assert mentions(raised.value.seen, "nb", old)
    assert "ovsdb-tool show-log" in raised.value.todo
    assert recover(view, gone, new, without_nb).target.node == new
