"""Tests for a running server whose file was replaced by that of another cluster."""

import json
import shlex
import subprocess
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, create_cluster
from harness.cluster import Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.file_checks import COMPARE_CLUSTER_IDS
from harness.emulator.server.app import KUBECONFIG_NAME, ApiServer
from harness.errors import ExitCode
from tests.support.backups import insert, write_backup
from tests.support.cli import ovnswap

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]
NB, FINDING = Database.NB, "cluster-id-mismatch"


def create_file(path, address="tcp:127.0.0.1:1", size=1):
    """Create the file of a new cluster, and return its cluster ID."""
    rows = write_backup(path.with_suffix(".rows"), insert(1, "x" * size))
    subprocess.run(["ovsdb-tool", "create-cluster", path, rows, address], check=True)
    return subprocess.check_output(["ovsdb-tool", "db-cid", path], text=True).strip()


def is_reported(directory, appctl, status=""):
    script = f'{COMPARE_CLUSTER_IDS} appctl() {{ {appctl}; }}; has_other_cid file "$1" appctl socket schema'
    return subprocess.run(["sh", "-c", script, "sh", status], cwd=directory, check=False).returncode == 0


@pytest.mark.parametrize("size", [1, 100_000])
@pytest.mark.parametrize("is_reversed", [False, True])
def test_comparison_finds_id_on_either_side_of_snapshot(tmp_path, size, is_reversed):
    """The order of a record's members depends on the hash function that OVS was built with."""
    own, other = create_file(tmp_path / "file", size=size), create_file(tmp_path / "other")
    if is_reversed:
        header, record = (tmp_path / "file").read_text().splitlines()
        record = json.dumps(dict(reversed(json.loads(record).items())), separators=(",", ":"))
        (tmp_path / "file").write_text(f"{header}\n{record}\n")
    assert is_reported(tmp_path, f"echo {other}", other)
    assert not is_reported(tmp_path, f"echo {own}")


def test_comparison_ignores_restarted_and_joining_servers(tmp_path):
    first, second = create_file(tmp_path / "file"), create_file(tmp_path / "next")
    assert not is_reported(tmp_path, f"mv next file; echo {second}")
    assert not is_reported(tmp_path, f"echo {second}", status=first)
    assert not is_reported(tmp_path, "return 2")
    assert is_reported(tmp_path, f"echo {first}")
    (tmp_path / "file").unlink()
    join = ["ovsdb-tool", "join-cluster", tmp_path / "file", NB.schema, "tcp:127.0.0.1:1", "tcp:127.0.0.1:2"]
    subprocess.run(join, check=True)
    assert not is_reported(tmp_path, f"echo {first}")


@pytest.mark.parametrize("is_leader", [True, False])
def test_mismatch_blocks_work_and_advice_prevents_split(tmp_path, is_leader):
    with (
        closing(create_cluster("ovsdb", ClusterSpec(members=3, time_scale=0.4, versions=V1_17_6))) as lab,
        closing(ApiServer(lab)) as api,
    ):
        api.write_kubeconfig(tmp_path / "config")
        options = ("--kubeconfig", str(tmp_path / "config"), "--context", KUBECONFIG_NAME)

        def run(*words):
            return ovnswap(
                *words, *options, env={"OVNSWAP_BACKEND": "kube", "OVNSWAP_ALLOW_CLUSTER": api.cluster_uid()}
            )

        def find_mismatches():
            findings = json.loads(run("status", "-o", "json").stdout)["findings"]
            return [finding for finding in findings if finding["id"] == FINDING]

        node, before = next(pair for pair in lab.view().statuses(NB) if pair[1].is_leader == is_leader)
        machine = lab.machines.require_machine(node)
        other_id = create_file(machine.databases / "new", machine.raft_address(NB))
        (machine.databases / "new").replace(machine.database_path(NB))
        for result in (run("status", "--exit-code"), run("verify"), run("check", "stop", node)):
            assert result.exit_code != ExitCode.OK, result.output
            assert FINDING in result.output
        (finding,) = find_mismatches()
        for line in finding["commands"]:
            assert lab.view().central_pod(node).name in line
            command = line.partition(" -- ")[2].replace(NB.control, str(machine.control_socket_path(NB)))
            subprocess.run(shlex.split(command.replace(" /etc/ovn", f" {machine.databases}")), check=True)
        assert not find_mismatches()
        lab.inject(Fault(FaultKind.CRASH, (node,)))
        lab.wait(
            lambda: lab.view().central_pod(node).restarts and not health.all_problems(lab.view()), 600, "a restart"
        )
        assert [status.cluster_id for _, status in lab.view().statuses(NB)] == [before.cluster_id] * 3
        (kept,) = machine.databases.glob("other-cluster-*")
        assert other_id in kept.read_text()
