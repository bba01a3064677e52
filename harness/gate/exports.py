"""The gate's rules for exported plans.

They select the releases on which an export's commands are meant to run, and give the verdict for an export with an edit
that cannot be simulated.
"""

from collections.abc import Sequence
from dataclasses import replace

from harness.cluster import Versions
from harness.cluster.rollout_order import COST_SINCE
from harness.gate.result import GateResult, compute_metrics
from harness.gate.subject import Subject
from harness.runbooks.command_table import UnrecognizedLine
from harness.runbooks.formats import exported_plans, source_file
from harness.runbooks.formats.exported_plans import relies_on_deletion_cost
from harness.runbooks.lint.rules import unrecognized_line_findings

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


def reject_unreadable_export(data: bytes, name: str) -> GateResult | None:
    """Fail an exported plan that was edited in a way that ovnswap does not understand.

    Return a failed result with one finding for each such edit, or None if there is none. The plan is not run, because a
    run that ignored the edit would say nothing about the edited file.
    """
    text = source_file.decode(data, name)
    if (export := exported_plans.read_export(text, None)) is not None:
        verb, unclear = export[0].verb, export[2]
    elif mark := exported_plans.PLAN_MARKER_PATTERN.search(text):
        line = text.count("\n", 0, mark.start()) + 1
        verb, unclear = "", [UnrecognizedLine(line, mark[0], "this comment exactly as ovnswap plan wrote it")]
    else:
        return None
    if not unclear:
        return None
    return GateResult(
        subject=Subject(name, verb, file=name, line=1, data=data),
        digest="",
        findings=tuple(unrecognized_line_findings(name, unclear)),
        variants=(),
        skipped_variants=(),
        stages=(),
        failures=(),
        tolerated_failures=(),
        metrics=compute_metrics(()),
        seconds=0.0,
        not_run_reason=f"the effect of line {unclear[0].line} is not known",
    )
