"""Nodes and addresses that a file names outside its commands: in sentences, tables, answers, variables, constants."""

from __future__ import annotations

import ipaddress
import re
from dataclasses import dataclass

from harness.cluster.addresses import is_ip

_ADDRESS = r"(?<![\w.])(?!0\.|127\.|255\.)(?:\d{1,3}\.){3}\d{1,3}(?!\w|\.\d|/\d)"
_LIST = re.compile(rf"{_ADDRESS}(?:(?:[ \t\\\"'`,、，和]|\band\b|\n[ \t]*(?=[-\"'])-?){{1,24}}{_ADDRESS})+")
"""As a command, a sentence, an array of bash, Python or YAML has it."""
_NAME = r"(?<![\w.$/=-])((?=[a-z.-]*[\d-])[a-z][a-z0-9.-]*[a-z0-9])(?![\w-])"
_PAIRS = (
    re.compile(rf"(?a){_NAME}(?:[^\w\n]{{1,12}}|[ \t]+ansible_host=)(?P<address>{_ADDRESS})"),
    re.compile(rf"(?a)(?P<address>{_ADDRESS})[ \t|(（]{{1,12}}{_NAME}"),
)
"""A name beside its address. A host's name has a digit or a dash in it: others can't be told from words."""
_NO_NAME = re.compile(r"(?:kube-)?ov[ns]|kube-system|v\d")
_NEW, _OLD = r"new|join|add|come|新", r"old|leav|remov|dead|gone|旧|下线"


@dataclass(frozen=True, slots=True)
class ToldNodes:
    """``nodes``: addresses by name. ``lists``: addresses that stand together, in the file's order. ``alone``: addresses
    outside any list, each with the words before it."""

    nodes: dict[str, str]
    lists: tuple[tuple[str, ...], ...]
    alone: dict[str, str]

    @classmethod
    def of(cls, text: str) -> ToldNodes:
        nodes: dict[str, str] = {}
        for found in (one for pattern in _PAIRS for one in pattern.finditer(text)):
            name, address = next(one for one in found.groups() if one != found["address"]), found["address"]
            known = name in nodes or address in nodes.values()
            if is_ip(address) and not (known or _NO_NAME.match(name) or _LIST.match(text, found.start("address"))):
                nodes[name] = address
        lists = (tuple(dict.fromkeys(filter(is_ip, re.findall(_ADDRESS, one[0])))) for one in _LIST.finditer(text))
        rest, alone = _LIST.sub(" ", text), dict[str, str]()
        for found in re.finditer(_ADDRESS, rest):
            if is_ip(found[0]):
                alone.setdefault(found[0], rest[max(0, found.start() - 40) : found.start()].rpartition("\n")[2])
        return cls(nodes, tuple(one for one in lists if len(one) > 1), alone)

    @property
    def addresses(self) -> list[str]:
        """The members' addresses: the first longest list, which is NODE_IPS; without a list, the named nodes'."""
        if self.lists:
            return [*max(self.lists, key=len)]
        return [*self.nodes.values()] if len(self.nodes) > 1 else []

    def about(self, *, joins: bool, other: str = "") -> str:
        """The address of the node that joins or leaves; "" if nothing tells. It is not ``other``."""
        own, opposite = (_NEW, _OLD) if joins else (_OLD, _NEW)
        alone = {address: words.lower() for address, words in self.alone.items() if address != other}
        called = [at for at, words in alone.items() if re.search(own, words) and not re.search(opposite, words)]
        listed = self.addresses
        differ = [at for at in listed if at != other and any(at not in one for one in self.lists)]
        network = ".".join([*listed[0].split(".")[:2], ""]) if listed else ""  # a name server is mostly in another one
        unnamed = [at for at in alone if at not in self.nodes.values() and at.startswith(network)]
        if found := [*called, *(unnamed if len(unnamed) == 1 else ()), *differ]:
            return found[0]
        if not (joins and listed):
            return ""
        numbers = [int(ipaddress.ip_address(at)) for at in listed]
        put_first = len(listed) > 2 and sorted(numbers) == [*numbers[1:], numbers[0]]
        return listed[0 if put_first else -1]
