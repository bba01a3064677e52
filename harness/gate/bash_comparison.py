"""Repeat an interpreted run in real bash, and compare the changing commands and the exit codes of the two runs.

Commands take different amounts of simulated time in the sandbox. The comparison therefore ignores everything that
depends on timing: polls, retries, generated names and timestamps.
"""

import re
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from itertools import zip_longest

from harness.emulator.kube.requests import RecordedRequest
from harness.errors import BadInput
from harness.gate.bash_check import BashCheck, BashOutcome
from harness.procedures import steps
from harness.runbooks.execution.result import SANDBOX, ScriptRun
from harness.runbooks.execution.sandbox_lab import sandbox_unavailable_reason
from harness.runbooks.unreached import find_effects

MAX_CHECK_SECONDS = 120.0
"""The wall-clock limit for the run in the sandbox."""

HAS_PLACEHOLDERS = BashCheck(
    BashOutcome.NOT_CHECKED,
    "only the interpreter can fill in the script's nodes",
    "replace placeholders, and pass arguments after --",
)
"""The result for a script whose placeholders or target node the lab replaces."""

GENERATED_POD_NAME = re.compile(r"\b([a-z][a-z0-9-]*?)(?:-[bcdfghj-np-tv-z24-9]{6,10})?-[bcdfghj-np-tv-z24-9]{5}\b")
"""A pod name with Kubernetes' random suffix, which has no vowels. The first group is the name of the workload."""
_CLUSTER_OPTION = re.compile(r" (?:--(?:context|kubeconfig)[= ]|'--(?:context|kubeconfig)=)\S*")
"""An option that selects the cluster. The sandbox removes it before the lab records the command."""
TIME_DEPENDENT_TEXT = re.compile(
    r"""
      /tmp/\S*                                      # A temporary path.
    | \d(?:[-:T_ ]?\d){5,}                          # A numeric date or time.
    | \w{3}\ \w{3}\ +\d+\ \d\d:\d\d:\d\d            # The default output of date.
    | (?<=timeout[= ])\d+                           # A script may pass the time that remains until its deadline.
    """,
    re.VERBOSE,
)


@dataclass(frozen=True, slots=True)
class _ChangingCommand:
    """A command that changed the cluster. Two commands are equal if they have the same ``identity``."""

    identity: tuple[object, ...]
    request: RecordedRequest = field(compare=False)


def check_against_bash(
    interpreted: ScriptRun, run_in_sandbox: Callable[[Callable[[], bool]], ScriptRun], should_stop: Callable[[], bool]
) -> tuple[ScriptRun, BashCheck]:
    """Repeat the fault-free run ``interpreted`` in the sandbox. Return the run to evaluate, and the check's result.

    ``run_in_sandbox`` receives the callback that ends the run. Its run is returned only if the two runs differ.
    """
    if reason := sandbox_unavailable_reason():
        return interpreted, BashCheck(BashOutcome.NOT_CHECKED, reason, "install bubblewrap and kubectl")
    started_at = time.monotonic()
    try:
        real = run_in_sandbox(lambda: should_stop() or time.monotonic() - started_at >= MAX_CHECK_SECONDS)
    except (BadInput, OSError) as error:
        return interpreted, BashCheck(BashOutcome.NOT_CHECKED, f"the sandbox failed to start: {error}")
    check = replace(
        _compare_runs(interpreted, real, is_interrupted=should_stop()), seconds=time.monotonic() - started_at
    )
    if check.outcome is BashOutcome.DIFFERENT:
        return replace(real, execution_method=f"{SANDBOX} (the built-in interpreter differs from bash)"), check
    return interpreted, check


def _compare_runs(interpreted: ScriptRun, real: ScriptRun, *, is_interrupted: bool) -> BashCheck:
    if is_interrupted:
        return BashCheck(BashOutcome.NOT_CHECKED, "the check was interrupted")
    if real.stopped:
        return BashCheck(
            BashOutcome.NOT_CHECKED,
            f"the sandbox timed out after {MAX_CHECK_SECONDS:g} s",
            "rehearse --as-is --use-sandbox",
        )
    difference = find_first_difference(interpreted, real)
    if not difference:
        return BashCheck(BashOutcome.SAME)
    # If the sandbox could not run a command, the difference does not show that the interpreter is wrong.
    also_missing = {program.name for program in interpreted.missing_programs}
    if missing := [program.name for program in real.missing_programs if program.name not in also_missing]:
        return BashCheck(BashOutcome.NOT_CHECKED, f"the sandbox cannot run {missing[0]}", f"install {missing[0]}")
    if real.misled < interpreted.misled and not interpreted.refused:
        return BashCheck(BashOutcome.NOT_CHECKED, f"the sandbox cannot run {real.refused[0].what}")
    return BashCheck(BashOutcome.DIFFERENT, difference)


def find_first_difference(interpreted: ScriptRun, real: ScriptRun) -> str:
    """Describe the first difference in the changing commands or exit codes of two runs, or return "" if they agree."""
    for ours, theirs in zip_longest(_list_changing_commands(interpreted), _list_changing_commands(real)):
        if ours != theirs:
            return f"bash {_describe_command(theirs)}, but the interpreter {_describe_command(ours)}"
    if interpreted.code != real.code:
        return f"bash {_describe_exit(real)}, but the interpreter {_describe_exit(interpreted)}"
    return ""


def _list_changing_commands(run: ScriptRun) -> Iterator[_ChangingCommand]:
    previous = None
    for request in run.changes:
        identity = _identify_exec(run, request) if request.exec_target else _identify_api_write(run, request)
        # One command may send several requests, and a script may retry a command until it succeeds.
        if identity and request.typed != previous:
            previous = request.typed
            yield _ChangingCommand(identity, request)


def _identify_exec(run: ScriptRun, request: RecordedRequest) -> tuple[object, ...]:
    """Return the effects of a command in a pod or on a node, or () if it has none, as for a poll.

    The command's text is not used, because it may contain the current leader's pod or a random server ID.
    """
    effects = find_effects(request.typed) | find_effects(request.what)
    observed = [
        step
        for number, step in run.made
        if number == request.number and isinstance(step, steps.Kick | steps.RemoveFile)
    ]
    if not effects and not observed:
        return ()
    return GENERATED_POD_NAME.sub(r"\1", request.exec_target), effects, *observed


def _identify_api_write(run: ScriptRun, request: RecordedRequest) -> tuple[object, ...]:
    """Return the words of a command that writes to the API server, without the parts that depend on timing."""
    initial_pods = {pod.name for pod in run.first.pods}  # These have the same names in both runs.
    text = _CLUSTER_OPTION.sub("", request.typed)
    text = re.sub(r"^kubectl (?=ovnswap )", "", text)  # The sandbox sends ovnswap's commands through its kubectl.
    text = GENERATED_POD_NAME.sub(lambda name: name[0] if name[0] in initial_pods else name[1], text)
    # A list of pods is ordered by their random names, so the order of the words is ignored.
    return tuple(sorted(TIME_DEPENDENT_TEXT.sub("*", text).replace("'", "").split()))


def _describe_command(command: _ChangingCommand | None) -> str:
    if command is None:
        return "makes no further change"
    request = command.request
    location = f"{request.file}:{request.line}" if request.file else f"line {request.line}"
    return f"runs `{request.typed}` at {location}"


def _describe_exit(run: ScriptRun) -> str:
    return "does not finish" if run.code is None else f"exits with code {run.code}"
