"""Export a plan as a shell script that can be run or pasted.

The script verifies each step and stops when manual action is required. It contains one call per step, plus the shell
functions that these calls need.

The script lists the members' addresses, so that it can detect a change since the export. A step that runs as literal
commands gets a precondition, which is a shell function that corresponds to one of the step's guards.

The script checks its RBAC permissions before its first change. A permission is written as ``VERB:RESOURCE``. The suffix
``@cluster`` marks one that is not limited to Kube-OVN's namespace. Writing the Lease is not required, because the
script only warns if it cannot record its progress.
"""

import json
import re
import shlex
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from importlib import resources

from harness.cluster import CENTRAL, ClusterView, Fact, health
from harness.cluster.backups.scripts import PRINT_BACKUP
from harness.cluster.client_port_probes import PROBE_SCRIPT
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import RunRecord
from harness.export.cluster_identity import ClusterIdentity
from harness.export.commands import NODE_LABEL_TEMPLATE, CommandLine, find_old_addresses, step_commands
from harness.export.markers import script_data
from harness.export.rollback import (
    Rollback,
    count_steps_with_rollback,
    describe_reverse_plan_limits,
    describe_simulation,
    find_rollbacks,
    format_reverse_commands,
    format_spare_commands,
)
from harness.procedures import steps
from harness.procedures.phases import group_by_phase
from harness.procedures.plan import NoteTiming, Plan, StepForecast, is_guarded, select_tasks
from harness.procedures.request import record_fields_for_plan
from harness.procedures.rules import disk_space
from harness.procedures.rules.catalogue import LOCK_FREE, SAME_CLUSTER, Route, describe_unenforced_rules
from harness.procedures.steps import (
    CheckDirectory,
    ForgetNode,
    ListPods,
    PauseRollout,
    PlanPhase,
    ResumeRollout,
    RollNextPod,
    RunCommand,
    Step,
    StopCentral,
)
from harness.procedures.steps.projection import project_views
from harness.procedures.steps.repair import find_allowed_leaders
from harness.rehearsal.durations import UNKNOWN_DURATIONS, Durations
from harness.rehearsal.rollback import NOT_REHEARSED, RollbackRehearsal
from harness.report.layout import wrap_command, wrap_text
from harness.report.plan_text import format_tolerance, header_lines
from harness.report.wording import execution_node
from harness.util.quoting import clean, word

_USAGE = (
    "sh plan.sh      Run the plan. The script asks for confirmation before each",
    "                phase, verifies each step and stops if a check fails.",
    "sh plan.sh 9    Resume at step 9 after the script stopped there.",
    "sh plan.sh 1 UID",
    "                Name the cluster by the UID of its kube-system namespace. The",
    "                script asks for this if it cannot identify the cluster.",
    "",
    "The script pins the current kubeconfig context, and verifies the cluster",
    "before each step. Check your context before you copy an undo command.",
    "",
    "You can also paste it into bash, either whole or the functions first and then",
    "one step at a time. A step that is out of order does not run.",
)
_SHELL_FUNCTION_PATTERN = re.compile(
    r"(?:^# .*\n)*^(\w+)\(\) [({](?:.*[)}]\n|\n(?:(?![)}]).*\n)*[)}].*\n)", re.MULTILINE
)
"""Matches a shell function and the comment above it. The body is one line, or ends at a bracket in column 1."""
_COMMENT_OR_QUOTED = re.compile(r"^ *#.*\n|(?:(?<!\w)|(?<=-F))'[^']*'", re.MULTILINE)
_FUNCTION_CALL_PATTERN = re.compile(r"(?<![-$/={.\w\"])(?<!rollout )\w+(?![-=/\w])")
_FUNCTION_FILES = (
    "basics",
    "identity",
    "queries",
    "health",
    "northd",
    "transfer",
    "leadership",
    "checks",
    "labels",
    "backup",
    "deployment",
    "restart_checks",
    "rollout",
    "kick",
    "files",
    "repair",
    "recovery",
    "clients",
    "commands",
    "steps",
)
"""The files in ``functions/``, in the order in which their functions appear in a script.

The functions of the safety rules in ``procedures/rules/`` follow them.
"""
REQUIRED_FUNCTIONS = ("step", "phase", "note")
_JSON_SYNTAX = str.maketrans('"\\{}', "'/()")
"""Replacements for the characters that would damage the run record, into which the script pastes a step's title."""
_CHECK_FIRST_STEP = (
    'if ! [ "${1:-1}" -ge 1 ] 2>/dev/null || [ "${1:-1}" -gt "$steps" ]; then',
    '  say "invalid step $1 -> pass a number from 1 to $steps, or no argument"',
    "  case $- in *i*) set -- ;; *) exit 2 ;; esac",
    "fi",
)
"""The lines that reject an argument with which the script would skip every step."""
_SPLIT_LEADER_CALLS = re.compile(r"^.* (?:keep_together|end_stall|end_lasting_stall)\n", re.MULTILINE)
"""The lines that a script needs only if no pod lists both the old and the new node."""
_PIN_CALL = 'pin_cluster "$2"'
_COMMAND_INDENT, _UNDO_INDENT = 4, 7
"""The columns of the commands in the header and in an ``undo`` comment."""
_MESSAGE_WIDTH = 72
"""The width of a message whose ``say`` command fits in 80 columns."""

