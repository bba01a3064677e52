"""The states, commands and costs of the order search.

Sets of nodes are bitmasks, because the search hashes and compares thousands of states, for which integers are fastest.

A node is an index. ``a & b`` is the intersection of two sets, ``a | b`` is their union, and ``a ^ b`` has the nodes
that are in only one of them.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import NamedTuple, NewType

from harness.cluster.health import majority, margin

NodeSet = int

NO_NODES: NodeSet = 0
EVERY_NODE: NodeSet = -1

# The modeled durations, in seconds.
RESTART = 30
KICK = 2
JOIN = 2
"""The time that a new member needs to catch up."""
COMMAND = 1
"""The duration of any other command."""

Template = NewType("Template", int)
"""A pod template. Pods belong to the same ReplicaSet if their templates are equal.

Templates with the same addresses can still differ, so do not compare one with a :data:`NodeSet`. Use the functions
below. The value is an integer, because :class:`ModelState` is public and the search hashes it often.
"""
NO_POD = Template(0)


def only(node: int) -> NodeSet:
    return 1 << node


def to_set(nodes: Iterable[int]) -> NodeSet:
    result = NO_NODES
    for node in nodes:
        result |= 1 << node
    return result


def contains(nodes: NodeSet, node: int) -> bool:
    return ((nodes >> node) & 1) == 1


def without(nodes: NodeSet, removed: NodeSet) -> NodeSet:
    return nodes & ~removed


def is_subset(nodes: NodeSet, superset: NodeSet) -> bool:
    return (nodes & ~superset) == NO_NODES


def size(nodes: NodeSet) -> int:
    return nodes.bit_count()


def number_template(addresses: NodeSet, *, variant: int, node_count: int) -> Template:
    """Return the template with ``addresses``. Variant 0 is the one that the plan itself would set."""
    possible_sets: int = 2**node_count
    return Template(variant * possible_sets + addresses)


def get_planned_template(addresses: NodeSet) -> Template:
    """Return the template that results if the plan sets NODE_IPS to ``addresses``. This is variant 0."""
    return Template(addresses)


def has_address(template: Template, node: int) -> bool:
    """Return whether the template's NODE_IPS has the address of ``node``."""
    return contains(template, node)


def get_addresses(template: Template, *, node_count: int) -> NodeSet:
    possible_sets: int = 2**node_count
    return template % possible_sets


class CommandKind(IntEnum):
    """The kinds of commands in the model.

    If two command sequences cost the same, the search prefers the one whose early commands are declared first here.
    """

    KICK_NB = 0
    """Remove a member from nb."""
    KICK_SB = 1
    """Remove a member from sb."""
    UNLABEL = 2
    LABEL = 3
    SCALE = 4
    """Set the replica count."""
    KEEP = 5
    """Make the rollout delete a departing member's pod last."""
    HOLD = 6
    """Pause the rollout."""
    LIST = 7
    """Set NODE_IPS."""
    TELL = 8
    """Set OVN_DB_IPS of the write clients."""
    ROLL = 9
    """Let the paused rollout replace one pod."""
    RELEASE = 10
    """Resume the rollout."""


KICKS = (CommandKind.KICK_NB, CommandKind.KICK_SB)


class ModelCommand(NamedTuple):
    """A command in the model, with the kind ``verb`` and the argument ``what``.

    The argument is a replica count for SCALE, a template for LIST, and a set of nodes for TELL. For the other commands
    that take an argument, it is a node.
    """

    verb: CommandKind
    what: int = 0


class OrderCost(NamedTuple):
    """The cost of a sequence of commands. Costs are compared field by field, starting with the most severe.

    Attributes:
        without: Seconds without quorum.
        unlisted: The number of periods in which a running pod does not list a live voter. If that voter becomes the
          leader while the run is stopped, sb can stall until an operator acts. A run can be stopped for any length of
          time, so this is not measured in seconds. It counts only with ``lists_first``.
        exposed: Seconds during which one more failure would lose quorum.
        early: The number of commands that come earlier than in the usual order. Penalizing them gives a change the
          same order for all cluster sizes and after a resume, which is easier to review.
        restarts: The number of pod restarts.
        commands: The number of commands.
    """

    without: int = 0
    unlisted: int = 0
    exposed: int = 0
    early: int = 0
    restarts: int = 0
    commands: int = 0

    def plus(self, other: OrderCost) -> OrderCost:
        return OrderCost(
            without=self.without + other.without,
            unlisted=self.unlisted + other.unlisted,
            exposed=self.exposed + other.exposed,
            early=self.early + other.early,
            restarts=self.restarts + other.restarts,
            commands=self.commands + other.commands,
        )


