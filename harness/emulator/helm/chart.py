"""Identify the chart that an upgrade names, read a local chart, and list the values that affect ovn-central.

The values come from the templates of Kube-OVN's two charts in v1.12 to v1.17.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from harness.cluster.kube_ovn_releases import parse_release
from harness.emulator.helm.command import HelmCommand, UnsupportedHelmInput
from harness.emulator.helm.values import FileReader, parse_values_file
from harness.shell.cmdline.effects import find_release

CHART_FILES = ("Chart.yaml", "values.yaml")

_FIRST_RELEASE_WITH_TLS_13 = (17, 5)
_CHART_NAME = re.compile(r"(?:^|/)(?P<name>kube-ovn(?:-v2)?)(?:-v?\d[^/]*|[:@][^/]*|\.tgz)?/*$")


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
        tls_13_defaults: The entries of ``defaults`` that changed when TLS 1.3 became the default.
    """

    members: str
    directory: str
    label: str
    tls: str
    central: str
    defaults: Mapping[str, object]
    harmless: tuple[str, ...]
    images: tuple[str, ...] = ()
    tls_13_defaults: Mapping[str, object] = field(default_factory=dict)

    def get_defaults(self, release: str) -> Mapping[str, object]:
        """Return the defaults of the chart of the Kube-OVN ``release``."""
        if parse_release(release) >= _FIRST_RELEASE_WITH_TLS_13:
            return {**self.defaults, **self.tls_13_defaults}
        return self.defaults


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
        "networking.TLS_CURVE_PREFERENCES": [],
        "networking.TLS_MAX_VERSION": "",
        "networking.TLS_MIN_VERSION": "",
        "ovn-central.hcp.enabled": False,
        "ovn-central.limits": _LIMITS,
        "ovn-central.nodeSelector": {"kubernetes.io/os": "linux"},
        "ovn-central.requests": _REQUESTS,
        "ovn-central.tolerations": [{"effect": effect, "operator": "Exists"} for effect in ("NoSchedule", "NoExecute")],
    },
    harmless=("service", "storage", *(f"hcp.{name}" for name in _HOSTED_MODE_SETTINGS)),
    tls_13_defaults={
        "networking.TLS_CURVE_PREFERENCES": ["X25519MLKEM768"],
        "networking.TLS_MAX_VERSION": "TLS13",
        "networking.TLS_MIN_VERSION": "TLS13",
    },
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
        "central.tolerations": [
            *({"effect": effect, "operator": "Exists"} for effect in ("NoSchedule", "NoExecute")),
            {"key": "CriticalAddonsOnly", "operator": "Exists"},
        ],
        "central.resources": {"requests": _REQUESTS, "limits": _LIMITS},
        "features.ENABLE_BIND_LOCAL_IP": True,
        "features.enableOvnIpsec": False,
        "logging.directory": "/var/log",
        "networking.enableCompact": False,
        "networking.tlsCipherSuites": [],
        "networking.tlsCurvePreferences": [],
        "networking.tlsMaxVersion": "",
        "networking.tlsMinVersion": "",
        "ovsOvn.probeInterval": 180000,
        "ovsOvn.upgrade.versionCompatibility": "25.03",
    },
    harmless=("annotations", "labels", "image", *(f"hcp.{name}" for name in _HOSTED_MODE_SETTINGS)),
    images=("central.image", "controller.image", "ovsOvn.image", "agent.image"),
    tls_13_defaults={
        "networking.tlsCurvePreferences": ["X25519MLKEM768"],
        "networking.tlsMaxVersion": "TLS13",
        "networking.tlsMinVersion": "TLS13",
    },
)

_KEYS_BY_NAME = {"kube-ovn": CHART_V1, "kube-ovn-v2": CHART_V2}


@dataclass(frozen=True, slots=True)
class ChartSource:
    """One of Kube-OVN's charts.

    Attributes:
        release: The Kube-OVN release in the chart's file name or Chart.yaml, or "".
        is_local: Whether the chart is a directory or an archive, so that ``--version`` does not select it.
        values: The content of a local chart's values.yaml, or None if it was not read.
    """

    keys: ChartKeys
    release: str = ""
    is_local: bool = False
    values: dict[str, Any] | None = field(default=None, repr=False)


def read_chart(command: HelmCommand, read_file: FileReader) -> ChartSource:
    """Return the chart of ``command``. Raise :class:`UnsupportedHelmInput` unless it is one of Kube-OVN's."""
    # Helm prefers a directory to a repository of the same name.
    metadata, values = (_read_optional(f"{command.chart}/{name}", read_file) for name in CHART_FILES)
    if metadata is not None:
        name, release = str(metadata.get("name")), find_release(str(metadata.get("version")))
        if name not in _KEYS_BY_NAME:
            raise _build_error(command, f"its Chart.yaml has the name {name}")
        return ChartSource(_KEYS_BY_NAME[name], release, is_local=True, values=values or {})
    if (match := _CHART_NAME.search(command.chart)) is None:
        raise _build_error(command, "it has another name, and no Chart.yaml was found next to the script or runbook")
    is_local = command.has_chart_path or command.chart.endswith(".tgz")
    return ChartSource(_KEYS_BY_NAME[match["name"]], find_release(command.chart), is_local, values)


def _read_optional(name: str, read_file: FileReader) -> dict[str, Any] | None:
    content = read_file(name)
    return None if content is None else parse_values_file(name, content)


def _build_error(command: HelmCommand, cause: str) -> UnsupportedHelmInput:
    fix = "if it is a copy, keep its Chart.yaml in the repository; otherwise, move this command to another file"
    return UnsupportedHelmInput(f"the chart {command.chart} is not Kube-OVN's, so it is not simulated", cause, fix)
