"""The lab's ``ovnswap`` program, which reports the status, stops nodes and changes the membership for a script.

It uses the checks and plans of the real commands. A script is the only client of its lab, so the lock matters only
while a shutdown is pending. The program runs outside the sandbox, so it must never load a saved plan or a Python
procedure.
"""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass

from harness.cluster import health
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.emulator.change_log import ChangeLog
from harness.errors import BadInput, ExitCode, Inconclusive, NothingToDo, OvnswapError, StepFailed
from harness.procedures.diagnosis.northd_query import add_northd_report
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.rules.client_ports import add_port_probes
from harness.procedures.steps.leadership import TRANSFER_TIMEOUT
from harness.procedures.stop import live
from harness.procedures.stop.checks import check_deletion, is_allowed, resolve_nodes, select_members
from harness.procedures.stop.live import ReplicationWatch
from harness.report import json_data, status_text
from harness.report.status import IncompleteChange, StatusReport, build_status_report
from harness.report.stop_verdict import format_stop_verdict
from harness.runner.end_check import wait_until_settled
from harness.runner.runner import Runner
from harness.shell.cmdline.arguments import APPLIES_CHANGE, CLUSTER_OPTIONS, split_ovnswap_arguments
from harness.shell.errors import Unknown
from harness.util.durations import parse_seconds

_STOP_OPTIONS = {*CLUSTER_OPTIONS, "--yes", "--wait", "--hold", "--output", "--accept-stall", "--quick", "--permanent"}
_CHANGE_OPTIONS = {*CLUSTER_OPTIONS, "--yes", "--with", "--unattended", "--backups", "--journal", "--report"}
_DEFAULT_HOLD = "15m"

# --accept-finding concerns logs and file checks, which this program does not read.
_OPTIONS = {*CLUSTER_OPTIONS, "--exit-code", "--output", "--verbose", "--accept-finding"}
_FORMATS = ("text", "wide", "json")


@dataclass(frozen=True, slots=True)
class _StopCommand:
    is_apply: bool
    names: tuple[str, ...]
    wait: float
    form: str
    flags: frozenset[str]
    hold: float


async def run_ovnswap(changes: ChangeLog, words: Sequence[str]) -> tuple[int, str]:
    """Run ``ovnswap WORDS`` on the lab, and return the exit code and the output.

    Raises :class:`Unknown` for a command or an option that the lab does not support.
    """
    changes.clock.begin_request()
    if tuple(words[:2]) == ("lock", "release"):
        changes.reserved_until.clear()
        return int(ExitCode.OK), ""
    try:
        if tuple(words[:1]) == ("status",):
            return _run_status(changes, words)
        if APPLIES_CHANGE.match(shlex.join(["ovnswap", *words])):
            return int(ExitCode.OK), _apply_change(changes, words)
        command = _parse(words)
        checks = await _poll(changes, command)
    except OvnswapError as error:
        return int(error.exit_code), f"ovnswap: {error}\n"
    code = ExitCode.OK if is_allowed(checks) else ExitCode.REFUSED
    return int(code), format_stop_verdict(command.names, checks, command.form) + "\n"


def _apply_change(changes: ChangeLog, words: Sequence[str]) -> str:
    """Run the guarded procedure for ``apply remove``, ``add`` or ``replace``, and return the output."""
    arguments, options = split_ovnswap_arguments(words)
    executor = changes.plan_executor
    if unsupported := [*sorted(options.keys() - _CHANGE_OPTIONS), *arguments[3:]]:
        raise Unknown(f"ovnswap {shlex.join(words)}: the lab does not support {unsupported[0]}")
    if executor is None:
        raise Unknown(f"ovnswap {shlex.join(words)}: supported only in a script or runbook")
    if len(arguments) != 3 or bool(options.get("--with")) != (arguments[1] == PlanVerb.REPLACE):
        raise BadInput(f"invalid arguments: {shlex.join(words)}", todo=f"see ovnswap apply {arguments[1]} -h")
    if options.get("--backend") != "kube":
        raise BadInput("apply changes your cluster only with --backend kube", todo="add it to the command")
    request = PlanRequest(ProcedureName.GUARDED, arguments[1], arguments[2], options.get("--with", ""))
    try:
        plan = build_plan(request, executor.view(), executor.files)
    except NothingToDo as done:
        if "--unattended" not in options:
            raise
        return f"nothing to do: {done.seen}\n"
    try:
        Runner(executor, plan).run()
    except StepFailed, Inconclusive:
        changes.stopped_request = request
        raise
    changes.stopped_request = None
    wait_until_settled(executor)
    if problems := health.all_problems(executor.view()):
        raise OvnswapError(f"all steps completed, but a problem remains: {problems[0]}")
    return f"done: {request.description}\n"


def _parse(words: Sequence[str]) -> _StopCommand:
    unsupported = Unknown(
        f"ovnswap {shlex.join(words)}: the lab supports only apply remove|add|replace|stop, check stop and status"
    )
    arguments, options = split_ovnswap_arguments(words)
    if options.keys() - _STOP_OPTIONS:
        raise unsupported
    form = options.get("--output", "text")
    if arguments[:2] not in (["check", "stop"], ["apply", "stop"]) or form not in ("text", "json"):
        raise unsupported
    _require_kube_backend(options.get("--backend", "kube"))
    wait = parse_seconds(options.get("--wait", "0"))
    hold = parse_seconds(options.get("--hold", _DEFAULT_HOLD))
    if wait is None or hold is None or not arguments[2:]:
        raise BadInput(f"invalid arguments: {shlex.join(words)}", todo="use: ovnswap check stop NODE... [--wait 10m]")
    return _StopCommand(arguments[0] == "apply", tuple(arguments[2:]), wait, form, frozenset(options), hold=hold)


