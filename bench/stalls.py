"""Measure the write stalls of fault-free guarded changes in the simulator: ``python bench/stalls.py [RUNS [FIRST]]``.

Each run has its own seed, starting at FIRST. The seed selects the schedule, the old node's role and the installation.
The runs are spread evenly over remove, add and replace with three to five members. Times are simulated seconds, and
include ovn-northd's back-off.
"""

import random
import sys
from collections import defaultdict
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, replace

from harness import ClusterSpec, Tape, create_cluster, scenario
from harness.cluster import DATABASES, Versions
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY, TODAY
from harness.procedures.request import PlanRequest, build_plan

CHANGES = [(verb, members) for verb in ("remove", "add", "replace") for members in (3, 4, 5)]
ROLES = [role for role in scenario.ROLES if role != "dead"]
INSTALLATIONS = {
    "current": ClusterSpec(versions=TODAY),
    "current, chart v2": ClusterSpec(
        versions=TODAY, chart_v2=True, version_compatibility=CHART_V2_VERSION_COMPATIBILITY
    ),
    "v1.13": ClusterSpec(versions=Versions(kubernetes=(1, 30), kube_ovn="v1.13.15", ovs="3.3.5")),
}
USUAL_STALL = 5.0
LONG_STALL = 10.0


@dataclass(frozen=True)
class Run:
    """The longest stall in nb or sb, and the duration of the change."""

    seed: int
    stall: float
    seconds: float
    has_lost_quorum: bool


def run_change(seed: int) -> Run:
    verb, members = CHANGES[seed % len(CHANGES)]
    generator = random.Random(seed)
    role, installation = generator.choice(ROLES), generator.choice(list(INSTALLATIONS))
    spec = replace(INSTALLATIONS[installation], members=members, spares=1)
    with closing(create_cluster("sim", spec, Tape(seed=seed))) as lab:
        old, spare = scenario.target(lab, role), spec.node_names()[-1]
        request = PlanRequest("guarded", verb, spare if verb == "add" else old, spare if verb == "replace" else "")
        started = lab.now()
        outcome = scenario.swap(lab, build_plan(request, lab.view(), lab.files))
        scenario.assert_end(outcome)
        stall = max(map(outcome.stall, DATABASES))
        return Run(seed, stall, lab.now() - started, has_lost_quorum=bool(outcome.quorum_losses))


def format_row(name: str, runs: Sequence[Run]) -> str:
    worst = max(runs, key=lambda run: run.stall)
    cells = (
        name,
        len(runs),
        sum(run.stall > USUAL_STALL for run in runs),
        sum(run.stall > LONG_STALL for run in runs),
        f"{worst.stall:.1f} (seed {worst.seed})",
        sum(run.has_lost_quorum for run in runs),
        f"{sum(run.seconds for run in runs) / len(runs):.0f}",
    )
    return f"| {' | '.join(map(str, cells))} |"


def main(count: int = 300, first: int = 0) -> None:
    by_change: dict[tuple[str, int], list[Run]] = defaultdict(list)
    for seed in range(first, first + count):
        by_change[CHANGES[seed % len(CHANGES)]].append(run_change(seed))
    print("| Change | Runs | Above 5 s | Above 10 s | Longest stall (s) | Quorum lost | Mean duration (s) |")
    print("|---|---:|---:|---:|---:|---:|---:|")
    for verb, members in filter(by_change.__contains__, CHANGES):
        print(format_row(f"{verb}, {members} members", by_change[verb, members]))
    print(format_row("all", [run for runs in by_change.values() for run in runs]))


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
