"""Tests for ``ovnswap rehearse --from``, which starts the simulator from the database files of real servers."""

import shutil
from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cli.options.values import ClusterOptions
from harness.cluster import DATABASES, Database, health
from harness.cluster.spec import ClusterSpec
from harness.executors.ovsdb.executor import OvsdbExecutor
from harness.executors.sim import database_files
from harness.executors.sim.executor import SimulatedExecutor
from harness.pasted import cluster_spec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import Verdict

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]


@pytest.fixture
def copied_files(tmp_path: Path) -> list[Path]:
    """Copy the database files of three running servers while a client is writing."""
    with closing(OvsdbExecutor(ClusterSpec(members=3, versions=V1_17_6))) as lab:
        leader = lab.view().leader(Database.SB)
        assert leader is not None
        lab.move_leadership(Database.SB, leader[0])  # Make the log span more than one term.
        client = lab.client()
        client.start()
        lab.wait(lambda: len(client.history().acknowledged(Database.SB)) > 5, 300.0, "rows in both databases")
        paths = []
        for number, path in enumerate(sorted(lab.machines.environment.directory.rglob("ovn?b_db.db"))):
            paths.append(tmp_path / f"{number}.db")
            shutil.copyfile(path, paths[-1])
        client.stop()
    assert len(paths) == 2 * 3
    return paths


def test_simulator_starts_from_files_of_real_servers(copied_files: list[Path]) -> None:
    file_summaries = [database_files.summarize_file(path, "3.1") for path in copied_files]
    spec = cluster_spec.spec_from_files([str(path) for path in copied_files], ClusterOptions()).spec
    assert {address for _, address in spec.nodes} == {file_summary.host for file_summary in file_summaries}
    with closing(SimulatedExecutor(spec)) as lab:
        assert not health.all_problems(lab.view())
        for database in DATABASES:
            matching = [file_summary for file_summary in file_summaries if file_summary.file.database is database]
            statuses = [status for _, status in lab.view().statuses(database)]
            assert {status.cluster_id for status in statuses} == {file_summary.cluster for file_summary in matching}
            assert min(status.term for status in statuses) > max(file_summary.term for file_summary in matching)
    old_node = spec.nodes[-1][0]
    summary = single_run.run(Case(PlanRequest("guarded", "remove", old_node), spec))
    assert summary.verdict is Verdict.DONE, summary.reasons
