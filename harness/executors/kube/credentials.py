"""Obtain, cache and renew the credential of a kubeconfig user, with kubectl's order of precedence."""

from __future__ import annotations

import base64
import json
import os
import shutil
import subprocess
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, field

from harness.errors import BadInput
from harness.executors.kube import credential_plugin, redaction
from harness.executors.kube.kubeconfig import Context, KubeconfigEntry

TOKEN_FILE_LIFETIME = 60.0
"""Seconds after which a ``tokenFile`` is read again, as in client-go."""

OIDC_MARGIN = 5.0
"""Seconds before its expiry at which an OIDC token is refreshed. kubectl refreshes only within the last 10 seconds."""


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
            output = credential_plugin.run(self._context)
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
            if token := user.read_file("tokenFile").decode(errors="replace").strip():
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
                    timeout=credential_plugin.TIMEOUT,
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
    except (ValueError, TypeError, LookupError):
        return 0.0
