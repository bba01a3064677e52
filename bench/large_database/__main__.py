"""Measure backups and replacements on real servers with large databases.

Run ``python -m bench.large_database --ports 60000`` as root, on an otherwise idle machine. bench/README.md lists the
requirements. One cluster goes through the chosen operations in order, while an independent client writes to it.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import asdict
from itertools import pairwise
from pathlib import Path

from bench.large_database import causes, client, databases
from bench.large_database.cluster import TIMEOUT, LargeCluster, Usage, start_cluster
from harness.cluster import DATABASES, Database
from harness.cluster.faults import Fault, FaultKind
from harness.executors.ovsdb.requirements import ovs_release

REPOSITORY = Path(__file__).resolve().parents[2]
LONG_PAUSE = 3.0
QUIET_SECONDS = 10.0
"""The time without a long pause or a busy program that separates two operations."""

type Result = tuple[int, str, Usage | None]


class Benchmark:
    """The operations, and the measurements of the client that writes to ``log``."""

    def __init__(self, cluster: LargeCluster, checkout: Path, log: Path, traffic: causes.TrafficWatcher) -> None:
        self._cluster = cluster
        self._checkout = checkout
        self._log = log
        self._traffic = traffic
        self._spares = list(cluster.lab.spec.node_names()[3:])
        self._dead = ""

    def _follower(self) -> str:
        leaders = {self._cluster.leader(db)[0] for db in DATABASES}
        return min(node for node, _ in self._cluster.lab.view().statuses(Database.SB) if node not in leaders)

    def _stop_follower(self) -> None:
        if not self._dead:
            self._dead = self._follower()
            lab = self._cluster.lab
            lab.inject(Fault(FaultKind.NODE_DOWN, (self._dead,)))
            lab.wait(lambda: not lab.view().node(self._dead).ready, TIMEOUT, "the node to be NotReady")

    def _restart(self, node: str) -> Result:
        """Delete one pod without ovnswap, to measure the pause that OVN itself causes."""
        lab = self._cluster.lab
        old = lab.view().central_pod(node).name
        lab.delete_pod(old)
        lab.wait(lambda: (pod := lab.view().central_pod(node)) and pod.name != old and pod.ready, TIMEOUT, "a new pod")
        return 0, "", None

    def _replace(self) -> Result:
        node, self._dead = self._dead or self._follower(), ""
        return self._cluster.run_ovnswap(
            self._checkout, "apply", "replace", node, "--with", self._spares.pop(0), "--yes"
        )

    def _back_up(self) -> Result:
        return self._cluster.run_ovnswap(self._checkout, "backup")

    def _pauses(self, started: float, ended: float) -> Iterator[tuple[str, float, float]]:
        """Yield the kind, start and end of each stall of nb and sb, and of each wait for a change to reach sb."""
        lines = [line.split() for line in self._log.read_text().splitlines()]
        for db in DATABASES:
            times = sorted(float(at) for kind, *_, at in lines if kind == db.value and started < float(at) < ended)
            for before, after in pairwise([started, *times, ended]):
                yield db.value, before, after
        copies = sorted((float(line[2]), int(line[1])) for line in lines if line[0] == "copied")
        arrivals = set()
        for _, number, at in (line for line in lines if line[0] == "sent" and started < float(line[2]) < ended):
            arrived = next((seen for seen, value in copies if value >= int(number)), ended)
            if arrived not in arrivals:  # Only the oldest change that an update delivers counts.
                arrivals.add(arrived)
                yield "nb to sb", float(at), arrived

    def wait_until_quiet(self, timeout: float = 45.0) -> None:
        """Wait for an idle cluster. ovn-northd 23.03 may keep recomputing for as long as the client writes."""
        deadline = time.time() + timeout
        while time.time() < deadline:
            time.sleep(2.0)
            now = time.time()
            events = causes.collect_events(self._cluster, self._traffic)
            is_busy = any(event.ended > now - QUIET_SECONDS for event in events)
            if not is_busy and all(
                end - start < LONG_PAUSE for _, start, end in self._pauses(now - QUIET_SECONDS, now)
            ):
                return
        print("warning: the cluster is still busy", flush=True)

    def measure(self, name: str) -> dict[str, object]:
        """Run one operation, wait for its last effects, and return the measurements."""
        operations: dict[str, Callable[[], Result]] = {
            "backup": self._back_up,
            "restart": lambda: self._restart(self._follower()),
            "restart-leader": lambda: self._restart(self._cluster.leader(Database.SB)[0]),
            "replace": self._replace,
        }
        if name.endswith("-dead"):
            self._stop_follower()
        self.wait_until_quiet()
        terms, started = {db: self._cluster.leader(db)[1] for db in DATABASES}, time.time()
        code, output, usage = operations[name.removesuffix("-dead")]()
        seconds = time.time() - started
        self.wait_until_quiet()
        events = [event for event in causes.collect_events(self._cluster, self._traffic) if event.ended > started]
        pauses = list(self._pauses(started, time.time()))
        reads = [read for _, read in self._cluster.reads if read.started > started]
        result: dict[str, object] = {"operation": name, "exit code": code, "seconds": round(seconds)}
        for db in DATABASES:
            transfers = sum(event.cause == "leadership transfer" and event.program == db.value for event in events)
            result[f"{db} transfers"] = transfers
            result[f"{db} other terms"] = self._cluster.leader(db)[1] - terms[db] - transfers
        for kind in ("nb", "sb", "nb to sb"):
            result[kind] = round(max(end - start for other, start, end in pauses if other == kind), 1)
        text = " ".join(output.split())
        result["predicted"] = re.findall(r"pause for up to ([\d.]+) s in nb and ([\d.]+) s in sb", text)[:1]
        result["reported"] = re.findall(r"longest stall: nb ([\d.]+) s, sb ([\d.]+) s", text)[:1]
        result["ovnswap MiB, CPU s"] = usage and (round(usage.memory), round(usage.cpu, 1))
        result["pods MiB, CPU s"] = (
            round(max((r.memory for r in reads), default=0)),
            round(sum(r.cpu for r in reads), 1),
        )
        result["long pauses"] = [
            (kind, round(start - started), round(end - start, 1), causes.explain(start, end, _programs(kind), events))
            for kind, start, end in sorted(pauses, key=lambda pause: pause[1])
            if end - start >= LONG_PAUSE
        ]
        return result | {"started": started, "output": output, "events": [asdict(event) for event in events]}


def _programs(kind: str) -> set[str]:
    return {"nb", "sb", "northd"} if kind == "nb to sb" else {kind}


def print_result(result: dict) -> None:
    hidden = ("long pauses", "started", "output", "events")
    print("; ".join(f"{key}: {value}" for key, value in result.items() if key not in hidden))
    for kind, at, seconds, found in result["long pauses"]:
        parts = [f"{cause} ({overlap} s)" if overlap else cause for cause, overlap in found.items()]
        print(f"  at {at} s, {kind} for {seconds} s: {', '.join(parts) or 'unknown'}")
    if result["exit code"]:
        print(result["output"])
    sys.stdout.flush()


def main() -> int:
    operations = ["backup", "restart", "restart-leader", "replace", "backup-dead", "replace-dead"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--ports", type=int, default=6000, help="the number of pods, in multiples of 200")
    parser.add_argument("--root", type=Path, help="a directory from ci/ovs-roots.sh with other releases of OVS and OVN")
    parser.add_argument("--checkout", type=Path, default=REPOSITORY, help="the checkout of ovnswap to measure")
    parser.add_argument("--operations", nargs="+", choices=operations, default=operations)
    parser.add_argument("--election-timer", type=int, default=5000, help="the election timer in milliseconds")
    parser.add_argument(
        "--northd-probe-interval",
        type=int,
        default=180_000,
        help="OVN_NORTHD_PROBE_INTERVAL in milliseconds. With the default of 5000, long downloads never finish",
    )
    parser.add_argument("--json", type=Path, help="append the results with all events to this file")
    options = parser.parse_args()
    if options.root is not None:
        os.environ["PATH"] = f"{options.root / 'bin'}:{os.environ['PATH']}"
    files = REPOSITORY / ".make" / "large-databases" / f"{ovs_release()}-{options.ports}"
    databases.build(files, (options.root or Path("/")) / "usr/share/ovn", options.ports)
    sizes = ", ".join(f"{db} {(files / db.file).stat().st_size / 2**20:.0f} MiB" for db in DATABASES)
    print(f"{options.ports} ports, OVS {ovs_release()}, {sizes}", flush=True)
    has_failed = False
    with start_cluster(files, options.root, options.northd_probe_interval) as cluster:
        sockets = [str(host.run) for host in cluster.lab.machines.hosts.values()]
        log, traffic = cluster.directory / "client.log", causes.TrafficWatcher(cluster)
        command = [sys.executable, "-I", client.__file__, *sockets]
        with log.open("ab") as output, subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output):
            traffic.start()
            benchmark = Benchmark(cluster, options.checkout, log, traffic)
            benchmark.wait_until_quiet(120.0)
            cluster.set_election_timer(options.election_timer)
            for name in options.operations:
                result = benchmark.measure(name)
                has_failed |= result["exit code"] != 0
                print_result(result)
                if options.json is not None:
                    with options.json.open("a") as file:
                        print(json.dumps(result), file=file)
            traffic.stop_requested.set()
            traffic.join()
    return int(has_failed)


if __name__ == "__main__":
    raise SystemExit(main())
