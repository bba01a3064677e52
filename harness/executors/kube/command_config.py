"""Build the kubeconfig with which kubectl and helm reach the run's cluster in a command step."""

import json
import os
from typing import TYPE_CHECKING, Any

from harness.executors.kube.kubeconfig import KubeconfigEntry

if TYPE_CHECKING:
    from harness.executors.kube.transport import Transport

_PATH_FIELDS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")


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
