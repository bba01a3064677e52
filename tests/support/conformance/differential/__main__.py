"""Run random scripts on real servers and on the simulator, and exit with code 1 if the outcomes differ.

``python -m tests.support.conformance.differential N [FIRST]`` runs N scripts, starting at seed FIRST. A script whose
outcomes differ is shrunk and saved to the corpus.

``python -m tests.support.conformance.differential again DIRECTORY`` compares the current simulator with the real runs
recorded in that directory.

Environment variables:
* CONFORMANCE_WORKERS: the number of scripts to run in parallel.
* SUITE: the OVS installation to use instead of the host's.
* RECORDS: the directory in which to record the real runs.
"""

import os
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor, as_completed
from dataclasses import dataclass
from pathlib import Path

from tests.support.conformance.catalogue.workspace import temporary_backend
from tests.support.conformance.differential import corpus, records
from tests.support.conformance.differential.compare import Difference, find_difference
from tests.support.conformance.differential.generate import generate, needs_filters
from tests.support.conformance.differential.shrink import shrink
from tests.support.conformance.interpreter import run_script
from tests.support.conformance.language import Script
from tests.support.conformance.ovs_installations import HOST, find, missing_message

WORKERS = int(os.environ.get("CONFORMANCE_WORKERS", "6"))
MAX_SHRINK_ATTEMPTS = 10
"""The maximum number of candidate scripts to run while shrinking."""


@dataclass(frozen=True, slots=True)
class Result:
    seed: int
    script: Script
    difference: Difference | None
    error: str = ""
    transient_difference: str = ""


RECORDS = os.environ.get("RECORDS", "")


def compare(script: Script, suite: str, seed: int = -1) -> Difference | None:
    """Run a script on real servers and search for a matching simulator run.

    Raise OSError or AssertionError if the real run fails. If RECORDS is set and ``seed`` is given, record the run.
    """
    installation = find(suite)
    assert installation is not None, missing_message(suite)
    with temporary_backend(installation.prefix, filters=needs_filters(script)) as backend:
        if needs_filters(script) and not backend.partitions:
            raise OSError("partitions need root")
        real = run_script(backend, script)
        if RECORDS and seed >= 0:
            records.save(records.record(backend, seed, installation.version, script, real), Path(RECORDS))
        return find_difference(backend, installation.version, script, real)


def check_seed(seed: int, suite: str) -> Result:
    """Compare the script for one seed, and shrink it if it differs twice.

    A single difference is not enough, because real servers can miss heartbeats on a busy machine.
    """
    script = generate(seed, cuts=os.geteuid() == 0)
    try:
        mismatch = compare(script, suite, seed)
        if mismatch is not None:
            second_mismatch = compare(script, suite, seed)
            if second_mismatch is None:
                return Result(seed, script, None, transient_difference=str(mismatch))
            script = shrink(script, lambda smaller: compare(smaller, suite) is not None, MAX_SHRINK_ATTEMPTS)
    except (AssertionError, OSError) as error:
        return Result(seed, script, None, f"{type(error).__name__}: {error}")
    return Result(seed, script, mismatch)


def check_recording(path: Path) -> tuple[Path, int, Difference | None]:
    recorded = records.load(path)
    return path, len(recorded.script), find_difference(recorded, recorded.release, recorded.script, recorded.real)


def check_recordings(directory: Path) -> int:
    """Compare the current simulator with the recordings in a directory, and return the exit code."""
    paths = sorted(directory.glob("*.json"))
    operations = mismatches = 0
    with ProcessPoolExecutor(WORKERS) as pool:
        for path, length, mismatch in pool.map(check_recording, paths):
            operations += length
            if mismatch is not None:
                mismatches += 1
                print(f"{path} differs: {mismatch}", flush=True)
    print(f"{len(paths)} recorded runs with {operations} operations: {mismatches} disagree")
    return 1 if mismatches else 0


def main(args: Sequence[str]) -> int:
    if args[:1] == ["again"]:
        return check_recordings(Path(args[1]))
    count = int(args[0]) if args else 20
    first = int(args[1]) if len(args) > 1 else 0
    suite = os.environ.get("SUITE", HOST)
    installation = find(suite)
    if installation is None:
        print(f"cannot run random scripts: {missing_message(suite)}")
        return 1
    started_at = time.monotonic()
    operations = mismatches = errors = transient = 0
    with ProcessPoolExecutor(WORKERS) as pool:
        for future in as_completed([pool.submit(check_seed, seed, suite) for seed in range(first, first + count)]):
            result = future.result()
            operations += len(generate(result.seed, cuts=os.geteuid() == 0))
            if result.error:
                errors += 1
                print(f"seed {result.seed} failed to run: {result.error}", flush=True)
            if result.transient_difference:
                transient += 1
                print(
                    f"seed {result.seed} differed once, but matched on a retry: {result.transient_difference}",
                    flush=True,
                )
            if result.difference is not None:
                mismatches += 1
                path = corpus.save(result.script, installation.version, str(result.difference))
                print(f"seed {result.seed} differs, saved as {path.name}: {result.difference}", flush=True)
    elapsed = time.monotonic() - started_at
    print(
        f"{count} random scripts with {operations} operations on "
        f"ovsdb-server {installation.version} and the simulator, "
        f"in {elapsed:.0f} s: {mismatches} disagree, {transient} differed only once, {errors} failed to run"
    )
    return 1 if mismatches or errors else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
