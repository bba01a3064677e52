"""Compare the model of ``cluster-to-standalone``, and of loading its result, with ovsdb-server and ovsdb-tool."""

import json
import resource
from collections.abc import Callable
from functools import partial

import pytest

from fake_raft import Disk
from fake_raft.file import Schema, read
from fake_raft.file_contents import replay
from fake_raft.file_loading import load
from fake_raft.file_standalone import copy_entries, find_gap
from harness.executors.sim import database_files
from harness.shell.filesystem import is_loaded_completely, parse_standalone, to_standalone
from tests.support.conformance.ovs_installations import Installation
from tests.support.conformance.raft_backends import NAME, FakeRaftBackend, RealRaftBackend, SyntheticNames

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]
Backend = RealRaftBackend | FakeRaftBackend
TABLE = {"columns": {"name": {"type": "string"}}, "indexes": [["name"]]}
SCHEMA = Schema(json.dumps({"name": NAME, "version": "1.0.0", "tables": {"T": TABLE}}), "T")
TIMEOUT = 30.0
ELECTION_TIMER_MS = 2000
"""Long enough that an isolated leader still accepts one write on a busy machine."""


def form_cluster(backend: Backend) -> None:
    backend.create(1, ELECTION_TIMER_MS)
    assert backend.until(partial(backend.connected, 1), TIMEOUT)
    for number in (2, 3):
        backend.join(number, 1)
        assert backend.until(partial(backend.connected, number), TIMEOUT)
    assert backend.write(1, "before", TIMEOUT)


def overwrite_insert(backend: Backend, *, retries: bool) -> int:
    """Isolate the leader during an insert, and let it catch up with its successor. Return its number."""

    def find_successors() -> list[int]:
        return [number for number in (2, 3) if (status := backend.status(number)) and status.is_leader]

    backend.isolate(1)
    assert not backend.write(1, "insert", 0.5)
    assert backend.until(find_successors, TIMEOUT)
    (successor,) = find_successors()
    for row in ("insert", "later") if retries else ("later",):
        assert backend.write(successor, row, TIMEOUT)
    backend.rejoin(1)
    assert backend.until(lambda: "later" in (backend.rows(1) or ()), TIMEOUT)
    return 1


def leave_gap(backend: Backend) -> int:
    """Fill a follower's disk during one write. Return the follower's number."""
    assert backend.until(lambda: backend.rows(3) == ["before"], TIMEOUT)
    for row, is_full in (("unwritten", True), ("later", False)):
        set_disk_full(backend, 3, is_full=is_full)
        assert backend.write(1, row, TIMEOUT)
        assert backend.until(lambda row=row: row in (backend.rows(3) or ()), TIMEOUT)
    return 3


def set_disk_full(backend: Backend, number: int, *, is_full: bool) -> None:
    if isinstance(backend, FakeRaftBackend):
        backend.disk(number).full = is_full
    else:
        limit = backend.file(number).stat().st_size if is_full else resource.RLIM_INFINITY
        resource.prlimit(backend.running[number].pid, resource.RLIMIT_FSIZE, (limit, resource.RLIM_INFINITY))


def row_names(commands: tuple[str, ...]) -> list[str]:
    return sorted(row["name"] for row in replay(commands, SCHEMA).tables["T"].values())


def query(real: RealRaftBackend, file: str, table: str) -> list[str]:
    select = {"op": "select", "table": table, "where": [], "columns": ["name"]}
    return sorted(row["name"] for row in json.loads(real.tool("query", file, json.dumps([NAME, select])))[0]["rows"])


def predict(disk: Disk) -> tuple[list[str], bool, list[str], bool]:
    """Return the loaded rows, whether the load is complete, the rows by Raft's rule, and whether there is a gap."""
    result = load((*disk.header.data, *copy_entries(disk)))
    return row_names(result.commands), result.is_complete, row_names(database_files.rows([disk])), bool(find_gap(disk))


def check_history(
    real: RealRaftBackend,
    installation: Installation,
    history: Callable[[Backend], int],
    *,
    loaded: list[str],
    is_complete: bool,
    in_log: list[str],
) -> None:
    """Run ``history`` on both backends, and check the conversion of the affected member's file."""
    (real.directory / "schema").write_text(SCHEMA.text, encoding="utf-8")
    fake = FakeRaftBackend(SyntheticNames(), installation.version)
    has_gap = history is leave_gap
    for backend in (real, fake):
        form_cluster(backend)
        number = history(backend)
        assert backend.rows(number) == sorted([*in_log, *["unwritten"] * has_gap])
        backend.kill(number)

    real.tool("cluster-to-standalone", "real.standalone", real.file(number).name)
    assert query(real, "real.standalone", "T") == loaded
    for disk in (read(real.file(number).read_bytes()), fake.disk(number)):
        assert predict(disk) == (loaded, is_complete, in_log, has_gap)

    # The lab and the real tool must also agree on each other's standalone files.
    content = (real.directory / "real.standalone").read_bytes()
    assert (row_names(parse_standalone(content).header.data), is_loaded_completely(content)) == (loaded, is_complete)
    (real.directory / "lab.standalone").write_bytes(to_standalone(fake.disk(number)))
    assert query(real, "lab.standalone", "Address_Set") == loaded
    assert bool(real.start(number)) is has_gap


def test_load_stops_at_retry_of_overwritten_insert(real: RealRaftBackend, installation: Installation) -> None:
    history, in_log = partial(overwrite_insert, retries=True), ["before", "insert", "later"]
    check_history(real, installation, history, loaded=["before", "insert"], is_complete=False, in_log=in_log)


def test_conversion_restores_overwritten_insert(real: RealRaftBackend, installation: Installation) -> None:
    history, loaded = partial(overwrite_insert, retries=False), ["before", "insert", "later"]
    check_history(real, installation, history, loaded=loaded, is_complete=True, in_log=["before", "later"])


def test_conversion_ignores_gap(real: RealRaftBackend, installation: Installation) -> None:
    rows = ["before", "later"]
    check_history(real, installation, leave_gap, loaded=rows, is_complete=True, in_log=rows)
