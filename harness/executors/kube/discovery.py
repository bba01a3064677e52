"""Verify a cluster's identity, and discover the namespace and Deployment of its Kube-OVN installation."""

from contextlib import suppress

from harness.cluster import CENTRAL
from harness.cluster.installation import Installation, hosted_control_plane_error, parse_installation
from harness.errors import BadInput, Refused
from harness.executors.backend import ApiRequestError, Object
from harness.executors.kube.api import ApiServerClient

_NAME_SELECTOR = f"metadata.name={CENTRAL}"
CANDIDATE_NAMESPACES = ("kube-system", "cozy-kubeovn", "kube-ovn")
"""The namespaces to search if the role cannot list Deployments across all namespaces."""


def identify(api: ApiServerClient, allowed: str | None) -> str:
    """Return the cluster's identity, which is the UID of the kube-system namespace.

    Raises :class:`BadInput` if ``allowed`` is missing or differs from the UID. The context name alone is not enough,
    because a context can point to any cluster.
    """
    uid = str(api.read("core", "read_namespace", "kube-system")["metadata"]["uid"])
    where = f"context {api.connection.context} points to {api.connection.server}"
    if not allowed:
        why = "a context can point to the wrong cluster, so the cluster must also be identified by its UID"
        todo = f"if this is the intended cluster, add --allow-cluster {uid}"
        raise BadInput(f"--allow-cluster is missing: {where}", why=why, todo=todo)
    if allowed != uid:
        raise BadInput(
            f"cluster UID mismatch: {where}, which has UID {uid}, not {allowed}",
            why="ovnswap has only read the cluster's UID",
            todo="correct --context or --allow-cluster",
        )
    return uid


def find(api: ApiServerClient, uid: str, namespace: str | None) -> Installation:
    """Find the ovn-central installation, searching only ``namespace`` if it is given.

    Raises :class:`Refused` if there is no installation, more than one, or one in an unsupported mode.
    """
    method = "list_stateful_set_for_all_namespaces" if namespace is None else "list_namespaced_stateful_set"
    # With a hosted control plane, ovn-central is a StatefulSet, which ovnswap does not support. If StatefulSets cannot
    # be listed, skip this check. Such a cluster then gets the "not found" error below.
    with suppress(ApiRequestError):
        if items := api.request("apps", method, *filter(None, [namespace]), field_selector=_NAME_SELECTOR)["items"]:
            raise hosted_control_plane_error(items[0]["metadata"]["namespace"])
    deployments = _list_deployments(api, namespace)
    if not deployments:
        where = f"namespace {namespace}" if namespace else "any readable namespace"
        todo = "check --context; if your role is limited to one namespace, specify it with -n"
        why = (
            "Kube-OVN is not installed, this is the wrong cluster, "
            "or it uses a hosted control plane and your role cannot list StatefulSets"
        )
        raise Refused(f"deployment/{CENTRAL} not found in {where}", why=why, todo=todo)
    if len(deployments) > 1:
        names = ", ".join(item["metadata"]["namespace"] for item in deployments)
        raise Refused(f"deployment/{CENTRAL} exists in several namespaces: {names}", todo="select one with -n")
    key, _ = parse_installation(deployments[0], [], uid).label
    return parse_installation(deployments[0], api.read("core", "list_node", label_selector=key)["items"], uid)


def _list_deployments(api: ApiServerClient, namespace: str | None) -> list[Object]:
    if namespace is not None:
        return list(api.read("apps", "list_namespaced_deployment", namespace, field_selector=_NAME_SELECTOR)["items"])
    with suppress(Refused):
        return list(api.read("apps", "list_deployment_for_all_namespaces", field_selector=_NAME_SELECTOR)["items"])
    deployments: list[Object] = []
    errors: list[Refused] = []
    for name in CANDIDATE_NAMESPACES:
        try:
            deployments += _list_deployments(api, name)
        except Refused as error:
            errors.append(error)
    # If no namespace was readable, report the permission error instead of claiming that Kube-OVN is not installed.
    if len(errors) == len(CANDIDATE_NAMESPACES):
        raise errors[0]
    return deployments
