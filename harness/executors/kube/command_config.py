"""Determine which cluster kubectl and helm select in a command step, and build a kubeconfig for the run's cluster."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from harness.errors import BadInput
from harness.executors.kube import kubeconfig
from harness.executors.kube.kubeconfig import KubeconfigEntry
from harness.util.quoting import clean

if TYPE_CHECKING:
    from harness.executors.kube.transport import Transport

_PATH_FIELDS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")
_DEFAULT_PORTS = {"http": 80, "https": 443}


def build_kubeconfig(transport: Transport) -> bytes:
    """Return a kubeconfig with only the context of ``transport``. It can contain credentials.

    The server is the one whose UID was verified, even if the operator's kubeconfig has been edited since.
    """
    context = transport.context.reload()
    user = _resolve_paths(context.user)
    if user.pop("auth-provider", None):
        # A refresh through the copy could invalidate the refresh token in the operator's kubeconfig.
        user["token"] = transport.credentials.get().authorization.removeprefix("Bearer ")
    name = context.name
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": name,
        "contexts": [{"name": name, "context": {"cluster": name, "user": name, "namespace": context.namespace}}],
        "clusters": [{"name": name, "cluster": _resolve_paths(context.cluster)}],
        "users": [{"name": name, "user": user}],
    }
    return json.dumps(config, default=str).encode()


def _resolve_paths(entry: KubeconfigEntry) -> dict[str, Any]:
    """Return the fields of a cluster or user with absolute paths, because the copy is in another directory."""
    directory, values = entry.file.absolute().parent, dict(entry.values)
    for key in _PATH_FIELDS:
        if path := entry.get_string(key):
            values[key] = str(directory / path)
    plugin = entry.get_mapping("exec")
    if os.sep in (command := plugin.get_string("command")):
        values["exec"] = {**plugin.values, "command": str(directory / command)}
    return values


def find_other_target(program: str, server: str) -> str:
    """Describe the cluster that ``program`` selects by default. Return "" if it selects ``server`` or no cluster.

    A program other than kubectl and helm may call either of them. Only URLs are compared, because a request to the
    other cluster could start a login.
    """
    name = os.path.basename(program)
    if name == "kubectl":
        return _describe_other_context("", server)
    if name == "helm":
        return _find_other_helm_target(server)
    return _describe_other_context("", server) or _find_other_helm_target(server)


def _find_other_helm_target(server: str) -> str:
    if url := os.getenv("HELM_KUBEAPISERVER"):
        return "" if _is_same_server(url, server) else "the server in HELM_KUBEAPISERVER"
    return _describe_other_context(os.getenv("HELM_KUBECONTEXT", ""), server)


def _describe_other_context(helm_context: str, server: str) -> str:
    try:
        name = helm_context or kubeconfig.read_current_context()
    except BadInput:
        return "an unknown cluster (the shell's kubeconfig is invalid)"
    label = f"HELM_KUBECONTEXT {clean(name)}" if helm_context else f"the shell's current context {clean(name)}"
    try:
        # Without a context, kubectl and helm use the pod's service account.
        other = kubeconfig.load_default(name).server if name else kubeconfig.load(None, kubeconfig.IN_CLUSTER).server
    except BadInput:
        return f"{label} (server unknown)" if name else ""
    if _is_same_server(other, server):
        return ""
    return f"{label} ({clean(other)})" if name else f"the cluster of this pod ({other})"


def _is_same_server(first: str, second: str) -> bool:
    try:
        return _split_url(first) == _split_url(second)
    except ValueError:
        return False


def _split_url(url: str) -> tuple[str | None, int | None, str]:
    parts = urlsplit(url)
    return parts.hostname, parts.port or _DEFAULT_PORTS.get(parts.scheme), parts.path.rstrip("/")
