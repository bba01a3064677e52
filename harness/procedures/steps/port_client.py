"""Read, release and delete the ports of a running nb.

A server sends no heartbeats while it processes a transaction, so the work is split into small transactions.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from harness.cluster import Database
from harness.cluster.backups.restore_scripts import MAX_ARGUMENT_BYTES
from harness.cluster.ports.router_ports import SELECT_ROUTER_PORTS, RouterPort, parse_router_ports
from harness.cluster.ports.rows import (
    SELECT_SWITCHES,
    SELECT_USED_SWITCHES,
    Switch,
    SwitchPort,
    build_deletion,
    build_release,
    locate_ports,
    parse_port,
    select_port,
)
from harness.cluster.ports.rules import SuspectPort
from harness.errors import StepFailed
from harness.executor import Reply, RowAccess
from harness.util.quoting import clean

PORTS_PER_READ = 700
"""The number of ports in one query. The query must fit in one argument of ovsdb-client."""

PORTS_PER_DELETION = 200

_ChangeBuilder = Callable[[Sequence[SwitchPort]], list[dict[str, Any]]]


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
    except (ValueError, TypeError, AttributeError):
        return [], f"invalid response: {clean(reply.text[:200])}"
    return results, ""
