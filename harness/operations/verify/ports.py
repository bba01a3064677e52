"""Report wrong and missing ports without changing them: as the notes of a plan, and as the checks of ``verify``.

This includes the check that nb has the ports of the cluster's nodes and pods.
"""

import json
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from harness.cluster import ClusterView, Database
from harness.cluster.backups.row_difference import read_rows
from harness.cluster.failed_queries import describe_missing_leader
from harness.cluster.nb_ports import (
    PORT_TABLE,
    ROUTER_PORT_TABLE,
    SWITCH_TABLE,
    Interface,
    OwnerResource,
    PortMatch,
    RouterPort,
    SwitchPort,
    find_missing,
    find_orphans,
    find_shared_addresses,
    locate_ports,
    match_ports,
    parse_port,
    parse_router_ports,
)
from harness.cluster.preflight import OK, REFUSED, WARN, Check
from harness.errors import Inconclusive, OvnswapError
from harness.executor import RowAccess
from harness.operations.verify.not_checked import mark_failed_queries, report_not_checked
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import RemoveOutdatedPorts, RestoreBackup, StageBackup
from harness.procedures.steps.command_lines import run_on_leader
from harness.procedures.steps.ports import (
    ORPHAN_RISK,
    RISK,
    VIP_ADVICE,
    PortClient,
    PortComparison,
    compare_ports,
    compare_router_ports,
    describe_denial,
    drop_vips_with_port,
    format_delete_command,
    format_release_command,
    format_router_port_command,
    list_ports,
    read_owners,
)
from harness.util.phrases import count_noun
from harness.util.quoting import clean, word

PORTS = "PORTS"

type _Tables = Mapping[str, Mapping[str, bytes]]

RECHECK_SECONDS = 30.0
"""The time for which a port may be missing. kube-ovn-controller looks for missing ports every 20 s."""

MAX_NAMED_OWNERS = 3
INTERFACE_OWNERS = (OwnerResource.NODES, OwnerResource.PODS)


def add_port_preview(plan: Plan, view: ClusterView, access: RowAccess) -> Plan:
    """Return ``plan`` with the result of :func:`preview_ports` as notes, which do not affect its digest."""
    return replace(plan, notes=(*plan.notes, *(check.seen for check in preview_ports(plan, view, access))))


def preview_ports(plan: Plan, view: ClusterView, access: RowAccess) -> list[Check]:
    """Predict the result of the plan's :class:`RemoveOutdatedPorts` from its backup and the current pods.

    There is no prediction for a recovery or while nb is down, because reading the rows would prolong the outage.
    """
    if plan.refusals or not any(isinstance(step, RemoveOutdatedPorts) for step in plan.steps):
        return []
    file = next((step.file for step in plan.steps if isinstance(step, RestoreBackup | StageBackup)), None)
    if file is None or view.leader(Database.NB) is None:
        return [Check(PORTS, OK, "outdated ports are determined once nb is running, and the run's summary lists them")]
    try:
        warnings = list(_describe_backup(Path(file), access))
    except OvnswapError as error:
        warnings = [_describe_unchecked(error.seen)]
    checks = [Check(PORTS, WARN, warning) for warning in warnings]
    return checks or [Check(PORTS, OK, "no port in the backup contradicts Kubernetes")]


def _describe_unchecked(reason: str) -> str:
    return f"ports NOT CHECKED: {reason}. After the restore, {RISK}"


