"""Tests that the simulator, ovsdb-tool and ovsdb-server can read each other's database files."""

import json
import random
import subprocess
import uuid
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from fake_raft import Disk, Network, Process, StartRefused, VirtualClock, by_version
from fake_raft.file import FileError, Json, Schema, read, write
from fake_raft.file_contents import DatabaseContents, replay
from harness.executors.ovsdb import jsonrpc
from tests.support.conformance.backends import files
from tests.support.conformance.backends.real import SCHEMA as SCHEMA_TEXT
from tests.support.conformance.catalogue import CASES, Case
from tests.support.conformance.catalogue.workspace import temporary_backend
from tests.support.conformance.interpreter import run_script
from tests.support.conformance.ovs_installations import HOST, Installation, require_installation
from tests.support.conformance.raft_backends import FakeRaftBackend, RealRaftBackend, SeededChoices, SyntheticNames

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]
SCHEMA = Schema(SCHEMA_TEXT, "T")
SECOND = 1_000_000
NORTHBOUND = Path("/usr/share/ovn/ovn-nb.ovsschema")


class RealAddresses:
    """Synthetic server IDs combined with the addresses of a real backend."""

    def __init__(self, real: RealRaftBackend) -> None:
        self.address = real.address
        self.sid = SyntheticNames().sid


class SimulatedServers:
    """Simulated servers that run on the given disks, at the addresses in the file headers."""

    def __init__(self, version: str, disks: dict[int, Disk], seed: int = 0) -> None:
        self.disks = disks
        self.clock = VirtualClock()
        choices = SeededChoices(seed)
        network = Network(self.clock, choices)
        self.at = {
            n: Process(self.clock, network, choices, by_version(version), disk, disk.header.address, name=f"s{n}")
            for n, disk in disks.items()
        }

    def start(self, *numbers: int) -> None:
        for number in numbers or self.at:
            self.at[number].start()

    def settle(self) -> bool:
        """Wait until all servers are members that follow one leader and have applied their log."""
        running = [process for process in self.at.values() if process.alive]

        def is_settled() -> bool:
            statuses = [process.status() for process in running]
            return (
                all(s is not None and s.status == "cluster member" and s.leader != "unknown" for s in statuses)
                and len({s.log_end for s in statuses if s is not None}) == 1
                and all(s is not None and s.uncommitted == s.unapplied == 0 for s in statuses)
            )

        return self.clock.run_while(lambda: not is_settled(), 40 * SECOND)

    def contents(self, number: int, schema: Schema | None = None) -> DatabaseContents:
        rows = self.at[number].rows()
        assert rows is not None
        return replay(rows, schema)

    def write_and_wait(self, number: int, row: str) -> bool:
        results: list[bool | None] = []
        self.at[number].execute(row, results.append)
        self.clock.run_while(lambda: not results, 10 * SECOND)
        return results == [True]


def row_names(contents: DatabaseContents) -> list[str]:
    return sorted(row.get("name", "") for row in contents.tables.get("T", {}).values())


def wait_until_formed(real: RealRaftBackend, *numbers: int) -> bool:
    """Wait until all these servers are connected members and one is the leader. Return False on timeout."""

    def is_formed() -> bool:
        statuses = [status for status in map(real.status, numbers) if status is not None]
        if len(statuses) < len(numbers) or not any(status.is_leader for status in statuses):
            return False
        members = all(status.status == "cluster member" and status.has_leader for status in statuses)
        return members and all(real.connected(number) for number in numbers)

    return real.until(is_formed, 30)


def wait_for_rows(real: RealRaftBackend, number: int, rows: list[str]) -> bool:
    return real.until(lambda: real.rows(number) == rows, 15) or real.rows(number) == rows


def ovsdb_tool(real: RealRaftBackend, *args: str) -> tuple[int, str]:
    result = subprocess.run(
        [*real.prefix, "ovsdb-tool", *args],
        cwd=real.directory,
        capture_output=True,
        text=True,
        check=False,
        timeout=20,
    )
    return result.returncode, result.stdout + result.stderr


# -- from real servers -----------------------------------------------------------------------------------------------


