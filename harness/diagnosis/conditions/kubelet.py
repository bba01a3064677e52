"""Members whose server is heard, and whose node or pod Kubernetes has lost."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import CENTRAL, DATABASES, ClusterView, Node
from harness.cluster.preflight import Check
from harness.diagnosis import kubectl
from harness.diagnosis.base import Files, Seen, condition
from harness.diagnosis.servers import configured, pods_are_listed
from harness.util.shell import word


def _heard(view: ClusterView) -> Iterator[Node]:
    """The nodes of members that take part in both databases."""
    told = [{one.host: one for one in configured(view, database)} for database in DATABASES]
    for node in view.nodes:
        servers = [one[node.address] for one in told if node.address in one]
        if servers and all(one.takes_part for one in servers):
            yield node


@condition("node-silent", explains=("PODS",))
def node_silent(view: ClusterView, files: Files) -> Iterator[Check]:
    for node in _heard(view):
        if not node.ready:
            yield Seen(
                f"{node.name}, a member, does not answer Kubernetes, though its servers are heard",
                "its pod can't be restarted or replaced there, and a rollout waits for it for ever",
                f"see why its kubelet is silent (systemctl status kubelet on {node.name}), or start the machine again",
                (f"kubectl describe node {word(node.name)}",),
                (f"node {node.name}: not Ready",),
                (node.address,),
            )


@condition("no-pod", explains=("PODS", "label", "DRIFT"))
def no_pod(view: ClusterView, files: Files) -> Iterator[Check]:
    for node in _heard(view) if pods_are_listed(view) else ():
        pods = [pod for pod in view.pods_of(CENTRAL) if pod.node == node.name]
        if not any(pod.active or pod.terminating for pod in pods):
            states = ", ".join(f"{pod.name} is {pod.reason or pod.phase}" for pod in pods)
            yield Seen(
                f"{node.name}, a member, has no pod of {CENTRAL}" + f": {states}" * bool(states),
                "its servers were heard a moment ago, and have ended or will: then one failure less is tolerated",
                "see why no new pod runs there, such as a full disk or a missing label, and look again",
                (
                    f"kubectl describe node {word(node.name)}",
                    f"kubectl get pod {kubectl.namespaced(view)} -l app={CENTRAL} -o wide",
                ),
                tuple(f"pod {pod.name} on {node.name}: {pod.reason or pod.phase}" for pod in pods) or ("the pods",),
                (node.address,),
            )
