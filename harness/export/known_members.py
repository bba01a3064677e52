"""List the addresses with which ``plan.sh`` detects that the members have changed since it was exported."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.cluster import ClusterView, health
from harness.procedures.steps import Step
from harness.procedures.steps.projection import project_views
from harness.util.quoting import word

CHECK_FUNCTION = "check_members"


def format_member_assignments(steps: Sequence[Step], view: ClusterView) -> Iterator[str]:
    """Yield the lines that set the variables of :data:`CHECK_FUNCTION`.

    ``known_ips`` has every address that can be a member at some step. ``kept_ips`` has those that are in NODE_IPS at
    every step.
    """
    views = [view, *project_views(steps, view)]
    if steps:
        views.append(steps[-1].after(views[-1]))
    lists = [set(projected.node_ips) for projected in views]
    known = set(health.all_member_hosts(view)).union(*lists)
    yield "known_ips='' kept_ips=''"
    yield from (f'known_ips="$known_ips "{word(address)}' for address in sorted(known))
    yield from (f'kept_ips="$kept_ips "{word(address)}' for address in sorted(set.intersection(*lists)))