def _describe_backup(path: Path, access: RowAccess) -> Iterator[str]:
    tables = read_rows(path).tables
    ports, router_ports = _parse_ports(tables), parse_router_ports(_load_rows(tables, ROUTER_PORT_TABLE))
    del tables  # The rows of a large backup would double the memory that the comparison needs.
    comparison = compare_ports(access, ports)
    orphans, unchecked_router_ports = compare_router_ports(access, router_ports, ports, comparison.match)
    if unchecked := comparison.unchecked or unchecked_router_ports:
        yield _describe_unchecked(unchecked)
    if comparison.suspects:
        outdated = [suspect for suspect in comparison.suspects if suspect.is_outdated]
        in_doubt = [suspect for suspect in comparison.suspects if not suspect.is_outdated]
        counts = f"{count_noun(len(outdated), 'outdated port')} and {len(in_doubt)} in doubt"
        yield f"the backup has {counts}. ovnswap apply checks them again; exports do not delete them"
        yield from list_ports("to delete:", outdated)
        yield from list_ports("in doubt, to keep:", in_doubt)
    yield from list_ports("to release:", comparison.pinned)
    for port in orphans:
        yield f"the backup has {port}: {ORPHAN_RISK}. The run's summary has the command that deletes it"
    for vip in comparison.vips_without_port:
        yield f"the backup lacks the port of VIP {clean(vip)}. {VIP_ADVICE} after the restore"


def _load_rows(tables: _Tables, name: str) -> Iterator[dict[str, Any]]:
    return ({**json.loads(row), "_uuid": ["uuid", uuid]} for uuid, row in tables.get(name, {}).items())


def _parse_ports(tables: _Tables) -> list[SwitchPort]:
    locations = locate_ports(_load_rows(tables, SWITCH_TABLE))
    return [parse_port(uuid, switch, json.loads(tables[PORT_TABLE][uuid])) for uuid, switch in locations]


def verify_ports(view: ClusterView, access: RowAccess, sleep: Callable[[float], None] = time.sleep) -> list[Check]:
    """Fail for missing ports and shared addresses, and warn about ports that Kubernetes does not confirm."""
    leader = view.leader(Database.NB)
    if leader is None:
        problem = describe_missing_leader(view, Database.NB).text
        return [mark_failed_queries(report_not_checked(PORTS, "ports", problem), [problem])]
    client = PortClient(access, leader[0])
    checks: list[Check] = []
    try:
        router_ports, ports = client.read_router_ports(), client.read_all()
        # The ports were read at different times, so an address may only have moved from one port to another.
        sharing = [port for group in find_shared_addresses(ports).values() for port in group]
        checks += _check_shared_addresses(view, list(client.read_again(sharing).values()))
        # The controller has deleted the switches of deleted subnets at its start, so nb alone shows these ports.
        orphans = client.drop_deleted_router_ports(find_orphans(router_ports, ports, subnets=None))
        checks += [_warn_about_router_port(view, port) for port in orphans]
        comparison = compare_ports(access, ports)
        checks += _check_comparison(view, client, ports, comparison)
        candidates = comparison.match.missing if is_expected_to_serve(view, comparison.match) else ()
        if missing := confirm_missing(client, access, ports, missing=candidates, sleep=sleep):
            checks.append(_report_missing(view, missing))
    except OvnswapError as error:
        return [*checks, mark_failed_queries(report_not_checked(PORTS, "ports", error.seen), [error.seen])]
    summary = f"{count_noun(len(ports), 'port')} in nb: none is missing, shares an address or contradicts Kubernetes"
    return checks or [Check(PORTS, OK, summary)]


def _report_missing(view: ClusterView, missing: Sequence[Interface]) -> Check:
    todo = (
        "if nb has lost its data, restore it first (ovnswap explain empty-nb). Otherwise, restart "
        "kube-ovn-controller, which re-creates these ports"
    )
    restart = f"kubectl rollout restart deployment/kube-ovn-controller -n {word(view.namespace)}"
    return Check(PORTS, REFUSED, describe_missing(missing), "these interfaces have no network", todo, (restart,))


def _warn_about_router_port(view: ClusterView, port: RouterPort) -> Check:
    return Check(PORTS, WARN, f"outdated: {port}", ORPHAN_RISK, "delete it", (format_router_port_command(view, port),))


