"""Select the releases on which the commands of an exported runbook are meant to run."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from harness.addons.gate.subject import Subject
from harness.addons.runbooks.formats.exported_plans import relies_on_deletion_cost
from harness.cluster import Versions

_FIRST_WITH_DELETION_COST = (1, 22)


def select_export_profiles(subject: Subject, profiles: Sequence[Versions]) -> tuple[Versions, ...]:
    """Return ``profiles`` with Kubernetes releases that order pod deletions as the runbook ``subject`` expects.

    A script queries the release when it runs, but a runbook has the commands for the release of its cluster. Each other
    profile therefore gets the Kubernetes release of the first match. If no profile matches, the user has chosen the
    release, so the profiles are returned unchanged.
    """
    sets_cost = relies_on_deletion_cost(subject.data) if subject.runs_export else None
    matching = [profile for profile in profiles if (profile.kubernetes >= _FIRST_WITH_DELETION_COST) is sets_cost]
    if not matching:
        return tuple(profiles)
    kubernetes = matching[0].kubernetes
    return tuple(profile if profile in matching else replace(profile, kubernetes=kubernetes) for profile in profiles)
