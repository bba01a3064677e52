"""Select the releases on which the commands of an exported runbook are meant to run."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from harness.cluster import Versions
from harness.cluster.rollout_order import COST_SINCE
from harness.gate.subject import Subject
from harness.runbooks.formats.exported_plans import relies_on_deletion_cost

_WITHOUT_COST = (1, 20)
"""The Kubernetes release for a runbook that was exported for a cluster without pod-deletion-cost."""


def list_candidate_profiles(profiles: Sequence[Versions]) -> tuple[Versions, ...]:
    """Return the profiles from which a runbook may take its Kubernetes release, in order of preference."""
    is_stated = len({profile.kubernetes for profile in profiles}) == 1
    if is_stated:
        return tuple(profiles)
    # All default releases have deletion costs, but a runbook may have been exported for an older cluster.
    return (*profiles, replace(profiles[0], kubernetes=_WITHOUT_COST))


def select_export_profiles(
    subject: Subject, profiles: Sequence[Versions], candidates: Sequence[Versions] = ()
) -> tuple[Versions, ...]:
    """Return ``profiles`` with Kubernetes releases that order pod deletions as the runbook ``subject`` expects.

    A script queries the release when it runs, but a runbook has the commands for the release of its cluster. Each other
    profile therefore gets the Kubernetes release of the first match in ``profiles``, or else in ``candidates``. If
    there is none, the user has chosen the release, so the profiles keep it. The result has no duplicates.
    """
    sets_cost = relies_on_deletion_cost(subject.data) if subject.runs_export else None

    def matches(profile: Versions) -> bool:
        return (profile.kubernetes >= COST_SINCE) is sets_cost

    first_match = next(filter(matches, (*profiles, *candidates)), None)
    selected = []
    for profile in profiles:
        if first_match is None or matches(profile):
            selected.append(profile)
        else:
            selected.append(replace(profile, kubernetes=first_match.kubernetes))
    return tuple(dict.fromkeys(selected))
