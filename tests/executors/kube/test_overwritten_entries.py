"""Tests for members whose files have overwritten entries, gaps or schema conversions, on real servers."""

import json
import shlex
import subprocess
import tempfile
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.cluster.file_checks import parse_reading
from harness.cluster.file_states import FileProblem, FileState
from harness.errors import BadInput, ExitCode
from harness.executors.kube import node_directory
from harness.executors.kube.file_checks import READ_FILES_SCRIPT, parse_readings
from harness.executors.kube.pod_exec import ExecOutcome, ExecResult
from harness.procedures.recovery.damaged_files import _explain_salvage
from harness.procedures.steps import CheckCopy
from tests.support.cli import SIM, error_of, ovnswap
from tests.support.kept_rows import routes
from tests.support.kept_rows.histories import find_gap, start_history
from tests.support.kept_rows.servers import DATABASE, host, run, wait_until, without_uuids
from tests.support.messages import numbers_in
from tests.support.views import healthy

NB = Database.NB
pytestmark = [pytest.mark.slow, pytest.mark.essential, pytest.mark.usefixtures("real_ovsdb")]


@pytest.fixture
def history():
    with tempfile.TemporaryDirectory() as directory, start_history(Path(directory)) as started:
        yield started


def add_ports(history, count):
    for _ in range(count):
        history.commit(history.build("add_port"))
    history.settle()


def convert_with_ovs(member, path):
    """Back up ``member`` as Kube-OVN and earlier releases of ovnswap do."""
    run("ovsdb-tool", "cluster-to-standalone", path, member.file)
    return path


def verify(path):
    result = ovnswap("verify", "--backup", str(path), "-o", "json")
    return result.exit_code, [check["verdict"] for check in json.loads(result.stdout)["checks"]]


@dataclass
class Retried:
    """A former leader whose file has an overwritten write and its retry, and the rows that it serves."""

    member: object
    committed: dict
    schema: dict

    def restores_from(self, backup):
        return routes.restore(backup, self.schema) == without_uuids(self.committed)


def retry_writes(history, *kinds):
    """Retry each write after an election. The same member is the leader that loses all of them."""
    member = history.find_leader()
    for kind in kinds:
        history.partition(kind, leader=member)
        add_ports(history, 4)
    return Retried(member, member.rows(), member.schema())


def test_every_route_keeps_rows_after_retried_insert_delete_and_mutation(history, tmp_path):
    retried = retry_writes(history, "add_address", "add_port", "delete_set")
    member, backup = retried.member, tmp_path / "backup"
    assert not retried.restores_from(convert_with_ovs(member, tmp_path / "old"))
    for limits in ({}, {"has_server": False}, {"has_memory": False}):
        assert retried.restores_from(routes.back_up(member, backup, **limits)), limits
        assert (b"ovsdb-client backup" in backup.read_bytes()) == (not limits)
    for command in (routes.printed_backup_command(), routes.plan_script_backup_command()):
        assert retried.restores_from(routes.back_up_with_command(member, backup, command))
        routes.back_up_with_command(member, backup, command, has_memory=False)
        assert verify(backup) == (ExitCode.OK, ["warn"])
        assert ovnswap("convert", str(backup), str(tmp_path / "converted")).exit_code == ExitCode.OK
        assert retried.restores_from(tmp_path / "converted")
        (tmp_path / "converted").unlink()
    for build_command in (routes.bootstrap_command, routes.printed_bootstrap_command):
        assert routes.recover(member.file, build_command) == retried.committed


def test_restore_refuses_old_backup_that_loads_in_part_and_offers_repair(history, tmp_path):
    retried = retry_writes(history, "add_port", "add_set")
    old = convert_with_ovs(retried.member, tmp_path / NB.file)
    original, loaded = old.read_bytes(), routes.restore(old, retried.schema)
    assert verify(tmp_path) == (ExitCode.FAILED, ["refused"])
    error = error_of(ovnswap("plan", "restore", str(old), *SIM), BadInput)
    # The retried port is also lost, because the port with its name is from the overwritten transaction.
    assert numbers_in(error.seen)[-1] == len(without_uuids(retried.committed)) - len(loaded) + 1 == 10
    repaired = tmp_path / "repaired"
    assert ovnswap("convert", str(old), str(repaired)).exit_code == ExitCode.USAGE
    assert not repaired.exists()
    command = shlex.split(error.todo.partition("ovnswap ")[2].replace("NEW_FILE", str(repaired)))
    assert ovnswap(*command).stdout.count("dropped: ") == 2
    assert retried.restores_from(repaired)
    assert old.read_bytes() == original


def test_old_backup_with_retried_delete_is_refused_and_can_be_repaired(history, tmp_path):
    retried = retry_writes(history, "delete_port")
    old, repaired = convert_with_ovs(retried.member, tmp_path / "old"), tmp_path / "repaired"
    assert "--drop-overwritten" in error_of(ovnswap("plan", "restore", str(old), *SIM), BadInput).todo
    assert ovnswap("convert", str(old), str(repaired), "--drop-overwritten").exit_code == ExitCode.OK
    assert retried.restores_from(repaired)