def create_real_files(real: RealRaftBackend) -> None:
    """Create real files for three members, with an election timer change and a snapshot on s2.

    s4 has been kicked, and s5 has an unused join file.
    """
    real.create(1)
    assert wait_until_formed(real, 1)
    for number in (2, 3, 4):
        real.join(number, 1)
        assert wait_until_formed(real, 1, number)
    for row in ("a", 'b"\n\u00e9', "c"):
        assert real.write(1, row, 10)
    assert real.appctl(1, "cluster/change-election-timer", "1500")[0] == 0
    assert real.write(3, "d", 10)
    assert real.appctl(2, "ovsdb-server/compact")[0] == 0
    assert real.appctl(1, "cluster/kick", real.address(4))[0] == 0
    assert real.until(lambda: real.status(4) is None, 10)
    assert real.write(2, "e", 10)
    real.appctl(1, "cluster/failure-test", "transfer-leadership")
    assert real.until(lambda: wait_until_formed(real, 1, 2, 3), 20)
    assert real.write(2, "f", 10)
    for number in (1, 2, 3, 4):
        real.kill(number)
    real.tool("join-cluster", "s5.db", "OVN_Northbound", real.address(5), real.address(2))


ROWS = ["a", 'b"\n\u00e9', "c", "d", "e", "f"]


def test_real_files_round_trip_through_simulator(real: RealRaftBackend, installation: Installation) -> None:
    create_real_files(real)
    fakes = SimulatedServers(installation.version, {n: read(real.file(n).read_bytes()) for n in (1, 2, 3, 4, 5)})
    with pytest.raises(StartRefused) as refused:
        fakes.at[4].start()
    assert str(refused.value) in real.start(4) + real.log(4).read_text(encoding="utf-8")
    fakes.start(1, 2, 3)
    assert fakes.settle()
    assert [row_names(fakes.contents(number)) for number in (1, 2, 3)] == [ROWS] * 3
    status = fakes.at[3].status()
    assert status is not None
    assert status.election_timer == 1500
    fakes.start(5)
    assert fakes.settle()
    assert fakes.write_and_wait(5, "of the model")
    assert fakes.settle()
    assert fakes.at[3].compact().ok
    for number in (1, 2, 3, 5):
        real.file(number).write_bytes(write(fakes.disks[number], SCHEMA))
    assert real.check_cluster(1, 2, 3, 4, 5) == ""
    assert [real.start(number) for number in (1, 2, 3, 5)] == [""] * 4
    assert wait_until_formed(real, 1, 2, 3, 5)
    assert real.write(5, "real again", 10)
    for number in (1, 2, 3, 5):
        assert wait_for_rows(real, number, sorted([*ROWS, "of the model", "real again"]))


def test_ovsdb_tool_output_is_unchanged_after_rewriting_file(real: RealRaftBackend) -> None:
    create_real_files(real)
    for number in (1, 2, 3, 4, 5):
        content = real.file(number).read_bytes()
        (real.directory / "copy.db").write_bytes(write(read(content)))
        assert parse_objects(write(read(content))) == parse_objects(content)
        for args in (["-mmm", "show-log"], ["db-cid"], ["db-sid"], ["db-name"], ["db-local-address"]):
            code, printed = ovsdb_tool(real, *args, f"s{number}.db")
            assert ovsdb_tool(real, *args, "copy.db") == (code, printed.replace(f"s{number}.db", "copy.db"))


def parse_objects(content: bytes) -> list[Any]:
    return [json.loads(line) for line in content.split(b"\n") if line and not line.startswith(b"OVSDB ")]


# -- to real servers -------------------------------------------------------------------------------------------------


def simulate_cluster(real: RealRaftBackend, installation: Installation, seed: int) -> FakeRaftBackend:
    """Simulate three members with an election timer change, a snapshot on s2 and a kicked s4, then stop them."""
    fake = FakeRaftBackend(RealAddresses(real), installation.version, SeededChoices(seed))
    fake.create(1, timer=1200)
    for number in (2, 3, 4):
        fake.join(number, 1)
        assert fake.until(partial(is_member, fake, number), 20)
    for row in ("a", "b", "a", "\u00fc\n\"'"):
        assert fake.write(1, row, 20)
    leader = next(n for n in (1, 2, 3, 4) if is_leader(fake, n))
    assert fake.appctl(leader, "cluster/change-election-timer", "1800")[0] == 0
    assert fake.write(2, "c", 20)
    assert fake.appctl(2, "ovsdb-server/compact")[0] == 0
    assert fake.appctl(3 if leader == 4 else leader, "cluster/kick", fake.address(4))[0] == 0
    assert fake.until(lambda: fake.status(4) is None, 20)
    assert fake.write(3, "d", 20)
    for number in (1, 2, 3):
        fake.kill(number)
    return fake


def is_member(fake: FakeRaftBackend, number: int) -> bool:
    status = fake.status(number)
    return status is not None and status.status == "cluster member"


