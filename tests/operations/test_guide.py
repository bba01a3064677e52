"""Tests for ``ovnswap guide``, which shows each step, checks its result and records the progress."""

import pytest

from harness.cluster import Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.errors import ExitCode
from harness.executors.base import environment_patch
from harness.procedures.request import PlanRequest, build_plan
from harness.runner import Runner
from tests.support.cli import OLD_NODE, PAGE, error_message, ovnswap
from tests.support.messages import mentions
from tests.support.operations.operators import Operators
from tests.support.step_lookup import number

pytestmark = pytest.mark.slow

REMOVE = ("guide", "remove", OLD_NODE)


def members(operators: Operators) -> int:
    return len(health.member_hosts(operators.lab.view(), Database.NB))


def test_guide_runs_every_step_on_request(operators: Operators) -> None:
    result = operators.type(*REMOVE, stdin="r\n" * 40)
    assert result.exit_code == ExitCode.OK, result.output
    assert "done: remove " in result.stderr
    assert members(operators) == 2
    assert health.all_problems(operators.lab.view()) == []


def test_guide_detects_steps_that_operator_ran_manually(operators: Operators, monkeypatch: pytest.MonkeyPatch) -> None:
    """A check before the operator has run the command must report that the step is not done yet."""
    lab = operators.lab
    plan = build_plan(PlanRequest("guarded", "remove", OLD_NODE), lab.view(), lab.files)
    central = ("Deployment", "kube-system", "ovn-central")
    new_addresses = environment_patch(lab.objects.find(*central), "NODE_IPS", "172.18.0.3,172.18.0.5")
    manual_steps = {
        "pause": lambda: lab.pause("ovn-central"),
        "set": lambda: lab.objects.patch(*central, {"spec": new_addresses}),
    }
    answers = iter(["", "", "r", "look", "typed", "r", "look", "typed", "leave"])
    questions: list[str] = []

    def prompt(question: str, **_: object) -> str:
        word = next(answers)
        if word == "typed":
            manual_steps.pop(next(iter(manual_steps)))()
        questions.append(question)
        return {"look": "", "typed": "", "leave": "q"}.get(word, word)

    monkeypatch.setattr("click.prompt", prompt)
    result = operators.type(*REMOVE)
    assert result.exit_code == ExitCode.OK, result.output
    assert result.stderr.count("not done yet: ") == 2
    at = number([step.title for step in plan.steps], "set NODE_IPS")
    assert f"step {at} of {len(plan.steps)}: set NODE_IPS of ovn-central" in result.stderr
    assert "kubectl set env deployment/ovn-central" in result.stderr
    assert f"step {at + 1} of {len(plan.steps)}: roll pod 1 of 3" in result.stderr
    monkeypatch.undo()


def test_resume_finishes_change_after_operator_quits_guide_command(operators: Operators) -> None:
    left = operators.type(*REMOVE, stdin="\n\n" + "r\n" * 6 + "q\n")
    assert left.exit_code == ExitCode.OK, left.output
    assert "stopped; rerun the same command to resume" in left.stderr
    status = operators.type("status").stdout
    assert mentions(status.splitlines()[0], f"remove {OLD_NODE}")
    assert "next: ovnswap resume" in status
    assert operators.type("resume", "--yes").exit_code == ExitCode.OK
    assert members(operators) == 2


def test_guide_from_files_prints_next_step() -> None:
    """Without a live cluster, the guide cannot check the result, so it exits after printing the step."""
    texts = ("--from", str(PAGE / "pods.txt"), "--from", str(PAGE / "nb.txt"), "--from", str(PAGE / "sb.txt"))
    result = ovnswap(*REMOVE, *texts)
    assert result.exit_code == ExitCode.OK, result.output
    assert ": back up nb" in result.stderr
    assert "kubectl " in result.stderr


def test_guide_exits_if_plan_is_refused(operators: Operators) -> None:
    operators.lab.label_node("kube-ovn-control-plane3", "kube-ovn/role", None)
    operators.lab.sleep(60)
    result = operators.type("guide", "add", "kube-ovn-control-plane4")
    assert result.exit_code == ExitCode.REFUSED
    assert error_message(result).startswith("ovnswap: refused, nothing was changed: ")


def test_guide_refuses_to_start_if_member_file_is_damaged(operators: Operators) -> None:
    """The server keeps running from memory, so only a check of its file reveals the damage."""
    operators.lab.inject(Fault(FaultKind.SB_DAMAGED, ("kube-ovn-control-plane3",)))
    result = operators.type(*REMOVE, stdin="q\n")
    assert result.exit_code == ExitCode.REFUSED, result.output
    assert mentions(error_message(result), "sb", "kube-ovn-control-plane3")


def test_guide_shows_commands_only_after_blocked_step_becomes_safe(
    operators: Operators, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab, label = operators.lab, ("kube-ovn/role", "master")
    members = [node.name for node in lab.view().labelled() if node.name != OLD_NODE]
    shown, before_fix = list[str](), list[str]()

    def prompt(*_: object, **_options: object) -> str:
        if not any("roll pod 1" in line for line in shown):
            if any("set NODE_IPS" in line for line in shown):
                for member in members:
                    lab.label_node(member, label[0], None)
            return "r"
        if before_fix:
            return "q"
        before_fix.extend(shown)
        for member in members:
            lab.label_node(member, *label)
        return ""

    monkeypatch.setattr("harness.cli.commands.guide.print_message", shown.append)
    monkeypatch.setattr("click.prompt", prompt)
    assert operators.type(*REMOVE).exit_code == ExitCode.OK
    first_roll = next(index for index, line in enumerate(shown) if "roll pod 1" in line)
    resumes = [index for index, line in enumerate(shown) if index > first_roll and "--watch=false" in line]
    assert [index > len(before_fix) for index in resumes] == [True]


def test_new_plan_omits_steps_completed_in_guide(operators: Operators) -> None:
    request = PlanRequest("guarded", "remove", OLD_NODE)
    whole = build_plan(request, operators.lab.view(), operators.lab.files)
    operators.type(*REMOVE, stdin="r\n" * 12 + "q\n")
    rest = build_plan(request, operators.lab.view(), operators.lab.files)
    assert len(rest.steps) < len(whole.steps)
    Runner(operators.lab, rest).run()
    assert members(operators) == 2
