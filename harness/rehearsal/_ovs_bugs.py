"""Find the known OVS bug that caused a failed run, by repeating the run on the release that fixed the bug."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from harness.cluster.procedure_names import ProcedureName
from harness.procedures.diagnosis.conditions.installation import OVS_BUGS, is_affected
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import violated_invariants

WRONG_LEADER_INVARIANTS = frozenset(("S1", "S5", "S6", "S17", "S18", "P14"))
"""The invariants that a leader violates if it was elected without a majority of real votes."""

SYMPTOMS: dict[str, Callable[[RunSummary], bool]] = {
    "af5a99737": lambda run: run.verdict is Verdict.STUCK and bool(run.case.new_node),
    "9d15da43b": lambda run: run.ends_without_quorum and run.case.wanted.procedure == ProcedureName.SCRIPT,
    "5f12cd410": lambda run: not WRONG_LEADER_INVARIANTS.isdisjoint(violated_invariants(run)),
}
"""The symptom of each simulated bug, by the commit that fixed it. Only a script can run ``cluster/leave``."""


def explain_ovs_bug(failed: RunSummary, run: Callable[[Case], RunSummary] = single_run.run) -> str:
    """Describe the known OVS bug that caused the simulated run ``failed``, or return "" if there is none.

    Another release also changes the timing, so a pass on that release is not enough. The run must also show the
    symptom of the bug. ``run`` runs one case.
    """
    if not failed.has_failed:
        return ""
    spec = failed.case.spec
    parts = spec.versions.ovs.split(".")
    if not all(part.isdigit() for part in parts):
        return ""  # The development version has all fixes.
    major, minor, patch = (*map(int, parts), 0)[:3]
    for bug in OVS_BUGS:
        if bug.commit not in SYMPTOMS or not SYMPTOMS[bug.commit](failed):
            continue
        fixed = next((release for release in bug.fixed if release[:2] == (major, minor)), None)
        if fixed is None or not is_affected((major, minor, patch), bug):
            continue
        fixed_release = ".".join(map(str, fixed))
        fixed_spec = replace(spec, versions=replace(spec.versions, ovs=fixed_release))
        if run(replace(failed.case, spec=fixed_spec)).verdict in (Verdict.DONE, Verdict.REFUSED):
            return (
                f"in OVS {major}.{minor}.{patch}, {bug.words} (fixed in openvswitch/ovs {bug.commit}); "
                f"this run passes with --ovs {fixed_release}"
            )
    return ""
