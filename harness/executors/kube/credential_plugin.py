"""Run an exec credential plugin (Kubernetes documentation, "client-go credential plugins").

The plugin's arguments, environment and standard output can contain credentials, so no error includes them. Its standard
error goes directly to the terminal, as with kubectl, because plugins print login instructions there.
"""

from __future__ import annotations

import base64
import json
import os
import subprocess
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from harness.errors import BadInput
from harness.executors.kube.kubeconfig import Context, KubeconfigEntry
from harness.executors.kube.redaction import one_line

TIMEOUT = 300.0
"""Seconds that a plugin may run. This leaves time for a login in a browser."""

API_VERSIONS = ("client.authentication.k8s.io/v1", "client.authentication.k8s.io/v1beta1")
CLUSTER_EXTENSION = "client.authentication.k8s.io/exec"


@dataclass(frozen=True, slots=True)
class PluginOutput:
    """The status of an ExecCredential. ``expires`` is a Unix time, or None if the plugin reports no expiry."""

    token: str = field(repr=False)
    certificate: bytes = field(repr=False)
    key: bytes = field(repr=False)
    expires: float | None


def run(context: Context) -> PluginOutput:
    """Run the plugin of the context's user. Raises :class:`BadInput` if it returns no credential."""
    plugin = context.user.get_mapping("exec")
    command, version = plugin.get_string("command"), plugin.get_string("apiVersion")
    if not command:
        raise plugin.invalid_entry_error("exec.command is missing")
    if version not in API_VERSIONS:
        raise plugin.invalid_entry_error(f"exec.apiVersion must be {' or '.join(API_VERSIONS)}")

    def failed(why: str, todo: str = "") -> BadInput:
        todo = todo or f"log in again, and check with: kubectl --context {context.name} get namespace kube-system"
        return BadInput(f"credential plugin {command} of context {context.name} failed", why=why, todo=todo)

    mode = plugin.get_string("interactiveMode")
    is_interactive = mode != "Never" and os.isatty(0)
    if mode == "Always" and not is_interactive:
        raise failed("its interactiveMode is Always, but standard input is not a terminal", "run ovnswap in a terminal")
    spec: dict[str, Any] = {"interactive": is_interactive}
    if plugin.get_bool("provideClusterInfo"):
        spec["cluster"] = _cluster_info(context.cluster)
    request = json.dumps({"apiVersion": version, "kind": "ExecCredential", "spec": spec}, default=str)
    variables = {item.get_string("name"): item.get_string("value") for item in plugin.get_mappings("env")}
    program = str(plugin.file.absolute().parent / command) if os.sep in command else command
    try:
        process = subprocess.run(
            [program, *plugin.get_strings("args")],
            env={**os.environ, **variables, "KUBERNETES_EXEC_INFO": request},
            stdin=None if is_interactive else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            timeout=TIMEOUT,
            check=False,
        )
    except OSError as error:
        raise failed(str(error.strerror), one_line(plugin.get_string("installHint") or "install the plugin")) from None
    except subprocess.TimeoutExpired:
        raise failed(f"timed out after {TIMEOUT:g} s") from None
    except ValueError:
        raise plugin.invalid_entry_error("exec.args or exec.env contains an invalid character") from None
    if process.returncode:
        raise failed(f"exit code {process.returncode}; its error output, if any, is shown above")
    if (output := _parse(process.stdout, version)) is None:
        raise failed(f"its output is not a {version} ExecCredential with a token or a certificate and key")
    return output


def _parse(stdout: bytes, version: str) -> PluginOutput | None:
    try:
        document = json.loads(stdout)
        status = document["status"]
        token, certificate, key = (
            status.get(name) or "" for name in ("token", "clientCertificateData", "clientKeyData")
        )
        expiry = status.get("expirationTimestamp")
        expires = datetime.fromisoformat(expiry).timestamp() if expiry else None
        if document["apiVersion"] != version or bool(certificate) != bool(key) or not (token or key):
            return None
        return PluginOutput(token.strip(), certificate.encode(), key.encode(), expires)
    except (ValueError, TypeError, KeyError, AttributeError):
        return None


def _cluster_info(cluster: KubeconfigEntry) -> dict[str, Any]:
    """Return ``spec.cluster`` of the ExecCredential that is passed to a plugin with ``provideClusterInfo`` set."""
    extensions = {item.get_string("name"): item.values.get("extension") for item in cluster.get_mappings("extensions")}
    info = {
        **{key: cluster.get_string(key) for key in ("server", "tls-server-name", "proxy-url")},
        **{key: cluster.get_bool(key) for key in ("insecure-skip-tls-verify", "disable-compression")},
        "certificate-authority-data": base64.b64encode(cluster.read_pem("certificate-authority")).decode(),
        "config": extensions.get(CLUSTER_EXTENSION),
    }
    return {key: value for key, value in info.items() if value}
