"""Run ``ovnswap gate`` in this process until its first failed run, and print the CPU time and the stage as JSON.

The gate's clock is replaced with the CPU time, so that other work on the machine does not cause a timeout. This
file is executed with another checkout in PYTHONPATH, so it must not import from ``bench``.
"""

import json
import os
import sys
import time
from typing import Any


def cpu_seconds() -> float:
    return sum(os.times()[:4])


def report(stage: str, runs: int, faults: str = "") -> None:
    result = {"seconds": round(cpu_seconds(), 1), "stage": stage, "runs": runs, "faults": faults}
    os.write(1, f"\n{json.dumps(result)}\n".encode())
    os._exit(0)


def main() -> None:
    time.monotonic = cpu_seconds
    from harness.cli.app import cli
    from harness.gate.stage_runner import StageRunner

    create, run_cases = StageRunner.__init__, StageRunner.run_cases

    def create_watched(self: StageRunner, stages: Any, settings: Any, _: Any, *rest: Any, **options: Any) -> None:
        def watch(stage: str, runs: int, failed: int) -> None:
            if failed:
                report(stage, runs, " ".join(map(str, self.all_runs[-1][2].case.planned_faults)))

        create(self, stages, settings, watch, *rest, **options)

    def run_and_report(self: StageRunner, *arguments: Any) -> None:
        run_cases(self, *arguments)
        report("", len(self.all_runs))

    StageRunner.__init__, StageRunner.run_cases = create_watched, run_and_report  # type: ignore[method-assign,assignment]
    cli(["gate", "--jobs", "1", "--replays", "0", *sys.argv[1:]])


if __name__ == "__main__":
    main()
