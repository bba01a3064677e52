"""Format lint findings as text, JSON and SARIF 2.1.0."""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote

from harness import __version__
from harness.cluster.running_releases import describe_modeled_release, find_modeled_release
from harness.emulator.stubs import describe_stubs, get_stubs
from harness.procedures.plan import API_VERSION
from harness.runbooks.lint import ERROR, NOTE, RULES, WARNING, LintFinding
from harness.runbooks.lint.rules import LINE_RULES
from harness.runbooks.runbook import Runbook, format_execution_method
from harness.util.phrases import count_noun
from harness.util.quoting import clean


def format_lint_report(
    runbooks: Sequence[Runbook],
    findings: Sequence[LintFinding],
    releases: Sequence[str] = (),
    inconclusive_reason: str = "",
) -> list[str]:
    """Return the text report: a summary per procedure, each finding with its reason and fix, and the totals.

    ``releases`` are the Kube-OVN releases on which the file ran. They are named only if the file passes.
    """
    report = []
    for procedure in runbooks:
        action = f"{procedure.verb} {procedure.node.name}" + (
            f" with {procedure.newcomer.name}" if procedure.newcomer else ""
        )
        steps, unclear = len(procedure.steps), sum(not line.fails for line in procedure.unclear)
        summary = f"{action}: {count_noun(steps, 'step')}, {count_noun(unclear, 'line')} not understood"
        summary += f", {len(procedure.untried)} not simulated" if procedure.untried else ""
        summary = count_noun(procedure.changes, "change") if procedure.changes else summary
        summary = "no changes on a healthy cluster" if procedure.verb == "run" and not procedure.changes else summary
        method = clean(format_execution_method(procedure.execution_method)) if releases else "only analyzed, not run"
        method = f"; {method}" if procedure.exported is None else ""
        report.append(f"{procedure.name}:{procedure.line}: {summary}{method}")
    for finding in findings:
        report.append(f"{finding.file}:{finding.line}: {finding.level}: {finding.rule}: {clean(finding.seen)}")
        report.append(f"    why: {finding.why} ({finding.fact})")
        report.append(f"    fix: {clean(finding.fix)}")
    if inconclusive_reason:
        report.append(f"inconclusive: {clean(inconclusive_reason)}")
    elif releases and all(finding.level != ERROR for finding in findings):
        modeled = " and ".join(map(describe_modeled_release, releases))
        report.append(f"checked for Kube-OVN {clean(modeled)}; use --kube-ovn to check another release")
    counts = ", ".join(
        count_noun(sum(finding.level == level for finding in findings), level) for level in (ERROR, WARNING, NOTE)
    )
    if stubs := get_stubs():
        counts += f"; {describe_stubs(stubs)}"
    return [*report, counts]


def lint_report_data(
    runbooks: Sequence[Runbook],
    findings: Sequence[LintFinding],
    releases: Sequence[str] = (),
    inconclusive_reason: str = "",
) -> dict[str, Any]:
    """Return the procedures, the findings and the Kube-OVN releases on which the file ran as JSON data."""
    return {
        "apiVersion": API_VERSION,
        "kind": "Lint",
        "procedures": [
            {
                "file": procedure.name,
                "line": procedure.line,
                "verb": procedure.verb,
                "node": procedure.node.name,
                "steps": len(procedure.steps),
            }
            | {
                "run": bool(procedure.changes),
                "way": procedure.execution_method if procedure.exported is None else None,
            }
            for procedure in runbooks
        ],
        "stubs": [stub.as_dict() for stub in get_stubs()],
        "kubeOvnReleases": list(releases),
        "modeledKubeOvnReleases": list(map(find_modeled_release, releases)),
        "inconclusiveReason": inconclusive_reason or None,
        "findings": [finding.as_dict() for finding in findings],
    }


def build_sarif(findings: Sequence[LintFinding]) -> dict[str, Any]:
    """Return the findings as SARIF 2.1.0, which code hosting sites display inline in a diff."""
    ids = [rule.id for rule in RULES] + list(LINE_RULES)
    rules = [
        {
            "id": rule.id,
            "shortDescription": {"text": rule.consequence},
            "help": {"text": f"{rule.fix} ({rule.reference})"},
            "defaultConfiguration": {"level": rule.level},
        }
        for rule in RULES
    ]
    rules += [{"id": name, "shortDescription": {"text": title}} for name, (_, title) in LINE_RULES.items()]
    results = [
        {
            "ruleId": finding.rule,
            "ruleIndex": ids.index(finding.rule),
            "level": finding.level,
            "message": {"text": f"{clean(finding.seen)} ({finding.why}) -> {clean(finding.fix)}"},
            "locations": [
                {
                    "physicalLocation": {
                        "artifactLocation": {"uri": _to_sarif_uri(finding.file)},
                        "region": {"startLine": finding.line},
                    }
                }
            ],
        }
        for finding in findings
    ]
    driver = {"name": "ovnswap", "version": __version__, "rules": rules}
    schema = "https://json.schemastore.org/sarif-2.1.0.json"
    return {"$schema": schema, "version": "2.1.0", "runs": [{"tool": {"driver": driver}, "results": results}]}


def _to_sarif_uri(file: str) -> str:
    """Return the path as the URI reference that SARIF requires. A relative path stays relative to the repository."""
    path = Path(file)
    return path.as_uri() if path.is_absolute() else quote(os.fsencode(path.as_posix()))
