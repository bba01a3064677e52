"""Combine the information about the labels ovn-nb-leader and ovn-sb-leader from several pod listings.

A listing can show these labels in a column, or imply them by selecting pods with ``-l ovn-nb-leader=true``.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace

from harness.pasted.kubectl_tables import LEADER_LABELS, PodRow
from harness.pasted.listings import Listing

_SELECTOR = re.compile(r"(?:-l|--selector)[ =]?['\"]?(?:app=ovn-central,)?(ovn-[ns]b-leader)=true\b")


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
    return tuple(replace(row, pod=replace(row.pod, labels={**labels[row.pod.name], **row.pod.labels})) for row in rows)
