"""Tests that a plan from a view alone never gives up the unread files of a non-member."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, Fault, FaultKind, create_cluster, scenario
from harness.executor import LabExecutor
from harness.procedures import guarded
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(members=3, spares=1, versions=V1_16_2)
FIRST, SECOND, OUTSIDER, SPARE = SPEC.node_names()


@pytest.fixture
def lab() -> Iterator[LabExecutor]:
    with closing(create_cluster("sim", SPEC)) as cluster:
        with scenario.observe(cluster):
            cluster.sleep(10)
        yield cluster


def displace_outsider(lab: LabExecutor) -> None:
    """Let two members bootstrap an empty cluster. The third returns with the only copy, but its servers stay down."""
    lab.inject(Fault(FaultKind.NODE_DOWN, (FIRST, SECOND, OUTSIDER)))
    lab.inject(Fault(FaultKind.WIPE, (FIRST, SECOND)))
    lab.sleep(45)
    lab.inject(Fault(FaultKind.NODE_UP, (FIRST, SECOND)))
    lab.sleep(280)
    lab.inject(Fault(FaultKind.SLOW_START, (OUTSIDER,)))
    lab.inject(Fault(FaultKind.NODE_UP, (OUTSIDER,)))
    lab.sleep(50)


def kick_outsider(lab: LabExecutor) -> None:
    assert scenario.kick(lab, OUTSIDER)
    lab.sleep(200)


def plan_with_files(lab: LabExecutor) -> Plan:
    options = guarded.PlanOptions(directories={OUTSIDER: lab.files(OUTSIDER)})
    return guarded.replace(lab.view(), OUTSIDER, SPARE, options=options)


def plan_through_procedure_without_options(lab: LabExecutor, directory: Path) -> Plan:
    source = directory / "from_view.py"
    source.write_text(
        "from harness.procedures import guarded\n"
        "def replace(view, old, new):\n    return guarded.replace(view, old, new)\n"
    )
    function = PythonProcedure.from_argument("from_view:replace")
    request = PlanRequest(str(function), "replace", OUTSIDER, SPARE, function=function)
    return build_plan(request, lab.view(), lab.files)


@pytest.mark.parametrize("has_only_copy", [True, False])
def test_only_files_allow_replacement_of_non_member(
    lab: LabExecutor, has_only_copy: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    (displace_outsider if has_only_copy else kick_outsider)(lab)
    refusals = guarded.replace(lab.view(), OUTSIDER, SPARE).refusals
    assert any("PlanOptions(directories=" in check.todo for check in refusals)
    assert bool(plan_with_files(lab).refusals) == has_only_copy
    assert bool(plan_through_procedure_without_options(lab, tmp_path).refusals) == has_only_copy
