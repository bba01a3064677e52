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
    rollout_order,
)
from harness.cluster._running_releases import find_deleting_release
from harness.cluster.addresses import join_list, split_list
from harness.procedures import steps
from harness.procedures.plan import find_members_unknown_to_clients, find_write_clients
from harness.procedures.planning import lookup
from harness.procedures.planning.order_search import (
    CommandKind,
    ModelCommand,
    ModelState,
    OrderSearch,
    SearchResult,
    find_best_order,
)
from harness.procedures.steps import Step

STALE_MEMBER_SUFFIX = "'"
"""The suffix that distinguishes a stale member from the live server at the same address in the model."""
NODE_COMMANDS = (
    CommandKind.KICK_NB,
    CommandKind.KICK_SB,
    CommandKind.UNLABEL,
    CommandKind.LABEL,
    CommandKind.KEEP,
    CommandKind.ROLL,
)
ROLLOUT_STEPS = (steps.KeepPodForLast, steps.KeepTogether, steps.RollNextPod)
"""The steps that each rollout needs again. After an interrupted change, a plan can have two rollouts."""

BRAKE = rollout_order.BRAKE


@dataclass(frozen=True, slots=True)
class ChosenOrder:
    """The best sequence of commands for ``change``. ``hosts`` maps the model's node indexes to addresses."""

    change: OrderSearch
    hosts: tuple[str, ...]
    order: SearchResult
    node_ips_by_mask: dict[int, tuple[str, ...]]
    """The addresses of each existing NODE_IPS value, by its bitmask."""

    @property
    def verbs(self) -> list[CommandKind]:
        return [step.command.verb for step in self.order.steps]


def choose_order(view: ClusterView, after: tuple[str, ...]) -> ChosenOrder:
    """Search for the best sequence of commands that leaves exactly the addresses ``after`` as members."""
    hosts, first, lists = build_initial_state(view, after)
    # These members are down only until the leadership of nb moves. The plan waits for them first, so they count as
    # live.
    returning = {*nb_leader.blocked_hosts(view)} & {*after}
    down = [host for host in hosts if host not in returning and _is_down(view, host)]
    has_deletion_cost = rollout_order.has_deletion_cost(view)
    deletes = not view.versions.kube_ovn or bool(find_deleting_release(view))
    both = first.nb & first.sb
    first_nodes = frozenset((env, hosts.index(listed[0])) for env, listed in lists.items() if listed)
    earlier = frozenset(env for env, node in first_nodes if both >> node & 1 and not env >> len(hosts) + 1)
    # With a single member, do not require that NODE_IPS changes before the kick. That order would need two
    # rollouts that both keep the member's pod for last.
    is_single_member = (first.nb | first.sb).bit_count() < 2
    for deletes_database in dict.fromkeys((deletes and not is_single_member, False)):
        change = OrderSearch(
            first,
            _to_mask(hosts, after),
            _to_mask(hosts, down),
            has_deletion_cost,
            deletes_database,
            True,
            earlier,
            first_nodes,
        )
        chosen = ChosenOrder(change, hosts, find_best_order(change), lists)
        if chosen.order.steps:
            break
    return chosen


def _is_down(view: ClusterView, host: str) -> bool:
    """Return whether the node at ``host`` is down, or its member is not live although its pod lists it in NODE_IPS."""
    node = view.node_at(host)
    pod = view.central_pod(node.name) if node is not None and node.ready else None
    if node is None or not node.ready or pod is None or host not in _read_node_ips(pod):
        return node is None or not node.ready
    members = (database for database in DATABASES if host in health.member_hosts(view, database))
    return any(host not in health.live_hosts(view, database) for database in members)