NO_COST = OrderCost()


class ModelState(NamedTuple):
    """A state of the model.

    Attributes:
        nb: The members of nb.
        sb: The members of sb.
        pods: For each node, the template of its pod, or :data:`NO_POD`.
        labels: The nodes that have the ovn-central label.
        listed: The template of the Deployment.
        made: The template that new pods get. While the rollout is paused, this can be the previous one.
        paused: Whether the rollout is paused.
        kept: Whether the pods of departing members are deleted last.
        known: The nodes that every write client lists. Without write clients, that is every node.
    """

    nb: NodeSet
    sb: NodeSet
    pods: tuple[Template, ...]
    labels: NodeSet
    listed: Template
    made: Template
    replicas: int
    paused: bool = False
    kept: bool = False
    known: NodeSet = EVERY_NODE

    @classmethod
    def from_members(cls, members: NodeSet, nodes: int) -> ModelState:
        """Return the consistent state in which exactly the nodes in ``members`` run ovn-central."""
        template = get_planned_template(members)
        return cls(
            nb=members,
            sb=members,
            pods=tuple(template if contains(members, node) else NO_POD for node in range(nodes)),
            labels=members,
            listed=template,
            made=template,
            replicas=size(members),
            known=members,
        )


def members_of_both(state: ModelState) -> NodeSet:
    return state.nb & state.sb


def members_of_either(state: ModelState) -> NodeSet:
    return state.nb | state.sb


def count_pods(pods: Sequence[Template]) -> int:
    """Return the number of pods that are scheduled onto a node."""
    return len(pods) - pods.count(NO_POD)


def count_tolerated_failures(*, live: NodeSet, members: NodeSet) -> int:
    """Return the number of server failures that a database can tolerate. It is negative without quorum."""
    if members == NO_NODES:
        return -1
    return margin(size(live & members), size(members))


class ModelStep(NamedTuple):
    """A command, the state after the cluster has settled, and the cost of the transition."""

    command: ModelCommand
    state: ModelState
    cost: OrderCost


