"""Chooses between several listings of the same things: if they differ, the newest is used."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Generic, TypeVar

from harness.addons.pasted.kubectl_tables import NodeRow, PodRow
from harness.addons.pasted.transcript import Source
from harness.cluster import CENTRAL
from harness.errors import BadInput

Row = TypeVar("Row", bound=PodRow | NodeRow)


@dataclass(frozen=True)
class Listing(Generic[Row]):
    """The output of one command that listed ovn-central's pods, or nodes.

    ``is_all``: it was not limited to some objects; ``is_wide``: it has every column.
    """

    source: Source
    rows: tuple[Row, ...]
    is_all: bool = True
    is_wide: bool = True


def name_of(row: PodRow | NodeRow) -> str:
    return row.pod.name if isinstance(row, PodRow) else row.node.name


def tables_of(rows: Iterable[Row]) -> tuple[tuple[Row, ...], ...]:
    """Divides rows into tables: a name that comes again begins a new one."""
    found: list[dict[str, Row]] = []
    for row in rows:
        if not found or name_of(row) in found[-1]:
            found.append({})
        found[-1][name_of(row)] = row
    return tuple(tuple(table.values()) for table in found)


def chosen(listings: Sequence[Listing[Row]], what: str, todo: str) -> tuple[Listing[Row], ...]:
    """The listings to use: one that lists everything, and partial ones that are newer; or else all partial ones. Where
    nothing tells the order, a partial one counts if something in it is not Ready.

    Raises :class:`BadInput` if two contradict each other and it is unknown which is newer.
    """
    whole = [listing for listing in listings if listing.is_all]
    if not whole:
        return tuple(listings)
    best = whole[0]
    for other in whole[1:]:
        difference = _difference(best, other)
        if difference:
            newer = _newer(best, other)
            if newer is None:
                seen = f"{other.source}: this {what} differs from the one at {best.source}: {difference}"
                raise BadInput(seen, why="one of them is older, and the text can't tell which", todo=todo)
            best = newer
        elif (other.is_wide, len(other.rows)) >= (best.is_wide, len(best.rows)):
            best = other
    orders = ((listing, best.source.moment.order(listing.source.moment)) for listing in listings if not listing.is_all)
    return (best, *(one for one, order in orders if order > 0 or (not order and not all(map(_is_ready, one.rows)))))


def _is_ready(row: PodRow | NodeRow) -> bool:
    return row.pod.ready if isinstance(row, PodRow) else row.node.ready


def _difference(one: Listing[Row], other: Listing[Row]) -> str:
    """A difference between the listings; "" for none."""
    first, second = ({name_of(row): row for row in listing.rows if _counts(row)} for listing in (one, other))
    for name in (*first, *second):
        if name not in first or name not in second:
            return f"{name} is in one of them alone"
        if _state(first[name], second[name]) != _state(second[name], first[name]):
            return f"{name} is not in the same state"
    return ""


def _counts(row: PodRow | NodeRow) -> bool:
    """Whether a row may be compared: others' pods are missing where ``grep central`` was typed."""
    return not isinstance(row, PodRow) or (row.pod.app == CENTRAL and (row.pod.active or row.pod.terminating))


def _state(row: PodRow | NodeRow, other: PodRow | NodeRow) -> tuple[object, ...]:
    """What both rows show and what does not change by itself, for a comparison."""
    if isinstance(row, PodRow):
        pod = row.pod
        where = (pod.node, pod.address) if row.whole and isinstance(other, PodRow) and other.whole else ()
        return (*where, pod.ready, pod.terminating)
    node = row.node
    assert isinstance(other, NodeRow), "listings are of one kind"
    labels = tuple(sorted(node.labels.items())) if row.labels_known and other.labels_known else ()
    return node.ready, node.unschedulable, labels, node.address if other.node.address else ""


def _newer(one: Listing[Row], other: Listing[Row]) -> Listing[Row] | None:
    """The later listing: by the ages of objects in both, by a clock, or by their order in one text. None if unknown."""
    ages: Mapping[str, float] = {name_of(row): row.age for row in one.rows if row.age is not None}
    older = [row.age - ages[name_of(row)] for row in other.rows if row.age is not None and name_of(row) in ages]
    if any(older) and (all(by >= 0 for by in older) or all(by <= 0 for by in older)):
        return other if max(older) > 0 else one
    order = one.source.moment.order(other.source.moment)
    if not order and one.source.name == other.source.name and len(one.rows) == len(other.rows):
        order = 1  # a line of its own may be anything
    return (other if order > 0 else one) if order else None


def rows_of(listings: Iterable[Listing[Row]]) -> tuple[Row, ...]:
    """Every row once: the last one of each name, with the columns that only earlier ones have."""
    rows: dict[str, Row] = {}
    for row in (row for listing in listings for row in listing.rows):
        name = name_of(row)
        rows[name] = completed(row, rows[name]) if name in rows else row
    return tuple(rows.values())


def completed(row: Row, other: Row) -> Row:
    """``row`` with the columns that only the ``other`` one of the same object has."""
    if isinstance(row, PodRow) and isinstance(other, PodRow):
        where = replace(row.pod, node=other.pod.node, address=other.pod.address)
        return replace(row, pod=where, whole=other.whole) if not row.whole else row
    assert isinstance(row, NodeRow), "listings are of one kind"
    assert isinstance(other, NodeRow), "listings are of one kind"
    labels = row.node.labels if row.labels_known else other.node.labels
    node = replace(row.node, address=row.node.address or other.node.address, labels=labels)
    known = row.labels_known or other.labels_known
    return replace(row, node=node, labels_known=known, addresses=row.addresses or other.addresses)
