"""Convert a cluster view to the model of the order search, and convert the best order to plan steps."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import reduce
from operator import or_

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Database,
    Pod,
    Workload,
    health,
    nb_leader,
    preflight,
    rollout_order,
)
from harness.cluster.addresses import join_list, split_list
from harness.procedures import steps
from harness.procedures.diagnosis import plan_checks
from harness.procedures.plan import unknown_to_writers, writers
from harness.procedures.planning import lookup
from harness.procedures.planning.order_search import Change, Command, Order, State, Verb, best
from harness.procedures.steps import Step

GHOST = "'"
OF_NODES = (Verb.KICK_NB, Verb.KICK_SB, Verb.UNLABEL, Verb.LABEL, Verb.KEEP, Verb.ROLL)

BRAKE = 30
"""The minReadySeconds value during a controlled rollout.

It leaves time for the pause to take effect, and is far below the progress deadline of 600 s.
"""


@dataclass(frozen=True, slots=True)
class Found:
    """The search result for ``change``. ``hosts`` maps the model's node indexes to addresses."""

    change: Change
    hosts: tuple[str, ...]
    order: Order
    lists: dict[int, tuple[str, ...]]
    """The addresses of each existing NODE_IPS value, by its bitmask."""

    @property
    def verbs(self) -> list[Verb]:
        return [step.command.verb for step in self.order.steps]


def found(view: ClusterView, after: tuple[str, ...]) -> Found:
    """Search for the best order that results in the members ``after``."""
    hosts, first, lists = seen(view, after)
    returning = {*nb_leader.blocked_hosts(view)} & {*after}  # The plan waits for these first.
    down = [host for host in hosts if host not in returning and _is_down(view, host)]
    steered = rollout_order.has_deletion_cost(view)
    deletes = plan_checks.version(view, kick_first=True)[0].verdict != preflight.OK
    both = first.nb & first.sb
    firsts = frozenset((env, hosts.index(listed[0])) for env, listed in lists.items() if listed)
    earlier = frozenset(env for env, node in firsts if both >> node & 1 and not env >> len(hosts) + 1)
    alone = (first.nb | first.sb).bit_count() < 2  # A single member's pod could not be kept for last twice.
    for bad in dict.fromkeys((deletes and not alone, False)):
        change = Change(first, _mask(hosts, after), _mask(hosts, down), steered, bad, True, earlier, firsts)
        made = Found(change, hosts, best(change), lists)
        if made.order.steps:
            break
    return made


def _is_down(view: ClusterView, host: str) -> bool:
    """Return whether the node at ``host`` is down, or its member is not live although its pod lists it in NODE_IPS."""
    node = view.node_at(host)
    pod = view.central_pod(node.name) if node is not None and node.ready else None
    if node is None or not node.ready or pod is None or host not in _addresses(pod):
        return node is None or not node.ready
    members = (database for database in DATABASES if host in health.member_hosts(view, database))
    return any(host not in health.live_hosts(view, database) for database in members)


