"""Creates and deletes pods together with their nb ports, as kube-ovn-controller does.

The pod NAME is in the namespace ``default``, and its port is ``NAME.default``. No code is shared with ovnswap's check.
"""

import ipaddress
import itertools
import json
from abc import ABC, abstractmethod
from uuid import UUID

from harness.cluster import Database
from harness.executor import Reply
from harness.executors.sim.restored_rows import apply_restores
from tests.support.kept_rows.servers import call

NB = Database.NB
SWITCH = "ovn-default"
PORTS = "Logical_Switch_Port"


def derive_mac(ip: str) -> str:
    return "02:00:" + ipaddress.ip_address(ip).packed[-4:].hex(":")


def build_pod(name: str, ip: str) -> dict:
    """Return a pod with an allocated address. It matches no node, so node failures do not affect it."""
    values = {"allocated": "true", "ip_address": ip, "mac_address": derive_mac(ip), "logical_switch": SWITCH}
    annotations = {f"ovn.kubernetes.io/{key}": value for key, value in values.items()}
    metadata = {"name": name, "namespace": "default", "annotations": annotations}
    spec = {"nodeSelector": {"pool": "none"}, "containers": [{"name": "app", "image": "app"}]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def build_port(name: str, ip: str) -> dict:
    external_ids = ["map", [["ls", SWITCH], ["pod", f"default/{name}"], ["vendor", "kube-ovn"]]]
    return {"name": f"{name}.default", "type": "", "addresses": f"{derive_mac(ip)} {ip}", "external_ids": external_ids}


class PodPorts(ABC):
    """The pods of a lab. ``pods`` maps the name of each existing pod to its IP address.

    A change always takes effect in Kubernetes, and returns whether nb has acknowledged it.
    """

    def __init__(self, lab) -> None:
        self.lab = lab
        self.pods: dict[str, str] = {}
        self._unacknowledged: dict[str, None] = {}

    def create_pod(self, name: str, ip: str) -> bool:
        with self.lab.guard():
            self.lab.kube.store.create("Pod", "default", build_pod(name, ip))
        self.pods[name] = ip
        return self._synchronize(name)

    def delete_pod(self, name: str) -> bool:
        with self.lab.guard():
            self.lab.kube.store.delete("Pod", "default", name)
        del self.pods[name]
        return self._synchronize(name)

    def retry_writes(self) -> None:
        """Repeat the writes that nb has not acknowledged, as the controller's work queue does."""
        for name in list(self._unacknowledged):
            self._synchronize(name)

    def read_ports(self, node: str = "") -> dict[str, str]:
        """Return ``MAC IP`` by port name from ``node`` (default: the leader). Raise OSError if it is unavailable."""
        return {row["name"]: row["addresses"] for row in self._select(node or self._find_leader())}

    def _find_leader(self) -> str:
        leader = self.lab.view().leader(NB)
        if leader is None:
            raise OSError("nb has no leader")
        return leader[0]

    def _synchronize(self, name: str) -> bool:
        self._unacknowledged[name] = None
        try:
            self._write(self._find_leader(), name, self.pods.get(name))
        except OSError:
            return False
        self._unacknowledged.pop(name, None)
        return True

    @abstractmethod
    def _select(self, node: str) -> list[dict]:
        """Return the rows of all ports."""

    @abstractmethod
    def _write(self, node: str, name: str, ip: str | None) -> None:
        """Create or update the port of a pod, or delete it if ``ip`` is None."""


class RealPodPorts(PodPorts):
    """The pods of an ``ovsdb`` lab. The constructor creates their switch."""

    def __init__(self, lab) -> None:
        super().__init__(lab)
        node, _ = lab.wait(lambda: lab.view().leader(NB), 600, "a leader of nb")
        self._switch = {"table": "Logical_Switch", "where": [["name", "==", SWITCH]]}
        if not self.transact(node, {"op": "select", **self._switch})[0]["rows"]:
            self.transact(node, {"op": "insert", "table": "Logical_Switch", "row": {"name": SWITCH}})

    def transact(self, node: str, *operations: dict) -> list[dict]:
        socket = self.lab.machines.require_machine(node).database_socket_path(NB)
        results = call(socket, "transact", NB.schema, *operations)
        if any(result and "error" in result for result in results):
            raise OSError(str(results))
        return results

    def _select(self, node: str) -> list[dict]:
        where = [["external_ids", "includes", ["map", [["ls", SWITCH]]]]]
        select = {"op": "select", "table": PORTS, "where": where, "columns": ["name", "addresses"]}
        return self.transact(node, select)[0]["rows"]

    def _write(self, node: str, name: str, ip: str | None) -> None:
        port = {"table": PORTS, "where": [["name", "==", f"{name}.default"]]}
        if ip is None:
            uuids = [row["_uuid"] for row in self.transact(node, {"op": "select", **port})[0]["rows"]]
            self.transact(node, {"op": "mutate", **self._switch, "mutations": [["ports", "delete", ["set", uuids]]]})
        elif not self.transact(node, {"op": "update", **port, "row": build_port(name, ip)})[0]["count"]:
            insert = {"op": "insert", "table": PORTS, "uuid-name": "new", "row": build_port(name, ip)}
            attach = {"op": "mutate", **self._switch, "mutations": [["ports", "insert", ["named-uuid", "new"]]]}
            if not self.transact(node, insert, attach)[1]["count"]:
                raise OSError(f"switch {SWITCH} not found")


class SimulatedPodPorts(PodPorts):
    """The pods of the simulated lab of ``operators``, whose commands then see these ports.

    A simulated database only stores names. Each change therefore adds the row ``port SERIAL POD IP``, where a deletion
    has no IP. A pod's highest serial number takes precedence. Backups, restores and recoveries treat these rows like
    any others. A change advances the lab's clock until it commits, so do not make one in a callback of that clock.
    """

    def __init__(self, operators) -> None:
        super().__init__(operators.lab)
        self._serials = itertools.count(1)
        operators.answer_ports = self._answer

    def _find_server(self, node: str):
        server = self.lab.machines.require_machine(node).server(NB)
        if server is None or server.paused or server.rows() is None:
            raise OSError(f"nb is unavailable on {node}")
        return server

    def _read_table(self, node: str) -> dict[str, dict]:
        changes = [row.split()[1:] for row in apply_restores(self._find_server(node).rows()) if row.startswith("port ")]
        latest = {name: (int(serial), ips) for serial, name, *ips in sorted(changes)}
        return {str(UUID(int=serial)): build_port(name, *ips) for name, (serial, ips) in latest.items() if ips}

    def _select(self, node: str) -> list[dict]:
        return list(self._read_table(node).values())

    def _write(self, node: str, name: str, ip: str | None) -> None:
        server, results = self._find_server(node), []
        done = results.append
        server.execute(f"port {next(self._serials):08} {name} {ip or ''}".rstrip(), done)
        deadline = self.lab.now() + 10
        while not results and server.alive and self.lab.now() < deadline:
            self.lab.sleep(0.05)
        if results != [True]:
            server.disconnect_client(done)
            raise OSError("the transaction was not acknowledged")

    def _answer(self, pod: str, transaction: bytes) -> Reply:
        if pod not in self.lab.kube.pods:
            return Reply(1, f"pod {pod} not found")
        node, results = self.lab.kube.pods[pod].node, []
        try:
            table = self._read_table(node)
            for operation in json.loads(transaction)[1:]:
                results.append(self._execute(node, table, operation))
                if "error" in results[-1]:
                    break
        except OSError as error:
            return Reply(1, str(error))
        return Reply(0, json.dumps(results))

    def _execute(self, node: str, table: dict[str, dict], operation: dict) -> dict:
        match operation:
            case {"op": "comment"}:
                return {}
            case {"op": "select", "table": "Logical_Switch", "where": []}:
                ports = ["set", [["uuid", uuid] for uuid in table]]
                return {"rows": [{"_uuid": ["uuid", str(UUID(int=0))], "name": SWITCH, "ports": ports}]}
            case {"op": "select", "table": "Logical_Switch", "where": [["ports", "!=", ["set", []]]]}:
                return {"rows": [{"_uuid": ["uuid", str(UUID(int=0))]}] if table else []}
            case {"op": "select", "table": "Logical_Router_Port"}:
                return {"rows": []}
            case {"op": "select", "where": [["_uuid", "==", ["uuid", uuid]]]}:
                return {"rows": [table[uuid]] if uuid in table else []}
            case {"op": "wait", "where": [["_uuid", "==", ["uuid", uuid]]]}:  # Every change assigns a new UUID.
                return {} if uuid in table else {"error": "timed out"}
            case {"op": "mutate", "mutations": [["ports", "delete", ["set", references]]]}:
                for _, uuid in references:
                    self._write(node, table[uuid]["name"].removesuffix(".default"), None)
                return {"count": 1}
        raise AssertionError(f"unsupported operation: {operation}")
