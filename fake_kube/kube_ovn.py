"""The objects that Kube-OVN ships, as far as a membership change touches them.

``kube_ovn.json`` has its workloads as its chart makes them (kubeovn/kube-ovn, charts/kube-ovn/templates).
"""

from __future__ import annotations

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
OVS = "ovs-ovn"
OVS_DPDK = "ovs-ovn-dpdk"
CNI, PINGER, MONITOR = "kube-ovn-cni", "kube-ovn-pinger", "kube-ovn-monitor"
DIRECTORY = "/etc/origin/ovn"
_CHART = Template(files("fake_kube").joinpath("kube_ovn.json").read_text(encoding="utf-8"))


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
    directory: str = DIRECTORY,
    chart_v2: bool = False,
    version_compatibility: str = "",
) -> None:
    """Label ``nodes`` (names or addresses of existing ones) and create the workloads, as :func:`workloads` has them.

    ``node_ips`` is the value of NODE_IPS and OVN_DB_IPS (default: the nodes' addresses in the order given). Nodes keep
    the databases in ``directory``. Without ``clients`` there is only ovn-central. ``chart_v2``: as that chart makes
    them. Raises KubeError for an unknown node, ValueError for an unknown placement.
    """
    names = [next((name for name, known in cluster.nodes.items() if known.address == node), node) for node in nodes]
    for name in names:
        cluster.store.patch("Node", "", name, {"metadata": {"labels": dict([label])}})
    ips = ",".join(cluster.nodes[name].address for name in names) if node_ips is None else node_ips
    made = workloads(
        profile,
        len(nodes),
        ips,
        label,
        placement,
        extra_workloads=extra_workloads,
        image=f"docker.io/kubeovn/kube-ovn:{profile.release}",
        directory=directory,
        version_compatibility=version_compatibility,
    )
    for item in made if clients else made[:1]:
        if chart_v2:
            # Choose pods as charts/kube-ovn-v2 does: they have the label app, too, but their workload does not name
            # it.
            app = item["spec"]["selector"]["matchLabels"]["app"]
            name = f"kube-ovn-{app}" if app.startswith("ovs") else app
            chosen = {"app.kubernetes.io/name": name, "app.kubernetes.io/part-of": "kube-ovn"}
            item["spec"]["selector"]["matchLabels"] = chosen
            item["spec"]["template"]["metadata"]["labels"] |= chosen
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
    directory: str = DIRECTORY,
    version_compatibility: str = "",
) -> list[Object]:
    """The workloads that use the databases, ovn-central first.

    ``placement`` is ``"selector"`` or ``"affinity"`` (default: what the release's chart uses); with affinity and an
    empty label value the label only has to exist. ``extra_workloads`` adds what the documented procedure forgets:
    ovn-ic-controller (from 1.11 on) and ovs-ovn-dpdk, or the one of the two that it names. ``version_compatibility``
    is the value of OVN_VERSION_COMPATIBILITY in ovn-central; the variable is left out if it is empty.
    """
    if placement not in (None, "selector", "affinity"):
        raise ValueError(f"placement {placement!r} is neither 'selector' nor 'affinity'")
    known = chart(ips, image, directory)
    central = known[CENTRAL]["spec"]
    central["replicas"] = known[CONTROLLER]["spec"]["replicas"] = members
    pod, (key, value) = central["template"]["spec"], label
    pod["containers"][0]["livenessProbe"]["failureThreshold"] = profile.liveness_failures
    if version_compatibility:
        pod["containers"][0]["env"].append({"name": VERSION_COMPATIBILITY, "value": version_compatibility})
    if profile.affinity if placement is None else placement == "affinity":
        wanted = {"operator": "In", "values": [value]} if value else {"operator": "Exists"}
        terms = {"nodeSelectorTerms": [{"matchExpressions": [{"key": key, **wanted}]}]}
        pod["affinity"]["nodeAffinity"] = {"requiredDuringSchedulingIgnoredDuringExecution": terms}
    else:
        pod["nodeSelector"][key] = value
    if not profile.agents_see_databases:
        agent = known[OVS]["spec"]["template"]["spec"]
        del agent["volumes"][-1], agent["containers"][0]["volumeMounts"][-1]
    if not profile.ovs_surge:
        known[OVS]["spec"]["updateStrategy"] = {"type": "OnDelete"}
    extra = (IC_CONTROLLER, OVS_DPDK) if extra_workloads is True else extra_workloads or ()
    if not profile.has_ic_controller:
        del known[IC_CONTROLLER]
    chosen = {CENTRAL, OVS, CONTROLLER, *extra}
    return [item for name, item in known.items() if name in chosen]


def chart(ips: str = "", image: str = "", directory: str = DIRECTORY) -> dict[str, Object]:
    """Each workload by its name, as the chart makes it with these values."""
    values = {"ips": ips, "image": image, "directory": directory}
    found: dict[str, Object] = json.loads(
        _CHART.substitute({name: json.dumps(text)[1:-1] for name, text in values.items()})
    )
    return found


def beside(profile: KubeOvnProfile, label: tuple[str, str] = MASTER_LABEL) -> list[Object]:
    """What every installation has besides: kube-ovn-cni, kube-ovn-pinger and kube-ovn-monitor. None has OVN_DB_IPS."""
    known = chart(image=f"docker.io/kubeovn/kube-ovn:{profile.release}")
    texts = [json.dumps(known[name]) for name in (CNI, CNI, IC_CONTROLLER)]
    texts[1] = texts[1].replace(CNI, PINGER).replace("cni-server", "pinger")
    texts[2] = texts[2].replace(IC_CONTROLLER, MONITOR)
    found: list[Object] = [json.loads(text) for text in texts]
    pod = found[2]["spec"]["template"]["spec"]
    pod["nodeSelector"] |= dict([label])
    pod["containers"][0]["env"] = [one for one in pod["containers"][0]["env"] if one["name"] != "OVN_DB_IPS"]
    return found
