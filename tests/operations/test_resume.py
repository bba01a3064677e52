"""Tests for the status of an interrupted run, and for resuming it or rolling it back."""

import json
import re
from typing import Any

import pytest

from harness.cli import change_output
from harness.cluster import CENTRAL, Database, health, rollout_order
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.run_record import RunRecord, dump, load
from harness.errors import BadInput, ExitCode, OvnswapError
from harness.executor import Reply
from harness.operations.changes import AT_SAFE_POINT
from harness.operations.unfinished_runs import resume_advice
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.durations import Durations, estimate_durations
from harness.runner.rollback import rollback_request
from harness.runner.write_probe import WriteProbe
from tests.support.cli import error_message, ovnswap
from tests.support.messages import mentions, numbers_in
from tests.support.operations.operators import Operators
from tests.support.views import healthy

pytestmark = [pytest.mark.slow, pytest.mark.essential]

FIRST, OLD, THIRD, SPARE = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))
REPLACE = ("apply", "replace", OLD, "--with", SPARE, "--yes")
KILL_POINTS = [
    "label ",
    "wait for the kube-ovn-controller",
    "confirm NODE_IPS",
    "from sb",
    "roll pod 2 of",
    "restart ovs-ovn",
]
"""The steps at which a replacement is killed."""


def unfinished_change(operators: Operators) -> dict[str, Any] | None:
    """Return the ``change`` field of ``status -o json``."""
    return json.loads(operators.type("status", "-o", "json").stdout)["change"]


def members(operators: Operators) -> set[str]:
    view = operators.lab.view()
    assert health.all_problems(view) == []
    hosts = health.member_hosts(view, Database.NB)
    assert hosts == health.member_hosts(view, Database.SB)
    return {node.name for node in view.nodes if node.address in hosts}


@pytest.mark.unsampled
@pytest.mark.parametrize("step", KILL_POINTS)
def test_resume_finishes_killed_run(operators: Operators, step: str) -> None:
    operators.killed_at(step, *REPLACE)
    status = operators.type("status").stdout
    assert mentions(status.splitlines()[0], f"replace {OLD} with {SPARE}")
    assert unfinished_change(operators)["live"] is False
    assert re.search(r"(?m)^next: ovnswap resume --context \S+", status)
    done = operators.type("resume", "--yes")
    assert done.exit_code == ExitCode.OK, done.output
    assert "DRIFT" not in done.stderr, "resume should not warn about drift that it is about to fix"
    assert members(operators) == {FIRST, THIRD, SPARE}
    assert unfinished_change(operators) is None
    assert operators.type("resume", "--yes").exit_code == ExitCode.USAGE


@pytest.mark.parametrize("step", KILL_POINTS)
def test_rollback_restores_members_after_killed_run(operators: Operators, step: str) -> None:
    operators.killed_at(step, *REPLACE)
    undone = operators.type("abort", "--rollback", "--yes")
    assert undone.exit_code == ExitCode.OK, undone.output
    assert members(operators) == {FIRST, OLD, THIRD}


def test_abort_continues_only_to_next_safe_point(operators: Operators) -> None:
    operators.killed_at("from sb", *REPLACE)  # The node is removed from nb but not from sb.
    stopped = operators.type("abort", "--yes")
    assert stopped.exit_code == ExitCode.OK, stopped.output
    assert "The run stops as soon as" in stopped.stderr
    view = operators.lab.view()
    assert health.member_hosts(view, Database.NB) == health.member_hosts(view, Database.SB)
    assert "next: ovnswap resume" in operators.type("status").stdout


def test_abort_needs_no_confirmation_at_safe_point(operators: Operators) -> None:
    operators.killed_at("scale ovn-central to 4", *REPLACE)
    stopped = operators.type("abort")
    assert stopped.exit_code == ExitCode.OK, stopped.output
    assert "#   TOLERATES" not in stopped.output
    here = ovnswap("history", env={"XDG_STATE_HOME": str(operators.state)})
    assert re.search(r"(?m)^note: .*--context NAME", here.stderr)
    assert re.search(f"(?m)^{re.escape(AT_SAFE_POINT)}.*ovnswap resume --context ", stopped.stderr)


