"""Read the snapshots of real servers with ``ovsdb-tool show-log`` after a recovery and an offline restore."""

import re
import shutil
import subprocess
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import DATABASES, Database
from harness.cluster.spec import ClusterSpec
from harness.procedures import steps
from harness.procedures.recover import recover
from harness.procedures.restore import restore
from harness.rehearsal.faults.initial import inject_initial_faults
from harness.runner import run

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]
_, SECOND, THIRD = ClusterSpec(versions=V1_17_6).node_names()


def count_snapshot_members(lab, database: Database) -> list[int]:
    counts = []
    for machine in lab.machines:
        command = ["ovsdb-tool", "show-log", str(machine.database_path(database))]
        log = subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout
        counts.append(re.search(r"(?m)^ prev_servers: (.*)", log)[1].count("("))
    return counts


def run_and_check(lab, plan, bootstrapped) -> None:
    """Run ``plan``, and check the snapshots and the term before and after each compaction."""
    terms = {}

    def watch(progress) -> None:
        if not isinstance(progress.step, steps.CompactLog) or progress.kind not in ("started", "done"):
            return
        database = progress.step.database
        terms.setdefault(database, []).append(lab.view().leader(database)[1].term)
        if progress.kind == "started":
            assert count_snapshot_members(lab, database) == [1, 1, 1]

    run(lab, plan, watch=watch)
    for database in DATABASES:
        assert count_snapshot_members(lab, database) == [3, 3, 3]
    for database in bootstrapped:
        before, after = terms[database]
        assert before == after, "a requested compaction should not transfer leadership"


def test_every_snapshot_lists_all_members_after_recovery() -> None:
    spec = ClusterSpec(members=3, begin=(("wipe", SECOND), ("wipe", THIRD)), versions=V1_17_6)
    with closing(executors.create("ovsdb", spec)) as lab:
        inject_initial_faults(lab, spec)
        run_and_check(lab, recover(lab.view(), (), "", lab.files), DATABASES)


def test_every_snapshot_lists_all_members_after_offline_restore(tmp_path) -> None:
    with closing(executors.create("ovsdb", ClusterSpec(members=3, versions=V1_17_6))) as lab:
        backup = shutil.copy(lab.backup(Database.NB, lab.view().leader(Database.NB)[0]).text, tmp_path / "nb.backup")
        run_and_check(lab, restore(lab.view(), str(backup), offline=True), [Database.NB])
