"""Measure how long the check of one member's database files takes, with real OVS tools.

    python -m bench.file_check [PORTS]

The default is 60,000 ports. The databases are built like those of ``bench.large_database``, and are cached.
"""

import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench.large_database import databases
from harness.cluster import DATABASES
from harness.executors.kube.file_checks import CHECK_FILE_SCRIPT

CACHE = Path(__file__).resolve().parents[1] / ".make" / "large-databases"


def measure_check(file: Path, checksum: str = "") -> tuple[float, str]:
    """Run the script that ovnswap runs in a pod. Return its duration and the file's checksum."""
    started = time.monotonic()
    command = ["sh", "-c", CHECK_FILE_SCRIPT, "sh", str(file.parent), file.name, checksum]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode:
        sys.exit(f"the check of {file.name} failed: {result.stderr}")
    return time.monotonic() - started, result.stdout.strip()


def main(ports: int) -> None:
    sources = CACHE / f"file-check-{ports}"
    databases.build(sources, Path("/usr/share/ovn"), ports)
    with tempfile.TemporaryDirectory() as name:
        for database in DATABASES:
            file, socket = Path(name, database.file), f"unix:{name}/{database}"
            subprocess.run(["ovsdb-tool", "create-cluster", file, sources / file.name, f"{socket}.raft"], check=True)
            # The file needs a log entry, which the server writes when it elects itself.
            options = ["-vconsole:off", "-vsyslog:off", f"--unixctl={name}/ctl", f"--remote=p{socket}"]
            with subprocess.Popen(["ovsdb-server", *options, file]) as server:
                try:
                    wait = ["ovsdb-client", "-vconsole:off", "wait", socket, database.schema, "connected"]
                    subprocess.run(wait, check=True)
                finally:
                    server.terminate()
            first, checksum = measure_check(file)
            repeated, _ = measure_check(file, checksum)
            print(f"{database}: {file.stat().st_size >> 20} MiB, {first:.1f} s; unchanged file: {repeated:.1f} s")


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else 60_000)
