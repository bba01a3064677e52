"""What is typed behind ``kubectl``, as far as it is quite clear."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from fake_kube.resources import RESOURCES, Resource
from harness.shell.kubectl import parts

_VALUED = (
    *("container", "field-selector", "for", "namespace", "output", "patch", "replicas", "selector", "timeout"),
    *("type", "wait", "grace-period", "current-replicas", "force", "ignore-daemonsets"),
)
_PLAIN = ("all-namespaces", "no-headers", "overwrite", "force", "ignore-daemonsets", "delete-emptydir-data")


class Unsure(Exception):
    """The real kubectl has to answer."""


@dataclass(frozen=True, slots=True)
class Words:
    """``names`` are the words that are no options, and ``behind`` those behind ``--``."""

    names: Sequence[str]
    options: Mapping[str, str]
    behind: Sequence[str] = ()

    @property
    def namespace(self) -> str:
        return self.options.get("namespace", "default")

    def only(self, *known: str) -> None:
        """Raises :class:`Unsure` if there is any other option than ``known``, or ``--namespace``."""
        if not {*self.options} <= {*known, "namespace"}:
            raise Unsure


def read(typed: Sequence[str]) -> Words:
    """Raises :class:`Unsure`."""
    names: list[str] = []
    options: dict[str, str] = {}
    given = iter(parts(typed))
    for part in given:
        if part == "--":
            return Words(names, options, [str(word) for word in given])
        if isinstance(part, str):
            names.append(part)
        elif part.name in (_VALUED if part.value else _PLAIN) and part.name not in options:
            options[part.name] = part.value
        else:
            raise Unsure
    return Words(names, options)


def resource_of(name: str) -> Resource:
    """By any of its names. Raises :class:`Unsure`."""
    for one in RESOURCES:
        if name in (one.name, one.kind.lower(), one.full_name, *one.short):
            return one
    raise Unsure


def about(names: Sequence[str]) -> tuple[Resource, str, Sequence[str]]:
    """``pod NAME MORE...`` or ``pod/NAME MORE...``: the kind, the name ("": none), and what follows. Raises
    :class:`Unsure`."""
    if not names:
        raise Unsure
    kind, slash, name = names[0].partition("/")
    if slash:
        return resource_of(kind), name, names[1:]
    return resource_of(kind), names[1] if len(names) > 1 else "", names[2:]
