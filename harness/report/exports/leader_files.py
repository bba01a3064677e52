"""Add a file check before each printed leadership transfer that can restart the leader.

The printed commands cannot know which member will lead, and one transfer can pass the leadership to the sender of the
next one. They therefore check every pod that a command may ask to transfer.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Pod
from harness.cluster.transfer_risk import can_transfer_stop_leader
from harness.procedures import safety_rules
from harness.procedures.steps import RemoveStale, RestartPod, Step, command_lines
from harness.report.exports import check_commands
from harness.util.quoting import clean
from harness.util.tagged_text import find_tag, has_tag, tag


@dataclass(frozen=True)
class TransferLoop:
    """The tag of a command that waits for healthy members, and then asks any leader on ``nodes`` to transfer."""

    nodes: tuple[str, ...]


def check_leader_files(view: ClusterView, pod: str, node: str, databases: Sequence[Database] = DATABASES) -> str:
    """Return the check of the files in ``pod``, which runs on ``node`` and may be asked to transfer leadership."""
    rule = safety_rules.FILES_INTACT
    problem = (
        f"the files on {node} are damaged or could not be checked, and a leadership transfer can restart its servers "
        f"-> follow ovnswap explain {rule.id}"
    )
    test = check_commands.stop_unless(check_commands.are_files_intact(view, pod, databases), rule, problem)
    return tag(f"{test}  # {rule.id}: check the database files on {clean(node)}, and stop if this prints STOP", rule)


def add_leader_file_checks(
    step: Step, view: ClusterView, commands: Sequence[str], serving: Sequence[Pod]
) -> tuple[str, ...]:
    """Return ``commands`` with a check of each leader or ``serving`` pod before its first transfer, if it has none."""
    if not can_transfer_stop_leader(view):
        return tuple(commands)
    # A repair has renamed the files that it rebuilds.
    rebuilt = step.databases if isinstance(step, RestartPod) else ()
    databases = [database for database in DATABASES if database.value not in rebuilt]
    # A pod that was kicked from one database is not Ready, but can still lead the other one.
    leaders = {leader[0] for database in databases if (leader := view.leader(database)) is not None}
    running = [pod for pod in view.pods_of(CENTRAL) if pod in serving or (pod.active and pod.node in leaders)]
    guarded = _check_before_own_kick(step, view, running)
    for command in commands:
        senders = [pod for pod in running if _may_transfer(view, pod, command)]
        unchecked = [pod for pod in senders if not _is_checked(view, pod, databases, guarded)]
        added = [check_leader_files(view, pod.name, pod.node or "", databases) for pod in unchecked]
        waits = [index for index, line in enumerate(guarded) if _is_health_wait(line)]
        if added and waits and find_tag(command, TransferLoop) is None:
            # Repeat the latest wait after the checks, because checking a large file can take a minute.
            latest = waits[-1]
            guarded[latest:latest] = [guarded[latest], *added]
        else:
            guarded += added
        guarded.append(command)
    return tuple(guarded)


def _check_before_own_kick(step: Step, view: ClusterView, running: Sequence[Pod]) -> list[str]:
    """Return the check of a leader to which a repair sends its own kick, because that kick makes it transfer."""
    if not isinstance(step, RemoveStale):
        return []
    recipient = command_lines.find_leader_pod_name(view, step.database)
    pods = [pod for pod in running if pod.name == recipient and pod.node == step.node]
    return [check_leader_files(view, pod.name, step.node, (step.database,)) for pod in pods]


def _may_transfer(view: ClusterView, pod: Pod, command: str) -> bool:
    if (loop := find_tag(command, TransferLoop)) is not None:
        return pod.node in loop.nodes
    return any(command_lines.transfer_leadership(view, pod.name, database) in command for database in DATABASES)


def _is_checked(view: ClusterView, pod: Pod, databases: Sequence[Database], commands: Sequence[str]) -> bool:
    test = check_commands.are_files_intact(view, pod.name, databases)
    return any(command.startswith(test) for command in commands)


def _is_health_wait(command: str) -> bool:
    return has_tag(command, safety_rules.OTHERS_HEALTHY, safety_rules.REPAIR_HEALTHY)