def is_leader(fake: FakeRaftBackend, number: int) -> bool:
    status = fake.status(number)
    return status is not None and status.role == "leader"


def export_files(real: RealRaftBackend, fake: FakeRaftBackend, *numbers: int) -> None:
    for number in numbers:
        disk = fake.disk(number)
        assert disk is not None
        real.file(number).write_bytes(write(disk, SCHEMA))


def test_real_servers_start_from_simulator_files(real: RealRaftBackend, installation: Installation) -> None:
    fake = simulate_cluster(real, installation, seed=1)
    export_files(real, fake, 1, 2, 3, 4)
    join = Disk.join_cluster("OVN_Northbound", real.address(5), (real.address(3),), SyntheticNames().sid(5, 1))
    real.file(5).write_bytes(write(join))
    assert real.check_cluster(1, 2, 3, 4, 5) == ""
    disk = fake.disk(4)
    assert disk is not None
    with pytest.raises(StartRefused) as refused:
        SimulatedServers(installation.version, {4: read(real.file(4).read_bytes())}).start(4)
    assert str(refused.value) in real.start(4) + real.log(4).read_text(encoding="utf-8")
    assert [real.start(number) for number in (1, 2, 3)] == [""] * 3
    assert wait_until_formed(real, 1, 2, 3)
    status = real.status(1)
    assert status is not None
    assert status.election_timer == 1800
    assert real.start(5) == ""
    assert wait_until_formed(real, 1, 2, 3, 5)
    assert real.write(5, "real", 10)
    for number in (1, 2, 3, 5):
        assert wait_for_rows(real, number, sorted(["a", "b", "\u00fc\n\"'", "c", "d", "real"]))


def test_ovsdb_tool_reads_ids_and_log_from_simulator_files(real: RealRaftBackend, installation: Installation) -> None:
    fake = simulate_cluster(real, installation, seed=2)
    export_files(real, fake, 1, 2, 3, 4)
    for number in (1, 2, 3, 4):
        disk = fake.disk(number)
        assert disk is not None
        file = f"s{number}.db"
        assert ovsdb_tool(real, "db-cid", file) == (0, f"{disk.cid}\n")
        assert ovsdb_tool(real, "db-sid", file) == (0, f"{disk.sid}\n")
        assert ovsdb_tool(real, "db-name", file) == (0, "OVN_Northbound\n")
        assert ovsdb_tool(real, "db-local-address", file) == (0, f"{disk.header.address}\n")
        assert ovsdb_tool(real, "db-is-clustered", file)[0] == 0
        code, printed = ovsdb_tool(real, "-m", "show-log", file)
        assert code == 0
        assert printed.count("record ") == len(disk.records) + 1
        for index, entry in disk.log().items():
            assert f" index: {index}\n" in printed
            assert entry.data is None or f"insert row {json.dumps(entry.data, ensure_ascii=False)}" in printed
        assert (' note: "left"\n' in printed) == disk.left


# -- checking simulated runs with ovsdb-tool --------------------------------------------------------------------------

RUNS_PER_CASE = 3
"""The number of simulated runs per catalogue case."""


@pytest.mark.parametrize("release", ["3.1", "3.5", "newest"])
def test_simulated_check_cluster_agrees_with_ovsdb_tool(tmp_path: Path, release: str) -> None:
    checked, inconsistent = 0, 0
    for case in CASES:
        for backend in run_case(case, release):
            disks = [disk for disk in map(backend.disk, range(1, 10)) if disk is not None and not disk.joining]
            if not disks or len({(disk.cid, disk.header.name) for disk in disks}) > 1:
                continue
            paths = []
            for number, disk in enumerate(disks):
                paths.append(str(tmp_path / f"{number}.db"))
                Path(paths[-1]).write_bytes(write(disk, SCHEMA))
            result = subprocess.run(
                ["ovsdb-tool", "check-cluster", *paths], capture_output=True, text=True, check=False
            )
            simulated_error = files.check(disks)
            assert (result.returncode == 0) == (not simulated_error), (case.name, simulated_error, result.stderr)
            checked += 1
            inconsistent += bool(simulated_error)
    assert checked > len(CASES)
    assert inconsistent, "expected some catalogue cases to produce inconsistent files"


