"""The lab's ``ovnswap`` program, which runs ``check stop`` and ``apply stop`` for a maintenance script.

It uses the checks of the real commands. A script is the only client of its lab, so there is no lock.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import dataclass

from harness.addons.lab.change_log import ChangeLog
from harness.addons.lab.shell.interpreter import Unknown
from harness.cluster.preflight import Check
from harness.errors import BadInput, ExitCode
from harness.procedures import _node_stop as node_stop
from harness.procedures._replication_watch import ReplicationWatch
from harness.procedures._stop_checks import is_allowed, resolve_nodes, select_members
from harness.procedures.steps.leadership import TRANSFER_TIMEOUT
from harness.report._stop_verdict import format_stop_verdict
from harness.util._durations import parse_seconds

_VALUE_OPTIONS = (
    "--wait",
    "--hold",
    "--backend",
    "--context",
    "--allow-cluster",
    "--kubeconfig",
    "--namespace",
    "--output",
)
_SHORT_OPTIONS = {"-n": "--namespace", "-o": "--output"}
_FLAGS = ("-y", "--yes")


@dataclass(frozen=True, slots=True)
class _StopCommand:
    is_apply: bool
    names: tuple[str, ...]
    wait: float
    form: str


async def run_ovnswap(changes: ChangeLog, words: Sequence[str]) -> tuple[int, str]:
    """Run ``ovnswap WORDS`` on the lab, and return the exit code and the output.

    Raises :class:`Unknown` for a command or an option that the lab does not support.
    """
    changes.clock.begin_request()
    if tuple(words[:2]) == ("lock", "release"):
        return int(ExitCode.OK), ""
    try:
        command = _parse(words)
        checks = await _poll(changes, command)
    except BadInput as error:
        return int(ExitCode.USAGE), f"ovnswap: {error}\n"
    code = ExitCode.OK if is_allowed(checks) else ExitCode.REFUSED
    return int(code), format_stop_verdict(command.names, checks, command.form) + "\n"


def _parse(words: Sequence[str]) -> _StopCommand:
    unsupported = Unknown(f"ovnswap {shlex.join(words)}: the lab supports only check stop and apply stop on a cluster")
    arguments, options, remaining = [], {}, iter(words)
    for word in remaining:
        name, separator, value = word.partition("=")
        name = _SHORT_OPTIONS.get(name, name)
        if name in _VALUE_OPTIONS:
            options[name] = value if separator else next(remaining, "")
        elif word.startswith("-") and word not in _FLAGS:
            raise unsupported
        elif word not in _FLAGS:
            arguments.append(word)
    form = options.get("--output", "text")
    if arguments[:2] not in (["check", "stop"], ["apply", "stop"]) or form not in ("text", "json"):
        raise unsupported
    if options.get("--backend", "kube") != "kube":
        # On the user's machine, this would check a temporary lab and allow every stop.
        raise BadInput(f"--backend {options['--backend']} does not check your cluster", todo="use --backend kube")
    wait = parse_seconds(options.get("--wait", "0"))
    if wait is None or not arguments[2:]:
        raise BadInput(f"invalid arguments: {shlex.join(words)}", todo="use: ovnswap check stop NODE... [--wait 10m]")
    return _StopCommand(arguments[0] == "apply", tuple(arguments[2:]), wait, form)


async def _poll(changes: ChangeLog, command: _StopCommand) -> list[Check]:
    cluster, clock = changes.cluster, changes.clock
    deadline = cluster.now() + command.wait
    while True:
        checks = node_stop.check_stop_once(cluster, command.names)
        view = cluster.view()
        if is_allowed(checks) and select_members(view, resolve_nodes(view, command.names)):
            watch = ReplicationWatch()
            for pause in node_stop.observe(cluster, watch):
                await clock.sleep(pause)
            checks = node_stop.check_stop_once(cluster, command.names, slow_hosts=watch.slow_hosts)
        if command.is_apply and is_allowed(checks):
            checks = await _move_leaders(changes, command.names)
        if is_allowed(checks) or cluster.now() >= deadline:
            return checks
        before = cluster.now()
        await clock.sleep(min(node_stop.POLL_INTERVAL, deadline - before))
        if cluster.now() == before:  # lint runs on a frozen clock, so the answer cannot change.
            return checks


async def _move_leaders(changes: ChangeLog, names: Sequence[str]) -> list[Check]:
    """Do the work of :func:`node_stop.prepare_stop`, but wait on the lab's clock, which the script shares."""
    cluster, clock = changes.cluster, changes.clock
    view = cluster.view()
    members = select_members(view, resolve_nodes(view, names))
    if not members:
        return node_stop.check_stop_once(cluster, names)
    await clock.within(TRANSFER_TIMEOUT, lambda: node_stop.request_transfers(cluster, members))
    await clock.within(node_stop.SETTLE_TIMEOUT, lambda: node_stop.has_settled(cluster.view(), members))
    return [*node_stop.check_stop_once(cluster, names), node_stop.check_leaders(cluster.view(), members)]
