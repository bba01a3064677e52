"""Render Kube-OVN's two charts with Helm, and compare their workloads with the lab's.

Usage: ``python -m ci.upstream.charts CHECKOUT [--record] [REVISION...]``. The exit code is 1 if they differ, or if a
chart cannot be rendered.
"""

import argparse
import subprocess
import sys
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from ci.upstream.chart_comparison import has_refused_layout, is_release, list_unexpected
from ci.upstream.chart_record import RECORD_PATH, ChartVersion, read_record, write_record
from ci.upstream.chart_rendering import ChartFiles, RenderingFailed, compute_checksum, find_helm, read_chart, render
from ci.upstream.chart_variants import CHARTS
from ci.upstream.checkout import Checkout
from harness.cluster.kube_ovn_releases import is_examined, parse_release

FIRST_RELEASE = "v1.14.0"
"""The first release that has both charts."""


def render_versions(checkout: Checkout, revisions: Sequence[str]) -> Iterator[ChartVersion]:
    """Render each distinct version of each chart in ``revisions`` once."""
    helm = find_helm()
    for chart in CHARTS:
        groups: dict[str, tuple[ChartFiles, list[str]]] = {}
        for revision in revisions:
            files = read_chart(checkout, revision, chart)
            groups.setdefault(compute_checksum(files), (files, []))[1].append(revision)
        for checksum, (files, group) in groups.items():
            try:
                yield ChartVersion(chart, checksum, tuple(group), render(helm, chart, files))
            except RenderingFailed as error:
                raise RenderingFailed(f"{chart} {group[0]}: {error}") from None


def list_problems(version: ChartVersion, recorded: ChartVersion | None) -> list[str]:
    """Return the differences between ``version`` and the lab, and between it and its ``recorded`` rendering."""
    revisions_by_problem: dict[str, dict[str, None]] = {}
    for revision in version.revisions:
        for difference in list_unexpected(version.chart, revision, version.rendering):
            revisions_by_problem.setdefault(str(difference), {})[revision] = None
    problems = [f"{problem} (in {', '.join(revisions)})" for problem, revisions in revisions_by_problem.items()]
    if recorded is not None and recorded.rendering != version.rendering:
        problems.append("the workloads differ from the record of the same files -> rerun with --record")
    return problems


def merge_into_record(record: Sequence[ChartVersion], versions: Sequence[ChartVersion]) -> list[ChartVersion]:
    """Return ``record`` with the examined releases of ``versions``. Branches and later releases are not recorded."""
    rendered = {revision for version in versions for revision in version.revisions}
    kept = [replace(old, revisions=tuple(name for name in old.revisions if name not in rendered)) for old in record]
    merged = {version.checksum: version for version in kept}
    for version in versions:
        releases = [name for name in version.revisions if is_release(name) and is_examined(name)]
        if version.checksum in merged:
            releases += merged[version.checksum].revisions
        merged[version.checksum] = replace(version, revisions=tuple(sorted(releases, key=parse_release)))
    return [version for version in merged.values() if version.revisions]


def main(arguments: Sequence[str], record_path: Path = RECORD_PATH) -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("checkout", type=Path, help="a clone of kubeovn/kube-ovn that has its tags")
    parser.add_argument("revisions", nargs="*", help=f"tags or branches (default: each release since {FIRST_RELEASE})")
    parser.add_argument("--record", action="store_true", help="store the facts of the examined releases for the tests")
    options = parser.parse_intermixed_args(arguments)
    checkout, record = Checkout(options.checkout), read_record(record_path)
    recorded = {} if options.record else {version.checksum: version for version in record}
    versions, failures = [], 0
    try:
        revisions = options.revisions or checkout.list_releases(FIRST_RELEASE)
        if not revisions:
            raise RenderingFailed(f"no release found in {options.checkout} -> run git fetch --tags there")
        for version in render_versions(checkout, revisions):
            problems = list_problems(version, recorded.get(version.checksum))
            _print_result(version, problems)
            versions.append(version)
            failures += bool(problems)
    except RenderingFailed as error:
        print(f"charts: {error}", file=sys.stderr)
        return 1
    except subprocess.CalledProcessError as error:
        print(f"charts: git failed: {error.stderr.decode(errors='replace').strip()}", file=sys.stderr)
        return 1
    if options.record:
        write_record(merge_into_record(record, versions), record_path)
    print(f"charts: {failures} of {len(versions)} versions differ from the lab or the record")
    return 1 if failures else 0


def _print_result(version: ChartVersion, problems: Sequence[str]) -> None:
    result = "DIFFERS" if problems else "agrees"
    if not problems and has_refused_layout(version.rendering):
        result += ", except that ovn-central was not compared, because ovnswap refuses its separate containers"
    print(f"{version.chart} {' '.join(version.revisions)}: {result}", flush=True)
    for problem in problems:
        print(f"  {problem}")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
