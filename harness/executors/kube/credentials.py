"""Obtain, cache and renew the credential of a kubeconfig user, with kubectl's order of precedence.

An exec credential plugin can provide it (Kubernetes documentation, "client-go credential plugins"). The plugin's
arguments, environment and standard output can contain credentials, so no error includes them. Its standard error goes
directly to the terminal, as with kubectl, because plugins print login instructions there.
"""

import base64
import json
import os
import shutil
import subprocess
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from harness.errors import BadInput
from harness.executors.kube import redaction
from harness.executors.kube.kubeconfig import Context, KubeconfigEntry
from harness.executors.kube.redaction import one_line
from harness.util.decoding import decode_text
from harness.util.limits import MIB, format_size
from harness.util.output_tail import OutputTail

TOKEN_FILE_LIFETIME = 60.0
"""Seconds after which a ``tokenFile`` is read again, as in client-go."""

OIDC_MARGIN = 5.0
"""Seconds before its expiry at which an OIDC token is refreshed. kubectl refreshes only within the last 10 seconds."""

MAX_PLUGIN_OUTPUT_BYTES = MIB
PLUGIN_TIMEOUT = 300.0
"""Seconds that a plugin may run. This leaves time for a login in a browser."""

API_VERSIONS = ("client.authentication.k8s.io/v1", "client.authentication.k8s.io/v1beta1")
CLUSTER_EXTENSION = "client.authentication.k8s.io/exec"


@dataclass(frozen=True, slots=True)
class Credential:
    """An Authorization header and a PEM client certificate. Either can be empty. ``expires`` is a Unix time."""

    authorization: str = field(default="", repr=False)
    certificate: bytes = field(default=b"", repr=False)
    key: bytes = field(default=b"", repr=False)
    expires: float | None = field(default=None, compare=False)

    @property
    def is_expired(self) -> bool:
        return self.expires is not None and time.time() >= self.expires


class Credentials:
    """The credential of one kubeconfig context, shared by all threads.

    All methods raise :class:`BadInput` if no credential can be obtained.
    """

    def __init__(self, context: Context) -> None:
        self._context = context
        self._lock = threading.Lock()
        self._current = Credential()
        self._current = self._load()

    def get(self) -> Credential:
        """Return the cached credential, or a new one if it has expired."""
        with self._lock:
            if self._current.is_expired:
                self._current = self._load()
            return self._current

    def renew(self, rejected: Credential) -> bool:
        """Replace a credential that the API server rejected. Return whether there is now a different one."""
        with self._lock:
            # If the credential is no longer the rejected one, another thread has already renewed it.
            if self._current is rejected:
                self._context = self._context.reload()
                self._current = self._load()
            return self._current != rejected

    def _load(self) -> Credential:
        user = self._context.user
        if not self._context.is_tls:  # kubectl never sends credentials over plain HTTP.
            return Credential()
        certificate = user.read_pem("client-certificate")
        key = user.read_pem("client-key") if certificate else b""
        if certificate and not key:
            raise user.invalid_entry_error("client-certificate requires client-key")
        authorization, expires = self._authorization()
        if user.get_mapping("exec").values and not (authorization or certificate):
            output = run_credential_plugin(self._context)
            return Credential(_bearer_header(user, output.token), output.certificate, output.key, output.expires)
        return Credential(authorization, certificate, key, expires)

    def _authorization(self) -> tuple[str, float | None]:
        """Return the Authorization header from any source except a plugin, and its expiry."""
        user = self._context.user
        token, name, password = (
            user.get_string("token").strip(),
            user.get_string("username"),
            user.get_string("password"),
        )
        if (token or user.get_string("tokenFile")) and (name or password):
            raise user.invalid_entry_error("a token cannot be combined with username and password")
        if user.get_string("tokenFile"):
            return self._read_token_file(), time.time() + TOKEN_FILE_LIFETIME
        if token:
            return _bearer_header(user, token), None
        if name:
            encoded = base64.b64encode(f"{name}:{password}".encode()).decode()
            redaction.register(password)
            redaction.register(encoded)
            return f"Basic {encoded}", None
        if user.get_mapping("auth-provider").values:
            token = self._oidc_token()
            return _bearer_header(user, token), _oidc_expiry(token)
        return "", None

    def _read_token_file(self) -> str:
        user = self._context.user
        try:
            if token := decode_text(user.read_file("tokenFile"), f"the tokenFile of {user.file}").strip():
                return _bearer_header(user, token)
            raise user.invalid_entry_error("the file named by tokenFile is empty")
        except BadInput:
            # The file can be missing or empty for a moment while it is rotated.
            if fallback := self._current.authorization or _bearer_header(user, user.get_string("token").strip()):
                return fallback
            raise

    def _oidc_token(self) -> str:
        """Return the ID token of the legacy ``oidc`` auth provider. If it has expired, run kubectl to refresh it.

        A refresh can invalidate the previous refresh token, so the new one must be saved in the kubeconfig. kubectl
        does that, whereas ovnswap never writes the kubeconfig.
        """
        context = self._context
        provider = context.user.get_mapping("auth-provider")
        if provider.get_string("name") != "oidc":
            raise provider.invalid_entry_error(
                "only the auth-provider oidc is supported; use your provider's credential plugin"
            )
        kubectl = shutil.which("kubectl")
        if kubectl is None and provider.get_mapping("config").get_string("refresh-token"):
            seen = f"context {context.name} requires kubectl, which is not on PATH"
            why = "kubectl refreshes the token of the auth-provider oidc"
            raise BadInput(seen, why=why, todo="install kubectl, or use a credential plugin")
        if not self._valid_id_token() and kubectl is not None:
            with suppress(OSError, subprocess.TimeoutExpired):
                subprocess.run(
                    [kubectl, f"--context={context.name}", "get", "--raw", "/version"],
                    env={**os.environ, "KUBECONFIG": os.pathsep.join(map(str, context.files))},
                    stdin=subprocess.DEVNULL,
                    capture_output=True,
                    timeout=PLUGIN_TIMEOUT,
                    check=False,
                )
            self._context = context.reload()
        if token := self._valid_id_token():
            return token
        todo = f"log in again, and check with: kubectl --context {context.name} get namespace kube-system"
        raise BadInput(f"context {context.name} has no valid OIDC token", why="it could not be refreshed", todo=todo)

    def _valid_id_token(self) -> str:
        token = self._context.user.get_mapping("auth-provider").get_mapping("config").get_string("id-token")
        return token if time.time() < _oidc_expiry(token) else ""