def seen(view: ClusterView, after: tuple[str, ...]) -> tuple[tuple[str, ...], State, dict[int, tuple[str, ...]]]:
    """Return the hosts that are involved in ovn-central, the initial model state, and each NODE_IPS value in use."""
    central, pods = lookup.central(view), [pod for pod in view.pods_of(CENTRAL) if pod.active]
    nb, sb = (_apart(health.member_hosts(view, database)) for database in DATABASES)
    labelled = [node.address for node in view.labelled()]
    kinds: list[Workload | Pod] = [central, *pods]
    listed = [host for one in kinds for host in _addresses(one)]
    hosts = tuple(dict.fromkeys([*listed, *after, *nb, *sb, *labelled, *(pod.address for pod in pods if pod.address)]))

    def listing(one: Workload | Pod) -> int:
        """Encode NODE_IPS as a bitmask. Extra bits mark a different order than ``after``, or other template changes."""
        other = {*_addresses(one)} == {*after} and one.env.get("NODE_IPS") != join_list(after)
        strange = any(one.env.get(name) != value for name, value in central.env.items() if name != "NODE_IPS")
        strange |= isinstance(one, Pod) and one.behind
        return _mask(hosts, _addresses(one)) | other << len(hosts) | strange << len(hosts) + 1

    def made(one: Workload | Pod) -> int:
        """Extend the encoding to distinguish outdated pods of different ReplicaSets, because the larger set shrinks."""
        if (env := listing(one)) in (listing(central), _mask(hosts, after)) or not isinstance(one, Pod):
            return env
        sets = dict.fromkeys(pod.template for pod in pods if listing(pod) == env)
        return env | [*sets].index(one.template) << len(hosts) + 2

    there = {pod.address: made(pod) for pod in pods if pod.node}
    waiting = [made(pod) for pod in pods if not pod.node]
    common = max(there.values(), key=[*there.values()].count, default=made(central))
    state = State(
        nb=_mask(hosts, nb),
        sb=_mask(hosts, sb),
        pods=tuple(there.get(host, 0) for host in hosts),
        labels=_mask(hosts, labelled),
        listed=made(central),
        made=waiting[0] if waiting else common if central.paused else made(central),
        replicas=central.replicas,
        held=central.paused,
        known=_mask(hosts, {*nb, *sb} - unknown_to_writers(view)) if writers(view) else -1,
    )
    return hosts, state, {made(one): _addresses(one) for one in kinds}


def _addresses(one: Workload | Pod) -> tuple[str, ...]:
    return split_list(one.env.get("NODE_IPS", ""))


def _apart(hosts: Sequence[str]) -> list[str]:
    """Return ``hosts`` with a suffix on each repeated address, so that stale members become hosts without a pod."""
    return [host + GHOST * hosts[:number].count(host) for number, host in enumerate(hosts)]


def _mask(hosts: Sequence[str], chosen: Iterable[str]) -> int:
    return sum(1 << hosts.index(host) for host in {*chosen})


def hold(addresses: tuple[str, ...]) -> list[Step]:
    """Return steps that set minReadySeconds, pause the rollout and then set NODE_IPS, so that no pod restarts yet."""
    return [
        steps.SetMinReadySeconds(CENTRAL, BRAKE),
        steps.PauseRollout(CENTRAL),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses),
    ]


