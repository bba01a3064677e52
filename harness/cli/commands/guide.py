"""``ovnswap guide``: walk an operator through a procedure, one step at a time."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from operator import attrgetter
from pathlib import Path

import click

from harness.cli.options.common import accept_option, combine_options, files_argument, source_options
from harness.cli.options.run import allow_commands_option, control_options, run_output_options
from harness.cli.options.verbs import PlanGroup, add_saved_plan_command, add_verbs
from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, NodeFiles, nb_leader, northd, rollout_order
from harness.errors import NothingToDo, OvnswapError, PlanStale, Refused
from harness.util.quoting import clean, word
lazy from harness.cli.change_output import terminal_callbacks
lazy from harness.cli.inputs import kubeconfig, snapshot
lazy from harness.cli.inputs.cluster_source import ClusterSource
lazy from harness.cli.options.run_values import RunOptions
lazy from harness.cli.output import print_message
lazy from harness.cluster.client_port_probes import PortProbe
lazy from harness.cluster.client_ports import (
    MANUAL_CHECK,
    describe_unchecked_ports,
    find_port_problems,
    ignore_departing_member,
)
lazy from harness.cluster.database_copy import reason_to_keep_files
lazy from harness.cluster.procedure_names import MEMBERSHIP_VERBS, ProcedureName
lazy from harness.cluster.run_record import DONE, STARTED, STOPPED, unfinished, utc_now
lazy from harness.cluster.transfer_risk import can_end_stall, can_transfer_stop_leader
lazy from harness.export.commands import build_step_commands, find_step_location
lazy from harness.export.guarded_commands import check_leader_files, move_leader_off
lazy from harness.export.rollback import Rollback, find_rollbacks, format_standalone
lazy from harness.operations import apply
lazy from harness.operations.apply import check_release
lazy from harness.operations.custom.local_commands import allow_commands
lazy from harness.operations.custom.own_steps import StepRecorder, with_pending_steps
lazy from harness.operations.custom.start_checks import add_start_checks
lazy from harness.operations.execution import create_run_record
lazy from harness.operations.run_progress import add_initial_progress
lazy from harness.procedures.advice.search import build_plan_with_remedies
lazy from harness.procedures.custom.own_steps import PendingSteps
lazy from harness.procedures.phases import list_phases
lazy from harness.procedures.plan import NoteTiming, Plan, select_tasks
lazy from harness.procedures.request import PlanRequest
lazy from harness.procedures.rules.catalogue import LOCK_FREE
lazy from harness.procedures.rules.client_ports import probe_members
lazy from harness.procedures.rules.printed import RuleCheck
lazy from harness.procedures.steps import (
    AwaitInOrder,
    AwaitVoter,
    ClearFiles,
    CompareBackup,
    ConfirmEnd,
    Problem,
    RollNextPod,
    RunCommand,
    SetAside,
    Step,
)
lazy from harness.procedures.steps.command_lines import await_checker, find_leader_pod_name, in_pod, transfer_leadership
lazy from harness.procedures.steps.transfer import can_transfer
lazy from harness.report.run_outcome import format_port_lines
lazy from harness.report.status_text import check_lines
lazy from harness.report.wording import TOLERANCE, format_tolerance, short_subject
lazy from harness.runner import Progress, Runner
lazy from harness.runner.runner import procedure_option

type ClusterReader = Callable[[], tuple[ClusterView, Callable[[str], NodeFiles]]]


@click.group(cls=PlanGroup, subcommand_metavar="VERB|PLAN.json [ARGS]...")
def guide() -> None:
    """Walk through a procedure interactively, with the commands, risks and completion check of each step.

    With --backend kube, ovnswap checks the cluster after each step, and can run a step for you. With files from
    `ovnswap collect`, you provide a new file after each step.

    Enter q to quit. Progress is read from the cluster, so you can resume from any machine with the same command.
    """


_options = combine_options(files_argument, accept_option, source_options, control_options, run_output_options)


def _guide(context: click.Context, request: PlanRequest, plan: Plan | None = None, **_: object) -> None:
    parsed_options = RunOptions.from_context(context)
    source = ClusterSource.from_context(context)
    source.require_cluster()
    if source.is_cluster:
        with apply.lock_cluster(
            kubeconfig.cluster_ref(source.options), parsed_options.settings("kube"), terminal_callbacks(parsed_options)
        ) as locked:
            executor = locked.executor
            executor.verify_files(executor.view())  # Later views include the damage that this finds.
            probe = partial(probe_members, executor)
            _Walkthrough(request, plan, lambda: (executor.view(), executor.files), locked, probe_ports=probe).run(
                parsed_options
            )
        return
    current = snapshot.take_snapshot(source)
    snapshot.print_assumptions(current)

    def read_cluster() -> tuple[ClusterView, Callable[[str], NodeFiles]]:
        files = current.files or {}
        return current.view, lambda node: files.get(node) or NodeFiles(node, None)

    def read(path: str) -> None:
        nonlocal current
        current = snapshot.read(replace(source, files=(path,), backend=None))

    _Walkthrough(request, plan, read_cluster, load_file=read).run(parsed_options)


@dataclass
class _Walkthrough:
    """An interactive walkthrough of a plan.

    On a real cluster, ``locked`` is the session that can run steps. Otherwise, ``load_file`` loads an updated cluster
    file. ``probe_ports`` tests the members' client ports, or returns the results in that file.
    """

    request: PlanRequest
    saved: Plan | None
    read_cluster: ClusterReader
    locked: apply.LockedCluster | None = None
    load_file: Callable[[str], None] | None = None
    probe_ports: Callable[[ClusterView], Sequence[PortProbe]] = attrgetter("port_probes")
    _safe_points: tuple[bool, ...] = field(default=(), init=False)
    """Whether it is safe to stop before the first step and after each step."""

    def run(self, options: RunOptions) -> None:
        """Guide the operator until the last step is done or the operator quits."""
        view, files = self.read_cluster()
        if self.locked is not None:
            view = replace(view, unfinished_run=unfinished(self.locked.lock.runs))
            self.request = with_pending_steps(self.request, self.locked.lock.runs, print_message)
        else:  # A file does not show which of the author's own steps have run.
            self.request = replace(self.request, pending=PendingSteps(is_known=False))
        uid = self.locked.executor.installation.uid if self.locked is not None else ""
        fingerprint = self.saved.bound if self.saved is not None else None
        if fingerprint is not None and (mismatch := fingerprint.describe_difference(view, uid)):
            raise PlanStale(
                mismatch, why="the plan was created for a different cluster", todo="create a new plan from this cluster"
            )
        try:
            plan = build_plan_with_remedies(self.request, view, files)
        except NothingToDo as done:
            print_message(f"nothing to do: {done.seen}")
            return
        check_release(plan, view)
        has_started = self.locked is not None and self.locked.has_unfinished_run(self.request)
        known_checks = plan.checks
        plan = add_start_checks(
            self.request,
            plan,
            view,
            files,
            pace=options.pace,
            max_stall=options.conditions.accepted_stall,
            has_started=has_started,
        )
        if plan.refusals:
            first = plan.refusals[0]
            raise Refused(f"{first.id}: {first.seen}", why=first.why, todo=first.one_line_fix)
        for line in check_lines([check for check in plan.checks if check not in known_checks]):
            print_message(line)
        for task in select_tasks(plan.tasks, NoteTiming.BEFORE):
            print_message(f"note: {clean(task)}")
        if self.locked is not None:
            has_consent = self.request.function is not None or options.allow_commands
            # The operator can run a program on another machine, so it need not be installed here.
            allow_commands(self.locked.executor, plan, print_message, has_consent=has_consent, has_started=True)
        self._safe_points = plan.find_safe_points(view)
        with self._record_progress(plan, view, options) as note:
            for number, step in enumerate(plan.steps, 1):
                note(number, step)
                if not self._prompt_until_done(plan, number, step):
                    return
            note(len(plan.steps) + 1, plan.steps[-1])
        print_message(f"done: {short_subject(plan)}; to check the result: ovnswap verify")
        for task in select_tasks(plan.tasks, NoteTiming.AFTER):
            print_message(f"next: {clean(task)}")

    @contextmanager
    def _record_progress(
        self, plan: Plan, view: ClusterView, parsed_options: RunOptions
    ) -> Iterator[Callable[[int, Step], None]]:
        """Record the run's progress in the Lease that locks the cluster, so that another operator can resume it.

        Yield a function to call with the number of each step and the step itself, before the step starts.
        """
        if self.locked is None:
            yield lambda _number, _step: None
            return
        lock, record = self.locked.lock, create_run_record(parsed_options.settings("kube"), plan, view)
        record = replace(record, effect=STARTED)  # The record is first saved at a step that changes the cluster.
        if not any(isinstance(step, CompareBackup) for step in plan.steps):  # A new restore is tracked by its steps.
            record = add_initial_progress(record, plan, view, is_resumed=False)
        started: list[tuple[int, Step]] = []
        own_steps = StepRecorder(record, plan, view, self.request.pending, lock.save_record)

        def is_recorded() -> bool:
            return any(run.run_id == record.run_id for run in lock.runs)

        def note(number: int, step: Step) -> None:
            started.append((number, step))
            lock.current_step = f"{plan.format_position(min(number, len(plan.steps)))} {step.title}"
            own_steps.finish(number - 1)
            if (isinstance(step, RunCommand) or not step.read_only) and not is_recorded():
                lock.save_record(own_steps.update(record))

        error = None
        try:
            yield note
        finally:
            if is_recorded():
                number, step = started[-1]
                done = number > len(plan.steps)
                safe = done or self._safe_points[number - 1]
                step_label = f"{plan.format_position(min(number, len(plan.steps)))} {step.title}"
                state, message = (DONE, "") if done else (STOPPED, "the operator quit the guide")
                if done and (error := own_steps.check_end(self.locked.executor.view())):
                    state, message = STOPPED, error.seen
                ended = replace(record, state=state, ended=utc_now(), step=step_label, safe=safe, stop_reason=message)
                lock.save_record(own_steps.update(ended))
        if error is not None:
            raise error

    def _find_pending(self, plan: Plan, step: Step, view: ClusterView, files: Callable[[str], NodeFiles]) -> str:
        """Return the condition that ``step`` is waiting for. The health checks of a change include the client ports."""
        pending = pending_condition(step, view, files)
        if pending or plan.verb not in MEMBERSHIP_VERBS or not isinstance(step, AwaitInOrder | AwaitVoter | ConfirmEnd):
            return pending
        probes = ignore_departing_member(self.probe_ports(view), plan.old.address if plan.old is not None else "")
        if unchecked := describe_unchecked_ports(view, probes):
            print_message(f"warning: {clean(unchecked)} -> {MANUAL_CHECK}")
        return next((f"{problem.seen} -> {problem.todo}" for problem in find_port_problems(view, probes)), "")

    def _report_stop(self, number: int) -> None:
        """Report what the operator must know when quitting at step ``number``."""
        print_message("stopped; rerun the same command to resume")
        if not self._safe_points[number - 1]:
            print_message("warning: it is not safe to stop here -> resume without delay")
        # A leader may have moved since the last check. A file would only show the earlier state again.
        if self.locked is not None:
            for line in _unlisted_leader_lines(self.read_cluster()[0]):
                print_message(line)

    def _prompt_until_done(self, plan: Plan, number: int, step: Step) -> bool:
        """Prompt until the step is done or skipped. Return False if the operator quits."""
        view, files = self.read_cluster()
        if step.satisfied(view) if step.unseen else not self._find_pending(plan, step, view, files):
            print_message(f"{plan.format_position(number)} is done: {clean(step.title)}")
            return True
        show = partial(_show_step, holds_lock=self.locked is not None, is_safe_point=self._safe_points[number])
        has_shown_commands = show(plan, number, view, files)
        question = "FILE: check a new file from ovnswap collect   s: skip   q: quit"
        if step.unseen:
            question = f"Enter: mark as done   {'r: run it for me   ' * (self.locked is not None)}q: quit"
        elif self.locked is not None:
            question = "Enter: check the result   r: run it for me   s: skip   q: quit"
        while True:
            try:
                answer = click.prompt(question, default="", show_default=False, err=True).strip()
            except click.Abort:  # Raised on Ctrl-C or at the end of input.
                answer = "q"
            if answer == "q":
                self._report_stop(number)
                return False
            if answer == "s" or (step.unseen and not answer):
                return True
            try:
                if answer == "r" and self.locked is not None:
                    single_step = Plan(ProcedureName.GUIDED, self.request.verb, plan.old, None, (step,))
                    result = Runner(self.locked.executor, single_step, watch=_print_note).run()
                    for line in format_port_lines(single_step, result.outcomes):
                        print_message(line)
                elif answer and self.load_file is not None and Path(answer).exists():
                    self.load_file(answer)
                elif answer or self.load_file is not None:
                    nor = " or an existing file" * bool(answer and self.load_file)
                    print_message(f"{clean(answer) or 'Enter'} is not a valid choice{nor}")
                    continue
            except OvnswapError as error:
                print_message(f"failed: {error}")
                continue
            view, files = self.read_cluster()
            pending = "" if step.unseen else self._find_pending(plan, step, view, files)
            if not pending:
                return True
            if not has_shown_commands:
                has_shown_commands = show(plan, number, view, files)
                continue
            for line in (f"not done yet: {clean(pending)}", *_unlisted_leader_lines(view)):
                print_message(line)


def _print_note(progress: Progress) -> None:
    if progress.kind == "note":
        print_message(clean(progress.text))


def _show_step(
    plan: Plan,
    number: int,
    view: ClusterView,
    files: Callable[[str], NodeFiles],
    *,
    holds_lock: bool,
    is_safe_point: bool,
) -> bool:
    """Print the instructions for step ``number``. Return whether the step is safe to run now."""
    step = plan.steps[number - 1]
    problem = step.blocked(view) or _check_last_copy(step, view, files)
    for line in _format_step(plan, number, view, problem, is_safe_point=is_safe_point, holds_lock=holds_lock):
        print_message(line)
    return problem is None


def _check_last_copy(step: Step, view: ClusterView, files: Callable[[str], NodeFiles]) -> Problem | None:
    """Return a problem if ``step`` would rename a file that may have rows which the running cluster lacks."""
    if isinstance(step, ClearFiles):
        reason = reason_to_keep_files(view, files, step.node, DATABASES)
    elif isinstance(step, SetAside) and not step.given_up:
        reason = reason_to_keep_files(view, files, step.node, (step.database,))
    else:
        return None
    return Problem(reason, why="they may be the last copy of the data", todo="run ovnswap status") if reason else None


def _unlisted_leader_lines(view: ClusterView) -> list[str]:
    """Return a warning and a command to transfer leadership, for each leader that is missing from a pod's NODE_IPS.

    Such a pod may fail to start, or its ovn-northd may stall sb.
    """
    lines = []
    unlisted = nb_leader.unlisted_leaders(view)
    is_stalled = can_end_stall(view)
    if is_stalled and not any(can_transfer(view, database) for database in unlisted):
        unlisted = {Database.NB: nb_leader.leader_host(view) or ""}
    for database, host in unlisted.items():  # nb comes first.
        is_required = database is Database.NB and (is_stalled or nb_leader.is_start_blocked(view))
        if not (is_required or can_transfer(view, database)):
            continue
        node = clean(view.name_at(host))
        problem = f"{node} is the {database} leader, but a pod that needs it lacks {host} in NODE_IPS"
        pod = find_leader_pod_name(view, database)
        file_checks = [str(check_leader_files(view, pod, node))] if can_transfer_stop_leader(view) else []
        commands = [*file_checks, transfer_leadership(view, pod, database)]
        lines += [f"  FIRST:     {problem}. Transfer leadership:", *(f"    {clean(command)}" for command in commands)]
        if pause := await_checker(view):  # The next transfer is only safe after another health check.
            return [*lines, *(f"    {clean(str(command))}" for command in pause)]
    return lines


def _northd_handover_lines(step: Step, view: ClusterView) -> list[str]:
    """Return the commands that hand over ovn-northd's lock, if ``step`` restarts a leader and needs them."""
    if not isinstance(step, RollNextPod) or (central := view.workload(CENTRAL)) is None:
        return []
    victim = rollout_order.next_victim(view, central)
    if victim is None or victim.node is None or not northd.is_handover_needed(view, [victim.node]):
        return []
    _, incomplete = northd.partition_pods(view)
    script = northd.build_northd_script(*northd.REQUEUE)
    # Where a transfer can stop the leader, the step's own commands choose the order of the two databases.
    commands = [] if can_transfer_stop_leader(view) else [move_leader_off(view, [victim.node], Database.SB)]
    commands += [in_pod(view, pod.name, f"sh -c {word(script)}") for pod in incomplete]
    heading = "  FIRST:     the active ovn-northd may not list the next leader of nb. Hand its lock to an updated pod:"
    return [heading, *(f"    {clean(command)}" for command in commands)]


