"""Check that applying the remediation of each finding makes the cluster healthy without causing damage."""

from contextlib import closing

import pytest

from ci.pinned import V1_13_OVS_3_1
from ci.searches.state import SearchCase
from harness.cluster import DATABASES
from harness.cluster.spec import ClusterSpec
from harness.procedures import guarded
from harness.procedures.advice.search import build_plan_with_remedies
from harness.procedures.plan import load
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RehearsalRun
from tests.support.released_files import RELEASED_DIR
from tests.support.step_lookup import with_fault
from tests.support.truth.conditions import CONDITIONS
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import PlanOperator, measure_damage
from tests.support.truth.remediation import RemediationOperator
from tests.support.truth.situations import Situation, situation

pytestmark = pytest.mark.slow


@pytest.mark.search("remediation", sample=18, new=288, at_least={"remediated": 0.55})
def test_remediations_fix_each_injected_condition(search: SearchCase) -> None:
    kind = search.cycle("condition", list(CONDITIONS))
    actions, unfixed = apply_remediations(situation(search.seed, kind, search=search))
    search.count(remediated=actions)
    search.expect(not unfixed, "\n".join([*actions, f"{kind}: {unfixed}"]))


def apply_remediations(current: Situation) -> tuple[list[str], str]:
    """Follow the advice and assert that it causes no damage. Return the actions, and the problems that remain."""
    operator = RemediationOperator(current.lab)
    loses_writes = any(problem.loses_writes for problem in current.wrong)
    broken, stopped = measure_damage(current.lab, operator.work, loses_writes=loses_writes)
    unfixed = "; ".join(filter(None, [stopped, *(f"{check.id}: {check.seen}" for check in operator.left)]))
    expected = operator.stalls or any(problem.has_broad_effects for problem in current.wrong)
    assert expected or not broken, "\n".join([*broken, *operator.done, unfixed])
    return operator.done, unfixed


def test_printed_restart_of_controller_does_not_wait_for_pod_on_dead_node() -> None:
    """The release needs a restart of kube-ovn-controller, and one of its pods is on the node that is replaced."""
    actions, unfixed = apply_remediations(situation(15, "dead node"))
    assert not unfixed, actions


@pytest.mark.parametrize(
    ("fault", "names"),
    [
        ("restart kube-ovn-controller:before:stale-disk@kube-ovn-control-plane2", "second-cluster"),
        ("OVN_DB_IPS of kube-ovn-controller:before:stale-disk@kube-ovn-control-plane3", "GHOST"),
    ],
)
def test_following_advice_fixes_node_whose_disk_reverts_to_state_before_recovery(fault: str, names: str) -> None:
    wiped = tuple(("wipe", f"kube-ovn-control-plane{number}") for number in (2, 3))
    # The leader checker of later releases kicks the stale member by itself.
    spec = ClusterSpec(spares=0, begin=wiped, versions=V1_13_OVS_3_1)
    case = with_fault(Case(PlanRequest("guarded", "recover", ""), spec), fault)
    tape = case.tape()
    with closing(open_lab(case, tape=tape)) as lab:
        RehearsalRun(case, lab, tape).execute()
        if names == "second-cluster":
            # The container is in a crash loop, and its servers report their cluster ID only while it runs.
            node = case.planned_faults[0].node
            lab.wait(lambda: all(lab.status(db, node).status for db in DATABASES), 600.0, "the old servers to start")
        operator = RemediationOperator(lab)
        operator.work()
    assert operator.done[0].startswith(names)
    assert not operator.left


@pytest.mark.parametrize("labelled", [False, True])
def test_removal_completes_after_old_node_is_restarted_as_advised(labelled: bool) -> None:
    """The old node's pod crashed too early. Its replacement cannot start, because NODE_IPS lacks the address."""
    old_node = "kube-ovn-control-plane2"
    saved = load((RELEASED_DIR / "c5d3f6db/remove.json").read_text())  # This plan unlabels before the first restart.
    request = PlanRequest("guarded", "remove", old_node, saved=saved)
    case = with_fault(
        Case(request, ClusterSpec(spares=0, versions=V1_13_OVS_3_1)), f"roll pod 1:during:crash@{old_node}"
    )
    tape = case.tape()
    with closing(Lab(case.spec, tape)) as lab:
        RehearsalRun(case, lab, tape).execute()
        if labelled:
            run_command(lab, f"kubectl label node {old_node} kube-ovn/role=master")
            lab.sleep(300.0)
        refusals = build_plan_with_remedies(PlanRequest("guarded", "remove", old_node), lab.view(), lab.files).refusals
        assert bool(refusals) is not labelled, "the plan should be refused only while the old node lacks the label"
        for refusal in refusals:
            assert refusal.todo.endswith(f"ovnswap plan add {old_node}")
            addition = guarded.add(lab.view(), old_node)
            assert not addition.refusals
            PlanOperator(lab, addition, lab.view()).work()
        view = lab.view()
        plan = guarded.remove(view, old_node)
        assert not plan.refusals
        PlanOperator(lab, plan, view).work()
        operator = RemediationOperator(lab)
        operator.work()
    assert not operator.done
