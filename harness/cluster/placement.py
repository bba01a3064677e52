"""Determine which nodes can run ovn-central's pods, based on labels, node affinity and taints.

See "Assigning Pods to Nodes" and "Taints and Tolerations" in the Kubernetes documentation.
"""

from collections.abc import Collection, Mapping

from harness.cluster import CENTRAL, ClusterView, Fact, Node, installers
from harness.cluster.workload_fields import Object, read_node_affinity_terms
from harness.util.phrases import join_names
from harness.util.quoting import word

OWN_LABEL = "kube-ovn/role=master"
"""The default node label in Kube-OVN's charts."""

_RESERVED_LABEL_DOMAINS = ("kubernetes.io", "k8s.io", "x-k8s.io")
_KUBE_OVN = "ovn.kubernetes.io"
_UNIVERSAL_LABELS = ("kubernetes.io/os", "kubernetes.io/arch", "beta.kubernetes.io/os", "beta.kubernetes.io/arch")
_CORDON_TAINT = ("node.kubernetes.io/unschedulable", "", "NoSchedule")
_NODE_DOWN_TAINTS = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")
"""The taints of a NotReady or unreachable node. Other checks cover these conditions."""


def is_reserved(key: str) -> bool:
    """Check whether Kubernetes reserves the label, in which case the platform may restore it after removal.

    Talos restores it whenever the Node's status changes (internal/app/machined/pkg/controllers/k8s/node_apply.go), k3s
    at startup (k3s-io/k3s#2124), and Cluster API from the Machine's labels. The reserved domains are listed in
    "Well-Known Labels, Annotations and Taints". ``ovn.kubernetes.io`` belongs to Kube-OVN.
    """
    domain = key.rpartition("/")[0]
    return any(f".{domain}".endswith(f".{reserved}") for reserved in _RESERVED_LABEL_DOMAINS) and domain != _KUBE_OVN


def find_unlabelled_members(view: ClusterView, addresses: Collection[str]) -> tuple[Node, ...]:
    """Return the nodes at ``addresses`` that are known to lack ovn-central's label.

    Such a member keeps running, but Kubernetes cannot schedule a replacement for its pod.
    """
    if not view.knows(Fact.LABELLED):
        return ()
    labelled = view.labelled()
    return tuple(node for node in view.nodes if node.address in addresses and node not in labelled)


def dedicated_label_advice(view: ClusterView) -> str:
    """Return instructions for switching ovn-central to a dedicated node label.

    They label all members, including a departing one, because the chart derives NODE_IPS and the replica count from the
    labeled nodes.
    """
    members = [word(node.name) for node in view.labelled() if node.address in view.node_ips]
    return (
        f"switch {CENTRAL} to a dedicated label first: kubectl label node {' '.join(members)} {OWN_LABEL}; then make "
        f"it the only label in the Helm value {installers.NODE_LABEL_VALUE}, and keep all other values. "
        "Argo CD and Flux would revert a direct patch"
    )


def replace_advice(view: ClusterView, name: str, spare: str = "SPARE") -> str:
    """Return the commands that replace the failed member ``name`` with ``spare``.

    If the platform could restore the node's label, the Node is deleted first and the member is identified by its
    address.
    """
    node = view.node(name)
    if node is None or not is_reserved(view.label[0]):
        return f"ovnswap plan replace {word(name)} --with {word(spare)}"
    return f"kubectl delete node {word(name)}, then ovnswap plan replace {node.address} --with {word(spare)}"


