"""Rehearsal receipts: files that record a rehearsal's plan, faults and verdict, so that they can be checked later."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass
from enum import Enum, auto
from typing import Any

from harness import __version__
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.procedures.plan import Plan
from harness.rehearsal.case import Case
from harness.rehearsal.determinism import DeterminismCheck
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.single_run import Verdict
from harness.rehearsal.statistics import RehearsalTally
from harness.util.tagged_text import has_tag, tag

RECEIPT_KIND = "RehearsalReceipt"
FORMAT_VERSION = 2
"""The receipt format version. Increment it when the meaning of a field changes."""
INCOMPLETE = "incomplete"
REHEARSE_AGAIN = "rehearse the plan again with --report DIR"

LESS, FIRST_ROUND, ALL = "less", "first-round", "all"
"""The coverage levels of a rehearsal, from lowest to highest.

``first-round`` means that each selected fault type was tried at each step at least once, and ``less`` that it was not.
``all`` means that every planned run was completed.
"""
COVERAGE_LEVELS = (LESS, FIRST_ROUND, ALL)
COVERAGE_DESCRIPTIONS = {FIRST_ROUND: "each fault type at each step", ALL: "all runs"}

_FAULTS_OF_0_1 = (
    *("crash", "stop", "restart", "node-loss", "partition", "one-way", "nb-only", "sb-only", "bridge", "delay", "loss"),
    *("reorder", "pause", "slow-start", "says-ready", "says-unready", "wipe", "stale-disk", "lost-fsync", "disk-full"),
    *("slow-disk", "operator-dies", "operator-pauses", "lost-answer", "lost-exec", "stale-view", "second-operator"),
    *("other-operator", "auto-kick", "reset", "helm", "reinstall"),
)
_FAULTS_SINCE_0_2 = ("template", "foreign-pause", "foreign-resume", "lost-lock", "slow-answers", "clock")
"""The default faults of the releases whose receipts do not list them. Do not extend these lists."""


def coverage_extent(tested_count: int, fault_step_combinations: int, stopped: str) -> str:
    """Return how complete a rehearsal was, as one of :data:`COVERAGE_LEVELS`.

    ``fault_step_combinations`` is the number of (step, fault type) combinations, and ``tested_count`` is how many were
    tested. ``stopped`` is the reason for an early stop, or "".
    """
    return ALL if not stopped else FIRST_ROUND if 0 < fault_step_combinations <= tested_count else LESS


@dataclass(frozen=True, slots=True)
class Receipt:
    """A parsed rehearsal receipt, which records the rehearsed plan, the faults and the verdict.

    ``digest`` identifies the plan, ``faults`` lists the selected faults, and ``coverage_level`` is one of
    :data:`COVERAGE_LEVELS`. ``source`` is where the receipt was read from, and ``fields`` holds its complete content.
    """

    digest: str
    verdict: str
    incomplete_reason: str
    faults: tuple[str, ...]
    coverage_level: str
    source: str
    fields: Mapping[str, Any]

    @property
    def omitted_faults(self) -> tuple[str, ...]:
        """Return the fault types that the rehearsal did not select."""
        return tuple(name for name in FAULTS if name not in self.faults)

    @property
    def required_faults(self) -> tuple[str, ...]:
        """Return the default fault types of the release that wrote the receipt."""
        recorded = self.fields.get("defaultFaults")
        if not isinstance(recorded, list):
            recorded = [*_FAULTS_OF_0_1, *(_FAULTS_SINCE_0_2 if self.fields.get("ovnswap") != "0.1.0" else ())]
        return tuple(name for name in FAULTS if name in recorded)

    def insufficiency_reason(self, min_coverage: str = ALL, *, every_fault: bool = False) -> str:
        """Return why this receipt is not sufficient, or "" if the rehearsal passed with the required coverage.

        ``min_coverage`` is the minimum coverage, one of :data:`COVERAGE_LEVELS`. With ``every_fault``, the rehearsal
        must also have selected all fault types that its release had.
        """
        if self.verdict != "passed":
            return "the rehearsal did not pass" if self.verdict == "failed" else "the rehearsal is incomplete"
        if COVERAGE_LEVELS.index(self.coverage_level) < COVERAGE_LEVELS.index(min_coverage):
            return f"the rehearsal did not cover {COVERAGE_DESCRIPTIONS[min_coverage]} ({self.incomplete_reason})"
        if every_fault and not set(self.required_faults) <= set(self.faults):
            return f"--at-least {min_coverage} requires all {len(self.required_faults)} fault types"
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
    request, result = case.wanted, verdict(tally, determinism, stopped, fault_step_combinations)
    return {
        "kind": RECEIPT_KIND,
        "format": FORMAT_VERSION,
        "ovnswap": __version__,
        "planDigest": digest,
        "procedure": request.procedure,
        "verb": request.verb,
        "nodes": [name for name in (request.node, request.spare) if name],
        "versions": asdict(case.spec.versions),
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
        "outcome": classify_outcome(result, is_stopped=bool(stopped), faults=faults),
        "verdict": result,
        "tried": coverage_extent(len(tally.tried), fault_step_combinations, stopped),
        "ends": {verdict.value: tally.verdicts[verdict] for verdict in Verdict},
        "failuresByInvariant": dict(sorted(tally.by_invariant.items())),
        "worst": worst_metrics_data(tally),
    }


class _StopCause(Enum):
    INTERRUPT = auto()


INTERRUPTED = tag("interrupted: the results cover only the completed runs", _StopCause.INTERRUPT)
"""The reason for an early stop that the user requested."""


def is_interrupted(stop_reason: str) -> bool:
    """Return whether ``stop_reason`` is :data:`INTERRUPTED` or was derived from it."""
    return has_tag(stop_reason, _StopCause.INTERRUPT)


def verdict(
    tally: RehearsalTally, determinism: DeterminismCheck, stopped: str, fault_step_combinations: int = 0
) -> str:
    """Return the verdict of a rehearsal.

    It is ``failed`` if any run failed or was nondeterministic. It is ``nothing`` if no fault had an effect, or if the
    user interrupted it before every fault type was tried at every step. Otherwise it is ``passed``.
    """
    if tally.failed_runs or determinism.differing:
        return "failed"
    is_too_short = (
        is_interrupted(stopped) and coverage_extent(len(tally.tried), fault_step_combinations, stopped) == LESS
    )
    return "passed" if tally.effective_runs and not is_too_short else "nothing"


def classify_outcome(result: str, *, is_stopped: bool, faults: Collection[str]) -> str:
    """Return ``failed``, ``incomplete`` or ``passed`` for a rehearsal whose :func:`verdict` is ``result``.

    That verdict is also ``passed`` after only some of the runs, because released readers reject any new value.
    """
    if result == "failed":
        return result
    return "passed" if result == "passed" and not is_stopped and FAULTS.keys() <= set(faults) else INCOMPLETE


def determinism_data(determinism: DeterminismCheck) -> dict[str, Any]:
    """Serialize the result of the determinism check, including the cases whose results differed."""
    return {
        "chosen": determinism.selected_runs,
        "run": determinism.repeated_runs,
        "alike": determinism.identical_runs,
        "deterministic": not determinism.differing,
        "differing": [
            {"faults": [str(fault) for fault in mismatch.case.hits], "tape": str(mismatch.case.source)}
            for mismatch in determinism.differing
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
        **({"sizesMiB": spec.sizes._asdict()} if spec.sizes is not None else {}),
        "electionTimerMs": spec.election_timer_ms,
        "databaseFiles": [{"database": file.database.value, "sha256": file.digest} for file in spec.files],
    }


def worst_metrics_data(tally: RehearsalTally) -> dict[str, Any]:
    """Serialize the worst value of each metric, in simulated seconds, with the faults of the run that produced it."""
    return {
        name: {"seconds": worst.seconds, "faults": [str(fault) for fault in worst.case.hits]}
        for name, worst in tally.worst.items()
    }


def load(text: str, source: str) -> Receipt:
    """Parse a rehearsal receipt. ``source`` identifies it in error messages.

    Raises :class:`BadInput` if the text is not a valid receipt or has an unsupported format version.
    """
    try:
        data = json.loads(text)
    except (ValueError, RecursionError):
        data = None
    if not isinstance(data, dict) or data.get("kind") != RECEIPT_KIND:
        raise BadInput(f"{source} is not a rehearsal receipt", todo=REHEARSE_AGAIN)
    if data.get("format") != FORMAT_VERSION:
        raise BadInput(
            f"{source} has format version {data.get('format')!r}, expected {FORMAT_VERSION}", todo=REHEARSE_AGAIN
        )
    digest, verdict, partial = data.get("planDigest"), data.get("verdict"), data.get("partial")
    is_known_verdict = verdict in ("passed", "failed", "nothing")
    faults = data.get("faults")
    if not isinstance(digest, str) or not is_known_verdict or not (partial is None or isinstance(partial, str)):
        raise BadInput(
            f"{source} is an invalid receipt: planDigest, verdict or partial is malformed", todo=REHEARSE_AGAIN
        )
    if not isinstance(faults, list) or not all(isinstance(name, str) for name in faults):
        raise BadInput(
            f"{source} is an invalid receipt: the list of faults is missing or malformed", todo=REHEARSE_AGAIN
        )
    tried, cells = _read_cell_counts(data.get("coverage"))
    extent = coverage_extent(tried, cells, partial or "")
    return Receipt(digest, str(verdict), partial or "", tuple(faults), extent, source, data)


def _read_cell_counts(coverage: object) -> tuple[int, int]:
    """Return the numbers of tried cells and of all cells, or zeros if ``coverage`` is missing or malformed."""
    if not isinstance(coverage, dict):
        return 0, 0
    tried, cells = coverage.get("cellsTried"), coverage.get("cells")
    if isinstance(tried, int) and isinstance(cells, int):
        return tried, cells
    return 0, 0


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


def omitted_faults_warning(receipt: Receipt) -> str:
    """Return a warning that the rehearsal in ``receipt`` omitted some fault types, or "" if it omitted none."""
    if not receipt.omitted_faults:
        return ""
    if set(receipt.required_faults) <= set(receipt.faults):
        problem = f"the receipt predates the fault types {', '.join(receipt.omitted_faults)}"
        return f"{problem} (the plan was not tested against them) -> rehearse it again with this release"
    problem = f"the receipt omits {len(receipt.omitted_faults)} of {len(FAULTS)} fault types"
    return f"{problem} (the plan was not tested against them) -> rehearse it without --faults"


def check_matches_plan(receipt: Receipt, plan: Plan) -> None:
    """Raise :class:`BadInput` if ``receipt`` belongs to a different plan. The verdict is not checked."""
    if receipt.digest != plan.digest:
        problem = f"{receipt.source} is for plan {receipt.digest!r}, not for {plan.digest}"
        raise BadInput(problem, why="a different plan was rehearsed", todo=REHEARSE_AGAIN)
