"""JSON-RPC as OVSDB speaks it (RFC 7047, 4), over a socket, with a time limit on everything.

The control sockets of OVS daemons speak the same, so this is what ovs-appctl does without a process for each
question.
"""

from __future__ import annotations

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

_CHUNK = 1 << 16


class Closed(OSError):
    """The peer has closed the connection, or sent what is no JSON-RPC."""


class Refused(Exception):
    """The peer answered with an error; ``text`` is what it said."""

    def __init__(self, error: object) -> None:
        self.text = error if isinstance(error, str) else json.dumps(error, sort_keys=True)
        super().__init__(self.text)


class Connection:
    """One connection. Not for use by two threads at a time, except :meth:`close`.

    Notifications are passed over. Every method may raise OSError, of which :class:`TimeoutError` and :class:`Closed`
    are kinds.
    """

    def __init__(self, connected: socket.socket) -> None:
        self._socket = connected
        self._text = ""
        self._decode = codecs.getincrementaldecoder("utf-8")(errors="replace")
        self._json = json.JSONDecoder()
        self._serial = 0

    def request(self, method: str, params: list[Any], timeout: float) -> Any:
        """Ask and wait at most ``timeout`` real seconds. Raises :class:`Refused` for an error answer."""
        deadline = time.monotonic() + timeout
        serial = self.send(method, params, timeout)
        while True:
            message = self._message(deadline)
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
        """Also ends a wait of another thread."""
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()

    def _write(self, message: dict[str, Any], deadline: float) -> None:
        self._socket.settimeout(max(0.001, deadline - time.monotonic()))
        self._socket.sendall(json.dumps(message).encode())

    def _message(self, deadline: float) -> dict[str, Any]:
        while True:
            # A message ends with its closing brace: nothing to try before one has come.
            if self._text.endswith("}") or (self._text.startswith("{") and "}{" in self._text):
                with contextlib.suppress(json.JSONDecodeError):
                    message, end = self._json.raw_decode(self._text)
                    self._text = self._text[end:].lstrip()
                    if not isinstance(message, dict):
                        raise Closed("not JSON-RPC")
                    return message
            left = deadline - time.monotonic()
            if left <= 0:
                raise TimeoutError("no answer in time")
            self._socket.settimeout(left)
            data = self._socket.recv(_CHUNK)
            if not data:
                raise Closed("connection closed by the server")
            self._text += self._decode.decode(data)


def connect_unix(path: Path, timeout: float) -> Connection:
    """Connect to a Unix socket, whatever the length of its directory's name. Raises OSError."""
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
    return Connection(sock)


def connect_tcp(sock: socket.socket, address: str, port: int, timeout: float) -> Connection:
    """Connect ``sock`` (which it closes on failure). Raises OSError."""
    try:
        sock.settimeout(timeout)
        sock.connect((address, port))
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    except BaseException:
        sock.close()
        raise
    return Connection(sock)


def control(path: Path, command: str, *arguments: str, timeout: float) -> str:
    """Ask a daemon's control socket. Raises :class:`Refused` with the daemon's words, or OSError."""
    deadline = time.monotonic() + timeout
    with contextlib.closing(connect_unix(path, timeout)) as connection:
        return str(connection.request(command, list(arguments), max(0.001, deadline - time.monotonic()))).rstrip("\n")


MARKER_TABLE = "Address_Set"
"""Northd copies its rows from nb to sb under the same name, and makes no flows of them."""


@dataclass(frozen=True, slots=True)
class ServerState:
    """The row of ``_Server``'s Database table: ovsdb-server(5). ``index`` is how far the database has come in the log,
    0 where the server does not say."""

    leader: bool
    connected: bool
    cluster_id: str | None
    index: int = 0


def server_state(connection: Connection, database: Database, timeout: float) -> ServerState | None:
    """What the server says of ``database``; None if it has no such database. Raises OSError or Refused."""
    columns = ["leader", "connected", "cid", "index"]
    where = [["name", "==", database.schema]]
    operation = {"op": "select", "table": "Database", "where": where, "columns": columns}
    answer = connection.request("transact", ["_Server", operation], timeout)
    rows = answer[0].get("rows", [])
    if not rows:
        return None
    row = rows[0]
    index = row["index"] if isinstance(row["index"], int) else 0  # an empty set while it has none
    cid = str(row["cid"][1]) if isinstance(row["cid"], list) and row["cid"][0] == "uuid" else None  # RFC 7047, 5.1
    return ServerState(bool(row["leader"]), bool(row["connected"]), cid, index)


def insert_marker(connection: Connection, name: str, timeout: float) -> None:
    """Write one row into nb. Raises Refused if the transaction failed, OSError if its outcome is unknown."""
    operation = {"op": "insert", "table": MARKER_TABLE, "row": {"name": name}}
    answer = connection.request("transact", [Database.NB.schema, operation], timeout)
    for result in answer:
        if isinstance(result, dict) and result.get("error"):
            raise Refused(result)


def markers(
    connection: Connection, database: Database, timeout: float, among: Iterable[str] | None = None
) -> list[str]:
    """Names of all marker rows, or of the rows ``among`` some. Raises OSError or Refused."""
    wheres: list[list[Any]] = [[]] if among is None else [[["name", "==", name]] for name in among]
    operations = [{**select_markers(), "where": where} for where in wheres]
    answer = connection.request("transact", [database.schema, *operations], timeout)
    if any(result is None or "rows" not in result for result in answer):
        raise Refused(answer)
    return names(answer)


def select_markers() -> dict[str, Any]:
    """The operation that selects all marker rows."""
    return {"op": "select", "table": MARKER_TABLE, "columns": ["name"], "where": []}


def names(answer: Iterable[Any]) -> list[str]:
    """Of the rows in the results of such operations."""
    return [row["name"] for result in answer for row in result["rows"]]


def all_markers(connect: Callable[[], Connection], database: Database, timeout: float) -> frozenset[str] | None:
    """Names of all marker rows of the server that ``connect`` reaches; None if it does not answer."""
    try:
        with closing(connect()) as connection:
            return frozenset(markers(connection, database, timeout))
    except (OSError, Refused):
        return None
