"""The Kube-OVN objects that a membership change affects.

``kube_ovn.json`` holds the workloads as rendered by the chart (kubeovn/kube-ovn, charts/kube-ovn/templates).
``ci/upstream/charts.py`` compares them with both charts.
"""

import json
from collections.abc import Collection, Sequence
from importlib.resources import files
from string import Template

from fake_kube.cluster import Cluster
from fake_kube.objects import Object
from fake_kube.profile import KubeOvnProfile
from fake_kube.start_script import VERSION_COMPATIBILITY

MASTER_LABEL: tuple[str, str] = ("kube-ovn/role", "master")
CENTRAL = "ovn-central"
CONTROLLER = "kube-ovn-controller"
IC_CONTROLLER = "ovn-ic-controller"
OVS_DAEMONSET = "ovs-ovn"
OVS_DPDK = "ovs-ovn-dpdk"
CNI, PINGER, MONITOR = "kube-ovn-cni", "kube-ovn-pinger", "kube-ovn-monitor"
DATABASE_DIRECTORY = "/etc/origin/ovn"
_CHART_TEMPLATE = Template(files("fake_kube").joinpath("kube_ovn.json").read_text(encoding="utf-8"))


def install(
    cluster: Cluster,
    profile: KubeOvnProfile,
    nodes: Sequence[str],
    *,
    label: tuple[str, str] = MASTER_LABEL,
    placement: str | None = None,
    node_ips: str | None = None,
    extra_workloads: bool | Collection[str] = False,
    clients: bool = True,
    directory: str = DATABASE_DIRECTORY,
    chart_v2: bool = False,
    version_compatibility: str = "",
) -> None:
    """Install Kube-OVN in ``cluster``: label ``nodes`` for ovn-central, and create the workloads.

    The nodes must exist, and are given by name or address. ``node_ips`` is the value of NODE_IPS and OVN_DB_IPS, and
    defaults to the nodes' addresses in the given order. ``directory`` is the database directory on each node. If
    ``clients`` is false, only ovn-central is created. If ``chart_v2`` is true, the workloads get the labels and
    selectors of the v2 chart. See :func:`workloads` for the other parameters.

    Raise KubeError for an unknown node, and ValueError for an unknown placement.
    """
    # A node's name can be the address of another node, so names take precedence.
    by_address = {candidate.address: name for name, candidate in cluster.nodes.items()}
    names = [node if node in cluster.nodes else by_address.get(node, node) for node in nodes]
    for name in names:
        cluster.store.patch("Node", "", name, {"metadata": {"labels": dict([label])}})
    ips = ",".join(cluster.nodes[name].address for name in names) if node_ips is None else node_ips
    manifests = workloads(
        profile,
        len(nodes),
        ips,
        label,
        placement,
        extra_workloads=extra_workloads,
        image=f"docker.io/kubeovn/kube-ovn:{profile.release}",
        directory=directory,
        chart_v2=chart_v2,
        version_compatibility=version_compatibility,
    )
    for item in manifests if clients else manifests[:1]:
        cluster.store.create(item["kind"], cluster.namespace, item)


def workloads(
    profile: KubeOvnProfile,
    members: int,
    ips: str,
    label: tuple[str, str] = MASTER_LABEL,
    placement: str | None = None,
    *,
    extra_workloads: bool | Collection[str] = False,
    image: str = "",
    directory: str = DATABASE_DIRECTORY,
    chart_v2: bool = False,
    version_compatibility: str = "",
) -> list[Object]:
    """Return the manifests of ovn-central and of the workloads that connect to its databases, with ovn-central first.

    ``placement`` is how ovn-central selects nodes by ``label``: ``"selector"`` (nodeSelector) or ``"affinity"`` (node
    affinity). It defaults to what the release's chart uses. With affinity and an empty label value, the label only has
    to exist.

    ``extra_workloads`` adds the database clients that the Kube-OVN documentation's procedure does not mention:
    ovn-ic-controller (since 1.11) and ovs-ovn-dpdk. Pass True for both, or a collection of names.
    ``version_compatibility`` sets OVN_VERSION_COMPATIBILITY in ovn-central. The variable is omitted if the value is
    empty.
    """
    if placement not in (None, "selector", "affinity"):
        raise ValueError(f"invalid placement {placement!r} (expected 'selector' or 'affinity')")
    manifests = render_chart(ips, image, directory)
    central = manifests[CENTRAL]["spec"]
    central["replicas"] = manifests[CONTROLLER]["spec"]["replicas"] = members
    pod = central["template"]["spec"]
    pod["containers"][0]["livenessProbe"]["failureThreshold"] = profile.liveness_failures
    if version_compatibility:
        pod["containers"][0]["env"].append({"name": VERSION_COMPATIBILITY, "value": version_compatibility})
    uses_affinity = profile.affinity if placement is None else placement == "affinity"
    _require_label(manifests[CENTRAL], label, uses_affinity=uses_affinity)
    if placement is None and chart_v2 and profile.chart_v2_repeats_label:
        _require_label(manifests[CENTRAL], label, uses_affinity=False)
    _require_label(manifests[IC_CONTROLLER], label, uses_affinity=profile.monitor_uses_affinity)
    if not profile.agents_see_databases:
        ovs_pod = manifests[OVS_DAEMONSET]["spec"]["template"]["spec"]
        del ovs_pod["volumes"][-1], ovs_pod["containers"][0]["volumeMounts"][-1]
    if not profile.ovs_surge:
        for name in (OVS_DAEMONSET, OVS_DPDK):
            manifests[name]["spec"]["updateStrategy"] = {"type": "OnDelete"}
    extra = (IC_CONTROLLER, OVS_DPDK) if extra_workloads is True else extra_workloads or ()
    if not profile.has_ic_controller:
        del manifests[IC_CONTROLLER]
    chosen = {CENTRAL, OVS_DAEMONSET, CONTROLLER, *extra}
    return _finish([item for name, item in manifests.items() if name in chosen], profile, chart_v2=chart_v2)


