"""Tests of ``ovsdb-client restore`` in the labs, and of the exported restore that uses it."""

import asyncio
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from harness import executors
from harness.cluster import CENTRAL, Database
from harness.cluster.backups.scripts import REPLACE_ROWS, as_one_line
from harness.cluster.spec import ClusterSpec
from harness.emulator.clock import LabClock
from harness.emulator.kube.objects import LabObjects
from harness.emulator.nodes.containers import Containers
from harness.emulator.protocols import LabCluster
from harness.errors import BadInput, ExitCode
from harness.shell.interpreter import Streams, read_nothing
from tests.support.backups import create_backup
from tests.support.cli import error_of, ovnswap

pytestmark = pytest.mark.slow

SOCKET = "unix:/var/run/ovn/ovnnb_db.sock"
BACKUP, RESTORE = f"ovsdb-client backup {SOCKET}", f"ovsdb-client restore {SOCKET}"
EXEC = 'kubectl -n kube-system exec -i "$(kubectl -n kube-system get pod -l ovn-nb-leader=true -o name)" --'
SCRIPT = f"sh -c {shlex.quote(as_one_line(REPLACE_ROWS))} sh {SOCKET} OVN_Northbound"


class Member:
    """A shell in the container of the leader of nb."""

    def __init__(self, cluster: LabCluster) -> None:
        self.cluster, self.node = cluster, cluster.view().leader(Database.NB)[0]
        clock = LabClock(cluster)
        clock.sleep = self._sleep
        self.containers = Containers(cluster, clock)
        with cluster.guard():
            pods = LabObjects(cluster, clock).list_objects(cluster.kube.store.resources["Pod"], "kube-system")
        self._pod = next(p for p in pods if p["spec"]["nodeName"] == self.node and CENTRAL in p["metadata"]["name"])

    async def _sleep(self, seconds: float, **_options: object) -> None:
        self.cluster.sleep(seconds)

    def run(self, text: str) -> tuple[int | None, str]:
        output, shell = bytearray(), self.containers.container_shell(self._pod, "")
        streams = Streams(output.extend, output.extend, read_nothing)
        return asyncio.run(self.containers.run(shell, ["sh", "-c", text], streams)), output.decode()

    def set_mark(self, value: str) -> None:
        insertion = f'["external_ids","insert",["map",[["mark","{value}"]]]]'
        mutations = f'[["external_ids","delete",["set",["mark"]]],{insertion}]'
        assert self.transact(f'"op":"mutate","mutations":{mutations}')[0] == 0

    def read_mark(self) -> str:
        return self.transact('"op":"select","columns":["external_ids"]')[1]

    def transact(self, fields: str, table: str = "NB_Global") -> tuple[int | None, str]:
        transaction = f'["OVN_Northbound",{{"table":"{table}","where":[],{fields}}}]'
        return self.run(f"ovsdb-client transact {SOCKET} {shlex.quote(transaction)}")


@pytest.fixture(params=["sim", pytest.param("ovsdb", marks=pytest.mark.slow)])
def member(request: pytest.FixtureRequest) -> Iterator[Member]:
    if request.param == "ovsdb":
        request.getfixturevalue("real_ovsdb")
    with closing(executors.create(request.param, ClusterSpec(members=1, spares=0))) as cluster:
        yield Member(cluster)