def test_status_advises_starting_failed_member_before_resume(operators: Operators) -> None:
    operators.killed_at("wait for the kube-ovn-controller", *REPLACE)
    lab = operators.lab
    lab.inject(Fault(FaultKind.NODE_DOWN, (THIRD,)))
    lab.wait(lambda: not lab.view().node(THIRD).ready, 120, "the node to be NotReady")
    status = operators.type("status", "-o", "wide").stdout
    compactions = r"(?:  \d\. .*ovsdb-server/compact .*\n){2}"
    assert re.search(rf"(?m)^first: .*start {THIRD} .*\n{compactions}next: ovnswap resume --context \S+", status)
    findings = json.loads(operators.type("status", "-o", "json").stdout)["findings"]
    alive = [finding for finding in findings if finding["id"] == "ALIVE"]
    assert alive
    assert not any("ovnswap resume" in finding["todo"] for finding in alive)


def test_refused_command_keeps_record_of_unfinished_run(operators: Operators) -> None:
    operators.killed_at("confirm NODE_IPS", *REPLACE)
    refused = operators.type("apply", "add", SPARE, "--yes")
    assert refused.exit_code == ExitCode.REFUSED
    assert "next: ovnswap resume" in operators.type("status").stdout
    assert operators.type("resume", "--yes").exit_code == ExitCode.OK


def test_resume_keeps_from_kubernetes_option_of_original_command(operators: Operators) -> None:
    lab = operators.lab
    operators.killed_at("drain", "apply", "remove", OLD, "--from-kubernetes", "--yes")
    lab.inject(Fault(FaultKind.NODE_DOWN, (OLD,)))
    lab.wait(lambda: not lab.view().node(OLD).ready, 120, "the node to be NotReady")
    guided = operators.type("guide", "remove", OLD, "--from-kubernetes", stdin="q\n")
    assert "step 3 of 4" in guided.stderr, "the chassis has not been removed yet"
    done = operators.type("resume", "--yes", "--until", "chassis")
    assert done.exit_code == ExitCode.STOPPED_SAFE, done.output
    assert numbers_in(error_message(done))[:2] == [3, 4]


def test_run_that_fails_to_start_leaves_nothing_to_resume(
    operators: Operators, monkeypatch: pytest.MonkeyPatch
) -> None:
    def start(*_: object) -> None:
        raise OvnswapError("the API server does not answer")

    monkeypatch.setattr(WriteProbe, "start", start)
    failed = operators.type(*REPLACE)
    assert failed.exit_code == ExitCode.FAILED, failed.output
    assert "the API server does not answer" in error_message(failed)
    assert unfinished_change(operators) is None


def test_resume_does_not_warn_about_files_of_joined_node(operators: Operators) -> None:
    lab = operators.lab
    operators.killed_at("confirm NODE_IPS", *REPLACE)
    assert lab.files(SPARE).databases
    done = operators.type("resume", "--yes")
    assert done.exit_code == ExitCode.OK, done.output
    assert not mentions(done.output, "warn FILES")