def test_real_server_and_simulator_accept_same_database_files_from_conformance_cases(
    host_backend: RealRaftBackend,
) -> None:
    real, release = host_backend, require_installation(HOST).version
    refusals: list[str] = []
    opened = compared = 0
    for case in CASES:
        fake = FakeRaftBackend(RealAddresses(real), release, SeededChoices(1, fixed_latency=True))
        run_script(fake, case.script)
        for number, disk in [(n, fake.disk(n)) for n in range(1, 10)]:
            if disk is None:
                continue
            real.remove_file(number)
            real.file(number).write_bytes(write(disk, SCHEMA))
            simulated = SimulatedServers(release, {number: read(real.file(number).read_bytes())})
            refusal, printed = start_error(simulated.at[number]), real.start(number)
            assert bool(refusal) == bool(printed), (case.name, number, refusal, printed)
            assert refusal in printed, (case.name, number)
            if refusal:
                refusals.append(refusal)
                continue
            opened += 1
            if simulated.at[number].can_serve_reads:
                rows = sorted({*(simulated.at[number].rows() or ())})
                assert wait_for_rows(real, number, rows), (case.name, number, rows, real.rows(number))
                compared += 1
            real.kill(number)
    assert opened > 100
    assert compared > 50
    assert any("indicates server has left" in text for text in refusals)
    assert "server does not belong to cluster" in refusals


def start_error(process: Process) -> str:
    try:
        process.start()
    except StartRefused as refused:
        return str(refused)
    return ""


@pytest.fixture
def host_backend() -> Iterator[RealRaftBackend]:
    with temporary_backend(require_installation(HOST).prefix, filters=False) as backend:
        yield backend


def run_case(case: Case, release: str) -> Iterator[FakeRaftBackend]:
    for seed in range(RUNS_PER_CASE):
        backend = FakeRaftBackend(SyntheticNames(), release, SeededChoices(seed, fixed_latency=True))
        run_script(backend, case.script)
        yield backend


# -- the real OVN_Northbound schema -----------------------------------------------------------------------------------


def transact(real: RealRaftBackend, number: int, *operations: dict[str, Any]) -> list[Any]:
    connection = jsonrpc.connect_unix(real.directory / f"s{number}.sock", 10)
    try:
        results: list[Any] = connection.request("transact", ["OVN_Northbound", *operations], 10)
    finally:
        connection.close()
    assert not [result for result in results if result and "error" in result], results
    return results


def make_random_changes(real: RealRaftBackend, rng: random.Random, count: int) -> None:
    """Insert, update and delete random rows with several column types."""
    for n in range(count):
        table = rng.choice(["Address_Set", "Logical_Switch", "Logical_Switch_Port"])
        letters = [rng.choice("abcdefg") for _ in range(rng.randrange(4))]
        values = {letter: rng.choice("xy") for letter in letters if letter > "b"}
        ids = ["map", [list(pair) for pair in sorted(values.items())]]
        where = [["name", "==", f"n{rng.randrange(6)}"]] if rng.random() < 0.7 else []
        row: dict[str, Any] = {"external_ids": ids}
        if table == "Address_Set":
            row["addresses"] = ["set", sorted(set(letters))]
        if table == "Logical_Switch_Port":
            row |= {"addresses": ["set", sorted(set(letters))], "up": rng.choice([["set", []], True, False])}
            row |= {"tag": rng.choice([["set", []], 7, 8]), "options": ids}
        action = rng.randrange(6)
        name = f"{table}.{n}" if rng.random() < 0.5 else f"n{n}"
        if action < 3 and table == "Logical_Switch_Port":
            port = {"op": "insert", "table": table, "row": {"name": name, **row}, "uuid-name": "p"}
            switch = {"name": f"w{n}", "ports": ["set", [["named-uuid", "p"]]]}
            transact(real, 1, port, {"op": "insert", "table": "Logical_Switch", "row": switch})
        elif action < 3:
            transact(real, 1, {"op": "insert", "table": table, "row": {"name": name, **row}})
        elif action < 5:
            transact(real, 1, {"op": "update", "table": table, "where": where, "row": row})
        elif table != "Logical_Switch_Port":
            transact(real, 1, {"op": "delete", "table": table, "where": where or [["name", "==", name]]})
    transact(real, 1, {"op": "insert", "table": "NB_Global", "row": {"nb_cfg": 5, "options": ["map", [["k", "v"]]]}})
    transact(real, 1, {"op": "update", "table": "NB_Global", "where": [], "row": {"nb_cfg": 0}})


def normalize(contents: DatabaseContents) -> Any:
    """Return the non-empty tables, with sets and maps sorted."""

    def value(cell: Any) -> Any:
        ordered = isinstance(cell, list) and cell[0] in ("set", "map")
        return [cell[0], sorted(cell[1], key=json.dumps)] if ordered else cell

    return {
        table: {key: {column: value(cell) for column, cell in row.items()} for key, row in rows.items()}
        for table, rows in contents.tables.items()
        if rows
    }


