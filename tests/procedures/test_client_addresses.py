"""Tests that kube-ovn-controller lists every voter at each safe point, because it cannot reach an unlisted leader."""

from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness.cluster import DATABASES, ClusterView, health
from harness.cluster.addresses import split_list
from harness.cluster.spec import ClusterSpec
from harness.errors import StoppedSafe
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.plan import Plan, load
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.safe_points import find_complete_steps
from harness.runner import Runner
from harness.runner.runner import StopControl
from tests.support.released_files import RELEASED_DIR

CONTROLLER = "kube-ovn-controller"


def lab(members: int = 3) -> SimulatedExecutor:
    return SimulatedExecutor(ClusterSpec(members=members, spares=1, versions=V1_17_6))


def build_request(verb: str, members: int = 3) -> PlanRequest:
    old, spare = (f"kube-ovn-control-plane{number}" for number in (members, members + 1))
    return PlanRequest("guarded", verb, spare if verb == "add" else old, spare if verb == "replace" else "")


def find_unlisted_voters(view: ClusterView) -> set[str]:
    environments = [view.workload(CONTROLLER).env, *(pod.env for pod in view.pods_of(CONTROLLER) if pod.active)]
    known = [{*split_list(env["OVN_DB_IPS"])} for env in environments]
    return {host for database in DATABASES for host in health.member_hosts(view, database)} - set.intersection(*known)


class StopAfterJoin(StopControl):
    """A run control that stops the run as soon as a new node has joined."""

    def __init__(self, members: int) -> None:
        self.members = members

    def before(self, _number: int, view: ClusterView) -> str:
        return "enough" if len(health.member_hosts(view, DATABASES[0])) > self.members else ""


def interrupt_and_replan(cluster: SimulatedExecutor, verb: str) -> Plan:
    """Stop a run after the new node has joined, revert the controller's addresses, and return the remaining plan.

    Runs of earlier releases and Helm upgrades can both leave a cluster in this state.
    """
    before = cluster.view().workload(CONTROLLER).env["OVN_DB_IPS"]
    with pytest.raises(StoppedSafe):
        Runner(cluster, build_plan(build_request(verb), cluster.view(), cluster.files), control=StopAfterJoin(3)).run()
    cluster.set_env("Deployment", CONTROLLER, "OVN_DB_IPS", before)
    cluster.sleep(60.0)
    assert find_unlisted_voters(cluster.view()) == {"172.18.0.6"}
    return build_plan(build_request(verb), cluster.view(), cluster.files)


@pytest.mark.parametrize(("verb", "members"), [("add", 3), ("replace", 3), ("replace", 4), ("remove", 3)])
def test_controller_lists_every_voter_at_each_safe_point(verb: str, members: int) -> None:
    with closing(lab(members)) as cluster:
        plan = build_plan(build_request(verb, members), cluster.view(), cluster.files)
        safe_points, observations = plan.find_safe_points(cluster.view()), []

        class RecordUnlisted(StopControl):
            def before(self, number: int, view: ClusterView) -> str:
                observations.append((number, find_unlisted_voters(view) if safe_points[number - 1] else set()))
                return ""

        Runner(cluster, plan, control=RecordUnlisted()).run()
        assert [observation for observation in observations if observation[1]] == []


@pytest.mark.parametrize("verb", ["add", "replace"])
def test_resumed_run_updates_controller_addresses_first(verb: str) -> None:
    with closing(lab()) as cluster:
        remaining_plan = interrupt_and_replan(cluster, verb)
        assert not remaining_plan.refusals
        assert not remaining_plan.is_safe_to_leave(cluster.view())
        assert not remaining_plan.find_safe_points(cluster.view())[0]
        changes = [
            step.title for step in remaining_plan.steps if not (step.read_only or step.satisfied(cluster.view()))
        ]
        assert next(title for title in changes if "back up" not in title) == f"set OVN_DB_IPS of {CONTROLLER}"
        Runner(cluster, remaining_plan).run()
        assert not health.all_problems(cluster.view())


def test_rollback_updates_controller_addresses_first() -> None:
    with closing(lab()) as cluster:
        interrupt_and_replan(cluster, "add")
        rollback = build_plan(
            PlanRequest("guarded", "remove", build_request("add").node), cluster.view(), cluster.files
        )
        assert not rollback.find_safe_points(cluster.view())[0]
        update_index = next(
            number for number, step in enumerate(rollback.steps) if step.title == f"set OVN_DB_IPS of {CONTROLLER}"
        )
        assert not any("roll" in step.title or "172.18.0.6" in step.title for step in rollback.steps[:update_index])


def test_plan_from_earlier_release_has_no_safe_point_while_controller_lacks_new_address() -> None:
    plan = load((RELEASED_DIR / "plans" / "guarded-add.json").read_text())
    with closing(lab()) as cluster:
        rows = plan.forecast(cluster.view())
    members = [{"172.18.0.6"} if row.hazard else set() for row in rows]
    complete = find_complete_steps(plan.steps, members, known_to_clients=())
    assert [row.step.title for row, is_complete in zip(rows, complete, strict=True) if not is_complete] == [
        "roll pod 1 of 4"
    ]
