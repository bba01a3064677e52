"""``ovnswap check stop`` and ``ovnswap apply stop``: decide whether nodes may go down, and prepare their stop."""

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial

import click

from harness.cli.help_text import SectionCommand
from harness.cli.options.common import accept_option, combine_options, output_options, run_options, source_options
from harness.cli.options.completion import complete_members
from harness.errors import BadInput, ExitCode, OvnswapError
from harness.util.durations import parse_seconds
lazy from harness.cli.inputs import kubeconfig, new_cluster, snapshot
lazy from harness.cli.inputs.cluster_source import ClusterSource
lazy from harness.cli.inputs.files import has_path_syntax, select_input_paths, suggesting_path
lazy from harness.cli.output import check_writable, print_message, write_with_fallback
lazy from harness.cli.suggestions import add_cluster_arguments
lazy from harness.cluster.preflight import OK, REFUSED, WARN, Check
lazy from harness.operations.node_stop import LOCK, StopRequest, check_cluster_stop, prepare_cluster_stop
lazy from harness.procedures.stop import checks as stop_checks
lazy from harness.procedures.stop.live import POLL_INTERVAL, check_live_stop, check_stop_quickly, prepare_stop
lazy from harness.report.run_live import Heartbeat
lazy from harness.report.stop_verdict import format_stop_verdict

MIN_HOLD_SECONDS, MAX_HOLD_SECONDS = 60, 86400
"""The range of ``--hold``. A shorter reservation could expire before the command has finished."""


class _Duration(click.ParamType):  # type: ignore[type-arg]  # Older click releases have no type parameter.
    name = "duration"

    def convert(self, value: str | float, param: click.Parameter | None, ctx: click.Context | None) -> float:
        seconds = parse_seconds(str(value))
        if seconds is None:
            self.fail(f"{value!r} is not a duration such as 90s, 10m or 1h.", param, ctx)
        return seconds


_nodes_argument = click.argument("targets", metavar="NODE...", nargs=-1, required=True, shell_complete=complete_members)
_wait_option = click.option(
    "--wait", type=_Duration(), default=0, help="Repeat the checks until they pass, for at most this long, such as 10m."
)
_stall_option = click.option(
    "--accept-stall", is_flag=True, help="Allow the stop of one of at most two members. Writes stop until it is back."
)


@dataclass(frozen=True, slots=True)
class _Answer:
    """The checks of a stop, and the lines that describe their input."""

    checks: list[Check]
    source_lines: Sequence[str] = ()


@click.command("stop", cls=SectionCommand)
@combine_options(_nodes_argument, _wait_option, _stall_option, accept_option)
@click.option(
    "--quick", is_flag=True, help="For polling: skip the file checks and the observation. Then use apply stop."
)
@click.option(
    "--permanent",
    is_flag=True,
    help="Check that the machines may be deleted: they have no member and no last copy.",
)
@combine_options(source_options, output_options("text", "json"))
@click.pass_context
def check_stop(context: click.Context, /, targets: tuple[str, ...], wait: float, **_: object) -> None:
    """Check whether the nodes may go down now, for example for a reboot.

    Both databases must keep quorum with caught-up voters, no change may be in progress, and each stopped member must
    be able to start again, unless it is already down. A node without a member may always stop. To check a cluster file,
    pass it after the nodes.

    Exit codes: 0 the nodes may stop, 3 they may not.
    """
    check_writable(context.params["path"])
    names = _move_files_to_source(context, targets)
    source = ClusterSource.from_context(context)
    with suggesting_path(names[1:]):
        source.require_cluster()
    request = _build_request(context, names, source)
    if source.backend is None and wait:
        raise BadInput("--wait needs a live cluster", why="input files do not change", todo="use --backend kube")
    if source.backend is None:
        answer = _check_files(source, request)
    elif source.is_cluster:
        answer = _poll_cluster(partial(_check_cluster, source, request), wait)
    else:
        answer = _poll_lab(source, request, wait, prepare=False)
    _report(context, names, answer)


