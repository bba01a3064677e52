"""Format steps as commands that ``status`` can suggest."""

from __future__ import annotations

from harness.cluster import ClusterView
from harness.procedures.steps import DeletePod, Step
from harness.util.quoting import word


def format_commands(view: ClusterView, step: Step) -> tuple[str, ...]:
    """Return the commands of ``step``. They do not wait for a pod on a NotReady node, which stays Terminating."""
    if isinstance(step, DeletePod):
        node, pod = view.node(step.node), view.central_pod(step.node)
        if node is not None and pod is not None and not node.ready:
            return (f"kubectl delete pod -n {word(view.namespace)} {word(pod.name)} --wait=false",)
    return step.commands(view)
