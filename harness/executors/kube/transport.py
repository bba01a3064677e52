"""Authenticated connections to an API server, for both REST requests and exec.

Both use the same credential, impersonation headers, proxy and TLS settings, so they cannot act as different identities.

The proxy is selected with kubectl's rules (Go, ``golang.org/x/net/http/httpproxy``).
"""

import base64
import importlib.util
import json
import os
import ssl
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http import HTTPStatus
from http.client import HTTPException
from ipaddress import ip_address, ip_network
from typing import Any
from urllib.parse import unquote, urlsplit

import urllib3
import websocket

from harness.errors import BadInput
from harness.executors.backend import ApiRequestError
from harness.executors.kube import redaction, tls
from harness.executors.kube.credentials import Credential, Credentials
from harness.executors.kube.kubeconfig import Context
from harness.executors.kube.redaction import one_line
from harness.util import extras

MAX_IDLE_CONNECTIONS = 8

DEFAULT_PORTS = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}


class Transport:
    """The connections of one context, shared by all threads.

    If the API server responds with 401, the credential is renewed and the request is repeated once. That is safe for
    changes too, because the server did not execute the request. Nothing else is retried here.
    """

    def __init__(self, context: Context) -> None:
        """Validate the context and obtain its credential. Raises :class:`BadInput` if either fails."""
        self.context = context
        self.server = context.server
        self.proxy = select_proxy(context)
        self._impersonation = context.impersonation
        self._check_proxy()
        self.credentials = Credentials(context)
        self._lock = threading.Lock()
        credential = self.credentials.get()
        self._certificate, self._pools = credential.certificate, self._create_pools(credential)

    def request(self, method: str, url: str, headers: Mapping[str, str], **options: Any) -> urllib3.BaseHTTPResponse:
        """Send a REST request, like ``urllib3.PoolManager.request``.

        Raises ``ApiRequestError`` if no credential can be obtained.
        """

        def send() -> tuple[Credential, urllib3.BaseHTTPResponse]:
            credential, pools = self._current_credential_and_pools()
            fields = urllib3.HTTPHeaderDict(headers)
            for name, value in self._headers(credential):
                fields.add(name, value.encode().decode("latin-1"))  # Send UTF-8, although http.client encodes Latin-1.
            return credential, pools.request(method, url, headers=fields, **options)

        credential, response = send()
        if response.status == HTTPStatus.UNAUTHORIZED and self._renew(credential):
            response.drain_conn()
            _, response = send()
        return response

    def clear(self) -> None:
        """Close the idle connections."""
        self._pools.clear()

    def open_websocket(self, path: str, protocols: Sequence[str], deadline: float) -> websocket.WebSocket:
        """Open a WebSocket to ``path``. ``deadline`` is a value of ``time.monotonic()``.

        Raises :class:`ApiRequestError`, or TimeoutError if the deadline passes.
        """
        credential, pools = self._current_credential_and_pools()
        try:
            return self._handshake(credential, pools, path, protocols, deadline)
        except ApiRequestError as failure:
            if failure.status != HTTPStatus.UNAUTHORIZED or not self._renew(credential):
                raise
        return self._handshake(*self._current_credential_and_pools(), path, protocols, deadline)

    def _handshake(
        self, credential: Credential, pools: urllib3.PoolManager, path: str, protocols: Sequence[str], deadline: float
    ) -> websocket.WebSocket:
        # A credential plugin can take minutes. Do not start a command after its caller has stopped waiting.
        if (timeout := deadline - time.monotonic()) <= 0:
            raise TimeoutError
        stream = self._open_socket(pools, timeout)
        connection = websocket.WebSocket()
        try:
            connection.connect(  # type: ignore[no-untyped-call, unused-ignore]
                f"ws{self.server.removeprefix('http')}{path}",
                socket=stream,
                header=[f"{name}: {value}" for name, value in self._headers(credential)],
                subprotocols=list(protocols),
                redirect_limit=0,  # A redirect would send the credential to another host.
            )
        except websocket.WebSocketBadStatusException as error:
            status = error.status_code
            raise ApiRequestError(
                status, _describe_rejected_handshake(status, error.resp_body), sent=not 400 <= status < 500
            ) from None
        except websocket.WebSocketTimeoutException:
            raise TimeoutError from None
        except (websocket.WebSocketException, OSError, ValueError) as error:
            raise ApiRequestError(0, f"the WebSocket handshake failed: {one_line(error)}", sent=True) from None
        if (status := connection.getstatus() or 0) != HTTPStatus.SWITCHING_PROTOCOLS:
            stream.close()
            raise ApiRequestError(status, _describe_rejected_handshake(status, None), sent=True)
        return connection

    def _open_socket(self, pools: urllib3.PoolManager, timeout: float) -> Any:
        """Return a socket that is connected to the API server, for use by a WebSocket.

        urllib3 opens it, so that exec follows the same proxy and TLS rules as REST requests. The rules of
        websocket-client differ.
        """
        connection: Any = pools.connection_from_url(self.server)._new_conn()
        connection.timeout = timeout
        if self.proxy is not None and not self.proxy.is_socks:
            server = urlsplit(self.server)
            host = f"[{server.hostname}]" if ":" in str(server.hostname) else server.hostname
            port = server.port or DEFAULT_PORTS[server.scheme]
            connection.set_tunnel(host, port, self.proxy.headers, self.proxy.scheme)
        try:
            connection.connect()
        except (urllib3.exceptions.HTTPError, HTTPException, OSError, ValueError) as error:
            connection.close()
            via = f" through {self.proxy.url}" if self.proxy is not None else ""
            raise ApiRequestError(0, f"cannot connect{via}: {one_line(error)}", sent=False) from None
        return connection.sock

    def _headers(self, credential: Credential) -> list[tuple[str, str]]:
        authorization = [("Authorization", credential.authorization)] if credential.authorization else []
        return [*authorization, *self._impersonation]

    def _current_credential_and_pools(self) -> tuple[Credential, urllib3.PoolManager]:
        """Return the current credential, and connection pools that present its client certificate."""
        with _as_failure():
            credential = self.credentials.get()
            with self._lock:
                if credential.certificate != self._certificate:
                    self._certificate, self._pools = credential.certificate, self._create_pools(credential)
                return credential, self._pools

    def _renew(self, rejected: Credential) -> bool:
        with _as_failure():
            return self.credentials.renew(rejected)

    def _create_pools(self, credential: Credential) -> urllib3.PoolManager:
        options: dict[str, Any] = {"retries": False, "maxsize": MAX_IDLE_CONNECTIONS}
        secure: ssl.SSLContext | None = None
        if self.context.is_tls:
            secure = tls.create_context(self.context, credential)
            name = self.context.cluster.get_string("tls-server-name") or None
            options |= {"ssl_context": secure, "cert_reqs": secure.verify_mode, "server_hostname": name}
        if self.proxy is None:
            return urllib3.PoolManager(**options)
        if self.proxy.is_socks:
            from urllib3.contrib.socks import SOCKSProxyManager

            # With socks5h, the proxy resolves the server's name. kubectl does that for socks5 too.
            login = self.proxy.username or None, self.proxy.password or None
            return SOCKSProxyManager(f"socks5h://{self.proxy.address}", *login, **options)
        return urllib3.ProxyManager(
            self.proxy.url, proxy_headers=self.proxy.headers, proxy_ssl_context=secure, **options
        )

    def _check_proxy(self) -> None:
        if self.proxy is None:
            return
        if self.proxy.is_socks:
            if importlib.util.find_spec("socks") is None:
                raise BadInput(f"the proxy {self.proxy.url} requires PySocks", todo=extras.install_command("kube"))
        elif not self.context.is_tls and (self._impersonation or self.proxy.scheme == "https"):
            # urllib3 forwards plain HTTP through a proxy without a tunnel. It then merges repeated headers, such as
            # Impersonate-Group, which would change the identity.
            why = "an http:// server cannot be combined with an HTTPS proxy, or with a proxy and impersonation"
            seen = f"context {self.context.name} is not supported through the proxy {self.proxy.url}"
            raise BadInput(seen, why=why, todo="use the API server's https:// URL")


