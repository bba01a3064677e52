"""The clusters on which the gate tests a procedure.

They differ in size, in software versions, and in the role of the node to change, such as leader or follower. Not every
combination is tested. The first set of versions is combined with every size and role. Each other set of versions is
combined with one role per size.

Clusters with a known hazard get an early fault-free run, so that the verdict does not depend on luck. The hazards are
an old node that is the leader, old database files on the new node, and a new member that becomes the leader of nb while
the other pods' NODE_IPS does not list it.

The last hazard stalls sb only while an outdated pod holds ovn-northd's lock. An election in sb would release that lock,
so another member leads sb than the one whose restart causes the election in nb.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from harness.cluster import DATABASES, ClusterView, Versions
from harness.cluster.kube_ovn_releases import ovs_patch_release
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import BadInput
from harness.gate.releases import describe_versions
from harness.rehearsal.faults.initial import LEADS, OLD_FILES
from harness.util.phrases import count_noun

VERSION_PROFILES: tuple[Versions, ...] = (
    TODAY,
    Versions(kubernetes=(1, 29), kube_ovn="v1.13.15", ovs=ovs_patch_release("v1.13.15")),
    Versions(kubernetes=(1, 34), kube_ovn="v1.16.24", ovs=ovs_patch_release("v1.16.24")),
    Versions(kubernetes=(1, 29), kube_ovn="v1.15.9", ovs=ovs_patch_release("v1.15.9")),
    Versions(kubernetes=(1, 32), kube_ovn="v1.15.39", ovs=ovs_patch_release("v1.15.39")),
)
"""The default versions of ``ovnswap gate``. The first decides the verdict, and the others can only add warnings.

Each Kube-OVN release is paired with the OVS that it ships. The releases cover these ways of handling database files:

- The release keeps no copy of a server's cluster ID and server ID.
- It saves these IDs in a header file (``.hdr``), from which it re-creates a lost database file.
- It also compares the saved cluster ID with that of the running servers.
- It rebuilds a damaged file only with a live quorum, and its probes check the files.
- A leader deletes its database if the cluster has fewer members than NODE_IPS lists.