def test_restore_replaces_rows_only_from_complete_file(member: Member) -> None:
    """The same commands run on the simulator and on a real server."""
    member.set_mark("earlier")
    files = (
        f"{BACKUP} >/tmp/good && : >/tmp/empty && echo notes >/tmp/text && "
        "head -c $(($(wc -c </tmp/good) - 9)) /tmp/good >/tmp/short && "
        "ovsdb-client backup unix:/var/run/ovn/ovnsb_db.sock >/tmp/south"
    )
    assert member.run(files) == (0, "")
    member.set_mark("later")
    rejected = {
        f"cat /tmp/good | {RESTORE}": "Illegal seek",
        f"{RESTORE} < <(cat /tmp/good)": "Illegal seek",
        f"{RESTORE} </dev/null": "cannot identify file type",
        f"{RESTORE} </tmp/empty": "cannot identify file type",
        f"{RESTORE} </tmp/text": "unexpected file format",
        f"{RESTORE} </etc/ovn/ovnnb_db.db": "clustered database file",
        f"{RESTORE} </tmp/short": "/dev/stdin",
        f"{RESTORE} OVN_Northbound </tmp/south": "backup schema",
        f"cat /tmp/short | {SCRIPT} $(wc -c </tmp/good)": "arrived truncated",
    }
    for command, error in rejected.items():
        code, output = member.run(command)
        assert (code, error in output) == (1, True), f"{command}: {output}"
    assert "later" in member.read_mark()
    for command in (f"{RESTORE} </tmp/good", f"cat /tmp/good | {SCRIPT} $(wc -c </tmp/good)"):
        member.set_mark("later")
        assert member.run(command) == (0, "")
        assert "earlier" in member.read_mark()
    assert not member.containers.unknown


@pytest.mark.parametrize("member", ["sim"], indirect=True)
def test_change_of_data_that_simulator_lacks_is_reported(member: Member) -> None:
    option = '"op":"mutate","mutations":[["options","delete",["set",["mac_prefix"]]]]'
    label = '"op":"mutate","mutations":[["external_ids","delete",["set",["vendor"]]]]'
    assert member.transact(label)[0] == 0
    assert not member.containers.unknown
    member.transact(option)
    member.transact(label, table="Logical_Switch")
    member.run(f"{BACKUP} >/tmp/good; ovsdb-client restore tcp:ovn-nb:6641 </tmp/good")
    assert len(member.containers.unknown) == 3


@pytest.mark.parametrize(
    ("last_line", "code", "message"),
    [
        (f"{EXEC} sh -c '{RESTORE} </tmp/saved'", ExitCode.FAILED, "S17"),
        (f"{EXEC} cat /tmp/saved >local; {EXEC} {RESTORE} <local", ExitCode.FAILED, "Illegal seek"),
        (f"{EXEC} rm /tmp/saved", ExitCode.OK, "done"),
    ],
    ids=["loses-writes", "pipe", "only-backup"],
)
def test_script_fails_if_it_restores_older_backup(tmp_path: Path, last_line: str, code: int, message: str) -> None:
    path = tmp_path / "undo.sh"
    path.write_text(f"set -e\nsleep 5\n{EXEC} sh -c '{BACKUP} >/tmp/saved'\nsleep 12\n{last_line}\n")
    result = ovnswap("rehearse", str(path), "--as-is", "--no-faults")
    assert (result.exit_code, message in result.output) == (code, True), result.output


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("form", ["sh", "md"])
@pytest.mark.parametrize(("database", "program"), [("nb", ""), ("sb", "xz")])
def test_exported_restore_passes_only_if_it_reads_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, form: str, database: str, program: str
) -> None:
    backup, export = create_backup(tmp_path / "saved", database), tmp_path / f"plan.{form}"
    if program:
        subprocess.run([program, backup], check=True)
        backup = backup.with_suffix(".xz")
    from_pipe = 'ovsdb-client restore "$1" "$2"\n'
    for script, code in ((REPLACE_ROWS, ExitCode.OK), (from_pipe, ExitCode.FAILED)):
        monkeypatch.setattr("harness.procedures.steps.restore.REPLACE_ROWS", script)
        export.write_text(ovnswap("plan", "restore", str(backup), "-o", form).stdout)
        result = ovnswap("rehearse", str(export), "--no-faults")
        assert result.exit_code == code, result.output
        assert "is not executed" not in result.output
        assert ("Illegal seek" in result.output) is (script == from_pipe)


@pytest.mark.usefixtures("real_ovsdb")
def test_gate_refers_exported_restore_to_rehearse(tmp_path: Path) -> None:
    export = tmp_path / "plan.sh"
    export.write_text(ovnswap("plan", "restore", str(create_backup(tmp_path / "saved")), "-o", "sh").stdout)
    assert "ovnswap rehearse" in error_of(ovnswap("gate", str(export)), BadInput).todo
