"""Measure how long a change in nb takes to reach sb during fault-free membership changes.

Run ``python bench/nb_to_sb.py --runs 21 --jobs 7`` as root. Each run creates a lab with real ``ovsdb-server`` and
``ovn-northd`` processes in real time, and takes about five minutes, most of it idle. The runs alternate between a
replacement, a removal and an addition, and the first node leads both databases at the start.

The lab's client inserts a row into nb every second, and polls sb for ovn-northd's copy. It shares no code with the
runner or its write probe. Each run is done twice: ``before`` moves only the leader of nb, and only if a pod cannot work
without it, and ``after`` also moves the leader of sb and hands over ovn-northd's lock.
"""

import argparse
import os
import time
from concurrent.futures import ProcessPoolExecutor, as_completed
from contextlib import ExitStack
from dataclasses import dataclass
from statistics import median
from unittest import mock

from harness.cluster import Database, nb_leader
from harness.cluster.client_history import History
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY, TODAY, ClusterSpec
from harness.executor import LabExecutor
from harness.lab import Lab
from harness.procedures import guarded
from harness.procedures.plan import Plan
from harness.runner import Runner
from harness.scenario import target
from harness.tape import Tape

VERBS = ("replace", "remove", "add")
DESIGNS = ("before", "after")
AIM = 3.0
"""The time within which a change should reach sb, in seconds."""

QUIET_SECONDS = 30.0
"""The time for ovn-northd to reconnect before a run, and to copy the last rows after it, in seconds."""


@dataclass(frozen=True)
class Result:
    """The longest delay of one run in seconds, and the step during which that row was written."""

    design: str
    verb: str
    delay: float
    step: str


def delays(history: History, until: float) -> list[tuple[float, float]]:
    """Return the delay and the start time of each write that nb acknowledged before ``until``."""
    sent = {write.row: write.invoked for write in history.writes if write.database is Database.NB}
    copies = [write for write in history.writes if write.database is Database.SB and write.invoked < until]
    return [((copy.acknowledged or history.stopped) - sent[copy.row], sent[copy.row]) for copy in copies]


def build_plan(lab: LabExecutor, verb: str, spare: str) -> Plan:
    old = target(lab, "leads-both")
    lab.sleep(QUIET_SECONDS)
    view = lab.view()
    if verb == "add":
        return guarded.add(view, spare)
    return guarded.remove(view, old) if verb == "remove" else guarded.replace(view, old, spare)


def run(backend: str, design: str, verb: str, seed: int, members: int) -> Result:
    """Run one change, and return its longest delay."""
    spec = ClusterSpec(members, 1, TODAY, time_scale=1.0, version_compatibility=CHART_V2_VERSION_COMPATIBILITY)
    tape = Tape(seed=seed) if backend == "sim" else None
    with Lab(backend).closing(spec, tape) as lab, ExitStack() as patches:
        if design == "before":
            patches.enter_context(mock.patch.object(nb_leader, "_leader_that_causes_backoff", return_value=None))
            patches.enter_context(mock.patch.object(nb_leader, "preferred_sb_leaders", return_value=frozenset()))
        plan = build_plan(lab, verb, spec.node_names()[-1])
        client = lab.client()
        client.start()
        result = Runner(lab, plan).run()
        lab.sleep(QUIET_SECONDS)
        delay, at = max(delays(client.stop(), result.ended))
    step = next(outcome.step for outcome in result.outcomes if at <= outcome.ended)
    return Result(design, verb, delay, step.title)


def print_table(results: list[Result]) -> None:
    print(f"| change | design | runs | median | worst | runs over {AIM:g} s |\n|---|---|---:|---:|---:|---:|")
    for verb in (*VERBS, "all"):
        for design in DESIGNS:
            values = [result.delay for result in results if result.design == design and verb in (result.verb, "all")]
            if values:
                figures = f"{median(values):.1f} s | {max(values):.1f} s | {sum(value > AIM for value in values)}"
                print(f"| {verb} | {design} | {len(values)} | {figures} |")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=21, help="the number of changes for each design")
    parser.add_argument("--jobs", type=int, default=1, help="the number of labs that run concurrently")
    parser.add_argument("--members", type=int, default=3, help="the initial number of members")
    parser.add_argument("--backend", choices=("ovsdb", "sim"), default="ovsdb")
    parser.add_argument("--verbs", nargs="+", choices=VERBS, default=VERBS)
    parser.add_argument("--designs", nargs="+", choices=DESIGNS, default=DESIGNS)
    options = parser.parse_args()
    started, results, failures = time.monotonic(), [], 0
    with ProcessPoolExecutor(options.jobs) as pool:
        futures = [
            pool.submit(run, options.backend, design, options.verbs[seed % len(options.verbs)], seed, options.members)
            for seed in range(options.runs)
            for design in options.designs
        ]
        for future in as_completed(futures):
            if (error := future.exception()) is not None:
                failures += 1
                print(f"failed: {error!r}", flush=True)
                continue
            results.append(result := future.result())
            print(f"{result.design} {result.verb}: {result.delay:.1f} s at {result.step!r}", flush=True)
    print_table(results)
    cpu = sum(os.times()[:4])
    print(f"{failures} runs failed; {time.monotonic() - started:.0f} s of wall time, {cpu:.0f} s of CPU time")
    print(f"load average of the last five minutes: {os.getloadavg()[1]:.1f}")
    return 1 if failures else 0


if __name__ == "__main__":
    raise SystemExit(main())
