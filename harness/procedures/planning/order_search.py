"""Find the best order of commands for a membership change by searching a small model of Kubernetes and Raft.

The model tracks the members of nb and sb, each node's pod and its NODE_IPS, the labels, the replica count, the rollout
pause, and the addresses that the write clients list. Nondeterministic choices are resolved to the worst case.

Backups, status checks, file cleanup and ovn-controller's addresses are omitted, because they are the same in every
order. Leaders are omitted too, because a server transfers leadership before it is stopped.

See docs/facts.md for the sources on pod deletion order, rollouts and the start script.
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

LIMIT = 20_000
"""The maximum number of states to explore. Reaching it takes a few seconds."""


class Verb(IntEnum):
    """The kinds of commands. Among orders of equal cost, the one whose first commands come first here is chosen."""

    KICK_NB, KICK_SB, UNLABEL, LABEL, SCALE, KEEP, HOLD, LIST, TELL, ROLL, RELEASE = range(11)


class Command(NamedTuple):
    """A command. Depending on the verb, ``what`` is a node index, a replica count or a bitmask of addresses."""

    verb: Verb
    what: int = 0


class Cost(NamedTuple):
    """The cost of an order. Costs are compared field by field, starting with the most severe.

    Attributes:
        without: Seconds without quorum.
        exposed: Seconds during which one more failure would lose quorum.
        early: Kicks in a removal that come before a restart. Penalizing them yields the same order for all cluster
            sizes, which is easier to review.
        restarts: The number of pod restarts.
        commands: The number of commands.
    """

    without: int = 0
    exposed: int = 0
    early: int = 0
    restarts: int = 0
    commands: int = 0

    def plus(self, other: Cost) -> Cost:
        return Cost(*(one + more for one, more in zip(self, other, strict=True)))


class State(NamedTuple):
    """A state of the model. Sets of nodes are represented as bitmasks.

    Attributes:
        pods: The NODE_IPS of the pod on each node, or 0 if the node has no pod.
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
    def of(cls, members: int, nodes: int) -> State:
        """Return the consistent state in which exactly the nodes in ``members`` run ovn-central."""
        pods = tuple(members if members >> node & 1 else 0 for node in range(nodes))
        return cls(members, members, pods, members, members, members, members.bit_count(), known=members)


def _spare(live: int, members: int) -> int:
    """Return the number of server failures that the database can tolerate, or -1 if it has no members."""
    return margin((live & members).bit_count(), members.bit_count()) if members else -1


def _by_chance(before: State, after: State) -> bool:
    """Return whether a new pod could also have been scheduled onto another labeled node that has no pod."""
    free = any(after.labels >> node & 1 and not pod for node, pod in enumerate(after.pods))
    return free and any(new and new != old for old, new in zip(before.pods, after.pods, strict=True))


class Step(NamedTuple):
    """A command, the state after the cluster has settled, and the cost of the transition."""

    command: Command
    state: State
    cost: Cost


