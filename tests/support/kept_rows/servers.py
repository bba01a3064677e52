"""Real ovsdb-server processes with the nb schema on loopback addresses, and a minimal JSON-RPC client for them."""

import json
import os
import resource
import socket
import subprocess
import time
from contextlib import closing
from pathlib import Path

SCHEMA_FILE = "/usr/share/ovn/ovn-nb.ovsschema"
DATABASE = "OVN_Northbound"
ELECTION_TIMER_MS = 500
TIMEOUT = 90.0


def host(number):
    """Return a loopback address that no other test process uses."""
    pid = os.getpid()
    return f"127.{128 + (pid >> 16)}.{pid >> 8 & 255}.{number}", 10_000 + (pid & 255)


def wait_until(condition, what):
    """Return the first truthy result of ``condition``. A server that does not respond yet counts as a false result."""
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except OSError:
            pass
        time.sleep(0.02)
    raise TimeoutError(f"timed out waiting for {what}")


def run(*command):
    return subprocess.run([*map(str, command)], capture_output=True, text=True, check=True, timeout=TIMEOUT).stdout


def send(path, method, *params):
    """Send a request to a Unix socket, and return the connection."""
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(10)
    try:
        connection.connect(str(path))
        connection.sendall(json.dumps({"id": 1, "method": method, "params": params}).encode())
    except OSError:
        connection.close()
        raise
    return connection


def call(path, method, *params):
    """Return the result of a request. Raise OSError if the server does not provide one."""
    with closing(send(path, method, *params)) as connection:
        received = b""
        while chunk := connection.recv(1 << 20):
            received += chunk
            try:
                response, _ = json.JSONDecoder().raw_decode(received.decode())
            except ValueError:
                continue
            if response.get("error") is not None or "result" not in response:
                raise OSError(f"{method}: {response}")
            return response["result"]
    raise OSError(f"{method}: the server closed the connection")


class Server:
    """One server. Its directory stands for both /etc/ovn and /var/run/ovn."""

    def __init__(self, directory: Path):
        directory.mkdir(exist_ok=True)
        self.directory = directory
        self.file = directory / "ovnnb_db.db"
        self.socket = directory / "ovnnb_db.sock"
        self.log = directory / "log"
        self.process = None

    def start(self):
        options = ["-vconsole:off", "-vsyslog:off", f"--unixctl={self.directory}/ctl", f"--remote=punix:{self.socket}"]
        options += ["-vfile:off", f"--log-file={self.log}"]
        # Python ignores SIGXFSZ. The server must inherit that, so that it survives a write to a full disk.
        self.process = subprocess.Popen(["ovsdb-server", *options, self.file], restore_signals=False)
        return self

    def close(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def control(self, *command):
        return call(self.directory / "ctl", *command)

    def is_leader(self):
        return "\nRole: leader\n" in self.control("cluster/status", DATABASE)

    def is_connected(self):
        query = {"op": "select", "table": "Database", "where": [["name", "==", DATABASE]], "columns": ["connected"]}
        return call(self.socket, "transact", "_Server", query)[0]["rows"] == [{"connected": True}]

    def transact(self, *operations):
        return call(self.socket, "transact", DATABASE, *operations)

    def schema(self):
        return call(self.socket, "get_schema", DATABASE)

    def set_disk_full(self, *, is_full):
        limit = self.file.stat().st_size if is_full else resource.RLIM_INFINITY
        resource.prlimit(self.process.pid, resource.RLIMIT_FSIZE, (limit, resource.RLIM_INFINITY))

    def rows(self):
        """Return every column of every row that the server has committed, by table and UUID."""
        tables = sorted(self.schema()["tables"])
        results = self.transact(*({"op": "select", "table": table, "where": []} for table in tables))
        content = {}
        for table, result in zip(tables, results, strict=True):
            content[table] = {row.pop("_uuid")[1]: row for row in result["rows"]}
            for row in result["rows"]:
                del row["_version"]
        return content


def create_cluster(directory: Path, members=3):
    """Create the files of a cluster, and return its servers, which are not started yet."""
    servers = [Server(directory / f"m{number}") for number in range(1, members + 1)]
    first, *others = ("tcp:{}:{}".format(*host(number)) for number in range(1, members + 1))
    run("ovsdb-tool", f"--election-timer={ELECTION_TIMER_MS}", "create-cluster", servers[0].file, SCHEMA_FILE, first)
    for server, address in zip(servers[1:], others, strict=True):
        run("ovsdb-tool", "join-cluster", server.file, DATABASE, address, first)
    return servers


def without_uuids(content):
    """Return ``content`` with each UUID replaced by its row's table and name, because a restore assigns new UUIDs."""
    names = {uuid: f"{table} {row.get('name')}" for table, rows in content.items() for uuid, row in rows.items()}
    assert len(set(names.values())) == len(names), "the names must identify the rows"

    def normalize(value):
        if not isinstance(value, list):
            return value
        kind, items = value
        if kind == "uuid":
            return names[items]
        if kind == "set":
            return sorted(map(normalize, items), key=repr)
        return sorted(([normalize(key), normalize(item)] for key, item in items), key=repr)

    return {
        names[uuid]: {column: normalize(value) for column, value in row.items()}
        for rows in content.values()
        for uuid, row in rows.items()
    }
