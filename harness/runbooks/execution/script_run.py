"""Run an unmodified script once on a new lab with injected faults, in the interpreter or in a sandbox."""

from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path

from harness.cluster.spec import ClusterSpec
from harness.emulator.change_log import ChangeLog
from harness.emulator.clock import Over, ScriptClock
from harness.emulator.practice import PracticeSession
from harness.emulator.stubs import get_stubs
from harness.emulator.workloads import watch_image_changes
from harness.errors import BadInput
from harness.rehearsal.case import PlannedFault
from harness.rehearsal.faults.catalogue import OperatorFault, get_fault
from harness.runbooks.execution.program import PreparedProgram
from harness.runbooks.execution.result import INTERPRETED, SANDBOX, ScriptRun
from harness.runbooks.execution.sandbox_lab import (
    create_script_cluster,
    open_sandbox_lab,
    require_sandbox_for_program,
    run_in_sandbox,
    sandbox_unavailable_reason,
)
from harness.runbooks.execution.supervisor import MAX_SCRIPT_SECONDS, RunSupervisor, format_unsupported_command
from harness.runbooks.formats.source_file import rewrite_script_paths
from harness.runbooks.player import READING_SECONDS, RunbookInterpreter
from harness.runbooks.stub_rules import suggest_stubs
from harness.shell.errors import Unknown
from harness.shell.interpreter import Endless, TooLong


