"""Build the section of a rehearsal's HTML report that lists the risks that remain even if no run failed."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster.preflight import WARN
from harness.procedures.plan import Plan
from harness.rehearsal.campaign import Rehearsal
from harness.rehearsal.verdict import Verdict
from harness.report.page import Table
from harness.report.page.document import PageSection
from harness.report.rehearsal_parts.exposure_text import exposure_facts
from harness.report.rehearsal_text import describe_coverage, describe_gaps
from harness.report.switch_text import format_switch_facts
from harness.report.text import describe_checks
from harness.util.phrases import count_noun
from harness.util.quoting import clean

_EXPOSURE_LABELS = {"cost": "cost of a failure", "members": "how to avoid the exposure"}


def build_risks_section(rehearsal: Rehearsal, plan: Plan) -> PageSection:
    """Return the section with the exposure, the faults that do damage, and the limits of the rehearsal."""
    risks = (*_measured_risks(rehearsal), *_plan_risks(plan), *_untested_risks(rehearsal))
    table = Table("", ("risk", "description"), tuple((label, clean(text)) for label, text in risks))
    return PageSection("Remaining risks", tables=(table,))


def _measured_risks(rehearsal: Rehearsal) -> Iterator[tuple[str, str]]:
    tally = rehearsal.tally
    for label, text in exposure_facts(rehearsal.exposure, tally.exposure_cost):
        yield _EXPOSURE_LABELS.get(label, label), f"{text[0].upper()}{text[1:]}."
    for label, text in format_switch_facts(rehearsal.switch_restarts, tally.skipped_handovers):
        yield label, f"{text}."
    if tally.passed_with_quorum_loss:
        runs = count_noun(tally.passed_with_quorum_loss, "run")
        yield "quorum loss", f"The fault caused quorum loss in {runs} that passed. Writes stop until quorum returns."
    if refused := tally.verdicts[Verdict.REFUSED]:
        runs = count_noun(refused, "run")
        yield "unfinished change", f"The procedure stopped safely in {runs}. An operator must then finish the change."
    if tally.exempt_runs:
        runs = count_noun(tally.exempt_runs, "run")
        yield "exempt runs", f"The fault broke the cluster in {runs}. The plan does not protect against these faults."


def _plan_risks(plan: Plan) -> Iterator[tuple[str, str]]:
    for verdict, message, _ in describe_checks(plan.checks):
        if verdict == WARN:
            yield "preflight warning", message
    for note in plan.notes:
        yield "note on the plan", note


def _untested_risks(rehearsal: Rehearsal) -> Iterator[tuple[str, str]]:
    if gaps := describe_gaps(rehearsal):
        coverage = describe_coverage(rehearsal.tally, rehearsal.cells)
        yield "incomplete coverage", f"{gaps[0].upper()}{gaps[1:]}. The runs covered {coverage}."
    elif rehearsal.stopped:
        runs = f"{rehearsal.tally.runs:,} of {count_noun(rehearsal.total, 'run')}"
        yield "incomplete coverage", f"The rehearsal stopped after {runs}."
    limit = "two faults" if rehearsal.pairs else "one fault"
    simulated = "Kubernetes and the database servers were" if rehearsal.backend == "sim" else "Kubernetes was"
    yield "not tested", f"No run had more than {limit}. {simulated} simulated, and the lab has no pod traffic."
    yield (
        "later changes",
        "This report does not cover later changes to the cluster. Run ovnswap check just before the change.",
    )