CHECK_FUNCTION = "check_members"

_ALWAYS = "list:pods get:pods create:pods/exec get:deployments.apps get:leases.coordination.k8s.io"
_PERMISSIONS_BY_COMMAND = {
    r"get node": "list:nodes@cluster",
    r"(?:label|cordon|drain)": "get:nodes@cluster patch:nodes@cluster",
    r"delete node": "delete:nodes@cluster",
    r"drain": "list:pods@cluster create:pods/eviction@cluster",
    r"annotate pod": "patch:pods",
    r"delete pod": "delete:pods",
    r"(?:wait|delete pod)": "watch:pods",
    r"scale": "patch:deployments.apps/scale",
    r"(?:patch|set env|rollout (?:pause|resume|restart)) deployment": "patch:deployments.apps",
    r"(?:set env|rollout restart) daemonset": "get:daemonsets.apps patch:daemonsets.apps",
    r"get deployment,daemonset": "list:deployments.apps list:daemonsets.apps",
    r"rollout status deployment": "list:deployments.apps watch:deployments.apps",
    r'rollout status "?daemonset': "list:daemonsets.apps watch:daemonsets.apps",
}


def render_script(
    plan: Plan,
    rows: tuple[StepForecast, ...],
    view: ClusterView,
    durations: Durations = UNKNOWN_DURATIONS,
    lab: str = "",
    *,
    rollback: RollbackRehearsal = NOT_REHEARSED,
) -> str:
    """Return the complete script. ``lab`` names the lab that the plan is for, if any.

    The script for a refused plan has no steps and exits with code 3.
    """
    head = [
        "#!/bin/sh",
        *(f"# {line}" for line in header_lines(plan, rows, durations, lab)),
        f"# digest:  {plan.digest}",
    ]
    if plan.refusals:
        refused = [f"echo {shlex.quote(clean(f'refused: {check.id}: {check.seen}'))} >&2" for check in plan.refusals]
        return "\n".join([*head, *refused, "exit 3"]) + "\n"
    # Define the shell variables for the run record, which the script's "note" function stores in the cluster, and for
    # the steps at which it is unsafe to stop.
    safe = [row.is_safe_point for row in rows]
    unsafe = [index for index in range(1, len(safe) + 1) if not all(safe[max(0, index - 2) : index])]
    record_fields = RunRecord(
        "", **record_fields_for_plan(plan), command="sh plan.sh", digest=plan.digest, state=""
    ).as_dict()
    record_json = json.dumps(record_fields, separators=(",", ":"))[1:-1].replace("'", "\\u0027")
    record = [
        f"record{'=$record' if index else '='}'{record_json[index : index + 60]}'"
        for index in range(0, len(record_json), 60)
    ]
    record += ['record="$record,\\"began\\":\\"$(date -u +%Y-%m-%dT%H:%M:%SZ)\\""']
    record += [f"steps={len(safe)} unsafe=' {' '.join(map(str, unsafe))} ' run=$(date +%Y%m%d-%H%M%S)-$$"]
    commands = step_calls(plan.steps, view)
    stop_handler = _select_stop_handler(plan)
    members_check = "" if _is_verbatim(plan.steps) else CHECK_FUNCTION
    used = (*commands, _PIN_CALL, stop_handler, members_check)
    helpers = required_functions(used, can_split_leaders=_can_split_leaders(plan, rows))
    # The other variables may be looked up in the cluster, so they are set after it has been verified.
    namespace, *variables = variable_assignments(plan.steps, view)
    body = [helpers, namespace, *_identity_assignments(plan, view), *record]
    body += [f"on_stop={word(stop_handler)}", f"paused_steps=' {' '.join(map(str, _find_paused_steps(plan.steps)))} '"]
    body.append(f"members_check={word(members_check)} is_checked='' has_passed=''")
    if members_check:
        body += _format_member_assignments(plan.steps, view)
    body += _permission_assignments("\n".join([helpers, *commands]))
    if cleanup_steps := _find_cleanup_steps(plan):
        body.append(f"cleanup_steps={word(cleanup_steps)}")
    body += ["case $- in *i*) script=plan.sh ;; *) script=$0 ;; esac", *_CHECK_FIRST_STEP, "next=${1:-1}"]
    body += ["case $- in *i*) ;; *) trap 'stopped; exit 130' HUP INT TERM ;; esac", _PIN_CALL, *variables, ""]
    titles = (clean(row.step.title).translate(_JSON_SYNTAX) for row in rows)
    commands = tuple(f"{word(title)} {call}" for title, call in zip(titles, commands, strict=True))
    body += _step_lines(plan, rows, commands, rollbacks=find_rollbacks(plan, view, rollback), durations=durations)
    body += _final_lines(plan)
    text = "\n".join(body)
    usage = [
        f"# {line}".rstrip()
        for line in ("", *_USAGE, "", *_rollback_lines(plan, view, rollback), *_unenforced_rule_lines(plan))
    ]
    return "\n".join([*head, *usage, "", text, "", *script_data(plan, commands, text)]) + "\n"


