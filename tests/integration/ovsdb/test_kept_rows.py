"""Back up and recover each member of a real cluster after a random history, and compare every table and column.

The expected rows are those that the member itself serves. The actual rows come from another real server.
"""

from __future__ import annotations

import os
import tempfile
from pathlib import Path

import pytest

from tests.support.conformance import ovs_installations
from tests.support.kept_rows import routes
from tests.support.kept_rows.histories import find_gap, start_history
from tests.support.kept_rows.servers import without_uuids

pytestmark = pytest.mark.usefixtures("real_ovsdb")
HISTORIES = 48


@pytest.fixture
def directory():
    """A directory whose path is short enough for Unix sockets."""
    with tempfile.TemporaryDirectory() as name:
        yield Path(name)


def check_member(member, directory):
    committed, schema = member.rows(), member.schema()
    expected, backup = without_uuids(committed), directory / "backup"
    assert len(expected) >= 5
    assert routes.restore(routes.back_up(member, backup), schema) == expected
    assert (
        routes.restore(routes.back_up_with_command(member, backup, routes.printed_backup_command()), schema) == expected
    )
    if find_gap(member.file):
        with pytest.raises(routes.RouteFailed, match="gap in the Raft log"):
            routes.back_up(member, backup, has_server=False)
        with pytest.raises(routes.RouteFailed, match="gap in the Raft log"):
            routes.recover(member.file)
    else:
        assert routes.restore(routes.back_up(member, backup, has_server=False), schema) == expected
        assert routes.recover(member.file) == committed


def check_history(directory, seed):
    with start_history(directory, seed) as history:
        history.run_random_events()
        print(f"seed {seed}: {', '.join(history.events)}")
        for member in history.servers:
            check_member(member, directory)


@pytest.fixture
def seed(request, number):
    """The seed of the history. ``--ovn-seed`` selects other histories."""
    return (request.config.getoption("ovn_seed") or 0) * HISTORIES + number


@pytest.mark.parametrize("number", range(HISTORIES))
def test_backups_and_recoveries_keep_every_row_after_random_history(directory, seed):
    check_history(directory, seed)


@pytest.mark.needs_other_ovs
@pytest.mark.parametrize("suite", ovs_installations.SUITES)
@pytest.mark.parametrize("number", range(HISTORIES))
def test_backups_and_recoveries_keep_every_row_on_other_ovs_releases(directory, seed, suite, monkeypatch):
    ovs_installations.require_installation(suite)
    monkeypatch.setenv("PATH", f"{ovs_installations.directory(suite) / 'bin'}:{os.environ['PATH']}")
    check_history(directory, seed)
