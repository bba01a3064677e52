"""Serialize the results of a rehearsal for ``-o json``."""

from functools import partial
from typing import Any

from harness.procedures.plan import API_VERSION
from harness.rehearsal.campaign import Rehearsal, ReplayArguments
from harness.rehearsal.fault_damage import FaultDamage, measure_window
from harness.rehearsal.lab_setup import count_omitted_workers
from harness.rehearsal.receipt import determinism_data, worst_metrics_data
from harness.rehearsal.replay import compute_run_id
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import FailureGroup
from harness.rehearsal.verdict import Verdict
from harness.report.rehearsal.exposure import exposure_data
from harness.report.rehearsal.lab import serialize_releases, serialize_uncopied
from harness.report.rehearsal.stalls import stall_data
from harness.report.rehearsal.text import replay_command, stall_replay_command
from harness.report.switch_text import serialize_restarts
from harness.report.wording import INCONCLUSIVE_OUTCOME


def rehearsal_data(rehearsal: Rehearsal) -> dict[str, Any]:
    tally, request = rehearsal.tally, rehearsal.case.request
    return {
        "apiVersion": API_VERSION,
        "kind": "Rehearsal",
        "procedure": request.procedure,
        "subject": rehearsal.case.request.subject,
        "planDigest": rehearsal.digest,
        "where": rehearsal.where,
        **serialize_releases(rehearsal.case.spec.versions),
        **serialize_uncopied(rehearsal.case.spec),
        "omittedWorkers": count_omitted_workers(rehearsal.case),
        "seed": rehearsal.case.seed,
        "runs": tally.runs,
        "exemptRuns": tally.exempt_runs,
        "passedWithQuorumLoss": tally.passed_with_quorum_loss,
        "singleFaults": 0 if rehearsal.pairs else rehearsal.total // rehearsal.schedules,
        "faultPlans": rehearsal.pairs + " pairs" if rehearsal.pairs else "single faults",
        "schedules": rehearsal.schedules,
        "runsThereAre": rehearsal.total,
        "again": determinism_data(rehearsal.again),
        "places": rehearsal.places,
        "seconds": round(rehearsal.seconds, 1),
        "outcome": rehearsal.verdict,
        "partial": rehearsal.stopped or None,
        "coverage": {"cellsTried": len(tally.tried), "cells": rehearsal.cells},
        "faultsChosen": list(rehearsal.fault_names),
        "failuresByInvariant": dict(sorted(tally.by_invariant.items())),
        "worst": worst_metrics_data(tally),
        "stalls": stall_data(rehearsal, partial(stall_replay_command, rehearsal)),
        "switchRestarts": serialize_restarts(rehearsal.switch_restarts),
        "runsWithSkippedHandovers": tally.skipped_handovers.runs,
        "exposure": exposure_data(
            rehearsal.exposure, tally.exposure_cost, lambda case: replay_command(case, rehearsal.options)
        ),
        "ends": {verdict.value: tally.verdicts[verdict] for verdict in Verdict},
        "faults": {
            name: {
                "ends": {verdict.value: counts[verdict] for verdict in Verdict if counts[verdict]},
                "longestStallSeconds": dict(zip(("nb", "sb"), tally.stalls[name], strict=True)),
            }
            for name, counts in tally.by_fault.items()
        },
        "failing": [
            {"id": _find_id(rehearsal, failure), **_failure_data(failure, rehearsal.options)}
            for failure in tally.failures
        ],
        "addedRisks": [
            _added_risk_data(rehearsal, risk)
            for risk in sorted(tally.damage.added.values(), key=lambda risk: risk.rank, reverse=True)
        ],
        "laidToTheFault": [
            {**_failure_data(attributed, rehearsal.options), "excuse": attributed.attribution_reason}
            for attributed in tally.attributed_failures
        ],
    }


def _added_risk_data(rehearsal: Rehearsal, risk: FaultDamage) -> dict[str, Any]:
    return {
        "faults": [fault.fault_name for fault in risk.case.planned_faults],
        "damage": risk.damage.id,
        "needsRepair": risk.needs_repair,
        "runs": risk.runs,
        "windowSeconds": None if rehearsal.pairs else round(measure_window(risk.points, rehearsal.point_times), 1),
        "replay": replay_command(risk.case, rehearsal.options),
    }


def _find_id(rehearsal: Rehearsal, failure: FailureGroup) -> str | None:
    return compute_run_id(failure.shortest_run) if rehearsal.backend == "sim" else None


def _failure_data(failure: FailureGroup, options: ReplayArguments) -> dict[str, Any]:
    return {
        "verdict": failure.verdict.value,
        "what": failure.words,
        "count": failure.count,
        "faults": dict(failure.fault_counts),
        "ovsBug": failure.ovs_bug or None,
        **summary_data(failure.shortest_run, options),
    }


def summary_data(summary: RunSummary, options: ReplayArguments) -> dict[str, Any]:
    return {
        "ends": INCONCLUSIVE_OUTCOME if summary.is_inconclusive else summary.verdict.value,
        "skippedCommand": summary.skipped_command or None,
        "reasons": list(summary.reasons),
        "runs": list(summary.ends),
        "longestStallSeconds": dict(zip(("nb", "sb"), summary.stalls, strict=True)),
        "secondsToleratingNothing": summary.at_zero,
        "secondsWithoutMajority": summary.without,
        "damage": summary.damage.id,
        "endsWithoutQuorum": summary.ends_without_quorum,
        "stallsUntilRepair": summary.stalls_until_repair,
        "newPodWaitSeconds": summary.new_pod_wait,
        "endsWithoutService": summary.ends_without_service,
        "switchRestarts": serialize_restarts(summary.switch_restarts),
        "explanation": summary.explanation.as_dict() if summary.explanation is not None else None,
        "story": [{"at": event.at, "what": event.text} for event in summary.story],
        "replay": replay_command(summary.case, options),
        "replayOvsdb": replay_command(summary.case, options, "ovsdb"),
        "digest": summary.digest,
    }
