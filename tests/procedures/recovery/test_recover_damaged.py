"""Tests that run the recovery of damaged files: an empty sb in the simulator, and a salvage of a real file."""

import json
import subprocess
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness import executors
from harness.cluster import Database, DatabaseCopy, NodeFiles, Versions, health
from harness.cluster.file_states import FileProblem, FileState
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.procedures import steps
from harness.procedures.recover import recover
from harness.procedures.recovery.damaged_files import discount_damaged_copies, find_unsearched_nodes
from harness.rehearsal.faults.initial import inject_initial_faults
from harness.runner import Runner
from tests.support.views import A, B, C, healthy

NB = Database.NB


@pytest.mark.parametrize("release", ["v1.14.25", "v1.16.3"])
def test_empty_sb_recovery_can_be_rerun_after_first_node_has_started(release: str) -> None:
    damage = tuple(("sb-damaged", node) for node in ClusterSpec(members=3, versions=V1_13_OVS_3_1).node_names())
    spec = ClusterSpec(members=3, begin=damage, versions=Versions((1, 30), release, "3.5"))
    with closing(executors.create("sim", spec)) as lab:
        rows = lab.rows(NB, spec.node_names()[0])
        inject_initial_faults(lab, spec)
        plan = recover(lab.view(), (), "", lab.files)
        end = next(number for number, step in enumerate(plan.steps, 1) if isinstance(step, steps.AwaitBootstrap))
        Runner(lab, replace(plan, steps=plan.steps[:end])).run()
        remaining = recover(lab.view(), (), "", lab.files)
        assert not remaining.refusals
        assert not any(isinstance(step, steps.FoundCluster) for step in remaining.steps)
        Runner(lab, remaining).run()
        assert not health.all_problems(lab.view())
        assert len(health.members(lab.view(), Database.SB)) == 3
        assert all(rows <= lab.rows(NB, node) for node in spec.node_names())


@pytest.mark.usefixtures("real_ovsdb")
def test_salvage_command_copies_exactly_records_before_damage(tmp_path: Path) -> None:
    schema = {"name": NB.schema, "version": "1.0.0", "tables": {"T": {"columns": {"c": {"type": "string"}}}}}
    (tmp_path / "schema").write_text(json.dumps(schema))
    subprocess.run(["ovsdb-tool", "create-cluster", NB.file, "schema", "tcp:192.0.2.1:6643"], cwd=tmp_path, check=True)
    intact = (tmp_path / NB.file).read_bytes()
    (tmp_path / NB.file).write_bytes(intact + b"OVSDB CLUSTER 90 " + b"0" * 40 + b'\n{"term"')
    view = replace(healthy(1).view(), reports=(), directory=str(tmp_path))
    node = view.nodes[0]
    copy = DatabaseCopy(NB, NB.file, "c1d2", "a1b2", 1, 1, 1, (("a1b2", node.address),))
    files = NodeFiles(node.name, (NB.file,), (copy,), (FileProblem(NB.file, FileState.DAMAGED, "End of file"),))
    with pytest.raises(BadInput) as caught:
        recover(view, (), "", lambda _node: files)
    todo = caught.value.todo
    subprocess.run(["sh", "-c", todo[todo.index("cd /") : todo.index("; (2)")]], check=True)
    assert (tmp_path / f"{NB.file}.aside-intact").read_bytes() == intact


def build_files(view, damaged):
    """Return equally recent nb files for all nodes. The files on the ``damaged`` nodes are reported as damaged."""
    members = tuple((str(number) * 4, node.address) for number, node in enumerate(view.nodes))
    problem = FileProblem(NB.file, FileState.DAMAGED, "End of file")
    files = {}
    for node, (server_id, _) in zip(view.nodes, members, strict=True):
        copy = DatabaseCopy(NB, NB.file, "c1d2", server_id, 3, 9, 9, members)
        files[node.name] = NodeFiles(node.name, (NB.file,), (copy,), (problem,) if node.name in damaged else ())
    return files


@pytest.mark.parametrize(
    ("release", "damaged", "remaining"),
    [("v1.15.39", (C,), [A, B, C]), ("v1.15.39", (B, C), [A]), ("v1.17.6", (C,), [A, B])],
    ids=["quorum", "no quorum", "rejected by the start script"],
)
def test_damaged_copies_are_discounted_only_if_no_server_will_start_from_them(release, damaged, remaining) -> None:
    view = replace(healthy(3).kube_ovn(release).view(), reports=())
    files = discount_damaged_copies(view, build_files(view, damaged), "")
    assert [name for name, node_files in files.items() if node_files.copies] == remaining


@pytest.mark.parametrize("changed", [1, 3])
def test_unknown_addresses_may_have_sb_copy_unless_all_addresses_changed(changed: int) -> None:
    cluster = healthy(3)
    old_addresses = [node.address for node in cluster.nodes]
    for number, name in enumerate((A, B, C)[:changed], 1):
        cluster.put_node(name, address=f"192.0.2.{number}")
    view = replace(cluster.view(), reports=())
    files, unknown = build_files(view, ()), old_addresses[:1] if changed == 1 else []
    assert find_unsearched_nodes(view, files, ()) == unknown
    del files[B]
    assert find_unsearched_nodes(view, files, ()) == [*unknown, B]
