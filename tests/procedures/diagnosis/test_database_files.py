"""Tests for findings that depend on a node's database files, such as lost disks and kicked servers."""

import re
from dataclasses import replace

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import DATABASES, DatabaseCopy, Fact, NodeFiles
from harness.cluster.spec import ClusterSpec
from harness.procedures.advice.search import diagnose
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.faults.initial import inject_initial_faults
from harness.tape import Tape
from tests.support.diagnosis_cases import kicked
from tests.support.messages import numbers_in
from tests.support.views import healthy, names_of

A, B, C = names_of(3)


def test_losing_two_of_three_disks_is_quorum_loss_although_all_servers_respond() -> None:
    spec = ClusterSpec(members=3, begin=(("wipe", B), ("wipe", C)), versions=V1_17_6)
    lab = executors.create("sim", spec, tape=Tape(seed=1))
    inject_initial_faults(lab, spec)
    view = lab.view()
    assert all(view.report(database, name).status is not None for database in DATABASES for name in (A, B, C))
    [finding] = diagnose(view)
    assert finding.id == "majority-lost"
    assert numbers_in(finding.seen) == [2, 4]
    remaining = re.findall(rf"{A}[\w-]*", finding.seen)[-2:]
    assert remaining in ([A, B], [A, C]), "the survivor remains, with the new server that asked to join first"
    assert "ovnswap apply recover" in finding.todo
    assert "--gone" not in finding.todo, "all nodes are up and their disks are known to be empty"


def test_files_with_current_cluster_id_indicate_kicked_server() -> None:
    """The removal of one of two members must be resumable if it was interrupted after the kicks."""
    view = kicked(healthy(2), B).view()
    ids = {database: pair[1].cluster_id for database in DATABASES if (pair := view.leader(database)) is not None}

    def left(**other: str) -> dict[str, NodeFiles]:
        copies = [DatabaseCopy(db, db.file, other.get(db.value, ids[db]), "9f51", 2, 9, 9, ()) for db in DATABASES]
        return {B: NodeFiles(B, ("ovnnb_db.db", "ovnsb_db.db"), tuple(copies))}

    assert [check.id for check in diagnose(view)] == ["second-cluster"] * 2
    assert [check.id for check in diagnose(view, left())] == ["kicked-server"]
    assert [(check.id, check.databases) for check in diagnose(view, left(sb="0bad"))] == [("second-cluster", ("sb",))]
    request = PlanRequest("guarded", "remove", B, accept_stall=True)
    assert build_plan(request, view, left(sb="0bad").get).refusals
    assert not build_plan(request, view, left().get).refusals


def test_last_copy_is_protected_if_wiped_node_leads_new_cluster() -> None:
    spec = ClusterSpec(members=3, begin=(("node-loss", B), ("wipe", A)), versions=V1_17_6)
    lab = executors.create("sim", spec, tape=Tape(seed=1))
    inject_initial_faults(lab, spec)
    view = lab.view()
    finding = next(check for check in diagnose(view) if check.id == "LAST-COPY")
    assert re.findall(rf"{A}[\w-]*|\b[ns]b\b", finding.seen) == [C, "nb", "sb", A]
    assert f"ovnswap plan recover --copy {C}" in finding.todo
    (list_command,) = finding.commands
    pasted_view = replace(view, unknown=frozenset({Fact.STORAGE}))
    *saved, _ = next(check for check in diagnose(pasted_view) if check.id == "LAST-COPY").commands
    assert [command.startswith("(umask 077; kubectl cp ") for command in saved] == [True, True]
    assert list_command.endswith("-- ls /etc/ovn"), "the directory may contain a copy from an earlier recovery"
    with_files = diagnose(view, {node: lab.files(node) for node in (A, B, C)})
    assert not any(" ls " in command for check in with_files for command in check.commands)
