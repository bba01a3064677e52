"""Simulated operators who follow an exported script or runbook. They make no check that the text does not contain."""

import re
import shlex
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial

from harness.cluster import CENTRAL, DATABASES, ClusterView, health, rollout_order
from harness.cluster.problems import HealthProblem
from harness.emulator.clock import Over
from harness.errors import BadInput, StepFailed, WaitTimeout
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.steps import RestoreBackup, RollNextPod, RunCommand, Step
from harness.runbooks.execution.exports.shell import ExportShell
from harness.runner import Progress
from harness.runner.runner import ProgressCallback
from harness.runner.session import AttemptResult, ObservedExecutor, OperatorDied
from harness.shell.errors import Unknown
from harness.shell.interpreter import Ended, Endless

_TYPING_SECONDS = 1.0
"""The simulated seconds that the operator needs to enter one command."""
_SCRIPT_STEP_TIMEOUT = 3600.0
"""The simulated seconds after which the operator interrupts a step of a script. Its own timeouts are shorter."""
_ACCEPT_LAB = "export OVNSWAP_LAB_UID=$(kubectl get namespace kube-system -o 'jsonpath={.metadata.uid}')"
"""The command that lets a script run on the lab, although its plan is for another cluster."""
_NEXT_POD = "<POD THAT GOES NEXT>"
"""A placeholder in the runbooks of the first release."""
_NODE_NAME = "[a-z0-9.-]*[a-z0-9]"
_NODE_PROMPT = re.compile(rf"(?m)^On ({_NODE_NAME}),(?: [^:\n]*,)? run: +(.+)$")
_CLUSTER_PROMPT = re.compile(r"if \[ .*; else echo wrong cluster; fi")
_NEW_PLAN_ADVICE = re.compile(r"STOPPED at step \d+\. Run ovnswap status")
_STOP_LINE = re.compile(r"(?m)^(?:STOP|NOT DONE): (.*)")
_QUERY = re.compile(r"kubectl (?:get|ko|exec|wait)|\w+=\$\(|for \w+ in ")
"""A command whose exit code the operator ignores, because its output or the step's condition shows the result."""
_ALREADY_DONE = re.compile(r"can't (?:pause|resume) \S+: it is|NotFound")


class UnsupportedExport(BadInput):
    """An export has a command that the lab cannot execute."""


@dataclass(frozen=True, slots=True)
class Command:
    """A piece of an export that starts at ``line``, with the prose around it if it is in a runbook.

    Attributes:
        condition: The sentence before the command that says where or when to run it.
        instruction: The sentence after the command that says what to wait for, or what to do with its output.
    """

    line: int
    text: str
    condition: str = ""
    instruction: str = ""


@dataclass(frozen=True, slots=True)
class Section:
    """The commands of one step. ``has_done_when`` is true if the text asks the operator to wait for its result."""

    step: Step
    commands: tuple[Command, ...]
    has_done_when: bool = False


