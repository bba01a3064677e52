"""Choose the order of commands for a cluster view, and convert that order to plan steps."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise

from harness.cluster import CENTRAL, ClusterView, Database, placement, rollout_order
from harness.cluster.kube_ovn_releases import is_standalone_with_one_address
from harness.cluster.rollout_order import BRAKE
from harness.cluster.running_releases import find_central_releases, find_deleting_release
from harness.procedures import steps
from harness.procedures.plan import find_write_clients
from harness.procedures.planning.order import from_view, kubernetes
from harness.procedures.planning.order.from_view import STALE_MEMBER_SUFFIX
from harness.procedures.planning.order.model import (
    KICKS,
    NO_NODES,
    NO_POD,
    CommandKind,
    ModelCommand,
    ModelState,
    NodeSet,
    Template,
    contains,
    get_addresses,
    get_planned_template,
    has_address,
    members_of_both,
    members_of_either,
    size,
    without,
)
from harness.procedures.planning.order.search import OrderSearch, SearchResult, find_best_order
from harness.procedures.steps import Step

NODE_COMMANDS = (*KICKS, CommandKind.UNLABEL, CommandKind.LABEL, CommandKind.KEEP, CommandKind.ROLL)
"""The commands whose argument is a node."""
ROLLOUT_STEPS = (steps.KeepPodForLast, steps.KeepTogether, steps.RollNextPod)
"""The steps that each rollout needs again. After an interrupted change, a plan can have two rollouts."""


@dataclass(frozen=True, slots=True)
class ChosenOrder:
    """The best sequence of commands for ``change``. ``hosts`` maps the model's node indexes to addresses."""

    change: OrderSearch
    hosts: tuple[str, ...]
    order: SearchResult
    node_ips_by_mask: dict[Template, tuple[str, ...]]
    """The addresses of each existing NODE_IPS value, by its template in the model."""

    @property
    def verbs(self) -> list[CommandKind]:
        return [step.command.verb for step in self.order.steps]

    @property
    def states(self) -> tuple[ModelState, ...]:
        """The initial state, and the state after each command."""
        return self.change.initial_state, *(step.state for step in self.order.steps)

    @property
    def lists_every_voter(self) -> bool:
        """Whether every running pod lists every live voter throughout the change."""
        return all(map(self.change.is_every_voter_listed, self.states))

    @property
    def starts_non_member_with_one_address(self) -> bool:
        """Whether a pod whose NODE_IPS has one address starts on a node that is not a member."""
        return any(self.change.starts_non_member_with_one_address(*pair) for pair in pairwise(self.states))


def choose_order(view: ClusterView, after: tuple[str, ...], *, fewest_restarts: bool = False) -> ChosenOrder:
    """Search for the best sequence of commands that leaves exactly the addresses ``after`` as members."""
    model = from_view.build_initial_model(view, after)
    # On some releases, the leader deletes its database if NODE_IPS is longer than the member list. An unknown release
    # may be one of them.
    leader_can_delete_database = not view.versions.kube_ovn or bool(find_deleting_release(view))
    has_several_members = size(members_of_either(model.state)) > 1
    can_run_standalone = any(map(is_standalone_with_one_address, find_central_releases(view)))
    # With the fewest restarts, the new node's first pod is a copy of the only member's pod, which has one address.
    needs_longer_list = can_run_standalone and not has_several_members
    prefers_lists_first = needs_longer_list or not fewest_restarts
    # The platform restores a reserved label. A restarted member's pod could then start on the old or the new node.
    lists_first = prefers_lists_first and not (leader_can_delete_database or placement.is_reserved(view.label[0]))

    def find_order(*, update_list_before_kick: bool, restart_before_join: bool = False) -> ChosenOrder:
        change = OrderSearch(
            initial_state=model.state,
            target_members=from_view.to_node_set(model.hosts, after),
            dead_nodes=from_view.to_node_set(model.hosts, from_view.find_dead_hosts(view, model.hosts, after)),
            has_deletion_cost=rollout_order.has_deletion_cost(view),
            leader_deletes_database=update_list_before_kick,
            guarded_commands_only=True,
            earlier_node_ips=model.restorable,
            first_nodes=model.first_nodes,
            can_restart_before_join=restart_before_join,
            lists_first=lists_first,
            damaged_nodes=from_view.to_node_set(model.hosts, from_view.find_damaged_hosts(view, model.hosts, after)),
            is_standalone_with_one_address=can_run_standalone,
        )
        order = find_best_order(change)
        return ChosenOrder(change=change, hosts=model.hosts, order=order, node_ips_by_mask=model.node_ips)

    # A node that returns must not start from an old template that lists it first, because it could bootstrap a second
    # cluster. If new pods would get that template, some members have to restart before the node joins.
    non_members = without(from_view.to_node_set(model.hosts, after), members_of_either(model.state))
    returns_first = any(contains(non_members, node) for _, node in model.first_nodes)

    def find_any_order(*, update_list_before_kick: bool) -> ChosenOrder:
        chosen = find_order(update_list_before_kick=update_list_before_kick)
        if chosen.order.steps or not returns_first:
            return chosen
        return find_order(update_list_before_kick=update_list_before_kick, restart_before_join=True)

    # With a single member, updating the list first would need two rollouts that both keep the member's pod for last.
    if leader_can_delete_database and has_several_members:
        chosen = find_any_order(update_list_before_kick=True)
        if chosen.order.steps:
            return chosen
    # The preflight check VERSION decides whether this release allows an order that kicks first.
    return find_any_order(update_list_before_kick=False)