def _permission_assignments(code: str) -> list[str]:
    lines = textwrap.wrap(" ".join(_find_permissions(code)), 50, break_long_words=False, break_on_hyphens=False)
    return ["permissions='' is_unrecorded=''", *(f'permissions="$permissions {line}"' for line in lines)]


def _final_lines(plan: Plan) -> Iterator[str]:
    """Yield the lines that close the run record and print the remaining tasks, if every step is done."""
    yield f'[ "$next" -le {len(plan.steps)} ] || {{'
    yield "  next=$steps; note done; unpin_cluster"
    for note in select_tasks(plan.tasks, NoteTiming.AFTER):
        for line in wrap_text(clean(note), "next: ", width=_MESSAGE_WIDTH):
            yield f"  say {shlex.quote(line)}"
    yield f"  say 'All {len(plan.steps)} steps are done.'"
    yield "}"


def _rollback_lines(plan: Plan, view: ClusterView, rehearsal: RollbackRehearsal) -> Iterator[str]:
    """Yield the header lines that explain the steps' ``undo`` comments."""
    if not count_steps_with_rollback(plan, rehearsal):
        return
    yield "To restore the previous members, follow the undo comment of the last step"
    yield "that has started. To run the reverse plan:"
    for command in (*format_reverse_commands(plan, "rollback.sh"), "sh rollback.sh"):
        yield from (line[len("# ") :] for line in wrap_command(command, _COMMAND_INDENT))
    results = [clean(" ".join(describe_simulation(rehearsal)))] if rehearsal != NOT_REHEARSED else []
    for limit in (*describe_reverse_plan_limits(plan, view, rehearsal), *results):
        yield from (line.removeprefix("# ") for line in wrap_text(limit, "# ", "# "))
    if commands := format_spare_commands(plan, view, "spare.sh"):
        yield "To use another spare, whose name replaces SPARE:"
        for command in (*commands, "sh spare.sh"):
            yield from (line[len("# ") :] for line in wrap_command(command, _COMMAND_INDENT))
    yield ""


def _undo_lines(rollback: Rollback) -> list[str]:
    """Return the comment with a step's rollback. A command can be pasted once the ``#`` signs are removed."""
    if rollback.command:
        return ["#    undo:", *(f"#{line[1:]}" for line in wrap_command(rollback.command, _UNDO_INDENT))]
    return wrap_text(rollback.advice, "#    undo: ", "#      ") if rollback.advice else []


