"""Helpers for OVSDB addresses such as ``tcp:[10.0.0.1]:6643``, ``ssl:10.0.0.1:6643`` and ``unix:s1.raft``."""

import ipaddress
import re
from functools import lru_cache


@lru_cache(maxsize=4096)
def host_of(address: str) -> str:
    """Return the host part of an OVSDB address, without brackets. A ``unix:`` address is returned unchanged.

    A bare host is also accepted, so that node addresses can be compared with Raft addresses.
    """
    scheme, colon, rest = address.partition(":")
    if not colon or scheme == "unix":
        return address
    if scheme not in ("tcp", "ssl"):
        return address.strip("[]")
    if rest.startswith("["):
        return rest[1:].partition("]")[0]
    return rest.rpartition(":")[0] or rest


def raft_address(host: str, port: int, scheme: str = "tcp") -> str:
    """Format an address like Kube-OVN's start script, which also puts IPv4 hosts in brackets."""
    return f"{scheme}:[{host}]:{port}"


_HOST_NAME_PATTERN = re.compile(r"[A-Za-z0-9](?:[-A-Za-z0-9_.]*[A-Za-z0-9])?")
_SOCKET_PATH_PATTERN = re.compile(r"[-A-Za-z0-9_./+:@~]+")


@lru_cache(maxsize=4096)
def is_raft_address(text: str) -> bool:
    """Check whether ``text`` is a valid server address (see raft_address_validate() in ovsdb/raft.c).

    ``tcp:`` and ``ssl:`` need an IP address or a hostname, and a port. ``unix:`` needs a path.
    """
    scheme, _, rest = text.partition(":")
    if scheme == "unix":
        return _SOCKET_PATH_PATTERN.fullmatch(rest) is not None
    host, _, port = rest.rpartition(":")
    if scheme not in ("tcp", "ssl") or not (port.isascii() and port.isdigit() and int(port[:6]) <= 65535):
        return False
    if host.startswith("[") and host.endswith("]"):
        return is_ip(host[1:-1])
    return is_ip(host) or _HOST_NAME_PATTERN.fullmatch(host) is not None


def is_ip(text: str) -> bool:
    """Check whether ``text`` is an IPv4 or IPv6 address without a zone.

    Other hosts cannot use an address such as ``fe80::1%eth0``, and the standard library accepts any text as a zone.
    """
    if "%" in text:
        return False
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def find_addresses(text: str) -> tuple[str, ...]:
    """Return the IP addresses in ``text`` in order of appearance, without brackets, scheme or port."""
    words = (word.rstrip(".;") for word in re.split(r"[\s,()=]+", text))
    return tuple(address for word in words if (address := _extract_address(word)))


def _extract_address(word: str) -> str:
    """Extract the IP address from ``word``, or return "" if it has none."""
    stripped = word.rstrip(":")
    host, _, port = stripped.rpartition(":")
    without_port = (
        stripped[1:].partition("]")[0]
        if stripped.startswith("[")
        else host
        if port.isdigit() and ":" not in host
        else ""
    )
    return next((form for form in (word, stripped, without_port, host_of(stripped)) if is_ip(form)), "")


@lru_cache(maxsize=256)
def split_list(value: str) -> tuple[str, ...]:
    """Split a NODE_IPS or OVN_DB_IPS value into addresses, ignoring whitespace around the commas."""
    return tuple(part.strip() for part in value.split(",") if part.strip())


def join_list(addresses: tuple[str, ...]) -> str:
    """Format addresses as a value for ``kubectl set env``."""
    return ",".join(addresses)
