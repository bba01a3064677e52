"""Tests of the approval of an intended difference from the baseline."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.errors import BadInput
from harness.gate.baselines.approvals import ComparisonFinding, PullRequestApproval, parse_approvals
from harness.gate.baselines.read_files import APPROVALS_FILE
from harness.gate.engine import run_gate
from harness.gate.report.github import format_annotations, format_job_summary
from harness.gate.report.junit import format_junit
from harness.gate.report.page import gate_page
from harness.gate.report.text import format_gate_report
from harness.gate.result import FAILED, PASSED, GateResult
from harness.gate.settings import PullRequest
from harness.gate.subject import Subject, built_in_subjects
from harness.report.page import render
from harness.runbooks.lint import ERROR, LintFinding
from tests.support.cli import error_message, ovnswap
from tests.support.gate import SINGLE_RUN
from tests.support.harmless_edits import EDITS

FINDING = ("BRAKES", ERROR, "new.md", 1, "seen", "why", "fact", "fix")
OLD = Subject("old.md", "remove", file="old.md", data=b"old\n")
NEW = Subject("new.md", "remove", file="new.md", data=b"new\n")


@pytest.fixture(scope="module")
def differing() -> GateResult:
    """A result whose runs have passed, and that fails only in the comparison with ``OLD``."""
    (guarded,) = built_in_subjects("guarded:remove", (3,))
    result = run_gate(guarded, SINGLE_RUN.for_comparison())
    compared = replace(result, baseline_name=OLD.label, baseline_metrics=result.metrics, compared_runs=1)
    return replace(compared, subject=NEW, findings=(ComparisonFinding(*FINDING),), regressions=("it is slower",))


def approve(result: GateResult, digest: str = "", baseline: Subject = OLD) -> GateResult:
    approvals = parse_approvals(f"# Approvals\r\n\r\n{digest} ticket 7\r\n".encode()) if digest else {}
    settings = replace(SINGLE_RUN, pull_request=PullRequest(approvals))
    return PullRequestApproval(result.subject, baseline, settings).apply(result)


def format_reports(result: GateResult) -> list[str]:
    text, annotations = "\n".join(format_gate_report([result])), "\n".join(format_annotations([result]))
    return [text, annotations, format_job_summary([result]), format_junit([result]), render(gate_page([result]))]


@pytest.mark.slow
def test_every_format_offers_digest_and_then_shows_approval(differing: GateResult) -> None:
    offered = approve(differing)
    assert (offered.verdict, len(offered.approval_digest)) == (FAILED, 16)
    assert all(offered.approval_digest in report for report in format_reports(offered))
    assert offered.approval_digest in "\n".join(format_gate_report([offered], details=False))
    approved = approve(differing, offered.approval_digest)
    assert approved.verdict == PASSED
    for report in format_reports(approved):
        assert f"{APPROVALS_FILE}:3 (ticket 7)" in report
        assert "it is slower" in report


@pytest.mark.slow
def test_approval_applies_only_to_same_two_versions(differing: GateResult) -> None:
    digest = approve(differing).approval_digest
    assert approve(replace(differing, subject=replace(NEW, data=b"newer\n")), digest).verdict == FAILED
    assert approve(differing, digest, replace(OLD, data=b"older\n")).verdict == FAILED
    assert approve(differing, digest, replace(OLD, file="/tmp/1/new.md", data=b"old\r\n")).verdict == PASSED


@pytest.mark.slow
def test_approval_does_not_cover_lint_error_or_waiver(differing: GateResult) -> None:
    digest = approve(differing).approval_digest
    for failed in (
        replace(differing, findings=(*differing.findings, LintFinding(*FINDING))),
        replace(differing, waived_steps=(9,)),
    ):
        result = approve(failed, digest)
        assert (result.verdict, result.approval, result.approval_digest) == (FAILED, "", "")


@pytest.mark.slow
def test_committed_digest_approves_python_procedure(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    edited, original = next(edit for edit in EDITS if edit.name == "add-pause-first").write_versions(tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    command = ("gate", edited, "--against", original, "--members", "2", "--jobs", "1", "--replays", "0", "-o", "json")
    first = ovnswap(*command, "--runs", "1")
    assert first.exit_code == 1
    digest = json.loads(first.stdout)["subjects"][0]["against"]["approvalDigest"]
    Path(APPROVALS_FILE).write_text(f"{digest} Pause first.\n")
    assert ovnswap(*command, "--runs", "2").exit_code == 0


def test_approval_without_reason_is_rejected_even_without_baseline(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path(APPROVALS_FILE).write_text("\n0123456789abcdef\n")
    result = ovnswap("gate", "guarded:remove")
    assert result.exit_code == 2
    assert f"{APPROVALS_FILE}:2" in error_message(result)


@given(st.lists(st.binary(max_size=8) | st.sampled_from([b"0123456789abcdef", b" ", b"\n", b"#", b"why"])))
def test_parser_accepts_only_written_digests_or_names_line(parts: list[bytes]) -> None:
    content = b"".join(parts)
    try:
        approvals = parse_approvals(content)
    except BadInput as error:
        location = error.seen
    else:
        assert all(digest.encode() in content for digest in approvals)
        return
    assert 1 <= int(location.split(":")[1]) <= len(content.splitlines()) + 1


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
def test_parser_reads_every_approval_in_supported_encodings(encoding, line_end):
    lines = ["# Geprüft", f"{'a' * 16} ticket 1  ", "", f"{'b' * 16} ticket 2"]
    assert parse_approvals(line_end.join(lines).encode(encoding)) == {
        "a" * 16: f"{APPROVALS_FILE}:2 (ticket 1)",
        "b" * 16: f"{APPROVALS_FILE}:4 (ticket 2)",
    }
