"""Objects that follow from those of the modelled Kubernetes, and are made when somebody looks."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from fake_kube.cluster import Cluster
from fake_kube.deployment import REVISION
from fake_kube.objects import HASH_LABEL, REVISION_LABEL, Node, Object, Phase, ReplicaSet, moment, reference, stamp, uid
from harness.cluster import CENTRAL
from harness.console.times import Times

SERVICES = {"ovn-nb": 6641, "ovn-sb": 6642, "ovn-northd": 6643}
"""Kube-OVN's services and their ports. The pod behind each has the label SERVICE-leader."""


class Manifests:
    """Each method gives all objects of a kind."""

    def __init__(self, cluster: Cluster, times: Times) -> None:
        self._kube = cluster
        self._times = times
        self._history: dict[str, dict[str, tuple[float, Object]]] = {}
        """Templates that DaemonSets have had, by hash, and since when; oldest first."""

    def _meta(self, kind: str, name: str, created: float, labels: Mapping[str, str] | None = None) -> Object:
        meta = {"name": name, "namespace": self._kube.namespace, "uid": uid(kind, name, created)}
        return {**meta, "creationTimestamp": stamp(created), **({"labels": labels} if labels else {})}

    def replicasets(self) -> Iterator[Object]:
        return map(self._replicaset, self._kube.replicasets.values())

    def _replicaset(self, one: ReplicaSet) -> Object:
        written = one.template.item
        labels = {**(written["metadata"].get("labels") or {}), HASH_LABEL: one.template_hash}
        pods = [pod for pod in self._kube.pods.values() if pod.owner == one.name and pod.active]
        notes = {"desired-replicas": one.desired, "max-replicas": one.maximum, "revision": one.revision}
        prefix = REVISION.rpartition("/")[0]
        meta = self._meta("ReplicaSet", one.name, one.created, labels)
        meta["annotations"] = {f"{prefix}/{name}": str(number) for name, number in notes.items()}
        meta["ownerReferences"] = [reference(self._kube.deployments[one.deployment])]
        chosen = self._kube.deployments[one.deployment].item["spec"]["selector"]["matchLabels"]
        counts = {"fullyLabeledReplicas": len(pods), "readyReplicas": sum(pod.ready for pod in pods)}
        return {
            "apiVersion": "apps/v1",
            "kind": "ReplicaSet",
            "metadata": meta,
            "spec": {
                "replicas": one.replicas,
                "selector": {"matchLabels": {**chosen, HASH_LABEL: one.template_hash}},
                "template": {**written, "metadata": {**written["metadata"], "labels": labels}},
            },
            "status": {"replicas": len(pods), **{name: number for name, number in counts.items() if number}},
        }

    def revisions(self) -> Iterator[Object]:
        """What ``rollout history`` and ``rollout undo`` of DaemonSets read. A template that is back is the newest."""
        for one in self._kube.daemonsets.values():
            known = self._history.setdefault(one.name, {})
            if not known or [*known][-1] != one.template_hash:
                known.pop(one.template_hash, None)
                known[one.template_hash] = self._kube.now(), one.template.item
            for number, (digest, (at, template)) in enumerate(known.items(), start=1):
                labels = {"app": one.app, REVISION_LABEL: digest}
                meta = self._meta("ControllerRevision", f"{one.name}-{digest}", at, labels)
                yield {
                    "apiVersion": "apps/v1",
                    "kind": "ControllerRevision",
                    "metadata": {**meta, "ownerReferences": [reference(one)]},
                    "data": {"spec": {"template": {**template, "$patch": "replace"}}},
                    "revision": number,
                }

    # -- services -----------------------------------------------------------------------------------------------

    def services(self) -> Iterator[Object]:
        """Kube-OVN's own (charts/kube-ovn/templates/nb-svc.yaml and its neighbours)."""
        for number, (service, port) in enumerate(SERVICES.items(), start=11):
            address = f"10.96.0.{number}"
            yield {
                "apiVersion": "v1",
                "kind": "Service",
                "metadata": self._meta("Service", service, 0.0),
                "spec": {
                    "clusterIP": address,
                    "clusterIPs": [address],
                    "ports": [{"name": service, "port": port, "protocol": "TCP", "targetPort": port}],
                    "selector": {"app": CENTRAL, f"{service}-leader": "true"},
                    "sessionAffinity": "None",
                    "type": "ClusterIP",
                },
                "status": {"loadBalancer": {}},
            }

    def slices(self) -> Iterator[Object]:
        """Who is behind Kube-OVN's services: the pod with the leader's label."""
        for service, port in SERVICES.items():
            label = f"{service}-leader"
            pods = [pod for pod in self._kube.pods_of(CENTRAL) if pod.labels.get(label) == "true" and pod.address]
            ends = [
                {
                    "addresses": [pod.address],
                    "conditions": {"ready": pod.ready and not pod.terminating},
                    "nodeName": pod.node,
                    "targetRef": {"kind": "Pod", "name": pod.name, "namespace": self._kube.namespace},
                }
                for pod in pods
                if pod.phase is Phase.RUNNING
            ]
            yield {
                "apiVersion": "discovery.k8s.io/v1",
                "kind": "EndpointSlice",
                "metadata": self._meta("EndpointSlice", service, 0.0, {"kubernetes.io/service-name": service}),
                "addressType": "IPv4",
                "endpoints": ends,
                "ports": [{"name": service, "port": port, "protocol": "TCP"}],
            }

    def endpoints(self) -> Iterator[Object]:
        """The older form of the same."""
        for one in self.slices():
            ready = [end for end in one["endpoints"] if end["conditions"]["ready"]]
            addresses = [
                {"ip": end["addresses"][0], "nodeName": end["nodeName"], "targetRef": end["targetRef"]} for end in ready
            ]
            meta = self._meta("Endpoints", one["metadata"]["name"], 0.0)
            subsets = {"subsets": [{"addresses": addresses, "ports": one["ports"]}]} if addresses else {}
            yield {"apiVersion": "v1", "kind": "Endpoints", "metadata": meta, **subsets}

    def leases(self) -> Iterator[Object]:
        """Kubelets renew theirs every ten seconds."""
        for one in self._kube.nodes.values():
            meta = self._meta("Lease", one.name, 0.0) | {"namespace": "kube-node-lease"}
            renewed = self._kube.now() // 10 * 10 if one.alive else max(_changed(one) - 40.0, 0.0)
            when = self._times.stamp(renewed).replace("Z", ".000000Z")
            spec = {"holderIdentity": one.name, "leaseDurationSeconds": 40, "renewTime": when}
            yield {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": meta, "spec": spec}


def _changed(node: Node) -> float:
    """When it became Ready, or ceased to be."""
    return moment(node.item["status"]["conditions"][-1]["lastTransitionTime"])
