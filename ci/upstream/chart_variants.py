"""The installations with which the charts and the lab are compared, and their Helm values."""

from dataclasses import dataclass
from typing import Any

from fake_kube.kube_ovn import DATABASE_DIRECTORY, MASTER_LABEL
from harness.cluster.installers import CHART_V1, CHART_V2

CHARTS = (CHART_V1, CHART_V2)


@dataclass(frozen=True, slots=True)
class Variant:
    """The settings of one installation.

    ``has_extra_workloads`` enables DPDK and the interconnection controller. If ``finds_nodes_by_label`` is true, the
    values have no list of addresses.
    """

    name: str
    addresses: tuple[str, ...]
    label: tuple[str, str] = MASTER_LABEL
    namespace: str = "kube-system"
    directory: str = DATABASE_DIRECTORY
    has_tls: bool = False
    has_extra_workloads: bool = False
    finds_nodes_by_label: bool = False

    def build_nodes(self) -> dict[str, Any]:
        """Return the NodeList of the members."""
        nodes = [
            {
                "metadata": {"labels": dict([self.label])},
                "status": {"addresses": [{"type": "InternalIP", "address": ip}]},
            }
            for ip in self.addresses
        ]
        return {"items": nodes}

    def build_values(self, chart: str) -> dict[str, Any]:
        """Return the Helm values for ``chart``. Default settings are omitted, so the chart's defaults are tested."""
        is_v1, (key, value) = chart == CHART_V1, self.label
        values: dict[str, Any] = {}

        def set_value(path_in_v1: str, path_in_v2: str, setting: object) -> None:
            *parents, name = (path_in_v1 if is_v1 else path_in_v2).split(".")
            section = values
            for parent in parents:
                section = section.setdefault(parent, {})
            section[name] = setting

        if not self.finds_nodes_by_label:
            set_value("MASTER_NODES", "masterNodes", ",".join(self.addresses) if is_v1 else self.addresses)
        if self.label != MASTER_LABEL:
            # Helm merges maps, so only a null removes the default label of chart v2.
            labels = f"{key}={value}" if is_v1 else {MASTER_LABEL[0]: None, key: value}
            set_value("MASTER_NODES_LABEL", "masterNodesLabels", labels)
        if self.namespace != "kube-system":
            set_value("namespace", "namespace", self.namespace)
        if self.directory != DATABASE_DIRECTORY:
            set_value("OVN_DIR", "ovsOvn.ovnDirectory", self.directory)
        if ":" in self.addresses[0]:
            set_value("networking.NET_STACK", "networking.stack", "ipv6" if is_v1 else "IPv6")
        if self.has_tls:
            set_value("networking.ENABLE_SSL", "networking.enableSsl", setting=True)
        if self.has_extra_workloads:
            set_value("HYBRID_DPDK", "ovsOvn.dpdkHybrid.enabled", setting=True)
            set_value("func.ENABLE_IC", "features.enableOvnInterconnections", setting=True)
            if not is_v1:
                # Some versions of the DPDK template read this value, and fail because it has no default.
                values["ovsOvn"]["strategy"] = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
        return values


VARIANTS = (
    Variant("default", ("192.0.2.1", "192.0.2.2", "192.0.2.3")),
    Variant(
        "custom",
        tuple(f"2001:db8::{number}" for number in range(1, 6)),
        label=("example.org/ovn", "central"),
        namespace="kube-ovn",
        directory="/var/lib/ovn",
        has_tls=True,
        has_extra_workloads=True,
    ),
    Variant("single", ("192.0.2.1",), label=("node-role.kubernetes.io/control-plane", ""), finds_nodes_by_label=True),
)
