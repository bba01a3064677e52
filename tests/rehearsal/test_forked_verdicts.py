"""Tests that a case has the same verdict in a forked run and in a fresh run."""

from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.request import PlanRequest
from harness.rehearsal import forked_runs, single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.single_run import Verdict
from tests.support.paths import ROOT


@pytest.mark.slow
def test_forked_run_of_python_procedure_may_refuse_after_fault() -> None:
    function = PythonProcedure("examples.procedures.maintenance", "add", str(ROOT))
    request = PlanRequest(str(function), "add", "kube-ovn-control-plane4", function=function)
    base = Case(request, ClusterSpec(members=3, spares=1, versions=V1_17_6))
    faults = ("16:after:auto-kick", "18:before:auto-kick", "19:before:auto-kick")
    cases = [replace(base, planned_faults=(PlannedFault.parse(fault),)) for fault in faults]
    forked: forked_runs.ResultsByCase = {}
    forked_runs.run(cases, forked, lambda: False)
    fresh = [single_run.run(case) for case in cases]
    assert Verdict.REFUSED in {run.verdict for run in fresh}
    for run in fresh:
        result = forked[run.case]
        assert isinstance(result, single_run.RunSummary)
        assert (result.verdict, result.reasons, result.digest) == (run.verdict, run.reasons, run.digest)
