"""Generate API objects on demand from the state of the simulated Kubernetes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from fake_kube.cluster import Cluster
from fake_kube.deployment import REVISION
from fake_kube.objects import HASH_LABEL, REVISION_LABEL, Object, moment, reference, stamp, uid
from harness.addons.lab.clock import Times

LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


class Manifests:
    """A generator of derived objects. Each public method yields all objects of one kind."""

    def __init__(self, cluster: Cluster, times: Times) -> None:
        self._kube = cluster
        self._times = times
        self._history: dict[str, dict[str, tuple[float, Object]]] = {}
        """For each DaemonSet, its templates by hash with the time they were first seen, oldest first."""
        self._notes: dict[str, Object] = {}
        """For each ReplicaSet, the annotations that its Deployment had when the ReplicaSet was the current one."""

    def _meta(self, kind: str, name: str, created: float, labels: Mapping[str, str] | None = None) -> Object:
        namespace, short = self._kube.place(name)
        meta = {"name": short, "namespace": namespace, "uid": uid(kind, name, created)}
        return {**meta, "creationTimestamp": stamp(created), **({"labels": labels} if labels else {})}

    def replicasets(self) -> Iterator[Object]:
        for one in self._kube.replicasets.values():
            written = one.template.item
            labels = {**(written["metadata"].get("labels") or {}), HASH_LABEL: one.template_hash}
            pods = [pod for pod in self._kube.pods.values() if pod.owner == one.name and pod.active]
            notes = {"desired-replicas": one.desired, "max-replicas": one.maximum, "revision": one.revision}
            prefix, owner = REVISION.rpartition("/")[0], self._kube.deployments.get(one.deployment)
            meta = self._meta("ReplicaSet", one.name, one.created, labels) | {"generation": 1}
            chosen, wait = {"matchLabels": labels}, 0.0
            if owner is not None:
                meta["ownerReferences"] = [reference(owner)]
                chosen, wait = owner.item["spec"]["selector"], owner.min_ready_seconds
                if owner.template_hash == one.template_hash:
                    self._notes[one.uid] = owner.item["metadata"].get("annotations") or {}
            copied = {key: text for key, text in self._notes.get(one.uid, {}).items() if key != LAST_APPLIED}
            meta["annotations"] = copied | {f"{prefix}/{name}": str(number) for name, number in notes.items()}
            counts = {"fullyLabeledReplicas": len(pods), "readyReplicas": sum(pod.ready for pod in pods)}
            counts |= {
                "availableReplicas": sum(pod.available(self._kube.now(), wait) for pod in pods),
                "observedGeneration": 1,
            }
            yield {
                "apiVersion": "apps/v1",
                "kind": "ReplicaSet",
                "metadata": meta,
                "spec": {
                    "replicas": one.replicas,
                    "selector": chosen
                    | {"matchLabels": chosen.get("matchLabels", {}) | {HASH_LABEL: one.template_hash}},
                    "template": {**written, "metadata": {**written["metadata"], "labels": labels}},
                },
                "status": {"replicas": len(pods), **{name: number for name, number in counts.items() if number}},
            }

    def revisions(self) -> Iterator[Object]:
        """Yield the ControllerRevisions that ``rollout history`` and ``rollout undo`` read for DaemonSets.

        A restored template becomes the newest revision.
        """
        for one in self._kube.daemonsets.values():
            known = self._history.setdefault(one.uid, {})
            if not known or [*known][-1] != one.template_hash:
                known.pop(one.template_hash, None)
                known[one.template_hash] = self._kube.now(), one.template.item
            for number, (digest, (at, template)) in enumerate(known.items(), start=1):
                labels = {**template["metadata"]["labels"], REVISION_LABEL: digest}
                meta = self._meta("ControllerRevision", f"{one.name}-{digest}", at, labels)
                yield {
                    "apiVersion": "apps/v1",
                    "kind": "ControllerRevision",
                    "metadata": {**meta, "ownerReferences": [reference(one)]},
                    "data": {"spec": {"template": {**template, "$patch": "replace"}}},
                    "revision": number,
                }

    def everywhere(self, kind: str, name: str, **rest: Object) -> Iterator[Object]:
        """Yield one object per namespace, as a controller would create them. Skip terminating namespaces."""
        for one in self._kube.store.list("Namespace"):
            if "deletionTimestamp" not in (meta := one["metadata"]):
                made = self._meta(kind, f"{meta['name']}/{name}", moment(meta["creationTimestamp"]))
                yield {"apiVersion": "v1", "kind": kind, "metadata": made, **rest}

    def leases(self) -> Iterator[Object]:
        """Yield the node Leases, which kubelets renew every ten seconds."""
        for one in self._kube.nodes.values():
            meta = self._meta("Lease", one.name, 0.0) | {"namespace": "kube-node-lease"}
            renewed = self._kube.now() // 10 * 10
            if not one.alive:  # The last renewal was 40 s before the node stopped being Ready.
                renewed = max(moment(one.item["status"]["conditions"][-1]["lastTransitionTime"]) - 40.0, 0.0)
            when = self._times.stamp(renewed).replace("Z", ".000000Z")
            spec = {"holderIdentity": one.name, "leaseDurationSeconds": 40, "renewTime": when}
            yield {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": meta, "spec": spec}
