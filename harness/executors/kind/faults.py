"""Inject faults into the nodes of a kind cluster.

Machine faults use Docker, network faults use nft, and all other faults run commands on the nodes or in the pods.
"""

import re
import subprocess
from collections.abc import Callable

from harness.cluster import DATABASES, Database, Report, raft_status
from harness.cluster.failed_queries import is_failed_query
from harness.cluster.faults import FAULT_PROPERTIES, Fault, FaultKind, kinds_with
from harness.errors import BadInput, OvnswapError
from harness.executors.ovsdb.machine import APPENDED_ZEROS, TRUNCATED_BYTES

RAFT_PORTS = {
    kind: f"{{ {', '.join(str(database.raft_port) for database in FAULT_PROPERTIES[kind].partitioned_databases)} }}"
    for kind in kinds_with(lambda fault: fault.partitioned_databases)
}
"""The Raft ports that each network fault blocks, in nft set syntax."""

_CLIENT_PORTS = f"{{ {', '.join(str(database.client_port) for database in DATABASES)} }}"
_BLOCKED_PORTS = RAFT_PORTS | {FaultKind.CLIENT_CUT: _CLIENT_PORTS}

LOSS_PERCENT = 20
"""The percentage of packets that a lossy link drops."""

NFT_TABLE = "inet ovnswap"
_PACKET_COUNT_PATTERN = re.compile(r"packets (\d+)")

DAMAGED_DATABASE = {FaultKind.NB_DAMAGED: Database.NB, FaultKind.SB_DAMAGED: Database.SB}
TRUNCATED_DATABASE = {FaultKind.NB_TRUNCATED: Database.NB, FaultKind.SB_TRUNCATED: Database.SB}

SUPPORTED_FAULTS = frozenset(
    {
        *(FaultKind.CRASH, FaultKind.STOP, FaultKind.NODE_DOWN, FaultKind.NODE_UP, FaultKind.PAUSE, FaultKind.RESUME),
        *(FaultKind.WIPE, FaultKind.KEEP_COPY, FaultKind.STALE_DISK, *_BLOCKED_PORTS, FaultKind.HEAL),
        *(FaultKind.KUBELET_STOP, FaultKind.KUBELET_START),
        *(*DAMAGED_DATABASE, *TRUNCATED_DATABASE, FaultKind.ZERO_TAIL),
    }
)

STOPPING_MARKER = "/tmp/stopping"
"""A marker file that exists in a container while it is stopping. A restarted container does not have it."""

KILL_SERVERS_SCRIPT = "kill -9 $(pidof ovsdb-server ovn-northd)"
"""Run this in the ovn-central container. On the node, it would also kill the ovsdb-server of ovs-ovn."""

