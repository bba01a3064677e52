"""Tests that ``apply`` does not give up the old member while a remaining member's files are damaged."""

import re
from contextlib import closing
from pathlib import Path

import pytest

from harness.cluster import DATABASES, Database, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode, StepFailed
from harness.procedures import guarded
from harness.procedures.steps import Remove
from harness.runner import Progress, run
from harness.tape import Tape
from tests.support.cli import error_of
from tests.support.operations.operators import Operators
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(spares=1, versions=Versions((1, 33), "v1.15.22", "3.5.4"))
OLD, B, C, NEW = SPEC.node_names()


@pytest.fixture
def lab():
    with closing(Lab(SPEC, Tape(seed=4))) as lab:
        yield lab


def fill_disk_briefly(lab: Lab, node: str) -> None:
    """Leave a gap in both files of a follower, which looks healthy again afterwards."""
    for database in DATABASES:
        while (leader := lab.view().leader(database)[0]) == node:
            lab.move_leadership(database, leader)
            lab.sleep(10.0)
    client = lab.client()
    client.start()
    for kind in (FaultKind.DISK_FULL, FaultKind.MEND):
        assert lab.inject(Fault(kind, (node,)))
        lab.sleep(8.0)
    client.stop()
    assert all(lab.file_damage(database, node) for database in DATABASES)


@pytest.mark.parametrize(
    ("arguments", "event", "node"),
    [(("remove", OLD), "label_node", B), (("replace", OLD, "--with", NEW), "set_env", C)],
    ids=["remove", "replace"],
)
def test_apply_keeps_old_member_until_printed_compactions_have_run(
    lab: Lab, arguments: tuple[str, ...], event: str, node: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The damage occurs after the preflight checks and, in a removal, after the member's own restart."""
    operators, pending = Operators(lab, tmp_path, monkeypatch), [node]
    operators.before(event, lambda: pending and fill_disk_briefly(lab, pending.pop()))
    command = ("apply", *arguments, "--yes", "--no-write-probe")
    error = error_of(operators.type(*command), StepFailed)
    assert all(lab.machines.require_machine(OLD).server(database).connected for database in DATABASES)
    for compaction in re.findall(r"`(kubectl [^`]*)`", error.todo):
        assert run_command(lab, compaction).code == 0
    result = operators.type(*command)
    assert result.exit_code == ExitCode.OK, result.output
    assert not any(lab.file_damage(database, node) for database in DATABASES)


@pytest.mark.parametrize("is_old_node_down", [False, True], ids=["running", "down"])
def test_files_are_checked_before_kicks_only_if_old_member_runs(
    lab: Lab, is_old_node_down: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_old_node_down:
        lab.inject(Fault(FaultKind.NODE_DOWN, (OLD,)))
        lab.sleep(90.0)
    current, checked, check = [None], {Database.NB: set(), Database.SB: set()}, lab.file_damage

    def record(database: Database, node: str) -> str | None:
        if isinstance(current[0], Remove):
            checked[current[0].database].add(node)
        return check(database, node)

    def watch(progress: Progress) -> None:
        current[0] = progress.step

    monkeypatch.setattr(lab, "file_damage", record)
    run(lab, guarded.replace(lab.view(), OLD, NEW), watch=watch)
    assert checked == {Database.NB: set() if is_old_node_down else {B, C, NEW}, Database.SB: set()}