def _unenforced_rule_lines(plan: Plan) -> Iterator[str]:
    """Yield the header lines that list the safety rules which the script does not enforce."""
    if _is_verbatim(plan.steps):
        yield "This script runs the documented commands as they are. It enforces none of"
        yield f"the safety rules of ovnswap apply, except {SAME_CLUSTER.id} and {LOCK_FREE.id}."
        yield ""
    elif descriptions := describe_unenforced_rules(Route.SCRIPT, plan.steps):
        yield "ovnswap apply enforces these rules, but this script does not:"
        for description in descriptions:
            yield from (line.removeprefix("# ") for line in wrap_text(description, "# - ", "#   "))
        yield ""


def _select_stop_handler(plan: Plan) -> str:
    """Return the shell function that protects the cluster when the script stops early, or "" if none is needed."""
    if _find_cleanup_steps(plan):
        return "remind_cleanup"
    is_change = plan.verb in (PlanVerb.REMOVE, PlanVerb.ADD, PlanVerb.REPLACE, PlanVerb.REPAIR)
    return "protect_cluster" if is_change and is_guarded(plan.procedure) else ""


def _find_cleanup_steps(plan: Plan) -> str:
    numbered = enumerate(plan.steps, 1)
    return ", ".join(str(number) for number, step in numbered if isinstance(step, RunCommand) and step.cleanup)


def _find_paused_steps(steps: Sequence[Step]) -> Iterator[int]:
    """Yield the numbers of the steps that start while the rollout of ovn-central must be paused."""
    # If the first control is not a pause, the plan continues a change that has already paused the rollout.
    controls = (step for step in steps if isinstance(step, PauseRollout | ResumeRollout))
    is_paused = isinstance(next(controls, None), ResumeRollout)
    for number, step in enumerate(steps, start=1):
        if is_paused:
            yield number
        if isinstance(step, PauseRollout | ResumeRollout) and step.workload == CENTRAL:
            is_paused = isinstance(step, PauseRollout)


def _is_verbatim(steps: Sequence[Step]) -> bool:
    """Return whether ``steps`` are the documented procedure, which the script runs without checks of its own."""
    return bool(steps) and isinstance(steps[0], ListPods | CheckDirectory)


def _identity_assignments(plan: Plan, view: ClusterView) -> list[str]:
    """Return the assignments that identify the plan's cluster.

    They also reset the result of the check, which may be left over from another script in the same interactive shell.
    """
    identity = ClusterIdentity.from_plan(plan, view)
    # Some repairs also stop every server, so the Raft cluster IDs are unavailable when the script is resumed.
    stops_servers = any(isinstance(step, StopCentral) for step in plan.steps)
    is_recovery = "yes" if plan.verb == PlanVerb.RECOVER or stops_servers else ""
    return [
        f"plan_uid={word(identity.uid)} is_recovery={word(is_recovery)}",
        "raft_ids='' verified_uid='' resume_uid=''",
        *(f'raft_ids="$raft_ids "{word(known)}' for known in (() if identity.uid else identity.raft_ids)),
    ]


def _step_lines(
    plan: Plan,
    rows: tuple[StepForecast, ...],
    commands: tuple[str, ...],
    *,
    rollbacks: tuple[Rollback, ...],
    durations: Durations,
) -> Iterator[str]:
    """Yield the script lines for each phase, followed by a comment and a command for each of its steps."""
    for phase, indexes in group_by_phase(plan):
        numbers = [index + 1 for index in indexes]
        title = f"{phase.title.upper()}: {phase.purpose}"
        yield f"# {title}" if phase is PlanPhase.CHECK else f"phase {numbers[0]} {shlex.quote(title)}"
        for number in numbers:
            row = rows[number - 1]
            takes = "manual step" if row.step.manual else f"takes {durations.format_step_duration(number, row.step)}"
            summary = f"{clean(row.step.title)}: {takes}, tolerates {format_tolerance(row)}"
            if not row.is_safe_point:
                summary += "; DO NOT STOP AFTER THIS STEP"
                if rollbacks[number - 1].restores_members:
                    summary += ": continue, or follow the rollback below, without delay"
            yield from wrap_text(summary, f"# {number}. ", "#    ")
            yield from _undo_lines(rollbacks[number - 1])
            yield from wrap_command(f"step {number} {commands[number - 1]}")
        yield ""


