"""A rehearsal starts with the leaders of the cluster file, and replay commands keep their runs."""

import json
import shlex
from contextlib import closing

import pytest

from harness import executors
from harness.cluster import Database, Versions
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode
from harness.rehearsal.single_run import RehearsalRun
from tests.support.cli import error_of, ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.kind.machine import create_machine, replace_cluster
from tests.support.kind.substitute import substitute_kind

NODES = (("alder", "10.7.0.5"), ("birch", "10.7.0.3"), ("cedar", "10.7.0.4"), ("spare", "10.7.0.9"))
REMOVE = ("rehearse", "remove", "birch")


@pytest.fixture(scope="module")
def cluster_file(tmp_path_factory):
    """Return the file of a cluster in which cedar leads nb, and birch leads sb."""
    directory = tmp_path_factory.mktemp("leaders")
    spec = ClusterSpec(3, 1, Versions((1, 34), "v1.16.2", "3.5.4"), nodes=NODES)
    with closing(executors.create("sim", spec)) as lab:
        lab.choose_leader("cedar", (Database.NB,))
        lab.choose_leader("birch", (Database.SB,))
        lab.sleep(30)
        (directory / "cluster.txt").write_text(create_fake_kubectl(lab, directory).collect().stdout)
    return str(directory / "cluster.txt")


@pytest.fixture
def initial_leaders(monkeypatch):
    """Record the nodes whose servers report the role of leader in nb and sb when each run starts."""
    recorded, create = [], RehearsalRun.__init__

    def record(self, case, lab, *arguments, **options):
        names = [node.name for node in lab.view().labelled()]
        recorded.append([name for db in Database for name in names if "Role: leader" in lab.status_text(db, name).text])
        create(self, case, lab, *arguments, **options)

    monkeypatch.setattr(RehearsalRun, "__init__", record)
    return recorded


def test_rehearsal_and_its_replay_start_with_leaders_of_cluster_file(cluster_file, initial_leaders):
    result = ovnswap(*REMOVE, cluster_file, "--at", "4:before:crash@sb-leader", "-o", "json")
    replay = ovnswap(*shlex.split(json.loads(result.stdout)["replay"])[1:], "-o", "json")
    assert initial_leaders == [["cedar", "birch"]] * 4, "each run and its control run"
    assert json.loads(replay.stdout)["story"] == json.loads(result.stdout)["story"]


def test_released_replay_command_keeps_leaders_and_suggests_option(cluster_file, initial_leaders):
    command = (*REMOVE, "--from", cluster_file, "--no-faults")
    note = next(line for line in ovnswap(*command).stderr.splitlines() if "--leaders" in line)
    ovnswap(*command, *shlex.split(note.rpartition(" add ")[2]))
    assert initial_leaders == [["alder", "alder"], ["cedar", "birch"]]


@pytest.mark.slow
def test_full_rehearsal_records_leaders_in_receipt(cluster_file, initial_leaders, tmp_path):
    result = ovnswap(*REMOVE, "--from", cluster_file, "--runs", "2", "--jobs", "1", "--report", str(tmp_path))
    assert result.exit_code == ExitCode.OK, result.output
    assert initial_leaders[0] == ["cedar", "birch"]
    assert json.loads((tmp_path / "receipt.json").read_text())["lab"]["leaders"] == ["cedar", "birch"]


@pytest.mark.slow
def test_control_runs_exempt_fault_if_lab_has_leaders_of_cluster_file(cluster_file):
    result = ovnswap(*REMOVE, cluster_file, "--leaders", "alder,cedar", "--at", "1:before:wipe@alder", "-o", "json")
    assert json.loads(result.stdout)["ends"] == "laid", result.output


@pytest.mark.slow
@pytest.mark.parametrize(("address", "passes"), [("10.7.0.4", True), ("10.7.0.5", False)])
def test_script_finds_leader_of_cluster_file(cluster_file, tmp_path, address, passes):
    script = tmp_path / "check.sh"
    script.write_text(
        f"#!/bin/bash\nset -e\nkubectl ko nb status | grep '^Address:.*{address}'\n"
        "kubectl label node spare checked=yes\n"
    )
    result = ovnswap("rehearse", str(script), cluster_file, "--as-is", "--no-faults")
    assert ("checked=yes" in result.stdout) == passes, result.output


@pytest.mark.slow
def test_kind_rehearsal_moves_leaders_to_matching_nodes(cluster_file, initial_leaders, tmp_path, monkeypatch):
    create_machine(tmp_path, monkeypatch)
    replace_cluster(monkeypatch)
    substitute_kind(monkeypatch)
    result = ovnswap(*REMOVE, cluster_file, "--no-faults", "--backend", "kind")
    assert result.exit_code == ExitCode.OK, result.output
    assert initial_leaders[-2:] == [["fake-worker2", "fake-worker"]] * 2


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["alder"], "NODE,NODE"),
        (["alder,"], "NODE,NODE"),
        (["alder,spare"], "spare is not a running member"),
        (["alder,birch", "--other-leader"], "cannot be combined"),
    ],
)
def test_rehearse_rejects_invalid_leaders(cluster_file, arguments, expected):
    assert expected in str(error_of(ovnswap(*REMOVE, cluster_file, "--no-faults", "--leaders", *arguments), BadInput))
