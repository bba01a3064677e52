"""Approve an intended difference between a procedure and its baseline (``gate --against``).

An approval is a line in a file that is committed and reviewed with the change. Its digest covers both versions of the
procedure, so the line does not approve any later edit. It applies only to the comparison, and never to a failed run or
to a lint finding that the procedure has without a baseline.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from harness.addons.gate.result import FAILED, GateResult
from harness.addons.gate.subject import Subject
from harness.addons.runbooks.lint import NOTE, LintFinding
from harness.cluster import Versions
from harness.errors import BadInput
from harness.util.terminal_text import decode_lenient

APPROVALS_FILE = "gate-approvals.txt"
"""The file that the gate reads from the current directory, if it exists."""
_APPROVAL_PATTERN = re.compile(r"(?P<digest>[0-9a-f]{16})\s+(?P<reason>\S.*)")


@dataclass(frozen=True, slots=True)
class ComparisonFinding(LintFinding):
    """A finding about a step that differs from the baseline."""


def parse_approvals(content: bytes) -> dict[str, str]:
    """Return the location and the reason of each approval, by digest. Raise :class:`BadInput` for an invalid line."""
    approvals = {}
    for number, line in enumerate(re.split(r"\r*\n|\r", decode_lenient(content)), 1):
        text = line.strip()
        if not text or text.startswith("#"):
            continue
        match = _APPROVAL_PATTERN.fullmatch(text)
        if match is None:
            raise BadInput(
                f"{APPROVALS_FILE}:{number}: invalid approval",
                why="expected a digest of 16 hexadecimal digits, followed by a reason",
                todo="copy the line that the gate printed and add the reason, or delete the line",
            )
        approvals[match["digest"]] = f"{APPROVALS_FILE}:{number} ({match['reason']})"
    return approvals


def apply_approvals(
    result: GateResult, baseline: Subject, profiles: Sequence[Versions], approvals: Mapping[str, str]
) -> GateResult:
    """Return ``result`` with its difference from ``baseline`` approved, if ``approvals`` has the digest for it.

    Without an approval, the result offers the digest if the difference is the only reason why the gate fails.
    """
    if not result.regressions and not any(isinstance(finding, ComparisonFinding) for finding in result.errors):
        return result
    findings = tuple(
        replace(finding, level=NOTE) if isinstance(finding, ComparisonFinding) else finding
        for finding in result.findings
    )
    approved = replace(result, findings=findings, regressions=(), approved_regressions=result.regressions)
    if approved.verdict == FAILED:
        return result
    versions = [_describe_version(subject, profiles) for subject in (baseline, result.subject)]
    digest = hashlib.sha256(json.dumps(versions).encode()).hexdigest()[:16]
    if digest in approvals:
        return replace(approved, approval_digest=digest, approval=approvals[digest])
    return replace(result, approval_digest=digest)


def _describe_version(subject: Subject, profiles: Sequence[Versions]) -> list[object]:
    """Return data that identifies a version of a procedure, and does not depend on its name or on the time budget."""
    if subject.file:  # Git may convert the line endings of the checked-out version.
        content = hashlib.sha256(subject.data.replace(b"\r\n", b"\n")).hexdigest()
        return [subject.verb, content, subject.arguments, *map(str, subject.stubs)]
    plans: list[object] = []
    for variant in subject.select_clusters(profiles):
        with suppress(BadInput):  # The procedure does not apply to this cluster.
            plans.append([step.as_dict() for step in subject.plan(variant)[0].steps])
    return plans
