"""Check the pod network end to end with a short-lived pod that must get an address.

Kube-OVN's CNI plugin succeeds only after kube-ovn-controller has written the port to nb, ovn-northd has copied it to
sb, and ovn-controller has bound it. The kubelet reports the pod's address after that.
"""

import time
from contextlib import suppress

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.preflight import OK, REFUSED, WARN, Check
from harness.errors import WaitTimeout
from harness.executors.backend import FIELD_MANAGER, ApiRequestError, Object
from harness.executors.kube.executor import KubernetesExecutor
from harness.util.quoting import word

CANARY = "CANARY"
APP = "ovnswap-canary"

ADDRESS_TIMEOUT = 60.0
"""The seconds that the pod may take to get an address."""

LIFETIME = 300
"""The seconds after which the pod ends if it was not deleted."""

ALLOCATED = "ovn.kubernetes.io/allocated"
"""The annotation that kube-ovn-controller sets on a pod when it has allocated an address."""


def run_canary(executor: KubernetesExecutor, view: ClusterView) -> list[Check]:
    """Create the pod, wait for its address, and delete it. A canary that could not run is a failed check.

    The pod runs ovn-central's image on one of its nodes, so that no image has to be pulled.
    """
    ready = {node.name for node in view.nodes if node.ready}
    node = next((pod.node for pod in view.pods_of(CENTRAL) if pod.node in ready), None)
    if node is None:
        seen = f"cannot run the canary pod: no Ready node has a pod of {CENTRAL}"
        return [Check(CANARY, REFUSED, seen, todo="run ovnswap status, and fix the problems it reports")]
    name, namespace = f"{APP}-{time.time_ns() % 10**12:012d}", executor.installation.namespace
    body, checks, may_exist = _pod_body(executor, name, node), [], True
    try:
        executor.api.request("core", "create_namespaced_pod", namespace, body, field_manager=FIELD_MANAGER)
        checks.append(_wait_for_address(executor, name, node))
    except ApiRequestError as failure:
        may_exist = failure.sent
        todo = f"allow this user to create and delete pods labeled app={APP} in {namespace}, then rerun this command"
        if failure.is_transient:
            todo = "wait until the API server responds, then rerun this command"
        checks.append(Check(CANARY, REFUSED, f"failed to create the canary pod: {failure.reason}", todo=todo))
    finally:
        if may_exist:
            checks += _delete(executor, name)
    return checks


def _pod_body(executor: KubernetesExecutor, name: str, node: str) -> Object:
    """Return the manifest of the pod. It meets the ``restricted`` Pod Security Standard."""
    central = executor.api.find("apps", "read_namespaced_deployment", CENTRAL, executor.installation.namespace)
    template = central["spec"]["template"]["spec"] if central is not None else {}
    container = {
        "name": "canary",
        "image": executor.installation.image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["sleep", str(LIFETIME)],
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"app": APP, "app.kubernetes.io/managed-by": "ovnswap"}},
        "spec": {
            "nodeName": node,
            "restartPolicy": "Never",
            "activeDeadlineSeconds": LIFETIME,
            "terminationGracePeriodSeconds": 1,
            # The kubelet may require the image's pull secret even for a cached image.
            **{key: template[key] for key in ("serviceAccountName", "imagePullSecrets") if template.get(key)},
            "automountServiceAccountToken": False,
            "enableServiceLinks": False,
            "tolerations": [{"operator": "Exists"}],
            "securityContext": {"runAsNonRoot": True, "runAsUser": 65534, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [container],
        },
    }


def _wait_for_address(executor: KubernetesExecutor, name: str, node: str) -> Check:
    namespace, started = executor.installation.namespace, executor.now()
    pod: Object | None = None

    def has_result() -> bool:
        nonlocal pod
        pod = executor.api.find("core", "read_namespaced_pod", name, namespace)
        status = {} if pod is None else pod.get("status", {})
        return pod is None or bool(status.get("podIP")) or status.get("phase") == "Failed"

    with suppress(WaitTimeout):
        executor.wait(has_result, ADDRESS_TIMEOUT, "the canary pod to get an address")
    if pod is None:
        seen = f"another client deleted the canary pod on {node} before it had an address"
        return Check(CANARY, REFUSED, seen, todo="rerun this command")
    status, is_allocated = pod.get("status", {}), (pod["metadata"].get("annotations") or {}).get(ALLOCATED) == "true"
    if address := status.get("podIP"):
        seen = f"a new pod on {node} got the address {address} after {executor.now() - started:.0f} s"
        if is_allocated:
            return Check(CANARY, OK, seen)
        return Check(CANARY, WARN, f"{seen}, but not from Kube-OVN", "the canary did not test nb, sb or ovn-northd")
    todo = f"read its events: kubectl get events -n {word(namespace)} --field-selector involvedObject.name={name}"
    if status.get("phase") == "Failed":
        why = status.get("message") or status.get("reason") or ""
        return Check(CANARY, REFUSED, f"the canary pod on {node} failed before it had an address", why, todo)
    why = "kube-ovn-controller did not allocate one"
    if is_allocated:
        why = (
            "kube-ovn-controller allocated one, but ovn-northd, ovn-controller or kube-ovn-cni did not set up the port"
        )
    return Check(CANARY, REFUSED, f"a new pod on {node} got no address within {ADDRESS_TIMEOUT:g} s", why, todo)


def _delete(executor: KubernetesExecutor, name: str) -> list[Check]:
    """Delete the pod, and return a warning if it may remain."""
    namespace = executor.installation.namespace
    try:
        executor.api.request("core", "delete_namespaced_pod", name, namespace)
    except ApiRequestError as failure:
        if failure.status != 404:
            todo = f"kubectl delete pod -n {word(namespace)} {name}"
            return [Check(CANARY, WARN, f"failed to delete the canary pod: {failure.reason}", todo=todo)]
    return []
