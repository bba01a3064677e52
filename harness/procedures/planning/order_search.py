"""Find the best order of commands for a membership change by searching a small model of Kubernetes and Raft.

The model tracks the members of nb and sb, each node's pod and its NODE_IPS, the labels, the replica count, the rollout
pause, and the addresses in OVN_DB_IPS of the write clients (such as kube-ovn-controller). If Kubernetes can choose
between several outcomes, the model assumes the worst one.

Backups, status checks, file cleanup and ovn-controller's addresses are omitted, because they are the same in every
order. Leaders are omitted too, because a server transfers leadership before it is stopped.

See docs/internals/facts.md for the sources on pod deletion order, rollouts and the start script.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from enum import IntEnum
from functools import lru_cache
from typing import NamedTuple

from harness.cluster.health import margin
from harness.util.state_search import Explorer

RESTART, KICK, JOIN, COMMAND = 30, 2, 2, 1
"""The modeled duration, in seconds, of a pod restart, a kick, a new member's catch-up and any other command."""

MAX_STATES = 20_000
"""The maximum number of states to explore. Reaching it takes a few seconds."""


class CommandKind(IntEnum):
    """The kinds of commands in the model.

    If two command sequences cost the same, the search prefers the one whose early commands are declared first here.

    KICK_NB and KICK_SB remove a member. UNLABEL and LABEL change a node's label, and SCALE sets the replica count.
    KEEP makes the rollout delete a departing member's pod last. HOLD pauses the rollout, ROLL lets it replace one pod,
    and RELEASE resumes it. LIST sets NODE_IPS, and TELL sets OVN_DB_IPS of the write clients.
    """

    KICK_NB, KICK_SB, UNLABEL, LABEL, SCALE, KEEP, HOLD, LIST, TELL, ROLL, RELEASE = range(11)


class ModelCommand(NamedTuple):
    """A command in the model, with the kind ``verb`` and the argument ``what``.

    The argument is a replica count for SCALE, and a bitmask of nodes for LIST and TELL. For the other commands that
    take an argument, it is a node index.
    """

    verb: CommandKind
    what: int = 0


class OrderCost(NamedTuple):
    """The cost of a sequence of commands. Costs are compared field by field, starting with the most severe.

    Attributes:
        without: Seconds without quorum.
        exposed: Seconds during which one more failure would lose quorum.
        early: For a removal, the number of kicks that come before a pod restart. Penalizing them yields the same order
          for all cluster sizes, which is easier to review.
        restarts: The number of pod restarts.
        commands: The number of commands.
    """

    without: int = 0
    exposed: int = 0
    early: int = 0
    restarts: int = 0
    commands: int = 0

    def plus(self, other: OrderCost) -> OrderCost:
        return OrderCost(*(own + added for own, added in zip(self, other, strict=True)))


class ModelState(NamedTuple):
    """A state of the model. Sets of nodes are represented as bitmasks.

    Attributes:
        nb: The bitmask of the members of nb.
        sb: The bitmask of the members of sb.
        pods: For each node, the bitmask of the NODE_IPS of its pod, or 0 if the node has no pod.
        labels: The bitmask of the nodes that have the ovn-central label.
        listed: The NODE_IPS of the Deployment.
        made: The NODE_IPS that new pods get. While the rollout is paused, this can be the previous value.
        held: Whether the rollout is paused.
        kept: Whether the pods of departing members are deleted last.
        known: The nodes that every write client lists, or -1 if there are no write clients.
    """

    nb: int
    sb: int
    pods: tuple[int, ...]
    labels: int
    listed: int
    made: int
    replicas: int
    held: bool = False
    kept: bool = False
    known: int = -1

    @classmethod
    def from_members(cls, members: int, nodes: int) -> ModelState:
        """Return the consistent state in which exactly the nodes in ``members`` run ovn-central."""
        pods = tuple(members if members >> node & 1 else 0 for node in range(nodes))
        return cls(members, members, pods, members, members, members, members.bit_count(), known=members)


def _count_tolerated_failures(live: int, members: int) -> int:
    """Return the number of server failures that the database can tolerate, or -1 if it has no members."""
    return margin((live & members).bit_count(), members.bit_count()) if members else -1