class Writer:
    """A converter from an order to plan steps. ``agents`` contains the steps that update the clients of ovn-central."""

    def __init__(
        self, view: ClusterView, order: Found, after: tuple[str, ...], agents: Sequence[Step], *, accept_stall: bool
    ) -> None:
        self._view = view
        self._found = order
        self._change = order.change
        self._hosts = order.hosts
        self._after = after
        self._agents = agents
        self._accept_stall = accept_stall
        self._listed = view.node_ips
        self._kept = ""
        self._steps: list[Step] = []

    def steps(self) -> list[Step]:
        state = self._change.first
        for command, then, _ in self._found.order.steps:
            # Only these steps may be repeated.
            again = steps.SetEnv if command.verb is Verb.LIST else steps.KeepTogether
            for step in (*self._leavers(command, state), *self._written(command, state, then)):
                if isinstance(step, again) or step not in self._steps:
                    self._steps.append(step)
            state = then
        return self._steps

    def _name(self, node: int) -> str:
        return self._view.name_at(self._hosts[node].rstrip(GHOST))

    def _leavers(self, command: Command, state: State) -> Iterator[Step]:
        """Yield steps that unlabel each kicked node that still has a pod, and wait for the pod to be NotReady."""
        if command.verb in (Verb.KICK_NB, Verb.KICK_SB):
            return
        for node in self._change.nodes:
            out = not (state.nb | state.sb | self._change.after) >> node & 1
            if out and state.pods[node] and self._view.node_at(self._hosts[node]) is not None:
                yield steps.Unlabel(self._name(node), self._view.label[0])
                yield steps.AwaitNotReady(self._name(node))

    def _written(self, command: Command, state: State, then: State) -> Iterator[Step]:
        what, name = command.what, self._name(command.what) if command.verb in OF_NODES else ""
        # The new node's pod must exist before the rollout starts, or the rollout would replace a member's pod first.
        placed = [node for node in self._change.nodes if then.pods[node] and not state.pods[node]]
        match command.verb:
            case Verb.KICK_NB | Verb.KICK_SB:
                yield from self._kicked(Database.NB if command.verb is Verb.KICK_NB else Database.SB, what)
            case Verb.UNLABEL:
                yield steps.Unlabel(name, self._view.label[0])
            case Verb.LABEL | Verb.SCALE if command.verb is Verb.LABEL or what > state.replicas:
                yield steps.Label(name, *self._view.label) if name else steps.Scale(CENTRAL, what)
                for node in placed:  # A pod of an old ReplicaSet joins without a rollout if it lists its own node.
                    is_member, at = (then.nb | then.sb) >> node & 1, self._name(node)
                    yield steps.AwaitVoter(at, self._hosts[node]) if is_member else steps.AwaitPodOn(at)
            case Verb.SCALE:
                rolled = [node for node in self._change.nodes if state.pods[node] != then.pods[node] != 0]
                gone = next((host for host in self._hosts if host not in self._after), "")
                yield steps.MakeRoom(CENTRAL, what, gone) if rolled else steps.ScaleIn(CENTRAL, what)
            case Verb.KEEP:
                self._kept = name
                yield steps.KeepPodForLast(name, not self._change.steered, self._apart(state))
            case Verb.HOLD:
                yield from hold(())[:2]
            case Verb.LIST:
                members = (host for host in self._among(what) if host not in self._after)
                known = self._found.lists | {self._change.after: self._after}
                self._listed = known.get(what, (*members, *self._after))
                yield from hold(self._listed)
            case Verb.TELL:
                for workload in writers(self._view):
                    addresses = tuple(host for host in self._among(what) if not host.endswith(GHOST))
                    yield steps.SetEnv(workload.kind, workload.name, "OVN_DB_IPS", addresses)
                    yield steps.AwaitClients(workload.name)
            case Verb.RELEASE if self._found.order.steps[-1].command != command:
                yield steps.ResumeRollout(CENTRAL)
            case Verb.ROLL:
                yield from hold(self._listed)
                yield from self._rolled(what, state, then)

    def _among(self, mask: int) -> tuple[str, ...]:
        return tuple(host for node, host in enumerate(self._hosts) if mask >> node & 1)

    def _kicked(self, database: Database, node: int) -> Iterator[Step]:
        if any(isinstance(step, steps.SetEnv) for step in self._steps):
            yield steps.ConfirmAddresses(self._listed)
        # The DaemonSet pods list none of the remaining members.
        if self._after and not {*self._after} & {*self._view.node_ips}:
            told = (steps.SetEnv, steps.RestartOutdated)
            yield from (a for a in self._agents if isinstance(a, told) and getattr(a, "kind", "") != "Deployment")
        host = self._hosts[node]
        ghost = steps.RemoveStale(database, self._name(node), host.rstrip(GHOST))
        yield ghost if host.endswith(GHOST) else steps.Remove(database, host)

    def _apart(self, state: State) -> tuple[str, ...]:
        """Return the addresses of the old and the new node if both are members and no pod's NODE_IPS lists both."""
        old = next((node for node in self._change.nodes if self._name(node) == self._kept), -1)
        known = reduce(or_, (env for env in state.pods if old >= 0 and env >> old & 1), 0)
        strange = self._among(state.nb & state.sb & self._change.after & ~known)
        return (self._hosts[old], strange[0]) if old >= 0 and strange else ()

    def _rolled(self, node: int, state: State, then: State) -> Iterator[Step]:
        number = state.replicas - len(self._change.outdated(state)) + 1
        new = self._among(self._change.live(then) & ~self._change.live(state) & then.nb & then.sb)
        # The node is leaving if it gets no new pod that lists it.
        leaver = "" if new or then.pods[node] >> node & 1 else self._hosts[node]
        apart, stall = self._apart(state), self._accept_stall and state.replicas < 3 and not new
        if apart:
            yield steps.KeepTogether(*apart)
        apart = () if leaver else apart
        yield steps.RollNextPod(number, state.replicas, self._kept, "".join(new[-1:]), leaver, apart, stall)