@dataclass(frozen=True, slots=True)
class MembershipChange:
    """A search problem: get from ``initial_state`` to a cluster whose members are ``target_members``.

    Attributes:
        dead_nodes: The nodes that stay down throughout the change.
        damaged_nodes: The departing members that run, but might not start again.
        has_deletion_cost: Whether Kubernetes honors pod deletion costs.
        leader_deletes_database: Whether a leader deletes its database if it has fewer members than NODE_IPS has
          addresses.
        guarded_commands_only: Whether to allow only the commands that ovnswap's own steps would run. Otherwise, the
          commands of the Kube-OVN documentation are allowed too.
        earlier_node_ips: The templates of existing pods that setting NODE_IPS again would restore.
        first_nodes: Each template in use, paired with the first node in its NODE_IPS.
        can_restart_before_join: Whether a working member may restart before the new node has joined.
        lists_first: Whether to prefer the orders in which every running pod lists every live voter. They extend
          NODE_IPS, change the members, and then shorten NODE_IPS.
        is_standalone_with_one_address: Whether a pod without Raft files serves empty standalone databases if its
          NODE_IPS has one address. Otherwise, such a pod exits.
    """

    initial_state: ModelState
    target_members: NodeSet
    dead_nodes: NodeSet = NO_NODES
    has_deletion_cost: bool = True
    leader_deletes_database: bool = False
    guarded_commands_only: bool = False
    earlier_node_ips: frozenset[Template] = frozenset()
    first_nodes: frozenset[tuple[Template, int]] = frozenset()
    can_restart_before_join: bool = False
    lists_first: bool = False
    damaged_nodes: NodeSet = NO_NODES
    is_standalone_with_one_address: bool = False

    @property
    def nodes(self) -> range:
        return range(len(self.initial_state.pods))

    def is_done(self, state: ModelState) -> bool:
        """Return whether exactly the target members run ovn-central, and the write clients list all of them."""
        if not is_subset(self.target_members, state.known):
            return False
        # The final steps of every plan remove surplus addresses from the clients, and a deletion cost does no harm.
        comparable = state._replace(kept=False, known=self.target_members)
        return comparable == ModelState.from_members(self.target_members, len(state.pods))

    def find_live(self, state: ModelState) -> NodeSet:
        """Return the nodes whose servers run. Kube-OVN's start script exits if NODE_IPS lacks the node's address."""
        started = to_set(node for node, template in enumerate(state.pods) if has_address(template, node))
        return without(started, self.dead_nodes)

    def find_ready(self, state: ModelState) -> NodeSet:
        """Return the nodes whose pod passes its health check, because both servers run and are members."""
        return self.find_live(state) & members_of_both(state)

    def find_unlisted(self, state: ModelState) -> NodeSet:
        """Return the live members that a write client does not list. Writes would stall if one became the leader."""
        return without(self.find_live(state) & members_of_either(state), state.known)

    def is_every_voter_listed(self, state: ModelState) -> bool:
        """Return whether the NODE_IPS of every running pod has every live voter."""
        live = self.find_live(state)
        voters = live & members_of_either(state)
        templates = {template for node, template in enumerate(state.pods) if contains(live, node)}
        return all(is_subset(voters, get_addresses(template, node_count=len(state.pods))) for template in templates)

    def can_members_rebuild(self, state: ModelState) -> bool:
        """Return whether each Ready pod could rebuild a damaged file on a release that needs a quorum for that.

        The start script counts the other running members, and compares that with the length of its own NODE_IPS.
        """
        ready = self.find_ready(state)
        for node in self.nodes:
            addresses = get_addresses(state.pods[node], node_count=len(state.pods))
            peers = without(addresses & ready, only(node))
            if contains(ready, node) and size(peers) < majority(size(addresses)):
                return False
        return True

    def find_possible_voters(self, state: ModelState) -> NodeSet:
        """Return the final members, and the departing ones that are not dead."""
        return self.target_members | without(members_of_either(state), self.dead_nodes)

    def find_outdated(self, state: ModelState) -> list[int]:
        """Return the nodes whose pod does not have the template of the Deployment."""
        return [node for node in self.nodes if state.pods[node] not in (NO_POD, state.listed)]

    def can_bootstrap_second_cluster(self, before: ModelState, after: ModelState) -> bool:
        """Return whether the transition could bootstrap a second cluster.

        This can happen if a server without a file starts as the first entry of a NODE_IPS that omits a member. If that
        member is the leader, the start script finds no leader and bootstraps a new cluster.
        """
        started = without(self.find_live(after), self.find_live(before))
        started_without_file = without(started, members_of_both(before))
        for template, first_node in self.first_nodes:
            starts_first = contains(started_without_file, first_node) and after.pods[first_node] == template
            addresses = get_addresses(template, node_count=len(after.pods))
            if starts_first and not is_subset(members_of_either(before), addresses):
                return True
        return False

    def starts_non_member_with_one_address(self, before: ModelState, after: ModelState) -> bool:
        """Return whether the transition starts a pod whose NODE_IPS has one address on a node that is not a member."""
        for node, template in enumerate(after.pods):
            is_new = template not in (NO_POD, before.pods[node])
            has_one_address = size(get_addresses(template, node_count=len(after.pods))) == 1
            if is_new and has_one_address and not contains(members_of_either(before), node):
                return True
        return False


def compute_tolerance(change: MembershipChange, state: ModelState, *, down: NodeSet = NO_NODES) -> int:
    """Return the lower fault tolerance of the two databases, with the nodes in ``down`` also stopped."""
    live = without(change.find_live(state), down)
    return min(
        count_tolerated_failures(live=live, members=state.nb), count_tolerated_failures(live=live, members=state.sb)
    )


def compute_cost(change: MembershipChange, state: ModelState, *, seconds: int, down: NodeSet = NO_NODES) -> OrderCost:
    """Return the cost of spending ``seconds`` in ``state``, with the nodes in ``down`` also stopped."""
    tolerance = compute_tolerance(change, state, down=down)
    if tolerance < 0:
        return OrderCost(without=seconds)
    if tolerance == 0:
        return OrderCost(exposed=seconds)
    return NO_COST
