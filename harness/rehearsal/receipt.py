"""Rehearsal receipts: files that record a rehearsal's plan, faults and verdict, so that they can be checked later."""

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeGuard

from harness import __version__
from harness.cluster.preflight import UNKNOWN_SCRIPTS, Acceptance
from harness.cluster.running_releases import find_modeled_release
from harness.cluster.script_caveats import UNKNOWN_SCRIPTS_PROBLEM, find_unaccepted_scripts
from harness.cluster.script_recognition import serialize_scripts
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.migrations import migrate_receipt
from harness.procedures.plan import Plan
from harness.rehearsal.case import Case
from harness.rehearsal.depth import Depth
from harness.rehearsal.determinism import DeterminismCheck
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.statistics import RehearsalTally
from harness.rehearsal.verdict import Verdict

RECEIPT_KIND = "RehearsalReceipt"
FORMAT_VERSION = 3
"""The receipt format version. Increment it when the meaning of a field changes."""
PASSED, FAILED, INCOMPLETE = "passed", "failed", "incomplete"
"""The verdicts of a rehearsal. See :func:`decide_verdict`."""
REHEARSE_AGAIN = "rehearse the plan again with --report DIR"

LESS, FIRST_ROUND, ALL = "less", "first-round", "all"
"""The coverage levels of a rehearsal, from lowest to highest.

``first-round`` means that each selected fault type was tried at each step at least once, and ``less`` that it was not.
``all`` means that every planned run was completed.
"""
COVERAGE_LEVELS = (LESS, FIRST_ROUND, ALL)


@dataclass(frozen=True, slots=True)
class Receipt:
    """A parsed rehearsal receipt, which records the rehearsed plan, the faults and the verdict.

    ``digest`` identifies the plan, and ``coverage_level`` is one of :data:`COVERAGE_LEVELS`. ``faults`` lists the
    selected fault types, and ``default_faults`` those that the release which wrote the receipt selects by default.
    ``source`` is where the receipt was read from, and ``fields`` holds its complete content.
    """

    digest: str
    verdict: str
    incomplete_reason: str
    faults: tuple[str, ...]
    default_faults: tuple[str, ...]
    coverage_level: str
    source: str
    fields: Mapping[str, Any]

    @property
    def omitted_faults(self) -> tuple[str, ...]:
        """Return the fault types that the rehearsal did not select."""
        return tuple(name for name in FAULTS if name not in self.faults)

    @property
    def missing_acceptance(self) -> Acceptance | None:
        """Return the value of ``--accept-finding`` that the rehearsal needed for unknown scripts, but did not get."""
        scripts = self.fields.get("scripts")
        if not isinstance(scripts, dict) or scripts.get("releases") or scripts.get("accepted") is True:
            return None
        return Acceptance(UNKNOWN_SCRIPTS, str(scripts.get("fingerprint")))

    def insufficiency_reason(self, min_depth: Depth = Depth.FULL) -> str:
        """Return why this receipt is not sufficient, or "" if it is.

        The rehearsal must have passed with every current fault type. A lower ``min_depth`` also accepts the first
        round of all fault types of the receipt's release. Less than the first round is never sufficient.
        """
        if self.verdict == FAILED:
            return "the rehearsal failed"
        if self.missing_acceptance is not None:
            return UNKNOWN_SCRIPTS_PROBLEM
        if not set(self.default_faults) <= set(self.faults):
            return "the rehearsal omitted fault types"
        if self.coverage_level == LESS:
            return "the rehearsal did not test each fault type at each step"
        if min_depth is not Depth.FULL:
            return ""
        if self.verdict != PASSED or self.coverage_level != ALL:
            return "the rehearsal is incomplete"
        if self.omitted_faults:
            return f"the receipt predates the fault types {', '.join(self.omitted_faults)}"
        return ""