@pytest.mark.skipif(not NORTHBOUND.exists(), reason="no schema of OVN_Northbound: apt-get install ovn-central")
@pytest.mark.search("snapshots", sample=1, new=1, at_least={"many_rows": 1.0})
def test_simulator_snapshot_matches_real_snapshot(real: RealRaftBackend, installation: Installation, search) -> None:
    (real.directory / "schema").write_text(NORTHBOUND.read_text(encoding="utf-8"), encoding="utf-8")
    real.create(1)
    assert wait_until_formed(real, 1)
    make_random_changes(real, search.rng, count=150)
    real.kill(1)
    before = real.file(1).read_bytes()
    fakes = SimulatedServers(installation.version, {1: read(before)})
    fakes.start()
    assert fakes.settle()
    assert fakes.at[1].compact().ok
    (simulated_snapshot,) = read(write(fakes.disks[1])).header.data
    assert real.start(1) == ""
    assert wait_until_formed(real, 1)
    assert real.appctl(1, "ovsdb-server/compact")[0] == 0
    snapshot = read(before).header.data
    # The server replies before it replaces the file.
    assert real.until(lambda: read(real.file(1).read_bytes()).header.data != snapshot, 10)
    real.kill(1)
    (real_snapshot,) = read(real.file(1).read_bytes()).header.data
    assert isinstance(simulated_snapshot, Json)
    assert isinstance(real_snapshot, Json)
    tables = normalize(replay([real_snapshot]))
    search.count(many_rows=sum(len(rows) for rows in tables.values()) > 30)
    assert normalize(replay([simulated_snapshot])) == tables
    assert json.loads(simulated_snapshot)[0] == json.loads(real_snapshot)[0]


@pytest.mark.skipif(not NORTHBOUND.exists(), reason="no schema of OVN_Northbound: apt-get install ovn-central")
def test_test_rows_are_stored_as_northbound_address_sets(real: RealRaftBackend) -> None:
    sid, cid = str(uuid.UUID(int=7)), str(uuid.UUID(int=8))
    disk = Disk.create_cluster("OVN_Northbound", real.address(1), sid, cid, data=("base",))
    fakes = SimulatedServers("3.1", {1: disk})
    fakes.start()
    assert fakes.settle()
    assert all(fakes.write_and_wait(1, row) for row in ("x", "y", "x"))
    real.file(1).write_bytes(write(disk, Schema(NORTHBOUND.read_text(encoding="utf-8"))))
    assert real.start(1) == ""
    assert wait_until_formed(real, 1)
    (result,) = transact(real, 1, {"op": "select", "table": "Address_Set", "where": [], "columns": ["name"]})
    assert sorted(row["name"] for row in result["rows"]) == ["base", "x", "y"]


# -- damage ----------------------------------------------------------------------------------------------------------


def corrupt(content: bytes, seed: int) -> bytes:
    rng = random.Random(seed)
    offset = rng.randrange(1, len(content))
    kind = seed % 3
    if kind == 0:
        return content[:offset]
    if kind == 1:
        return content[:offset] + bytes([content[offset] ^ rng.randrange(1, 256)]) + content[offset + 1 :]
    return content[: max(offset, 600)] + b"\0" * rng.randrange(1, 600)


def test_simulator_keeps_same_rows_of_damaged_file_as_real_server(
    real: RealRaftBackend, installation: Installation
) -> None:
    real.create(1)
    assert wait_until_formed(real, 1)
    rows = [f"row {n}" for n in range(12)]
    assert all(real.write(1, row, 10) for row in rows)
    real.kill(1)
    content = real.file(1).read_bytes()
    kept: list[int] = []
    for seed in range(18):
        corrupted = corrupt(content, seed)
        real.file(1).write_bytes(corrupted)
        refused = real.start(1)
        if refused:
            with pytest.raises(FileError):
                read(corrupted, drop_damaged=True)
            continue
        disk = read(corrupted, drop_damaged=True)
        fakes = SimulatedServers(installation.version, {1: disk})
        fakes.start()
        assert fakes.settle()
        assert wait_until_formed(real, 1)
        expected = row_names(fakes.contents(1))
        assert wait_for_rows(real, 1, expected), (seed, expected, real.rows(1))
        kept.append(len(expected))
        real.kill(1)
    assert 0 in kept or min(kept) < 6
    assert max(kept) > 6
