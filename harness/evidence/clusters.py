"""Whether all texts are of one cluster: they share an address, an id or a name, directly or through another text."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from harness.cluster.addresses import host_of, is_ip, join_list
from harness.evidence.gathered import Gathered
from harness.evidence.sections import Source

MOST_SHOWN = 3
"""Addresses that a message names of each cluster."""


class _Part(NamedTuple):
    """One output: ``marks`` are the addresses, ids and names in it."""

    source: Source
    what: str
    marks: frozenset[str]

    @property
    def addresses(self) -> tuple[str, ...]:
        return tuple(sorted(filter(is_ip, self.marks)))


def check_one_cluster(texts: Iterable[Gathered]) -> None:
    """Raises :class:`harness.errors.BadInput` if the outputs fall into groups that have nothing in common, though both
    have addresses of one family, or a status: a node may have two families, and a database has one."""
    groups: list[list[_Part]] = []
    for part in (part for found in texts for part in _parts(found)):
        same = [group for group in groups if any(part.marks & other.marks for other in group)]
        groups = [group for group in groups if group not in same]
        groups.append([*(one for group in same for one in group), part])
    groups.sort(key=lambda group: (group[0].source.name, group[0].source.line))
    for number, group in enumerate(groups):
        for other in groups[number + 1 :]:
            if _kinds(group) & _kinds(other):
                raise other[0].source.refused(
                    f"{_told(other[0])}, and {_told(group[0])} at {group[0].source}: these are two clusters",
                    why="the texts share no address, id or name",
                    todo="give the texts of one cluster. If it is one, add what connects them: "
                    "kubectl get node -o wide, and kubectl -n kube-system get pod -o wide",
                )


def _parts(found: Gathered) -> Iterator[_Part]:
    for answer in found.answers:
        if (status := answer.status) is not None:
            hosts = [host_of(entry.address) for entry in status.servers]
            marks = {host_of(status.address), *hosts, status.cluster_id or status.server_id, answer.pod}
            yield _Part(answer.source, f"the {answer.database} status", frozenset(marks - {""}))
    for pods in found.pods:
        named = {name for row in pods.rows for name in (row.pod.name, row.pod.node, row.pod.address) if name}
        yield _Part(pods.source, "the pod listing", frozenset(named))
    for nodes in found.nodes:
        if nodes.is_all and "|" not in nodes.source.command:
            named = {name for row in nodes.rows for name in (row.node.name, row.node.address, *row.addresses) if name}
            yield _Part(nodes.source, "the node listing", frozenset(named))


def _kinds(group: list[_Part]) -> set[str]:
    """The families of the group's addresses, and "status" if it has a status with addresses."""
    families = {"IPv6" if ":" in address else "IPv4" for part in group for address in part.addresses}
    return families | {"status" for part in group if part.what.endswith("status") and part.addresses}


def _told(part: _Part) -> str:
    addresses = part.addresses
    return f"{part.what} has {join_list(addresses[:MOST_SHOWN])}{', ...' * (len(addresses) > MOST_SHOWN)}"
