"""Check whether a failed run with the symptom of a known OVS bug passes on the release that fixed the bug.

The bugs and their links come from :mod:`harness.runner.explain.known_issues`, which needs no second run.
"""

from collections.abc import Callable
from dataclasses import replace

from harness.cluster.procedure_names import ProcedureName
from harness.procedures.diagnosis.conditions.installation import OVS_BUGS, is_affected
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import violated_invariants
from harness.rehearsal.verdict import Verdict
from harness.runner.explain.known_issues import (
    EXPLAIN_COMMAND,
    LEFT_TOO_EARLY,
    PRE_VOTE_COUNTED,
    STUCK_JOINING,
    KnownIssue,
    parse_ovs_release,
)

WRONG_LEADER_INVARIANTS = frozenset(("S1", "S5", "S6", "S17", "S18", "P14"))
"""The invariants that a leader violates if it was elected without a majority of real votes."""

SYMPTOMS: dict[KnownIssue, Callable[[RunSummary], bool]] = {
    STUCK_JOINING: lambda run: run.verdict is Verdict.STUCK and bool(run.case.new_node),
    LEFT_TOO_EARLY: lambda run: run.ends_without_quorum and run.case.request.procedure == ProcedureName.SCRIPT,
    PRE_VOTE_COUNTED: lambda run: not WRONG_LEADER_INVARIANTS.isdisjoint(violated_invariants(run)),
}
"""The symptom of each simulated bug. Only a script can run ``cluster/leave``."""


def explain_ovs_bug(failed: RunSummary, run: Callable[[Case], RunSummary] = single_run.run) -> str:
    """Describe the known OVS bug that caused the simulated run ``failed``, or return "" if there is none.

    Another release also changes the timing, so a pass on that release is not enough. The run must also show the
    symptom of the bug. ``run`` runs one case.
    """
    if not failed.has_failed:
        return ""
    spec = failed.case.spec
    if (installed := parse_ovs_release(spec.versions.ovs)) is None:
        return ""  # The development version has all fixes.
    major, minor, patch = installed
    commits = {issue.ovs_commit for issue, has_symptom in SYMPTOMS.items() if has_symptom(failed)}
    for bug in OVS_BUGS:
        if bug.commit not in commits:
            continue
        fixed = next((release for release in bug.fixed if release[:2] == (major, minor)), None)
        if fixed is None or not is_affected(installed, bug):
            continue
        fixed_release = ".".join(map(str, fixed))
        fixed_spec = replace(spec, versions=replace(spec.versions, ovs=fixed_release))
        if run(replace(failed.case, spec=fixed_spec)).verdict in (Verdict.DONE, Verdict.REFUSED):
            return (
                f"in OVS {major}.{minor}.{patch}, {bug.description} (fixed in openvswitch/ovs {bug.commit}); "
                f"this run passes with --ovs {fixed_release} ({EXPLAIN_COMMAND})"
            )
    return ""
