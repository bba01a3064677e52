"""Tests that an interrupted recovery on real servers either completes or is refused when the command is rerun.

``pytest tests/procedures/recovery/test_killed_recoveries.py`` interrupts every step. Other test runs use a sample.
"""

import shutil
from contextlib import closing

import pytest

from ci.pinned import V1_15_39, V1_16_24, V1_17_6
from harness.cluster import Database
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RehearsalRun
from harness.rehearsal.verdict import Verdict

pytestmark = [
    pytest.mark.slow,
    pytest.mark.essential,
    pytest.mark.usefixtures("real_ovsdb"),
    pytest.mark.sampled("killed recoveries", 12),
]
SECOND, THIRD = "kube-ovn-control-plane2", "kube-ovn-control-plane3"
RECOVERIES = {
    "recover": (PlanRequest("guarded", "recover", ""), (("wipe", SECOND), ("wipe", THIRD)), 31),
    "repair": (PlanRequest("guarded", "repair", SECOND), (("kicked", SECOND),), 6),
    "readdress": (PlanRequest("guarded", "readdress", SECOND), (("new-address", SECOND),), 23),
}
"""The request, the initial faults and the number of steps of each recovery."""
RELEASES = (V1_17_6, V1_16_24, V1_15_39)
"""The releases that consecutive steps use in turn."""


@pytest.mark.parametrize(
    ("verb", "step"), [(verb, step) for verb, (_, _, steps) in RECOVERIES.items() for step in range(1, steps + 1)]
)
def test_interrupted_recovery_completes_or_is_refused(verb: str, step: int) -> None:
    """A read-only step cannot be interrupted midway, so the fault is then injected before the step."""
    request, initial_faults, _ = RECOVERIES[verb]
    spec = ClusterSpec(members=3, begin=initial_faults, versions=RELEASES[step % len(RELEASES)])
    for position in ("during", "before"):
        summary = single_run.run(
            Case(request, spec, (PlannedFault.parse(f"{step}:{position}:operator-dies"),)), "ovsdb"
        )
        if summary.verdict is not Verdict.VOID:
            break
    assert summary.verdict in (Verdict.DONE, Verdict.REFUSED), summary.reasons


@pytest.mark.parametrize("step", range(1, 5))
def test_interrupted_restore_completes_on_every_member(step: int, tmp_path) -> None:
    """Afterwards, every member has the rows in the backup and none of the newer rows."""
    path = tmp_path / "nb.backup"
    request = PlanRequest("guarded", "restore", str(path))
    for position in ("during", "before"):
        case = Case(
            request,
            ClusterSpec(members=3, versions=V1_17_6),
            (PlannedFault.parse(f"{step}:{position}:operator-dies"),),
        )
        with closing(open_lab(case, "ovsdb")) as lab:
            kept = write_rows(lab)
            shutil.copy(lab.backup(Database.NB, lab.view().leader(Database.NB)[0]).text, path)
            newer = write_rows(lab)
            run = RehearsalRun(case, lab, case.tape())
            run.execute()
            verdict, reasons = run.evaluate()
            if verdict is Verdict.VOID:
                continue
            assert verdict is Verdict.DONE, reasons
            for node in lab.spec.node_names():
                rows = lab.rows(Database.NB, node)
                assert kept <= rows
                assert not newer & rows
            return
    raise AssertionError("the operator-dies fault was never injected")


def write_rows(lab) -> set[str]:
    """Run a write client for 10 seconds and return the acknowledged nb rows."""
    client = lab.client()
    client.start()
    lab.sleep(10)
    rows = set(client.stop().acknowledged(Database.NB))
    assert rows
    return rows
