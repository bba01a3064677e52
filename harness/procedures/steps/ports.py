"""The step that deletes the outdated ports which a restore or a recovery has brought back."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, cast

from harness.cluster import ClusterView, Database, NodeFiles
from harness.cluster.ports.router_ports import RouterPort
from harness.cluster.ports.rows import PIN_OPTIONS
from harness.cluster.ports.rules import SuspectPort
from harness.errors import OvnswapError, StepFailed, WaitTimeout
from harness.executor import Capability, Executor, Reply, RowAccess
from harness.procedures.rules.base import Problem
from harness.procedures.steps import command_lines
from harness.procedures.steps.base import Step
from harness.procedures.steps.port_client import PortClient
from harness.procedures.steps.port_comparison import compare_ports, compare_router_ports, drop_vips_with_port
from harness.util.phrases import count_noun
from harness.util.quoting import clean, word

MAX_ATTEMPTS = 3
LEADER_TIMEOUT = 90.0
MAX_LISTED_PORTS = 20
"""The number of ports that text output names if the operator does not have to act on them."""

RISK = "nb may contain ports of deleted or re-created pods, which make other pods unreachable"
MANUAL_CHECK = "After the last step, run ovnswap verify, which prints a command to delete each one"
ORPHAN_RISK = "its subnet is gone, and it would make a new subnet with the same range unreachable"
VIP_ADVICE = "kube-ovn-controller does not create it again, so re-create the Vip object"


def format_delete_command(view: ClusterView, suspect: SuspectPort) -> str:
    """Return a command that deletes the port. It uses the UUID, so it cannot delete a newer port of the same name."""
    return command_lines.run_on_leader(view, Database.NB, f"ovn-nbctl --if-exists lsp-del {word(suspect.port.uuid)}")


def format_release_command(view: ClusterView, suspect: SuspectPort) -> str:
    """Return a command that lets every node bind the port."""
    command = f"ovn-nbctl --if-exists remove Logical_Switch_Port {word(suspect.port.uuid)} options"
    return command_lines.run_on_leader(view, Database.NB, f"{command} {' '.join(PIN_OPTIONS)}")


def format_router_port_command(view: ClusterView, port: RouterPort) -> str:
    """Return a command that deletes the router port by its UUID."""
    return command_lines.run_on_leader(view, Database.NB, f"ovn-nbctl --if-exists lrp-del {word(port.uuid)}")


def list_ports(label: str, suspects: Sequence[SuspectPort]) -> Iterator[str]:
    """Yield a line for each of the first ports, and one that counts the others."""
    for suspect in suspects[:MAX_LISTED_PORTS]:
        yield f"{label} {suspect}"
    if len(suspects) > MAX_LISTED_PORTS:
        yield f"{label} {count_noun(len(suspects) - MAX_LISTED_PORTS, 'more port')}"


@dataclass(eq=False)
class PortReport:
    """The result of :class:`RemoveOutdatedPorts`.

    Attributes:
        deleted: The outdated ports that were deleted.
        kept: The ports in doubt, each with the command that deletes it.
        unchecked: The reason why the check is incomplete, or "".
        released: The ports that were pinned to a wrong node.
        router_ports: The router ports whose subnet is gone, each with the command that deletes it.
        vips_without_port: The VIPs, as ``NAMESPACE/NAME``, whose port is missing.
    """

    deleted: list[SuspectPort] = field(default_factory=list)
    kept: list[tuple[SuspectPort, str]] = field(default_factory=list)
    unchecked: str = ""
    released: list[SuspectPort] = field(default_factory=list)
    router_ports: list[tuple[RouterPort, str]] = field(default_factory=list)
    vips_without_port: list[str] = field(default_factory=list)

    def format_lines(self) -> Iterator[str]:
        if self.unchecked:
            yield f"NOT CHECKED: {self.unchecked}"
            yield f"{RISK}. To check again: ovnswap verify"
        if self.deleted or self.kept or not self.unchecked:
            yield f"{count_noun(len(self.deleted), 'outdated port')} deleted, {len(self.kept)} in doubt"
        yield from list_ports("deleted", self.deleted)
        yield from list_ports("released", self.released)
        for suspect, command in self.kept:
            yield f"IN DOUBT: kept {suspect}. To delete it: {command}"
        for port, command in self.router_ports:
            yield f"OUTDATED: kept {port}: {ORPHAN_RISK}. To delete it: {command}"
        for vip in self.vips_without_port:
            yield f"MISSING: the port of VIP {clean(vip)}. {VIP_ADVICE}"

    def as_dict(self) -> dict[str, Any]:
        return {
            "deleted": [_serialize(suspect) for suspect in self.deleted],
            "inDoubt": [{**_serialize(suspect), "command": command} for suspect, command in self.kept],
            "notChecked": self.unchecked or None,
            "released": [_serialize(suspect) for suspect in self.released],
            "routerPorts": [
                {"name": port.name, "networks": list(port.networks), "command": command}
                for port, command in self.router_ports
            ],
            "vipsWithoutPort": self.vips_without_port,
        }


def _serialize(suspect: SuspectPort) -> dict[str, Any]:
    port = suspect.port
    return {"name": port.name, "switch": port.switch.name, "addresses": list(port.addresses), "reason": suspect.reason}


@dataclass(frozen=True, slots=True)
class PortReply(Reply):
    """The reply of :class:`RemoveOutdatedPorts`. Its text is the formatted ``report``."""

    report: PortReport


@dataclass(frozen=True)
class RemoveOutdatedPorts(Step):
    """Delete the pod ports in nb whose addresses Kubernetes no longer assigns to them.

    The step also releases ports that are pinned to a wrong node. It changes nothing unless nb is known to serve this
    cluster. The reply names the ports that the operator must fix, and anything that could not be checked. The step
    fails only if it has found a wrong port and cannot fix it. The printed command only displays a warning.
    """

    stored_as = ("RemoveOutdatedPorts",)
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
        if Capability.PORTS in executor.capabilities:
            report = _remove_with_retries(executor, cast(RowAccess, executor), view)
        else:
            report = PortReport(unchecked=f"the {executor.name} backend cannot compare ports with pods")
        return PortReply(0, "\n".join(report.format_lines()), report)


def _remove_with_retries(executor: Executor, access: RowAccess, view: ClusterView) -> PortReport:
    """Repeat the check if a request fails, or if the controller changes an outdated port before it is deleted."""
    report = PortReport()
    unfixed: list[SuspectPort] = []
    leader = view.leader(Database.NB)
    assert leader is not None, "blocked() saw a leader in this view"
    for attempt in range(MAX_ATTEMPTS):
        if attempt:
            executor.sleep(executor.timing.poll)
            with suppress(WaitTimeout):
                leader = executor.wait(lambda: executor.view().leader(Database.NB), LEADER_TIMEOUT, "a leader of nb")
        try:
            _fix_ports(PortClient(access, leader[0]), access, view, report=report, unfixed=unfixed)
        except OvnswapError as error:
            report.unchecked = error.seen
            continue
        if not unfixed:
            break
    if unfixed:
        cause = report.unchecked or "another client keeps changing them"
        todo = "run ovnswap status, fix the problems it reports, then continue with: ovnswap resume"
        raise StepFailed(f"not all outdated ports were deleted or released: {cause}", why=RISK, todo=todo)
    return report


def _fix_ports(
    client: PortClient, access: RowAccess, view: ClusterView, *, report: PortReport, unfixed: list[SuspectPort]
) -> None:
    """Make one attempt. ``report`` and ``unfixed`` are updated in place, so they stay correct if a request fails."""
    router_ports, ports = client.read_router_ports(), client.read_all()
    comparison = compare_ports(access, ports)
    outdated = [suspect for suspect in comparison.suspects if suspect.is_outdated]
    unfixed[:] = [*outdated, *comparison.pinned]
    report.deleted.extend(client.delete(outdated))
    report.released.extend(client.release(comparison.pinned))
    remaining = client.read_again([suspect.port for suspect in (*comparison.suspects, *comparison.pinned)])
    pinned = {uuid for uuid, port in remaining.items() if port.pinned_nodes}
    unfixed[:] = [suspect for suspect in outdated if suspect.port.uuid in remaining]
    unfixed += [suspect for suspect in comparison.pinned if suspect.port.uuid in pinned]
    kept = [suspect for suspect in comparison.suspects if suspect.port.uuid in remaining]
    report.kept = [(suspect, format_delete_command(view, suspect)) for suspect in kept]

    orphans, unchecked_router_ports = compare_router_ports(access, router_ports, ports, comparison.match)
    orphans = client.drop_deleted_router_ports(orphans)
    report.router_ports = [(port, format_router_port_command(view, port)) for port in orphans]
    vips = comparison.vips_without_port
    report.vips_without_port = drop_vips_with_port(vips, client.read_newer(ports)) if vips else []
    report.unchecked = comparison.unchecked or unchecked_router_ports
