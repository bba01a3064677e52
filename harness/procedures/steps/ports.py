"""The step that deletes the outdated ports which a restore or a recovery has brought back.

It reads the ports of the running nb first, and then compares them with the Kubernetes objects that own them.

A server sends no heartbeats while it processes a transaction, so the work is split into small transactions.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, cast, override

from harness.cluster import ClusterView, Database, NodeFiles
from harness.cluster.backups.scripts import MAX_ARGUMENT_BYTES
from harness.cluster.nb_ports import (
    NO_MATCH,
    PIN_OPTIONS,
    SELECT_ROUTER_PORTS,
    SELECT_SWITCHES,
    SELECT_USED_SWITCHES,
    SWITCH_PORT_OWNERS,
    OwnerResource,
    PortMatch,
    PortOwners,
    RouterPort,
    SuspectPort,
    Switch,
    SwitchPort,
    build_deletion,
    build_release,
    classify_port,
    find_orphans,
    find_wrong_pin,
    is_managed,
    locate_ports,
    match_ports,
    parse_port,
    parse_router_ports,
    select_port,
)
from harness.errors import OvnswapError, StepFailed, WaitTimeout
from harness.executor import Capability, Executor, Reply, RowAccess
from harness.procedures.rules.base import Problem
from harness.procedures.steps import command_lines
from harness.procedures.steps.base import Step
from harness.procedures.steps.waits import sleep_for
from harness.util.phrases import count_noun
from harness.util.quoting import clean, word

PORTS_PER_READ = 700
"""The number of ports in one query. The query must fit in one argument of ovsdb-client."""

PORTS_PER_DELETION = 200

type _ChangeBuilder = Callable[[Sequence[SwitchPort]], list[dict[str, Any]]]

MAX_ATTEMPTS = 3
LEADER_TIMEOUT = 90.0
MAX_LISTED_PORTS = 20
"""The number of ports that text output names if the operator does not have to act on them."""

RISK = "nb may contain ports of deleted or re-created pods, which make other pods unreachable"
MANUAL_CHECK = "After the last step, run ovnswap verify, which prints a command to delete each one"
ORPHAN_RISK = "its subnet is gone, and it would make a new subnet with the same range unreachable"
VIP_ADVICE = "kube-ovn-controller does not create it again, so re-create the Vip object"


class PortClient:
    """A client of the nb server on ``node``. Its methods raise :class:`StepFailed` if a request fails."""

    def __init__(self, access: RowAccess, node: str) -> None:
        self._access = access
        self._node = node

    def has_ports(self) -> bool:
        (switches,) = self._query([SELECT_USED_SWITCHES])
        return bool(switches)

    def read_all(self) -> list[SwitchPort]:
        """Return the ports that exist now, except for those that are deleted during the call."""
        return self.read_newer([])

    def read_newer(self, known: Sequence[SwitchPort]) -> list[SwitchPort]:
        """Return the ports that exist now and are not in ``known``."""
        (switches,) = self._query([SELECT_SWITCHES])
        uuids = {port.uuid for port in known}
        return list(self._read([(uuid, switch) for uuid, switch in locate_ports(switches) if uuid not in uuids]))

    def read_router_ports(self) -> list[RouterPort]:
        (rows,) = self._query([SELECT_ROUTER_PORTS])
        return parse_router_ports(rows)

    def drop_deleted_router_ports(self, router_ports: Sequence[RouterPort]) -> list[RouterPort]:
        current = set(self.read_router_ports()) if router_ports else set()
        return [port for port in router_ports if port in current]

    def read_again(self, ports: Sequence[SwitchPort]) -> dict[str, SwitchPort]:
        """Return the current state of those ``ports`` that still exist, by UUID."""
        return {port.uuid: port for port in self._read([(port.uuid, port.switch) for port in ports])}

    def drop_changed(self, suspects: Sequence[SuspectPort]) -> list[SuspectPort]:
        """Return the suspects that the controller has neither updated nor deleted since they were read."""
        current = self.read_again([suspect.port for suspect in suspects])
        return [suspect for suspect in suspects if current.get(suspect.port.uuid) == suspect.port]

    def delete(self, suspects: Sequence[SuspectPort]) -> Iterator[SuspectPort]:
        """Delete the ports that are unchanged since they were read, and yield each one after its deletion."""
        return self._change(suspects, build_deletion)

    def release(self, suspects: Sequence[SuspectPort]) -> Iterator[SuspectPort]:
        """Remove the pin of the ports that are unchanged since they were read, and yield each one afterwards."""
        return self._change(suspects, build_release)

    def _change(self, suspects: Sequence[SuspectPort], build: _ChangeBuilder) -> Iterator[SuspectPort]:
        for start in range(0, len(suspects), PORTS_PER_DELETION):
            yield from self._change_batch(suspects[start : start + PORTS_PER_DELETION], build)

    def _change_batch(self, batch: Sequence[SuspectPort], build: _ChangeBuilder) -> Iterator[SuspectPort]:
        while batch:
            transaction = _encode(build([suspect.port for suspect in batch]))
            if len(transaction) > MAX_ARGUMENT_BYTES and len(batch) > 1:
                yield from self._change_batch(batch[: len(batch) // 2], build)
                batch = batch[len(batch) // 2 :]
                continue
            _, error = _decode(self._access.delete_ports(self._node, transaction))
            if not error:
                yield from batch
                return
            unchanged = self.drop_changed(batch)
            if len(unchanged) == len(batch):
                raise StepFailed(f"failed to change ports through {self._node}: {error}")
            batch = unchanged

    def _read(self, locations: Sequence[tuple[str, Switch]]) -> Iterator[SwitchPort]:
        for start in range(0, len(locations), PORTS_PER_READ):
            page = locations[start : start + PORTS_PER_READ]
            results = self._query([select_port(uuid) for uuid, _ in page])
            for (uuid, switch), rows in zip(page, results, strict=True):
                yield from (parse_port(uuid, switch, row) for row in rows)

    def _query(self, operations: Sequence[Mapping[str, Any]]) -> list[Any]:
        results, error = _decode(self._access.query_ports(self._node, _encode(operations)))
        rows = [result["rows"] for result in results if "rows" in result]
        if len(rows) != len(operations):
            raise StepFailed(f"failed to read the ports on {self._node}: {error or 'incomplete response'}")
        return rows


def _encode(operations: Sequence[Mapping[str, Any]]) -> bytes:
    return json.dumps([Database.NB.schema, *operations], separators=(",", ":")).encode()


def _decode(reply: Reply) -> tuple[list[Any], str]:
    """Return the results of a transaction, or its error. ovsdb-client exits with 0 even if an operation fails."""
    if not reply.ok:
        return [], clean(reply.text[:200]) or f"exit code {reply.code}"
    try:
        results = json.loads(reply.text)
        for result in results:
            if result.get("error"):
                return [], clean(f"{result['error']}: {result.get('details', '')}"[:200])
    except ValueError, TypeError, AttributeError:
        return [], f"invalid response: {clean(reply.text[:200])}"
    return results, ""


@dataclass
class PortComparison:
    """The differences between nb and Kubernetes. The lists are empty unless nb is known to serve this cluster.

    Attributes:
        suspects: The ports that are outdated or in doubt.
        pinned: The other ports that are bound to a node on which their virtual machine does not run.
        vips_without_port: The VIPs, as ``NAMESPACE/NAME``, whose port is missing.
        unchecked: The reason why the comparison is incomplete, or "".
    """

    match: PortMatch
    suspects: list[SuspectPort] = field(default_factory=list)
    pinned: list[SuspectPort] = field(default_factory=list)
    vips_without_port: list[str] = field(default_factory=list)
    unchecked: str = ""


def read_owners(access: RowAccess, resources: Iterable[OwnerResource]) -> PortOwners:
    owners = PortOwners()
    for resource in resources:
        items = access.list_port_owners(resource)
        if items is None:
            owners.denied.append(resource)
        for item in items or ():
            owners.add(resource, item)
    return owners


def compare_ports(access: RowAccess, ports: Sequence[SwitchPort]) -> PortComparison:
    """Compare the switch ports ``ports`` with the current Kubernetes objects."""
    owners = read_owners(access, SWITCH_PORT_OWNERS)
    result = PortComparison(match_ports(ports, owners))
    if any(map(is_managed, ports)) and (owners.denied or not result.match.serves_cluster):
        result.unchecked = describe_denial(owners.denied) if owners.denied else NO_MATCH
    if not result.match.serves_cluster:
        return result
    for port in sorted(ports, key=lambda port: port.name):
        suspect = classify_port(port, owners)
        if suspect is not None:
            result.suspects.append(suspect)
        if (suspect is None or not suspect.is_outdated) and (pin := find_wrong_pin(port, owners)) is not None:
            result.pinned.append(pin)
    result.vips_without_port = drop_vips_with_port(sorted(owners.vips_with_port), ports)
    return result


def drop_vips_with_port(vips: Iterable[str], ports: Sequence[SwitchPort]) -> list[str]:
    owners = {port.external_ids.get("pod") for port in ports}
    # A port has no owner if its VIP has no namespace. Its name is then NAME and a dot.
    owners.update(f"/{port.name.removesuffix('.')}" for port in ports if port.name.endswith("."))
    return [vip for vip in vips if vip not in owners]


def compare_router_ports(
    access: RowAccess, router_ports: Sequence[RouterPort], ports: Sequence[SwitchPort], match: PortMatch
) -> tuple[list[RouterPort], str]:
    """Return the router ports whose subnet is gone, and the reason why the check is incomplete, or "".

    A restored nb still has the switch of a deleted subnet, so only the list of Subnets shows that the subnet is gone.
    """
    if not (router_ports and match.serves_cluster):
        return find_orphans(router_ports, ports, subnets=None), ""
    items = access.list_port_owners(OwnerResource.SUBNETS)
    if items is None:
        return find_orphans(router_ports, ports, subnets=None), describe_denial([OwnerResource.SUBNETS])
    subnets = {item["metadata"]["name"] for item in items}
    if not subnets:  # Every cluster that Kube-OVN serves has subnets.
        return find_orphans(router_ports, ports, subnets=None), f"the cluster has no {OwnerResource.SUBNETS}"
    return find_orphans(router_ports, ports, subnets), ""


def describe_denial(resources: Iterable[OwnerResource]) -> str:
    names = ", ".join(map(str, resources))
    return f"no permission to list {names} in the whole cluster (role ovnswap-ports in ci/rbac.yaml)"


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

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        warning = f"WARNING: {RISK}. This command does not delete them. {MANUAL_CHECK}."
        return (f"echo {word(warning)}",)

    @override
    def idle(self, view: ClusterView, files: Callable[[str], NodeFiles]) -> bool:
        return True

    @override
    def blocked(self, view: ClusterView) -> Problem | None:
        return Problem("nb has no leader") if view.leader(Database.NB) is None else None

    @override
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
            sleep_for(executor, executor.timing.poll, "the next attempt to check the ports")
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
