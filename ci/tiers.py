"""Assign each test to a tier, and run one tier with ``--tier``. The checkout's conftest.py loads this pytest plugin.

The tier depends only on the test's markers. It never depends on timing, on the commit or on the installed programs.
A tier deselects the tests that it does not cover, so a skipped test is a failure. ``docs/development.md`` describes
the tiers.
"""

import enum
import os
import re
from collections.abc import Callable, Collection, Generator
from fnmatch import fnmatchcase
from typing import Any

import pytest

from harness.pytest_plugin import backend_of


class Tier(enum.Enum):
    """The first tier that runs a test."""

    FAST = "make test"
    ALL = "make test-all"
    NIGHTLY = "make nightly"


CHOICES = {
    "fast": {Tier.FAST},
    "rest": {Tier.ALL},
    "ci": {Tier.ALL},  # ci/sampling.py keeps one case of each function.
    "all": {Tier.FAST, Tier.ALL},
    "nightly": set(Tier),
}
"""The values of ``--tier``, and the tests that each one runs."""
SYSTEM_NEEDS = {
    "needs_system": "needs a program other than Python, such as kubectl, bubblewrap or Chromium; implied by skipif",
    "needs_api_server": "needs the Kubernetes programs that ci/kubernetes.sh downloads",
}
NIGHTLY_NEEDS = {
    "needs_compiled": "needs the compiled simulator",
    "needs_full_budget": "needs both cores and the whole time budget of the workflow from `ovnswap init`",
    "needs_kind": "needs a kind cluster; implied by the kind backend",
    "needs_libraries": "needs Ansible, Dask, kr8s, lightkube or pytest-kind",
    "needs_old_api_servers": "needs the older API servers or the Go controller from `ci/kubernetes.sh all`",
    "needs_other_ovs": "needs the OVS releases that ci/ovs-roots.sh downloads; implied by a trixie or sid case",
}
MARKERS = {
    "core": "runs in `make test` although it is slow or sampled",
    "unsampled": "is part of every sample, and always runs in CI",
    "essential": "CI runs every case that `make test-all` runs, instead of one; with needs_libraries, every case",
    **SYSTEM_NEEDS,
    **NIGHTLY_NEEDS,
}
OTHER_OVS_CASE = re.compile(r"[\[-](trixie|sid)[\]-]")
"""A parameter that names one of the Debian releases in ci/ovs-roots.sh."""
ALLOW_SKIPS = "OVN_ALLOW_SKIPS"


def mark_cases(
    cases: Collection[Any], marker: pytest.MarkDecorator, *patterns: str, name_of: Callable[[Any], str] = str
) -> list[Any]:
    """Return the cases for ``parametrize``, with ``marker`` on those whose name matches one of the glob patterns.

    A pattern that matches no case is an error, so that a renamed case cannot lose its marker unnoticed.
    """
    marked: set[str] = set()
    for pattern in patterns:
        matching = {name for name in map(name_of, cases) if fnmatchcase(name, pattern)}
        if not matching:
            raise ValueError(f"no case matches {pattern!r} -> update or remove the pattern")
        marked |= matching
    return [pytest.param(case, id=name_of(case), marks=marker if name_of(case) in marked else ()) for case in cases]


def is_simulated_scenario(item: pytest.Item) -> bool:
    """Return whether the test is in ``scenarios/`` and uses no real server. Such tests are never left out."""
    return item.nodeid.startswith("scenarios/") and backend_of(item) in (None, "sim")


def tier_of(item: pytest.Item) -> Tier:
    if is_simulated_scenario(item):
        return Tier.FAST
    markers = {marker.name for marker in item.iter_markers()}
    if not markers.isdisjoint(NIGHTLY_NEEDS):
        return Tier.NIGHTLY
    if not markers.isdisjoint(SYSTEM_NEEDS) or backend_of(item) == "ovsdb":
        return Tier.ALL
    return Tier.FAST if "core" in markers or markers.isdisjoint(("slow", "sampled")) else Tier.ALL


def fail_if_skipped(report: pytest.TestReport | pytest.CollectReport, config: pytest.Config) -> None:
    """Turn a skip into a failure if a tier is running."""
    if not report.skipped or hasattr(report, "wasxfail"):
        return
    if config.getoption("tier") is None or os.environ.get(ALLOW_SKIPS) == "1":
        return
    reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else str(report.longrepr)
    report.outcome = "failed"
    report.longrepr = (
        f"unexpected skip ({reason.removeprefix('Skipped: ')}) -> install what is missing, give the test a needs_* "
        f"marker (see docs/development.md), or set {ALLOW_SKIPS}=1"
    )


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--tier",
        choices=tuple(CHOICES),
        help="run the tests of `make test` (fast), `make test-all` (all), the difference between the two (rest), "
        "the part of that difference that CI runs (ci) or `make nightly`, and treat skips as failures",
    )


def pytest_configure(config: pytest.Config) -> None:
    for name, description in MARKERS.items():
        config.addinivalue_line("markers", f"{name}: {description}")


def pytest_itemcollected(item: pytest.Item) -> None:
    # The condition's value is ignored, so that every machine selects the same tests.
    if item.get_closest_marker("skipif"):
        item.add_marker("needs_system")
    if backend_of(item) == "kind":
        item.add_marker("needs_kind")
    if backend_of(item) == "ovsdb" and OTHER_OVS_CASE.search(item.name):
        item.add_marker("needs_other_ovs")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("tier") is not None:
        covered = CHOICES[config.getoption("tier")]
        config.hook.pytest_deselected(items=[item for item in items if tier_of(item) not in covered])
        items[:] = [item for item in items if tier_of(item) in covered]


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    fail_if_skipped(report, item.config)
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report(
    collector: pytest.Collector,
) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    report = yield
    fail_if_skipped(report, collector.config)
    return report
