"""Tests that remove a node and add it back with ``ovnswap`` commands, using the roles in ``ci/rbac.yaml``.

Run with ``--ovn-report DIR`` to get a transcript with the client's stall at each step.
"""

import shlex

import pytest

from harness.cluster import DATABASES
from harness.cluster.client_history import History
from harness.executors.kind.executor import KindExecutor
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.pytest_plugin import OPTIONS_KEY
from tests.support.kind.operators import CommandResult, Operator, RunningCommand
from tests.support.kind.outcomes import Client, assert_ended

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(3600)]

PACES = {"guarded": (), "documented": ("--pace", "15")}
"""The documented procedure has no waits, so ``--pace`` adds the pauses of a human operator."""


class Transcript:
    """A record of the commands, their output and the write stall at each step."""

    def __init__(self) -> None:
        self.lines: list[str] = []

    def add_command(self, result: CommandResult) -> None:
        shown = [word for word in result.words if word not in ("--yes", "--journal") and "journal.jsonl" not in word]
        self.lines += [f"$ ovnswap {shlex.join(shown)}", *result.err.splitlines(), *result.out.splitlines()]
        self.lines += [f"[exit code {result.code}]", ""]

    def stalls(self, run: RunningCommand, history: History) -> None:
        self.lines.append("stall nb  sb     step (longest write stall in seconds, by the step in which it started)")
        nb, sb = (run.stalls(history, database) for database in DATABASES)
        for step, nb_stall, sb_stall in zip(run.steps, nb, sb, strict=True):
            self.lines.append(
                f"{nb_stall:8.1f} {sb_stall:6.1f}   {step.number:3d} {step.title}  {step.commands[0][:90]}"
            )
        self.lines.append("")


def plan_and_apply(
    lab: KindExecutor, operator: Operator, request: PlanRequest, client: Client, transcript: Transcript
) -> Plan:
    """Run ``plan`` and ``apply``, check the end state, and return the plan."""
    plan = build_plan(request, lab.view(), lab.files)
    transcript.add_command(operator.type("plan", request.verb, request.node, "--procedure", request.procedure))
    arguments = ("apply", request.verb, request.node, "--procedure", request.procedure, *PACES[request.procedure])
    run = operator.begin(*arguments)
    result = run.end()
    transcript.add_command(result)
    assert result.code == 0, result.err
    assert_ended(lab, plan, client.history())
    transcript.stalls(run, client.history())
    return plan


@pytest.mark.parametrize("procedure", PACES)
def test_node_is_removed_and_added_back(
    fresh_lab: KindExecutor,
    operator: Operator,
    client: Client,
    ovn_record,
    procedure: str,
    request: pytest.FixtureRequest,
) -> None:
    node = fresh_lab.view().labelled()[0].name
    transcript = Transcript()
    try:
        transcript.add_command(operator.type("status"))
        plan_and_apply(fresh_lab, operator, PlanRequest(procedure, "remove", node), client, transcript)
        out = client.history().longest_stall(DATABASES[0])
        transcript.add_command(operator.type("status"))
        plan_and_apply(fresh_lab, operator, PlanRequest(procedure, "add", node), client, transcript)
        transcript.add_command(operator.type("status"))
    finally:
        report = request.config.stash[OPTIONS_KEY].report
        if report is not None:
            report.mkdir(parents=True, exist_ok=True)
            (report / f"transcript-{procedure}.txt").write_text("\n".join(transcript.lines) + "\n", encoding="utf-8")
    history = client.stop()
    ovn_record(stall=history.longest_stall(DATABASES[0]))
    if procedure == "guarded":
        assert history.longest_stall(DATABASES[0]) <= fresh_lab.timing.election
    else:
        assert out > fresh_lab.timing.election, "restarting a two-member cluster should stall writes"
