"""Inject faults into the nodes of a kind cluster.

Machine faults use Docker, network faults use nft, and all other faults run commands on the nodes or in the pods.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable

from harness.cluster import Database
from harness.cluster.faults import FAULT_PROPERTIES, Fault, FaultKind, kinds_with
from harness.errors import BadInput, OvnswapError

RAFT_PORTS = {
    kind: f"{{ {', '.join(str(database.raft_port) for database in FAULT_PROPERTIES[kind].partitioned_databases)} }}"
    for kind in kinds_with(lambda fault: fault.partitioned_databases)
}
"""The ports that each network fault blocks, in nft set syntax."""

LOSS_PERCENT = 20
"""The percentage of packets that a lossy link drops."""

NFT_TABLE = "inet ovnswap"
_PACKET_COUNT_PATTERN = re.compile(r"packets (\d+)")

DAMAGED_DATABASE = {FaultKind.NB_DAMAGED: Database.NB, FaultKind.SB_DAMAGED: Database.SB}

SUPPORTED_FAULTS = frozenset(
    {
        *(FaultKind.CRASH, FaultKind.STOP, FaultKind.NODE_DOWN, FaultKind.NODE_UP, FaultKind.PAUSE, FaultKind.RESUME),
        *(FaultKind.WIPE, FaultKind.KEEP_COPY, FaultKind.STALE_DISK, *RAFT_PORTS, FaultKind.HEAL),
        *DAMAGED_DATABASE,
    }
)

STOPPING_MARKER = "/tmp/stopping"
"""A marker file that exists in a container while it is stopping. A restarted container does not have it."""

KILL_SERVERS_SCRIPT = "kill -9 $(pidof ovsdb-server ovn-northd)"
"""Run this in the ovn-central container. On the node, it would also kill the ovsdb-server of ovs-ovn."""


def docker(*command: str, stdin: str | None = None) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["docker", *command], input=stdin, capture_output=True, text=True, timeout=120, check=False)


class KindFaults:
    """The fault injector for a kind cluster.

    Args:
        directory: The database directory on the nodes.
        address: Returns a node's address, or raises BadInput for an unknown node.
        in_pod: Runs a shell script in a node's ovn-central container, and returns whether it succeeded.
    """

    def __init__(self, directory: str, address: Callable[[str], str], in_pod: Callable[[str, str], bool]) -> None:
        self._directory = directory
        self._address = address
        self._in_pod = in_pod
        self._down: dict[str, None] = {}
        self._partitioned: dict[str, None] = {}
        self._dropped: dict[str, int] = {}  # Packet counts from the nft tables that were already deleted, by node.

    def inject(self, fault: Fault) -> bool:
        """Inject ``fault``, and return whether it changed anything.

        Raises :class:`BadInput` if a bridge fault does not name exactly two nodes.
        """
        if fault.kind is FaultKind.HEAL:
            return self._heal()
        if fault.kind is FaultKind.BRIDGE and len(fault.nodes) != 2:
            raise BadInput(f"the bridge fault requires exactly 2 nodes, got {len(fault.nodes)}", todo="specify 2 nodes")
        if fault.kind in RAFT_PORTS:
            changed = [self._partition(node, fault) for node in fault.nodes]
        else:
            changed = [self._inject_on_node(fault.kind, node) for node in fault.nodes]
        return any(changed)

    def count_fault_effects(self, fault: Fault) -> int:
        """Return the number of dropped packets to and from the fault's nodes."""
        return sum(self._dropped.get(node, 0) + self._count_dropped(node) for node in fault.nodes)

    def clear_faults(self, nodes: tuple[str, ...]) -> None:
        """Clear all network faults, and unpause or start the given nodes where necessary."""
        self._heal()
        for node in nodes:
            if _container_state(node) == "paused":
                docker("unpause", node)
            if node in self._down:
                docker("start", node)

    def _inject_on_node(self, kind: FaultKind, node: str) -> bool:
        directory = self._directory
        match kind:
            case FaultKind.CRASH:
                # Kill the servers and their monitors together. Then stop the start script, so that the container exits.
                return self._in_pod(node, f"{KILL_SERVERS_SCRIPT} && kill 1")
            case FaultKind.STOP:
                return self._in_pod(node, f"[ ! -e {STOPPING_MARKER} ] && touch {STOPPING_MARKER} && kill 1")
            case FaultKind.NODE_DOWN:
                self._down[node] = None
                return _container_state(node) == "running" and docker("kill", node).returncode == 0
            case FaultKind.NODE_UP:
                self._down.pop(node, None)
                return _container_state(node) == "exited" and docker("start", node).returncode == 0
            case FaultKind.PAUSE:
                return docker("pause", node).returncode == 0
            case FaultKind.RESUME:
                return docker("unpause", node).returncode == 0
            case FaultKind.WIPE:
                return _run_on_node(
                    node, f'[ -n "$(ls -A {directory} 2>/dev/null)" ] && find {directory} -mindepth 1 -delete'
                )
            case FaultKind.NB_DAMAGED | FaultKind.SB_DAMAGED:
                # Create a new file, because a running server keeps writing to the file that it has open.
                file = f"{directory}/{DAMAGED_DATABASE[kind].file}"
                return _run_on_node(node, f"[ -e {file} ] && rm {file} && head -c 4096 /dev/zero >{file}")
            case FaultKind.KEEP_COPY:
                return _run_on_node(node, f"rm -rf {directory}.copy && cp -a {directory} {directory}.copy")
            case FaultKind.STALE_DISK:
                # Stop the start script only after the copy completes, so that no server starts from a partial copy.
                restore = f"find {directory} -mindepth 1 -delete && cp -a {directory}.copy/. {directory}/"
                return (
                    _run_on_node(node, f"[ -d {directory}.copy ]")
                    and self._in_pod(node, KILL_SERVERS_SCRIPT)
                    and _run_on_node(node, restore)
                    and self._in_pod(node, "kill 1")
                )
            case _:
                raise BadInput(f"fault {kind.value} cannot be injected on a single node")

    def _partition(self, node: str, fault: Fault) -> bool:
        """Drop all or some Raft packets between ``node`` and the nodes that the fault separates from it."""
        if node in self._partitioned:
            return False
        same_side = ", ".join(self._address(other) for other in fault.nodes if fault.kind is not FaultKind.BRIDGE)
        other_side = f"!= {{ {same_side} }}"  # Match all nodes that the fault does not name.
        if fault.kind is FaultKind.BRIDGE:
            other_side = next(self._address(other) for other in fault.nodes if other != node)
        sampling = f"numgen random mod 100 < {LOSS_PERCENT} " if fault.kind is FaultKind.LOSS else ""
        family = "ip6" if ":" in self._address(node) else "ip"
        rules = [f"add table {NFT_TABLE}"]
        hooks = {"output": "daddr"} if fault.kind is FaultKind.ONE_WAY else {"output": "daddr", "input": "saddr"}
        for hook, side in hooks.items():
            rules.append(f"add chain {NFT_TABLE} {hook} {{ type filter hook {hook} priority 0; }}")
            rules += [
                f"add rule {NFT_TABLE} {hook} {family} {side} {other_side} tcp "
                f"{port} {RAFT_PORTS[fault.kind]} {sampling}counter drop"
                for port in ("dport", "sport")
            ]
        process = docker("exec", "-i", node, "nft", "-f", "-", stdin="\n".join(rules) + "\n")
        if process.returncode != 0:
            raise OvnswapError(f"nft failed on {node}: {process.stderr.strip()}")
        self._partitioned[node] = None
        return True

    def _count_dropped(self, node: str) -> int:
        if node not in self._partitioned:
            return 0
        listing = docker("exec", node, "nft", "list", "table", *NFT_TABLE.split())
        return sum(int(count) for count in _PACKET_COUNT_PATTERN.findall(listing.stdout))

    def _heal(self) -> bool:
        healed = bool(self._partitioned)
        for node in list(self._partitioned):
            self._dropped[node] = self._dropped.get(node, 0) + self._count_dropped(node)
            docker("exec", node, "nft", "delete", "table", *NFT_TABLE.split())
            del self._partitioned[node]
        return healed


def _run_on_node(node: str, script: str) -> bool:
    return docker("exec", node, "sh", "-c", script).returncode == 0


def _container_state(node: str) -> str:
    return docker("inspect", "-f", "{{.State.Status}}", node).stdout.strip()