def test_complete_backup_from_earlier_release_is_accepted_and_restores(history, tmp_path):
    member = history.find_leader()
    old = convert_with_ovs(member, tmp_path / "old")
    assert verify(old) == (ExitCode.OK, ["warn"]), "an overwritten mutation cannot be ruled out"
    assert verify(routes.back_up(member, tmp_path / "new")) == (ExitCode.OK, ["ok"])
    assert ovnswap("plan", "restore", str(old), *SIM).exit_code == ExitCode.OK
    assert routes.restore(old, member.schema()) == without_uuids(member.rows())


def test_recovery_keeps_schema_and_rows_after_schema_conversions(history):
    for _ in range(2):
        history.convert_schema()
        add_ports(history, 2)
    member = history.find_leader()
    assert routes.recover(member.file) == member.rows()


def test_recovery_keeps_last_entry_whose_commit_was_not_recorded(history, tmp_path):
    """A follower can fail after it has stored an entry, but before it learns that the leader acknowledged it."""
    member = history.pick_follower()
    lines = member.file.read_bytes().splitlines(keepends=True)
    while b"commit_index" in lines[-1][:20]:
        del lines[-2:]
    (tmp_path / "file").write_bytes(b"".join(lines) + b"OVSDB CLUSTER 30 " + b"0" * 40 + b'\n{"term":9,"index":2')
    assert routes.recover(tmp_path / "file") == member.rows()


def read_file(member):
    done = routes.run_in_pod(member, ["sh", "-c", READ_FILES_SCRIPT, "sh", "/etc/ovn", NB.file])
    result = ExecResult(ExecOutcome.DONE, done.returncode, done.stdout, done.stderr)
    return parse_readings([NB.file], result, FileState.UNREAD)[NB.file]


def test_file_with_gap_is_refused_until_server_rewrites_it(history, tmp_path):
    member = history.fill_disk()
    before = find_gap(member.file) - 1
    problem, copy = read_file(member)
    assert (problem.state, copy.index) == (FileState.DAMAGED, before)
    (printed,) = CheckCopy(NB, "master1", "/etc/ovn").commands(healthy(3).view())
    checks = ["sh", "-c", printed], ["sh", "-c", node_directory._CHECK_CONVERSION_SCRIPT, "sh", "/etc/ovn", NB.file]
    names = set(member.directory.iterdir())
    for check in checks:
        done = routes.run_in_pod(member, check)
        assert (done.returncode, numbers_in(done.stderr.decode())) == (1, [before + 1])
    with pytest.raises(routes.RouteFailed, match="gap"):
        routes.back_up(member, tmp_path / "backup", has_memory=False)
    assert ovnswap("convert", str(member.file), str(tmp_path / "new")).exit_code == ExitCode.USAGE
    assert routes.restore(routes.back_up(member, tmp_path / "backup"), member.schema()) == without_uuids(member.rows())

    wait_until(lambda: member.control("ovsdb-server/compact", DATABASE) is not None, "the compaction")
    assert [routes.run_in_pod(member, check).returncode for check in checks] == [0, 0]
    assert not any(isinstance(reading, FileProblem) for reading in read_file(member))
    assert {path for path in member.directory.iterdir() if "~lock~" not in path.name} <= names
    assert routes.recover(member.file) == member.rows()


def describe_files(member):
    """Return the member's files as ovnswap reads them from the output of node-files.sh."""
    script = ovnswap("collect", "--node-files").stdout
    output = routes.run_in_pod(member, ["sh", "-s", "/etc/ovn"], script.encode()).stdout.decode()
    text = output.partition(f"== {NB.file}\n")[2].partition("== ")[0]
    metadata, _, errors = text.partition("log: ")
    return parse_reading(NB.file, metadata, errors, FileState.UNREAD, "", is_summary=True)


def test_node_script_stops_at_gap_and_ignores_overwritten_configuration(history):
    leader = history.make_leader(history.servers[0])
    leader.control("cluster/failure-test", "stop-raft-rpc")
    with suppress(OSError):  # The leader may have stepped down.
        leader.control("cluster/kick", DATABASE, "tcp:{}:{}".format(*host(3)))
    history.commit(history.build("count"), leader)
    leader.control("cluster/failure-test", "clear")
    history.settle()
    for (copy,) in (describe_files(leader), read_file(leader)):
        assert len(copy.members) == 3
    member = history.fill_disk()
    problem, copy = describe_files(member)
    assert (problem.state, copy.index) == (FileState.DAMAGED, find_gap(member.file) - 1)


def test_salvage_command_saves_records_before_gap(history):
    before = history.find_leader().rows()
    member = history.fill_disk()
    error = _explain_salvage(healthy(3).view(), read_file(member)[1], ())
    command = error.todo.partition(" && ")[2].partition("; (2)")[0]
    subprocess.run(["sh", "-c", command], cwd=member.directory, check=True)
    assert routes.recover(member.directory / f"{NB.file}.aside-intact") == before
