"""Compare the simulated and the real write stalls after the loss of a leader.

Run ``python -m bench.leader_loss`` as root, on an otherwise idle machine. Each real run creates three members with real
``ovsdb-server`` and ``ovn-northd`` processes in real time, and takes about two minutes, most of it idle.

A stall depends on the election's random timeout, and on the order in which ovn-northd tries the servers. Single runs
therefore say little, and this script compares the distributions.
"""

import argparse
import os
from collections import defaultdict
from concurrent.futures import ProcessPoolExecutor
from itertools import product
from statistics import median

from harness.cluster import DATABASES, Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import TODAY, ClusterSpec
from harness.lab import Lab
from harness.scenario import leader, move_leadership_away
from harness.tape import Tape

FAULTS = {"crash": FaultKind.CRASH, "power loss": FaultKind.NODE_DOWN}
TARGETS = ("nb", "nb and sb")
"""The databases that the failing node leads."""

QUIET_SECONDS = 30.0
"""The time for ovn-northd to reconnect before the fault."""

OBSERVED_SECONDS = 60.0


def measure(backend: str, fault: str, target: str, seed: int) -> tuple[float, ...]:
    """Inject ``fault`` on the leader of nb, and return the longest stalls of nb and sb in seconds."""
    spec = ClusterSpec(3, versions=TODAY, time_scale=1.0)
    with Lab(backend).closing(spec, Tape(seed=seed) if backend == "sim" else None) as lab:
        if target == "nb":
            move_leadership_away(lab, Database.NB, leader(lab, Database.NB))
        lab.sleep(QUIET_SECONDS)
        node = leader(lab, Database.NB)
        if (leader(lab, Database.SB) == node) != (target == "nb and sb"):
            raise RuntimeError(f"{node} does not lead exactly {target}")
        client = lab.client()
        client.start()
        lab.sleep(5 + seed % 7 * 0.3)  # Vary the time since the last write and the last heartbeat.
        lab.inject(Fault(FAULTS[fault], (node,)))
        lab.sleep(OBSERVED_SECONDS)
        history = client.stop()
    return tuple(history.longest_stall(database) for database in DATABASES)


def format_stalls(values: tuple[float, ...]) -> str:
    return f"{median(values):.1f} ({min(values):.1f} to {max(values):.1f})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=10, help="the number of real runs for each fault and target")
    parser.add_argument("--simulated-runs", type=int, default=100, help="the number of seeds for each of them")
    parser.add_argument("--jobs", type=int, default=10, help="the number of labs that run concurrently")
    options = parser.parse_args()
    stalls: dict[tuple[str, str, str], list[tuple[float, ...]]] = defaultdict(list)
    # The simulations use all of the CPU, so they run after the real servers have stopped.
    for backend, runs in (("ovsdb", options.runs), ("sim", options.simulated_runs)):
        with ProcessPoolExecutor(options.jobs) as pool:
            cases = list(product(range(1, runs + 1), FAULTS, TARGETS))
            futures = [pool.submit(measure, backend, fault, target, seed) for seed, fault, target in cases]
            for (_, fault, target), future in zip(cases, futures, strict=True):
                stalls[fault, target, backend].append(future.result())
        print(f"{backend}: the load average of the last minute was {os.getloadavg()[0]:.1f}", flush=True)
    print("| Fault | The node leads | Backend | Runs | Stall in nb (s) | Stall in sb (s) |")
    print("|---|---|---|---:|---:|---:|")
    for key, results in sorted(stalls.items()):
        columns = [*key, str(len(results)), *map(format_stalls, zip(*results, strict=True))]
        print(f"| {' | '.join(columns)} |")


if __name__ == "__main__":
    main()
