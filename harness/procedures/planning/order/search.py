"""Find the best order of commands for a membership change by searching a small model of Kubernetes and Raft.

The model tracks the members of nb and sb, each node's pod and its NODE_IPS, the labels, the replica count, the rollout
pause, and the addresses in OVN_DB_IPS of the write clients (such as kube-ovn-controller). ``rules.py`` decides when a
member may be kicked or restarted.

Backups, status checks, file cleanup and ovn-controller's addresses are omitted, because they are the same in every
order. Leaders are omitted too, because a server transfers leadership before it is stopped.
"""

from dataclasses import dataclass

from harness.procedures.planning.order import moves, rules
from harness.procedures.planning.order.model import MembershipChange, ModelState, ModelStep, OrderCost
from harness.util.state_search import Explorer

MAX_STATES = 20_000
"""The maximum number of states to explore. Reaching it takes a few seconds."""
MAX_KNOWN_ORDERS = 1024


@dataclass(frozen=True, slots=True)
class OrderSearch(MembershipChange):
    """A membership change, with the commands that the search may use for it. Sets of nodes are bitmasks."""

    def list_moves(self, state: ModelState) -> list[ModelStep]:
        """Return a step for each command that may run in ``state``."""
        possible = moves.list_possible_moves(self, state)
        if self.guarded_commands_only:
            return rules.select_guarded_moves(self, state, possible)
        return possible


@dataclass(frozen=True, slots=True)
class SearchResult:
    """A search result: the steps, their total cost and the number of states explored.

    ``steps`` is empty if no order was found or no change is needed.
    """

    steps: tuple[ModelStep, ...]
    cost: OrderCost
    states: int


known_orders: dict[OrderSearch, SearchResult] = {}
"""The results of earlier searches. Unlike those in an ``lru_cache``, a forked process can send them to its parent."""


def find_best_order(change: OrderSearch) -> SearchResult:
    """Return the cheapest sequence of commands that results in the desired members."""
    if (result := known_orders.get(change)) is None:
        result = _search(change)
        remember_order(change, result)
    return result


def remember_order(change: OrderSearch, result: SearchResult) -> None:
    if len(known_orders) >= MAX_KNOWN_ORDERS:
        known_orders.clear()
    known_orders[change] = result


def _search(change: OrderSearch) -> SearchResult:
    # The distance includes the steps, so that orders with the same cost are always chosen in the same way.
    explorer = Explorer(change.initial_state, distance=(OrderCost(), ()))
    explored = 0
    for state, (cost, path) in explorer:
        explored += 1
        if change.is_done(state):
            return SearchResult(steps=path, cost=cost, states=explored)
        if not change.target_members:
            break  # A cluster without members is never a valid goal.
        if explored == MAX_STATES:
            break
        for step in change.list_moves(state):
            explorer.add(step.state, distance=(cost.plus(step.cost), (*path, step)), before=state)
    return SearchResult(steps=(), cost=OrderCost(), states=explored)
