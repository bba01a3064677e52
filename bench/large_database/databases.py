"""Build nb for a number of pods, and let the real ovn-northd generate sb from it."""

import json
import shutil
import subprocess
import tempfile
import uuid
from contextlib import ExitStack
from pathlib import Path

from bench.large_database.client import ADDRESS_SET, COUNTER_TABLE, FIRST_ADDRESS
from harness.cluster import DATABASES, Database
from harness.cluster.backups.backup_file import as_standalone

PORTS_PER_SUBNET = 200

INACTIVITY_PROBE_MS = 180_000
"""Kube-OVN's PROBE_INTERVAL. With OVSDB's default of 5 s, a server would disconnect a busy ovn-northd."""


def _map(values: dict[str, str]) -> list[object]:
    return ["map", sorted(values.items())]


def _references(ids: list[str]) -> list[object]:
    return ["set", [["uuid", row_id] for row_id in ids]]


class _Rows:
    """The tables of a database file."""

    def __init__(self) -> None:
        self.tables: dict[str, dict[str, dict[str, object]]] = {}

    def add(self, table: str, **columns: object) -> str:
        row_id = str(uuid.uuid4())
        self.tables.setdefault(table, {})[row_id] = columns
        return row_id

    def add_global(self, database: Database) -> None:
        target = f"ptcp:{database.client_port}"
        connection = self.add("Connection", target=target, inactivity_probe=INACTIVITY_PROBE_MS)
        self.add(f"{database.value.upper()}_Global", connections=_references([connection]))


def _add_subnet(rows: _Rows, number: int) -> str:
    """Add a logical switch with its pods' ports. Return its port on the router."""
    prefix, mac = f"10.{16 + (number >> 8)}.{number & 255}", f"{number >> 8:02x}:{number & 255:02x}"
    ports = []
    for port in range(PORTS_PER_SUBNET):
        pod = f"web-{port:010}"
        ids = _map({"ls": f"subnet-{number}", "pod": f"team-{number}/{pod}", "vendor": "kube-ovn"})
        address = f"00:00:00:{mac}:{port:02x} {prefix}.{port + 2}"
        ports.append(rows.add("Logical_Switch_Port", name=f"{pod}.team-{number}", addresses=address, external_ids=ids))
    options = _map({"router-port": f"lrp-{number}"})
    ports.append(
        rows.add("Logical_Switch_Port", name=f"up-{number}", type="router", addresses="router", options=options)
    )
    rows.add("Logical_Switch", name=f"subnet-{number}", ports=_references(ports))
    return rows.add("Logical_Router_Port", name=f"lrp-{number}", mac=f"02:00:00:00:{mac}", networks=f"{prefix}.1/24")


def _write_initial_file(path: Path, schema: Path, database: Database, ports: int) -> None:
    rows = _Rows()
    rows.add_global(database)
    if database is Database.NB:
        gateways = [_add_subnet(rows, number) for number in range(ports // PORTS_PER_SUBNET)]
        rows.add("Logical_Router", name="ovn-cluster", ports=_references(gateways))
        rows.add("Address_Set", name=ADDRESS_SET, addresses=str(FIRST_ADDRESS))
    definition = json.loads(schema.read_text())
    definition["tables"][COUNTER_TABLE] = {"isRoot": True, "columns": {"value": {"type": "integer"}}}
    rows.add(COUNTER_TABLE)
    path.write_bytes(as_standalone([definition, rows.tables]))


def _start(processes: ExitStack, *command: object) -> None:
    process = processes.enter_context(subprocess.Popen([*map(str, command), "-vconsole:off", "-vsyslog:off"]))
    processes.callback(process.terminate)


def build(directory: Path, schemas: Path, ports: int) -> None:
    """Create ``directory`` with compacted standalone files of nb and sb, unless it exists.

    The servers that build the files listen only on Unix sockets.
    """
    if directory.exists():
        return
    directory.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as name:
        work = Path(name)
        with ExitStack() as processes:
            for db in DATABASES:
                _write_initial_file(work / db.file, schemas / f"ovn-{db}.ovsschema", db, ports)
                _start(
                    processes,
                    "ovsdb-server",
                    f"--unixctl={work}/{db}.ctl",
                    f"--remote=punix:{work}/{db}",
                    work / db.file,
                )
                subprocess.run(
                    ["ovsdb-client", "-vconsole:off", "wait", f"unix:{work}/{db}", db.schema, "added"], check=True
                )
            remotes = f"--ovnnb-db=unix:{work}/nb", f"--ovnsb-db=unix:{work}/sb"
            _start(processes, "ovn-northd", f"--unixctl={work}/northd.ctl", *remotes)
            # The second round includes what ovn-northd writes back to nb.
            for _ in range(2):
                subprocess.run(["ovn-nbctl", f"--db=unix:{work}/nb", "--wait=sb", "sync"], check=True)
        (work / "result").mkdir()
        for db in DATABASES:
            subprocess.run(["ovsdb-tool", "compact", work / db.file, work / "result" / db.file], check=True)
        shutil.move(work / "result", directory)
