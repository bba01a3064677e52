"""Tests that run the rollback commands which a refusal suggests when no plan can continue."""

import shlex
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness.cluster import DATABASES, ClusterView, health
from harness.cluster.addresses import split_list
from harness.cluster.problems import STALE_MEMBER, UNRESPONSIVE
from harness.cluster.spec import ClusterSpec
from harness.executor import LabExecutor
from harness.procedures import guarded
from harness.procedures.advice.search import build_plan_with_remedies
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RehearsalRun
from harness.runner import Runner
from tests.support.step_lookup import with_fault

SECOND, OLD_NODE = "kube-ovn-control-plane2", "kube-ovn-control-plane3"
REMOVE = PlanRequest("guarded", "remove", OLD_NODE)
DISK_LOSS_CASE = with_fault(
    Case(REMOVE, ClusterSpec(members=3, versions=V1_17_6), seed=0), f"confirm NODE_IPS:before:wipe@{SECOND}"
)
OLD_KUBERNETES = replace(V1_17_6, kubernetes=(1, 20))
"""Without deletion costs, the step at which the second operator starts has to restart pods."""
TWO_OPERATORS_CASE = with_fault(
    Case(replace(REMOVE, fewest_restarts=True), ClusterSpec(members=5, versions=OLD_KUBERNETES), pace=15.0),
    "to be deleted last:before:other-operator",
)


class _SingleAttempt(RehearsalRun):
    """A rehearsal run that does not rerun the command after it stops."""

    def _retry(self) -> None:
        return

    def _end_faults_and_settle(self) -> None:
        self._lab.sleep(60.0)


def run_command(lab: LabExecutor, command: str) -> None:
    arguments = shlex.split(command)
    match arguments[:3]:
        case ["kubectl", "set", "env"]:
            kind, name = arguments[3].split("/")
            kind = {"deployment": "Deployment", "daemonset": "DaemonSet"}[kind]
            lab.set_env(kind, name, *next(word for word in arguments if "=" in word).split("=", 1))
        case ["kubectl", "scale", "deployment"]:
            lab.scale("ovn-central", int(arguments[-1].partition("=")[2]))
        case ["kubectl", "label", "node"]:
            lab.label_node(arguments[3], *arguments[4].split("=", 1))
        case ["kubectl", "rollout", "resume"]:
            lab.resume("ovn-central")
        case ["kubectl", "rollout", "status"]:
            lab.wait(lambda: _is_rolled_out(lab.view()), 900.0, "every pod to have the new addresses")
        case _:
            raise AssertionError(f"unsupported command: {command}")


def _is_rolled_out(view: ClusterView) -> bool:
    return all(pod.ready and split_list(pod.env["NODE_IPS"]) == view.node_ips for pod in view.pods_of("ovn-central"))


def test_advice_restores_quorum_by_bringing_old_node_back() -> None:
    """A remaining member loses its disk after the old node's pod has stopped and before the kick.

    The wiped member cannot rejoin without quorum. The old node's files still have all committed entries.
    """
    tape = DISK_LOSS_CASE.tape()
    with closing(open_lab(DISK_LOSS_CASE, tape=tape)) as lab:
        rehearsal = _SingleAttempt(DISK_LOSS_CASE, lab, tape)
        rehearsal.execute()
        history = rehearsal.history
        assert history is not None
        assert [lab.view().leader(database) for database in DATABASES] == [None, None]
        refusal = build_plan_with_remedies(PlanRequest("guarded", "remove", OLD_NODE), lab.view(), lab.files).refusals[
            0
        ]
        assert refusal.id == "Q-STRICT"
        assert refusal.commands
        for command in refusal.commands:
            run_command(lab, command)

        def rolled() -> bool:
            view = lab.view()
            has_leaders = all(view.leader(database) is not None for database in DATABASES)
            has_only_expected_problems = all(
                problem.symptom.name in (STALE_MEMBER, UNRESPONSIVE) for problem in health.all_problems(view)
            )
            return (
                len(view.pods_of("ovn-central")) == 3
                and _is_rolled_out(view)
                and has_leaders
                and has_only_expected_problems
            )

        lab.wait(rolled, 600.0, "three updated pods and both leaders")
        for database in DATABASES:
            assert set(history.acknowledged(database)) <= (lab.rows(database, OLD_NODE) or frozenset())
        # The leader checker kicks the old server IDs of the wiped member.
        lab.wait(lambda: not health.all_problems(lab.view()), 600.0, "a healthy cluster")
        plan = guarded.remove(lab.view(), OLD_NODE)
        assert not plan.refusals, plan.refusals
        Runner(lab, plan).run()
        assert not health.all_problems(lab.view())
        assert len(health.members(lab.view(), DATABASES[0])) == 2


@pytest.mark.slow
def test_advice_rolls_back_two_partial_removals_so_each_can_be_redone() -> None:
    """Two operators worked without a lock, and each incomplete removal blocks the other's plan."""
    other = "kube-ovn-control-plane5"
    tape = TWO_OPERATORS_CASE.tape()
    with closing(open_lab(TWO_OPERATORS_CASE, tape=tape)) as lab:
        _SingleAttempt(TWO_OPERATORS_CASE, lab, tape).execute()
        (refusal,) = build_plan_with_remedies(
            PlanRequest("guarded", "remove", OLD_NODE), lab.view(), lab.files
        ).refusals
        assert refusal.id == "HALFWAY"
        other_refusal = build_plan_with_remedies(
            PlanRequest("guarded", "remove", other), lab.view(), lab.files
        ).refusals[0]
        assert (other_refusal.id, other_refusal.commands) == ("label", refusal.commands)
        for command in refusal.commands:
            run_command(lab, command)
        lab.wait(
            lambda: _is_rolled_out(lab.view()) and not health.all_problems(lab.view()), 900.0, "five healthy members"
        )
        for name in (OLD_NODE, other):
            Runner(lab, guarded.remove(lab.view(), name)).run()
        assert not health.all_problems(lab.view())
        assert len(health.members(lab.view(), DATABASES[0])) == 3