def pending_condition(step: Step, view: ClusterView, files: Callable[[str], NodeFiles]) -> str:
    """Return the condition that ``step`` is still waiting for, or "" if it is done.

    These are the same checks that ``ovnswap apply`` uses.
    """
    pending = step.pending(view)
    if pending is None and not step.idle(view, files):
        pending = step.done_when(view)
    return str(pending or "")


def step_lines(plan: Plan, number: int, view: ClusterView) -> list[str]:
    """Format the instructions for step ``number``. ``view`` is the cluster state just before the step."""
    is_safe_point = plan.find_safe_points(view)[number]
    return _format_step(plan, number, view, plan.steps[number - 1].blocked(view), is_safe_point=is_safe_point)


def _format_commands(step: Step, view: ClusterView, problem: Problem | None, *, holds_lock: bool) -> list[str]:
    """Format the step's commands, or the ``problem`` that makes them unsafe.

    A step whose result cannot be seen gets both, because the guide does not check it a second time.
    """
    lines = []
    if problem is not None:
        lines.append(f"  NOT YET:   {clean(problem.seen)}" + (f" ({clean(problem.why)})" if problem.why else ""))
        lines += [f"  fix:       {clean(problem.todo)}"] if problem.todo else []
    lines += _unlisted_leader_lines(view)
    if problem is not None and not step.unseen:
        return [*lines, "  The commands are shown when you check again and the step is safe to run."]
    lines += _northd_handover_lines(step, view)
    (commands,) = build_step_commands((step,), view)
    location = find_step_location(step, commands)
    heading = ""
    for command in commands:
        if holds_lock and isinstance(command, RuleCheck) and command.rule_id == LOCK_FREE.id:
            continue
        # The checks of the safety rules use kubectl, even if the step's own commands run on a node.
        node = "" if isinstance(command, RuleCheck) else location
        if heading != (current := f"  run on {node}:" if node else "  run:"):
            lines.append(heading := current)
        lines.append(f"    {clean(str(command))}")
    return lines


