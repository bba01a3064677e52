"""The specification of a lab cluster, the check that it lists no node twice, and the versions that a user specifies."""

import re
from collections import Counter
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.cluster import ClusterView, Database, Fact, Versions, nb_leader
from harness.cluster.addresses import split_list
from harness.cluster.client_lists import find_deferred
from harness.cluster.kube_ovn_releases import NEWEST_KUBE_OVN, ovs_patch_release
from harness.cluster.sizes import DatabaseSizes
from harness.cluster.switches import SwitchRestarts
from harness.cluster.tls import find_real_tls
from harness.cluster.view import OmittedWorkers
from harness.errors import BadInput

FIRST_ADDRESS_OCTET = 3
"""The last octet of the first node's address. Nodes get .3, .4, .5 and so on, as in the Kube-OVN documentation."""

TODAY = Versions(kube_ovn=NEWEST_KUBE_OVN[-1], ovs=ovs_patch_release(NEWEST_KUBE_OVN[-1]))
"""The newest examined releases. Every lab runs them unless the user or the input states others."""

_UNSET_VERSIONS = replace(TODAY)
"""An equal object, whose identity shows that the creator of a :class:`ClusterSpec` has not chosen its versions."""

CHART_V2_VERSION_COMPATIBILITY = "25.03"
"""The default value of OVN_VERSION_COMPATIBILITY in the Helm chart kube-ovn-v2."""

EXTRA_WORKLOADS = ("ovn-ic-controller", "ovs-ovn-dpdk")
"""Optional clients of ovn-central."""


@dataclass(frozen=True, slots=True)
class DatabaseFile:
    """A member's initial database file for a simulation. ``digest`` (SHA-256) detects changes to the file."""

    database: Database
    path: Path
    digest: str


@dataclass(frozen=True, slots=True)
class ServerId:
    """The ID prefix to give to the first server of ``database`` that is created on the node at ``address``.

    ``begins`` is the prefix. It consists of hexadecimal digits, with the hyphens of a UUID if there are more than
    eight.
    """

    database: Database
    address: str
    begins: str


@dataclass(frozen=True, slots=True)
class ClusterSpec:
    """A Kube-OVN cluster with ``members`` ovn-central nodes and ``spares`` unlabeled nodes.

    Nodes are named ``kube-ovn-control-plane``, ``kube-ovn-control-plane2`` and so on, with the spares last.

    Attributes:
        election_timer_ms: The Raft election timer in milliseconds. Kube-OVN patches it to 5000. It is subject
          to the backend's time scale.
        placement: Whether ovn-central selects its nodes with a nodeSelector (``selector``) or with node affinity
          (``affinity``).
        time_scale: Real seconds per second of the simulated cluster (``ovsdb`` only).
        extra_workloads: True adds ovn-ic-controller and ovs-ovn-dpdk, which Kube-OVN can install. A tuple adds only the
          named workloads.
        clients: If False, no workload connects to ovn-central (``installMode=controlPlaneOnly`` in the chart).
        nodes: The (name, address) pairs for a simulated copy of a real cluster. Members come first, in the order of
          NODE_IPS. Backends that cannot choose addresses use only the names.
        down: The nodes that are powered off from the start.
        deleted: The nodes in ``down`` whose Node object has been deleted.
        files: Initial database files (``sim`` only). A member without a file gets a copy of another member's.
        ids: The server IDs to use, so that a simulated copy shows the same IDs as the real cluster.
        clusters: The cluster IDs, as pairs of a database name such as ``nb`` and an ID.
        begin: The (fault, node) pairs to inject before any change. See :mod:`harness.rehearsal.faults.initial`.
        namespace: The namespace of ovn-central.
        label: The label by which ovn-central selects its nodes.
        directory: The database directory on each node.
        mac_prefix: The prefix that northd generated for the installation, or "" for any (``ovsdb`` only).
        chart_v2: Whether the Helm chart kube-ovn-v2 was used. Its workloads select their pods by different labels.
        version_compatibility: The value of OVN_VERSION_COMPATIBILITY in ovn-central. If it is not empty, a pod can only
          start while the leader of nb is in its NODE_IPS. It is independent of ``chart_v2``, because chart v1 also sets
          the variable after an upgrade.
        sizes: The sizes that determine how long servers and ovn-northd are busy (``sim`` only). With None, no operation
          takes any time. See :mod:`harness.cluster.costs`.
        deferred_lists: Each DaemonSet whose OVN_DB_IPS is outdated at the start, with the nodes that it lists.
        leaders: The members that lead nb and sb, in this order, at the start. By default, the first member
          leads both.
        has_tls: Whether the real cluster has ENABLE_SSL set, or None if that is unknown. A lab compares the values of a
          Helm upgrade with it. It does not make the lab's servers use TLS.
    """

    members: int = 3
    spares: int = 0
    versions: Versions = _UNSET_VERSIONS
    election_timer_ms: int = 5000
    placement: str = "selector"
    time_scale: float = 0.1
    extra_workloads: bool | tuple[str, ...] = False
    clients: bool = True
    nodes: tuple[tuple[str, str], ...] = ()
    down: tuple[str, ...] = ()
    deleted: tuple[str, ...] = ()
    files: tuple[DatabaseFile, ...] = ()
    ids: tuple[ServerId, ...] = ()
    clusters: tuple[tuple[str, str], ...] = ()
    begin: tuple[tuple[str, str], ...] = ()
    namespace: str = "kube-system"
    label: tuple[str, str] = ("kube-ovn/role", "master")
    directory: str = "/etc/origin/ovn"
    mac_prefix: str = ""
    chart_v2: bool = False
    version_compatibility: str = ""
    sizes: DatabaseSizes | None = None
    deferred_lists: tuple[tuple[str, tuple[str, ...]], ...] = field(default=(), repr=False)
    leaders: tuple[str, ...] = field(default=(), repr=False)
    has_tls: bool | None = field(default=None, repr=False)
    uncopied_problems: tuple[tuple[str, str], ...] = field(default=(), repr=False, compare=False)
    """The ID and description of each problem of the copied cluster that this lab lacks. Only reports use them."""
    omitted_workers: OmittedWorkers | None = field(default=None, repr=False)
    """The workers of the copied cluster that are not in ``nodes``. See :mod:`harness.rehearsal.workers`."""
    expected_restarts: SwitchRestarts | None = field(default=None, repr=False)
    """The forecast for the whole cluster, if the lab omits workers and runs a plan."""

    def with_default_versions(self, versions: Versions) -> ClusterSpec:
        """Return this specification with ``versions``, unless it was created with versions of its own."""
        return replace(self, versions=versions) if self.versions is _UNSET_VERSIONS else self

    def node_names(self) -> tuple[str, ...]:
        if self.nodes:
            return tuple(name for name, _ in self.nodes)
        count = self.members + self.spares
        return tuple("kube-ovn-control-plane" + (str(i) if i > 1 else "") for i in range(1, count + 1))

    def addresses(self) -> tuple[str, ...]:
        """Return the node addresses in node order, for backends that can choose addresses."""
        if self.nodes:
            return tuple(address for _, address in self.nodes)
        return tuple(f"172.18.0.{FIRST_ADDRESS_OCTET + index}" for index in range(self.members + self.spares))

    def first_ids(self, address: str) -> dict[str, str]:
        """Return the prefixes of the first server and cluster IDs that the node at ``address`` must generate.

        The keys have the form ``nb server`` or ``nb cluster``. Only the first node gets cluster IDs, because it
        bootstraps the clusters.
        """
        prefixes = {
            f"{server_id.database} server": server_id.begins for server_id in self.ids if server_id.address == address
        }
        is_first_node = self.addresses()[:1] == (address,)
        return prefixes | ({f"{name} cluster": known for name, known in self.clusters} if is_first_node else {})

    def address(self, node: str) -> str:
        """Return the address of ``node``. Raise ValueError if there is no such node."""
        return self.addresses()[self.node_names().index(node)]


