"""Report outdated ports without changing them: as the notes of a plan, and as the checks of ``verify``."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from harness.cluster import ClusterView, Database
from harness.cluster._row_difference import read_rows
from harness.cluster._switch_ports import (
    PORT_TABLE,
    SWITCH_TABLE,
    SwitchPort,
    find_shared_addresses,
    locate_ports,
    parse_port,
)
from harness.cluster.preflight import OK, REFUSED, WARN, Check
from harness.errors import OvnswapError
from harness.executor import PortAccess
from harness.procedures.plan import Plan
from harness.procedures.steps import RemoveOutdatedPorts, RestoreBackup, StageBackup
from harness.procedures.steps._port_client import PortClient, find_suspects
from harness.procedures.steps._ports import RISK, format_delete_command, list_ports
from harness.util.phrases import count_noun
from harness.util.quoting import clean

PORTS = "PORTS"


def add_port_preview(plan: Plan, view: ClusterView, access: PortAccess) -> Plan:
    """Return ``plan`` with the result of :func:`preview_ports` as notes, which do not affect its digest."""
    return replace(plan, notes=(*plan.notes, *(check.seen for check in preview_ports(plan, view, access))))


def preview_ports(plan: Plan, view: ClusterView, access: PortAccess) -> list[Check]:
    """Predict the result of the plan's :class:`RemoveOutdatedPorts` from its backup and the current pods.

    There is no prediction for a recovery or while nb is down, because reading the rows would prolong the outage.
    """
    if plan.refusals or not any(isinstance(step, RemoveOutdatedPorts) for step in plan.steps):
        return []
    file = next((step.file for step in plan.steps if isinstance(step, RestoreBackup | StageBackup)), None)
    if file is None or view.leader(Database.NB) is None:
        return [Check(PORTS, OK, "outdated ports are determined once nb is running, and the run's summary lists them")]
    try:
        suspects, unchecked = find_suspects(access, read_backup_ports(Path(file)))
    except OvnswapError as error:
        suspects, unchecked = [], error.seen
    warnings = [f"ports NOT CHECKED: {unchecked}. After the restore, {RISK}"] if unchecked else []
    if suspects:
        outdated = [suspect for suspect in suspects if suspect.is_outdated]
        in_doubt = [suspect for suspect in suspects if not suspect.is_outdated]
        counts = f"{count_noun(len(outdated), 'outdated port')} and {len(in_doubt)} in doubt"
        warnings.append(f"the backup has {counts}. ovnswap apply checks them again; exports do not delete them")
        warnings += [*list_ports("to delete:", outdated), *list_ports("in doubt, to keep:", in_doubt)]
    checks = [Check(PORTS, WARN, warning) for warning in warnings]
    return checks or [Check(PORTS, OK, "no port in the backup contradicts Kubernetes")]


def read_backup_ports(path: Path) -> list[SwitchPort]:
    """Return the ports in a backup of nb."""
    tables = read_rows(path).tables
    switches = ({**json.loads(row), "_uuid": ["uuid", uuid]} for uuid, row in tables.get(SWITCH_TABLE, {}).items())
    return [parse_port(uuid, switch, json.loads(tables[PORT_TABLE][uuid])) for uuid, switch in locate_ports(switches)]


def verify_ports(view: ClusterView, access: PortAccess) -> list[Check]:
    """Fail for ports that share an address on a switch, and warn about ports that Kubernetes does not confirm."""
    leader = view.leader(Database.NB)
    if leader is None:
        return [Check(PORTS, WARN, "the ports were not checked", "nb has no leader")]
    client = PortClient(access, leader[0])
    try:
        ports = client.read_all()
        # The ports were read at different times, so an address may only have moved from one port to another.
        sharing = [port for group in find_shared_addresses(ports).values() for port in group]
        checks = list(_check_shared_addresses(list(client.read_again(sharing).values())))
    except OvnswapError as error:
        return [Check(PORTS, WARN, "the ports were not checked", error.seen)]
    try:
        suspects, unchecked = find_suspects(access, ports)
        suspects = client.drop_changed(suspects)
    except OvnswapError as error:
        suspects, unchecked = [], error.seen
    if unchecked:
        checks.append(Check(PORTS, WARN, "not all ports were compared with Kubernetes", unchecked))
    for suspect in suspects:
        label, todo = ("outdated", "delete it") if suspect.is_outdated else ("in doubt", "delete it if it is unused")
        command = format_delete_command(view, suspect)
        checks.append(Check(PORTS, WARN, f"{label}: {suspect}", todo=todo, commands=(command,)))
    summary = f"{count_noun(len(ports), 'port')} in nb: none shares an address or contradicts Kubernetes"
    return checks or [Check(PORTS, OK, summary)]


def _check_shared_addresses(ports: Sequence[SwitchPort]) -> Iterator[Check]:
    for (switch, ip), sharing in find_shared_addresses(ports).items():
        names = ", ".join(sorted(port.name for port in sharing))
        seen = clean(f"ports {names} share the address {ip} on switch {switch.name}")
        todo = "delete the port whose owner no longer has this address: kubectl ko nbctl lsp-del PORT"
        yield Check(PORTS, REFUSED, seen, "traffic for this address reaches only one of them", todo)
