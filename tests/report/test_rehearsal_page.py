"""The HTML report of a rehearsal has the information that a change board needs, in the order in which it is read."""

from dataclasses import replace

import pytest

from harness import __version__
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.single_run import Verdict
from harness.report.page import Page, render
from harness.report.rehearsal.lab import LabOrigin
from tests.support.html_page import Reader
from tests.support.messages import build_reasons, mentions
from tests.support.rehearsal_page import CASE, FAULT_FREE, NB_ID, ORIGIN, RUNS, SB_ID, SPEC, build_page, faulty_run


def section_text(page: Page, title: str) -> str:
    return Reader(render(page).partition(f"<h2>{title}</h2>")[2].partition("</section>")[0]).text


@pytest.fixture(scope="module")
def page() -> Page:
    return build_page()


def test_page_starts_with_verdict_and_identity(page: Page) -> None:
    top = Reader(render(page).partition("<body>")[2].partition("<h2>Results")[0]).text
    assert "passed simulated" in top
    assert mentions(top, NB_ID, SB_ID, "ams.txt", "10.7.0.2", "2025-03-09 14:30", "1.31", "v1.14.5", __version__)
    assert ORIGIN.assumptions[0] in top
    assert [section.title for section in page.sections[:4]] == ["Results", "Plan", "Rollback", "Exposure and notes"]


def test_page_does_not_present_invented_identity_as_real() -> None:
    case = replace(CASE, spec=replace(SPEC, clusters=()))
    facts = dict(build_page(case=case, origin=LabOrigin()).facts)
    assert all(facts[name].startswith("unknown") for name in ("nb cluster ID", "sb cluster ID", "collected"))
    example = dict(build_page(options=ReplayArguments("remove ams-3")).facts)
    assert "example" in example["cluster"]
    assert example.keys().isdisjoint({"nb cluster ID", "collected"})


def test_results_put_fault_free_times_next_to_worst_cases(page: Page) -> None:
    times, outcomes = page.sections[0].tables
    assert times.heads[1:3] == ("without faults", "worst case with one fault")
    assert [row[1:3] for row in times.rows] == [("2 s", "48 s"), ("37 s", "412 s"), ("0 s", "11 s")]
    assert mentions(times.rows[0][3], "bridge", "ams-1", "9", FAULTS["bridge"].description)
    *parts, total = (int(row[1]) for row in outcomes.rows)
    assert sum(parts) == total == len(RUNS)


def test_page_reports_failure_of_fault_free_run_and_promises_no_safe_stop(page: Page) -> None:
    broken = replace(FAULT_FREE, verdict=Verdict.STUCK, problems=build_reasons("L1: sb has no leader"))
    failed = build_page(fault_free=broken)
    assert mentions(failed.sections[0].points[0], "stuck", "sb has no leader")
    assert ["can be stopped" in section_text(shown, "Rollback") for shown in (page, failed)] == [True, False]
    assert ["without faults" in shown.grid.note for shown in (page, failed)] == [False, True]


def test_results_have_no_worst_case_without_runs() -> None:
    empty = build_page(runs=(), stopped="interrupted", total=10)
    assert empty.verdict != "passed"
    assert {row[2] for row in empty.sections[0].tables[0].rows} == {"not measured"}


def test_fault_table_explains_each_fault_of_pair() -> None:
    paired = build_page(runs=(faulty_run("9:during:bridge@ams-1", "9:during:foreign-pause"),), pairs="covering")
    (table,) = paired.sections[-1].tables
    assert [row[:2] for row in table.rows] == [(name, FAULTS[name].description) for name in ("bridge", "foreign-pause")]
    assert "two faults" in paired.sections[0].tables[0].heads[2]


def test_rollback_names_command_and_first_kick(page: Page) -> None:
    (steps,) = page.sections[1].tables
    first_removal = next(row[0] for row in steps.rows if mentions(row[1], "remove", "10.7.0.3"))
    text = section_text(page, "Rollback")
    assert "ovnswap abort --rollback" in text
    assert f"After step {first_removal} (" in text
    assert "Point of no return" not in text


def test_risks_include_exposure_and_exempt_runs(page: Page) -> None:
    text = section_text(page, "Exposure and notes")
    assert mentions(text, "37 s", "step 9")
    exempt = section_text(page, "Exempt runs")
    assert mentions(exempt, "wipe", FAULTS["wipe"].description, "no leader", "also when idle")


def test_failure_is_linked_before_results() -> None:
    failed = build_page(
        runs=(faulty_run("9:during:crash@ams-1", verdict=Verdict.UNSAFE, problems=build_reasons("P2: rows lost")),)
    )
    top = Reader(render(failed).partition("<h2>How long new pods")[0])
    assert failed.verdict == "failed"
    # The second timeline is the fault-free run. It shows an outage, as a recovery does, but it did not fail.
    assert [link["href"] for link in top.named("a")] == ["#runs", "#run-1"]
    assert "rows lost" in top.text


def test_page_shows_markup_in_input_as_text() -> None:
    markup = "<img src=x>`ovnswap <u>`"
    exempt = faulty_run(
        "4:before:wipe@ams-2", verdict=Verdict.LAID, problems=build_reasons(f"why {markup}", f"damage {markup}")
    )
    options = ReplayArguments("remove ams-3", (f"file {markup}",), command_line=f"command {markup}")
    html = Reader(render(build_page((exempt,), LabOrigin(None, (f"assumed {markup}",)), options=options)))
    assert not html.named("img") + html.named("u")
    assert all(f"{place} {markup}" in html.text for place in ("why", "damage", "file", "command", "assumed"))
