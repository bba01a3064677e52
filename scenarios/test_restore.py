"""Restore a backup into a running cluster of real ovsdb-server processes."""

from __future__ import annotations

import pytest

from harness.cluster import Database
from harness.procedures.restore import restore
from harness.runner import run
from scenarios import support


@pytest.mark.ovn(backends=("ovsdb",))
def test_rows_are_again_those_of_the_backup(ovn: support.Maker) -> None:
    executor = support.cluster(ovn, 3)
    client = executor.client()
    client.start()
    executor.sleep(20)
    client.stop()
    leader = support.leader(executor, Database.NB)
    backup = executor.backup(Database.NB, leader)
    then = executor.rows(Database.NB, leader)
    client.start()
    executor.sleep(10)
    client.stop()
    assert executor.rows(Database.NB, leader) != then, "something was written since"
    run(executor, restore(executor.view(), backup.text))
    executor.wait(lambda: then <= (executor.rows(Database.SB, leader) or set()), support.NORTHD_WITHIN, "northd")
    nodes = support.labelled(executor)
    executor.wait(lambda: all(executor.rows(Database.NB, node) == then for node in nodes), 60, "the backup's rows")
