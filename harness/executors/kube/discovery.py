"""Verify a cluster's identity, and discover the namespace and Deployment of its Kube-OVN installation."""

from __future__ import annotations

from contextlib import suppress

from harness.cluster import CENTRAL
from harness.cluster.installation import ONLY, Installation, describe, hosted
from harness.errors import BadInput, Refused
from harness.executors.backend import Object
from harness.executors.kube.api import Api, Failure

__all__ = ["CENTRAL", "NAMESPACES", "ONLY", "Installation", "describe", "find", "identify"]

_NAMED = f"metadata.name={CENTRAL}"
NAMESPACES = ("kube-system", "cozy-kubeovn", "kube-ovn")
"""The namespaces to search if the role cannot list Deployments across all namespaces."""


def identify(api: Api, allowed: str | None) -> str:
    """Return the cluster's identity, which is the UID of the kube-system namespace.

    Raises :class:`BadInput` if ``allowed`` is missing or differs from the UID. The context name alone is not enough,
    because a context can point to any cluster.
    """
    found = str(api.read("core", "read_namespace", "kube-system")["metadata"]["uid"])
    where = f"context {api.connection.context} leads to {api.connection.server}"
    if not allowed:
        why = "a cluster is named twice, for a context may lead elsewhere than one thinks"
        todo = f"if it is the right one: --allow-cluster {found}"
        raise BadInput(f"{where}, and no cluster is allowed", why=why, todo=todo)
    if allowed != found:
        raise BadInput(
            f"{where}, which is cluster {found}, not {allowed}",
            why="nothing was asked of it but its name",
            todo="name another context, or the cluster that you mean",
        )
    return found


def find(api: Api, uid: str, namespace: str | None) -> Installation:
    """Find the ovn-central installation, searching only ``namespace`` if it is given.

    Raises :class:`Refused` if there is no installation, more than one, or one in an unsupported mode.
    """
    method = "list_stateful_set_for_all_namespaces" if namespace is None else "list_namespaced_stateful_set"
    with suppress(Failure):  # Without this permission, a hosted control plane is reported as a missing Deployment.
        if items := api.request("apps", method, *filter(None, [namespace]), field_selector=_NAMED)["items"]:
            raise hosted(items[0]["metadata"]["namespace"])  # A hosted control plane uses a StatefulSet.
    found = _deployments(api, namespace)
    if not found:
        where = f"namespace {namespace}" if namespace else "any namespace that may be looked at"
        todo = "name another context, or the namespace with -n if the role sees only that"
        why = "no Kube-OVN, another cluster, or a hosted control plane whose StatefulSet the role may not list"
        raise Refused(f"there is no deployment/{CENTRAL} in {where}", why=why, todo=todo)
    if len(found) > 1:
        names = ", ".join(item["metadata"]["namespace"] for item in found)
        raise Refused(f"there is a deployment/{CENTRAL} in each of {names}", todo="name one of them with -n")
    key, _ = describe(found[0], [], uid).label
    return describe(found[0], api.read("core", "list_node", label_selector=key)["items"], uid)


def _deployments(api: Api, namespace: str | None) -> list[Object]:
    if namespace is not None:
        return list(api.read("apps", "list_namespaced_deployment", namespace, field_selector=_NAMED)["items"])
    with suppress(Refused):
        return list(api.read("apps", "list_deployment_for_all_namespaces", field_selector=_NAMED)["items"])
    found: list[Object] = []
    refused: list[Refused] = []
    for name in NAMESPACES:
        try:
            found += _deployments(api, name)
        except Refused as error:
            refused.append(error)
    if len(refused) == len(NAMESPACES):  # No namespace was readable, so Kube-OVN may still be installed.
        raise refused[0]
    return found