class _Operator(ABC):
    """Runs ``sections`` in order. ``preamble`` has the definitions before the first step."""

    resume_command = ""

    def __init__(self, lab: SimulatedExecutor, name: str, preamble: str, sections: Sequence[Section]) -> None:
        self._lab, self._name, self._preamble, self._sections = lab, name, preamble, sections
        self._shell = self._open_shell()
        self._number, self._line = 1, 1

    def _open_shell(self) -> ExportShell:
        shell = ExportShell(self._lab)
        for section in self._sections:
            if isinstance(section.step, RestoreBackup):
                shell.provide_backup(section.step.database, section.step.file)
        return shell

    def attempt(self, session: ObservedExecutor, watch: ProgressCallback, pace: float) -> AttemptResult:
        """Execute the text, and report each step to ``watch`` as the runner does."""
        trace = session.observer.trace
        self._session, self._watch = session, trace.start_attempt(watch) if trace is not None else watch
        self._shell.attach(session)
        try:
            self._run_sections(pace)
        except OperatorDied:
            return AttemptResult("died")
        except StepFailed as error:
            self._report("failed", str(error))
            if trace is not None:
                trace.record_stop(session.now(), error, session.observer.last)
            has_changed = session.acts or self._has_resumed()
            return AttemptResult("stopped" if has_changed else "refused", str(error), error=error)
        except Unknown as unknown:
            raise UnsupportedExport(
                f"{self._name}:{self._line}: the lab cannot execute this command",
                why=" ".join(str(unknown).split())[:200],
                todo="test the file on a disposable cluster",
            ) from None
        if trace is not None:
            trace.has_finished = True
        return AttemptResult("done")

    def _has_resumed(self) -> bool:
        return False

    def _run_sections(self, pace: float) -> None:
        self._start()
        for self._number in range(self._number, len(self._sections) + 1):  # noqa: B020 - a later attempt continues here
            self._report("started")
            section = self._sections[self._number - 1]
            if isinstance(section.step, RunCommand):  # The lab records the call instead of executing its text.
                section.step.act(self._session, self._lab.view())
            self._run_section(section)
            # The text asks the operator to check the restored data, which a cluster view does not show.
            if isinstance(section.step, RestoreBackup) and self._shell.restore_error:
                raise StepFailed(f"{section.step.database} was not restored: {self._shell.restore_error}")
            self._report("done")
            if pace and self._number < len(self._sections):
                self._session.sleep(pace)

    def _report(self, kind: str, text: str = "") -> None:
        step = self._sections[self._number - 1].step
        self._watch(Progress(kind, self._number, len(self._sections), step, self._session.now(), text))

    def _run(self, text: str, timeout: float) -> int:
        """Run ``text`` and return its exit code. Interrupt it after ``timeout`` seconds, which stops the operator."""
        self._shell.clock.until = self._lab.now() + timeout
        try:
            return self._shell.run(text)
        except Over, Endless:
            raise StepFailed(f"line {self._line} did not finish within {timeout:g} s") from None

    def _take_output(self) -> str:
        output = self._shell.output.decode(errors="replace")
        self._shell.output.clear()
        return output

    def _wait_for(self, find_problem: Callable[[ClusterView], HealthProblem | str | None], timeout: float) -> None:
        try:
            self._session.wait(lambda: not find_problem(self._lab.view()), timeout, "")
        except WaitTimeout:
            problem = find_problem(self._lab.view())
            raise StepFailed(f"the step's condition was not met within {timeout:g} s ({problem})") from None

    def _await_done_when(self, step: Step) -> None:
        # The printed condition of a restart does not include the nodes that cannot reach each other.
        printed = replace(step, apart=()) if isinstance(step, RollNextPod) else step
        self._wait_for(printed.pending, step.deadline)

    @abstractmethod
    def _start(self) -> None:
        """Prepare the shell for an attempt."""

    @abstractmethod
    def _run_section(self, section: Section) -> None:
        """Run one step. Raise :class:`StepFailed` if the operator stops."""


class ScriptOperator(_Operator):
    """Runs ``plan.sh``, confirms its prompts, and runs the commands that it prints for a node.

    After the first stop, the operator resumes the script unless it asks for a new plan.
    """

    _attempts = 0
    _needs_new_plan = False

    @property
    def resume_command(self) -> str:  # type: ignore[override]
        return "" if self._needs_new_plan or self._attempts > 1 else f"sh {self._name} {self._number}"

    def _has_resumed(self) -> bool:
        return self._attempts > 1

    def _start(self) -> None:
        self._attempts += 1
        self._shell = self._open_shell()
        self._shell.attach(self._session)
        self._shell.on_prompt = self._answer_prompt
        self._shell.shell.name, self._shell.shell.parameters = self._name, [str(self._number)]
        self._shell.run(_ACCEPT_LAB)
        self._run_script_part(self._preamble)

    def _run_section(self, section: Section) -> None:
        for command in section.commands:
            self._line = command.line
            self._run_script_part(command.text)

    def _run_script_part(self, text: str) -> None:
        with suppress(Ended):
            # A step that is out of order only returns an error, but then no later step runs either.
            if not self._run(text, _SCRIPT_STEP_TIMEOUT) or text is self._preamble:
                return
        output = self._take_output()
        self._needs_new_plan = _NEW_PLAN_ADVICE.search(output) is not None
        reason = (_STOP_LINE.findall(output) or output.splitlines() or ["it printed nothing"])[-1]
        raise StepFailed(f"{self._name} exited: {reason}")

    def _answer_prompt(self) -> None:
        prompt = self._take_output()
        for node, command in _NODE_PROMPT.findall(prompt):
            self._shell.run(_on_node(node, command))  # The operator skips a node that is down, as ovnswap apply does.
        section = self._sections[self._number - 1]
        if isinstance(section.step, RestoreBackup) and (printed := _CLUSTER_PROMPT.search(prompt)):
            self._shell.run(f"({printed[0]})")  # The operator uses another terminal.
        if section.has_done_when and self._line == section.commands[-1].line:  # An earlier line is a phase's prompt.
            self._await_done_when(section.step)