@dataclass(frozen=True, slots=True)
class Change:
    """A search problem: get from the state ``first`` to the members ``after`` while the nodes in ``dead`` are down.

    Attributes:
        steered: Whether Kubernetes honors pod deletion costs.
        deletes: Whether a leader deletes its database if it has fewer members than NODE_IPS has addresses.
        careful: Whether to allow only what the guarded steps would do. Otherwise the documented commands are allowed
          too.
        earlier: The NODE_IPS values of existing pods that ``rollout undo`` could restore.
        firsts: Each NODE_IPS value in use, paired with its first node.
    """

    first: State
    after: int
    dead: int = 0
    steered: bool = True
    deletes: bool = False
    careful: bool = False
    earlier: frozenset[int] = frozenset()
    firsts: frozenset[tuple[int, int]] = frozenset()

    @property
    def nodes(self) -> range:
        return range(len(self.first.pods))

    def is_done(self, state: State) -> bool:
        told = not self.after & ~state.known
        return told and state._replace(kept=False, known=self.after) == State.of(self.after, len(state.pods))

    def live(self, state: State) -> int:
        """Return the nodes whose servers run. Kube-OVN's start script exits if NODE_IPS lacks the node's address."""
        return sum(1 << node for node in self.nodes if state.pods[node] >> node & 1) & ~self.dead

    def ready(self, state: State) -> int:
        """Return the nodes whose pod passes its health check, because both servers run and are members."""
        return self.live(state) & state.nb & state.sb

    def unheard(self, state: State) -> int:
        """Return the live members that a write client does not list. Writes would stall if one became the leader."""
        return self.live(state) & (state.nb | state.sb) & ~state.known

    def founds(self, before: State, after: State) -> bool:
        """Return whether the transition could bootstrap a second cluster.

        This can happen if a server without a file starts as the first entry of a NODE_IPS that omits a member. If that
        member is the leader, the start script finds no leader and bootstraps a new cluster.
        """
        starts = self.live(after) & ~self.live(before) & ~(before.nb & before.sb)
        members = before.nb | before.sb
        return any(starts >> node & 1 and after.pods[node] == env and members & ~env for env, node in self.firsts)

    def outdated(self, state: State) -> list[int]:
        return [node for node in self.nodes if state.pods[node] not in (0, state.listed)]

    def _margin(self, state: State, down: int = 0) -> int:
        """Return the lower fault tolerance of the two databases, with the nodes in ``down`` also stopped."""
        live = self.live(state) & ~down
        return min(_spare(live, members) for members in (state.nb, state.sb))

    def _while(self, state: State, seconds: int, down: int = 0) -> Cost:
        left = self._margin(state, down)
        return Cost(seconds * (left < 0), seconds * (left == 0))

    # -- Available commands --

    def moves(self, state: State) -> list[Step]:
        """Return a step for each command that is possible in ``state``."""
        found = [*self._kicks(state), *self._labels(state), *self._scaled(state), *self._rollout(state)]
        if not self.careful:
            return found
        found = [step for step in found if self._is_allowed(state, step.command) and not _by_chance(state, step.state)]
        found = [step for step in found if not self.unheard(step.state) and not self.founds(state, step.state)]
        kicks = [step for step in found if step.command.verb in (Verb.KICK_NB, Verb.KICK_SB)]
        # No other command may run between the kicks from nb and sb.
        return kicks if kicks and (state.nb ^ state.sb) & ~self.after else found

    def _is_allowed(self, state: State, command: Command) -> bool:
        """Return whether the guarded step would run the command now. The rollout is paused first and resumed last."""
        if not state.held and command.verb not in (Verb.HOLD, Verb.TELL):
            return False
        live, ready, both = self.live(state), self.ready(state), state.nb & state.sb
        bit = 1 << command.what if command.verb not in (Verb.LIST, Verb.TELL) else 0
        in_order = not (state.nb | state.sb) & ~live & ~bit  # All other members are running.
        wait = self.after & ~both  # Wait for the new node first, so that the members are unchanged if it never joins.
        match command.verb:
            case Verb.KICK_NB | Verb.KICK_SB:
                left = (state.nb if command.verb is Verb.KICK_NB else state.sb) & ~bit
                lists = [state.pods[node] & (1 << len(state.pods)) - 1 for node in self.nodes if live >> node & 1]
                is_next = command.verb is Verb.KICK_NB or not bit & state.nb
                deleted = self.deletes and any(one.bit_count() > left.bit_count() for one in lists)
                return in_order and is_next and _spare(live, left) >= 0 and not deleted and not (bit & ready and wait)
            case Verb.UNLABEL:
                return state.kept or not bit & (state.nb | state.sb)
            case Verb.KEEP:
                return in_order
            case Verb.ROLL if bit & ready:
                kinds = {state.pods[node] for node in self.outdated(state)}
                kept = state.kept and len(kinds) == 1  # With several old ReplicaSets, the oldest shrinks first.
                certain = kept or not ready & ~self.after or len(self.outdated(state)) == 1
                return in_order and certain and not wait and not bit & self.after & ~state.listed
            case Verb.ROLL:
                return in_order and len(self._next(state)) == 1
            case Verb.RELEASE:
                return self.is_done(state._replace(held=False))
        return True

    def _typed(self, command: Command, state: State, seconds: int = COMMAND, **changes: object) -> Step:
        settled, cost = self._settled(state._replace(**changes))  # type: ignore[arg-type]
        return Step(command, settled, self._while(state, seconds).plus(cost).plus(Cost(commands=1)))

    def _kicks(self, state: State) -> Iterator[Step]:
        """Yield the possible kicks. Kicking a live server costs an extra command for the leadership transfer."""
        live, removes = self.live(state), self.steered and not self.after & ~self.first.nb & ~self.first.sb
        early = removes and any(self.after >> node & 1 and state.pods[node] != self.after for node in self.nodes)
        for verb, name, members in ((Verb.KICK_NB, "nb", state.nb), (Verb.KICK_SB, "sb", state.sb)):
            for node in self.nodes:
                left = members & ~(1 << node)
                if _spare(live, members) >= 0 and left and 1 << node & members & ~self.after:
                    kicked = self._typed(Command(verb, node), state, 0, **{name: left})
                    lives = live >> node & 1
                    more = self._while(kicked.state, KICK).plus(Cost(early=early * lives, commands=lives))
                    yield kicked._replace(cost=kicked.cost.plus(more))

    def _labels(self, state: State) -> Iterator[Step]:
        for node in self.nodes:
            bit = 1 << node
            if bit & (state.labels ^ self.after):
                verb = Verb.UNLABEL if bit & state.labels else Verb.LABEL
                yield self._typed(Command(verb, node), state, labels=state.labels ^ bit)

    def _scaled(self, state: State) -> Iterator[Step]:
        """Yield the possible scale commands. A member's pod may be deleted only if a pending pod takes its node."""
        places = self.after | state.nb | state.sb | sum(1 << node for node in self.nodes if state.pods[node])
        for wanted in sorted({self.after.bit_count(), places.bit_count()} - {state.replicas}):
            pods, made, cost = list(state.pods), state.made, Cost()
            waiting = max(0, state.replicas - sum(map(bool, pods)))
            for _ in range(state.replicas - wanted):
                goes, *others = self._victims(state, pods, waiting)
                member = self._is_ready(state, goes)
                if member:
                    cost = cost.plus(self._while(state, RESTART, down=1 << goes)).plus(Cost(restarts=1))
                stays = (
                    waiting and state.labels >> goes & 1
                    if member
                    else not any(self._is_ready(state, n) for n in others)
                )
                if cost.without or not stays:
                    break
                waiting -= member or goes < 0
                if goes >= 0:
                    pods[goes] = made if member else 0
            else:
                # The larger ReplicaSet grows, or the newer one if they are the same size.
                if wanted > state.replicas and state.held:
                    ranks = {env: (pods.count(env), env == state.listed, env == state.made) for env in pods if env}
                    made = max(ranks, key=ranks.__getitem__, default=made)
                scaled = self._typed(Command(Verb.SCALE, wanted), state, replicas=wanted, pods=tuple(pods), made=made)
                yield scaled._replace(cost=scaled.cost.plus(cost))

    def _is_ready(self, state: State, node: int) -> bool:
        return node >= 0 and bool(self.ready(state) >> node & 1)

    def _victims(self, state: State, pods: list[int], waiting: int) -> list[int]:
        """Return the nodes whose pod a scale-down may delete, most likely first. -1 stands for an unscheduled pod.

        The largest ReplicaSet shrinks, or the older one in a tie. Within it, unscheduled pods are deleted first,
        followed by NotReady pods.
        """
        sizes = {env: pods.count(env) + waiting * (env == state.made) for env in {state.made, *pods} - {0}}
        found = []
        for env in sorted(sizes, key=lambda env: (env == state.listed, env)):
            if sizes[env] == max(sizes.values()):
                own = [node for node in self.nodes if pods[node] == env]
                waits = env == state.made and waiting
                found.append(-1 if waits else min(own, key=lambda node: self._is_ready(state, node), default=-1))
        return found or [-1]

    def _rollout(self, state: State) -> Iterator[Step]:
        """Yield the possible commands that control the rollout or change an address list.

        NODE_IPS always keeps an existing member, because a new node would otherwise bootstrap its own cluster.
        """
        ready, both = self.ready(state), state.nb & state.sb
        if ready & ~self.after and not state.kept:
            kept = self._typed(Command(Verb.KEEP, (ready & ~self.after).bit_length() - 1), state, kept=True)
            for node in self.nodes:
                # Restart pods until the kept pod has been Ready the longest.
                if ready & self.after & 1 << node and not self.steered:
                    restart = self._while(state, RESTART, down=1 << node).plus(Cost(restarts=1))
                    kept = kept._replace(cost=kept.cost.plus(restart))
            yield kept
        wanted = self.after if self.after & both else self.after | both
        for listed in sorted({wanted, *self.earlier} - {state.listed}):
            yield self._typed(Command(Verb.LIST, listed), state, listed=listed)
        if (everybody := state.nb | state.sb | self.after) & ~state.known:
            yield self._typed(Command(Verb.TELL, everybody), state, known=state.known | everybody)
        yield self._typed(Command(Verb.RELEASE if state.held else Verb.HOLD), state, held=not state.held)
        for node in self._next(state) if state.held else ():
            rolled, cost = self._replaced(state, node)
            yield Step(Command(Verb.ROLL, node), rolled, cost.plus(Cost(commands=3)))

    # -- Automatic transitions --

    def _next(self, state: State) -> list[int]:
        """Return the nodes whose pod the rollout may replace next, or none while an updated pod is not Ready.

        NotReady pods come first. After that, the remaining members come before departing members if ``state.kept`` is
        set. Only one node is returned for each group of equivalent pods.
        """
        ready, outdated = self.ready(state), self.outdated(state)
        fresh = [node for node in self.nodes if state.pods[node] and node not in outdated]
        if sum(map(bool, state.pods)) < state.replicas or any(not ready >> node & 1 for node in fresh):
            return []
        if unready := [node for node in outdated if not ready >> node & 1]:
            return unready
        staying = [node for node in outdated if self.after >> node & 1]
        chosen = staying if staying and state.kept else outdated
        alike = {(state.pods[node], state.labels >> node & 1, node in staying): node for node in reversed(chosen)}
        return sorted(alike.values())

    def _replaced(self, state: State, node: int, down: int = 0) -> tuple[State, Cost]:
        """Replace the pod on ``node``, and return the new state and the cost.

        The new pod is scheduled onto a labeled node without a pod, which may be the same node. ``down`` contains the
        servers that are still starting.
        """
        gone = state._replace(pods=(*state.pods[:node], 0, *state.pods[node + 1 :]), made=state.listed)
        placed, cost = self._placed(gone, waited=True)
        restarted = Cost(restarts=self.live(state) >> node & 1)
        return placed, self._while(state, RESTART, down | 1 << node).plus(restarted).plus(cost)

    def _placed(self, state: State, *, waited: bool = False) -> tuple[State, Cost]:
        """Schedule the pending pods, and add the servers that can join. Return the new state and the cost.

        The cost includes the servers' startup time, unless ``waited`` means that the caller already counts it.
        """
        pods, cost = list(state.pods), Cost()
        # The pods can be scheduled onto a dead node, so assume that they are.
        for node in sorted(self.nodes, key=lambda node: not self.dead >> node & 1):
            if state.labels >> node & 1 and not pods[node] and sum(map(bool, pods)) < state.replicas:
                pods[node] = state.made
                if state.made >> node & 1 and not waited:
                    cost = cost.plus(self._while(state, RESTART, down=1 << node))
        state = state._replace(pods=tuple(pods))
        both = state.nb & state.sb
        joining = sum(1 << node for node in self.nodes if pods[node] & both) & self.live(state) & self.after
        if joining & ~both and self._margin(state) >= 0:
            state = state._replace(nb=state.nb | joining, sb=state.sb | joining)
            # A joining server counts as a member before it has caught up.
            cost = cost.plus(self._while(state, JOIN, down=joining & ~both))
        return state, cost

    def _settled(self, state: State) -> tuple[State, Cost]:
        """Advance the model until it is stable, and return the resulting state and the cost.

        A rollout that is not paused replaces one pod after another, as long as each new pod becomes Ready. The servers
        of a Ready pod may not have caught up yet.
        """
        state, cost = self._placed(state if state.held else state._replace(made=state.listed))
        late = 0
        while not state.held and (next_ones := self._next(state)):
            ways = [(*self._replaced(state, node, late), node) for node in next_ones]
            state, spent, node = max(ways, key=lambda way: (way[1], way[0]))
            cost, late = cost.plus(spent), 1 << node
        return state, cost


@dataclass(frozen=True, slots=True)
class Order:
    """A search result: the steps, their total cost and the number of states explored.

    ``steps`` is empty if no order was found or no change is needed.
    """

    steps: tuple[Step, ...]
    cost: Cost
    states: int


@lru_cache(maxsize=1024)
def best(change: Change) -> Order:
    """Return the cheapest order that results in the desired members."""
    found, looked = Explorer(change.first, (Cost(), ())), 0
    for looked, (state, (cost, typed)) in enumerate(found, 1):
        if change.is_done(state):
            return Order(typed, cost, looked)
        if looked == LIMIT or not change.after:  # A cluster without members is never a valid goal.
            break
        for step in change.moves(state):
            found.add(step.state, (cost.plus(step.cost), (*typed, step)), state)
    return Order((), Cost(), looked)
