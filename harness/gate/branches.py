"""Check the branches of a program that did not run on a healthy cluster.

The program is run on several broken clusters. A command that then destroys data or quorum is an error. A command that
still does not run is reported as ``NOT-REACHED``, which makes the verdict inconclusive.

A ``helm rollback`` is usually in an error handler or in a runbook's section on rollbacks, so no run reaches it. It
restores an earlier NODE_IPS but not the Raft members, so a procedure that changes the members must not pass with it.
"""

import os
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.rehearsal.worker_pool import never
from harness.runbooks import reader
from harness.runbooks.execution.result import ScriptRun
from harness.runbooks.execution.script_run import run_script
from harness.runbooks.formats.exported_plans import is_export
from harness.runbooks.formats.source_file import find_called_files, is_program
from harness.runbooks.lint import LintFinding
from harness.runbooks.lint.rules import NOT_REACHED, WILL_FAIL, build_line_finding
from harness.runbooks.tracer import find_script_branches
from harness.runbooks.unreached import (
    ChangingCommand,
    Effect,
    advise_matching_hosts,
    advise_reaching,
    find_changing_commands,
    find_effects,
)
from harness.util.decoding import decode_text

MAX_CHANGES = 999
"""The number of cluster changes after which a program is terminated when it runs on a broken cluster.

Passing any such limit to ``run_script`` also shortens the run's time limit, in case the program loops forever.
"""

_MAX_LINE_LENGTH = 2000
"""The number of characters of a line that are searched. The limit bounds the time that the pattern can take."""
_COMMAND_START = r"""(?:^[\s$>@-]*|[;&|({] ?|\b(?:then|else|do|sudo|command:|shell:) |\btrap ['"])"""
_ROLLBACK = re.compile(rf"{_COMMAND_START}(helm (?:-\S+ (?:[^-\s]\S* )?)*rollback [^;&|#]*(?:ovn|[$<{{])[^;&|#']*)")
"""A rollback of a release that has "ovn" in its name, or whose name is a variable or a placeholder."""
_FIX = (
    "remove helm rollback, which restores the old NODE_IPS but not the Raft members; "
    "undo the change with ovnswap plan instead"
)


@dataclass(frozen=True, slots=True)
class BrokenCluster:
    """A cluster with a failure that scripts commonly test for, such as a node that is down.

    ``inconsistent_node`` is the node that reports inconsistent data, or "" if no node does.
    """

    description: str
    spec: ClusterSpec
    inconsistent_node: str = ""


@dataclass(frozen=True, slots=True)
class BranchReport:
    """The result of checking the commands that a program did not run on a healthy cluster.

    ``reached_on`` describes each broken cluster on which the program ran some of these commands. ``calls`` has the
    function calls that lead to an unreached command, and did not run either.
    """

    findings: tuple[LintFinding, ...] = ()
    reached_on: tuple[str, ...] = ()
    calls: tuple[LintFinding, ...] = ()


def list_broken_clusters(spec: ClusterSpec) -> Iterator[BrokenCluster]:
    """Yield broken variants of the cluster ``spec``. Yield nothing if the user's cluster is already broken."""
    if spec.begin or spec.down:
        return
    first, last = spec.node_names()[0], spec.node_names()[spec.members - 1]
    for node in dict.fromkeys((last, first)):  # The first member is the leader, which `kubectl ko` queries.
        yield BrokenCluster(f"{node} reports inconsistent data", spec, node)
    if spec.members > 2:  # A smaller cluster would lose quorum without the script.
        yield BrokenCluster(f"{last} is down", replace(spec, down=(last,)))
        damage = (("nb-damaged", last), ("sb-damaged", last))
        yield BrokenCluster(f"the database files on {last} are damaged", replace(spec, begin=damage))
        yield BrokenCluster(f"{last} was kicked and is not Ready", replace(spec, begin=(("kicked", last),)))
        yield BrokenCluster(f"the pod on {last} crashes in a loop", replace(spec, begin=(("new-address", last),)))