The charts require Kubernetes 1.29 since Kube-OVN v1.14. No entry has an older Kubernetes, so each pair can be
installed, even if the user states another Kube-OVN release.
"""

FOLLOWER, LEADER, FIRST, FIRST_LEADS, NEW = "follower", "leader", "first", "first, leads", "newcomer"
_ROLE_DESCRIPTIONS = {
    FOLLOWER: "target is a follower",
    LEADER: "target is the leader",
    FIRST: "target is first in NODE_IPS",
    FIRST_LEADS: "target is first in NODE_IPS and the leader",
    NEW: "target is a new node",
}
MEMBER_COUNTS_BY_OPERATION = {"remove": (3, 5), "replace": (3, 5), "add": (2, 4), "repair": (3, 5), "recover": (3,)}
"""The initial member counts to test for each operation. ``add`` grows a cluster from 2 to 3 or from 4 to 5."""
SPARE_NODE_COUNT = 1
DEFAULT_SPEC = ClusterSpec()


@dataclass(frozen=True, slots=True)
class ClusterVariant:
    """One of the clusters on which the gate tests a procedure.

    Attributes:
        members: The initial number of members.
        target_role: The role of the node to change, such as leader, follower or new node.
        has_moved_leader: Whether a member other than the first in NODE_IPS is the leader of both databases.
        known_failure: The name of the known failure that this cluster reproduces, if any.
        base: The cluster to use if it has nodes. Otherwise, it only provides the installation settings.
        node_with_old_files: A spare node that is a former member and still has its database files, or "".
        chosen_leader: The initial leader of nb, or "". It also leads sb, unless ``sb_leader`` is set.
        next_nb_leader: A spare node that wins its first election in nb, or "".
        sb_leader: The initial leader of sb, or "". Without ``chosen_leader``, the first member then leads nb.
    """

    members: int
    target_role: str
    has_moved_leader: bool
    versions: Versions
    known_failure: str = ""
    base: ClusterSpec = field(default=DEFAULT_SPEC, repr=False)
    node_with_old_files: str = ""
    chosen_leader: str = ""
    next_nb_leader: str = ""
    sb_leader: str = ""

    @property
    def spec(self) -> ClusterSpec:
        spec = replace(self.base, versions=self.versions)
        if not spec.nodes:
            spec = replace(spec, members=self.members, spares=SPARE_NODE_COUNT)
        if self.next_nb_leader:
            spec = replace(spec, begin=((LEADS, self.next_nb_leader), *spec.begin))
        if self.sb_leader:
            spec = replace(spec, leaders=(self.chosen_leader or spec.node_names()[0], self.sb_leader))
        elif self.chosen_leader:
            spec = replace(spec, begin=((LEADS, self.chosen_leader), *spec.begin))
        if self.node_with_old_files:
            spec = replace(spec, begin=((OLD_FILES, self.node_with_old_files), *spec.begin))
        return spec

    @property
    def description(self) -> str:
        """The cluster size, the role of the node to change and the software versions, for messages and reports."""
        details = [
            _ROLE_DESCRIPTIONS.get(self.target_role, ""),
            "leader is not first in NODE_IPS"
            if self.has_moved_leader and self.target_role not in (LEADER, FIRST)
            else "",
            self.node_with_old_files and "the new node has old database files",
            self.chosen_leader and f"{self.chosen_leader} is the leader{' of nb' if self.sb_leader else ''}",
            self.sb_leader and f"{self.sb_leader} is the leader of sb",
            self.next_nb_leader and "the new node wins its first election in nb",
            self.known_failure and f"scenario {self.known_failure}",
        ]
        return f"a {self.members}-member cluster ({'; '.join(filter(None, [*details, self._version_summary]))})"

    @property
    def _version_summary(self) -> str:
        return describe_versions(self.versions)

    @property
    def hazard(self) -> str:
        """A key for the known hazard that this cluster has, or "" if it has none."""
        if self.node_with_old_files:
            return "old files"
        if self.chosen_leader or self.next_nb_leader:
            return f"leaders {self.chosen_leader}, {self.next_nb_leader}"
        return "old node leads" if self.target_role in (LEADER, FIRST_LEADS) else ""

    def __str__(self) -> str:
        """Return the key that identifies this cluster in JSON reports. Its wording must not change."""
        led = ", another leads" if self.has_moved_leader and self.target_role == NEW else ""
        like = f", as in {self.known_failure}" if self.known_failure else ""
        state = ", old files" if self.node_with_old_files else ""
        state += "".join(f", {node} leads" for node in (self.chosen_leader, self.next_nb_leader) if node)
        return f"{count_noun(self.members, 'member')}, {self.target_role}{led}{state}{like}; {self._version_summary}"


def cluster_variants(
    verb: str,
    sizes: Sequence[int] = (),
    profiles: Sequence[Versions] = VERSION_PROFILES,
    base: ClusterSpec = DEFAULT_SPEC,
) -> list[ClusterVariant]:
    """Return the clusters on which to test the operation ``verb``, such as ``remove``.

    ``profiles`` lists combinations of Kubernetes, Kube-OVN and OVS versions. The first is tested at every cluster size,
    with the node to change in every role, such as leader or follower. Each other combination is tested with one role
    per size, and the roles take turns. If ``base`` has nodes, it is the cluster to use. Otherwise, it only provides the
    installation settings.
    """
    roles = [(NEW, False), (NEW, True)] if verb == PlanVerb.ADD else [(FOLLOWER, False), (LEADER, True), (FIRST, True)]
    roles += [] if verb == PlanVerb.ADD else [(FIRST_LEADS, False)]
    chosen = (base.members,) if base.nodes else sizes or MEMBER_COUNTS_BY_OPERATION[verb]
    variants = [ClusterVariant(size, *role, profiles[0], base=base) for size in chosen for role in roles]
    for row, versions in enumerate(profiles[1:]):
        for at, size in enumerate(chosen):
            variants.append(ClusterVariant(size, *roles[(row + at) % len(roles)], versions, base=base))
    return variants


def old_files_variants(verb: str, variants: Sequence[ClusterVariant], new_node: str = "") -> list[ClusterVariant]:
    """Return a copy of the first suitable cluster in ``variants``, in which the new node has old database files.

    ``new_node`` defaults to the first spare node. The list is empty if the operation ``verb`` does not add a node, or
    if no cluster is healthy and has a spare node.
    """
    if verb not in (PlanVerb.ADD, PlanVerb.REPLACE):
        return []
    for variant in variants:
        spec = variant.spec
        spares = spec.node_names()[spec.members :]
        if spares and spec.members > 1 and not spec.down and not spec.begin:
            return [replace(variant, node_with_old_files=new_node if new_node in spares else spares[0])]
    return []


def find_target_node(variant: ClusterVariant, view: ClusterView) -> str:
    """Return a node in ``view`` with the role that the cluster variant ``variant`` tests, such as leader or follower.

    Raise :class:`BadInput` if no node has that role.
    """
    members = [node.name for node in view.labelled()]
    leaders = [pair[0] for database in DATABASES if (pair := view.leader(database)) is not None]
    match variant.target_role:
        case "newcomer":
            candidates = [node.name for node in view.nodes if node.name not in members][:1]
        case "follower":
            candidates = [name for name in members[1:] if name not in leaders]
        case "leader":
            candidates = [name for name in leaders if name != members[0]]
        case _:
            candidates = members[:1]
    if not candidates and variant.target_role == NEW:
        raise BadInput(
            "no spare node found that could be added", todo="add the output of kubectl get node -o wide to the input"
        )
    if not candidates:
        raise BadInput(
            f"no suitable {variant.target_role} found in a {variant.members}-member cluster", todo="pass --members 3"
        )
    return candidates[-1] if variant.target_role == FOLLOWER else candidates[0]


def with_installation_settings(base: ClusterSpec, spec: ClusterSpec) -> ClusterSpec:
    """Return ``spec`` with the namespace, label, directory, TLS and OVN_VERSION_COMPATIBILITY of ``base``."""
    spec = replace(spec, version_compatibility=base.version_compatibility or spec.version_compatibility)
    return replace(spec, namespace=base.namespace, label=base.label, directory=base.directory, has_tls=base.has_tls)


def node_role(node: str, view: ClusterView) -> str:
    """Return the role of the member ``node``: first in NODE_IPS, leader of a database, both, or a plain follower."""
    leads = node in {pair[0] for database in DATABASES if (pair := view.leader(database)) is not None}
    if node == view.labelled()[0].name:
        return FIRST_LEADS if leads else FIRST
    return LEADER if leads else FOLLOWER


def list_new_node_hazards(verb: str, variants: Sequence[ClusterVariant], new_node: str) -> list[ClusterVariant]:
    """Return copies of the first suitable cluster in ``variants``, with each hazard of a joining node.

    See :func:`old_files_variants` for the arguments. In the default schedule, a rollout starts with the first member.
    If that member leads, the new node is therefore elected while the most pods are outdated.
    """
    hazards = []
    for variant in old_files_variants(verb, variants, new_node):
        elected = replace(variant, node_with_old_files="", next_nb_leader=variant.node_with_old_files)
        if variant.spec.members > 2:  # One member must remain a follower, because the change may need one.
            elected = replace(elected, sb_leader=variant.spec.node_names()[variant.spec.members - 1])
        hazards += [variant, elected]
    return hazards


def explain_untested_hazards(variant: ClusterVariant) -> str:
    """Return why a program gets no run with a hazard on ``variant``."""
    if variant.spec.down or variant.spec.begin:
        return "the cluster starts with a fault"
    if variant.spec.members < 2:
        return "the cluster has a single member"
    return "not exactly one removal, addition or replacement"


def list_observed_hazards(
    variant: ClusterVariant, old_node: str, new_node: str, stopped_nodes: Sequence[str]
) -> list[ClusterVariant]:
    """Return copies of ``variant`` with each hazard for a program, whose nodes are known only from its first run.

    ``old_node`` and ``new_node`` are "" if the program has no such node. ``stopped_nodes`` lists the nodes in the order
    in which their pods stopped.
    """
    spec = variant.spec
    members = spec.node_names()[: spec.members]
    has_new_node = new_node in spec.node_names()[spec.members :]
    if spec.down or spec.members < 2:
        return []
    if spec.begin:
        # The leader of a broken cluster cannot be chosen. Old files are created before the faults that break it.
        has_old_files = (OLD_FILES, new_node) in spec.begin
        return [replace(variant, node_with_old_files=new_node)] if has_new_node and not has_old_files else []
    leaders = [old_node] if old_node in members else []
    if not has_new_node:
        return [replace(variant, chosen_leader=node) for node in leaders]
    elected = [replace(variant, chosen_leader=node, next_nb_leader=new_node) for node in leaders]
    # The first restart of a remaining member causes an election while the most pods are outdated.
    if restarted := [node for node in dict.fromkeys(stopped_nodes) if node in members and node != old_node]:
        sb_leader = restarted[-1] if len(restarted) > 1 else ""
        elected.append(replace(variant, chosen_leader=restarted[0], next_nb_leader=new_node, sb_leader=sb_leader))
    return [replace(variant, node_with_old_files=new_node), *elected]