def build_initial_state(
    view: ClusterView, after: tuple[str, ...]
) -> tuple[tuple[str, ...], ModelState, dict[int, tuple[str, ...]]]:
    """Return the hosts that are involved in ovn-central, the initial model state, and each NODE_IPS value in use."""
    central, pods = lookup.require_central(view), [pod for pod in view.pods_of(CENTRAL) if pod.active]
    nb, sb = (_mark_stale_members(health.member_hosts(view, database)) for database in DATABASES)
    labelled = [node.address for node in view.labelled()]
    owners: list[Workload | Pod] = [central, *pods]
    listed = [host for owner in owners for host in _read_node_ips(owner)]
    hosts = tuple(dict.fromkeys([*listed, *after, *nb, *sb, *labelled, *(pod.address for pod in pods if pod.address)]))

    def encode_node_ips(owner: Workload | Pod) -> int:
        """Encode the NODE_IPS of a workload or pod as a bitmask of hosts.

        The bit after the hosts is set if the value has the final addresses in another order. The next bit is set if a
        pod differs from the Deployment's template in some other way. Either difference makes a rollout replace the
        pod.
        """
        is_reordered = {*_read_node_ips(owner)} == {*after} and owner.env.get("NODE_IPS") != join_list(after)
        has_other_changes = any(
            owner.env.get(name) != value for name, value in central.env.items() if name != "NODE_IPS"
        )
        has_other_changes |= isinstance(owner, Pod) and owner.behind
        return _to_mask(hosts, _read_node_ips(owner)) | is_reordered << len(hosts) | has_other_changes << len(hosts) + 1

    def encode_template(owner: Workload | Pod) -> int:
        """Encode NODE_IPS like :func:`encode_node_ips`, with extra bits that identify an outdated pod's ReplicaSet.

        The model needs the ReplicaSet, because a scale-down shrinks the larger one.
        """
        if (env := encode_node_ips(owner)) in (encode_node_ips(central), _to_mask(hosts, after)) or not isinstance(
            owner, Pod
        ):
            return env
        replica_sets = dict.fromkeys(pod.template for pod in pods if encode_node_ips(pod) == env)
        return env | [*replica_sets].index(owner.template) << len(hosts) + 2

    templates = {pod.address: encode_template(pod) for pod in pods if pod.node}
    waiting = [encode_template(pod) for pod in pods if not pod.node]
    common = max(templates.values(), key=[*templates.values()].count, default=encode_template(central))
    state = ModelState(
        nb=_to_mask(hosts, nb),
        sb=_to_mask(hosts, sb),
        pods=tuple(templates.get(host, 0) for host in hosts),
        labels=_to_mask(hosts, labelled),
        listed=encode_template(central),
        made=waiting[0] if waiting else common if central.paused else encode_template(central),
        replicas=central.replicas,
        held=central.paused,
        known=_to_mask(hosts, {*nb, *sb} - find_members_unknown_to_clients(view)) if find_write_clients(view) else -1,
    )
    return hosts, state, {encode_template(owner): _read_node_ips(owner) for owner in owners}


def _read_node_ips(owner: Workload | Pod) -> tuple[str, ...]:
    return split_list(owner.env.get("NODE_IPS", ""))


def _mark_stale_members(hosts: Sequence[str]) -> list[str]:
    """Return ``hosts`` with a suffix on each repeated address, so that a stale member is a separate model node."""
    return [host + STALE_MEMBER_SUFFIX * hosts[:number].count(host) for number, host in enumerate(hosts)]


def _to_mask(hosts: Sequence[str], chosen: Iterable[str]) -> int:
    return sum(1 << hosts.index(host) for host in {*chosen})


def build_pause_steps(addresses: tuple[str, ...]) -> list[Step]:
    """Return steps that set minReadySeconds, pause the rollout and then set NODE_IPS, so that no pod restarts yet."""
    return [
        steps.SetMinReadySeconds(CENTRAL, BRAKE),
        steps.PauseRollout(CENTRAL),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses),
    ]