def build_receipt(
    case: Case,
    digest: str,
    tally: RehearsalTally,
    total: int,
    fault_step_combinations: int,
    stopped: str,
    faults: Sequence[str],
    backend: str = "sim",
    schedules: int = 1,
    pairs: str = "",
    determinism: DeterminismCheck | None = None,
) -> dict[str, Any]:
    """Build the rehearsal receipt, the stored record of a rehearsal's result, as JSON-serializable data.

    Args:
        total: The number of possible runs.
        fault_step_combinations: The number of (step, fault type) combinations to test.
        stopped: The reason why the rehearsal is incomplete, or "".
        faults: The names of the selected faults.
        schedules: How many variations of delays and event order were tried for each set of faults.
        pairs: ``covering`` or ``all`` if faults were injected in pairs, otherwise "".
        determinism: The result of the determinism check.
    """
    determinism = determinism if determinism is not None else DeterminismCheck()
    request = case.request
    is_modeled = find_unaccepted_scripts([case.spec.versions]) is None
    verdict = decide_verdict(tally, determinism, stopped, faults=faults, pairs=pairs, is_modeled=is_modeled)
    return {
        "kind": RECEIPT_KIND,
        "format": FORMAT_VERSION,
        "ovnswap": __version__,
        "planDigest": digest,
        "procedure": request.procedure,
        "verb": request.verb,
        "nodes": [name for name in (request.node, request.spare) if name],
        "versions": {
            "kubernetes": case.spec.versions.kubernetes,
            "kube_ovn": case.spec.versions.kube_ovn,
            "ovs": case.spec.versions.ovs,
        },
        "modeledKubeOvn": find_modeled_release(case.spec.versions.kube_ovn),
        "scripts": serialize_scripts(case.spec.versions.scripts),
        "backend": backend,
        "lab": lab_data(case.spec),
        "seed": case.seed,
        "faults": list(faults),
        "defaultFaults": list(FAULTS),
        "faultPlans": pairs + " pairs" if pairs else "single faults",
        "schedules": schedules,
        "again": determinism_data(determinism),
        "runs": tally.runs,
        "exemptRuns": tally.exempt_runs,
        "runsThereAre": total,
        "coverage": {"cellsTried": len(tally.tried), "cells": fault_step_combinations},
        "partial": stopped or None,
        "outcome": verdict,
        "verdict": verdict,
        "tried": classify_coverage(tally, fault_step_combinations, stopped),
        "ends": {end.value: tally.verdicts[end] for end in Verdict},
        "failuresByInvariant": dict(sorted(tally.by_invariant.items())),
        "worst": worst_metrics_data(tally),
    }


INTERRUPTED = "interrupted: the results cover only the completed runs"
"""The reason for an early stop that the user requested."""


def decide_verdict(
    tally: RehearsalTally,
    determinism: DeterminismCheck,
    stopped: str,
    *,
    faults: Collection[str],
    pairs: str,
    is_modeled: bool = True,
) -> str:
    """Return :data:`FAILED`, :data:`INCOMPLETE` or :data:`PASSED`.

    A rehearsal fails if any run failed or was nondeterministic. It passes only after every run of every fault type.
    ``is_modeled`` is false if the cluster has unknown scripts that the user has not accepted, which prevents a pass.
    """
    if tally.failed_runs or determinism.differing:
        return FAILED
    is_sample = pairs == "covering" or not FAULTS.keys() <= set(faults)
    if stopped or is_sample or not tally.effective_runs or not is_modeled:
        return INCOMPLETE
    return PASSED


def classify_coverage(tally: RehearsalTally, fault_step_combinations: int, stopped: str) -> str:
    """Return the coverage level of a rehearsal. If no fault had an effect, the rehearsal has covered nothing."""
    if not tally.effective_runs:
        return LESS
    if not stopped:
        return ALL
    return FIRST_ROUND if 0 < fault_step_combinations <= len(tally.tried) else LESS


def determinism_data(determinism: DeterminismCheck) -> dict[str, Any]:
    """Serialize the result of the determinism check, including the cases whose results differed."""
    return {
        "chosen": determinism.selected_runs,
        "run": determinism.repeated_runs,
        "alike": determinism.identical_runs,
        "deterministic": not determinism.differing,
        "differing": [
            {"faults": [str(fault) for fault in differing.planned_faults], "tape": str(differing.source)}
            for differing in determinism.differing
        ],
    }


def lab_data(spec: ClusterSpec) -> dict[str, Any]:
    """Serialize the lab specification. Database files are identified by their SHA-256 digest."""
    return {
        "members": spec.members,
        "spares": spec.spares,
        "nodes": [{"name": name, "address": address} for name, address in spec.nodes],
        "down": list(spec.down),
        **({"deleted": list(spec.deleted)} if spec.deleted else {}),
        **({"begin": [f"{fault}@{node}" for fault, node in spec.begin]} if spec.begin else {}),
        **({"leaders": list(spec.leaders)} if spec.leaders else {}),
        **({"versionCompatibility": spec.version_compatibility} if spec.version_compatibility else {}),
        **({"sizesMiB": {"nb": spec.sizes.nb, "sb": spec.sizes.sb}} if spec.sizes is not None else {}),
        "electionTimerMs": spec.election_timer_ms,
        "databaseFiles": [{"database": file.database.value, "sha256": file.digest} for file in spec.files],
    }


