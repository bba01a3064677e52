"""Choose among several listings of the same objects. If they differ, the newest takes precedence.

The labels ovn-nb-leader and ovn-sb-leader are combined from several pod listings. A listing can show these labels in a
column, or imply them by selecting pods with ``-l ovn-nb-leader=true``.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL
from harness.cluster.status_precedence import Moment
from harness.errors import BadInput
from harness.pasted.kubectl_tables import LEADER_LABELS, NODES_COMMAND, NodeRow, PodRow
from harness.pasted.transcript import InputLocation

_SELECTOR = re.compile(r"(?:-l|--selector)[ =]?['\"]?(?:app=ovn-central,)?(ovn-[ns]b-leader)=true\b")


@dataclass(frozen=True)
class Listing[Row: PodRow | NodeRow]:
    """The output of one command that lists ovn-central pods or nodes.

    ``is_all`` is true if the command was not limited to specific objects. ``is_wide`` is true if no column is missing.
    """

    source: InputLocation
    rows: tuple[Row, ...]
    is_all: bool = True
    is_wide: bool = True


def name_of(row: PodRow | NodeRow) -> str:
    return row.pod.name if isinstance(row, PodRow) else row.node.name


def split_tables[Row: PodRow | NodeRow](rows: Iterable[Row]) -> tuple[tuple[Row, ...], ...]:
    """Split rows into tables. A repeated name starts a new table."""
    tables: list[dict[str, Row]] = []
    for row in rows:
        if not tables or name_of(row) in tables[-1]:
            tables.append({})
        tables[-1][name_of(row)] = row
    return tuple(tuple(table.values()) for table in tables)


def select_listings[Row: PodRow | NodeRow](
    listings: Sequence[Listing[Row]], what: str, todo: str
) -> tuple[Listing[Row], ...]:
    """Return the listings that describe the current state: the newest complete one, and any newer partial ones.

    A partial listing covers only some objects. If its order is unknown, it is included if it has an object that is not
    Ready, to be on the safe side. If no listing is complete, return all of them.

    Raise :class:`BadInput` if two complete listings conflict and their order is unknown. ``what`` names the kind of
    listing in that error, and ``todo`` is the suggested fix.
    """
    complete = [listing for listing in listings if listing.is_all]
    if not complete:
        return tuple(listings)
    best = complete[0]
    for other in complete[1:]:
        difference = _difference(best, other)
        if difference:
            newer = _newer(best, other)
            if newer is None:
                seen = f"{other.source}: this {what} differs from the one at {best.source}: {difference}"
                raise BadInput(seen, why="the input does not show which one is newer", todo=todo)
            best = newer
        elif (other.is_wide, len(other.rows)) >= (best.is_wide, len(best.rows)):
            best = other
    orders = ((listing, best.source.moment.order(listing.source.moment)) for listing in listings if not listing.is_all)
    return (
        best,
        *(partial for partial, order in orders if order > 0 or (not order and not all(map(_is_ready, partial.rows)))),
    )


_FILTER = re.compile(r" (?:-l|--selector)|\|\s*(?:e?grep|head|tail)\b")


def mark_filtered_pod_listings(listings: Sequence[Listing[PodRow]]) -> list[Listing[PodRow]]:
    """Return ``listings`` with those that were filtered to only some ovn-central pods marked as partial.

    If that would leave no complete listing, return them unchanged.
    """
    marked = [replace(listing, is_all=False) if _selects_some_pods(listing) else listing for listing in listings]
    return marked if any(listing.is_all for listing in marked) else list(listings)


def _selects_some_pods(listing: Listing[PodRow]) -> bool:
    """Return whether the listing's command may have filtered out some ovn-central pods.

    That is the case for ``grep -v``, and for a filter by leader label, node, address, pod name or state. It is not the
    case for ``grep central``.
    """
    command, _, filters = listing.source.command.partition("|")
    values = {value for row in listing.rows for value in (row.pod.name, row.pod.node, row.pod.address, row.pod.reason)}
    return bool(
        "-leader=" in command
        or re.search(r"\be?grep +-\w*v", filters)
        or ("grep" in filters and values.intersection(re.findall(r"[\w.:-]+", filters)))
    )


def merge_node_listings(listings: Sequence[Listing[NodeRow]], changes: Sequence[InputLocation]) -> tuple[NodeRow, ...]:
    """Merge the node listings into one current row per node.

    The newest listing takes precedence, but one that is filtered does not remove the other nodes. Missing columns are
    filled in from other listings. ``changes`` holds the locations of commands that may have changed nodes. Labels are
    not filled in from a listing that precedes such a command.
    """
    unfiltered = [listing for listing in listings if listing.is_all and not _FILTER.search(listing.source.command)]
    if unfiltered:
        listings = [listing if listing in unfiltered else replace(listing, is_all=False) for listing in listings]
    todo = f"paste a single, current output of: {NODES_COMMAND}"
    rows = {name_of(row): row for row in merge_rows(select_listings(listings, "node listing", todo))}
    for listing in reversed(listings):
        at = Moment(listing.source.at, listing.source.name, listing.source.line)
        is_outdated = any(at.order(Moment(change.at, change.name, change.line)) >= 0 for change in changes)
        for other in listing.rows:
            row = rows.get(name_of(other))
            # If the current Node is much younger, it was re-created and may be another machine, so do not merge the
            # rows.
            if row is None or (row.age is not None and other.age is not None and row.age < other.age / 2):
                continue
            usable = replace(other, node=replace(other.node, labels={}), labels_known=False) if is_outdated else other
            rows[name_of(row)] = fill_missing_columns(row, usable)
    return tuple(rows.values())


def _is_ready(row: PodRow | NodeRow) -> bool:
    return row.pod.ready if isinstance(row, PodRow) else row.node.ready


def _difference[Row: PodRow | NodeRow](reference: Listing[Row], other: Listing[Row]) -> str:
    """Describe the first difference between two listings, or return "" if they agree."""
    first, second = (
        {name_of(row): row for row in listing.rows if _is_comparable(row)} for listing in (reference, other)
    )
    for name in (*first, *second):
        if name not in first or name not in second:
            return f"{name} appears in only one of them"
        if _state(first[name], second[name]) != _state(second[name], first[name]):
            return f"{name} has a different state in each"
    return ""


def _is_comparable(row: PodRow | NodeRow) -> bool:
    """Return whether ``row`` should be used when two listings are compared for conflicts.

    Finished pods are ignored. So are other apps' pods, because one listing may be filtered by ``grep central``.
    """
    return not isinstance(row, PodRow) or (row.pod.app == CENTRAL and (row.pod.active or row.pod.terminating))


def _state(row: PodRow | NodeRow, other: PodRow | NodeRow) -> tuple[object, ...]:
    """Return the values of ``row`` to compare with ``other``, a row for the same object in another listing.

    Columns that either row lacks are omitted, and so are columns such as AGE that change with time alone.
    """
    if isinstance(row, PodRow):
        pod = row.pod
        where = (pod.node, pod.address) if row.whole and isinstance(other, PodRow) and other.whole else ()
        return (*where, pod.ready, pod.terminating)
    node = row.node
    assert isinstance(other, NodeRow), "both rows must describe the same kind of object"
    labels = tuple(sorted(node.labels.items())) if row.labels_known and other.labels_known else ()
    return node.ready, node.unschedulable, labels, node.address if other.node.address else ""


def _newer[Row: PodRow | NodeRow](first: Listing[Row], second: Listing[Row]) -> Listing[Row] | None:
    """Return the newer listing, based on object ages, timestamps or position in one input. Return None if unknown."""
    ages: Mapping[str, float] = {name_of(row): row.age for row in first.rows if row.age is not None}
    older = [row.age - ages[name_of(row)] for row in second.rows if row.age is not None and name_of(row) in ages]
    if any(older) and (all(by >= 0 for by in older) or all(by <= 0 for by in older)):
        return second if max(older) > 0 else first
    order = first.source.moment.order(second.source.moment)
    if not order and first.source.name == second.source.name and len(first.rows) == len(second.rows):
        # Within one input, assume that the second listing is newer. This requires equal lengths, because a few stray
        # rows may not be a new listing.
        order = 1
    return (second if order > 0 else first) if order else None


def merge_rows[Row: PodRow | NodeRow](listings: Iterable[Listing[Row]]) -> tuple[Row, ...]:
    """Return the last row for each name, with its missing columns filled in from earlier rows."""
    rows: dict[str, Row] = {}
    for row in (row for listing in listings for row in listing.rows):
        name = name_of(row)
        rows[name] = fill_missing_columns(row, rows[name]) if name in rows else row
    return tuple(rows.values())


def fill_missing_columns[Row: PodRow | NodeRow](row: Row, other: Row) -> Row:
    """Return ``row`` with its missing columns filled in from ``other``, a row for the same object."""
    if other is row:
        return row
    if isinstance(row, PodRow) and isinstance(other, PodRow):
        where = replace(row.pod, node=other.pod.node, address=other.pod.address)
        return replace(row, pod=where, whole=other.whole) if not row.whole else row
    assert isinstance(row, NodeRow), "both rows must describe the same kind of object"
    assert isinstance(other, NodeRow), "both rows must describe the same kind of object"
    labels = row.node.labels if row.labels_known else other.node.labels
    node = replace(row.node, address=row.node.address or other.node.address, labels=labels)
    known = row.labels_known or other.labels_known
    return replace(row, node=node, labels_known=known, addresses=row.addresses or other.addresses)


def merge_leader_labels(rows: Sequence[PodRow], listings: Iterable[Listing[PodRow]]) -> tuple[PodRow, ...]:
    """Return ``rows`` with the leader labels that they lack, taken from the last listing that shows each label."""
    labels: dict[str, dict[str, str]] = {row.pod.name: {} for row in rows}
    for listing in listings:
        listed = {row.pod.name: row.pod.labels for row in listing.rows}
        if not listed.keys() <= labels.keys():
            continue  # This listing has pods that are not in `rows`, so it is from before they were replaced.
        selector = None if "|" in listing.source.command else _SELECTOR.search(listing.source.command)
        for name, known in labels.items():
            known.update({key: value for key, value in listed.get(name, {}).items() if key in LEADER_LABELS})
            if selector is not None:
                known[selector[1]] = "true" if name in listed else "false"
    return tuple(
        replace(row, pod=replace(row.pod, labels={**labels[row.pod.name], **row.pod.labels}))
        if labels[row.pod.name]
        else row
        for row in rows
    )
