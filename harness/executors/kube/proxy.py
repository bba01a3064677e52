"""Select the proxy for an API server with kubectl's rules (Go, ``golang.org/x/net/http/httpproxy``)."""

from __future__ import annotations

import base64
import os
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from urllib.parse import unquote, urlsplit

from harness.errors import BadInput
from harness.executors.kube import redaction
from harness.executors.kube.kubeconfig import Context

DEFAULT_PORTS = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}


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
