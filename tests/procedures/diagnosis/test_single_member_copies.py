"""A single member may have bootstrapped an empty cluster, so files on another node may be the only copy."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import BadInput, ClusterSpec, NothingToDo, create_cluster, diagnose
from harness.cluster import Database, DatabaseCopy, NodeFiles
from harness.cluster.file_states import FileProblem, FileState
from harness.procedures.recover import recover
from harness.procedures.request import PlanRequest
from harness.procedures.steps import SetAside

NB = Database.NB


def view_and_spare(members: int):
    with closing(create_cluster("sim", ClusterSpec(members=members, spares=1, versions=V1_17_6))) as cluster:
        view = cluster.view()
    return view, view.nodes[-1]


def deferred_files(node: str) -> NodeFiles:
    return NodeFiles(node, (NB.file,), problems=(FileProblem(NB.file, FileState.DEFERRED, "needs a helper pod"),))


@pytest.mark.parametrize(("members", "is_blocked"), [(1, True), (3, False)])
def test_unread_file_on_spare_blocks_changes_only_in_single_member_cluster(members: int, is_blocked: bool) -> None:
    view, spare = view_and_spare(members)
    findings = diagnose(view, {spare.name: deferred_files(spare.name)})
    assert ("LAST-COPY" in [finding.id for finding in findings]) is is_blocked


def test_planning_recovery_from_unread_copy_suggests_running_apply() -> None:
    view, spare = view_and_spare(1)
    with pytest.raises(BadInput) as raised:
        recover(view, (), spare.name, {spare.name: deferred_files(spare.name)}.get)
    assert f"ovnswap apply recover --copy {spare.name}" in raised.value.todo


@pytest.mark.parametrize("lists_running_member", [True, False])
def test_advice_prefers_copy_on_spare_only_if_running_member_lost_its_disk(lists_running_member: bool) -> None:
    view, spare = view_and_spare(1)
    member = view.nodes[0]
    peers = (("aaaa", spare.address), ("bbbb", member.address if lists_running_member else "192.0.2.1"))
    copy = DatabaseCopy(NB, NB.file, "11111111-2222-3333-4444-555555555555", "aaaa", 3, 90, 90, peers)
    findings = diagnose(view, {spare.name: NodeFiles(spare.name, (NB.file,), (copy,))})
    advice = next(finding.todo for finding in findings if finding.id == "LAST-COPY")
    first_copy = advice.split("--copy ")[1].split()[0].rstrip(".")
    assert first_copy == (spare.name if lists_running_member else member.name)


def outdated_files(view, spare) -> NodeFiles:
    """Return an nb file of the running cluster that ends at the first log entry."""
    peers = (("aaaa", spare.address), ("bbbb", view.nodes[0].address))
    copy = DatabaseCopy(NB, NB.file, view.cluster_id(NB), "aaaa", 1, 1, 1, peers)
    return NodeFiles(spare.name, (NB.file,), (copy,))


def test_recovery_from_outdated_copy_suggests_setting_it_aside() -> None:
    view, spare = view_and_spare(1)
    with pytest.raises(NothingToDo) as raised:
        recover(view, (), spare.name, {spare.name: outdated_files(view, spare)}.get)
    assert raised.value.todo.endswith(f"ovnswap apply recover --copy {view.nodes[0].name} --gone {spare.name}")


def test_keeping_running_cluster_only_sets_outdated_copy_aside() -> None:
    view, spare = view_and_spare(1)
    plan = recover(view, (spare.name,), view.nodes[0].name, {spare.name: outdated_files(view, spare)}.get)
    assert plan.steps == (SetAside(NB, spare.name, spare.address, view.directory, given_up=False),)
    assert not plan.refusals
    assert PlanRequest.from_plan(plan).gone == (spare.name,)


def test_keeping_running_cluster_suggests_running_apply_if_copy_is_unread() -> None:
    view, spare = view_and_spare(1)
    with pytest.raises(BadInput) as raised:
        recover(view, (spare.name,), view.nodes[0].name, {spare.name: deferred_files(spare.name)}.get)
    assert f"ovnswap apply recover --gone {spare.name}" in raised.value.todo


def test_file_listing_in_pasted_input_is_not_treated_as_outdated_copy() -> None:
    view, spare = view_and_spare(1)
    files = {spare.name: NodeFiles(spare.name, (NB.file,))}
    with pytest.raises(NothingToDo):
        recover(replace(view, from_input=True), (spare.name,), view.nodes[0].name, files.get)