def check_branches(
    path: Path,
    data: bytes,
    arguments: Sequence[str],
    runs: Sequence[ScriptRun],
    spec: ClusterSpec | None,
    stopped: Callable[[], bool] = never,
    *,
    execution_method: str = "",
) -> BranchReport:
    """Check the cluster-changing commands of the program ``path`` that were not executed in any of the ``runs``.

    The program is run on broken variants of the healthy cluster ``spec`` to reach these commands. ``spec`` is None if
    the program cannot be run as written, and the commands are then reported as not reached. ``execution_method`` is the
    required execution method of these runs, or "" to allow both.

    If the first run already changed the cluster, lint and the gate have evaluated the program's main path. In that
    case, only destructive commands are checked.
    """
    text = decode_text(data, str(path))
    rollbacks = tuple(report_helm_rollbacks(path, text)) if any(run.has_changed_members for run in runs[:1]) else ()
    pending = [] if is_export(data) else find_changing_commands(path, text, arguments)
    pending = [command for command in pending if not any(_has_run(command, run) for run in runs)]
    if not pending:
        return BranchReport(rollbacks)
    is_branch_selected = bool(arguments) and find_script_branches(text)[0][0] > 0
    if not runs or _find_run_effects(runs[0]) or is_branch_selected:
        # Skip the lines that the lint rules have already checked in the source, including each branch of `case "$1"`.
        traced = {("", line) for line in reader.find_traced_lines(data, str(path))}
        # The rules cannot evaluate a stop, so skip it only if it may belong to a subcommand that was not selected.
        unselected = traced.difference(*(run.lines_run for run in runs)) if is_branch_selected or not runs else set()
        pending = [
            command
            for command in pending
            if command.is_destructive and not command.has_run(unselected if command.is_stop else traced, ())
        ]
    findings, reached_on = list[LintFinding](), list[str]()
    for broken in list_broken_clusters(spec) if spec is not None else ():
        if not pending or findings or stopped():
            break
        # If the program cannot run on this cluster, its commands stay in `pending`. They are then reported as not
        # reached, so the gate cannot pass.
        with suppress(BadInput):
            run = run_script(
                path,
                broken.spec,
                stopped=stopped,
                arguments=arguments,
                data=data,
                last=MAX_CHANGES,
                execution_method=execution_method,
                inconsistent=broken.inconsistent_node,
            )
            if run.stopped:  # The run ended in the middle of a change, so its cluster may look harmed.
                break
            reached = [command for command in pending if _has_run(command, run)]
            harm = _describe_harm(run)
            is_conclusive = run.code is not None and not any(item.changes or item.decides for item in run.refused)
            if reached and (harm or is_conclusive):
                pending = [command for command in pending if command not in reached]
                reached_on.append(broken.description)
                findings += [_report_harm(path, command, broken, harm) for command in reached if harm]
    unreached = [_report_unreached(path, command, arguments) for command in pending]
    if runs and runs[0].unmatched_hosts:
        unreached = [replace(finding, fix=advise_matching_hosts(runs[0].unmatched_hosts)) for finding in unreached]
    calls = _report_unreached_calls(path, pending, runs, arguments)
    return BranchReport((*rollbacks, *findings, *unreached), tuple(reached_on), calls)


def _report_unreached_calls(
    path: Path, commands: Sequence[ChangingCommand], runs: Sequence[ScriptRun], arguments: Sequence[str]
) -> tuple[LintFinding, ...]:
    lines_run = frozenset[tuple[str, int]]().union(*(run.lines_run for run in runs))
    calls = dict.fromkeys(call for command in commands for call in command.calls)
    return tuple(_report_unreached(path, call, arguments) for call in calls if not call.has_run(lines_run, ()))


def _find_run_effects(run: ScriptRun) -> set[Effect]:
    """Return the kinds of change that a run's commands made to the cluster. Reads and backups do not count."""
    effects = {effect for call in (*run.calls, *run.changes) for effect in find_effects(call.typed)}
    for change in run.changes:
        effects |= find_effects(change.what) if change.what.startswith("exec in ") else {Effect.OTHER_CHANGE}
    return effects | {Effect.STOPS_MACHINE} if run.has_stopped_machine else effects


def _has_run(command: ChangingCommand, run: ScriptRun) -> bool:
    # A line can run without its reboot, as in `ssh NODE 'test -f FILE && reboot'`. A refused one is reported elsewhere.
    if Effect.STOPS_MACHINE in command.effects and not run.has_stopped_machine:
        return any(Effect.STOPS_MACHINE in find_effects(item.what) for item in run.refused)
    return command.has_run(run.lines_run, () if command.is_shell else _find_run_effects(run))


def _describe_harm(run: ScriptRun) -> str:
    """Describe the loss of data or quorum in ``run``, or return "" if neither was lost.

    Other problems are ignored, because the cluster was already broken before the program started.
    """
    if any(lost in run.problems for lost in run.judged.end.lost):
        return "acknowledged writes are lost"
    return "quorum is lost" if run.has_lost_quorum else ""


def _locate_command(path: Path, command: ChangingCommand) -> tuple[str, int]:
    return os.path.normpath(path.parent / command.file if command.file else path), command.lines[0]


def _report_harm(path: Path, command: ChangingCommand, broken_cluster: BrokenCluster, harm: str) -> LintFinding:
    return build_line_finding(
        WILL_FAIL,
        *_locate_command(path, command),
        f"{command.text[:160]}: this command runs if {broken_cluster.description}, and then {harm}",
        "change only the broken member, and keep the others running with their files (see ovnswap plan repair -h)",
        "the other members were healthy, so the cluster could have been repaired without any loss",
    )


def _report_unreached(path: Path, command: ChangingCommand, arguments: Sequence[str]) -> LintFinding:
    fix = advise_reaching(path, command, arguments)
    return build_line_finding(NOT_REACHED, *_locate_command(path, command), command.text[:160], fix)


def report_helm_rollbacks(path: Path, text: str) -> Iterator[LintFinding]:
    """Yield a finding for each rollback in the file ``path``, whose content is ``text``, or in a file that it calls."""
    called = find_called_files(path, text)[1] if path.is_file() and is_program(path.name) else {}
    for name, content in {"": text, **called}.items():
        file = os.path.normpath(path.parent / name if name else path)
        for number, line in enumerate(content.splitlines(), 1):
            words = " ".join(line[:_MAX_LINE_LENGTH].split())
            if not words.startswith(("#", "echo ", "printf ")) and (match := _ROLLBACK.search(words)):
                yield build_line_finding(NOT_REACHED, file, number, match[1].strip()[:160], _FIX)
