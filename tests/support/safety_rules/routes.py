"""Run some steps of a plan on one route to production, from the text that an operator would get.

The simulated operators are careless. They stop only if the route tells them to, or if it keeps waiting. They never
check a condition that the route states in prose.
"""

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import pytest

from harness.cli.commands import guide
from harness.cluster import ClusterView
from harness.errors import OvnswapError
from harness.export.markdown import render_runbook
from harness.export.script import render_script
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.procedures.rules.catalogue import Route
from harness.procedures.rules.client_ports import probe_members
from harness.runner import Runner
from tests.support.truth.console import Endless, ShellResult, run_command, run_on_node
from tests.support.truth.lab import Lab
from tests.support.truth.terminal import Terminal

Command = tuple[str, str]
"""The node on which a command runs, or "" for the operator's machine, and the command."""


@dataclass(frozen=True)
class Task:
    """The steps ``numbers`` of a plan that was created from ``view``, to run on ``lab``.

    The operator gives up after ``timeout`` simulated seconds.
    """

    lab: Lab
    plan: Plan
    view: ClusterView
    numbers: range
    timeout: float
    directory: Path


def run_with_runner(task: Task) -> bool:
    """Run the steps as ``apply`` does. Like the other routes, return whether they finished."""
    try:
        Runner(task.lab, replace(task.plan, steps=tuple(task.plan.steps[n - 1] for n in task.numbers))).run()
    except OvnswapError:
        return False
    return True


class _TimedTerminal(Terminal):
    """A terminal whose operator presses Ctrl-C at the simulated time ``deadline``."""

    deadline = float("inf")

    def _run_request(self, arguments: list[str]) -> ShellResult:
        if self.lab.now() > self.deadline:
            self.deadline, self.interrupt_after = float("inf"), "kubectl"
        return super()._run_request(arguments)


def run_script(task: Task) -> bool:
    """Run ``sh plan.sh NUMBER`` in a real shell. The file ends after the task's last step."""
    script = render_script(task.plan, task.plan.forecast(task.view), task.view)
    end = re.search(rf"(?m)^(?:phase {task.numbers.stop} |# {task.numbers.stop}\. )", script)
    if task.numbers.stop <= len(task.plan.steps):
        assert end is not None
        script = script[: end.start()]
    (task.directory / "plan.sh").write_text(script)
    with _TimedTerminal(task.lab, task.directory) as terminal:
        terminal.deadline = task.lab.now() + task.timeout
        code = terminal.run(["sh", "plan.sh", str(task.numbers.start)])
    assert terminal.unknown == []
    return code == 0


def _type_commands(lab: Lab, commands: Iterable[Command], timeout: float) -> bool:
    for node, command in commands:
        lab.sleep(1.0)  # Entering a command takes time.
        try:
            result = run_on_node(lab, node, command) if node else run_command(lab, command, timeout)
        except Endless:
            return False
        if re.search("(?m)^STOP: ", result.out):
            return False
    return True


def read_code_blocks(runbook: str, heading: str) -> list[tuple[str, str]]:
    """Return the preceding line and the text of each code block in the section whose title starts with ``heading``."""
    (section,) = re.findall(rf"(?ms)^#+ {re.escape(heading)}.*?(?=^##|\Z)", runbook)
    return re.findall(r"(?m)^(?:(?!```)(.*)\n)?```bash\n((?:(?!```).*\n)*)```", section)


def run_runbook(task: Task, *, without_rule: str = "") -> bool:
    """Run the code blocks of the Markdown runbook, except those that enforce the rule ``without_rule``."""
    runbook = render_runbook(task.plan, task.plan.forecast(task.view), task.view)
    return follow_runbook(task.lab, runbook, task.timeout, task.numbers, without_rule=without_rule)


def follow_runbook(
    lab: Lab, runbook: str, timeout: float, numbers: Iterable[int] | None = None, *, without_rule: str = ""
) -> bool:
    """Run the steps ``numbers`` of an exported runbook, or else all of its steps."""
    commands = [("", block) for _, block in read_code_blocks(runbook, "Verify the cluster")]
    for number in re.findall(r"(?m)^## (\d+)\. ", runbook) if numbers is None else numbers:
        for introduction, block in read_code_blocks(runbook, f"{number}. "):
            node = match[1] if (match := re.fullmatch(r"On ([^ ,]+)(?:,.*)?:", introduction)) else ""
            if not (without_rule and introduction.startswith(f"{without_rule}: ")):
                commands += [(node, line) for line in block.splitlines()]
    return _type_commands(lab, commands, timeout)


def run_guide(task: Task) -> bool:
    """Run the commands that ``guide`` shows, and ask it to check the result until it accepts the step."""
    lab, shown, deadline = task.lab, list[str](), task.lab.now() + task.timeout

    def answer(*_: object, **_options: object) -> str:
        node, commands = "", []
        for line in shown:
            if heading := re.fullmatch(r"  run(?: on (\S+))?:", line):
                node = heading[1] or ""
            elif line.startswith("    "):
                commands.append((node, line))
        shown.clear()
        if lab.now() > deadline or not _type_commands(lab, commands, task.timeout):
            return "q"
        lab.sleep(5.0)
        return ""

    walkthrough = guide._Walkthrough(PlanRequest.from_plan(task.plan), None, lambda: (lab.view(), lab.files))
    walkthrough.probe_ports = partial(probe_members, lab)
    walkthrough._safe_points = task.plan.find_safe_points(task.view)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(guide, "print_message", shown.append)
        patch.setattr("click.prompt", answer)
        return all(walkthrough._prompt_until_done(task.plan, n, task.plan.steps[n - 1]) for n in task.numbers)


OPERATORS: dict[Route, Callable[[Task], bool]] = {
    Route.APPLY: run_with_runner,
    Route.GUIDE: run_guide,
    Route.SCRIPT: run_script,
    Route.COMMANDS: run_runbook,
}