def run_script(
    path: Path,
    spec: ClusterSpec,
    planned_faults: Sequence[PlannedFault] = (),
    seed: int | None = None,
    stopped: Callable[[], bool] = lambda: False,
    *,
    arguments: Sequence[str] = (),
    moved: bool = False,
    data: bytes = b"",
    last: int = 0,
    execution_method: str = "",
    node: str = "",
    pace: float = READING_SECONDS,
    inconsistent: str = "",
    max_stall: float | None = None,
) -> ScriptRun:
    """Run the script ``path`` with ``arguments`` until it exits or the callback ``stopped`` returns true.

    The built-in interpreter is tried first, with the sandbox as a fallback. Raise :class:`BadInput` if neither can run
    the script. If a run with a fault cannot fall back to the sandbox, the unsupported command is recorded in the
    result's ``refused`` instead.

    Args:
        planned_faults: The faults to inject. A fault's ``step`` is the 1-based number of one of the script's changes.
            Step 0 injects the fault before the script starts.
        moved: Whether a member other than the first in NODE_IPS is the leader.
        data: The content to run instead of the whole file, such as one procedure of a runbook.
        last: The number of the change after which to terminate the script, or 0. If it is set, the time limit is
            :data:`SHORT_RUN_SECONDS`.
        execution_method: The required execution method, or "" to allow both.
        node: The node that placeholders refer to. If it is set, the interpreter also skips unsupported commands that do
            not affect the cluster.
        pace: The time that a runbook's operator takes to read each output, in simulated seconds.
        inconsistent: A node whose servers report inconsistent data in their storage status.
        max_stall: The longest write stall that the user accepts, in seconds, or None for the default limit.
    """
    for fault in planned_faults:
        if get_fault(fault.fault_name).operator_fault not in (None, OperatorFault.FAILED_CALL):
            raise BadInput(
                f"{fault.fault_name} cannot be injected into a script", todo="choose a node fault or failed-call"
            )
    program, why = PreparedProgram.from_file(path, spec, arguments, data, node), "it is not a shell script"
    advice = ""
    if execution_method == SANDBOX or "\r" in program.file_contents[""]:
        why = "the sandbox was requested" if execution_method == SANDBOX else "it has Windows line endings"
    elif unread := [
        name for name, source in program.visible_paths.items() if name not in program.file_contents and source.is_file()
    ]:
        why = f"{unread[0]} is too large for the interpreter, or is not UTF-8 text"
    elif program.command[0] == "bash":
        with closing(create_script_cluster(spec, seed, move_leader=moved)) as cluster:
            changes, (interpreted, parts) = ChangeLog(cluster, times := ScriptClock(cluster)), program.for_interpreter()
            called_texts = {
                name: rewrite_script_paths(text, interpreted.visible_paths)
                for name, text in interpreted.file_contents.items()
                if name
            }
            player = RunbookInterpreter(
                changes,
                path.name,
                interpreted.runbook_text or interpreted.file_contents[""],
                called_texts,
                interpreted.current_node,
                page=bool(interpreted.runbook_text),
                stubs=get_stubs(),
            )
            player.pace, player.lenient = pace, bool(node)
            watch_image_changes(cluster.kube, player.containers.record_unsupported)
            if inconsistent:
                player.containers.report_inconsistent_data(inconsistent)
            practice, code, why = PracticeSession(cluster, times), None, ""
            supervisor = RunSupervisor(
                changes, practice, planned_faults, last, stopped, operator_pause=pace if player.page else 0.0
            )
            supervisor.read_output = lambda: player.printed.decode(errors="replace")
            if program.rebuilds_databases:
                practice.stop_writes()
            times.until, times.stopped = supervisor.deadline, supervisor.is_over
            try:
                code = player.interpret(parts, arguments)
            except TooLong as long:
                raise BadInput(
                    f"{path}:{player.line}: {long}", why="the limit of the built-in shell", todo=long.advice
                ) from None
            except Over, Endless:
                _reject_long_runbook(path, player, has_faults=bool(planned_faults))
            except Unknown as unknown:
                why = f"line {player.line}: {format_unsupported_command(str(unknown))}"
                player.containers.record_unsupported(str(unknown), player.line)
                advice = suggest_stubs(changes.missing_programs)
            if not why or (
                (planned_faults or seed or node) and (execution_method == INTERPRETED or sandbox_unavailable_reason())
            ):
                output = player.printed.decode(errors="replace")
                result = supervisor.result(
                    interpreted,
                    player.objects,
                    127 if why else code,
                    output,
                    player.containers.unknown,
                    helm_assumptions=player.containers.helm_release.assumptions,
                    max_stall=max_stall,
                )
                result = _add_failed_command(result, player, interpreted) if code and not why else result
                return (
                    replace(
                        result,
                        execution_method=f"{INTERPRETED}, continuing past line {player.ignored_exit_line}, "
                        "where the script would exit in the lab",
                    )
                    if player.ignored_exit_line
                    else result
                )
    require_sandbox_for_program(program, execution_method, why, advice)
    with open_sandbox_lab(spec, seed, move_leader=moved) as lab:
        lab.server.call_between_requests(partial(watch_image_changes, lab.cluster.kube, lab.server.record_unsupported))
        lab.server.call_between_requests(partial(lab.server.install_stubs, get_stubs()))
        if program.rebuilds_databases:
            lab.server.call_between_requests(lab.practice.stop_writes)
        if inconsistent:
            lab.server.call_between_requests(partial(lab.server.report_inconsistent_data, inconsistent))
        supervisor = lab.server.call_between_requests(
            partial(
                RunSupervisor,
                lab.server,
                lab.practice,
                planned_faults,
                last,
                stopped,
                lab,
                operator_pause=READING_SECONDS if program.runbook_text else 0.0,
            )
        )
        code = run_in_sandbox(lab, program, supervisor.is_over)
        result = lab.server.call_between_requests(
            partial(
                supervisor.result,
                program,
                lab.server.objects,
                code,
                lab.read_output(),
                lab.server.unsupported_calls,
                helm_assumptions=lab.server.helm_assumptions,
                max_stall=max_stall,
            )
        )
        return replace(result, execution_method="; ".join([f"{SANDBOX} ({why})", *lab.server.notes]))


def _reject_long_runbook(path: Path, player: RunbookInterpreter, *, has_faults: bool) -> None:
    """Raise :class:`BadInput` if a run timed out mostly because of the operator's pauses, and not because it hangs."""
    if has_faults:  # The fault may have caused the delay, so the timeout is a result of the run.
        return
    if player.cluster.now() >= MAX_SCRIPT_SECONDS and player.paused_seconds > MAX_SCRIPT_SECONDS / 2:
        raise BadInput(
            f"{path} does not finish within the limit of {MAX_SCRIPT_SECONDS:,.0f} simulated seconds",
            why=f"the simulated operator pauses for {player.pace:g} s before each command",
            todo="move each procedure to a file of its own, or remove commands that it does not need",
        )


def _add_failed_command(result: ScriptRun, player: RunbookInterpreter, program: PreparedProgram) -> ScriptRun:
    if player.page:  # The operator stops at the cluster command that failed.
        return replace(result, failed_command=result.last_call)
    return replace(result, failed_command=program.quote_source(player.exit_site) if player.exit_site else None)
