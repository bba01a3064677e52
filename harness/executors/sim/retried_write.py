"""Create a history in which an election overwrites a client's insert, and the client retries it.

The old leader's file then contains both inserts. Raft ignores the first one, but ``ovsdb-tool cluster-to-standalone``
does not (:mod:`fake_raft.file_standalone`).
"""

from __future__ import annotations

from harness.cluster import Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.executor import LabExecutor
from harness.executors.sim._chosen_leader import transfer_leadership_to
from harness.executors.sim.client import WRITE_TIMEOUT, SimulatedClient
from harness.executors.sim.container_runtime import SimulatedRuntime

_TIMEOUT = 300.0
"""The timeout for each stage of the history, in simulated seconds."""

_LATER_ROWS = 10
"""The minimum number of rows that the client writes after the retry. A faulty conversion loses these rows."""


def run_retried_write(lab: LabExecutor, machines: SimulatedRuntime, client: SimulatedClient, node: str) -> None:
    """Make ``node`` the nb leader, and partition it during a write. Return when the cluster is healthy again.

    The cluster must be healthy, and must tolerate the loss of ``node``.
    """
    lab.sleep(WRITE_TIMEOUT)  # A timer from the client's previous run would start a second write concurrently.
    lab.wait(lambda: transfer_leadership_to(machines, Database.NB, node), _TIMEOUT, f"{node} to become the nb leader")
    lab.inject(Fault(FaultKind.NB_CUT, (node,)))  # The client can still reach the node, but the other servers cannot.
    client.start()
    client.enable_retries()
    try:
        lab.wait(
            lambda: len(client.history().acknowledged(Database.NB)) > _LATER_ROWS,
            _TIMEOUT,
            "a new nb leader to acknowledge the retried write",
        )
    finally:
        client.stop()
    lab.inject(Fault(FaultKind.HEAL))
    rows = frozenset(client.history().acknowledged(Database.NB))
    lab.wait(
        lambda: rows <= (lab.rows(Database.NB, node) or frozenset()) and not health.all_problems(lab.view()),
        _TIMEOUT,
        f"{node} to catch up with the new nb leader",
    )
