"""The best order of commands that changes the members of ovn-central, found by looking at every order.

A small model of Kubernetes and raft: which servers are configured in nb and in sb, on which nodes pods run and with
which NODE_IPS, labels, replicas, whether the rollout is held, and whose addresses the writing clients have. What chance
decides goes the worst way. Backups, looks, cleared files and ovn-controller's addresses are the same in each order, and
left out. So are leaders: a server hands over before it is stopped.

Sources: docs/facts.md (which pod goes, rollouts, the start script).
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
"""Seconds that a pod's restart, a kick, a newcomer's first entries and any other command take."""

LIMIT = 20_000
"""So many states are looked at before the search gives up: some seconds."""


class Verb(IntEnum):
    """What may be typed. Of orders that cost the same, the one is taken whose first commands stand first here."""

    KICK_NB, KICK_SB, UNLABEL, LABEL, SCALE, KEEP, HOLD, LIST, TELL, ROLL, RELEASE = range(11)


class Command(NamedTuple):
    """``what`` is a node, the replicas, or a set of addresses."""

    verb: Verb
    what: int = 0


class Cost(NamedTuple):
    """What an order costs, the worst first: seconds without a majority, seconds in which one more failure would cost
    it, kicks of a removal that come before a restart (one order for all sizes is easier to approve), restarted pods,
    commands."""

    without: int = 0
    exposed: int = 0
    early: int = 0
    restarts: int = 0
    commands: int = 0

    def plus(self, other: Cost) -> Cost:
        return Cost(*(one + more for one, more in zip(self, other, strict=True)))


class State(NamedTuple):
    """Sets of nodes are masks. ``pods`` has the NODE_IPS of the pod on each node, 0 where there is none; ``listed`` is
    that of the Deployment, and ``made`` what new pods get: a held rollout makes them as before. ``kept``: the pods of
    leaving nodes go last. ``known``: the nodes whose address every client that writes has; -1 without such clients."""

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
        """Everything agrees on ``members``."""
        pods = tuple(members if members >> node & 1 else 0 for node in range(nodes))
        return cls(members, members, pods, members, members, members, members.bit_count(), known=members)


def _spare(live: int, members: int) -> int:
    """How many servers may still fail; -1 where nobody is a member."""
    return margin((live & members).bit_count(), members.bit_count()) if members else -1


def _by_chance(before: State, after: State) -> bool:
    """Whether a new pod could as well have gone to another node that has the label and none."""
    free = any(after.labels >> node & 1 and not pod for node, pod in enumerate(after.pods))
    return free and any(new and new != old for old, new in zip(before.pods, after.pods, strict=True))


class Step(NamedTuple):
    """A command, the cluster when all has settled, and what that costs."""

    command: Command
    state: State
    cost: Cost


@dataclass(frozen=True, slots=True)
class Change:
    """From ``first`` to the members ``after``, while the nodes ``dead`` are down.

    ``steered``: Kubernetes heeds the deletion cost of a pod. ``deletes``: a leader that has fewer servers than NODE_IPS
    has addresses deletes its database. ``careful``: only what the guarded steps would do, otherwise also what the
    documentation does. ``earlier``: each NODE_IPS that pods have and that `rollout undo` may bring back. ``firsts``:
    each NODE_IPS in use, with the node that it begins with.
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
        """The nodes whose servers run: Kube-OVN's start script ends where NODE_IPS lacks the node's own address."""
        return sum(1 << node for node in self.nodes if state.pods[node] >> node & 1) & ~self.dead

    def ready(self, state: State) -> int:
        """The nodes whose pod passes its health check: both servers run and are members."""
        return self.live(state) & state.nb & state.sb

    def unheard(self, state: State) -> int:
        """The nodes that may lead, and that a client does not know: its writes would wait."""
        return self.live(state) & (state.nb | state.sb) & ~state.known

    def founds(self, before: State, after: State) -> bool:
        """Whether a server starts without a file as the first of its NODE_IPS, which lacks a member. If that member
        leads, the start script finds no leader, and founds a second cluster."""
        starts = self.live(after) & ~self.live(before) & ~(before.nb & before.sb)
        members = before.nb | before.sb
        return any(starts >> node & 1 and after.pods[node] == env and members & ~env for env, node in self.firsts)

    def outdated(self, state: State) -> list[int]:
        return [node for node in self.nodes if state.pods[node] not in (0, state.listed)]

    def _margin(self, state: State, down: int = 0) -> int:
        """How many servers may still fail, in the database that can spare fewer."""
        live = self.live(state) & ~down
        return min(_spare(live, members) for members in (state.nb, state.sb))

    def _while(self, state: State, seconds: int, down: int = 0) -> Cost:
        left = self._margin(state, down)
        return Cost(seconds * (left < 0), seconds * (left == 0))

    # -- what may be typed ------------------------------------------------------------------------------------------

    def moves(self, state: State) -> list[Step]:
        """Each command that may be typed now."""
        found = [*self._kicks(state), *self._labels(state), *self._scaled(state), *self._rollout(state)]
        if not self.careful:
            return found
        found = [step for step in found if self._is_allowed(state, step.command) and not _by_chance(state, step.state)]
        found = [step for step in found if not self.unheard(step.state) and not self.founds(state, step.state)]
        kicks = [step for step in found if step.command.verb in (Verb.KICK_NB, Verb.KICK_SB)]
        return kicks if kicks and (state.nb ^ state.sb) & ~self.after else found  # nothing comes between nb and sb

    def _is_allowed(self, state: State, command: Command) -> bool:
        """Whether the guarded step for it would do it now: the rollout is held first, and let go last."""
        if not state.held and command.verb not in (Verb.HOLD, Verb.TELL):
            return False
        live, ready, both = self.live(state), self.ready(state), state.nb & state.sb
        bit = 1 << command.what if command.verb not in (Verb.LIST, Verb.TELL) else 0
        in_order = not (state.nb | state.sb) & ~live & ~bit  # all other members run
        wait = self.after & ~both  # for a newcomer: if it never votes, nothing was done to the members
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
                kept = state.kept and len(kinds) == 1  # of several old ReplicaSets the oldest shrinks first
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
        """A server that lives is asked to hand over first, which is one more command."""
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
        """``kubectl scale``. A member's pod may only go if one that waits takes its node."""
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
                if wanted > state.replicas and state.held:  # the bigger ReplicaSet grows, of equal ones the newer
                    ranks = {env: (pods.count(env), env == state.listed, env == state.made) for env in pods if env}
                    made = max(ranks, key=ranks.__getitem__, default=made)
                scaled = self._typed(Command(Verb.SCALE, wanted), state, replicas=wanted, pods=tuple(pods), made=made)
                yield scaled._replace(cost=scaled.cost.plus(cost))

    def _is_ready(self, state: State, node: int) -> bool:
        return node >= 0 and bool(self.ready(state) >> node & 1)

    def _victims(self, state: State, pods: list[int], waiting: int) -> list[int]:
        """Nodes from which a scale-in may take the pod, the likeliest first; -1 is a pod without a node. The biggest
        ReplicaSet shrinks, of equal ones the older; pods without a node go first, then pods that are not Ready."""
        sizes = {env: pods.count(env) + waiting * (env == state.made) for env in {state.made, *pods} - {0}}
        found = []
        for env in sorted(sizes, key=lambda env: (env == state.listed, env)):
            if sizes[env] == max(sizes.values()):
                own = [node for node in self.nodes if pods[node] == env]
                waits = env == state.made and waiting
                found.append(-1 if waits else min(own, key=lambda node: self._is_ready(state, node), default=-1))
        return found or [-1]

    def _rollout(self, state: State) -> Iterator[Step]:
        """Commands about the rollout. NODE_IPS has a member in it, or a newcomer would found a cluster of its own."""
        ready, both = self.ready(state), state.nb & state.sb
        if ready & ~self.after and not state.kept:
            kept = self._typed(Command(Verb.KEEP, (ready & ~self.after).bit_length() - 1), state, kept=True)
            for node in self.nodes:
                if ready & self.after & 1 << node and not self.steered:  # until the other pod is the longest Ready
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

    # -- what follows by itself -------------------------------------------------------------------------------------

    def _next(self, state: State) -> list[int]:
        """Nodes whose pod the rollout may replace next: first pods that are not Ready; then, if leaving nodes go last,
        pods of staying nodes. Of pods that are alike one is enough. None while a new pod is not Ready."""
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
        """Another pod in place of the one on ``node``: on that node if it has the label, or on a free one that has.
        ``down``: servers that are still starting."""
        gone = state._replace(pods=(*state.pods[:node], 0, *state.pods[node + 1 :]), made=state.listed)
        placed, cost = self._placed(gone, waited=True)
        restarted = Cost(restarts=self.live(state) >> node & 1)
        return placed, self._while(state, RESTART, down | 1 << node).plus(restarted).plus(cost)

    def _placed(self, state: State, *, waited: bool = False) -> tuple[State, Cost]:
        """Pods that wait get a node, and servers that may join do. The time that servers take to start is counted,
        unless it is ``waited`` for them already."""
        pods, cost = list(state.pods), Cost()
        for node in sorted(self.nodes, key=lambda node: not self.dead >> node & 1):  # its pods tolerate a dead node
            if state.labels >> node & 1 and not pods[node] and sum(map(bool, pods)) < state.replicas:
                pods[node] = state.made
                if state.made >> node & 1 and not waited:
                    cost = cost.plus(self._while(state, RESTART, down=1 << node))
        state = state._replace(pods=tuple(pods))
        both = state.nb & state.sb
        joining = sum(1 << node for node in self.nodes if pods[node] & both) & self.live(state) & self.after
        if joining & ~both and self._margin(state) >= 0:
            state = state._replace(nb=state.nb | joining, sb=state.sb | joining)
            cost = cost.plus(self._while(state, JOIN, down=joining & ~both))  # it counts before it has anything
        return state, cost

    def _settled(self, state: State) -> tuple[State, Cost]:
        """A rollout that nobody holds replaces one pod after the other, as long as each new one gets Ready. By then its
        servers may not have caught up."""
        state, cost = self._placed(state if state.held else state._replace(made=state.listed))
        late = 0
        while not state.held and (next_ones := self._next(state)):
            ways = [(*self._replaced(state, node, late), node) for node in next_ones]
            state, spent, node = max(ways, key=lambda way: (way[1], way[0]))
            cost, late = cost.plus(spent), 1 << node
        return state, cost


@dataclass(frozen=True, slots=True)
class Order:
    """Steps and what they cost together; ``states`` were looked at. No steps: there is no order within the model."""

    steps: tuple[Step, ...]
    cost: Cost
    states: int


@lru_cache(maxsize=1024)
def best(change: Change) -> Order:
    """The cheapest order that ends with the members that are wanted."""
    found, looked = Explorer(change.first, (Cost(), ())), 0
    for looked, (state, (cost, typed)) in enumerate(found, 1):
        if change.is_done(state):
            return Order(typed, cost, looked)
        if looked == LIMIT or not change.after:  # no order is for a cluster without members
            break
        for step in change.moves(state):
            found.add(step.state, (cost.plus(step.cost), (*typed, step)), state)
    return Order((), Cost(), looked)
