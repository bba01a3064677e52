"""Measure both methods of a restore on real servers with a large nb and an election timer of 5 s.

    python -m bench.restore_at_size [MIB]

The backup has MIB (default: 100) of DHCP_Options rows, for which ovn-northd creates no flows. The first restore adds
all of them to a small nb, and so runs offline. The second one restores ten deleted rows online. The benchmark needs
root, bubblewrap, GNU time, and memory of about 120 times the backup's size. It exits with 1 if a restore fails, or if
the online restore causes an election.
"""

import asyncio
import random
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from unittest import mock
from uuid import UUID

import psutil

from bench.large_database import databases
from bench.large_database.cluster import TIMEOUT, LargeCluster, start_cluster
from harness.cluster import Database, health
from harness.cluster.backups.backup_file import as_standalone
from harness.cluster.backups.scripts import STAGE, TRANSACT
from harness.emulator.nodes.containers import Containers
from harness.executors.ovsdb.jsonrpc import Refused, connect_unix

NB = Database.NB
MIB = 2**20
ROW_BYTES = 316
ELECTION_TIMER_MS = 5000
CHECKOUT = Path(__file__).resolve().parents[1]


def build_rows(count: int) -> dict[str, dict[str, object]]:
    rng, rows = random.Random(1), {}
    for number in range(count):
        address = f"10.{16 + (number >> 16)}.{number >> 8 & 255}.{number & 255}"
        options = [["lease_time", "3600"], ["router", address], ["server_id", address], ["mtu", "1400"]]
        ids = [["ls", f"subnet-{number // 1000}"], ["pod", f"team/web-{number:032}"], ["vendor", "kube-ovn"]]
        row = {"cidr": f"{address}/32", "options": ["map", options], "external_ids": ["map", ids]}
        rows[str(UUID(int=rng.getrandbits(128)))] = row
    return rows


def intercept_restore_scripts(cluster: LargeCluster):
    """Return a patch that runs the scripts of a restore in a real shell."""
    open_shell, run_other, nodes = Containers.container_shell, Containers.run, {}

    def container_shell(containers, pod, container):
        shell = open_shell(containers, pod, container)
        nodes[id(shell)] = pod["spec"]["nodeName"]
        return shell

    async def run(containers, shell, argv, streams):
        if argv[2:3] not in ([STAGE], [TRANSACT]):
            return await run_other(containers, shell, argv, streams)
        node = nodes[id(shell)]
        (cluster.lab.machines.require_machine(node).run / "input").write_bytes(await streams.read(int(argv[-1])))
        command = ["sh", "-c", 'exec "$@" </var/run/ovn/input', "sh", *argv]
        done = await asyncio.to_thread(cluster.run_script, node, command)
        streams.out(done.stdout)
        streams.err(done.stderr)
        return done.returncode

    return mock.patch.multiple(Containers, container_shell=container_shell, run=run)


def transact(cluster: LargeCluster, node: str, *operations: dict[str, object]) -> list[dict[str, object]]:
    connection = connect_unix(cluster.lab.machines.require_machine(node).database_socket_path(NB), 30)
    try:
        results = connection.request("transact", [NB.schema, *operations], 30)
    finally:
        connection.close()
    if errors := [result for result in results if result and "error" in result]:
        raise OSError(errors[0])
    return results


def repeat(action: Callable[[], None], stop: threading.Event) -> threading.Thread:
    """Call ``action`` four times a second in a new thread. Ignore the errors that a stopped server causes."""

    def loop() -> None:
        while not stop.wait(0.25):
            with suppress(OSError, Refused, psutil.Error):
                action()

    thread = threading.Thread(target=loop, daemon=True)
    thread.start()
    return thread


def measure(cluster: LargeCluster, backup: Path, label: str) -> tuple[bool, int]:
    """Restore ``backup`` and print the measurements. Return whether it succeeded, and the number of new nb terms."""
    lab, stop = cluster.lab, threading.Event()
    lab.wait(lambda: not health.all_problems(lab.view()), TIMEOUT, "a healthy cluster")
    (node, term), writes, memory = cluster.leader(NB), [time.monotonic()], [0]
    cluster.reads.clear()

    def write() -> None:
        transact(cluster, node, {"op": "insert", "table": "DNS", "row": {}})
        writes.append(time.monotonic())

    def sample_memory() -> None:
        for container in list(lab.machines.containers.values()):
            memory.append(sum(psutil.Process(pid).memory_info().rss for pid in container.processes.pids()))

    threads = [repeat(action, stop) for action in (write, sample_memory)]
    code, output, usage = cluster.run_ovnswap(CHECKOUT, "apply", "restore", backup, "--yes")
    stop.set()
    for thread in threads:
        thread.join()
    stall = max(after - before for before, after in pairwise([*writes, time.monotonic()]))
    new_terms = cluster.leader(NB)[1] - term
    print(output, file=sys.stderr)
    print(
        f"{label}: exit code {code}, {usage.ended - usage.started:.0f} s, longest write stall {stall:.1f} s, "
        f"nb term {term} -> {term + new_terms}; peak MiB: servers of one pod {max(memory) / MIB:.0f}, "
        f"script in a pod {max((read.memory for _, read in cluster.reads), default=0):.0f}, "
        f"ovnswap or its ovsdb-tool {usage.memory:.0f}",
        flush=True,
    )
    return code == 0, new_terms


def main() -> int:
    rows = build_rows(int(float(sys.argv[1] if sys.argv[1:] else 100) * MIB / ROW_BYTES))
    samples = [{"table": "DHCP_Options", "where": [["_uuid", "==", ["uuid", uuid]]]} for uuid in list(rows)[:10]]
    with tempfile.TemporaryDirectory() as directory:
        files, backup = Path(directory) / "databases", Path(directory) / "backup"
        databases.build(files, Path("/usr/share/ovn"), 200)
        with start_cluster(files, None, 180_000) as cluster, intercept_restore_scripts(cluster):
            cluster.set_election_timer(ELECTION_TIMER_MS)
            small = Path(cluster.lab.backup(NB, cluster.leader(NB)[0]).text)
            backup.write_bytes(small.read_bytes() + as_standalone([{"DHCP_Options": rows}]))
            del rows
            print(f"backup: {backup.stat().st_size / MIB:.0f} MiB", flush=True)
            if not measure(cluster, backup, "everything")[0]:
                return 1
            deleted = transact(cluster, cluster.leader(NB)[0], *({"op": "delete", **sample} for sample in samples))
            is_done, new_terms = measure(cluster, backup, "ten rows")
            restored = transact(cluster, cluster.leader(NB)[0], *({"op": "select", **sample} for sample in samples))
    has_rows = all(result["count"] for result in deleted) and all(result["rows"] for result in restored)
    return int(not (is_done and has_rows and new_terms == 0))


if __name__ == "__main__":
    sys.exit(main())
