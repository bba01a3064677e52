"""A JSON-RPC client for OVSDB (RFC 7047, section 4), with a timeout on every operation.

The control sockets of OVS daemons use the same protocol, so this client can replace ovs-appctl without starting a
process for each query.
"""

import codecs
import contextlib
import json
import os
import socket
import time
from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.cluster import Database

_READ_SIZE = 1 << 16


class Closed(OSError):
    """The peer closed the connection or sent invalid JSON-RPC."""


class Refused(Exception):
    """The peer returned an error. ``text`` is the error message."""

    def __init__(self, error: object) -> None:
        self.text = error if isinstance(error, str) else json.dumps(error, sort_keys=True)
        super().__init__(self.text)


class JsonRpcConnection:
    """A JSON-RPC connection. It is not thread-safe, except for :meth:`close`.

    Notifications are ignored. Any method can raise OSError, including its subclasses :class:`TimeoutError` and
    :class:`Closed`.
    """

    def __init__(self, connected: socket.socket) -> None:
        self._socket = connected
        self._text = ""
        self._decode = codecs.getincrementaldecoder("utf-8")(errors="replace")
        self._json = json.JSONDecoder()
        self._serial = 0

    def request(self, method: str, params: list[Any], timeout: float) -> Any:
        """Send a request and wait up to ``timeout`` real seconds for its result.

        Raises :class:`Refused` if the peer returns an error.
        """
        deadline = time.monotonic() + timeout
        serial = self.send(method, params, timeout)
        while True:
            message = self._read_message(deadline)
            if message.get("method") == "echo":
                self._write({"id": message.get("id"), "result": message.get("params"), "error": None}, deadline)
            elif "method" not in message and message.get("id") == serial:
                if message.get("error") is not None:
                    raise Refused(message["error"])
                return message.get("result")

    def send(self, method: str, params: list[Any], timeout: float) -> int:
        """Send a request and return its id."""
        self._serial += 1
        self._write({"method": method, "params": params, "id": self._serial}, time.monotonic() + timeout)
        return self._serial

    def close(self) -> None:
        """Close the connection. This also interrupts another thread that is waiting for a response."""
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()

    def _write(self, message: dict[str, Any], deadline: float) -> None:
        self._socket.settimeout(max(0.001, deadline - time.monotonic()))
        self._socket.sendall(json.dumps(message).encode())

    def _read_message(self, deadline: float) -> dict[str, Any]:
        while True:
            # A message ends with a closing brace, so do not try to parse before one has arrived.
            if self._text.endswith("}") or (self._text.startswith("{") and "}{" in self._text):
                with contextlib.suppress(json.JSONDecodeError):
                    message, end = self._json.raw_decode(self._text)
                    self._text = self._text[end:].lstrip()
                    if not isinstance(message, dict):
                        raise Closed("invalid JSON-RPC message")
                    return message
            remaining = deadline - time.monotonic()
            if remaining <= 0:
                raise TimeoutError("timed out waiting for a response")
            self._socket.settimeout(remaining)
            data = self._socket.recv(_READ_SIZE)
            if not data:
                raise Closed("connection closed by the server")
            self._text += self._decode.decode(data)


def connect_unix(path: Path, timeout: float) -> JsonRpcConnection:
    """Connect to a Unix socket, even if its directory exceeds the socket path length limit. Raises OSError."""
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        directory = os.open(path.parent, os.O_PATH | os.O_CLOEXEC)
        try:
            sock.settimeout(timeout)
            sock.connect(f"/proc/self/fd/{directory}/{path.name}")
        finally:
            os.close(directory)
    except BaseException:
        sock.close()
        raise
    return JsonRpcConnection(sock)


def connect_tcp(sock: socket.socket, address: str, port: int, timeout: float) -> JsonRpcConnection:
    """Connect ``sock`` to a server. On failure, close the socket and raise OSError."""
    try:
        sock.settimeout(timeout)
        sock.connect((address, port))
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    except BaseException:
        sock.close()
        raise
    return JsonRpcConnection(sock)


def send_control_command(path: Path, command: str, *arguments: str, timeout: float) -> str:
    """Send a command to a daemon's control socket and return the output.

    Raises :class:`Refused` with the daemon's error message, or OSError.
    """
    deadline = time.monotonic() + timeout
    with contextlib.closing(connect_unix(path, timeout)) as connection:
        return str(connection.request(command, list(arguments), max(0.001, deadline - time.monotonic()))).rstrip("\n")


MARKER_TABLE = "Address_Set"
"""The table into which the test client inserts its rows, which are called markers.

northd copies each row of this table from nb to sb under the same name, and generates no flows for it.
"""


@dataclass(frozen=True, slots=True)
class ServerState:
    """A row of the Database table in ``_Server``. See ovsdb-server(5).

    ``index`` is the log index that the database has reached, or 0 if the server does not report it.
    """

    leader: bool
    connected: bool
    cluster_id: str | None
    index: int = 0


def server_state(connection: JsonRpcConnection, database: Database, timeout: float) -> ServerState | None:
    """Return the server's state for ``database``, or None if it lacks that database. Raises OSError or Refused."""
    columns = ["leader", "connected", "cid", "index"]
    where = [["name", "==", database.schema]]
    operation = {"op": "select", "table": "Database", "where": where, "columns": columns}
    results = connection.request("transact", ["_Server", operation], timeout)
    rows = results[0].get("rows", [])
    if not rows:
        return None
    row = rows[0]
    index = row["index"] if isinstance(row["index"], int) else 0  # A missing index is encoded as an empty set.
    cid = str(row["cid"][1]) if isinstance(row["cid"], list) and row["cid"][0] == "uuid" else None  # RFC 7047, 5.1
    return ServerState(bool(row["leader"]), bool(row["connected"]), cid, index)


def insert_marker(connection: JsonRpcConnection, name: str, timeout: float) -> None:
    """Insert a marker row into nb. Raises Refused if the transaction failed, or OSError if its outcome is unknown."""
    operation = {"op": "insert", "table": MARKER_TABLE, "row": {"name": name}}
    results = connection.request("transact", [Database.NB.schema, operation], timeout)
    for result in results:
        if isinstance(result, dict) and result.get("error"):
            raise Refused(result)


def read_markers(
    connection: JsonRpcConnection, database: Database, timeout: float, among: Iterable[str] | None = None
) -> list[str]:
    """Return the names of all marker rows, or only of those listed in ``among``. Raises OSError or Refused."""
    conditions: list[list[Any]] = [[]] if among is None else [[["name", "==", name]] for name in among]
    operations = [{**select_markers(), "where": where} for where in conditions]
    results = connection.request("transact", [database.schema, *operations], timeout)
    if any(result is None or "rows" not in result for result in results):
        raise Refused(results)
    return row_names(results)


def select_markers() -> dict[str, Any]:
    """Return the OVSDB operation that selects all marker rows."""
    return {"op": "select", "table": MARKER_TABLE, "columns": ["name"], "where": []}


def row_names(response: Iterable[Any]) -> list[str]:
    """Return the row names from the results of :func:`select_markers` operations."""
    return [row["name"] for result in response for row in result["rows"]]


def read_all_markers(
    connect: Callable[[], JsonRpcConnection], database: Database, timeout: float
) -> frozenset[str] | None:
    """Return the names of all marker rows on the server that ``connect`` reaches, or None if the query fails."""
    try:
        with closing(connect()) as connection:
            return frozenset(read_markers(connection, database, timeout))
    except OSError, Refused:
        return None
