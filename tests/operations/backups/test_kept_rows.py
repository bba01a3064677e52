"""Back up and recover each member of a real cluster after a random history, and compare every table and column.

The expected rows are those that the member itself serves. The actual rows come from another real server.
"""

import os
import tempfile
from pathlib import Path

import pytest

from tests.support.conformance import ovs_installations
from tests.support.kept_rows import routes
from tests.support.kept_rows.histories import find_gap, generate_events, generate_picks, start_history
from tests.support.kept_rows.servers import without_uuids

pytestmark = [pytest.mark.slow, pytest.mark.essential, pytest.mark.usefixtures("real_ovsdb")]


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


def check_history(directory, search):
    events = search.keep("events", lambda: generate_events(search.seed))
    print(events)
    with start_history(directory, search.keep("picks", lambda: generate_picks(search.seed))) as history:
        history.run_events(events)
        for member in history.servers:
            check_member(member, directory)


@pytest.mark.unsampled  # Otherwise the sample of the real-server tests would leave only one of these states.
@pytest.mark.search("kept-rows", sample=6, new=48)
def test_backups_and_recoveries_keep_every_row_after_random_history(directory, search):
    check_history(directory, search)


@pytest.mark.needs_other_ovs
@pytest.mark.parametrize("suite", ovs_installations.SUITES)
@pytest.mark.search("kept-rows", sample=6, new=48)
def test_backups_and_recoveries_keep_every_row_on_other_ovs_releases(directory, search, suite, monkeypatch):
    ovs_installations.require_installation(suite)
    monkeypatch.setenv("PATH", f"{ovs_installations.directory(suite) / 'bin'}:{os.environ['PATH']}")
    check_history(directory, search)
