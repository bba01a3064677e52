"""Choose the leader of a simulated cluster. On real servers, timing decides."""

from __future__ import annotations

from harness.cluster import Database, health
from harness.executor import LabExecutor
from harness.executors.setup_transfers import setup_transfers
from harness.executors.sim.container_runtime import SimulatedRuntime

_TIMEOUT = 300.0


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