def _check_comparison(
    view: ClusterView, client: PortClient, ports: Sequence[SwitchPort], comparison: PortComparison
) -> Iterator[Check]:
    """Yield a warning for each difference that the controller has not resolved since the ports were read."""
    if comparison.unchecked:
        yield report_not_checked(PORTS, "owners of the ports", comparison.unchecked)
    for suspect in client.drop_changed(comparison.suspects):
        label, todo = ("outdated", "delete it") if suspect.is_outdated else ("in doubt", "delete it if it is unused")
        yield Check(PORTS, WARN, f"{label}: {suspect}", todo=todo, commands=(format_delete_command(view, suspect),))
    for suspect in client.drop_changed(comparison.pinned):
        why = "no other node can bind the port"
        yield Check(PORTS, WARN, f"pinned: {suspect}", why, "release it", (format_release_command(view, suspect),))
    if comparison.vips_without_port:
        for vip in drop_vips_with_port(comparison.vips_without_port, client.read_newer(ports)):
            yield Check(PORTS, WARN, f"VIP {clean(vip)} has no port", todo=VIP_ADVICE)


def _check_shared_addresses(view: ClusterView, ports: Sequence[SwitchPort]) -> Iterator[Check]:
    for (switch, ip), sharing in find_shared_addresses(ports).items():
        names = ", ".join(sorted(port.name for port in sharing))
        seen = clean(f"ports {names} share the address {ip} on switch {switch.name}")
        todo = "delete the port whose owner no longer has this address"
        command = run_on_leader(view, Database.NB, "ovn-nbctl lsp-del PORT")
        yield Check(PORTS, REFUSED, seen, "traffic for this address reaches only one of them", todo, (command,))


def is_expected_to_serve(view: ClusterView, match: PortMatch) -> bool:
    """Return whether every interface needs a port in this nb.

    A cluster that only hosts ovn-central for another cluster may run a second Kube-OVN for its own pods.
    """
    return match.serves_cluster or bool(lookup.find_clients(view))


def confirm_missing(
    client: PortClient,
    access: RowAccess,
    ports: Sequence[SwitchPort],
    *,
    missing: Sequence[Interface],
    sleep: Callable[[float], None],
) -> Sequence[Interface]:
    """Return those of ``missing`` that still exist and have no port after a while. ``ports`` were read before them."""
    if missing:  # In a busy cluster, some pods are always newer than the list of ports.
        missing = find_missing(missing, client.read_newer(ports))
    if missing:
        sleep(RECHECK_SECONDS)
        missing = find_missing(missing, client.read_newer(ports))
    if missing:  # The controller deletes the port of a pod that was deleted in the meantime.
        owners = read_owners(access, INTERFACE_OWNERS)
        current = {*owners.node_interfaces, *owners.pod_interfaces}
        missing = [interface for interface in missing if interface in current]
    return missing


def describe_missing(missing: Sequence[Interface]) -> str:
    names = ", ".join(interface.owner for interface in missing[:MAX_NAMED_OWNERS])
    subject = f"nb has no port for {count_noun(len(missing), 'allocated interface')}"
    return clean(f"{subject}, such as {names}" if len(missing) > MAX_NAMED_OWNERS else f"{subject}: {names}")


def describe_empty_nb(view: ClusterView, access: RowAccess) -> str:
    """Describe the missing ports if nb has none at all, and otherwise return "". Raise OvnswapError if a query fails.

    This needs one small query if nb has ports, so it suits commands that are polled.
    """
    leader = view.leader(Database.NB)
    if leader is None or not lookup.find_clients(view):
        return ""
    client = PortClient(access, leader[0])
    if client.has_ports():
        return ""
    owners = read_owners(access, INTERFACE_OWNERS)
    missing = match_ports([], owners).missing
    if owners.denied and not missing:  # A list that was denied is not an empty list.
        raise Inconclusive(f"nb has no ports, and there is {describe_denial(owners.denied)}")
    # A new cluster may have allocated its first interface since the first query.
    return describe_missing(missing) if missing and not client.has_ports() else ""
