"""Approve an intended difference between a procedure and its baseline (``gate --against``).

An approval is a line in a file that is committed and reviewed with the change. Its digest covers both versions of the
procedure, so the line does not approve any later edit. It never applies to a lint finding that the procedure has
without a baseline. Nor does it apply to a lost write.
"""

import hashlib
import json
import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from harness.cluster import Versions
from harness.errors import BadInput
from harness.gate.baselines.read_files import APPROVALS_FILE, hash_file, list_read_files
from harness.gate.result import FAILED, GateResult
from harness.gate.settings import GateSettings, PullRequest
from harness.gate.subject import Subject
from harness.procedures.steps.base import identify_step
from harness.runbooks.lint import NOTE, LintFinding
from harness.util import limits
from harness.util.decoding import decode_text
from harness.util.files import read_bounded

_APPROVAL_PATTERN = re.compile(r"(?P<digest>[0-9a-f]{16})\s+(?P<reason>\S.*)")
_NAME_DIGITS = 4
"""The number of leading digits of a pull request's digest that depend only on the procedure's name."""
_DIGEST_VERSION = 3
"""A part of a pull request's digest. Earlier values stood for approvals that accepted less."""


@dataclass(frozen=True, slots=True)
class ComparisonFinding(LintFinding):
    """A finding about a step that differs from the baseline."""


def read_approvals() -> dict[str, str]:
    """Return the approvals of the current directory, if it has any."""
    if not os.path.exists(APPROVALS_FILE):
        return {}
    try:
        return parse_approvals(read_bounded(Path(APPROVALS_FILE), limits.APPROVALS))
    except OSError as error:
        raise BadInput(f"cannot read {APPROVALS_FILE}: {error.strerror}", todo="check its permissions") from None


def parse_approvals(content: bytes) -> dict[str, str]:
    """Return the location and the reason of each approval, by digest. Raise :class:`BadInput` for an invalid line."""
    approvals = {}
    for number, line in enumerate(re.split(r"\r*\n|\r", decode_text(content, APPROVALS_FILE)), 1):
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


class PullRequestApproval:
    """The approval of a pull request's differences, failures and gaps. ``baseline`` is None for a new procedure.

    No digest can cover the failed runs themselves, because each shard has other ones.
    """

    def __init__(self, subject: Subject, baseline: Subject | None, settings: GateSettings) -> None:
        assert settings.pull_request is not None, "the settings must be those of a pull request"
        self._approvals = settings.pull_request.approvals
        self._digest = _hash_pull_request(subject, baseline, settings)
        self._comparison_digest = ""
        if baseline is not None:
            # That digest omits the libraries. In a pull request, it would therefore approve any later edit of them.
            is_too_narrow = settings.pull_request.base_directory and any(map(list_read_files, (baseline, subject)))
            if not is_too_narrow:
                self._comparison_digest = _hash_comparison(subject, baseline, settings.all_profiles)

    def apply(self, result: GateResult) -> GateResult:
        """Return ``result`` as approved, or else with the digest that would approve it, if there is one."""
        if result.pull_request is None or result.pull_request.has_lost_writes:
            return result
        if result.verdict != FAILED and not result.gaps:
            return result
        approved = replace(_accept_failures(_accept_differences(result)), approved_gaps=result.gaps)
        if approved.verdict == FAILED:
            return result
        if self._digest in self._approvals:
            return replace(approved, approval_digest=self._digest, approval=self._approvals[self._digest])
        digest = self._comparison_digest
        if digest and digest in self._approvals and not result.failures and not result.gaps:
            return replace(approved, approval_digest=digest, approval=self._approvals[digest])
        if result.has_missing_runs or result.is_interrupted:
            return result  # The reviewer has not seen everything that the digest would approve.
        return replace(result, approval_digest=self._digest)


def add_expired_approvals(results: Sequence[GateResult], pull_request: PullRequest) -> list[GateResult]:
    """Return ``results``, and add the lines that a new digest replaces to each result that still needs an approval.

    A digest from before 0.9.0 does not identify its procedure. It is reported for every such result.
    """
    ignored = {*_read_merged_approvals(pull_request), *(result.approval_digest for result in results)}
    prefixes = {_hash_name(result.subject) for result in results}
    completed = []
    for result in results:
        if result.approval or not result.approval_digest or result.pull_request is None:
            completed.append(result)
            continue
        other_prefixes = prefixes - {result.approval_digest[:_NAME_DIGITS]}
        expired = tuple(
            approval
            for digest, approval in pull_request.approvals.items()
            if digest not in ignored and digest[:_NAME_DIGITS] not in other_prefixes
        )
        completed.append(replace(result, expired_approvals=expired))
    return completed


def _read_merged_approvals(pull_request: PullRequest) -> Mapping[str, str]:
    if pull_request.base_directory is not None:
        with suppress(OSError, BadInput):  # The pull request may create or fix the file.
            return parse_approvals(read_bounded(pull_request.base_directory / APPROVALS_FILE, limits.APPROVALS))
    return {}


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


def _hash_name(subject: Subject) -> str:
    """Return the start of a digest. It survives an edit, so it shows the procedure of an expired approval."""
    name = os.path.relpath(subject.file) if subject.file else subject.label
    return _hash([name, subject.verb])[:_NAME_DIGITS]


def _hash_pull_request(subject: Subject, baseline: Subject | None, settings: GateSettings) -> str:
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
    return _hash_name(subject) + _hash([*versions, cluster, _DIGEST_VERSION])[_NAME_DIGITS:]


def _hash_comparison(subject: Subject, baseline: Subject, profiles: Sequence[Versions]) -> str:
    """Return the digest that 0.9.0 printed for ``--against``. Its reviewer saw no failures, only the differences."""
    return _hash([_describe_version(version, profiles) for version in (baseline, subject)])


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
