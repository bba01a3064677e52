"""Finding Kube-OVN in a cluster: its namespace and its Deployment, neither of them assumed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.cluster import CENTRAL
from harness.cluster.deployed import ONLY, Installation, describe, hosted
from harness.errors import BadInput, Refused
from harness.executors.kube.api import Api, Failure

__all__ = ["CENTRAL", "NAMESPACES", "ONLY", "Installation", "describe", "find", "identify"]

NAMESPACES = ("kube-system", "cozy-kubeovn", "kube-ovn")
"""Where to look when the role may not list Deployments of all namespaces."""

Object = Mapping[str, Any]


def identify(api: Api, allowed: str | None) -> str:
    """The cluster's identity (the UID of the namespace kube-system), which has to be the one that is ``allowed``.

    Raises :class:`BadInput` if it is not, or none was named: a kubeconfig's context may lead anywhere.
    """
    found = str(api.read("core", "read_namespace", "kube-system")["metadata"]["uid"])
    where = f"context {api.connection.context} leads to {api.connection.server}"
    if not allowed:
        why = "a cluster is named twice, for a context may lead elsewhere than one thinks"
        raise BadInput(
            f"{where}, and no cluster is allowed", why=why, todo=f"if it is the right one: --allow-cluster {found}"
        )
    if allowed != found:
        raise BadInput(
            f"{where}, which is cluster {found}, not {allowed}",
            why="nothing was asked of it but its name",
            todo="name another context, or the cluster that you mean",
        )
    return found


def find(api: Api, uid: str, namespace: str | None) -> Installation:
    """Look for ovn-central; in ``namespace`` only, if that is given.

    Raises :class:`Refused` if there is none, several, or one of a mode that can't be worked on.
    """
    _no_statefulset(api, namespace)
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
    only = f"metadata.name={CENTRAL}"
    if namespace is not None:
        return list(api.read("apps", "list_namespaced_deployment", namespace, field_selector=only)["items"])
    try:
        return list(api.request("apps", "list_deployment_for_all_namespaces", field_selector=only)["items"])
    except Failure as failure:
        if failure.passing:
            return list(api.read("apps", "list_deployment_for_all_namespaces", field_selector=only)["items"])
        if failure.status != 403:
            raise api.explain(failure, "list deployments") from None
    found: list[Object] = []
    refused: list[Failure] = []
    for name in NAMESPACES:
        try:
            found += api.request("apps", "list_namespaced_deployment", name, field_selector=only)["items"]
        except Failure as failure:
            refused.append(failure)
    if len(refused) == len(NAMESPACES):  # nothing could be read, so it is not known whether Kube-OVN is there
        raise api.explain(refused[0], "list deployments")
    return found


def _no_statefulset(api: Api, namespace: str | None) -> None:
    """Raises :class:`Refused` if ovn-central is a StatefulSet, as in a hosted control plane. Without permission to
    look, nothing happens: the Deployment will be missing."""
    only = f"metadata.name={CENTRAL}"
    try:
        if namespace is not None:
            items = api.request("apps", "list_namespaced_stateful_set", namespace, field_selector=only)["items"]
        else:
            items = api.request("apps", "list_stateful_set_for_all_namespaces", field_selector=only)["items"]
    except Failure:
        return
    if items:
        raise hosted(items[0]["metadata"]["namespace"])