def _require_label(workload: Object, label: tuple[str, str], *, uses_affinity: bool) -> None:
    """Limit the pods of ``workload`` to the nodes that have ``label``."""
    pod, (key, value) = workload["spec"]["template"]["spec"], label
    if uses_affinity:
        requirement = {"operator": "In", "values": [value]} if value else {"operator": "Exists"}
        terms = {"nodeSelectorTerms": [{"matchExpressions": [{"key": key, **requirement}]}]}
        pod["affinity"]["nodeAffinity"] = {"requiredDuringSchedulingIgnoredDuringExecution": terms}
    else:
        pod["nodeSelector"][key] = value


def _finish(items: list[Object], profile: KubeOvnProfile, *, chart_v2: bool) -> list[Object]:
    """Add the init containers of the release, and the selectors of the chart."""
    for item in items:
        _add_init_containers(item, profile)
        if chart_v2 and item["metadata"]["name"] != IC_CONTROLLER:
            _use_chart_v2_selector(item)
    return items


def _use_chart_v2_selector(workload: Object) -> None:
    """Give ``workload`` the selector of chart v2. Its pods keep their app label, but it does not select on that."""
    app = workload["spec"]["selector"]["matchLabels"]["app"]
    name = f"kube-ovn-{app}" if app.startswith("ovs") else app
    labels = {"app.kubernetes.io/name": name, "app.kubernetes.io/part-of": "kube-ovn"}
    workload["spec"]["selector"]["matchLabels"] = labels
    workload["spec"]["template"]["metadata"]["labels"] |= labels


def _add_init_containers(workload: Object, profile: KubeOvnProfile) -> None:
    """Add the init containers that both charts give ``workload``.

    The model does not run them. They matter because ``kubectl set env`` also changes them, unless it names a container.
    """
    name, pod = workload["metadata"]["name"], workload["spec"]["template"]["spec"]
    names = []
    if profile.has_hostpath_init and name != OVS_DPDK:
        names.append("hostpath-init")
    if name == CNI:
        names.append("install-cni")
    shared = ("image", "imagePullPolicy", "terminationMessagePath", "terminationMessagePolicy")
    fields = {key: pod["containers"][0][key] for key in shared}
    if names:
        pod["initContainers"] = [{"name": name, "command": ["true"], "resources": {}, **fields} for name in names]


def render_chart(ips: str = "", image: str = "", directory: str = DATABASE_DIRECTORY) -> dict[str, Object]:
    """Render the chart with these values and return its workloads by name."""
    values = {"ips": ips, "image": image, "directory": directory}
    manifests: dict[str, Object] = json.loads(
        _CHART_TEMPLATE.substitute({name: json.dumps(text)[1:-1] for name, text in values.items()})
    )
    return manifests


def auxiliary_workloads(
    profile: KubeOvnProfile, label: tuple[str, str] = MASTER_LABEL, *, chart_v2: bool = False
) -> list[Object]:
    """Return the manifests of kube-ovn-cni, kube-ovn-pinger and kube-ovn-monitor.

    Every installation has these workloads. They have no OVN_DB_IPS variable, so a membership change does not edit them.
    """
    by_name = render_chart(image=f"docker.io/kubeovn/kube-ovn:{profile.release}")
    texts = [json.dumps(by_name[name]) for name in (CNI, CNI, IC_CONTROLLER)]
    texts[1] = texts[1].replace(CNI, PINGER).replace("cni-server", "pinger")
    texts[2] = texts[2].replace(IC_CONTROLLER, MONITOR)
    manifests: list[Object] = [json.loads(text) for text in texts]
    pod = manifests[2]["spec"]["template"]["spec"]
    manifests[2]["spec"]["strategy"]["rollingUpdate"]["maxSurge"] = 1
    pod["tolerations"] = by_name[CONTROLLER]["spec"]["template"]["spec"]["tolerations"]
    _require_label(manifests[2], label, uses_affinity=profile.monitor_uses_affinity)
    pod["containers"][0]["env"] = [
        variable for variable in pod["containers"][0]["env"] if variable["name"] != "OVN_DB_IPS"
    ]
    return _finish(manifests, profile, chart_v2=chart_v2)
