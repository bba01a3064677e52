"""The values of Kube-OVN's two charts that affect ovn-central, from their templates in v1.12 to v1.17."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ChartKeys:
    """The names of one chart's values. A dot separates the levels of a name.

    Attributes:
        members: The list of ovn-central's addresses.
        directory: The database directory on the nodes.
        label: The label that selects ovn-central's nodes.
        tls: The switch for TLS.
        central: The section for ovn-central. Every value in it matters unless it is ``harmless``, so a value that a
            later release adds is not overlooked.
        defaults: The other values that ovn-central's template uses, and the nonempty defaults in ``central``.
        harmless: The values in ``central`` that do not reach the pods, or only apply in a mode that is reported itself.
        images: The sections that override the image of a workload that the lab has.
    """

    members: str
    directory: str
    label: str
    tls: str
    central: str
    defaults: Mapping[str, object]
    harmless: tuple[str, ...]
    images: tuple[str, ...] = ()


IMAGE_TAG = "global.images.kubeovn.tag"
IMAGE_DEFAULTS = {"global.registry.address": "docker.io/kubeovn", "global.images.kubeovn.repository": "kube-ovn"}
DEFAULT_NAMESPACE, DEFAULT_DIRECTORY, DEFAULT_LABEL = "kube-system", "/etc/origin/ovn", ("kube-ovn/role", "master")
REPLICA_COUNT, DEFAULT_REPLICA_COUNT = "replicaCount", 1
OLD_CHART_RELEASES = ("v1.11.", "v1.12.")
"""The prefixes of the releases whose chart v1 takes the number of replicas from ``replicaCount``, not from the list."""
_REQUESTS = {"cpu": "300m", "memory": "200Mi"}
_LIMITS = {"cpu": "3", "memory": "4Gi", "ephemeral-storage": "1Gi"}
_HOSTED_MODE_SETTINGS = ("namespace", "replicas", "nbAddress", "sbAddress", "service", "storage")

CHART_V1 = ChartKeys(
    members="MASTER_NODES",
    directory="OVN_DIR",
    label="MASTER_NODES_LABEL",
    tls="networking.ENABLE_SSL",
    central="ovn-central",
    defaults={
        "OVN_CENTRAL_MODE": "cluster",
        "func.ENABLE_BIND_LOCAL_IP": True,
        "func.ENABLE_OVN_IPSEC": False,  # It changes the user that runs the servers.
        "log_conf.LOG_DIR": "/var/log",
        "networking.ENABLE_COMPACT": False,
        "networking.OVN_LEADER_PROBE_INTERVAL": 5,
        "networking.OVN_NORTHD_N_THREADS": 1,
        "networking.OVN_NORTHD_PROBE_INTERVAL": 5000,
        "networking.PROBE_INTERVAL": 180000,
        "networking.TLS_CIPHER_SUITES": [],
        "networking.TLS_MAX_VERSION": "",
        "networking.TLS_MIN_VERSION": "",
        "ovn-central.hcp.enabled": False,
        "ovn-central.limits": _LIMITS,
        "ovn-central.nodeSelector": {"kubernetes.io/os": "linux"},
        "ovn-central.requests": _REQUESTS,
        "ovn-central.tolerations": [{"effect": effect, "operator": "Exists"} for effect in ("NoSchedule", "NoExecute")],
    },
    harmless=("service", "storage", *(f"hcp.{name}" for name in _HOSTED_MODE_SETTINGS)),
)
CHART_V2 = ChartKeys(
    members="masterNodes",
    directory="ovsOvn.ovnDirectory",
    label="masterNodesLabels",
    tls="networking.enableSsl",
    central="central",
    defaults={
        "central.hcp.enabled": False,
        "central.ovnLeaderProbeInterval": 5,
        "central.ovnNorthdNThreads": 1,
        "central.ovnNorthdProbeInterval": 5000,
        "central.resources": {"requests": _REQUESTS, "limits": _LIMITS},
        "features.ENABLE_BIND_LOCAL_IP": True,
        "features.enableOvnIpsec": False,
        "logging.directory": "/var/log",
        "networking.enableCompact": False,
        "networking.tlsCipherSuites": [],
        "networking.tlsMaxVersion": "",
        "networking.tlsMinVersion": "",
        "ovsOvn.probeInterval": 180000,
        "ovsOvn.upgrade.versionCompatibility": "25.03",
    },
    harmless=("annotations", "labels", "image", *(f"hcp.{name}" for name in _HOSTED_MODE_SETTINGS)),
    images=("central.image", "controller.image", "ovsOvn.image", "agent.image"),
)
