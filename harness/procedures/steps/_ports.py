"""The step that deletes the outdated ports which a restore or a recovery has brought back."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from harness.cluster import ClusterView, Database, NodeFiles
from harness.cluster._port_rules import SuspectPort
from harness.errors import OvnswapError, StepFailed
from harness.executor import Executor, PortAccess, Reply, WaitTimeout, find_port_access
from harness.procedures.steps import command_lines as lines
from harness.procedures.steps._port_client import PortClient, find_suspects
from harness.procedures.steps.base import Problem, Step
from harness.util.phrases import count_noun
from harness.util.quoting import word
from harness.util.tagged_text import tag

MAX_ATTEMPTS = 3
LEADER_TIMEOUT = 90.0
MAX_LISTED_PORTS = 20
"""The number of ports that text output names if the operator does not have to act on them."""

RISK = "nb may contain ports of deleted or re-created pods, which make other pods unreachable"
MANUAL_CHECK = "After the last step, run ovnswap verify, which prints a command to delete each one"


def format_delete_command(view: ClusterView, suspect: SuspectPort) -> str:
    """Return a command that deletes the port. It uses the UUID, so it cannot delete a newer port of the same name."""
    return lines.run_on_leader(view, Database.NB, f"ovn-nbctl --if-exists lsp-del {word(suspect.port.uuid)}")


def list_ports(label: str, suspects: Sequence[SuspectPort]) -> Iterator[str]:
    """Yield a line for each of the first ports, and one that counts the others."""
    for suspect in suspects[:MAX_LISTED_PORTS]:
        yield f"{label} {suspect}"
    if len(suspects) > MAX_LISTED_PORTS:
        yield f"{label} {count_noun(len(suspects) - MAX_LISTED_PORTS, 'more port')}"


@dataclass(eq=False)
class PortReport:
    """The result of :class:`RemoveOutdatedPorts`, which is attached to its reply as a tag.

    ``kept`` has the ports in doubt, each with the command that deletes it. ``unchecked`` is the reason why the check is
    incomplete, or "".
    """

    deleted: list[SuspectPort] = field(default_factory=list)
    kept: list[tuple[SuspectPort, str]] = field(default_factory=list)
    unchecked: str = ""

    def format_lines(self) -> Iterator[str]:
        if self.unchecked:
            yield f"NOT CHECKED: {self.unchecked}"
            yield f"{RISK}. To list them: ovnswap verify"
        if self.deleted or self.kept or not self.unchecked:
            yield f"{count_noun(len(self.deleted), 'outdated port')} deleted, {len(self.kept)} in doubt"
        yield from list_ports("deleted", self.deleted)
        for suspect, command in self.kept:
            yield f"IN DOUBT: kept {suspect}. To delete it: {command}"

    def as_dict(self) -> dict[str, Any]:
        return {
            "deleted": [_serialize(suspect) for suspect in self.deleted],
            "inDoubt": [{**_serialize(suspect), "command": command} for suspect, command in self.kept],
            "notChecked": self.unchecked or None,
        }


def _serialize(suspect: SuspectPort) -> dict[str, Any]:
    port = suspect.port
    return {"name": port.name, "switch": port.switch.name, "addresses": list(port.addresses), "reason": suspect.reason}


@dataclass(frozen=True)
class RemoveOutdatedPorts(Step):
    """Delete the pod ports in nb whose addresses Kubernetes no longer assigns to them.

    The reply names the ports in doubt, which are kept, and anything that could not be checked. The step fails only if
    it has found an outdated port and cannot delete it. The printed command only displays a warning.
    """

    heading = "delete outdated ports from nb"
    undone = "nothing to undo: kube-ovn-controller re-creates the missing ports of running pods"
    done = "you have read the warning about outdated ports"
    unseen = True
    ends_itself = True

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        warning = f"WARNING: {RISK}. This command does not delete them. {MANUAL_CHECK}."
        return (f"echo {word(warning)}",)

    def idle(self, view: ClusterView, files: Callable[[str], NodeFiles]) -> bool:
        return True

    def blocked(self, view: ClusterView) -> Problem | None:
        return Problem("nb has no leader") if view.leader(Database.NB) is None else None

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        access = find_port_access(executor)
        if access is None:
            report = PortReport(unchecked=f"the {executor.name} backend cannot compare ports with pods")
        else:
            report = _remove_with_retries(executor, access, view)
        return Reply(0, tag("\n".join(report.format_lines()), report))


def _remove_with_retries(executor: Executor, access: PortAccess, view: ClusterView) -> PortReport:
    """Repeat the check if a request fails, or if the controller changes an outdated port before it is deleted."""
    report = PortReport()
    outdated: list[SuspectPort] = []
    leader = view.leader(Database.NB)
    assert leader is not None, "blocked() saw a leader in this view"
    for attempt in range(MAX_ATTEMPTS):
        if attempt:
            executor.sleep(executor.timing.poll)
            with suppress(WaitTimeout):
                leader = executor.wait(lambda: executor.view().leader(Database.NB), LEADER_TIMEOUT, "a leader of nb")
        client = PortClient(access, leader[0])
        try:
            suspects, report.unchecked = find_suspects(access, client.read_all())
            outdated = [suspect for suspect in suspects if suspect.is_outdated]
            report.deleted.extend(client.delete(outdated))
            remaining = client.read_again([suspect.port for suspect in suspects])
        except OvnswapError as error:
            report.unchecked = error.seen
            continue
        suspects = [suspect for suspect in suspects if suspect.port.uuid in remaining]
        outdated = [suspect for suspect in suspects if suspect.is_outdated]
        report.kept = [(suspect, format_delete_command(view, suspect)) for suspect in suspects]
        if not outdated:
            break
    if outdated:
        cause = report.unchecked or "another client keeps changing them"
        todo = "run ovnswap status, fix the problems it reports, then continue with: ovnswap resume"
        raise StepFailed(f"not all outdated ports were deleted: {cause}", why=RISK, todo=todo)
    return report
