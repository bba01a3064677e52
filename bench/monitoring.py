"""Measure the overhead of invariant monitoring: ``python bench/monitoring.py [RUNS]`` (default: 7 runs per value).

Each value is the CPU time in milliseconds of one fault-free simulated rehearsal, from cluster creation to the verdict.
There are three modes: no monitoring during the run, recording the servers' writes and the failure tolerance at each
poll, and checking all properties. The modes alternate and the best run counts, to reduce noise from other load.
"""

import sys
import time
from collections.abc import Sequence
from typing import Any
from unittest.mock import patch

from harness.cluster import ClusterView
from harness.cluster.spec import ClusterSpec
from harness.invariants import CATALOGUE
from harness.invariants.procedure.quorum import WorstMargin
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run, verdict
from harness.rehearsal.case import Case
from harness.runner.session import Observer

SEED = 1


class EndOnlyObserver(Observer):
    """An observer that checks the cluster only at the end of the run."""

    def look(self, view: ClusterView) -> None:
        return

    def catch_up(self) -> None:
        return


MODES: dict[str, tuple[type[Observer], Sequence[type[Any]]]] = {
    "none": (EndOnlyObserver, [WorstMargin]),
    "recording": (Observer, [WorstMargin]),
    "all": (Observer, CATALOGUE),
}


def main() -> None:
    runs = int(sys.argv[1]) if len(sys.argv) > 1 else 7
    print(f"{'guarded':<10}{'nodes':>6}{'none':>11}{'recording':>12}{'':>7}{'all':>11}{'':>7}")
    for kind in ("remove", "add", "replace"):
        for members in (3, 5):
            old, spare = "kube-ovn-control-plane3", f"kube-ovn-control-plane{members + 1}"
            request = PlanRequest("guarded", kind, spare if kind == "add" else old, spare if kind == "replace" else "")
            case = Case(request, ClusterSpec(members=members, spares=kind != "remove"), seed=SEED)
            durations: dict[str, list[float]] = {mode: [] for mode in MODES}
            for mode, (observer, properties) in [*MODES.items()] * runs:
                with patch.multiple(verdict, Observer=observer, CATALOGUE=tuple(properties)):
                    started_at = time.process_time()
                    single_run.run(case)
                    durations[mode].append((time.process_time() - started_at) * 1000)
            best = {mode: min(samples) for mode, samples in durations.items()}
            overhead = {mode: f"{100 * (ms / best['none'] - 1):+.0f} %" for mode, ms in best.items()}
            columns = (
                f"{best['recording']:>9.0f} ms{overhead['recording']:>7}{best['all']:>8.0f} ms{overhead['all']:>7}"
            )
            print(f"{kind:<10}{members:>6}{best['none']:>8.0f} ms{columns}", flush=True)


if __name__ == "__main__":
    main()