def _format_undo(plan: Plan, rollback: Rollback, *, is_recorded: bool) -> str:
    """Format a step's rollback. ``abort`` can only roll back a run that is recorded in the cluster."""
    if is_recorded and rollback.restores_members:
        return f"quit, then run: ovnswap abort --rollback{procedure_option(plan.author)}"
    return format_standalone(plan, rollback)


def _format_step(
    plan: Plan,
    number: int,
    view: ClusterView,
    problem: Problem | None,
    *,
    is_safe_point: bool,
    holds_lock: bool = False,
) -> list[str]:
    step, remaining = plan.steps[number - 1], plan.steps[number - 1 :]
    phases = list_phases(plan)
    phase = phases[number - 1]
    impact = replace(plan, steps=remaining).forecast(view)[0]
    tolerance = format_tolerance(impact.during)
    starts_phase = number == 1 or phases[number - 2] is not phase
    lines = ["", *([f"{phase.title.upper()}: {phase.purpose}"] if starts_phase else [])]
    lines += [f"step {plan.format_position(number, ' of ')}: {clean(step.title)}"]
    lines += _format_commands(step, view, problem, holds_lock=holds_lock)
    lines += [
        f"  done when: {clean(step.done_when(view))}",
        f"  {TOLERANCE} during this step: {tolerance}",
    ]
    rollback = find_rollbacks(plan, view)[number - 1]
    if undo := _format_undo(plan, rollback, is_recorded=holds_lock):
        lines.append(f"  to undo:   {clean(undo)}")
    if not is_safe_point:
        alternative = ", or follow the rollback now" if rollback.restores_members else ""
        lines.append(f"  DO NOT STOP after this step: continue immediately{alternative}")
    return lines


add_verbs(guide, _options, _guide)
add_saved_plan_command(
    guide, combine_options(_options, allow_commands_option), _guide, "Walk through a saved plan interactively."
)
