"""Describes the cluster that a lab is to make."""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path

from harness.cluster import ClusterView, Database, Fact, Versions, nb_leader

FIRST_ADDRESS_OCTET = 3
"""Nodes get .3, .4, .5 ... as in the documentation's example cluster."""


EXAMPLE_VERSIONS = Versions(kubernetes=(1, 20), kube_ovn="v1.13.15", ovs="3.1")
"""The last Kube-OVN without saved raft headers, on Kubernetes 1.20, with Debian 12's OVS. They never change, as plans,
seeds and places of faults that name no releases mean them."""

TODAY = Versions(kubernetes=(1, 36), kube_ovn="v1.16.2", ovs="3.5")
"""What new installations have in December 2026 (docs/facts.md): ``lab``, ``gate`` and ``rehearse`` begin with them."""


CHART_V2_VERSION_COMPATIBILITY = "25.03"
"""The default value of OVN_VERSION_COMPATIBILITY in the Helm chart kube-ovn-v2."""

EXTRA_WORKLOADS = ("ovn-ic-controller", "ovs-ovn-dpdk")
"""Clients of ovn-central that not every installation has."""


@dataclass(frozen=True, slots=True)
class DatabaseFile:
    """A member's database file with which a simulation begins. ``digest`` (SHA-256) shows whether it has changed."""

    database: Database
    path: Path
    digest: str


@dataclass(frozen=True, slots=True)
class ServerId:
    """How the id of the first server of ``database`` on the node at ``address`` begins: hexadecimal digits, in the form
    of a uuid where there are more than eight."""

    database: Database
    address: str
    begins: str


@dataclass(frozen=True, slots=True)
class ClusterSpec:
    """A Kube-OVN cluster with ``members`` ovn-central nodes and ``spares`` nodes without the label.

    Nodes are called ``kube-ovn-control-plane``, ``kube-ovn-control-plane2``, ...; spares come last.
    ``election_timer_ms`` is raft's T in cluster milliseconds (Kube-OVN patches it to 5000); a scaled backend shortens
    it with everything else. ``placement`` is ``selector`` or ``affinity``. ``time_scale`` is real seconds for one
    cluster second (``ovsdb`` only). ``extra_workloads`` adds ovn-ic-controller and ovs-ovn-dpdk, which also carry
    OVN_DB_IPS, or the one that it names. Without ``clients``, nothing in the cluster connects to ovn-central
    (``installMode=controlPlaneOnly`` of the chart).

    A twin of somebody's cluster has ``nodes``: (name, address), members first and in the order of NODE_IPS; backends
    that can't choose addresses use the names only. ``down`` are nodes that have no power from the beginning;
    ``deleted`` are the nodes among them whose Node object is gone. With ``files`` every member begins with its file, or
    with a copy of another member's if there is none of its own (``sim`` only). ``ids`` are ids that servers have there,
    ``clusters`` the ids of the databases' clusters: ``nb`` and the id.

    ``begin`` is what goes wrong before anybody works on it: (fault, node), see :mod:`harness.rehearsal.faults.initial`.

    ``namespace``, ``label`` and ``directory`` are those of the installation: where ovn-central runs, on which nodes,
    and where they keep the databases. ``chart_v2``: it was installed from Helm's chart kube-ovn-v2, whose workloads
    choose their pods by other labels. ``mac_prefix`` is what northd has drawn for the installation, "" if that does not
    matter (``ovsdb`` only).

    ``version_compatibility`` is the value of OVN_VERSION_COMPATIBILITY in ovn-central. If it is not empty, a pod can
    only start while the leader of nb is in its NODE_IPS. It is independent of ``chart_v2``, because chart v1 also sets
    the variable after an upgrade.
    """

    members: int = 3
    spares: int = 0
    versions: Versions = EXAMPLE_VERSIONS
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

    def node_names(self) -> tuple[str, ...]:
        if self.nodes:
            return tuple(name for name, _ in self.nodes)
        count = self.members + self.spares
        return tuple("kube-ovn-control-plane" + (str(i) if i > 1 else "") for i in range(1, count + 1))

    def addresses(self) -> tuple[str, ...]:
        """Of the nodes, in their order, where a backend can choose them."""
        if self.nodes:
            return tuple(address for _, address in self.nodes)
        return tuple(f"172.18.0.{FIRST_ADDRESS_OCTET + index}" for index in range(self.members + self.spares))

    def first_ids(self, address: str) -> dict[str, str]:
        """How the first ids begin that the node at ``address`` makes: ``nb server``, ``nb cluster``, ..."""
        found = {f"{one.database} server": one.begins for one in self.ids if one.address == address}
        founds = self.addresses()[:1] == (address,)
        return found | ({f"{name} cluster": known for name, known in self.clusters} if founds else {})

    def address(self, node: str) -> str:
        """Where ``node`` is. Raises ValueError if there is no such node."""
        return self.addresses()[self.node_names().index(node)]


def installed(spec: ClusterSpec, view: ClusterView) -> ClusterSpec:
    """Return ``spec`` with the namespace, label, directory and clients of ``view``, as far as they are known.

    OVN_VERSION_COMPATIBILITY is set unless ``view`` shows that it is empty. Its value makes no difference to a lab.
    """
    return replace(
        spec,
        version_compatibility=CHART_V2_VERSION_COMPATIBILITY if nb_leader.is_required_at_start(view) else "",
        namespace=view.namespace,
        label=view.label if view.knows(Fact.LABEL) else spec.label,
        directory=view.directory if view.knows(Fact.DIRECTORY) else spec.directory,
        extra_workloads=tuple(name for name in EXTRA_WORKLOADS if view.workload(name) is not None),
        clients=not view.knows(Fact.CLIENTS) or any("OVN_DB_IPS" in one.env for one in view.workloads),
    )
