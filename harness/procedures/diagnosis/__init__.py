"""Detection of problems in a cluster view. ``status``, the preflight checks and ``apply`` all use it.

A condition is a kind of problem, and a finding is one occurrence of it. Start with :func:`findings` below and with
``base.py``, which defines both. The conditions are in ``conditions``, and ``manual/catalogue.md`` has the text for
``ovnswap explain``. If fixing a finding needs a plan, :mod:`harness.procedures.advice` adds the suggested fix. The
tests are in ``tests/procedures/diagnosis``.
"""

from collections.abc import Iterable

from harness.cluster import ClusterView
from harness.cluster.preflight import REFUSED, Check
from harness.procedures.diagnosis.base import Condition, Files, Finding
from harness.procedures.diagnosis.conditions import CATALOGUE, access
from harness.procedures.diagnosis.conditions.wrong_values import find_overriding_finding


def findings(view: ClusterView, files: Files | None = None) -> tuple[Check, ...]:
    """Return all findings for ``view``, blocking findings first. The result is empty for a healthy cluster.

    If fixing a finding needs a plan, the finding has no suggested fix yet.
    :func:`harness.procedures.advice.search.diagnose` adds it. ``files`` contains the inspected database directories, by
    node.
    """
    if (overriding := find_overriding_finding(view)) is not None:
        return (overriding,)
    if (unknown := access.unknown_state(view)) is not None:
        return (unknown,)  # The other conditions would treat the servers that were not queried as down.
    detected = [Finding(condition, check) for condition in CATALOGUE for check in condition.detect(view, files)]
    specific = [finding.check for finding in detected if not any(other.explains(finding.check) for other in detected)]
    return tuple(sorted(specific, key=lambda check: check.verdict != REFUSED))


def blocking_findings(view: ClusterView, own_hosts: Iterable[str], files: Files | None = None) -> list[Finding]:
    """Return the findings that block a plan which adds or removes the hosts in ``own_hosts``.

    A finding that concerns only these hosts is omitted because the plan fixes it, unless it blocks all plans. ``files``
    contains the inspected database directories, by node.
    """
    changed_hosts = frozenset(own_hosts)
    detected = [
        Finding(condition, check)
        for condition in CATALOGUE
        if not condition.has_plan_check
        for check in condition.detect(view, files)
    ]
    refused = (finding for finding in detected if finding.check.verdict == REFUSED)
    return [
        finding
        for finding in refused
        if finding.check.forbids_all or not changed_hosts.issuperset(finding.check.hosts or ("",))
    ]


__all__ = ["CATALOGUE", "Condition", "blocking_findings", "findings"]