@contextmanager
def _as_failure() -> Iterator[None]:
    try:
        yield
    except BadInput as error:
        # Status 0 counts as transient, so a run that has changed the cluster retries while the operator logs in again.
        raise ApiRequestError(0, f"{error.seen}: {error.why}", sent=False, credential_error=error) from None


def _describe_rejected_handshake(status: int, body: bytes | None) -> str:
    """Return the message of a rejected handshake. Response headers are omitted because they can contain cookies."""
    text = (body or b"").decode(errors="replace").strip()
    with suppress(ValueError, TypeError, KeyError):
        text = json.loads(text)["message"]
    return f"{one_line(text or 'the WebSocket upgrade was rejected')} (HTTP {status})"


@dataclass(frozen=True, slots=True)
class Proxy:
    """A proxy server. ``address`` is its host and port. ``username`` is empty if it needs no authentication."""

    scheme: str
    address: str
    username: str = field(default="", repr=False)
    password: str = field(default="", repr=False)

    @property
    def url(self) -> str:
        """The URL without credentials."""
        return f"{self.scheme}://{self.address}"

    @property
    def is_socks(self) -> bool:
        return self.scheme.startswith("socks")

    @property
    def headers(self) -> dict[str, str]:
        """The headers that authenticate to an HTTP proxy."""
        if not self.username:
            return {}
        encoded = base64.b64encode(f"{self.username}:{self.password}".encode()).decode()
        redaction.register(encoded)
        return {"Proxy-Authorization": f"Basic {encoded}"}


