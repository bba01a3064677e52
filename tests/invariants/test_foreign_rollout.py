"""Tests that a delayed rollout of another actor stays that actor's responsibility until the procedure acts again."""

from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness.cluster import CENTRAL, Database
from harness.cluster.runs.quorum import QuorumSample
from harness.cluster.spec import ClusterSpec
from harness.invariants import Monitor, OperatorAction, RunContext
from harness.invariants.actions import AUTOMATION, OPERATOR
from harness.invariants.outages import StopMethod, StopRequest
from harness.invariants.procedure.quorum import is_loss_caused_by_fault
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.control_run import Controls
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.statistics import violated_invariants
from harness.runner.resumed_rollout import ResumedRolloutGuard
from tests.support.views import healthy, names_of

FIRST, _, _, NEW = names_of(4)
HOSTS = ("10.0.0.1", "10.0.0.2", "10.0.0.3")


@pytest.mark.parametrize(
    ("actor", "action", "method", "is_exempt"),
    [
        (OPERATOR, ("move_leadership", (Database.NB, FIRST)), StopMethod.CONTROLLER, True),
        (OPERATOR, ("compact_log", (Database.NB, FIRST)), StopMethod.CONTROLLER, True),
        (OPERATOR, ("pause", (CENTRAL,)), StopMethod.CONTROLLER, True),
        (AUTOMATION, ("resume", (CENTRAL,)), StopMethod.CONTROLLER, True),
        (OPERATOR, ("resume", (CENTRAL,)), StopMethod.CONTROLLER, False),
        (AUTOMATION, ("resume", (CENTRAL,)), StopMethod.DIRECT, False),
    ],
    ids=["transfer", "compaction", "pause", "other actor", "procedure resumes rollout", "pods are deleted directly"],
)
def test_late_quorum_loss_is_exempt_only_if_foreign_rollout_stops_servers(
    actor: str, action: tuple[str, tuple[object, ...]], method: StopMethod, is_exempt: bool
) -> None:
    context = RunContext()
    context.outages.record_sample(QuorumSample(0.0, Database.NB, HOSTS, frozenset(HOSTS)))
    context.record_foreign_rollout(10.0)
    Monitor((), context).act(OperatorAction(20.0, actor, *action, healthy(3).view()))
    context.outages.record_request(HOSTS[1:], StopRequest(900.0, method))
    loss = QuorumSample(901.0, Database.NB, HOSTS, frozenset(HOSTS[:1]))
    assert is_loss_caused_by_fault(context, loss, context.outages.record_sample(loss)) is is_exempt


@pytest.mark.slow
def test_replacement_is_not_blamed_for_installer_rollout_that_second_cluster_delays(monkeypatch) -> None:
    monkeypatch.setattr(ResumedRolloutGuard, "check", lambda *_: None)  # The run notices the rollout too late.
    case = Case(PlanRequest("guarded", "replace", FIRST, NEW), ClusterSpec(spares=1, versions=V1_16_2))
    with closing(open_lab(case)) as lab:
        last_step = len(build_plan(case.request, lab.view(), lab.files).steps)
    run = single_run.run(Case(case.request, case.spec, (PlannedFault(last_step, Position.BEFORE, "reinstall"),)))
    assert "S15" in violated_invariants(run)
    assert "P2" not in violated_invariants(run)
    assert not Controls().judge(run).has_failed
