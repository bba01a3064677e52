"""Measure the memory that backing up and converting a large sb needs, with real OVS tools.

    python bench/backup_memory.py [FLOWS]

The default of 160,000 logical flows makes a file of about 50 MiB. The server listens only on loopback.
"""

import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path

from harness.cluster.backups.backup_file import as_standalone
from harness.cluster.backups.scripts import CONVERT, LOAD

SCHEMA = Path("/usr/share/ovn/ovn-sb.ovsschema")


def write_database(path: Path, flows: int) -> None:
    """Write a standalone sb with one datapath and ``flows`` logical flows."""
    datapath = str(uuid.uuid4())
    rows = {
        str(uuid.uuid4()): {
            "logical_datapath": ["uuid", datapath],
            "pipeline": "ingress",
            "table_id": number % 30,
            "priority": 50,
            "match": f"ip4.dst == 10.16.{number >> 8 & 255}.{number & 255}",
            "actions": f"reg0 = {number}; next;",
            "external_ids": ["map", [["source", "northd.c:8123"], ["stage-name", "ls_in_l2_lkup"]]],
        }
        for number in range(flows)
    }
    tables = {"SB_Global": {str(uuid.uuid4()): {}}, "Datapath_Binding": {datapath: {"tunnel_key": 1}}}
    path.write_bytes(as_standalone([json.loads(SCHEMA.read_text()), {**tables, "Logical_Flow": rows}]))


def measure(title: str, size: int, *command: object) -> None:
    """Run ``command``, and print the peak resident memory of its largest process."""
    process = subprocess.Popen([*map(str, command)], stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit(f"{title} failed")
    report(title, usage.ru_maxrss, size)


def report(title: str, kib: int, size: int) -> None:
    print(f"{title:50} {kib / 1024:6.0f} MiB  {kib * 1024 / size:5.1f} times the file")


def read_memory(pid: int, name: str) -> int:
    """Return a value of /proc/PID/status, in KiB."""
    match = re.search(rf"{name}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    assert match is not None
    return int(match[1])


def measure_server(directory: Path, file: Path) -> None:
    """Start a server on ``file``, and measure both sides of ``ovsdb-client backup``."""
    size, remote = file.stat().st_size, f"unix:{directory}/db.sock"
    options = ["-vconsole:off", "-vsyslog:off", f"--unixctl={directory}/ctl", f"--remote=p{remote}"]
    server = subprocess.Popen(["ovsdb-server", *options, file])
    try:
        subprocess.run(["ovsdb-client", "-vconsole:off", "wait", remote, "OVN_Southbound", "connected"], check=True)
        subprocess.run(["ovsdb-client", "dump", remote, "SB_Global"], check=True, stdout=subprocess.DEVNULL)
        before = read_memory(server.pid, "VmRSS")
        Path(f"/proc/{server.pid}/clear_refs").write_text("5")  # Reset the peak.
        report("ovsdb-server before the backup", before, size)
        measure("ovsdb-client backup", size, "ovsdb-client", "backup", remote, "OVN_Southbound")
        report("ovsdb-server's growth during the backup", read_memory(server.pid, "VmHWM") - before, size)
    finally:
        server.terminate()
        server.wait()


def main() -> None:
    flows = int(sys.argv[1]) if sys.argv[1:] else 160_000
    with tempfile.TemporaryDirectory() as name, socket.create_server(("127.0.0.1", 0)) as listener:
        directory, address = Path(name), f"tcp:127.0.0.1:{listener.getsockname()[1]}"
        listener.close()
        standalone, file = directory / "standalone", directory / "ovnsb_db.db"
        # Write the file in a child process, because each later child would inherit this process's peak memory.
        if os.fork() == 0:
            write_database(standalone, flows)
            os._exit(0)
        os.wait()
        subprocess.run(["ovsdb-tool", "-vconsole:off", "create-cluster", file, standalone, address], check=True)
        size = file.stat().st_size
        print(f"{flows} logical flows, {size / 2**20:.0f} MiB")
        for command in ("db-cid", "show-log"):
            measure(f"ovsdb-tool {command}", size, "ovsdb-tool", command, file)
        convert = f'{LOAD}{CONVERT} convert "$1" "$2"'
        measure("converting and loading the file", size, "sh", "-c", convert, "sh", file, directory / "converted")
        measure_server(directory, file)


if __name__ == "__main__":
    main()
