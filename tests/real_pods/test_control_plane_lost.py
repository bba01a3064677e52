"""Tests the loss of a control plane node during a run. The node hosts an API server, etcd and an OVN member."""

import pytest

from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind
from harness.errors import ExitCode
from harness.executors.kind.executor import KindExecutor
from harness.procedures.request import PlanRequest, build_plan
from tests.support.kind.operators import Operator
from tests.support.kind.outcomes import Client, assert_ended, summary

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(3600)]

MAX_RUNS = 5


def test_apply_stops_after_control_plane_loss_and_finishes_when_rerun(
    fresh_lab: KindExecutor, operator: Operator, client: Client, ovn_record
) -> None:
    """With one member down, restarting another would lose quorum, so the run must stop."""
    _, lost, old_node = (node.name for node in fresh_lab.view().labelled())
    plan = build_plan(PlanRequest("guarded", "remove", old_node), fresh_lab.view(), fresh_lab.files)
    run = operator.begin("apply", "remove", old_node)
    for event in run.events():
        if event["event"] == "step" and run.steps[-1].title == "SetEnv" and not fresh_lab.fired():
            assert fresh_lab.inject(Fault(FaultKind.NODE_DOWN, (lost,)))
    result = run.end()
    assert fresh_lab.fired(), "the fault should have been injected"
    assert result.code in (ExitCode.NEEDS_ATTENTION, ExitCode.INCONCLUSIVE), result.err
    assert " -> " in result.complaint
    shown = operator.type("status")
    assert shown.code == ExitCode.OK, shown.err
    assert shown.out.startswith("incomplete change")
    assert lost in shown.out
    assert fresh_lab.inject(Fault(FaultKind.NODE_UP, (lost,)))

    def back() -> bool:
        """Return whether all nodes and ovn-central pods are Ready. A node becomes Ready before its pod does."""
        view = fresh_lab.view()
        pods = [view.central_pod(node.name) for node in view.labelled()]
        return all(node.ready for node in view.nodes) and all(pod is not None and pod.ready for pod in pods)

    fresh_lab.wait(back, 300.0, "the control plane and its pod to be back")
    errors = [result.complaint]
    codes = [int(result.code)]
    while codes[-1] != ExitCode.OK:
        assert len(codes) < MAX_RUNS, (codes, errors)
        again = operator.type("apply", "remove", old_node)
        codes.append(again.code)
        errors += [again.complaint] if again.code else []
    ovn_record(told=errors, codes=codes, status=shown.out, end=summary(fresh_lab.view()))
    assert_ended(fresh_lab, plan, client.history())
    ovn_record(stall=client.stop().longest_stall(Database.NB))
