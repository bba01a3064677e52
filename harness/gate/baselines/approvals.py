"""Approve an intended difference between a procedure and its baseline (``gate --against``).

An approval is a line in a file that is committed and reviewed with the change. Its digest covers both versions of the
procedure, so the line does not approve any later edit. It never applies to a lint finding that the procedure has
without a baseline. It applies to failed runs and gaps only in a pull request, and never to a lost write.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import IntEnum

from harness.cluster import Versions
from harness.cluster.problems import WRITE_STALL
from harness.errors import BadInput
from harness.gate.baselines.read_files import APPROVALS_FILE, hash_file, list_read_files
from harness.gate.result import FAILED, FAULT_FREE_STAGES, GateResult
from harness.gate.settings import GateSettings
from harness.gate.subject import Subject
from harness.procedures.steps.base import identify_step
from harness.runbooks.lint import NOTE, LintFinding
from harness.util.terminal_text import decode_lenient

_APPROVAL_PATTERN = re.compile(r"(?P<digest>[0-9a-f]{16})\s+(?P<reason>\S.*)")
_NAME_DIGITS = 4
"""The number of leading digits of a pull request's digest that depend only on the procedure's name."""


@dataclass(frozen=True, slots=True)
class ComparisonFinding(LintFinding):
    """A finding about a step that differs from the baseline."""


class _Scope(IntEnum):
    """The extent of a pull request's approval. Each scope includes the lower ones.

    The gate prints only the digest for ``EVERYTHING``. Earlier releases printed the others, which must not accept
    more than their reviewers saw. No digest can cover the failed runs themselves, because each shard has other ones.
    """

    DIFFERENCES = 0
    FAULT_FREE_FAILURES = 1
    ALL_FAILURES = 2
    EVERYTHING = 3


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
    approved = _accept_differences(result)
    if result.verdict != FAILED or approved.verdict == FAILED:
        return result
    digest = _hash([_describe_version(subject, profiles) for subject in (baseline, result.subject)])
    if digest in approvals:
        return replace(approved, approval_digest=digest, approval=approvals[digest])
    return replace(result, approval_digest=digest)


class PullRequestApproval:
    """The approval of a pull request's differences, failures and gaps. ``baseline`` is None for a new procedure."""

    def __init__(self, subject: Subject, baseline: Subject | None, settings: GateSettings) -> None:
        assert settings.pull_request is not None, "the settings must be those of a pull request"
        self._approvals, self._base_directory = settings.pull_request.approvals, settings.pull_request.base_directory
        versions = [version and _describe_with_files(version, settings.all_profiles) for version in (baseline, subject)]
        # A change of the cluster leaves both versions the same, but can cause other failures.
        spec = subject.base
        releases = [(profile.kubernetes, profile.kube_ovn, profile.ovs) for profile in settings.profiles]
        cluster = [
            releases,
            subject.member_counts,
            subject.new_nodes,
            spec.members,
            spec.addresses(),
            spec.begin,
            spec.down,
        ]
        self._digests = {scope: _hash([*versions, cluster, scope.value]) for scope in _Scope}
        self._digests[_Scope.DIFFERENCES] = _hash(versions)  # For a single file, this is the digest of apply_approvals.
        # The prefix survives an edit, so it shows which procedure an expired approval belongs to.
        name = os.path.relpath(subject.file) if subject.file else subject.label
        self._prefix = _hash([name, subject.verb])[:_NAME_DIGITS]
        self._digests[_Scope.EVERYTHING] = self._prefix + self._digests[_Scope.EVERYTHING][_NAME_DIGITS:]

    def apply(self, result: GateResult) -> GateResult:
        """Return ``result`` as approved, or else with the digest that would approve it, if there is one."""
        if result.pull_request is None or result.pull_request.has_lost_writes:
            return result
        if result.verdict != FAILED and not result.gaps:
            return result
        approved = replace(_accept_failures(_accept_differences(result)), approved_gaps=result.gaps)
        if approved.verdict == FAILED:
            return result
        if digest := self._find_digest(_find_required_scope(approved)):
            return replace(approved, approval_digest=digest, approval=self._approvals[digest])
        if result.pull_request.has_missing_runs or result.is_interrupted:
            return result  # The reviewer has not seen everything that the digest would approve.
        return replace(result, approval_digest=self._digests[_Scope.EVERYTHING], expired_approvals=self._list_expired())

    def _list_expired(self) -> tuple[str, ...]:
        """Return the approvals that the pull request added for this procedure, given that none applies."""
        merged: Mapping[str, str] = {}
        if self._base_directory is not None:
            with suppress(OSError, BadInput):  # The pull request may create or fix the file.
                merged = parse_approvals((self._base_directory / APPROVALS_FILE).read_bytes())
        added = (digest for digest in self._approvals if digest not in merged)
        return tuple(self._approvals[digest] for digest in added if digest.startswith(self._prefix))

    def _find_digest(self, required: _Scope) -> str:
        sufficient = (digest for scope, digest in self._digests.items() if scope >= required)
        return next((digest for digest in sufficient if digest in self._approvals), "")


def _find_required_scope(approved: GateResult) -> _Scope:
    if approved.approved_gaps:
        return _Scope.EVERYTHING
    if not approved.approved_failures:
        return _Scope.DIFFERENCES
    # A stall fails only a run without a fault, whatever its stage.
    stages = {
        stage
        for failure in approved.approved_failures
        if failure.shortest_run.problems[0].symptom != WRITE_STALL
        for stage in failure.stages
    }
    return _Scope.FAULT_FREE_FAILURES if stages.issubset(FAULT_FREE_STAGES) else _Scope.ALL_FAILURES


def _accept_differences(result: GateResult) -> GateResult:
    findings = tuple(
        replace(finding, level=NOTE) if isinstance(finding, ComparisonFinding) else finding
        for finding in result.findings
    )
    return replace(result, findings=findings, regressions=(), approved_regressions=result.regressions)


def _accept_failures(result: GateResult) -> GateResult:
    return replace(result, approved_failures=result.failures, failures=())


def _hash(data: object) -> str:
    return hashlib.sha256(json.dumps(data).encode()).hexdigest()[:16]


def _describe_with_files(subject: Subject, profiles: Sequence[Versions]) -> list[object]:
    files = ((path.name, hash_file(path)) for path in list_read_files(subject))
    return [*_describe_version(subject, profiles), *files]


def _describe_version(subject: Subject, profiles: Sequence[Versions]) -> list[object]:
    """Return data that identifies a version of a procedure, and does not depend on its name or on the time budget."""
    if subject.file:  # Git may convert the line endings of the checked-out version.
        content = hashlib.sha256(subject.data.replace(b"\r\n", b"\n")).hexdigest()
        return [subject.verb, content, subject.arguments, *map(str, subject.stubs)]
    plans: list[object] = []
    for variant in subject.select_clusters(profiles):
        with suppress(BadInput):  # The procedure does not apply to this cluster.
            plans.append([identify_step(step) for step in subject.plan(variant)[0].steps])
    return plans