@click.command("stop", cls=SectionCommand)
@combine_options(_nodes_argument, _wait_option, _stall_option, accept_option)
@click.option(
    "--hold",
    type=_Duration(),
    default="15m",
    show_default=True,
    help="kube: reserve the lock until the nodes have rebooted, but for at most this long.",
)
@click.option("-y", "--yes", is_flag=True, hidden=True)  # Other verbs need it in scripts, so accept it here too.
@combine_options(run_options, output_options("text", "json"))
@click.pass_context
def apply_stop(context: click.Context, /, targets: tuple[str, ...], wait: float, hold: float, **_: object) -> None:
    """Prepare the nodes to go down. This does not stop them.

    The command makes the checks of `ovnswap check stop`, moves the leaderships to other members, and reserves the
    cluster's lock, so that no other node may stop and no change may start. It does not ask for confirmation.

    Exit codes: 0 the nodes may stop, 3 they may not.
    """
    check_writable(context.params["path"])
    if not MIN_HOLD_SECONDS <= hold <= MAX_HOLD_SECONDS:
        raise BadInput(f"--hold is out of range: {hold:g} s", todo="use a duration from 1m to 24h")
    names = _move_files_to_source(context, targets)
    source = ClusterSource.from_context(context, modifies_cluster=True)
    source.require_backend()
    if source.files and not source.stated_file:
        todo = "use --backend kube without files, or check the file with `ovnswap check stop`"
        raise BadInput("apply stop needs a live cluster", why="it moves leaderships and takes the lock", todo=todo)
    request = _build_request(context, names, source)
    if source.is_cluster:
        answer = _poll_cluster(partial(_prepare_cluster, source, request, math.ceil(hold)), wait)
    else:
        answer = _poll_lab(source, request, wait, prepare=True)
    _report(context, names, answer)


def _build_request(context: click.Context, names: tuple[str, ...], source: ClusterSource) -> StopRequest:
    flags = (bool(context.params.get(name)) for name in ("accept_stall", "quick", "permanent"))
    return StopRequest(names, source.options.accepted, *flags)


def _move_files_to_source(context: click.Context, arguments: Sequence[str]) -> tuple[str, ...]:
    """Return the node names in ``arguments``, and pass the other arguments on as input files.

    A file may have the name of a node. It must not take that node's place, because the node would not be checked.
    """
    if context.get_parameter_source("backend") is click.core.ParameterSource.COMMANDLINE:
        files = tuple(filter(has_path_syntax, arguments))
    else:
        files = select_input_paths(arguments, context.params["froms"])
    names = tuple(word for word in arguments if word not in files)
    if not names:
        raise BadInput(
            f"missing node name: {files[0]} is a file", todo=f"put the node before the file: NODE {files[0]}"
        )
    context.params["froms"] = (*context.params["froms"], *files)
    if files:
        context.set_parameter_source("froms", click.core.ParameterSource.COMMANDLINE)
    return names


def _check_files(source: ClusterSource, request: StopRequest) -> _Answer:
    found = snapshot.read(source)
    with suggesting_path(name for name in request.names if found.view.node(name) is None):
        nodes = stop_checks.resolve_nodes(found.view, request.names)
    if request.is_permanent:
        checks = [*stop_checks.check_deletion(found.view, nodes, (found.files or {}).get), *_refuse_old_input(found)]
    else:
        checks = stop_checks.check_stop(found.view, nodes, found.files, accept_stall=request.accept_stall)
        if stop_checks.select_members(found.view, nodes):
            checks = _limit_to_input(checks, found)
    return _Answer(checks, snapshot.source_lines(found))


def _refuse_old_input(found: snapshot.ClusterSnapshot) -> list[Check]:
    seen = f"the input is {found.age} old"
    refusal = Check("INPUT", REFUSED, seen, "the cluster may have changed", stop_checks.COLLECT_ADVICE)
    return [refusal] if found.age else []


