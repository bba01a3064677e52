"""Repair and recovery on a release whose start script never replaces an unreadable database file."""

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import Verdict

FIRST, SECOND, THIRD = ClusterSpec(versions=V1_17_6).node_names()


@pytest.mark.parametrize(
    ("verb", "node", "damaged"), [("repair", FIRST, (FIRST,)), ("recover", "", (SECOND, THIRD))], ids=["one", "two"]
)
def test_procedure_completes_while_damaged_pods_keep_restarting(verb: str, node: str, damaged: tuple[str, ...]) -> None:
    spec = ClusterSpec(versions=V1_17_6, begin=tuple(("nb-damaged", name) for name in damaged))
    assert single_run.run(Case(PlanRequest("guarded", verb, node), spec)).verdict is Verdict.DONE
