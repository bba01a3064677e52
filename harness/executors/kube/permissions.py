"""The RBAC permissions that ovnswap requires, and a check that the API server grants them.

``ci/rbac.yaml`` grants these permissions, and those that only the kubectl commands of an export need. Depending on the
Kubernetes release, exec over a WebSocket requires either ``get`` or ``create`` on pods/exec, so both are required.
"""

from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from harness.errors import Refused
from harness.executors.kube.api import ApiServerClient


@dataclass(frozen=True, slots=True)
class Permission:
    """One RBAC permission.

    ``resource`` can include a subresource after a slash. ``name`` restricts the permission to one object.
    ``is_cluster_scoped`` is true for a cluster-scoped permission, and false for one in Kube-OVN's namespace.
    """

    verb: str
    resource: str
    group: str = ""
    name: str = ""
    is_cluster_scoped: bool = False

    def describe(self, namespace: str) -> str:
        """Format the permission as arguments for ``kubectl auth can-i``."""
        resource = f"{self.resource}.{self.group}" if self.group else self.resource
        resource += f"/{self.name}" if self.name and "/" not in self.resource else ""
        return f"{self.verb} {resource}" + ("" if self.is_cluster_scoped else f" -n {namespace}")


def _permissions_for_verbs(
    verbs: str, resource: str, group: str = "", *, cluster: bool = False
) -> tuple[Permission, ...]:
    return tuple(Permission(verb, resource, group, is_cluster_scoped=cluster) for verb in verbs.split())


OBSERVE_PERMISSIONS = (
    *_permissions_for_verbs("list get", "nodes", cluster=True),
    Permission("get", "namespaces", name="kube-system", is_cluster_scoped=True),
    *_permissions_for_verbs("list get", "pods"),
    *_permissions_for_verbs("get create", "pods/exec"),
    *_permissions_for_verbs("list get", "deployments", "apps"),
    *_permissions_for_verbs("list get", "daemonsets", "apps"),
    *_permissions_for_verbs("get", "leases", "coordination.k8s.io"),
)
OPERATE_PERMISSIONS = (
    Permission("patch", "nodes", is_cluster_scoped=True),
    *_permissions_for_verbs("patch delete", "pods"),
    Permission("patch", "deployments", "apps"),
    Permission("patch", "daemonsets", "apps"),
    *_permissions_for_verbs("create update", "leases", "coordination.k8s.io"),
)
CLEAN_PERMISSIONS = (*_permissions_for_verbs("create delete", "pods"),)
LOG_PERMISSIONS = (Permission("get", "pods/log"),)
"""An optional permission. Without it, a run prints a kubectl command in place of the log of a pod that restarts."""
_PORT_PERMISSIONS = (
    Permission("list", "pods", is_cluster_scoped=True),
    Permission("list", "ips", "kubeovn.io", is_cluster_scoped=True),
    Permission("list", "vips", "kubeovn.io", is_cluster_scoped=True),
    Permission("list", "subnets", "kubeovn.io", is_cluster_scoped=True),
    Permission("list", "virtualmachines", "kubevirt.io", is_cluster_scoped=True),
)
"""Optional permissions. Without them, a restore or a recovery reports that it could not check the ports."""
PERMISSIONS_BY_ROLE = {
    "observe": OBSERVE_PERMISSIONS,
    "operate": OPERATE_PERMISSIONS,
    "clean": CLEAN_PERMISSIONS,
    "logs": LOG_PERMISSIONS,
    "ports": _PORT_PERMISSIONS,
}
"""The permissions by role. ``observe`` reads the cluster, ``operate`` adds what a procedure needs, ``clean`` creates
helper pods to clear a node's files, ``logs`` reads pod logs, and ``ports`` lists the owners of the ports in nb.
"""


def find_missing(api: ApiServerClient, namespace: str, needs: Iterable[Permission]) -> list[Permission]:
    """Return the permissions in ``needs`` that the API server denies, in their original order."""

    def if_denied(need: Permission) -> Permission | None:
        resource, _, subresource = need.resource.partition("/")
        attributes = {"verb": need.verb, "group": need.group, "resource": resource, "subresource": subresource}
        attributes |= {"name": need.name, "namespace": "" if need.is_cluster_scoped else namespace}
        spec = {"resourceAttributes": {key: value for key, value in attributes.items() if value}}
        review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "spec": spec}
        response = api.read("access", "create_self_subject_access_review", review)
        return None if response.get("status", {}).get("allowed") else need

    with ThreadPoolExecutor(4) as pool:
        return [*filter(None, pool.map(if_denied, dict.fromkeys(needs)))]


def require(api: ApiServerClient, namespace: str, roles: Iterable[str]) -> None:
    """Check that the user has the RBAC permissions in the named groups ``roles``.

    Raises :class:`Refused`, which lists all missing permissions.
    """
    if denied := find_missing(api, namespace, [need for role in roles for need in PERMISSIONS_BY_ROLE[role]]):
        raise Refused(
            f"missing RBAC permissions: {'; '.join(need.describe(namespace) for need in denied)}",
            why="a denied request could stop a run in the middle of a change",
            todo="kubectl apply -f ci/rbac.yaml, then bind its roles to your user",
        )
