"""Serialize the gate's results for ``-o json``."""

from collections.abc import Sequence
from typing import Any

from harness.cluster import Versions
from harness.cluster.running_releases import find_modeled_release
from harness.gate.baselines.compare import MAX_STALL_INCREASE, MAX_ZERO_TOLERANCE_INCREASE
from harness.gate.bash_check import serialize_bash_check
from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.exposure import serialize_exposures
from harness.gate.releases import find_untested_branches
from harness.gate.report.text import build_replay_arguments, format_replay_command
from harness.gate.report.verdict import list_run_warnings
from harness.gate.result import BaseFailure, FailureMode, GateMetrics, GateResult
from harness.procedures.plan import API_VERSION
from harness.rehearsal.replay import compute_run_id
from harness.report.rehearsal.json_data import summary_data
from harness.report.rehearsal.lab import serialize_uncopied
from harness.report.switch_text import serialize_restarts


def gate_data(results: Sequence[GateResult]) -> dict[str, Any]:
    return {
        "apiVersion": API_VERSION,
        "kind": "Gate",
        "verdict": overall_verdict(results),
        "thresholds": {
            "stallMoreSeconds": MAX_STALL_INCREASE,
            "toleranceZeroMoreSeconds": MAX_ZERO_TOLERANCE_INCREASE,
        },
        "subjects": [_subject_data(result) for result in results],
    }


def overall_verdict(results: Sequence[GateResult]) -> str:
    verdicts = {result.verdict for result in results}
    return "failed" if "failed" in verdicts else "nothing" if "nothing" in verdicts else "passed"


def _subject_data(result: GateResult) -> dict[str, Any]:
    return {
        "subject": result.subject.label,
        "file": result.subject.file or None,
        "verb": result.subject.verb,
        "planDigest": result.digest,
        "verdict": result.verdict,
        "way": result.execution_method or None,
        "bashCheck": serialize_bash_check(result.bash_check),
        "stubs": [stub.as_dict() for stub in result.subject.stubs],
        "notRun": result.not_run_reason or None,
        "refused": [command.as_dict() for command in result.refused],
        "reasons": list(result.reasons),
        "waiver": {"steps": list(result.waived_steps), "accepted": not result.has_unaccepted_waiver}
        if result.waived_steps
        else None,
        "kubeOvnReleases": list(result.tested_releases),
        "untestedKubeOvnReleases": find_untested_branches(result.tested_releases),
        "tested": [cluster_variant_data(variant) for variant in result.tested_variants],
        "otherReleases": [
            {
                **_versions_data(run.versions),
                "problem": run.problem or None,
                "id": compute_run_id(run.summary) if run.problem else None,
                "replay": format_replay_command(result, run.summary.case),
            }
            for run in result.other_releases
        ],
        "untestedHazards": result.untested_hazards_reason or None,
        "warnings": [remark.text for remark in list_run_warnings(result)],
        **serialize_uncopied(result.subject.base),
        "omittedWorkers": result.metrics.omitted_workers,
        "maxStallSeconds": result.subject.max_stall,
        "substitution": result.subject.substitution or None,
        "depth": result.depth.value,
        "partial": result.incomplete_reason or None,
        "coverage": dict(zip(("cellsTried", "cells"), result.coverage, strict=True)),
        "handover": {"runs": result.takeover_runs, "skippedSteps": list(result.skipped_steps)},
        "sample": result.is_sample,
        "shard": str(result.selection.shard) if result.selection.shard.count > 1 else None,
        "selectedFaults": list(result.selection.faults) or None,
        "seconds": round(result.seconds, 1),
        "shapes": [str(shape) for shape in result.variants],
        "unfit": [{"shape": str(shape), "reason": reason} for shape, reason in result.skipped_variants],
        "stages": [
            {
                "name": stage.name,
                "tried": stage.total_runs,
                "bad": stage.failed_runs,
                "exempt": stage.exempt_runs,
                "withoutEffect": stage.ineffective_runs,
                "whole": stage.is_complete,
                "cpuSeconds": round(stage.cpu_seconds, 2),
            }
            for stage in result.stages
        ],
        "exemptRuns": result.exempt_runs,
        "exemptRunsWithoutQuorum": result.exempt_runs_without_quorum,
        "addedRisks": [
            {
                "faults": [fault.fault_name for fault in run.case.planned_faults],
                "damage": run.damage.id,
                "replay": format_replay_command(result, run.case),
            }
            for run in result.worst_added_risks
        ],
        "figures": _metrics_data(result.metrics),
        "exposure": serialize_exposures(result.exposures, lambda case: format_replay_command(result, case)),
        "against": {
            "subject": result.baseline_name,
            "figures": _metrics_data(result.baseline_metrics),
            "worse": list(result.regressions),
            "comparedRuns": result.compared_runs,
            "stepChanges": list(result.step_changes),
            "approvalDigest": result.approval_digest or None,
            "approval": result.approval or None,
            "approvedWorse": list(result.approved_regressions),
        }
        if result.baseline_metrics is not None
        else None,
        "pullRequest": _pull_request_data(result),
        "findings": [finding.as_dict() for finding in result.findings],
        "stories": [_failure_data(result, failure) for failure in result.failures],
        "tolerated": [_failure_data(result, failure) for failure in result.tolerated_failures],
    }


