"""Arrange the elections of a simulated cluster. On real servers, timing decides their outcome.

An election can be arranged to choose the leader, or to overwrite a client's insert, which the client then retries. The
old leader's file then contains both inserts. Raft ignores the first one, but ``ovsdb-tool cluster-to-standalone`` does
not (:mod:`fake_raft.file_standalone`).
"""

from harness.cluster import Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.executor import LabExecutor
from harness.executors.setup_transfers import setup_transfers
from harness.executors.sim.client import WRITE_TIMEOUT, SimulatedClient
from harness.executors.sim.container_runtime import SimulatedRuntime

_TIMEOUT = 300.0

_LATER_ROWS = 10
"""The minimum number of rows that the client writes after the retry. A faulty conversion loses these rows."""


def choose_leader(lab: LabExecutor, machines: SimulatedRuntime, node: str, databases: tuple[Database, ...]) -> None:
    """Make the member ``node`` the leader of ``databases``, or let a spare win its first nb election."""
    if node not in (member.name for member in lab.view().labelled()):
        world = machines.world
        world.next_nb_leader = machines.require_machine(node)
        for _, server in machines.servers(Database.NB):
            server.get_favorite = world.get_nb_favorite
        return

    def is_leader() -> bool:
        with setup_transfers():
            results = [transfer_leadership_to(machines, database, node) for database in databases]
        return all(results) and not health.all_problems(lab.view())

    lab.wait(is_leader, _TIMEOUT, f"{node} to become the leader")


def transfer_leadership_to(machines: SimulatedRuntime, database: Database, node: str) -> bool:
    """Return whether ``node`` leads ``database``. If it does not, ask the leader to transfer leadership to it."""
    target = machines.require_machine(node).server(database)
    if target is None:
        return False
    if target.is_leader and target.connected and target.can_serve_reads:
        return True
    for _, server in machines.servers(database):
        if server.is_leader and server is not target:
            server.transfer_leadership(target.disk.sid)
    return False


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