def with_installation(spec: ClusterSpec, view: ClusterView) -> ClusterSpec:
    """Return ``spec`` with the namespace, label, directory and clients of ``view``, as far as they are known.

    The result has OVN_VERSION_COMPATIBILITY set unless ``view`` shows that the variable is empty. It always gets the
    chart's default value, because a lab only distinguishes between an empty and a non-empty value.
    Its versions get the scripts of ``view``, because they limit what a test in the lab can show.
    """
    if spec.versions.scripts != view.versions.scripts:
        spec = replace(spec, versions=replace(spec.versions, scripts=view.versions.scripts))
    return replace(
        spec,
        version_compatibility=CHART_V2_VERSION_COMPATIBILITY if nb_leader.is_required_at_start(view) else "",
        namespace=view.namespace,
        has_tls=find_real_tls(view),
        label=view.label if view.knows(Fact.LABEL) else spec.label,
        directory=view.directory if view.knows(Fact.DIRECTORY) else spec.directory,
        extra_workloads=tuple(name for name in EXTRA_WORKLOADS if view.workload(name) is not None),
        clients=not view.knows(Fact.CLIENTS) or any("OVN_DB_IPS" in workload.env for workload in view.workloads),
        deferred_lists=tuple(
            (workload.name, tuple(map(view.name_at, split_list(workload.env["OVN_DB_IPS"]))))
            for workload in find_deferred(view)
        ),
    )


def find_duplicate_node(spec: ClusterSpec) -> str:
    """Return the name of a node that ``spec`` lists more than once, or "" if there is none."""
    return next((name for name, count in Counter(spec.node_names()).items() if count > 1), "")


def check_distinct_nodes(spec: ClusterSpec) -> None:
    """Raise :class:`BadInput` if ``spec`` lists a node twice. This can happen if it was inferred from a runbook."""
    if name := find_duplicate_node(spec):
        raise BadInput(
            f"the cluster to test on is inconsistent: it lists the node {name} twice",
            why="a runbook or script may not show which address belongs to which node",
            todo="pass a cluster file with --from (see ovnswap collect -h)",
        )


def override_versions(
    base_versions: Versions, kubernetes: str | None, kube_ovn: str | None, ovs: str | None, *, known_ovs: str = ""
) -> Versions:
    """Return ``base_versions``, overridden by each version that is not None.

    The OVS release is the first of these that is available: ``ovs``, ``known_ovs``, the release that ``kube_ovn``
    ships, and the one in ``base_versions``. ``known_ovs`` is the release that the input shows or records.

    Raise :class:`BadInput` if ``kubernetes`` is malformed. The other two versions are not validated.
    """
    if kubernetes is not None:
        match = re.fullmatch(r"v?([0-9]{1,2})\.([0-9]{1,3})(?:\..*)?", kubernetes)
        if match is None:
            raise BadInput(
                f"invalid Kubernetes version {kubernetes!r}", todo="use MAJOR.MINOR, for example --kubernetes 1.20"
            )
        base_versions = replace(base_versions, kubernetes=(int(match[1]), int(match[2])))
    if kube_ovn is not None:
        base_versions = replace(base_versions, kube_ovn=kube_ovn)
    if ovs is None:
        ovs = known_ovs or ovs_patch_release(kube_ovn or "") or base_versions.ovs
    return replace(base_versions, ovs=ovs)