def step_calls(steps: Sequence[Step], view: ClusterView) -> tuple[str, ...]:
    """Return one shell command per step. ``view`` is the cluster view that the plan is based on."""
    if _is_verbatim(steps):
        return tuple(
            _manual_call(step, lines, view) for step, lines in zip(steps, step_commands(steps, view), strict=True)
        )
    first = next((index for index, step in enumerate(steps) if not isinstance(step, RunCommand)), 0)
    numbered = enumerate(zip(steps, project_views(steps, view), step_commands(steps, view), strict=True))
    return tuple(
        step.called(projected, first=index == first)
        or _add_precondition(step, projected, _manual_call(step, lines, view))
        for index, (step, projected, lines) in numbered
    )


def _manual_call(step: Step, lines: Sequence[CommandLine], view: ClusterView) -> str:
    """Return a call that runs or displays the step's literal commands. The operator verifies the result."""
    if isinstance(step, RunCommand):
        return step.called(view, first=False)
    lines = [line for line in lines if not line.rule]  # The script has its own functions for the safety rules.
    command = "; ".join(line.command for line in lines)
    if execution_node(step, command):
        where = lines[0].manual_reason
        return f"person {word(f'{where[0].upper()}{where[1:]}, run:  {command}')}"
    if by_hand := next((line.manual_reason for line in lines if line.manual_reason), ""):
        if "kubectl" in command:
            return f"person_runs {word(by_hand)} {word(command)}"
        return f"person {word(f'{by_hand}: {command}')}"
    return f"typed {word(command)} {word(step.done_when(view))}"


def required_functions(used: Iterable[str], *, can_split_leaders: bool = True) -> str:
    """Return only the shell functions that the commands in ``used`` need, to keep the script easy to review.

    Args:
        can_split_leaders: Whether the old and the new node temporarily cannot reach each other. If so, include the code
            that prevents them from leading one database each.
    """
    definitions = _load_functions()
    if not can_split_leaders:
        callers = {name: _SPLIT_LEADER_CALLS.sub("", definitions[name]) for name in ("trouble", "unreachable_leaders")}
        definitions = {**definitions, **callers}
    required, pending = set[str](), [*REQUIRED_FUNCTIONS, *_find_calls(" ".join(used))]
    while pending:
        name = pending.pop()
        if name in definitions and name not in required:
            required.add(name)
            pending += _find_calls(definitions[name])
    return "\n".join(text for name, text in definitions.items() if name in required)


def _find_calls(text: str) -> list[str]:
    """Return the words that may be function calls, ignoring comments, quotes, options, variables and kubectl verbs."""
    return [*_FUNCTION_CALL_PATTERN.findall(_COMMENT_OR_QUOTED.sub("", text)), *re.findall(r"\$\((\w+)", text)]


@cache
def _load_functions() -> dict[str, str]:
    directory = resources.files(__package__).joinpath("functions")
    files = [directory.joinpath(f"{name}.sh") for name in _FUNCTION_FILES]
    rule_files = [file for file in resources.files("harness.procedures.rules").iterdir() if file.name.endswith(".sh")]
    files += sorted(rule_files, key=lambda file: file.name)
    text = "\n".join(file.read_text(encoding="utf-8") for file in files)
    text = text.replace("@PRINT_BACKUP@\n", textwrap.indent(PRINT_BACKUP, "    "))
    text = text.replace("@PROBE_SCRIPT@\n", textwrap.indent(PROBE_SCRIPT, "    "))
    text = text.replace("@DISK_SPACE_SCRIPT@\n", textwrap.indent(disk_space.CHECK_SCRIPT, "    "))
    return {match[1]: match[0] for match in _SHELL_FUNCTION_PATTERN.finditer(text)}


def _can_split_leaders(plan: Plan, rows: Sequence[StepForecast]) -> bool:
    """Return whether the old and the new node can be members while no pod lists both."""
    is_replacement = plan.old is not None and plan.new is not None
    return bool(_isolated_addresses(plan.steps)) or (is_replacement and any(row.hazard for row in rows))


def _isolated_addresses(steps: Sequence[Step]) -> tuple[str, ...]:
    """Return the departing and joining addresses if their servers cannot reach each other, otherwise ()."""
    return next((step.apart for step in steps if isinstance(step, RollNextPod) and step.apart), ())


