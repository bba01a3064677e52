"""Record the durations of expensive test functions. Run as ``python -m ci.durations [--update] JUNIT_FILE...``.

``make durations`` passes the reports of ``make test-all``. The record holds the mean time of one case of each function,
rounded to a power of two, so that the noise between two runs changes few lines. ``--update`` keeps the records
of the functions that the reports do not have.
"""

from __future__ import annotations

import json
import math
import sys
import xml.etree.ElementTree as ET
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

FILE = "tests/durations.json"
MIN_SECONDS = 2.0
"""The total time of a function's cases from which the function counts as expensive."""

SIMULATED, REAL_SERVERS = "simulated", "ovsdb"
"""The two stages of the slow tests. One function can have cases in both."""

Record = dict[str, dict[str, dict[str, float]]]
"""The seconds per case, by stage, JUnit class name and function name."""


def load(root: Path) -> Record:
    """Return the checkout's record, or an empty one if the file does not exist."""
    path = root / FILE
    return json.loads(path.read_text(encoding="utf-8")) if path.exists() else {}


def stage_of(backend: str | None) -> str:
    return REAL_SERVERS if backend == "ovsdb" else SIMULATED


def look_up(record: Record, stage: str, test_id: str) -> float | None:
    """Return the stored seconds for one case, or None if its function is cheap or new."""
    path, *classes, function = test_id.partition("[")[0].split("::")
    class_name = ".".join([path.removesuffix(".py").replace("/", "."), *classes])
    return record.get(stage, {}).get(class_name, {}).get(function)


def read_case_times(reports: Iterable[Path]) -> dict[tuple[str, str, str], list[float]]:
    """Return the seconds of each case that was not skipped, by stage, class name and function name."""
    times: dict[tuple[str, str, str], list[float]] = defaultdict(list)
    for report in reports:
        for case in ET.parse(report).iter("testcase"):
            if case.find("skipped[@type='pytest.skip']") is not None:
                continue
            backend = case.find("properties/property[@name='ovn.backend']")
            stage = stage_of(None if backend is None else backend.get("value"))
            if "name" not in case.attrib:  # pytest writes such a case for a test that was interrupted.
                continue
            function = case.attrib["name"].partition("[")[0]
            times[stage, case.attrib["classname"], function].append(float(case.attrib["time"]))
    return times


def build_record(times: dict[tuple[str, str, str], list[float]], previous: Record | None = None) -> Record:
    """Return the record for ``times``. It also has the functions of ``previous`` that were not measured."""
    record: Record = {}
    for stage, classes in (previous or {}).items():
        for class_name, functions in classes.items():
            if kept := {name: value for name, value in functions.items() if (stage, class_name, name) not in times}:
                record.setdefault(stage, {})[class_name] = kept
    for (stage, class_name, function), seconds in times.items():
        if sum(seconds) >= MIN_SECONDS:
            rounded = 2 ** round(math.log2(sum(seconds) / len(seconds)))
            record.setdefault(stage, {}).setdefault(class_name, {})[function] = rounded
    return record


def main(root: Path, reports: list[Path], *, update: bool = False) -> None:
    try:
        times = read_case_times(reports)
    except (OSError, ET.ParseError) as error:
        sys.exit(f"failed to read a JUnit report ({error}) -> run make test-all first")
    if not times:
        sys.exit("no test results found -> pass the JUnit reports of make test-all")
    record = build_record(times, load(root) if update else None)
    (root / FILE).write_text(json.dumps(record, indent=1, sort_keys=True) + "\n", encoding="utf-8")
    for stage in (SIMULATED, REAL_SERVERS):
        totals = [sum(seconds) for key, seconds in times.items() if key[0] == stage]
        expensive = [total for total in totals if total >= MIN_SECONDS]
        cheap = [total for total in totals if total < MIN_SECONDS]
        print(
            f"{stage}: recorded {len(expensive)} functions ({sum(expensive):.0f} s); "
            f"CI always runs the other {len(cheap)} ({sum(cheap):.0f} s)"
        )


if __name__ == "__main__":
    main(Path.cwd(), [Path(name) for name in sys.argv[1:] if name != "--update"], update="--update" in sys.argv)
