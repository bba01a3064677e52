"""An independent OVSDB client that writes through every server, and prints when each write was committed.

This runs as a separate program and imports nothing from ovnswap. Its arguments are the directories that contain the
servers' sockets. It runs until its standard input is closed, and prints one line for each event:

- ``nb TIME`` or ``sb TIME``: a server acknowledged a write to a table that ovn-northd does not read.
- ``sent NUMBER TIME``: the client started to write NUMBER to an address set in nb.
- ``copied NUMBER TIME``: ovn-northd's copy of that address set in sb contained NUMBER.
"""

import json
import os
import socket
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address
from itertools import count

SCHEMAS = {"nb": "OVN_Northbound", "sb": "OVN_Southbound"}
ADDRESS_SET = "benchmark"
COUNTER_TABLE = "Benchmark"
"""A table that is added to both schemas. ovn-northd 23.03 recomputes all flows after a write to almost any other."""

INTERVAL = 0.5
"""The seconds between two writes. Shorter stalls are not measured."""

FIRST_ADDRESS = IPv4Address("198.18.0.0")
TIMEOUT = 120.0


def report(*fields: object) -> None:
    os.write(1, f"{' '.join(map(str, fields))} {time.time()}\n".encode())


def request(directory: str, database: str, method: str, *parameters: object) -> Iterator[dict]:
    """Send one request, and yield the server's messages until it closes the connection."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(TIMEOUT)
        connection.connect(f"{directory}/ovn{database}_db.sock")
        connection.sendall(json.dumps({"id": 0, "method": method, "params": [SCHEMAS[database], *parameters]}).encode())
        text = ""
        while chunk := connection.recv(65536):
            text += chunk.decode()
            with suppress(ValueError):
                while text:
                    message, end = json.JSONDecoder().raw_decode(text)
                    text = text[end:]
                    yield message


def transact(directory: str, database: str, operation: dict) -> bool:
    """Run one operation, and return whether it changed a row and was committed."""
    with suppress(OSError):
        for reply in request(directory, database, "transact", operation):
            return reply.get("result") == [{"count": 1}]
    return False


class Writer:
    """Starts a write through each idle server in turn, so that a blocked server does not delay the other writes."""

    def __init__(self, directories: list[str]) -> None:
        self._directories = directories
        self._busy: set[tuple[str, str]] = set()

    def run(self, kind: str) -> None:
        for number in count(1):
            if kind == "sent":
                report("sent", number)
            threading.Thread(target=self._write, args=(kind, number), daemon=True).start()
            time.sleep(INTERVAL)

    def _write(self, kind: str, number: int) -> None:
        offset = number % len(self._directories)
        for directory in self._directories[offset:] + self._directories[:offset]:
            if (kind, directory) in self._busy:
                continue
            self._busy.add((kind, directory))
            is_committed = transact(directory, "sb" if kind == "sb" else "nb", build_operation(kind, number))
            self._busy.discard((kind, directory))
            if is_committed:
                if kind != "sent":
                    report(kind)
                return


def build_operation(kind: str, number: int) -> dict:
    if kind == "sent":
        row = {"addresses": str(FIRST_ADDRESS + number)}
        return {"op": "update", "table": "Address_Set", "where": [["name", "==", ADDRESS_SET]], "row": row}
    return {"op": "update", "table": COUNTER_TABLE, "where": [], "row": {"value": number}}


def watch_copies(directory: str) -> None:
    """Report each new value of the address set on one server of sb, and reconnect when that server restarts."""
    tables = {"Address_Set": [{"columns": ["addresses"], "where": [["name", "==", ADDRESS_SET]]}]}
    while True:
        with suppress(OSError):
            for message in request(directory, "sb", "monitor_cond", None, tables):
                if message.get("error"):
                    break
                # An update lists the old and the new address, and the newer one is the higher one.
                words = json.dumps(message).split('"')
                addresses = [IPv4Address(word) for word in words if word.startswith("198.") and word.count(".") == 3]
                if addresses:
                    report("copied", int(max(addresses)) - int(FIRST_ADDRESS))
        time.sleep(INTERVAL)


def main() -> None:
    directories = sys.argv[1:]
    writer = Writer(directories)
    for kind in ("nb", "sb", "sent"):
        threading.Thread(target=writer.run, args=(kind,), daemon=True).start()
    for directory in directories:
        threading.Thread(target=watch_copies, args=(directory,), daemon=True).start()
    sys.stdin.read()


if __name__ == "__main__":
    main()
