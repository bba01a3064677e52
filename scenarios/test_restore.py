"""Restore a backup into a running cluster of real ovsdb-server processes."""

import pytest

from harness.cluster import Database
from harness.procedures.restore import restore
from harness.runner import run
from scenarios import support


@pytest.mark.ovn(backends=("ovsdb",))
def test_restore_reverts_every_member_to_backup_contents(ovn: support.ClusterFactory) -> None:
    executor = support.cluster(ovn, 3)
    client = executor.client()
    client.start()
    executor.sleep(20)
    client.stop()
    leader = support.leader(executor, Database.NB)
    backup = executor.backup(Database.NB, leader)
    backup_rows = executor.rows(Database.NB, leader)
    client.start()
    executor.sleep(10)
    client.stop()
    assert executor.rows(Database.NB, leader) != backup_rows, "the client should have written rows after the backup"
    run(executor, restore(executor.view(), backup.text))
    executor.wait(
        lambda: backup_rows <= (executor.rows(Database.SB, leader) or set()), support.NORTHD_TIMEOUT, "sb to sync"
    )
    nodes = support.labelled_nodes(executor)
    executor.wait(
        lambda: all(executor.rows(Database.NB, node) == backup_rows for node in nodes), 60, "nb to match the backup"
    )
