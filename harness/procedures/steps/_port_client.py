"""Read and delete the ports of a running nb, and compare ports with Kubernetes.

A server sends no heartbeats while it processes a transaction, so the work is split into small transactions.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from harness.cluster import Database
from harness.cluster._port_owners import OwnerResource, PortOwners
from harness.cluster._port_rules import SuspectPort, classify_port, is_managed
from harness.cluster._restore_scripts import MAX_ARGUMENT_BYTES
from harness.cluster._switch_ports import (
    SELECT_SWITCHES,
    Switch,
    SwitchPort,
    build_deletion,
    locate_ports,
    parse_port,
    select_port,
)
from harness.errors import StepFailed
from harness.executor import PortAccess, Reply
from harness.util.quoting import clean

PORTS_PER_READ = 700
"""The number of ports in one query. The query must fit in one argument of ovsdb-client."""

PORTS_PER_DELETION = 200


class PortClient:
    """A client of the nb server on ``node``. Its methods raise :class:`StepFailed` if a request fails."""

    def __init__(self, access: PortAccess, node: str) -> None:
        self._access = access
        self._node = node

    def read_all(self) -> list[SwitchPort]:
        """Return the ports that exist now, except for those that are deleted during the call."""
        (switches,) = self._query([SELECT_SWITCHES])
        return list(self._read(list(locate_ports(switches))))

    def read_again(self, ports: Sequence[SwitchPort]) -> dict[str, SwitchPort]:
        """Return the current state of those ``ports`` that still exist, by UUID."""
        return {port.uuid: port for port in self._read([(port.uuid, port.switch) for port in ports])}

    def drop_changed(self, suspects: Sequence[SuspectPort]) -> list[SuspectPort]:
        """Return the suspects that the controller has neither updated nor deleted since they were read."""
        current = self.read_again([suspect.port for suspect in suspects])
        return [suspect for suspect in suspects if current.get(suspect.port.uuid) == suspect.port]

    def delete(self, suspects: Sequence[SuspectPort]) -> Iterator[SuspectPort]:
        """Delete the ports that are unchanged since they were read, and yield each one after its deletion."""
        for start in range(0, len(suspects), PORTS_PER_DELETION):
            yield from self._delete_batch(suspects[start : start + PORTS_PER_DELETION])

    def _delete_batch(self, batch: Sequence[SuspectPort]) -> Iterator[SuspectPort]:
        while batch:
            transaction = _encode(build_deletion([suspect.port for suspect in batch]))
            if len(transaction) > MAX_ARGUMENT_BYTES and len(batch) > 1:
                yield from self._delete_batch(batch[: len(batch) // 2])
                batch = batch[len(batch) // 2 :]
                continue
            _, error = _decode(self._access.delete_ports(self._node, transaction))
            if not error:
                yield from batch
                return
            unchanged = self.drop_changed(batch)
            if len(unchanged) == len(batch):
                raise StepFailed(f"failed to delete ports through {self._node}: {error}")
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
    except (ValueError, TypeError, AttributeError):
        return [], f"invalid response: {clean(reply.text[:200])}"
    return results, ""


def find_suspects(access: PortAccess, ports: Sequence[SwitchPort]) -> tuple[list[SuspectPort], str]:
    """Compare ``ports`` with Kubernetes. Return the suspects, and the reason why the check is incomplete, or ""."""
    if not any(map(is_managed, ports)):
        return [], ""
    owners = PortOwners()
    for resource in OwnerResource:
        items = access.list_port_owners(resource)
        if items is None:
            owners.denied.append(resource)
        for item in items or ():
            owners.add(resource, item)
    suspects = [suspect for port in ports if (suspect := classify_port(port, owners)) is not None]
    suspects.sort(key=lambda suspect: suspect.port.name)
    if not owners.denied:
        return suspects, ""
    denied = ", ".join(map(str, owners.denied))
    return suspects, f"no permission to list {denied} in the whole cluster (role ovnswap-ports in ci/rbac.yaml)"