def build_pause_steps(addresses: tuple[str, ...]) -> list[Step]:
    """Return steps that set minReadySeconds, pause the rollout and then set NODE_IPS, so that no pod restarts yet."""
    return [*_build_rollout_control_steps(), steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses=addresses)]


def _build_rollout_control_steps() -> list[Step]:
    # minReadySeconds gives the run time to pause the rollout again after each new pod.
    return [steps.SetMinReadySeconds(CENTRAL, BRAKE), steps.PauseRollout(CENTRAL)]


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
        """The value of NODE_IPS after the steps so far."""
        self._kept = ""
        """The name of the node whose pod is deleted last."""
        self._steps: list[Step] = []

    def build(self) -> list[Step]:
        state = self._change.initial_state
        self._steps += self._await_starting_servers(state)
        for command, next_state, _ in self._chosen.order.steps:
            needed: list[Step] = []
            if command.verb not in KICKS:  # Nothing may run between the kicks from nb and sb.
                needed += self._release_kicked_nodes(state)
            needed += self._convert_command(command, state, next_state)
            # Several commands need the same preparation, such as the pause. Add those steps only once.
            repeatable: tuple[type[Step], ...] = (steps.SetEnv,) if command.verb is CommandKind.LIST else ROLLOUT_STEPS
            if command.verb is CommandKind.SCALE:  # An order can return to an earlier replica count.
                repeatable = (*repeatable, steps.Scale)
            for step in needed:
                if isinstance(step, repeatable) or step not in self._steps:
                    self._steps.append(step)
            state = next_state
        return self._steps

    def _get_name(self, node: int) -> str:
        return self._view.name_at(self._hosts[node].rstrip(STALE_MEMBER_SUFFIX))

    def _to_hosts(self, nodes: NodeSet) -> tuple[str, ...]:
        return tuple(host for node, host in enumerate(self._hosts) if contains(nodes, node))

    def _await_starting_servers(self, state: ModelState) -> Iterator[Step]:
        """Yield a wait for each node that becomes a voter without any command, as after an interrupted scale-up."""
        if not (self._change.lists_first and self._chosen.lists_every_voter):
            return
        settled = kubernetes.settle(self._change, state._replace(paused=True)).state
        for host in self._to_hosts(without(self._change.find_ready(settled), self._change.find_ready(state))):
            yield steps.AwaitVoter(self._view.name_at(host), host)

    def _release_kicked_nodes(self, state: ModelState) -> Iterator[Step]:
        """Yield steps that unlabel each kicked node that still has a pod, and wait for the pod to be NotReady.

        The model treats that pod as NotReady immediately. Until Kubernetes agrees, it could delete a member's pod.
        """
        needed = members_of_either(state) | self._change.target_members
        for node in self._change.nodes:
            if contains(needed, node) or state.pods[node] == NO_POD:
                continue
            if self._view.node_at(self._hosts[node]) is not None:
                yield steps.Unlabel(self._get_name(node), self._view.label[0])
                yield steps.AwaitNotReady(self._get_name(node))

    def _convert_command(self, command: ModelCommand, state: ModelState, next_state: ModelState) -> Iterator[Step]:
        argument = command.what
        match command.verb:
            case CommandKind.KICK_NB:
                yield from self._build_kick_steps(Database.NB, node=argument)
            case CommandKind.KICK_SB:
                yield from self._build_kick_steps(Database.SB, node=argument)
            case CommandKind.UNLABEL:
                yield steps.Unlabel(self._get_name(argument), self._view.label[0])
            case CommandKind.LABEL:
                yield from self._build_join_check(state, next_state)
                yield steps.Label(self._get_name(argument), *self._view.label)
                yield from self._build_placement_waits(state, next_state)
            case CommandKind.SCALE if argument > state.replicas:
                yield from self._build_join_check(state, next_state)
                yield steps.Scale(CENTRAL, argument)
                yield from self._build_placement_waits(state, next_state)
            case CommandKind.SCALE:
                yield self._build_scale_down_step(state, next_state, replicas=argument)
            case CommandKind.KEEP:
                self._kept = self._get_name(argument)
                restarts = not self._change.has_deletion_cost
                yield steps.KeepPodForLast(self._kept, restarts=restarts, apart=self._find_unconnected_pair(state))
            case CommandKind.HOLD:
                yield from _build_rollout_control_steps()
            case CommandKind.LIST:
                self._listed = self._order_node_ips(Template(argument))
                yield from build_pause_steps(self._listed)
            case CommandKind.TELL:
                yield from self._build_write_client_steps(nodes=argument)
            case CommandKind.ROLL:
                yield from build_pause_steps(self._listed)
                yield from self._build_roll_steps(state, next_state, node=argument)
            case CommandKind.RELEASE if self._chosen.order.steps[-1].command != command:
                # The caller adds the final resume, because it may have to set NODE_IPS first.
                yield steps.ResumeRollout(CENTRAL)

    def _order_node_ips(self, template: Template) -> tuple[str, ...]:
        """Return the value of NODE_IPS for ``template``."""
        if template == get_planned_template(self._change.target_members):
            return self._after
        if template in self._chosen.node_ips_by_mask:
            return self._chosen.node_ips_by_mask[template]  # Another order would restart the pods that have this one.
        addresses = get_addresses(template, node_count=len(self._hosts))
        departing = [host for host in self._to_hosts(addresses) if host not in self._after]
        # The first node bootstraps a cluster if it has no file, so it must be a member, and preferably one that stays.
        if self._after[0] in self._to_hosts(members_of_both(self._change.initial_state)):
            return (*self._after, *departing)
        return (*departing, *self._after)

    def _build_join_check(self, state: ModelState, next_state: ModelState) -> Iterator[Step]:
        """Yield a health check if a new pod joins without a rollout. A join raises the quorum before it adds a vote."""
        members = members_of_either(state)
        if self._change.lists_first and members_of_either(next_state) != members:
            down = self._to_hosts(without(members, self._change.find_live(state)))
            can_run_standalone = self._change.is_standalone_with_one_address and size(members) == 1
            yield steps.AwaitInOrder(down, needs_several_addresses=can_run_standalone)

    def _build_placement_waits(self, state: ModelState, next_state: ModelState) -> Iterator[Step]:
        """Yield a step that waits for each pod that a new label or replica creates.

        The new node's pod must exist before the rollout starts, or the rollout would replace a member's pod first.
        """
        for node in self._change.nodes:
            if state.pods[node] != NO_POD or next_state.pods[node] == NO_POD:
                continue
            # A pod of an old ReplicaSet joins without a rollout if it lists its own node.
            # Any other pod exits, even on a member's node, until the rollout has replaced it.
            if contains(members_of_either(next_state), node) and has_address(next_state.pods[node], node):
                yield steps.AwaitVoter(self._get_name(node), self._hosts[node])
            else:
                yield steps.AwaitPodOn(self._get_name(node))

    def _build_scale_down_step(self, state: ModelState, next_state: ModelState, *, replicas: int) -> Step:
        """Return the step that scales down. If that also replaces a pod, the step must guard a member's restart."""
        replaces_pod = any(new not in (NO_POD, old) for old, new in zip(state.pods, next_state.pods, strict=True))
        if not replaces_pod:
            return steps.ScaleIn(CENTRAL, replicas)
        old_host = next((host for host in self._hosts if host not in self._after), "")
        return steps.MakeRoom(CENTRAL, replicas, old_host)

    def _build_write_client_steps(self, nodes: NodeSet) -> Iterator[Step]:
        """Yield the steps that set OVN_DB_IPS of the write clients to ``nodes``."""
        addresses = tuple(host for host in self._to_hosts(nodes) if not host.endswith(STALE_MEMBER_SUFFIX))
        for workload in find_write_clients(self._view):
            yield steps.SetEnv(workload.kind, workload.name, "OVN_DB_IPS", addresses=addresses)
            yield steps.AwaitClients(workload.name)

    def _build_kick_steps(self, database: Database, node: int) -> Iterator[Step]:
        # A kick cannot be undone, so first confirm that no other tool has reverted the addresses.
        if any(isinstance(step, steps.SetEnv) for step in self._steps):
            yield steps.ConfirmAddresses(self._listed)
        # If NODE_IPS has none of the final addresses, the DaemonSet pods know none of the remaining members. Update
        # them before the kick, or they would lose their connection to sb.
        if self._after and set(self._after).isdisjoint(self._view.node_ips):
            yield from filter(_updates_daemonset, self._client_steps)
        host = self._hosts[node]
        if host.endswith(STALE_MEMBER_SUFFIX):
            yield steps.RemoveStale(database, self._get_name(node), host.rstrip(STALE_MEMBER_SUFFIX))
        else:
            yield steps.Remove(database, host)

    def _find_unconnected_pair(self, state: ModelState) -> tuple[str, ...]:
        """Return the addresses of the old and the new node if both are members and no pod's NODE_IPS lists both.

        If each of them led one database, no ovn-northd could reach both leaders.
        """
        old = next((node for node in self._change.nodes if self._get_name(node) == self._kept), None)
        if old is None:
            return ()
        listed_with_old = NO_NODES
        for template in state.pods:
            if has_address(template, old):
                listed_with_old |= get_addresses(template, node_count=len(state.pods))
        remaining_members = members_of_both(state) & self._change.target_members
        unlisted = self._to_hosts(without(remaining_members, listed_with_old))
        if not unlisted:
            return ()
        return self._hosts[old], unlisted[0]

    def _build_roll_steps(self, state: ModelState, next_state: ModelState, *, node: int) -> Iterator[Step]:
        change = self._change
        started = self._to_hosts(without(change.find_ready(next_state), change.find_live(state)))
        new_host = started[-1] if started else ""
        # The node is leaving if it gets no new pod that lists it.
        is_leaving = not new_host and not has_address(next_state.pods[node], node)
        pair = self._find_unconnected_pair(state)
        if pair:
            yield steps.KeepTogether(*pair)
        # With fewer than three replicas, restarting a member costs quorum. Starting the new node does not.
        costs_quorum = state.replicas < 3 and not new_host
        outdated = max(len(change.find_outdated(state)), 1)  # The last outdated pod can be Pending.
        yield steps.RollNextPod(
            number=state.replicas - outdated + 1,
            total=state.replicas,
            last=self._kept,
            newcomer=new_host,
            leaver=self._hosts[node] if is_leaving else "",
            apart=() if is_leaving else pair,
            accept_stall=self._accept_stall and costs_quorum,
        )


def _updates_daemonset(step: Step) -> bool:
    if isinstance(step, steps.SetEnv):
        return step.kind != "Deployment"
    return isinstance(step, steps.RestartOutdated)
