"""Tests for the search that finds the safest order of commands for a membership change."""

import pytest

from harness.procedures.planning.order import search as order_search
from harness.procedures.planning.order.model import CommandKind, ModelCommand, ModelState, OrderCost
from harness.procedures.planning.order.search import OrderSearch, find_best_order

VERBS = ("remove", "add", "replace")


def change(members: int, verb: str, dead: bool = False, *, careful: bool = True) -> OrderSearch:
    """Return the search for removing or replacing the last member, or for adding a node."""
    before, last, spare = (1 << members) - 1, 1 << members - 1, 1 << members
    after = {"remove": before ^ last, "add": before | spare, "replace": before ^ last | spare}[verb]
    return OrderSearch(ModelState.from_members(before, members + 1), after, last * dead, guarded_commands_only=careful)


def commands(change: OrderSearch) -> tuple[ModelCommand, ...]:
    return tuple(step.command for step in find_best_order(change).steps)


def cost(change: OrderSearch, commands: tuple[ModelCommand, ...]) -> OrderCost:
    state, total = change.initial_state, OrderCost()
    for command in commands:
        step = next(step for step in change.list_moves(state) if step.command == command)
        state, total = step.state, total.plus(step.cost)
    return total


def test_model_predicts_quorum_loss_for_documented_removal() -> None:
    three = change(3, "remove", careful=False)
    documented = (
        ModelCommand(CommandKind.KICK_NB, 2),
        ModelCommand(CommandKind.KICK_SB, 2),
        ModelCommand(CommandKind.UNLABEL, 2),
    )
    all_commands = (
        *documented,
        ModelCommand(CommandKind.SCALE, 2),
        ModelCommand(CommandKind.LIST, three.target_members),
    )
    assert cost(three, all_commands).without >= 60, "both remaining members restart"
    assert find_best_order(three).cost.without == 0


@pytest.mark.slow
@pytest.mark.parametrize("members", [3, 4])
@pytest.mark.parametrize("verb", VERBS)
@pytest.mark.parametrize("dead", [False, True])
def test_no_step_order_is_safer_than_that_of_guarded_procedure(members: int, verb: str, dead: bool) -> None:
    guarded_order, unrestricted = (
        find_best_order(change(members, verb, dead, careful=careful)) for careful in (True, False)
    )
    assert guarded_order.cost.without == unrestricted.cost.without
    assert guarded_order.cost.exposed - unrestricted.cost.exposed < 30, (
        "the guarded order must not add a restart at zero tolerance"
    )
    assert cost(change(members, verb, dead), tuple(step.command for step in guarded_order.steps)) == guarded_order.cost


def test_search_finds_no_step_order_if_cluster_has_no_quorum() -> None:
    result = find_best_order(change(2, "remove", dead=True, careful=False))
    assert result.steps == ()
    assert result.states > 10, "the search must have explored the states"


def test_only_member_stays_in_node_ips_until_new_node_has_joined() -> None:
    """Otherwise the new node would be first in NODE_IPS, and could bootstrap its own cluster."""
    lists = [command.what for command in commands(change(1, "replace")) if command.verb is CommandKind.LIST]
    assert lists == [0b11, 0b10]


@pytest.mark.parametrize("members", [3, 4, 5, 6, 7])
def test_removal_order_is_same_for_all_cluster_sizes(members: int) -> None:
    """Only the position of the old node's own restart varies. The node is unlabeled directly before it."""
    order = commands(change(members, "remove"))
    own_restart = order.index(ModelCommand(CommandKind.ROLL, members - 1))
    assert order[own_restart - 1] == ModelCommand(CommandKind.UNLABEL, members - 1)
    verbs = [item.verb for item in (*order[: own_restart - 1], *order[own_restart + 1 :])]
    before, after = (
        (CommandKind.HOLD, CommandKind.KEEP, CommandKind.LIST),
        (CommandKind.KICK_NB, CommandKind.KICK_SB, CommandKind.SCALE),
    )
    assert verbs == [*before, *[CommandKind.ROLL] * (members - 1), *after, CommandKind.RELEASE]


def test_search_restores_earlier_node_ips_before_removing_member() -> None:
    """The third pod cannot start because its NODE_IPS omits it. Restoring the list keeps quorum during restarts."""
    state = ModelState(0b111, 0b111, (0b111, 0b111, 0b011), 0b111, listed=0b011, made=0b011, replicas=3)
    alone, undone = (
        find_best_order(OrderSearch(state, 0b011, guarded_commands_only=True, earlier_node_ips=frozenset(earlier)))
        for earlier in ((), {0b111})
    )
    assert alone.steps == ()
    assert undone.cost.without == 0
    assert ModelCommand(CommandKind.LIST, 0b111) in [step.command for step in undone.steps]


