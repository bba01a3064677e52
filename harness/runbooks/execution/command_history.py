"""Group the requests of a fault-free run by the command that sent them."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.nodes.containers import CallSite
from harness.procedures.steps import Step
from harness.runbooks.execution.observed_steps import StepObserver
from harness.runbooks.execution.program import PreparedProgram

_CLUSTER_COMMAND = re.compile(r"(?:kubectl|ssh|helm|talosctl|ovnswap) ")


@dataclass(slots=True)
class ExecutedCommand:
    """One execution of a cluster command or a sleep, or one request that a client library sent.

    Attributes:
        source: The command's start time, text (``typed``) and source line.
        site: The command's text and call stack, which are the same for each poll of a loop.
        requests: The requests that the command sent, as far as the lab records them.
        steps: The effects of these requests on the cluster.
        min_ready_seconds: The new ``minReadySeconds`` of each workload for which the command changed it.
    """

    source: RecordedRequest
    site: CallSite
    requests: list[RecordedRequest] = field(default_factory=list)
    steps: list[Step] = field(default_factory=list)
    min_ready_seconds: dict[str, int] = field(default_factory=dict)


def list_executed_commands(
    history: Sequence[RecordedRequest], program: PreparedProgram, observer: StepObserver
) -> tuple[ExecutedCommand, ...]:
    """Return the commands in ``history``, which is :attr:`ChangeLog.history`."""
    commands: list[ExecutedCommand] = []
    latest: dict[CallSite, ExecutedCommand] = {}
    for entry in history:
        is_cluster_command = _CLUSTER_COMMAND.match(entry.typed) is not None
        is_sleep = entry.typed.startswith("sleep ")
        if not (entry.what or is_cluster_command or is_sleep):
            continue  # The entry only announces a source line, such as the start of an Ansible task.
        site = (entry.typed if is_cluster_command or is_sleep else entry.what), entry.lines, entry.files
        command = latest.get(site)
        if command is None or not (entry.what and is_cluster_command):
            source = command.source if command else program.to_display_location(program.locate_request(entry))
            command = latest[site] = ExecutedCommand(replace(source, at=entry.at, typed=site[0]), site)
            commands.append(command)
        if entry.what:
            command.requests.append(entry)
        if entry.number:
            observed = (step for number, step in observer.observed_steps if number == entry.number)
            command.steps += [step for step in observed if not step.read_only]
            command.min_ready_seconds |= observer.min_ready_seconds.get(entry.number, {})
    return tuple(commands)
