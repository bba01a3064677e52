"""Convert between a kubeconfig context and the ``Configuration`` of the Python package ``kubernetes``.

ovnswap's own requests do not use these conversions. They support library code that reads ``ClusterConnection.settings``
or builds a ``ClusterConnection`` from its own ``Configuration``.
"""

from __future__ import annotations

import base64
import functools
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from kubernetes import client

from harness.executors.kube import tls
from harness.executors.kube.kubeconfig import Context, KubeconfigEntry
from harness.executors.kube.transport import Transport

_OPEN_FILES = ExitStack()


def for_server(server: str) -> Any:
    """Return a ``Configuration`` without credentials, proxy or retries."""
    settings = client.Configuration(host=server)
    settings.proxy = None
    settings.retries = False
    return settings


def export(transport: Transport) -> Any:
    """Return a ``Configuration`` with the transport's current credential.

    A ``Configuration`` cannot impersonate. If the kubeconfig context uses impersonation, the credential is therefore
    omitted. Otherwise, a client would act with the rights of the impersonating user.
    """
    context, settings = transport.context, for_server(transport.server)
    if transport.proxy is not None:
        settings.proxy, settings.proxy_headers, settings.no_proxy = transport.proxy.url, transport.proxy.headers, None
    if not context.is_tls:
        return settings
    settings.verify_ssl = not context.cluster.get_bool("insecure-skip-tls-verify")
    settings.tls_server_name = context.cluster.get_string("tls-server-name") or None
    settings.ssl_ca_cert = _to_temporary_file(tls.read_ca_certificates(context).encode())
    if not context.impersonation:
        credential = transport.credentials.get()
        settings.cert_file, settings.key_file = (
            _to_temporary_file(credential.certificate),
            _to_temporary_file(credential.key),
        )

        def refresh(target: Any) -> None:
            target.api_key["BearerToken"] = transport.credentials.get().authorization

        if credential.authorization:
            refresh(settings)
            settings.refresh_api_key_hook = refresh
    return settings


def to_context(settings: Any, name: str, source: str) -> Context:
    """Return the context that is equivalent to a ``Configuration`` with a bearer token or a client certificate."""
    header = settings.auth_settings().get("BearerToken", {}).get("value") or ""
    authority = settings.ca_cert_data or b""
    cluster = {
        "server": settings.host,
        "certificate-authority": settings.ssl_ca_cert,
        "certificate-authority-data": base64.b64encode(
            authority.encode() if isinstance(authority, str) else authority
        ).decode(),
        "insecure-skip-tls-verify": not settings.verify_ssl,
        "tls-server-name": settings.tls_server_name,
        "proxy-url": settings.proxy,
    }
    user = {
        "token": header.rpartition(" ")[2],
        "client-certificate": settings.cert_file,
        "client-key": settings.key_file or settings.cert_file,
    }
    origin = Path("Configuration")
    return Context(name, source, (), KubeconfigEntry("cluster", origin, cluster), KubeconfigEntry("user", origin, user))


@functools.cache
def _to_temporary_file(content: bytes) -> str | None:
    """Return the path of a file with ``content`` that exists until the process exits, or None for empty content."""
    return _OPEN_FILES.enter_context(tls.private_file(content)) if content else None