def labels_needed(placement: Object) -> dict[str, str]:
    """Return the labels that a node must have to run the pod. The value is "" if a label only has to exist.

    Since Kube-OVN v1.15.18, the chart puts the labels from MASTER_NODES_LABEL in the node affinity. If the affinity
    requires labels, only those are returned. Any further labels in the nodeSelector are omitted, because a plan must
    not move them between nodes.
    """
    selector: dict[str, str] = dict(placement.get("nodeSelector") or {})
    named = [
        expression
        for term in read_node_affinity_terms(placement) or []
        for expression in term.get("matchExpressions") or []
    ]
    required = {
        expression["key"]: str((expression.get("values") or [""])[0])
        for expression in named
        if expression["operator"] in ("In", "Exists")
    }
    required |= selector
    if not _satisfies_placement(placement, required):
        return {}
    needed = {
        key: value
        for key, value in required.items()
        if key not in _UNIVERSAL_LABELS
        and not _satisfies_placement(placement, {k: v for k, v in required.items() if k != key})
    }
    by_chart = {key: value for key, value in needed.items() if any(expression["key"] == key for expression in named)}
    return by_chart or needed


def scheduling_obstacle(view: ClusterView, node: Node) -> tuple[str, str] | None:
    """Return (reason, fix) if ovn-central could not be scheduled on ``node`` even with its label, or else None."""
    central = view.workload(CENTRAL)
    placing = central.placing if central is not None else {}
    if "tolerations" in placing:
        if node.unschedulable and not _is_tolerated(placing, _CORDON_TAINT):
            return f"the node is cordoned, which {CENTRAL} does not tolerate", f"kubectl uncordon {word(node.name)}"
        for taint in node.taints:
            if (
                taint[0] not in _NODE_DOWN_TAINTS
                and taint[2] != "PreferNoSchedule"
                and not _is_tolerated(placing, taint)
            ):
                key = f"{taint[0]}:{taint[2]}"
                return (
                    f"{CENTRAL} does not tolerate the node's taint {key}",
                    f"kubectl taint node {word(node.name)} {word(key)}-",
                )
    labels = {**node.labels, view.label[0]: view.label[1]}
    if (
        placing
        and view.knows(Fact.LABELLED)
        and not _satisfies_placement(placing, {**labels, "metadata.name": node.name})
    ):
        selector: Object = placing.get("nodeSelector") or {}
        lacking = [f"{key}={value}" for key, value in selector.items() if labels.get(key) != value]
        if lacking:
            fix = f"kubectl label node {word(node.name)} {' '.join(map(word, lacking))}"
            if any(is_reserved(label.partition("=")[0]) for label in lacking):
                fix = f"choose a node with the required labels: kubectl get node -l {word(','.join(lacking))}"
            return f"the node lacks the label{'s' * (len(lacking) > 1)} {join_names(lacking)}", fix
        return (
            f"the node does not match the node affinity of {CENTRAL}",
            "check its labels: kubectl get node --show-labels",
        )
    return None


def _satisfies_placement(placement: Object, labels: Mapping[str, str]) -> bool:
    """Check whether ``labels`` satisfy the affinity and nodeSelector. The key ``metadata.name`` is the node name."""
    terms = read_node_affinity_terms(placement)
    chosen = terms is None or any(
        all(
            _matches_expression(expression, labels)
            for part in ("matchExpressions", "matchFields")
            for expression in term.get(part) or []
        )
        for term in terms
    )
    return chosen and all(labels.get(key) == value for key, value in (placement.get("nodeSelector") or {}).items())


def _matches_expression(expression: Object, labels: Mapping[str, str]) -> bool:
    value, values, operator = labels.get(expression["key"]), expression.get("values") or [], expression["operator"]
    if operator in ("In", "NotIn"):
        return bool((value in values) == (operator == "In"))
    if operator in ("Exists", "DoesNotExist"):
        return bool((value is not None) == (operator == "Exists"))
    if value is None or not value.isdecimal():
        return False
    return int(value) > int(values[0]) if operator == "Gt" else int(value) < int(values[0])


def _is_tolerated(placement: Object, taint: tuple[str, str, str]) -> bool:
    key, value, effect = taint
    return any(
        toleration.get("effect") in (None, "", effect)
        and (toleration.get("key") or key) == key
        and (toleration.get("operator") == "Exists" or toleration.get("value", "") == value)
        for toleration in placement["tolerations"]
    )