def test_resume_replans_if_rollout_advances_during_confirmation(
    operators: Operators, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The run was killed right after it resumed the rollout, so the rollout continues to the last pod."""
    lab = operators.lab
    operators.killed_at("roll pod 2 of", "apply", "remove", OLD, "--yes")
    lab.view()  # Refresh the executor's cached state before the change.
    lab.resume(CENTRAL)
    lab.wait(
        lambda: len(rollout_order.outdated_pods(lab.view(), lab.view().workload(CENTRAL))) == 1,
        300,
        "two pods to be replaced",
    )
    lab.wait(lambda: not health.all_problems(lab.view()), 300, "the second pod to be healthy")

    def read(*_: object) -> None:
        lab.wait(lambda: health.all_problems(lab.view()), 300, "the last pod to be deleted")

    monkeypatch.setattr(change_output, "confirm", read)
    done = operators.type("resume", "--yes")
    assert done.exit_code == ExitCode.OK, done.output
    assert "the plan is being rebuilt" in done.stderr
    assert members(operators) == {FIRST, THIRD}


def test_resume_fails_without_unfinished_run(operators: Operators) -> None:
    result = operators.type("resume", "--yes")
    assert result.exit_code == ExitCode.USAGE
    assert "-> ovnswap status" in error_message(result)


def test_repair_can_be_resumed_but_not_rolled_back() -> None:
    lost = RunRecord("kube-1", "recover", FIRST, gone=(OLD, THIRD))
    assert PlanRequest.from_record(load(dump([lost]))[0]).gone == (OLD, THIRD)
    record = RunRecord("kube-1", "repair", OLD)
    assert PlanRequest.from_record(record).verb == "repair"
    with pytest.raises(BadInput, match=r"repair .*-> .*ovnswap resume"):
        rollback_request(record)


@pytest.mark.parametrize("step", ["from sb", "restart ovs-ovn"])
def test_rest_of_interrupted_change_has_duration_and_stalls(operators: Operators, step: str) -> None:
    def estimate() -> Durations:
        view = operators.lab.view()
        plan = build_plan(PlanRequest("guarded", "replace", OLD, SPARE), view, operators.lab.files)
        durations = estimate_durations(plan, view)
        assert len(durations.seconds) == len(plan.steps)
        return durations

    whole = estimate()
    operators.killed_at(step, *REPLACE)
    rest = estimate()
    assert 0 < rest.total < whole.total
    assert rest.longest_stalls == pytest.approx(whole.longest_stalls, abs=1)


def test_rollback_is_rejected_if_old_node_was_deleted() -> None:
    record = RunRecord("kube-1", "replace", "172.18.0.4", SPARE, node_address="172.18.0.4")
    with pytest.raises(BadInput, match=r"\(.*172\.18\.0\.4.*\) -> .*ovnswap resume"):
        rollback_request(record)
    assert re.findall(r"ovnswap (\w+)", resume_advice(record, healthy(3).view())) == ["resume"]


def kill_during_rollback(operators: Operators, step: str) -> None:
    operators.killed_at("from sb", *REPLACE)
    operators.killed_at(step, "abort", "--rollback", "--yes")


def test_interrupted_rollback_is_finished_by_same_command(operators: Operators) -> None:
    kill_during_rollback(operators, "confirm NODE_IPS")
    operators.killed_at("back up sb", "resume", "--yes")  # This resumes the rollback, not the original change.
    done = operators.type("abort", "--rollback", "--yes")
    assert done.exit_code == ExitCode.OK, done.output
    assert "resuming the rollback: " in done.stderr
    assert members(operators) == {FIRST, OLD, THIRD}


@pytest.mark.parametrize(
    ("change", "wait", "command"),
    [
        (REPLACE, f"wait for {OLD} to become a voter", ("resume",)),
        (("apply", "remove", OLD, "--yes"), f"wait for a pod on {OLD}", ("abort", "--rollback")),
    ],
    ids=["replace", "remove"],
)
def test_rollback_continues_while_returning_pod_is_pending(
    operators: Operators, change: tuple[str, ...], wait: str, command: tuple[str, ...]
) -> None:
    """The check PODS fails until the pod is scheduled, which must only delay the new plan."""
    operators.killed_at("from sb", *change)
    operators.killed_at(wait, "abort", "--rollback", "--yes")
    assert any(pod.node is None for pod in operators.lab.view().pods_of(CENTRAL))
    done = operators.type(*command, "--yes")
    assert done.exit_code == ExitCode.OK, done.output
    assert members(operators) == {FIRST, OLD, THIRD}


def test_rollback_is_refused_if_old_node_is_down(operators: Operators) -> None:
    lab = operators.lab
    lab.inject(Fault(FaultKind.NODE_DOWN, (OLD,)))
    lab.wait(lambda: not lab.view().node(OLD).ready, 120, "the node to be NotReady")
    operators.killed_at("unlabel", *REPLACE)
    before = lab.view().node_ips, health.member_hosts(lab.view(), Database.NB)
    refused = operators.type("abort", "--rollback", "--yes")
    assert refused.exit_code == ExitCode.REFUSED, refused.output
    assert mentions(error_message(refused).partition(" -> ")[2], OLD, "ovnswap abort --rollback", "ovnswap resume")
    assert (lab.view().node_ips, health.member_hosts(lab.view(), Database.NB)) == before
    assert operators.type("resume", "--yes").exit_code == ExitCode.OK
    assert members(operators) == {FIRST, THIRD, SPARE}


def test_abort_suggests_rollback_only_if_old_node_can_rejoin() -> None:
    record = RunRecord("kube-1", "remove", OLD)
    assert "abort --rollback" in resume_advice(record, healthy(3).view())
    assert "abort --rollback" not in resume_advice(record, healthy(3).kill(OLD).view())


def test_resume_accepts_reconcile_option_that_refusal_suggests(operators: Operators) -> None:
    operators.killed_at("NODE_IPS of", "apply", "add", SPARE, "--yes")
    operators.lab.label_node(THIRD, "kube-ovn/role", None)  # Simulate another operator removing the label.
    refused = operators.type("resume", "--yes")
    assert refused.exit_code == ExitCode.REFUSED
    assert "--reconcile" in refused.stderr
    done = operators.type("resume", "--yes", "--reconcile")
    assert done.exit_code == ExitCode.OK, done.output
    assert members(operators) == {FIRST, OLD, THIRD, SPARE}


@pytest.mark.parametrize("command", ["resume", "abort"])
def test_resume_or_abort_reports_unhealthy_cluster_even_if_no_steps_remain(operators: Operators, command: str) -> None:
    """A repair is interrupted after its member has rejoined. Then another member's file is damaged."""
    lab = operators.lab
    for kind in (FaultKind.WIPE, FaultKind.CRASH):
        lab.inject(Fault(kind, (OLD,)))
    lab.sleep(120.0)
    operators.killed_at("to become a voter", "apply", "repair", OLD, "--yes")
    for kind in (FaultKind.NB_DAMAGED, FaultKind.CRASH):
        lab.inject(Fault(kind, (THIRD,)))
    lab.sleep(120.0)
    result = operators.type(command, "--yes")
    assert result.exit_code == ExitCode.NEEDS_ATTENTION, result.output
    assert mentions(error_message(result), lab.view().node(THIRD).address, "-> ovnswap status")
    assert f"ovnswap plan repair {THIRD}" in operators.type("status").stdout


@pytest.mark.parametrize("command", ["apply", "status", "check"])
def test_file_written_after_status_query_is_not_mistaken_for_last_copy_of_data(
    command: str, operators: Operators, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One status query times out. The server's file is read later, so it is ahead of the other servers' status."""
    lab, answer = operators.lab, operators.lab.status_text
    lab.client().start()
    silent = {(Database.SB, OLD)}
    monkeypatch.setattr(lab, "status_text", lambda *query: Reply(142, "") if query in silent else answer(*query))
    operators.before("files", lambda: (silent.clear(), lab.sleep(3.0)))
    arguments = {"apply": ("remove", OLD, "--yes", "--until", "back up nb"), "status": (), "check": ("remove", OLD)}
    result = operators.type(command, *arguments[command])
    assert "LAST-COPY" not in result.output
    assert result.exit_code == (ExitCode.STOPPED_SAFE if command == "apply" else 0), result.output
