"""Decide which lint findings still count after a file has run. ``lint`` and ``gate`` share these rules.

A file does not pass if one of its changes was not simulated. The fault-free runs decide about the lint rules that
predict damage without a fault.
"""

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from harness.emulator.sandbox.unsupported import UnsupportedCommand
from harness.errors import ExitCode
from harness.gate.gaps import explain_gaps, list_command_gaps
from harness.procedures.steps import AwaitNotReady
from harness.runbooks.formats.source_file import encode_placeholders, is_program
from harness.runbooks.lint import ERROR, LINE_RULES, ROOT_CAUSE_RULES, WARNING, LintFinding
from harness.runbooks.lint.plan_rules import PLAN_RULES
from harness.runbooks.lint.rules import NOT_TRIED, unrecognized_line_findings, untried_line_findings
from harness.runbooks.runbook import Runbook

if TYPE_CHECKING:
    from harness.runbooks.execution.result import ScriptRun

_KUBECTL_USAGE_ERROR = re.compile(
    r"(?m)^error: (?:unknown (?:command|flag|shorthand)|invalid subcommand)|^See 'kubectl "
)

_CERTAIN_RULES = frozenset([*LINE_RULES, *(rule.id for rule in PLAN_RULES)])
"""The rules that do not guess. They report an unreadable or failing line, or compare an export with its own plan."""

PREDICTING_RULES = (*ROOT_CAUSE_RULES, "MEMBERS-AT-ONCE", "STALL")
"""The rules whose damage a fault-free run shows."""


def select_errors(findings: Iterable[LintFinding], *, strict: bool) -> tuple[LintFinding, ...]:
    """Return the findings that fail a file. If ``strict`` is true, these include the warnings."""
    return tuple(finding for finding in findings if finding.level == ERROR or (strict and finding.level == WARNING))


def explain_not_simulated(findings: Sequence[LintFinding], refused: Iterable[UnsupportedCommand] = ()) -> str:
    """Return why a file cannot pass even if it has no errors, or "" if all of its changes were simulated.

    ``refused`` lists the commands that a lab could not run, unless ``findings`` already reports them.
    """
    return explain_gaps(list_command_gaps(findings, refused, ""))


def lint_exit_code(findings: Sequence[LintFinding], *, strict: bool) -> ExitCode:
    """Return the exit code for ``findings``. The gate applies the same two tests, and adds the results of its runs."""
    if select_errors(findings, strict=strict):
        return ExitCode.FAILED
    return ExitCode.INCONCLUSIVE if explain_not_simulated(findings) else ExitCode.OK


def can_lint_in_sandbox(procedure: Runbook) -> bool:
    """Return whether lint may fall back to the sandbox for ``procedure``, as the gate does.

    A document needs the sandbox only for commands that no rule covers. Only the interpreter fills in placeholders.
    """
    texts = [*(step.text for step in procedure.steps), *(command.text for command in procedure.untried)]
    has_placeholder = any(encode_placeholders(text) != text for text in texts)
    return is_program(procedure.name) or (bool(procedure.untried) and not has_placeholder)


def drop_executed_lines(findings: Iterable[LintFinding], procedure: Runbook) -> list[LintFinding]:
    """Remove the NOT-TRIED findings of ``procedure`` that no longer apply, because a lab has run the file.

    The run itself reports the commands that the lab refused. A document keeps the findings for its manual lines.
    """
    manual_lines = frozenset() if is_program(procedure.name) else procedure.manual_lines
    return [finding for finding in findings if finding.rule != NOT_TRIED or finding.line in manual_lines]


def report_unrun_lines(document: Runbook, run: ScriptRun) -> list[LintFinding]:
    """Return a finding for each unrecognized or manual line of ``document`` that ``run`` does not clear.

    The simulated operator skips commands that are only mentioned, and continues after a command that kubectl rejects.
    A healthy cluster at the end of the run therefore says nothing about those lines.
    """
    has_usage_error = _KUBECTL_USAGE_ERROR.search(run.output) is not None
    lines = [
        line
        for line in document.unclear
        if not line.fails and (line.is_mention or (has_usage_error and "kubectl" in line.text))
    ]
    manual_commands = [command for command in document.untried if command.line in document.manual_lines]
    return [*unrecognized_line_findings(document.name, lines), *untried_line_findings(document.name, manual_commands)]


def drop_harmless_lines(document: Runbook, run: ScriptRun) -> Runbook:
    """Return ``document`` without the unrecognized lines that, according to ``run``, are not part of the procedure.

    Lint does not report missing steps while such lines remain. A line stays if it changes the membership or its
    settings, or if it only queries the cluster, because it may then be a check.
    """
    if run.code != 0 or run.refused:
        return document
    # The observer adds AwaitNotReady to any change that is made while a pod is not Ready.
    step_lines = {run.changes[number - 1].line for number, step in run.made if not isinstance(step, AwaitNotReady)}
    query_lines = {call.line for call in run.calls} - {change.line for change in run.changes}
    kept = step_lines | query_lines
    unclear = tuple(line for line in document.unclear if line.fails or line.is_mention or line.line in kept)
    return replace(document, unclear=unclear)


def demote_guesses(findings: Iterable[LintFinding]) -> tuple[LintFinding, ...]:
    """Turn each error that predicts harm from the text into a warning, because the runs observe the real effect."""
    return tuple(
        replace(finding, level=WARNING) if finding.level == ERROR and finding.rule not in _CERTAIN_RULES else finding
        for finding in findings
    )


def downgrade_predictions(findings: Iterable[LintFinding]) -> tuple[LintFinding, ...]:
    """Turn the errors of :data:`PREDICTING_RULES` into warnings. Call this if all fault-free runs were healthy.

    The findings are kept, because the damage can depend on a timing or a cluster that no run had.
    """
    return tuple(map(_downgrade, findings))


def _downgrade(finding: LintFinding) -> LintFinding:
    if finding.level != ERROR or finding.rule not in PREDICTING_RULES:
        return finding
    return replace(finding, level=WARNING, why=f"{finding.why}; this did not happen in any fault-free run")