async def _poll(changes: ChangeLog, command: _StopCommand) -> list[Check]:
    cluster, clock = changes.cluster, changes.clock
    deadline = cluster.now() + command.wait
    while True:
        checks = await _check(changes, command)
        if command.is_apply and is_allowed(checks):
            checks = await _move_leaders(changes, command)
        if is_allowed(checks) or cluster.now() >= deadline:
            return checks
        before = cluster.now()
        await clock.sleep(min(live.POLL_INTERVAL, deadline - before))
        if cluster.now() == before:  # lint runs on a frozen clock, so the answer cannot change.
            return checks


async def _check(changes: ChangeLog, command: _StopCommand) -> list[Check]:
    cluster, accept_stall = changes.cluster, "--accept-stall" in command.flags
    view = cluster.view()
    nodes = resolve_nodes(view, command.names)
    if "--permanent" in command.flags:
        return check_deletion(view, nodes, cluster.files)
    if refusals := _check_reservations(changes, [node.name for node in select_members(view, nodes)]):
        return refusals
    if "--quick" in command.flags:
        return live.check_stop_quickly(view, nodes, accept_stall=accept_stall)
    checks = live.check_stop_once(cluster, command.names, accept_stall=accept_stall)
    if not is_allowed(checks) or not select_members(view, nodes):
        return checks
    watch = ReplicationWatch()
    for pause in live.observe(cluster, watch):
        await changes.clock.sleep(pause)
    return live.check_stop_once(cluster, command.names, slow_hosts=watch.slow_hosts, accept_stall=accept_stall)


def _check_reservations(changes: ChangeLog, members: Sequence[str]) -> list[Check]:
    """Refuse to stop ``members`` while the lock is reserved for another node whose shutdown is still pending."""
    for node, until in changes.reserved_until.items():
        is_reserved = changes.cluster.now() < until and changes.power.find_pending(node) is not None
        if is_reserved and members and node not in members:
            why = "two members could go down at the same time"
            return [Check("LOCK", REFUSED, f"locked until {node} has rebooted", why, "wait for that reboot")]
    return []


async def _move_leaders(changes: ChangeLog, command: _StopCommand) -> list[Check]:
    """Do the work of :func:`node_stop.prepare_stop`, but wait on the lab's clock, which the script shares."""
    cluster, clock = changes.cluster, changes.clock
    view = cluster.view()
    if members := select_members(view, resolve_nodes(view, command.names)):
        await clock.within(TRANSFER_TIMEOUT, lambda: live.request_transfers(cluster, members))
        await clock.sleep(live.find_checker_delay(view, members))
        await clock.within(live.SETTLE_TIMEOUT, lambda: live.has_settled(cluster.view(), members))
    checks = live.check_stop_once(cluster, command.names, accept_stall="--accept-stall" in command.flags)
    if members:
        checks = [*checks, live.check_leaders(cluster.view(), members)]
    if is_allowed(checks):
        changes.reserved_until |= {member.name: cluster.now() + command.hold for member in members}
    return checks


def _run_status(changes: ChangeLog, words: Sequence[str]) -> tuple[int, str]:
    """Return the exit code and the output of ``ovnswap WORDS``. Raise :class:`Unknown` for an unsupported argument."""
    arguments, options = split_ovnswap_arguments(words)
    form = options.get("--output", "text")
    unsupported = [*sorted(options.keys() - _OPTIONS), *arguments[1:]]
    if form not in _FORMATS:
        unsupported.append(f"--output {form}")
    if unsupported:
        raise Unknown(f"ovnswap {shlex.join(words)}: the lab does not support {unsupported[0]}")
    _require_kube_backend(options.get("--backend", "kube"))
    report = _build_report(changes)
    if form == "json":
        output = json_data.dump(json_data.status_data(report, "the lab", ()))
    else:
        output = "\n".join(status_text.status_lines(report, wide=form == "wide" or "--verbose" in options))
    is_refused = "--exit-code" in options and not report.is_safe_to_change
    return int(ExitCode.REFUSED if is_refused else ExitCode.OK), output.rstrip("\n") + "\n"


def _require_kube_backend(backend: str) -> None:
    """Raise :class:`BadInput` for a backend that would check a temporary, healthy lab on the user's machine."""
    if backend != "kube":
        raise BadInput(f"--backend {backend} does not check your cluster", todo="use --backend kube")


def _build_report(changes: ChangeLog) -> StatusReport:
    view = add_port_probes(changes.cluster, changes.cluster.view())
    view = add_northd_report(changes.cluster, view)
    files = {node.name: changes.cluster.files(node.name) for node in view.nodes}
    change = None
    if (request := changes.stopped_request) is not None:
        nodes = (request.node, request.spare)
        change = IncompleteChange(f"{request.description}; stopped", "ovnswap resume", nodes=nodes)
    return build_status_report(view, files, change)
