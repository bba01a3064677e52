"""Read the Kubernetes objects of the kind cluster, so that tests can detect changes."""

from harness.executors.kind.executor import KindExecutor


def objects(lab: KindExecutor) -> dict[str, object]:
    """Return the cluster state that a run would modify. Terminating pods are omitted because they vanish anyway."""
    view = lab.view()
    lists = (("apps", "list_namespaced_deployment"), ("apps", "list_namespaced_daemon_set"))
    state: dict[str, object] = {
        item["metadata"]["name"]: item["metadata"]["generation"]
        for api, method in lists
        for item in lab.api.read(api, method, lab.installation.namespace)["items"]
    }
    state["labels"] = [dict(node.labels) for node in view.nodes]
    state["pods"] = sorted(pod.name for pod in view.pods if not pod.terminating)
    lease = lab.api.find("leases", "read_namespaced_lease", "ovnswap", lab.installation.namespace) or {}
    state["holder"] = (lease.get("spec") or {}).get("holderIdentity")
    return state