def select_proxy(context: Context) -> Proxy | None:
    """Return the cluster's ``proxy-url``, or else the proxy from the environment, or None for a direct connection.

    NO_PROXY applies only to a proxy from the environment. Raises :class:`BadInput` if the proxy's URL is invalid.
    """
    if url := context.cluster.get_string("proxy-url"):
        return _parse(url, f"proxy-url of {context.cluster.label}")
    server = urlsplit(context.server)
    variable = f"{server.scheme.upper()}_PROXY"
    url = _read_proxy_variable(variable)
    if not url or _is_exempt(server.hostname or "", server.port or DEFAULT_PORTS[server.scheme]):
        return None
    return _parse(url if "://" in url else f"http://{url}", variable)


def _read_proxy_variable(name: str) -> str:
    return os.environ.get(name) or os.environ.get(name.lower(), "")


def _parse(url: str, origin: str) -> Proxy:
    with suppress(ValueError):
        parts = urlsplit(url)
        # An unescaped "/", "?" or "#" in a password would make part of the credentials look like the host.
        if parts.scheme in DEFAULT_PORTS and parts.hostname and "@" not in parts.path + parts.query + parts.fragment:
            host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
            password = unquote(parts.password or "")
            redaction.register(password)
            address = f"{host}:{parts.port or DEFAULT_PORTS[parts.scheme]}"
            return Proxy(parts.scheme, address, unquote(parts.username or ""), password)
    todo = "use an http://, https:// or socks5:// URL, and percent-encode special characters in the password"
    raise BadInput(f"{origin} is not a valid proxy URL", todo=todo)


def _is_exempt(host: str, port: int) -> bool:
    """Return whether ``host`` is a loopback host or matches NO_PROXY."""
    with suppress(ValueError):
        if ip_address(host).is_loopback:
            return True
    rules = filter(None, (rule.strip() for rule in _read_proxy_variable("NO_PROXY").lower().split(",")))
    return host == "localhost" or any(_matches_no_proxy_rule(rule, host, port) for rule in rules)


def _matches_no_proxy_rule(rule: str, host: str, port: int) -> bool:
    """Return whether one NO_PROXY entry matches: ``*``, a CIDR range, or an address or domain with an optional port."""
    if rule == "*":
        return True
    name, colon, rule_port = rule.rpartition(":")
    if colon and (":" not in name or name.endswith("]")):
        if rule_port != str(port):
            return False
        rule = name.strip("[]")
    try:
        address = ip_address(host)
    except ValueError:
        domain = rule[1:] if rule.startswith("*.") else rule
        return host.endswith(domain) if domain.startswith(".") else f".{host}".endswith(f".{domain}")
    with suppress(ValueError):
        return address in ip_network(rule, strict=False)
    return False
