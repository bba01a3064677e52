"""Kick a server without any safety check, for :func:`harness.scenario.kick`."""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from harness.cluster import Database, health
from harness.cluster.addresses import raft_address
from harness.errors import WaitTimeout
from harness.executor import LabExecutor


def kick_server(executor: LabExecutor, database: Database, address: str) -> bool:
    """Return whether the removal was committed within one election."""
    with suppress(WaitTimeout):
        executor.wait(lambda: executor.view().leader(database), executor.timing.election, f"a {database} leader")
    view = executor.view()
    server = view.leader(database) or next(iter(view.statuses(database)), None)
    if server is None or not executor.kick(database, server[0], raft_address(address, database.raft_port)).ok:
        return False
    try:
        is_committed = partial(_is_removed, executor, database, address)
        executor.wait(is_committed, executor.timing.election, f"the removal of {address} from {database}")
    except WaitTimeout:
        return False
    return True


def _is_removed(executor: LabExecutor, database: Database, address: str) -> bool:
    return health.removed_everywhere(executor.view(), database, address, ignore={address}) is None
