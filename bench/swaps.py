"""Measure the cost of a simulated membership change: ``python bench/swaps.py [RUNS [DIRECTORY]]`` (default: 5 runs).

The benchmark prints the CPU milliseconds from planning to the end of the last step, excluding cluster creation. It
measures with and without a client that writes one row per second. It also prints the elapsed cluster time and the
cluster seconds per CPU second, both without the client.

The best run counts, to reduce noise from other load. DIRECTORY holds a fake_raft compiled by bench/compile.py.
"""

import sys
import time
from collections.abc import Callable
from contextlib import closing

if __name__ == "__main__" and len(sys.argv) > 2:
    sys.path.insert(0, sys.argv[2])

from harness.cluster import ClusterView
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import guarded
from harness.procedures.plan import Plan
from harness.runner import Runner

SWAPS: dict[str, Callable[[ClusterView, str, str], Plan]] = {
    "remove": lambda view, old, _spare: guarded.remove(view, old),
    "add": lambda view, _old, spare: guarded.add(view, spare),
    "replace": guarded.replace,
}


def swap(members: int, kind: str, *, client: bool) -> tuple[float, float]:
    """Run one guarded change, optionally with a write client, and return CPU milliseconds and cluster seconds."""
    with closing(SimulatedExecutor(ClusterSpec(members=members, spares=kind != "remove"))) as executor:
        view = executor.view()
        old, spare = view.labelled()[-1].name, view.nodes[-1].name
        if client:
            executor.client().start()
        started_at, cpu = executor.now(), time.process_time()
        Runner(executor, SWAPS[kind](view, old, spare), watch=lambda _progress: None).run()
        return (time.process_time() - cpu) * 1000, executor.now() - started_at


def main() -> None:
    runs = int(sys.argv[1]) if len(sys.argv) > 1 else 5
    print(f"{'guarded':<10}{'nodes':>6}{'CPU':>10}{'with client':>14}{'cluster time':>15}{'s/s':>9}")
    for kind in SWAPS:
        for members in (3, 5):
            runs_without_client, runs_with_client = (
                [swap(members, kind, client=client) for _ in range(runs)] for client in (False, True)
            )
            cpu, with_client = (min(ms for ms, _ in runs_) for runs_ in (runs_without_client, runs_with_client))
            cluster_seconds = runs_without_client[0][1]
            speed = cluster_seconds / cpu * 1000
            print(
                f"{kind:<10}{members:>6}{cpu:>7.0f} ms{with_client:>11.0f} ms{cluster_seconds:>13.0f} s{speed:>9,.0f}"
            )


if __name__ == "__main__":
    main()