def _is_scheduling_ambiguous(before: ModelState, after: ModelState) -> bool:
    """Return whether a new pod could also have been scheduled onto another labeled node that has no pod."""
    free = any(after.labels >> node & 1 and not pod for node, pod in enumerate(after.pods))
    return free and any(new and new != old for old, new in zip(before.pods, after.pods, strict=True))


class ModelStep(NamedTuple):
    """A command, the state after the cluster has settled, and the cost of the transition."""

    command: ModelCommand
    state: ModelState
    cost: OrderCost


@dataclass(frozen=True, slots=True)
class OrderSearch:
    """A search problem: get from ``initial_state`` to a cluster whose members are ``target_members``.

    Sets of nodes are represented as bitmasks.

    Attributes:
        dead_nodes: The nodes that stay down throughout the change.
        has_deletion_cost: Whether Kubernetes honors pod deletion costs.
        leader_deletes_database: Whether a leader deletes its database if it has fewer members than NODE_IPS has
          addresses.
        guarded_commands_only: Whether to allow only the commands that ovnswap's own steps would run. Otherwise, the
          commands of the Kube-OVN documentation are allowed too.
        earlier_node_ips: The NODE_IPS values of existing pods that ``rollout undo`` could restore.
        first_nodes: Each NODE_IPS value in use, paired with the index of its first node.
    """

    initial_state: ModelState
    target_members: int
    dead_nodes: int = 0
    has_deletion_cost: bool = True
    leader_deletes_database: bool = False
    guarded_commands_only: bool = False
    earlier_node_ips: frozenset[int] = frozenset()
    first_nodes: frozenset[tuple[int, int]] = frozenset()

    @property
    def nodes(self) -> range:
        return range(len(self.initial_state.pods))

    def is_done(self, state: ModelState) -> bool:
        are_clients_updated = not self.target_members & ~state.known
        return are_clients_updated and state._replace(kept=False, known=self.target_members) == ModelState.from_members(
            self.target_members, len(state.pods)
        )

    def find_live(self, state: ModelState) -> int:
        """Return the nodes whose servers run. Kube-OVN's start script exits if NODE_IPS lacks the node's address."""
        return sum(1 << node for node in self.nodes if state.pods[node] >> node & 1) & ~self.dead_nodes

    def find_ready(self, state: ModelState) -> int:
        """Return the nodes whose pod passes its health check, because both servers run and are members."""
        return self.find_live(state) & state.nb & state.sb

    def find_unlisted(self, state: ModelState) -> int:
        """Return the live members that a write client does not list. Writes would stall if one became the leader."""
        return self.find_live(state) & (state.nb | state.sb) & ~state.known

    def can_bootstrap_second_cluster(self, before: ModelState, after: ModelState) -> bool:
        """Return whether the transition could bootstrap a second cluster.

        This can happen if a server without a file starts as the first entry of a NODE_IPS that omits a member. If that
        member is the leader, the start script finds no leader and bootstraps a new cluster.
        """
        starts = self.find_live(after) & ~self.find_live(before) & ~(before.nb & before.sb)
        members = before.nb | before.sb
        return any(starts >> node & 1 and after.pods[node] == env and members & ~env for env, node in self.first_nodes)

    def find_outdated(self, state: ModelState) -> list[int]:
        return [node for node in self.nodes if state.pods[node] not in (0, state.listed)]

    def _compute_tolerance(self, state: ModelState, down: int = 0) -> int:
        """Return the lower fault tolerance of the two databases, with the nodes in ``down`` also stopped."""
        live = self.find_live(state) & ~down
        return min(_count_tolerated_failures(live, members) for members in (state.nb, state.sb))

    def _compute_cost(self, state: ModelState, seconds: int, down: int = 0) -> OrderCost:
        tolerance = self._compute_tolerance(state, down)
        return OrderCost(seconds * (tolerance < 0), seconds * (tolerance == 0))

    # -- Available commands --

    def list_moves(self, state: ModelState) -> list[ModelStep]:
        """Return a step for each command that is possible in ``state``."""
        candidates = [
            *self._list_kicks(state),
            *self._list_label_changes(state),
            *self._list_scalings(state),
            *self._list_rollout_commands(state),
        ]
        if not self.guarded_commands_only:
            return candidates
        candidates = [
            step
            for step in candidates
            if self._is_allowed(state, step.command) and not _is_scheduling_ambiguous(state, step.state)
        ]
        candidates = [
            self._reset_deletion_order(state, step)
            for step in candidates
            if not self.find_unlisted(step.state) and not self.can_bootstrap_second_cluster(state, step.state)
        ]
        kicks = [step for step in candidates if step.command.verb in (CommandKind.KICK_NB, CommandKind.KICK_SB)]
        # No other command may run between the kicks from nb and sb.
        return kicks if kicks and (state.nb ^ state.sb) & ~self.target_members else candidates

    def _reset_deletion_order(self, before: ModelState, step: ModelStep) -> ModelStep:
        """Return ``step`` with ``kept`` cleared if a departing member gets a new pod.

        The new pod has no deletion cost and is the youngest, so the next rollout would not delete it last.
        """
        if not before.kept or before.pods == step.state.pods:
            return step
        departing = self.find_ready(step.state) & ~self.target_members
        if any(departing >> node & 1 and before.pods[node] != step.state.pods[node] for node in self.nodes):
            return step._replace(state=step.state._replace(kept=False))
        return step

    def _is_allowed(self, state: ModelState, command: ModelCommand) -> bool:
        """Return whether ovnswap's own procedure may run ``command`` in ``state``.

        That procedure keeps the rollout paused while it changes ovn-central, and resumes it only at the end.
        """
        if not state.held and command.verb not in (CommandKind.HOLD, CommandKind.TELL):
            return False
        live, ready = self.find_live(state), self.find_ready(state)
        bit = 1 << command.what if command.verb not in (CommandKind.LIST, CommandKind.TELL) else 0
        are_others_running = not (state.nb | state.sb) & ~live & ~bit  # All other members are running.
        # A new node must join before a live member is kicked or restarted. If it never joins, the members are
        # unchanged.
        not_joined = self.target_members & ~(state.nb & state.sb)
        match command.verb:
            case CommandKind.KICK_NB | CommandKind.KICK_SB:
                return are_others_running and not (bit & ready and not_joined) and self._can_kick(state, command, live)
            case CommandKind.UNLABEL:
                return self._can_unlabel(state, bit)
            case CommandKind.SCALE if command.what < state.replicas:
                return not self._has_unlisted_departing_member(state)
            case CommandKind.KEEP:
                return are_others_running
            case CommandKind.ROLL if bit & ready:
                return (
                    are_others_running
                    and self._is_roll_predictable(state, ready)
                    and not not_joined
                    and not bit & self.target_members & ~state.listed
                )
            case CommandKind.ROLL:
                return are_others_running and len(self._find_next_to_replace(state)) == 1
            case CommandKind.RELEASE:
                return self.is_done(state._replace(held=False))
        return True

    def _has_unlisted_departing_member(self, state: ModelState) -> bool:
        """Return whether a departing member's pod was replaced early, and crash-loops on its node that has the label.

        Scaling down and up again would not restore that pod reliably, because either ReplicaSet can grow.
        """
        stopped = (state.nb | state.sb) & state.labels & ~self.target_members & ~self.find_live(state)
        return any((stopped & ~self.dead_nodes) >> node & 1 and state.pods[node] for node in self.nodes)

    def _can_unlabel(self, state: ModelState, bit: int) -> bool:
        """Return whether the departing node ``bit`` may lose its label.

        After a reboot, a kubelet rejects the pod of an unlabeled node. A running member therefore keeps its label until
        its own pod is the next one to be replaced. Until then, anti-affinity keeps other pods off its node.
        """
        if not bit & (state.nb | state.sb):
            return True
        remaining_pods = (state.pods[node] for node in self.nodes if self.target_members >> node & 1)
        is_next = all(pod == self.target_members for pod in remaining_pods)
        return state.kept and (is_next or not bit & self.find_ready(state))

    def _can_kick(self, state: ModelState, command: ModelCommand, live: int) -> bool:
        """Return whether a kick starts with nb, keeps quorum, and does not make the leader delete its database."""
        bit = 1 << command.what
        remaining = (state.nb if command.verb is CommandKind.KICK_NB else state.sb) & ~bit
        address_masks = [state.pods[node] & (1 << len(state.pods)) - 1 for node in self.nodes if live >> node & 1]
        is_next = command.verb is CommandKind.KICK_NB or not bit & state.nb
        deleted = self.leader_deletes_database and any(
            listed.bit_count() > remaining.bit_count() for listed in address_masks
        )
        return is_next and _count_tolerated_failures(live, remaining) >= 0 and not deleted

    def _is_roll_predictable(self, state: ModelState, ready: int) -> bool:
        """Return whether the rollout cannot delete a departing member's Ready pod before the other outdated pods."""
        kinds = {state.pods[node] for node in self.find_outdated(state)}
        kept = state.kept and len(kinds) == 1  # With several old ReplicaSets, the oldest shrinks first.
        return kept or not ready & ~self.target_members or len(self.find_outdated(state)) == 1

    def _apply_command(
        self, command: ModelCommand, state: ModelState, seconds: int = COMMAND, **changes: object
    ) -> ModelStep:
        settled, cost = self._settle(state._replace(**changes))  # type: ignore[arg-type]
        return ModelStep(command, settled, self._compute_cost(state, seconds).plus(cost).plus(OrderCost(commands=1)))

    def _list_kicks(self, state: ModelState) -> Iterator[ModelStep]:
        """Yield the possible kicks. Kicking a live server costs an extra command for the leadership transfer."""
        live, removes = (
            self.find_live(state),
            self.has_deletion_cost and not self.target_members & ~self.initial_state.nb & ~self.initial_state.sb,
        )
        early = removes and any(
            self.target_members >> node & 1 and state.pods[node] != self.target_members for node in self.nodes
        )
        for verb, name, members in ((CommandKind.KICK_NB, "nb", state.nb), (CommandKind.KICK_SB, "sb", state.sb)):
            for node in self.nodes:
                remaining = members & ~(1 << node)
                if (
                    _count_tolerated_failures(live, members) >= 0
                    and remaining
                    and 1 << node & members & ~self.target_members
                ):
                    kicked = self._apply_command(ModelCommand(verb, node), state, 0, **{name: remaining})
                    is_live = live >> node & 1
                    extra_cost = self._compute_cost(kicked.state, KICK).plus(
                        OrderCost(early=early * is_live, commands=is_live)
                    )
                    yield kicked._replace(cost=kicked.cost.plus(extra_cost))

    def _list_label_changes(self, state: ModelState) -> Iterator[ModelStep]:
        for node in self.nodes:
            bit = 1 << node
            if bit & (state.labels ^ self.target_members):
                verb = CommandKind.UNLABEL if bit & state.labels else CommandKind.LABEL
                yield self._apply_command(ModelCommand(verb, node), state, labels=state.labels ^ bit)

    def _list_scalings(self, state: ModelState) -> Iterator[ModelStep]:
        """Yield the possible scale commands.

        A scale-down may delete a member's pod only if a Pending pod can then take its place on that node.
        """
        involved = self.target_members | state.nb | state.sb | sum(1 << node for node in self.nodes if state.pods[node])
        for replicas in sorted({self.target_members.bit_count(), involved.bit_count()} - {state.replicas}):
            pods, template, cost = list(state.pods), state.made, OrderCost()
            waiting = max(0, state.replicas - sum(map(bool, pods)))
            for _ in range(state.replicas - replicas):
                victim, *others = self._find_victims(state, pods, waiting)
                member = self._is_ready(state, victim)
                if member:
                    cost = cost.plus(self._compute_cost(state, RESTART, down=1 << victim)).plus(OrderCost(restarts=1))
                is_harmless = (
                    waiting and state.labels >> victim & 1
                    if member
                    else not any(self._is_ready(state, n) for n in others)
                )
                if cost.without or not is_harmless:
                    break
                waiting -= member or victim < 0
                if victim >= 0:
                    pods[victim] = template if member else 0
            else:
                # The larger ReplicaSet grows, or the newer one if they are the same size.
                if replicas > state.replicas and state.held:
                    ranks = {env: (pods.count(env), env == state.listed, env == state.made) for env in pods if env}
                    template = max(ranks, key=ranks.__getitem__, default=template)
                scaled = self._apply_command(
                    ModelCommand(CommandKind.SCALE, replicas), state, replicas=replicas, pods=tuple(pods), made=template
                )
                yield scaled._replace(cost=scaled.cost.plus(cost))

    def _is_ready(self, state: ModelState, node: int) -> bool:
        return node >= 0 and bool(self.find_ready(state) >> node & 1)

    def _find_victims(self, state: ModelState, pods: list[int], waiting: int) -> list[int]:
        """Return the nodes whose pod a scale-down may delete, most likely first. -1 stands for an unscheduled pod.

        The largest ReplicaSet shrinks, or the older one in a tie. Within it, unscheduled pods are deleted first,
        followed by NotReady pods. ``waiting`` is the number of unscheduled pods.
        """
        sizes = {env: pods.count(env) + waiting * (env == state.made) for env in {state.made, *pods} - {0}}
        victims = []
        for env in sorted(sizes, key=lambda env: (env == state.listed, env)):
            if sizes[env] == max(sizes.values()):
                nodes = [node for node in self.nodes if pods[node] == env]
                has_unscheduled = env == state.made and waiting
                victims.append(
                    -1 if has_unscheduled else min(nodes, key=lambda node: self._is_ready(state, node), default=-1)
                )
        return victims or [-1]

    def _list_rollout_commands(self, state: ModelState) -> Iterator[ModelStep]:
        """Yield the possible commands that control the rollout or change an address list.

        NODE_IPS always keeps an existing member, because a new node would otherwise bootstrap its own cluster.
        """
        ready, both = self.find_ready(state), state.nb & state.sb
        if ready & ~self.target_members and not state.kept:
            kept = self._apply_command(
                ModelCommand(CommandKind.KEEP, (ready & ~self.target_members).bit_length() - 1), state, kept=True
            )
            for node in self.nodes:
                # Without deletion costs, the pod that has been Ready the longest is deleted last. To keep a pod for
                # last, the pods of the remaining members must therefore be restarted.
                if ready & self.target_members & 1 << node and not self.has_deletion_cost:
                    restart = self._compute_cost(state, RESTART, down=1 << node).plus(OrderCost(restarts=1))
                    kept = kept._replace(cost=kept.cost.plus(restart))
            yield kept
        desired = self.target_members if self.target_members & both else self.target_members | both
        for listed in sorted({desired, *self.earlier_node_ips} - {state.listed}):
            yield self._apply_command(ModelCommand(CommandKind.LIST, listed), state, listed=listed)
        if (all_members := state.nb | state.sb | self.target_members) & ~state.known:
            yield self._apply_command(
                ModelCommand(CommandKind.TELL, all_members), state, known=state.known | all_members
            )
        yield self._apply_command(
            ModelCommand(CommandKind.RELEASE if state.held else CommandKind.HOLD), state, held=not state.held
        )
        for node in self._find_next_to_replace(state) if state.held else ():
            rolled, cost = self._replace_pod(state, node)
            yield ModelStep(ModelCommand(CommandKind.ROLL, node), rolled, cost.plus(OrderCost(commands=3)))

    # -- Automatic transitions --

    def _find_next_to_replace(self, state: ModelState) -> list[int]:
        """Return the nodes whose pod the rollout may replace next, or none while an updated pod is not Ready.

        NotReady pods come first. After that, the remaining members come before departing members if ``state.kept`` is
        set. Only one node is returned for each group of equivalent pods.
        """
        ready, outdated = self.find_ready(state), self.find_outdated(state)
        fresh = [node for node in self.nodes if state.pods[node] and node not in outdated]
        if any(not ready >> node & 1 for node in fresh):
            return []
        if sum(map(bool, state.pods)) < state.replicas:
            return self._find_displaced_member(state)
        if unready := [node for node in outdated if not ready >> node & 1]:
            return unready
        staying = [node for node in outdated if self.target_members >> node & 1]
        chosen = staying if staying and state.kept else outdated
        representatives = {
            (state.pods[node], state.labels >> node & 1, node in staying): node for node in reversed(chosen)
        }
        return sorted(representatives.values())

    def _find_displaced_member(self, state: ModelState) -> list[int]:
        """Return the departing member if the only outdated pod is the Pending replacement of its pod, or else no node.

        This happens if the node reboots after it has lost its label.
        """
        pending = state.replicas - sum(map(bool, state.pods))
        are_others_updated = state.listed == self.target_members and not self.find_outdated(state)
        if pending != 1 or state.made == state.listed or not are_others_updated:
            return []
        departing = (state.nb | state.sb) & ~self.target_members
        return [node for node in self.nodes if departing >> node & 1 and not state.pods[node]][:1]

    def _replace_pod(self, state: ModelState, node: int, down: int = 0) -> tuple[ModelState, OrderCost]:
        """Replace the pod on ``node``, and return the new state and the cost.

        The new pod is scheduled onto a labeled node without a pod, which may be the same node. ``down`` contains the
        servers that are still starting.
        """
        gone = state._replace(pods=(*state.pods[:node], 0, *state.pods[node + 1 :]), made=state.listed)
        placed, cost = self._schedule_pods(gone, waited=True)
        restarted = OrderCost(restarts=self.find_live(state) >> node & 1)
        return placed, self._compute_cost(state, RESTART, down | 1 << node).plus(restarted).plus(cost)

    def _schedule_pods(self, state: ModelState, *, waited: bool = False) -> tuple[ModelState, OrderCost]:
        """Schedule the pending pods, and add the servers that can join. Return the new state and the cost.

        The cost includes the servers' startup time, unless ``waited`` means that the caller already counts it.
        """
        pods, cost = list(state.pods), OrderCost()
        # The scheduler may pick a dead node. That is the worst case, so fill the dead nodes first.
        for node in sorted(self.nodes, key=lambda node: not self.dead_nodes >> node & 1):
            if state.labels >> node & 1 and not pods[node] and sum(map(bool, pods)) < state.replicas:
                pods[node] = state.made
                if state.made >> node & 1 and not waited:
                    cost = cost.plus(self._compute_cost(state, RESTART, down=1 << node))
        state = state._replace(pods=tuple(pods))
        both = state.nb & state.sb
        joining = (
            sum(1 << node for node in self.nodes if pods[node] & both) & self.find_live(state) & self.target_members
        )
        if joining & ~both and self._compute_tolerance(state) >= 0:
            state = state._replace(nb=state.nb | joining, sb=state.sb | joining)
            # A joining server counts as a member before it has caught up.
            cost = cost.plus(self._compute_cost(state, JOIN, down=joining & ~both))
        return state, cost

    def _settle(self, state: ModelState) -> tuple[ModelState, OrderCost]:
        """Advance the model until it is stable, and return the resulting state and the cost.

        A rollout that is not paused replaces one pod after another, as long as each new pod becomes Ready. The servers
        of a Ready pod may not have caught up yet.
        """
        state, cost = self._schedule_pods(state if state.held else state._replace(made=state.listed))
        starting = 0
        while not state.held and (candidates := self._find_next_to_replace(state)):
            outcomes = [(*self._replace_pod(state, node, starting), node) for node in candidates]
            state, spent, node = max(outcomes, key=lambda outcome: (outcome[1], outcome[0]))
            cost, starting = cost.plus(spent), 1 << node
        return state, cost


@dataclass(frozen=True, slots=True)
class SearchResult:
    """A search result: the steps, their total cost and the number of states explored.

    ``steps`` is empty if no order was found or no change is needed.
    """

    steps: tuple[ModelStep, ...]
    cost: OrderCost
    states: int


@lru_cache(maxsize=1024)
def find_best_order(change: OrderSearch) -> SearchResult:
    """Return the cheapest sequence of commands that results in the desired members."""
    explorer, explored = Explorer(change.initial_state, (OrderCost(), ())), 0
    for explored, (state, (cost, path)) in enumerate(explorer, 1):
        if change.is_done(state):
            return SearchResult(path, cost, explored)
        if explored == MAX_STATES or not change.target_members:  # A cluster without members is never a valid goal.
            break
        for step in change.list_moves(state):
            explorer.add(step.state, (cost.plus(step.cost), (*path, step)), state)
    return SearchResult((), OrderCost(), explored)