def variable_assignments(steps: Sequence[Step], view: ClusterView) -> list[str]:
    """Return the variable assignments that the shell functions depend on."""
    lines = [f"ns={word(view.namespace)}"]
    if addresses := _isolated_addresses(steps):
        leaving, joining = ((node.name if (node := view.node_at(item)) else "") for item in addresses)
        lines[0] += f" leaving={word(leaving)} joining={word(joining)}"
    accepts_stall = any(isinstance(step, RollNextPod) and step.accept_stall for step in steps)
    lines.append(f"old_ips={word(' '.join(find_old_addresses(steps)))}")
    lines.append(f"accept_stall={word('yes' if accepts_stall else '')} ignored_ip='' victim_node='' is_restarting=''")
    if view.knows(Fact.LABEL):
        lines.append(f"label={word('='.join(view.label))}")
    else:
        pieces = re.findall(r".{1,60}", NODE_LABEL_TEMPLATE)
        lines += [f"placing{'=' if not index else '=$placing'}'{item}'" for index, item in enumerate(pieces)]
        lines.append('label=$(pinned k get deployment ovn-central -o "go-template=$placing" |')
        lines.append("  tr ' ' , | sed 's/,$//')")
        lines += [] if any(isinstance(step, ForgetNode) for step in steps) else ["looked_up=yes"]
    if view.knows(Fact.DIRECTORY):
        lines.append(f"directory={word(view.directory)}")
    else:
        path = '{.spec.template.spec.volumes[?(@.name=="host-config-ovn")].hostPath.path}'
        lines += [f"path='{path}'", f'directory=$(pinned k get deployment {CENTRAL} -o "jsonpath=$path")']
    return [clean(line) if not line.startswith(" ") else line for line in lines]


def _format_member_assignments(steps: Sequence[Step], view: ClusterView) -> Iterator[str]:
    """Yield the lines that set the variables of :data:`CHECK_FUNCTION`.

    ``known_ips`` has every address that can be a member at some step. ``kept_ips`` has those that are in NODE_IPS at
    every step.
    """
    views = [view, *project_views(steps, view)]
    if steps:
        views.append(steps[-1].after(views[-1]))
    lists = [set(projected.node_ips) for projected in views]
    known = set(health.all_member_hosts(view)).union(*lists)
    yield "known_ips='' kept_ips=''"
    yield from (f'known_ips="$known_ips "{word(address)}' for address in sorted(known))
    yield from (f'kept_ips="$kept_ips "{word(address)}' for address in sorted(set.intersection(*lists)))


def _find_permissions(code: str) -> list[str]:
    """Return the permissions that the kubectl commands in the shell ``code`` need."""
    code = re.sub(r"(?m)^ *#.*\n", "", code)
    needed = _ALWAYS.split()
    for command, permissions in _PERMISSIONS_BY_COMMAND.items():
        if re.search(rf"\b(?:kubectl|k) {command}\b", code):
            needed += permissions.split()
    return [*dict.fromkeys(needed)]


def _add_precondition(step: Step, view: ClusterView, call: str) -> str:
    """Return a call that runs ``call`` only if ``step`` is not blocked. ``view`` is the view before the step."""
    for guard in reversed(_find_guards(step, view)):
        call = f"{' '.join(map(word, guard))} -- {call}"
    return call


def _find_guards(step: Step, view: ClusterView) -> list[tuple[str, ...]]:
    guards: list[tuple[str, ...]] = []
    match step:
        case steps.RemoveStale():
            guards.append(("repair_kick", step.node, step.database.value, step.address, *step.down))
        case steps.RestartPod():
            guards.append(("repair_restart", step.node, " ".join(step.databases), step.address, *step.following))
        case steps.DrainNode() | steps.StopMachine():
            guards.append(("unless", "still_member", step.address))
        case steps.RemoveChassis():
            guards.append(("unless", "still_running", step.node))
        case steps.ForgetNode():
            guards.append(("unless", "still_running", step.node))
            guards.append(("unless", "still_member", step.address))
        case steps.FoundCluster():
            guards.append(("unless", "running_pods"))
        case steps.SetOldAside():
            guards.append(("unless", "running_pods", step.node))
            if not step.bootstraps and find_allowed_leaders(view, step.address) is not None:
                guards.append(("unless", "would_found", step.address, step.database.value))
        case steps.CompareBackup() | steps.RestoreBackup():
            guards.append(("unless", "no_leader", step.database.value))
    return guards
