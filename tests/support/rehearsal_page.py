"""Sample rehearsal results for the tests of the HTML report."""

from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime

from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.campaign import Rehearsal, ReplayArguments
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.exposure import ExposedStep, Exposure
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import RehearsalTally
from harness.report.page import Page
from harness.report.rehearsal.baseline import Baseline
from harness.report.rehearsal.decision import build_decision
from harness.report.rehearsal.decision_text import rehearsal_lines
from harness.report.rehearsal.lab import LabOrigin
from harness.report.rehearsal.page import rehearsal_page
from tests.support.html_page import recording
from tests.support.messages import build_reasons

NB_ID, SB_ID = "0a1b2c3d-1111-4222-8333-444455556666", "9f8e7d6c-1111-4222-8333-444455556666"
SPEC = ClusterSpec(
    nodes=(("ams-1", "10.7.0.1"), ("ams-2", "10.7.0.2"), ("ams-3", "10.7.0.3")),
    clusters=(("nb", NB_ID), ("sb", SB_ID)),
    versions=Versions((1, 31), "v1.14.5", "3.5"),
)
CASE = Case(PlanRequest("guarded", "remove", "ams-3"), SPEC)
FAULT_FREE = RunSummary(CASE, Verdict.DONE, (), ("done",), (1.0, 2.0), 37.0, 0.0, 0, (), "", 0.0)
ORIGIN = LabOrigin(datetime(2025, 3, 9, 14, 30, tzinfo=UTC), ("OVS is 3.5 (--ovs)",))


def faulty_run(*faults: str, **changes: object) -> RunSummary:
    return replace(FAULT_FREE, case=replace(CASE, planned_faults=tuple(map(PlannedFault.parse, faults))), **changes)  # type: ignore[arg-type]


RUNS = (
    faulty_run("9:during:bridge@ams-1", stalls=(48.0, 3.0), without=11.0),
    faulty_run("6:before:foreign-pause", verdict=Verdict.REFUSED, at_zero=412.0),
    faulty_run("4:before:crash@ams-3", verdict=Verdict.VOID),
    faulty_run(
        "12:before:wipe@ams-2",
        verdict=Verdict.LAID,
        problems=build_reasons("also when idle", "L1: no leader"),
        without=900.0,
    ),
)


def build_rehearsal(runs: tuple[RunSummary, ...] = RUNS, **changes: object) -> Rehearsal:
    tally = RehearsalTally()
    for run in runs:
        tally.add(run)
    rehearsal = Rehearsal(
        case=CASE,
        digest="00112233aabbccdd",
        where="sim (lab)",
        options=ReplayArguments("remove ams-3", ("ams.txt",)),
        tally=tally,
        total=len(runs),
        places=4,
        seconds=1.0,
        stopped="",
        cells=len(runs),
        fault_names=tuple(FAULTS),
        exposure=Exposure((ExposedStep(9, "roll pod 1", 37.0),), False, 3, 5),
    )
    return replace(rehearsal, **changes)  # type: ignore[arg-type]


def build_baseline(case: Case = CASE, fault_free: RunSummary = FAULT_FREE) -> Baseline:
    with closing(open_lab(case)) as lab:
        return Baseline(build_plan(case.request, lab.view(), lab.files), lab.view(), fault_free, recording())


def format_rehearsal(rehearsal: Rehearsal, *, details: bool = False) -> str:
    decision = build_decision(rehearsal, build_baseline(rehearsal.case))
    return "\n".join(rehearsal_lines(rehearsal, decision, details=details))


def build_page(
    runs: tuple[RunSummary, ...] = RUNS,
    origin: LabOrigin = ORIGIN,
    fault_free: RunSummary = FAULT_FREE,
    **changes: object,
) -> Page:
    rehearsal = build_rehearsal(runs, **changes)
    recordings = [recording() for _ in rehearsal.tally.failures]
    return rehearsal_page(rehearsal, build_baseline(rehearsal.case, fault_free), recordings, origin)
