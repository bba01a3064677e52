"""Helpers that find and place ovn-northd's lock in a lab."""

from harness.cluster import DATABASES
from harness.cluster.northd import ACTIVE_STATUS, REQUEUE
from harness.executor import LabExecutor
from harness.scenario import labelled_nodes, leader


def find_active_nodes(lab: LabExecutor) -> list[str]:
    return [node for node in labelled_nodes(lab) if ACTIVE_STATUS in lab.control_northd(node, "status").text]


def give_lock_to(lab: LabExecutor, holder: str) -> None:
    def has_lock() -> bool:
        if find_active_nodes(lab) == [holder]:
            return True
        for node in labelled_nodes(lab):
            if node != holder:
                lab.control_northd(node, *REQUEUE)
        return False

    lab.wait(has_lock, 300, f"ovn-northd on {holder} to become active")


def give_lock_to_follower(lab: LabExecutor) -> str:
    """Give the lock to the last member that is the leader of neither database, and return that node."""
    leaders = {leader(lab, database) for database in DATABASES}
    holder = [node for node in labelled_nodes(lab) if node not in leaders][-1]
    give_lock_to(lab, holder)
    return holder
