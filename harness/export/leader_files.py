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
from harness.procedures.rules import files_intact, printed
from harness.procedures.rules.printed import RuleCheck
from harness.procedures.steps import RemoveStale, RestartPod, Step, command_lines
from harness.procedures.steps.command_comments import StepCommand
from harness.util.quoting import clean

PrintedCommand = StepCommand | RuleCheck
"""A step's own command, or a check that an export adds. ``str()`` returns the line to print."""


@dataclass(frozen=True, slots=True)
class TransferLoop(RuleCheck):
    """A command that waits for healthy members, and then asks any leader on ``nodes`` to transfer."""

    nodes: tuple[str, ...]


def check_leader_files(view: ClusterView, pod: str, node: str, databases: Sequence[Database] = DATABASES) -> RuleCheck:
    """Return the check of the files in ``pod``, which runs on ``node`` and may be asked to transfer leadership."""
    rule = safety_rules.FILES_INTACT
    problem = (
        f"the files on {node} are damaged or could not be checked, and a leadership transfer can restart its servers "
        f"-> follow ovnswap explain {rule.id}"
    )
    test = printed.stop_unless(files_intact.are_files_intact(view, pod, databases), rule, problem)
    return RuleCheck(rule.id, test, f"check the database files on {clean(node)}, and stop if this prints STOP")


def add_leader_file_checks(
    step: Step, view: ClusterView, commands: Sequence[PrintedCommand], serving: Sequence[Pod]
) -> tuple[PrintedCommand, ...]:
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
        if added and waits and not isinstance(command, TransferLoop):
            # Repeat the latest wait after the checks, because checking a large file can take a minute.
            latest = waits[-1]
            guarded[latest:latest] = [guarded[latest], *added]
        else:
            guarded += added
        guarded.append(command)
    return tuple(guarded)


def _check_before_own_kick(step: Step, view: ClusterView, running: Sequence[Pod]) -> list[PrintedCommand]:
    """Return the check of a leader to which a repair sends its own kick, because that kick makes it transfer."""
    if not isinstance(step, RemoveStale):
        return []
    recipient = command_lines.find_leader_pod_name(view, step.database)
    pods = [pod for pod in running if pod.name == recipient and pod.node == step.node]
    return [check_leader_files(view, pod.name, step.node, (step.database,)) for pod in pods]


def _may_transfer(view: ClusterView, pod: Pod, command: PrintedCommand) -> bool:
    if isinstance(command, TransferLoop):
        return pod.node in command.nodes
    return any(command_lines.transfer_leadership(view, pod.name, database) in str(command) for database in DATABASES)


def _is_checked(view: ClusterView, pod: Pod, databases: Sequence[Database], commands: Sequence[PrintedCommand]) -> bool:
    test = files_intact.are_files_intact(view, pod.name, databases)
    return any(str(command).startswith(test) for command in commands)


def _is_health_wait(command: PrintedCommand) -> bool:
    health_rules = (safety_rules.OTHERS_HEALTHY.id, safety_rules.REPAIR_HEALTHY.id)
    return isinstance(command, RuleCheck) and command.rule_id in health_rules
