"""Lint a program on several Kube-OVN releases, for users who have not said which one they run."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from harness.addons.gate.script_campaign import lint_by_running
from harness.addons.gate.subject import Subject
from harness.addons.runbooks.lint import ERROR, LintFinding
from harness.addons.runbooks.lint.rules import NOT_TRIED, build_line_finding
from harness.addons.runbooks.reader import Runbook
from harness.cluster import Versions
from harness.errors import BadInput
from harness.util.progress import Notify, discard


def lint_on_releases(
    subject: Subject, runbook: Runbook | None, others: Sequence[Versions], notify: Notify = discard
) -> tuple[Runbook, list[LintFinding], list[str]]:
    """Lint a program by running it with the versions of its own cluster, and then with each entry of ``others``.

    Stop at the first release on which lint reports an error. Return the observed procedure, the findings and the
    Kube-OVN releases on which the program ran. See :func:`lint_by_running` for the parameter ``runbook``, and for the
    exceptions that the first run can raise.
    """
    procedure, findings = lint_by_running(subject, runbook, notify)
    releases = [subject.base.versions.kube_ovn]
    for versions in others:
        if any(finding.level == ERROR for finding in findings):
            break
        try:
            further = lint_by_running(replace(subject, base=replace(subject.base, versions=versions)), runbook)[1]
        except BadInput as error:
            problem = f"the file cannot be run on Kube-OVN {versions.kube_ovn}: {error.seen}"
            findings.append(build_line_finding(NOT_TRIED, subject.file, 1, problem, "pass your release as --kube-ovn"))
            continue
        releases.append(versions.kube_ovn)
        known = {(finding.rule, finding.level, finding.file, finding.line) for finding in findings}
        findings += [
            replace(finding, seen=f"on Kube-OVN {versions.kube_ovn}: {finding.seen}")
            for finding in further
            if (finding.rule, finding.level, finding.file, finding.line) not in known
        ]
    return procedure, findings, releases