_QUERY_SCRIPT = """for pid in $(pidof ovsdb-server); do
  nsenter -t "$pid" -m ovs-appctl -T 2 -t "$1" cluster/status "$2" && exit
done
exit 1
"""
"""Run this on a node, which has no OVS tools. It uses those of a server's container."""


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
        self._stopped_kubelets: dict[str, None] = {}
        self._partitioned: dict[str, set[FaultKind]] = {}
        self._dropped: dict[str, int] = {}  # Packet counts from the nft tables that were already deleted, by node.

    def inject(self, fault: Fault) -> bool:
        """Inject ``fault``, and return whether it changed anything.

        Raises :class:`BadInput` if a bridge fault does not name exactly two nodes.
        """
        if fault.kind is FaultKind.HEAL:
            return self._heal()
        if fault.kind is FaultKind.BRIDGE and len(fault.nodes) != 2:
            raise BadInput(f"the bridge fault requires exactly 2 nodes, got {len(fault.nodes)}", todo="specify 2 nodes")
        if fault.kind in _BLOCKED_PORTS:
            changed = [self._partition(node, fault) for node in fault.nodes]
        else:
            changed = [self._inject_on_machine(fault.kind, node) for node in fault.nodes]
        return any(changed)

    def count_fault_effects(self, fault: Fault) -> int:
        """Return the number of dropped packets to and from the fault's nodes."""
        return sum(self._dropped.get(node, 0) + self._count_dropped(node) for node in fault.nodes)

    def query_without_kubelet(self) -> tuple[Report, ...]:
        """Query the servers on the nodes whose kubelet is stopped."""
        nodes = list(self._stopped_kubelets)  # A timed fault can change the dictionary from another thread.
        return tuple(_query_server(node, database) for node in nodes for database in DATABASES)

    def clear_faults(self, nodes: tuple[str, ...]) -> None:
        """Clear all network faults, and unpause or start the given nodes and their kubelets where necessary."""
        self._heal()
        for node in nodes:
            if _container_state(node) == "paused":
                docker("unpause", node)
            if node in self._down:
                docker("start", node)
            self._start_kubelet(node)

    def _stop_kubelet(self, node: str) -> bool:
        if node in self._stopped_kubelets or not _run_on_node(node, "systemctl stop kubelet"):
            return False
        self._stopped_kubelets[node] = None
        return True

    def _start_kubelet(self, node: str) -> bool:
        if node not in self._stopped_kubelets or not _run_on_node(node, "systemctl start kubelet"):
            return False
        self._stopped_kubelets.pop(node, None)
        return True

    def _inject_on_machine(self, kind: FaultKind, node: str) -> bool:
        match kind:
            case FaultKind.NODE_DOWN:
                self._down[node] = None
                self._stopped_kubelets.pop(node, None)  # systemd starts the kubelet at the next boot.
                return _container_state(node) == "running" and docker("kill", node).returncode == 0
            case FaultKind.NODE_UP:
                self._down.pop(node, None)
                return _container_state(node) == "exited" and docker("start", node).returncode == 0
            case FaultKind.PAUSE:
                return docker("pause", node).returncode == 0
            case FaultKind.RESUME:
                return docker("unpause", node).returncode == 0
            case FaultKind.KUBELET_STOP:
                return self._stop_kubelet(node)
            case FaultKind.KUBELET_START:
                return self._start_kubelet(node)
            case FaultKind.NB_TRUNCATED | FaultKind.SB_TRUNCATED:
                return self._truncate(node, TRUNCATED_DATABASE[kind])
            case FaultKind.ZERO_TAIL:
                return self._append_zeros(node)
        return self._inject_on_servers(kind, node)

    def _inject_on_servers(self, kind: FaultKind, node: str) -> bool:
        directory = self._directory
        match kind:
            case FaultKind.CRASH:
                # Kill the servers and their monitors together. Then stop the start script, so that the container exits.
                return self._in_pod(node, f"{KILL_SERVERS_SCRIPT} && kill 1")
            case FaultKind.STOP:
                return self._in_pod(node, f"[ ! -e {STOPPING_MARKER} ] && touch {STOPPING_MARKER} && kill 1")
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

    def _truncate(self, node: str, database: Database) -> bool:
        """Truncate the file within its last record, unless that record is the Raft header."""
        file = f"{self._directory}/{database.file}"
        has_log = f"""[ "$(grep -ac '^OVSDB CLUSTER ' {file})" -gt 1 ]"""
        # Create a new file, because a running server keeps writing to the file that it has open.
        return _run_on_node(node, f"{has_log} && head -c -{TRUNCATED_BYTES} {file} >{file}.cut && mv {file}.cut {file}")

    def _append_zeros(self, node: str) -> bool:
        """Kill the servers if they are running, and append zeros to each database file that exists."""
        paths = (f"{self._directory}/{database.file}" for database in DATABASES)
        files = [path for path in paths if _run_on_node(node, f"[ -e {path} ]")]
        if not files:
            return False
        was_running = self._in_pod(node, KILL_SERVERS_SCRIPT)
        has_appended = _run_on_node(node, f"truncate -s +{APPENDED_ZEROS} {' '.join(files)}")
        if was_running:  # Stop the start script only now, so that no server starts before the files have changed.
            self._in_pod(node, "kill 1")
        return has_appended

    def _partition(self, node: str, fault: Fault) -> bool:
        """Drop all or some packets between ``node`` and the hosts that the fault separates from it."""
        if fault.kind in self._partitioned.get(node, ()):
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
            # The servers' own probes and tools use the loopback interface.
            rules.append(f"add rule {NFT_TABLE} {hook} {'oif' if hook == 'output' else 'iif'} lo accept")
            rules += [
                f"add rule {NFT_TABLE} {hook} {family} {side} {other_side} tcp "
                f"{port} {_BLOCKED_PORTS[fault.kind]} {sampling}counter drop"
                for port in ("dport", "sport")
            ]
        process = docker("exec", "-i", node, "nft", "-f", "-", stdin="\n".join(rules) + "\n")
        if process.returncode != 0:
            raise OvnswapError(f"nft failed on {node}: {process.stderr.strip()}")
        self._partitioned.setdefault(node, set()).add(fault.kind)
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


def _query_server(node: str, database: Database) -> Report:
    process = docker("exec", node, "sh", "-c", _QUERY_SCRIPT, "sh", database.control, database.schema)
    try:
        return Report(node, database, raft_status.parse(process.stdout))
    except raft_status.StatusError:
        # The script also tries the ovsdb-server of ovs-ovn, whose container may lack the socket of a running server.
        errors = [line for line in process.stderr.splitlines() if "|unixctl|WARN|" not in line]
        unknown = [line for line in (*errors, *process.stdout.splitlines()) if is_failed_query(line)]
        if unknown and not raft_status.has_no_cluster(process.stderr):
            return Report(node, database, None, unknown[0], query_failed=True)
        return Report(node, database, None, process.stderr.strip() or "the server is not running")


def _run_on_node(node: str, script: str) -> bool:
    return docker("exec", node, "sh", "-c", script).returncode == 0


def _container_state(node: str) -> str:
    return docker("inspect", "-f", "{{.State.Status}}", node).stdout.strip()