class RunbookOperator(_Operator):
    """Enters the commands of ``plan.md`` one at a time, and waits for the conditions that its prose states.

    The operator stops if a check prints ``STOP:``, a change fails, or the step's time limit expires.
    """

    def _start(self) -> None:
        self._run(self._preamble, _SCRIPT_STEP_TIMEOUT)

    def _run_section(self, section: Section) -> None:
        if isinstance(section.step, RunCommand):
            return
        pods = _list_central_pods(self._lab.view())
        for command in section.commands:
            self._line = command.line
            # The condition of a restore only asks for consent, which the operator gives.
            is_conditional = "only if" in command.condition.lower() and not isinstance(section.step, RestoreBackup)
            if is_conditional and section.step.pending(self._lab.view()) is None:
                continue
            self._session.sleep(_TYPING_SECONDS)
            self._enter(command, section.step)
            if "one pod is replaced" in command.instruction:
                self._wait_for(
                    lambda view: "" if _list_central_pods(view) - pods else "no new pod", section.step.deadline
                )
            elif re.search("Ready|voter", command.instruction) and command is not section.commands[-1]:
                self._wait_for(partial(_find_unhealthy, command.instruction), section.step.deadline)
        if section.has_done_when:
            self._await_done_when(section.step)

    def _enter(self, command: Command, step: Step) -> None:
        text = self._fill_in_placeholders(command.text)
        node = re.match(rf"On ({_NODE_NAME})", command.condition)
        self._take_output()
        code = self._run(_on_node(node[1], text) if node else text, step.deadline)
        output = self._take_output()
        if stop := _STOP_LINE.search(output):
            raise StepFailed(f"line {command.line} printed: {stop[0]}")
        if code and not (node or _QUERY.match(command.text) or _ALREADY_DONE.search(output)):
            raise StepFailed(f"line {command.line} failed: {' '.join(output.split())[-200:]}")
        if target := re.match(rf"Then run the printed command on ({_NODE_NAME})", command.instruction):
            self._run(_on_node(target[1], output), step.deadline)

    def _fill_in_placeholders(self, text: str) -> str:
        if _NEXT_POD in text:
            view = self._lab.view()
            pod = (central := view.workload(CENTRAL)) and rollout_order.next_victim(view, central)
            text = text.replace(_NEXT_POD, pod.name if pod else "none")
        if placeholder := re.search(r"<[A-Z][^<>]*>", text):
            raise Unknown(f"the operator must fill in {placeholder[0]}")
        return text


def _list_central_pods(view: ClusterView) -> set[str]:
    return {pod.name for pod in view.pods_of(CENTRAL)}


def _on_node(node: str, command: str) -> str:
    return shlex.join(["ssh", "-n", node, command])


def _find_unhealthy(sentence: str, view: ClusterView) -> HealthProblem | str | None:
    """Return a reason to keep waiting for the server that ``sentence`` names, or else for the whole cluster."""
    if server := re.search(r"(\S*\d\S*) is a caught-up voter", sentence):
        is_voter = all(health.is_voter(view, database, server[1]) for database in DATABASES)
        return None if is_voter else f"{server[1]} is not a caught-up voter"
    unready = (f"{pod.name} is not Ready" for pod in view.pods_of(CENTRAL) if pod.active and pod.node and not pod.ready)
    return next(unready, None) or next(iter(health.all_problems(view)), None)