def test_new_node_is_labeled_only_after_every_member_has_pod() -> None:
    """With two free nodes, the scheduler could place the pod on either one."""
    scaled_in = ModelState.from_members(0b111, 4)._replace(pods=(0b111, 0b111, 0, 0), replicas=2)
    verbs = [command.verb for command in commands(OrderSearch(scaled_in, 0b1110, guarded_commands_only=True))]
    assert verbs.index(CommandKind.SCALE) < verbs.index(CommandKind.LABEL)


def test_search_finds_no_order_for_empty_target() -> None:
    search = OrderSearch(ModelState.from_members(0b111, 4), 0, 0b1000)
    assert find_best_order(search).steps == ()


def test_search_handles_cluster_without_pods_or_addresses() -> None:
    empty = ModelState(0b111, 0b111, (0, 0, 0), 0, listed=0, made=0, replicas=3)
    assert find_best_order(OrderSearch(empty, 0b011, guarded_commands_only=True)).states > 1


@pytest.mark.parametrize("members", [3, 4])
@pytest.mark.parametrize(
    ("verb", "dead"), [("remove", False), ("remove", True), ("add", False), ("replace", False), ("replace", True)]
)
def test_rollout_is_paused_first_and_resumed_last(members: int, verb: str, dead: bool) -> None:
    """Otherwise a restarted member's pod could move to the new node or be deleted permanently."""
    verbs = [command.verb for command in commands(change(members, verb, dead))]
    assert (verbs[0], verbs[-1]) == (CommandKind.HOLD, CommandKind.RELEASE)
    assert (verbs.count(CommandKind.HOLD), verbs.count(CommandKind.RELEASE)) == (1, 1)


def test_scaling_up_grows_newer_of_two_equal_replica_sets() -> None:
    old, new = 0b0011, 0b0111
    paused = ModelState(0b11, 0b11, (old, new, 0, 0), labels=new, listed=new, made=old, replicas=2, paused=True)
    [scaled] = [
        step
        for step in OrderSearch(paused, new).list_moves(paused)
        if step.command == ModelCommand(CommandKind.SCALE, 3)
    ]
    assert scaled.state.pods == (old, new, new, 0)


class KicksFirst(OrderSearch):
    def list_moves(self, state):
        waits = (state.nb | state.sb) & ~self.target_members
        return [step for step in super().list_moves(state) if not (waits and step.cost.restarts)]


class KicksLast(OrderSearch):
    def list_moves(self, state):
        waits = any(self.target_members >> node & 1 and state.pods[node] != self.target_members for node in self.nodes)
        return [step for step in super().list_moves(state) if not (waits and step.command.verb <= CommandKind.KICK_SB)]


@pytest.mark.parametrize(
    ("forced", "members", "verb", "steered", "forced_cost", "best_cost"),
    [
        (KicksFirst, 3, "remove", True, (60, 7, 2), (0, 96, 3)),
        (KicksFirst, 5, "remove", True, (0, 120, 4), (0, 0, 5)),
        (KicksLast, 3, "replace", True, (0, 62, 3), (0, 62, 2)),
        (KicksLast, 4, "remove", False, (0, 180, 7), (0, 90, 3)),
        (KicksLast, 3, "replace", False, (0, 122, 5), (0, 62, 2)),
    ],
)
def test_forced_kick_order_costs_more_than_best_order(forced, members, verb, steered, forced_cost, best_cost) -> None:
    usual = change(members, verb)
    result = [
        find_best_order(
            kind(usual.initial_state, usual.target_members, has_deletion_cost=steered, guarded_commands_only=True)
        ).cost
        for kind in (forced, OrderSearch)
    ]
    assert [(item.without, item.exposed, item.restarts) for item in result] == [forced_cost, best_cost]


def test_known_orders_stay_within_limit(monkeypatch):
    monkeypatch.setattr(order_search, "MAX_KNOWN_ORDERS", 1)
    for members in (3, 4):
        latest = change(members, "remove")
        order_search.known_orders.pop(latest, None)
        order = find_best_order(latest)
    assert order_search.known_orders == {latest: order}