def _limit_to_input(checks: list[Check], found: snapshot.ClusterSnapshot) -> list[Check]:
    """Return ``checks`` with the refusals and warnings for everything that input files cannot show."""
    passed = [check for check in checks if (check.id, check.verdict) == (stop_checks.RESTART, OK)]
    restarting = {found.view.name_at(host) for check in passed for host in check.hosts}
    if not found.has_file_checks or not restarting <= found.checked_nodes:
        seen = "the input does not show that the database files were verified"
        if unchecked := sorted(restarting - found.checked_nodes):
            seen += f" on {', '.join(unchecked)}"
        refusal = Check(stop_checks.RESTART, REFUSED, seen, "a damaged file is only noticed at the next start")
        checks = [check for check in checks if check.id != stop_checks.RESTART]
        checks.append(replace(refusal, todo=stop_checks.COLLECT_ADVICE))
    checks += _refuse_old_input(found)
    why = "another caller may be about to stop a node or start a change"
    return [*checks, Check(LOCK, WARN, "input files do not show the lock", why, "use --backend kube to check it")]


def _check_cluster(source: ClusterSource, request: StopRequest) -> _Answer:
    with kubeconfig.open_cluster(source.options) as executor:
        return _Answer(check_cluster_stop(executor, request))


def _prepare_cluster(source: ClusterSource, request: StopRequest, hold_seconds: int) -> _Answer:
    def report_wait(seconds: float) -> None:
        print_message(f"[{seconds:6.1f} s] waiting for the checks of the members and for the leadership transfers")

    with kubeconfig.open_cluster(source.options, modifies_cluster=True) as executor, Heartbeat(report_wait):
        return _Answer(prepare_cluster_stop(executor, request, hold_seconds))


def _poll_cluster(attempt: Callable[[], _Answer], wait: float) -> _Answer:
    """Repeat ``attempt`` until it allows the stop. Each attempt connects again, so no file check is reused."""

    def try_once() -> _Answer:
        try:
            return attempt()
        except BadInput:
            raise
        except OvnswapError as error:  # The API server may be on the node that is rebooting.
            return _Answer([Check("API", REFUSED, error.seen, error.why, error.todo)])

    return _poll(try_once, wait, time.monotonic, time.sleep)


def _poll_lab(source: ClusterSource, request: StopRequest, wait: float, *, prepare: bool) -> _Answer:

    def attempt() -> _Answer:
        view, accept_stall = lab.view(), request.accept_stall
        nodes = stop_checks.resolve_nodes(view, request.names)
        if request.is_permanent:
            checks = stop_checks.check_deletion(replace(view, accepted=request.accepted), nodes, lab.files)
        elif request.is_quick:
            checks = check_stop_quickly(view, nodes, accept_stall=accept_stall)
        else:
            checks = check_live_stop(lab, request.names, accept_stall=accept_stall)
        if prepare and stop_checks.is_allowed(checks):
            checks = prepare_stop(lab, request.names, accept_stall=accept_stall)
        return _Answer(checks, [f"input:   {source.describe()}"])

    with new_cluster.open_lab(source) as lab:
        return _poll(attempt, wait, lab.now, lab.sleep)


def _poll(
    attempt: Callable[[], _Answer], wait: float, now: Callable[[], float], sleep: Callable[[float], None]
) -> _Answer:
    deadline, reported = now() + wait, ""
    while True:
        answer = attempt()
        refusals = [check for check in answer.checks if check.verdict == REFUSED]
        if not refusals or now() >= deadline:
            return answer
        if refusals[0].id != reported:
            reported = refusals[0].id
            print_message(f"waiting up to {deadline - now():.0f} s: {refusals[0].seen}")
        sleep(max(0.0, min(POLL_INTERVAL, deadline - now())))


def _report(context: click.Context, names: Sequence[str], answer: _Answer) -> None:
    form = context.params["form"]
    text = format_stop_verdict(names, answer.checks, form, add_cluster_arguments)
    if form != "json" and answer.source_lines:
        text = "\n".join([text, "", *answer.source_lines])
    write_with_fallback(text, context.params["path"], folds=form != "json")
    if not stop_checks.is_allowed(answer.checks):
        context.exit(ExitCode.REFUSED)
