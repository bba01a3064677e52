"""Give a real server's client port the inactivity probe interval of a Kube-OVN release.

Kube-OVN patches that default in its build of OVS. A stock ovsdb-server can read another interval only from a database,
so the server gets a second database that describes its listener. Kube-OVN's servers also have such a database.
"""

import json
from pathlib import Path

STOCK_PROBE_INTERVAL_MS = 5000

_TOLERANCE = 1.2
"""The factor by which the desired interval may exceed the stock one before the second database is worth its cost.

With two databases, ``ovsdb-client`` has no default database. The default time scale stays within this factor.
"""

_NAME = "Local_Config"
_REFERENCES = {"key": {"type": "uuid", "refTable": "Connection"}, "min": 0, "max": "unlimited"}
LOCAL_CONFIG_SCHEMA = {
    "name": _NAME,
    "version": "1.0.0",
    "tables": {
        "Config": {"columns": {"connections": {"type": _REFERENCES}}, "isRoot": True},
        "Connection": {"columns": {"target": {"type": "string"}, "inactivity_probe": {"type": "integer"}}},
    },
}


def set_probe_interval(command: list[str], interval_ms: int, path: Path) -> tuple[list[list[str]], list[str]]:
    """Return the tools to run first, and a version of the server's ``command`` that probes clients less often.

    The tools create a database at ``path``. The interval is never shortened, because a busy machine would then drop
    healthy clients.
    """
    option = next((word for word in command if word.startswith("--remote=ptcp:")), None)
    if option is None or interval_ms <= _TOLERANCE * STOCK_PROBE_INTERVAL_MS:
        return [], command
    schema = path.with_suffix(".ovsschema")
    schema.write_text(json.dumps(LOCAL_CONFIG_SCHEMA), encoding="utf-8")
    path.unlink(missing_ok=True)
    listener = {"target": option.removeprefix("--remote="), "inactivity_probe": interval_ms}
    transaction = [
        _NAME,
        {"op": "insert", "table": "Connection", "uuid-name": "listener", "row": listener},
        {"op": "insert", "table": "Config", "row": {"connections": ["named-uuid", "listener"]}},
    ]
    tools = [
        ["ovsdb-tool", "create", str(path), str(schema)],
        ["ovsdb-tool", "transact", str(path), json.dumps(transaction)],
    ]
    remote = f"--remote=db:{_NAME},Config,connections"
    return tools, [*(remote if word == option else word for word in command), str(path)]
