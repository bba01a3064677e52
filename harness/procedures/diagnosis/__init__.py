"""Detection of problems in a cluster view. ``status``, the preflight checks and ``apply`` share this one catalogue.

Start with :func:`findings` below and with ``base.py``, which defines a condition. The conditions are in ``conditions``,
and ``explanations.md`` has the text for ``ovnswap explain``. :mod:`harness.procedures.remedies` adds the suggested
fixes that need a plan. The tests are in ``tests/diagnosis``.
"""

from __future__ import annotations

from collections.abc import Iterable

from harness.cluster import ClusterView
from harness.cluster.preflight import REFUSED, Check
from harness.procedures.diagnosis.base import Condition, Files, Finding
from harness.procedures.diagnosis.conditions import CATALOGUE, access


def findings(view: ClusterView, files: Files | None = None) -> tuple[Check, ...]:
    """Every condition that ``view`` shows, those that forbid a change first; empty if all is in order.

    A finding whose way out is a plan has no advice yet: :func:`harness.procedures.remedies.diagnose` adds it. ``files``
    are the database directories that were looked at, by node.
    """
    if (unknown := access.unknown_state(view)) is not None:
        return (unknown,)  # The other conditions would treat the servers that were not queried as down.
    found = [Finding(condition, check) for condition in CATALOGUE for check in condition.found(view, files)]
    told = [one.check for one in found if not any(other.explains(one.check) for other in found)]
    return tuple(sorted(told, key=lambda check: check.verdict != REFUSED))


def forbidding(view: ClusterView, own: Iterable[str], files: Files | None = None) -> list[Finding]:
    """The findings that forbid a change of the hosts ``own``, besides a plan's own checks. A finding that concerns only
    these hosts is left out, because the change mends it. ``files`` as for :func:`findings`."""
    mended = frozenset(own)
    found = [Finding(one, check) for one in CATALOGUE if not one.general for check in one.found(view, files)]
    refused = (one for one in found if one.check.verdict == REFUSED)
    return [one for one in refused if one.check.forbids_all or not mended.issuperset(one.check.hosts or ("",))]


__all__ = ["CATALOGUE", "Condition", "findings", "forbidding"]