def worst_metrics_data(tally: RehearsalTally) -> dict[str, Any]:
    """Serialize the worst value of each metric, in simulated seconds, with the faults of the run that produced it."""
    return {
        name: {"seconds": worst.seconds, "faults": [str(fault) for fault in worst.case.planned_faults]}
        for name, worst in tally.worst.items()
    }


def load(text: str, source: str) -> Receipt:
    """Parse a rehearsal receipt. ``source`` identifies it in error messages.

    Raises :class:`BadInput` if the text is not a valid receipt or has an unsupported format version.
    """
    try:
        data = json.loads(text)
    except ValueError, RecursionError:
        data = None
    if not isinstance(data, dict) or data.get("kind") != RECEIPT_KIND:
        raise BadInput(f"{source} is not a rehearsal receipt", todo=REHEARSE_AGAIN)
    data = migrate_receipt(data)
    if data.get("format") != FORMAT_VERSION:
        raise BadInput(
            f"{source} has format version {data.get('format')!r}, expected {FORMAT_VERSION}", todo=REHEARSE_AGAIN
        )
    digest, verdict, partial = data.get("planDigest"), data.get("verdict"), data.get("partial")
    is_known_verdict = verdict in (PASSED, FAILED, INCOMPLETE)
    faults, default_faults, coverage_level = data.get("faults"), data.get("defaultFaults"), data.get("tried")
    if not isinstance(digest, str) or not is_known_verdict or not (partial is None or isinstance(partial, str)):
        raise BadInput(
            f"{source} is an invalid receipt: planDigest, verdict or partial is malformed", todo=REHEARSE_AGAIN
        )
    if not _is_name_list(faults) or not _is_name_list(default_faults):
        raise BadInput(
            f"{source} is an invalid receipt: the list of faults is missing or malformed", todo=REHEARSE_AGAIN
        )
    if coverage_level not in COVERAGE_LEVELS:
        raise BadInput(f"{source} is an invalid receipt: tried is missing or malformed", todo=REHEARSE_AGAIN)
    return Receipt(
        digest=digest,
        verdict=str(verdict),
        incomplete_reason=partial or "",
        faults=tuple(faults),
        default_faults=tuple(default_faults),
        coverage_level=str(coverage_level),
        source=source,
        fields=data,
    )


def _is_name_list(value: object) -> TypeGuard[list[str]]:
    return isinstance(value, list) and all(isinstance(name, str) for name in value)


def describe_coverage(receipt: Receipt) -> str:
    """Describe how many runs and which fault types the rehearsal in ``receipt`` covered."""
    fields, omitted = receipt.fields, receipt.omitted_faults
    runs = f"{fields.get('runs', '?')} of {fields.get('runsThereAre', '?')} runs"
    runs += " (the first round is complete)" if receipt.coverage_level == FIRST_ROUND else ""
    plans = fields.get("faultPlans", "single faults")
    runs += f" with {plans}" if plans != "single faults" else ""
    if isinstance(again := fields.get("again"), dict) and not again.get("deterministic", True):
        runs += ", which were NOT DETERMINISTIC"
    runs += f", {INCOMPLETE}: {receipt.incomplete_reason}" if receipt.incomplete_reason else ""
    if not omitted:
        return f"{runs}; all {len(FAULTS)} fault types were selected"
    selected = [name for name in FAULTS if name not in omitted]
    names = ", ".join(selected) if len(selected) <= len(omitted) else f"all except {', '.join(omitted)}"
    return f"{runs}; only {len(selected)} of {len(FAULTS)} fault types were selected ({names})"


def summarize(receipt: Receipt) -> str:
    """Return the receipt's verdict and coverage in one line."""
    return f"{receipt.verdict}: {describe_coverage(receipt)}"


def check_matches_plan(receipt: Receipt, plan: Plan) -> None:
    """Raise :class:`BadInput` if ``receipt`` belongs to a different plan. The verdict is not checked."""
    if receipt.digest != plan.digest:
        problem = f"{receipt.source} is for plan {receipt.digest!r}, not for {plan.digest}"
        raise BadInput(problem, why="a different plan was rehearsed", todo=REHEARSE_AGAIN)
