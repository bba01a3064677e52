"""Check on real servers that a backup of a large database is complete, and does not block a server.

The servers' own debug logs show whether they were asked for a dump, and the real ovsdb-tool reads the backups.
"""

import json
import tempfile
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from harness.cluster.backups.scripts import MAX_SMALL_FILE_KIB
from harness.cluster.preflight import OK
from harness.executors.kube import ovsdb_commands
from harness.operations.backups.files import verify_backups
from tests.support.kept_rows import routes
from tests.support.kept_rows.servers import DATABASE, create_cluster, run, send, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]
SELECT = {"op": "select", "table": "Address_Set", "where": [], "columns": ["_uuid", "name", "external_ids"]}


@pytest.fixture
def servers():
    """The leader and the two followers of a running cluster."""
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        members = create_cluster(Path(directory))
        for server in members:
            wait_until(stack.enter_context(closing(server)).start().is_connected, "a member")
        members[0].transact({"op": "insert", "table": "NB_Global", "row": {}})
        yield sorted(members, key=lambda server: not server.is_leader())


def insert(servers, name, size=0):
    row = {"name": name, "external_ids": ["map", [["padding", "x" * size]]]}
    servers[0].transact({"op": "insert", "table": "Address_Set", "row": row})
    for server in servers:
        wait_until(lambda server=server: name in served_rows(server), "replication")


def make_large(servers):
    for number in range(4):
        insert(servers, f"large{number}", MAX_SMALL_FILE_KIB * 1024 // 4)


def served_rows(server):
    return {row["name"]: row for row in server.transact(SELECT)[0]["rows"]}


def saved_rows(path):
    (result,) = json.loads(run("ovsdb-tool", "query", path, json.dumps([DATABASE, SELECT])))
    return {row["name"]: row for row in result["rows"]}


def was_dumped(server, back_up):
    """Call ``back_up``, and return whether ``server`` sent the inserted rows to a client in the meantime."""
    server.log.write_text("")
    server.control("vlog/set", "jsonrpc:file:dbg")
    back_up()
    server.control("vlog/set", "file:off")
    replies = [line for line in server.log.read_text().splitlines() if "send reply" in line]
    assert replies
    return any('"padding"' in reply for reply in replies)


def back_up_as_apply(server, path, *, can_block=False, **limits):
    with routes.redirect_exec(server, **limits):
        return ovsdb_commands.backup(None, routes.POD, routes.NB, path, can_block_server=lambda: can_block)


def list_routes(server, path):
    return [
        lambda: back_up_as_apply(server, path, can_block=True),
        lambda: back_up_as_apply(server, path, can_block=True, has_memory=False),
        lambda: routes.back_up_with_command(server, path, routes.printed_backup_command()),
        lambda: routes.back_up_with_command(server, path, routes.plan_script_backup_command()),
    ]


def test_backup_of_large_database_blocks_no_server_while_member_is_down(servers, tmp_path):
    path = tmp_path / "backup"
    insert(servers, "small")
    assert was_dumped(servers[1], lambda: back_up_as_apply(servers[1], path))
    make_large(servers)
    servers.pop().close()
    for server in servers:
        for back_up in list_routes(server, path):
            path.unlink()
            assert not was_dumped(server, back_up)
            assert saved_rows(path) == served_rows(server)
            assert [check.verdict for check in verify_backups(path)] == [OK]


@pytest.mark.parametrize("has_later_entry", [False, True], ids=["log ends early", "gap in log"])
def test_backup_of_incomplete_file_asks_server_only_if_allowed(servers, tmp_path, has_later_entry):
    path, follower = tmp_path / "backup", servers[1]
    make_large(servers)
    follower.set_disk_full(is_full=True)
    insert(servers, "only in memory")
    follower.set_disk_full(is_full=False)
    if has_later_entry:
        insert(servers, "later")

    for has_memory in (True, False):
        reply = back_up_as_apply(follower, path, has_memory=has_memory)
        assert not reply.ok
        assert "gap in the Raft log" in reply.text
    command = routes.printed_backup_command()
    assert not was_dumped(follower, lambda: routes.back_up_with_command(follower, path, command))
    assert path.read_bytes().startswith(b"OVSDB CLUSTER")

    assert was_dumped(follower, lambda: back_up_as_apply(follower, path, can_block=True))
    assert saved_rows(path) == served_rows(follower)


@pytest.mark.parametrize("is_large", [False, True], ids=["small", "large"])
def test_backup_copies_file_if_uncommitted_entry_blocks_reads(is_large, servers, tmp_path):
    """A leader that loses its followers during a write never responds to another transaction."""
    leader, *followers = servers
    insert(servers, "committed")
    if is_large:
        make_large(servers)
    committed = set(served_rows(leader))
    for timer in (1000, 2000, 4000, 8000):  # The leader must still accept a write after its followers have stopped.
        leader.control("cluster/change-election-timer", DATABASE, str(timer))
        line = f"Election timer: {timer}\n"
        wait_until(lambda line=line: line in leader.control("cluster/status", DATABASE), "the new election timer")
    for server in followers:
        server.close()
    write = {"op": "insert", "table": "Address_Set", "row": {"name": "uncommitted"}}
    with closing(send(leader.socket, "transact", DATABASE, write)):
        wait_until(lambda: b"uncommitted" in leader.file.read_bytes(), "the log entry")
    path = tmp_path / "backup"
    for back_up in list_routes(leader, path):
        path.unlink(missing_ok=True)
        back_up()
        assert set(saved_rows(path)) == {*committed, "uncommitted"}


def test_exported_backup_asks_server_without_quorum_if_its_file_is_damaged(servers, tmp_path):
    make_large(servers)
    survivor = servers.pop()
    for server in servers:
        server.close()
    wait_until(lambda: not survivor.is_connected(), "the loss of quorum")
    damaged = survivor.file.read_bytes().replace(b"large2", b"broken")
    survivor.file.unlink()
    survivor.file.write_bytes(damaged)
    backup = routes.back_up_with_command(survivor, tmp_path / "backup", routes.plan_script_backup_command())
    assert saved_rows(backup) == served_rows(survivor)
