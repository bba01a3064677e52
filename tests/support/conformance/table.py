"""Run the catalogue on the simulator and each OVS installation, and print a table (``make conformance``).

The arguments are case names, and the default is all cases. Cases run in parallel, because the servers are mostly idle.
The exit code is 1 if there is a mismatch.
"""

import os
import sys
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor

from tests.support.conformance.catalogue import CASES, Case
from tests.support.conformance.catalogue.compare import Verdict, check_simulator, compare, family_of
from tests.support.conformance.catalogue.known import KNOWN_RATE_DIFFERENCES
from tests.support.conformance.catalogue.workspace import temporary_backend
from tests.support.conformance.ovs_installations import HOST, SUITES, Installation, find, missing_message

WORKERS = int(os.environ.get("CONFORMANCE_WORKERS", "6"))
NEEDS_ROOT = "needs root"
AS_EXPECTED = "as expected"

CaseResults = tuple[Case, list[Verdict | str]]


def run_case(case: Case, installation: Installation) -> Verdict | str:
    """Return the result of one case on one installation, or the reason why it could not run."""
    try:
        with temporary_backend(installation.prefix, filters=case.needs_filters) as backend:
            if case.needs_filters and not backend.partitions:
                return NEEDS_ROOT
            return compare(case, backend, installation.version)
    except (AssertionError, OSError) as error:
        return f"failed to run: {error}"


def format_cell(result: Verdict | str) -> str:
    """Return the text for an installation's column."""
    if isinstance(result, str):
        return result if result == NEEDS_ROOT else "error"
    return "MISMATCH" if result.real else AS_EXPECTED


def format_agreement(case_results: Sequence[Verdict | str]) -> str:
    """Return the text for the "agree" column."""
    verdicts = [verdict for verdict in case_results if isinstance(verdict, Verdict)]
    failed = [verdict for verdict in verdicts if not verdict.passed]
    if failed or any(isinstance(verdict, str) and verdict != NEEDS_ROOT for verdict in case_results):
        return "NO"
    return "yes" if verdicts else "-"


def format_simulator_cell(case: Case, releases: Sequence[str]) -> str:
    mismatched = [release for release in releases if check_simulator(case, release)]
    return f"MISMATCH: {', '.join(mismatched)}" if mismatched else AS_EXPECTED


def main(names: Sequence[str]) -> int:
    installations = [result for name in (HOST, *SUITES) if (result := find(name)) is not None]
    for name in (HOST, *SUITES):
        if find(name) is None:
            print(f"not compared: {missing_message(name)}")
    cases = [case for case in CASES if not names or case.name in names]
    if not cases or not installations:
        print("nothing to compare")
        return 1
    releases = [installation.version for installation in installations]
    widths = (max(len(case.name) for case in cases), 14, *(14 for _ in installations), 16)
    print_row(("case", "fake", *(f"real {release}" for release in releases), "agree"), widths)
    results: list[CaseResults] = []
    with ProcessPoolExecutor(WORKERS) as pool:  # Use processes, because the search for a matching run is CPU-bound.
        futures = [
            (
                [pool.submit(run_case, case, installation) for installation in installations],
                pool.submit(format_simulator_cell, case, releases),
            )
            for case in cases
        ]
        for case, (real_futures, fake) in zip(cases, futures, strict=True):
            result = [future.result() for future in real_futures]
            results.append((case, result))
            print_row((case.name, fake.result(), *map(format_cell, result), format_agreement(result)), widths)
    return print_summary(results, [family_of(release) for release in releases])


def print_row(cells: Sequence[str], widths: Sequence[int]) -> None:
    print("  ".join(cell.ljust(width) for cell, width in zip(cells, widths, strict=True)).rstrip(), flush=True)


def print_summary(results: Sequence[CaseResults], families: Sequence[str]) -> int:
    """Print the summary below the table, and return the exit code."""
    for case, case_results in results:
        for family, verdict in zip(families, case_results, strict=True):
            if isinstance(verdict, str):
                print(f"{case.name}, {family}: {verdict}")
                continue
            for mismatch in filter(None, (verdict.fake, verdict.real, verdict.agree)):
                print(f"{case.name}, {family}: {mismatch}")
    for (scenario, family), reason in KNOWN_RATE_DIFFERENCES.items():
        if family in families:
            print(f"known difference, {scenario}, {family}: {reason}")
    agreements = [format_agreement(case_results) for _, case_results in results]
    run_count = sum(isinstance(verdict, Verdict) for _, case_results in results for verdict in case_results)
    print(
        f"{len(results)} cases, {run_count} runs on real servers: {agreements.count('yes')} cases agree, "
        f"{agreements.count('NO')} do not agree, {agreements.count('-')} could not run here"
    )
    return 1 if "NO" in agreements else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