def _bearer_header(user: KubeconfigEntry, token: str) -> str:
    """Return the Authorization header for ``token``, or "" if the token is empty."""
    # Reject an invalid token here, because the HTTP library's own error message would reveal it.
    if not (token.isascii() and token.isprintable()):
        raise user.invalid_entry_error(
            "the token contains a line break or another character that is invalid in an HTTP header"
        )
    redaction.register(token)
    return f"Bearer {token}" if token else ""


def _oidc_expiry(token: str) -> float:
    """Return the Unix time at which a JWT must be refreshed, or 0 if ``token`` is not a JWT with an expiry."""
    try:
        return float(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["exp"]) - OIDC_MARGIN
    except ValueError, TypeError, LookupError:
        return 0.0


@dataclass(frozen=True, slots=True)
class PluginOutput:
    """The status of an ExecCredential. ``expires`` is a Unix time, or None if the plugin reports no expiry."""

    token: str = field(repr=False)
    certificate: bytes = field(repr=False)
    key: bytes = field(repr=False)
    expires: float | None


def run_credential_plugin(context: Context) -> PluginOutput:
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
    stdout = OutputTail(MAX_PLUGIN_OUTPUT_BYTES)
    try:
        process = subprocess.run(
            [program, *plugin.get_strings("args")],
            env={**os.environ, **variables, "KUBERNETES_EXEC_INFO": request},
            stdin=None if is_interactive else subprocess.DEVNULL,
            stdout=stdout.fileno(),
            timeout=PLUGIN_TIMEOUT,
            check=False,
        )
        response = stdout.read_bytes()
    except OSError as error:
        raise failed(str(error.strerror), one_line(plugin.get_string("installHint") or "install the plugin")) from None
    except subprocess.TimeoutExpired:
        raise failed(f"timed out after {PLUGIN_TIMEOUT:g} s") from None
    except ValueError:
        raise plugin.invalid_entry_error("exec.args or exec.env contains an invalid character") from None
    finally:
        stdout.close()
    if stdout.is_truncated:
        raise failed(f"its output exceeds the limit of {format_size(MAX_PLUGIN_OUTPUT_BYTES)}")
    if process.returncode:
        raise failed(f"exit code {process.returncode}; its error output, if any, is shown above")
    if (output := _parse(response, version)) is None:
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
    except ValueError, TypeError, KeyError, AttributeError:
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