class StepBuilder:
    """Converts a sequence of model commands to plan steps. ``agents`` holds the steps that update the clients."""

    def __init__(
        self,
        view: ClusterView,
        order: ChosenOrder,
        after: tuple[str, ...],
        agents: Sequence[Step],
        *,
        accept_stall: bool,
    ) -> None:
        self._view = view
        self._chosen = order
        self._change = order.change
        self._hosts = order.hosts
        self._after = after
        self._client_steps = agents
        self._accept_stall = accept_stall
        self._listed = view.node_ips
        self._kept = ""
        self._steps: list[Step] = []

    def build(self) -> list[Step]:
        state = self._change.initial_state
        for command, next_state, _ in self._chosen.order.steps:
            # Several commands need the same preparation, such as the pause. Add those steps only once.
            repeatable = (steps.SetEnv,) if command.verb is CommandKind.LIST else ROLLOUT_STEPS
            for step in (
                *self._release_kicked_nodes(command, state),
                *self._convert_command(command, state, next_state),
            ):
                if isinstance(step, repeatable) or step not in self._steps:
                    self._steps.append(step)
            state = next_state
        return self._steps

    def _get_name(self, node: int) -> str:
        return self._view.name_at(self._hosts[node].rstrip(STALE_MEMBER_SUFFIX))

    def _release_kicked_nodes(self, command: ModelCommand, state: ModelState) -> Iterator[Step]:
        """Yield steps that unlabel each kicked node that still has a pod, and wait for the pod to be NotReady."""
        if command.verb in (CommandKind.KICK_NB, CommandKind.KICK_SB):
            return
        for node in self._change.nodes:
            is_removed = not (state.nb | state.sb | self._change.target_members) >> node & 1
            if is_removed and state.pods[node] and self._view.node_at(self._hosts[node]) is not None:
                yield steps.Unlabel(self._get_name(node), self._view.label[0])
                yield steps.AwaitNotReady(self._get_name(node))

    def _convert_command(self, command: ModelCommand, state: ModelState, next_state: ModelState) -> Iterator[Step]:
        argument, name = command.what, self._get_name(command.what) if command.verb in NODE_COMMANDS else ""
        match command.verb:
            case CommandKind.KICK_NB | CommandKind.KICK_SB:
                yield from self._build_kick_steps(
                    Database.NB if command.verb is CommandKind.KICK_NB else Database.SB, argument
                )
            case CommandKind.UNLABEL:
                yield steps.Unlabel(name, self._view.label[0])
            case CommandKind.LABEL | CommandKind.SCALE if (
                command.verb is CommandKind.LABEL or argument > state.replicas
            ):
                yield steps.Label(name, *self._view.label) if name else steps.Scale(CENTRAL, argument)
                yield from self._build_placement_waits(state, next_state)
            case CommandKind.SCALE:
                yield self._build_scale_down_step(argument, state, next_state)
            case CommandKind.KEEP:
                self._kept = name
                yield steps.KeepPodForLast(name, not self._change.has_deletion_cost, self._find_unconnected_pair(state))
            case CommandKind.HOLD:
                yield from build_pause_steps(())[:2]
            case CommandKind.LIST:
                members = (host for host in self._to_hosts(argument) if host not in self._after)
                known = self._chosen.node_ips_by_mask | {self._change.target_members: self._after}
                self._listed = known.get(argument, (*members, *self._after))
                yield from build_pause_steps(self._listed)
            case CommandKind.TELL:
                yield from self._build_write_client_steps(argument)
            case CommandKind.RELEASE if self._chosen.order.steps[-1].command != command:
                yield steps.ResumeRollout(CENTRAL)
            case CommandKind.ROLL:
                yield from build_pause_steps(self._listed)
                yield from self._build_roll_steps(argument, state, next_state)

    def _build_placement_waits(self, state: ModelState, next_state: ModelState) -> Iterator[Step]:
        """Yield a step that waits for each pod that a new label or replica creates."""
        # The new node's pod must exist before the rollout starts, or the rollout would replace a member's pod first.
        placed = [node for node in self._change.nodes if next_state.pods[node] and not state.pods[node]]
        for node in placed:  # A pod of an old ReplicaSet joins without a rollout if it lists its own node.
            is_member, node_name = (next_state.nb | next_state.sb) >> node & 1, self._get_name(node)
            yield steps.AwaitVoter(node_name, self._hosts[node]) if is_member else steps.AwaitPodOn(node_name)

    def _build_scale_down_step(self, replicas: int, state: ModelState, next_state: ModelState) -> Step:
        rolled = [node for node in self._change.nodes if state.pods[node] != next_state.pods[node] != 0]
        gone = next((host for host in self._hosts if host not in self._after), "")
        return steps.MakeRoom(CENTRAL, replicas, gone) if rolled else steps.ScaleIn(CENTRAL, replicas)

    def _build_write_client_steps(self, mask: int) -> Iterator[Step]:
        """Yield the steps that set OVN_DB_IPS of the write clients to the nodes in ``mask``."""
        addresses = tuple(host for host in self._to_hosts(mask) if not host.endswith(STALE_MEMBER_SUFFIX))
        for workload in find_write_clients(self._view):
            yield steps.SetEnv(workload.kind, workload.name, "OVN_DB_IPS", addresses)
            yield steps.AwaitClients(workload.name)

    def _to_hosts(self, mask: int) -> tuple[str, ...]:
        return tuple(host for node, host in enumerate(self._hosts) if mask >> node & 1)

    def _build_kick_steps(self, database: Database, node: int) -> Iterator[Step]:
        if any(isinstance(step, steps.SetEnv) for step in self._steps):
            yield steps.ConfirmAddresses(self._listed)
        # If NODE_IPS has none of the final addresses, the DaemonSet pods know none of the remaining members. Update
        # them before the kick, or they would lose their connection to sb.
        if self._after and not {*self._after} & {*self._view.node_ips}:
            update_types = (steps.SetEnv, steps.RestartOutdated)
            yield from (
                update
                for update in self._client_steps
                if isinstance(update, update_types) and getattr(update, "kind", "") != "Deployment"
            )
        host = self._hosts[node]
        remove_stale = steps.RemoveStale(database, self._get_name(node), host.rstrip(STALE_MEMBER_SUFFIX))
        yield remove_stale if host.endswith(STALE_MEMBER_SUFFIX) else steps.Remove(database, host)

    def _find_unconnected_pair(self, state: ModelState) -> tuple[str, ...]:
        """Return the addresses of the old and the new node if both are members and no pod's NODE_IPS lists both."""
        old = next((node for node in self._change.nodes if self._get_name(node) == self._kept), -1)
        known = reduce(or_, (env for env in state.pods if old >= 0 and env >> old & 1), 0)
        unlisted = self._to_hosts(state.nb & state.sb & self._change.target_members & ~known)
        return (self._hosts[old], unlisted[0]) if old >= 0 and unlisted else ()

    def _build_roll_steps(self, node: int, state: ModelState, next_state: ModelState) -> Iterator[Step]:
        outdated = len(self._change.find_outdated(state)) or 1  # The last outdated pod can be unscheduled.
        number = state.replicas - outdated + 1
        new = self._to_hosts(
            self._change.find_live(next_state) & ~self._change.find_live(state) & next_state.nb & next_state.sb
        )
        # The node is leaving if it gets no new pod that lists it.
        old_host = "" if new or next_state.pods[node] >> node & 1 else self._hosts[node]
        apart, stall = self._find_unconnected_pair(state), self._accept_stall and state.replicas < 3 and not new
        if apart:
            yield steps.KeepTogether(*apart)
        apart = () if old_host else apart
        yield steps.RollNextPod(number, state.replicas, self._kept, "".join(new[-1:]), old_host, apart, stall)
