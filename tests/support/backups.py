"""Create backup files for the tests of ``restore``."""

import json
import subprocess
from pathlib import Path
from uuid import UUID

from harness.cluster.backups.backup_file import as_standalone


def create_backup(path, database="nb", prefix="0a:1b:2c", names=("web",), release="", column=""):
    """Create a standalone database with one global row and an address set for each of ``names``.

    ``release`` overrides the schema version. ``column`` adds a column of that name to Address_Set.
    """
    schema = "OVN_Northbound" if database == "nb" else "OVN_Southbound"
    source = Path(f"/usr/share/ovn/ovn-{database}.ovsschema")
    if release or column:
        own = json.loads(source.read_text())
        own["version"] = release or own["version"]
        own["tables"]["Address_Set"]["columns"] |= {column: {"type": "string"}} if column else {}
        source = path.with_suffix(".ovsschema")
        source.write_text(json.dumps(own))
    subprocess.run(["ovsdb-tool", "create", path, source], check=True)
    options = ["map", [["mac_prefix", prefix]]]
    rows = [{"op": "insert", "table": f"{database.upper()}_Global", "row": {"options": options}}]
    rows += [{"op": "insert", "table": "Address_Set", "row": {"name": name}} for name in names]
    subprocess.run(["ovsdb-tool", "transact", path, json.dumps([schema, *rows])], check=True, capture_output=True)
    return path


def _row_id(number):
    return str(UUID(int=number << 96))  # OVSDB hashes a UUID by its first 32 bits.


def insert(number, name):
    """Return a transaction that inserts an address set for :func:`write_backup`."""
    return {"Address_Set": {_row_id(number): {"name": name}}}


def delete(number):
    return {"Address_Set": {_row_id(number): None}}


def write_backup(path, *transactions):
    """Write a small nb with a unique index, an empty snapshot and ``transactions``, which need not be valid."""
    table = {"columns": {"name": {"type": "string"}}, "indexes": [["name"]]}
    schema = {"name": "OVN_Northbound", "version": "1.0.0", "tables": {"Address_Set": table}}
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(as_standalone([schema, {"_comment": "snapshot"}, *transactions]))
    return path