def _pull_request_data(result: GateResult) -> dict[str, Any] | None:
    if result.pull_request is None:
        return None
    return {
        "casesDigest": result.pull_request.cases_digest,
        "inherited": [_failure_data(result, failure) for failure in result.inherited_failures],
        "approved": [_failure_data(result, failure) for failure in result.approved_failures],
        "untested": [gap.description for gap in result.gaps],
        "inheritedUntested": [gap.description for gap in result.inherited_gaps],
        "approvedUntested": [gap.description for gap in result.approved_gaps],
        "expiredApprovals": list(result.expired_approvals),
        "approvalDigest": result.approval_digest or None,
        "approval": result.approval or None,
    }


def _metrics_data(metrics: GateMetrics) -> dict[str, Any]:
    return {
        "survivedPercent": round(metrics.pass_percent, 2),
        "longestStallSeconds": dict(metrics.stall_seconds),
        "longestStallWithoutBackoffSeconds": dict(metrics.limited_stall_seconds),
        "secondsToleratingNothing": dict(metrics.zero_tolerance_seconds),
        "secondsWithoutMajority": dict(metrics.quorum_loss_seconds),
        "lowestTolerance": metrics.lowest_tolerance,
        "switchRestarts": {name: serialize_restarts(restarts) for name, restarts in metrics.switch_restarts.items()},
        "runsWithSkippedHandovers": metrics.skipped_handovers.runs,
    }


def _failure_data(result: GateResult, failure: FailureMode) -> dict[str, Any]:
    has_id = not failure.exemption_reason or failure in result.unresumable_failures
    return {
        "verdict": failure.verdict.value,
        "what": failure.description,
        "id": compute_run_id(failure.shortest_run) if has_id else None,
        "count": failure.count,
        "stages": list(failure.stages),
        "shapes": failure.variant_count,
        "shape": cluster_variant_data(failure.variant),
        "file": failure.file or result.subject.file or None,
        "line": failure.line or None,
        "ovsBug": failure.ovs_bug or None,
        "baseDifference": failure.base_difference or None,
        "baseFailure": _base_failure_data(failure.base_failure) if failure.base_failure else None,
        "excuse": failure.exemption_reason or None,
        **summary_data(failure.shortest_run, build_replay_arguments(result, failure.shortest_run.case)),
        "onRealServers": summary_data(
            failure.real_server_run, build_replay_arguments(result, failure.real_server_run.case)
        )
        if failure.real_server_run is not None
        else failure.replay_skip_reason or None,
        "confirmedOnRealServers": failure.is_confirmed,
    }


def _base_failure_data(failure: BaseFailure) -> dict[str, Any]:
    case = failure.case
    return {
        "problem": failure.problem,
        "faults": [str(fault) for fault in case.planned_faults],
        "seed": case.seed,
        **_versions_data(case.spec.versions),
    }


def cluster_variant_data(variant: ClusterVariant) -> dict[str, Any]:
    return {
        "members": variant.members,
        "part": variant.target_role,
        "anotherLeads": variant.has_moved_leader,
        "asIn": variant.known_failure or None,
        **_versions_data(variant.versions),
    }


def _versions_data(versions: Versions) -> dict[str, str]:
    return {
        "kubernetes": ".".join(map(str, versions.kubernetes)),
        "kubeOvn": versions.kube_ovn,
        "modeledKubeOvn": find_modeled_release(versions.kube_ovn),
        "ovs": versions.ovs,
    }
