"""Select a fixed sample of the expensive test cases. The checkout's conftest.py loads this pytest plugin.

``@pytest.mark.sampled("mutants", 6)`` runs one in six cases of a test function, and always at least one. Tests on real
servers are sampled even without the marker. The cases are ranked by a hash of their parameter IDs, so every commit runs
the same cases, even if a file or function is renamed. A new case replaces at most one other case of its own function.

``--tier ci`` selects from that sample the essential cases, and one case of every other function that
``omitted-tests.txt`` does not list.

``OVN_SAMPLE=all`` and ``--tier nightly`` run every case. Any other value of ``OVN_SAMPLE`` selects a different sample.
Without ``--tier`` and ``OVN_SAMPLE``, a file named on the command line runs completely. A named test always does,
except with ``--tier ci``.
"""

import hashlib
import json
import os
from collections import Counter, defaultdict
from collections.abc import Generator, Mapping
from pathlib import Path
from typing import Any

import pytest

from ci.tiers import Tier, is_simulated_scenario, tier_of
from harness.pytest_plugin import backend_of
from tests.support.releases import RELEASES

MARKER = "sampled(family, of): `make test-all` runs one in `of` cases of this function, and `make nightly` runs all"
REAL_SERVERS = ("real servers", 8)
"""The family and the sampling rate of tests on real servers."""
VARIABLE = "OVN_SAMPLE"
EVERY = "all"
RELEASE_TESTS = "tests/migrations/test_released"
"""The prefix of the files that test the stored files of earlier releases."""
OMITTED_TESTS = Path(__file__).with_name("omitted-tests.txt")
FILE = "sampled.json"
"""The file in the ``--ovn-report`` directory that holds the counts."""

type Counts = Mapping[str, tuple[int, int]]
"""For each family, the number of selected cases and the number of all cases."""

COUNTS = pytest.StashKey[dict[str, tuple[int, int]]]()


def family_of(item: pytest.Item) -> tuple[str, int] | None:
    """Return the family of a test and its sampling rate, or None if the test is not sampled.

    If a test on real servers has its own marker, the smaller sample takes precedence.
    """
    if is_simulated_scenario(item):
        return None
    marker = item.get_closest_marker("sampled")
    own = (str(marker.args[0]), int(marker.args[1])) if marker is not None else None
    if backend_of(item) != "ovsdb":
        return own
    return own if own is not None and own[1] > REAL_SERVERS[1] else REAL_SERVERS


def find_exempt_files(config: pytest.Config) -> set[Path]:
    """Return the files that are not sampled because of how the command line names them."""
    is_sample_requested = bool(os.environ.get(VARIABLE) or config.getoption("tier"))
    named = [argument.partition("::") for argument in config.args]
    paths = (Path(config.invocation_params.dir, path) for path, test, _ in named if test or not is_sample_requested)
    return {path.resolve() for path in paths if path.is_file()}


def rank_cases(cases: list[pytest.Item], salt: str) -> list[pytest.Item]:
    return sorted(cases, key=lambda item: hashlib.sha256((salt + item.name.partition("[")[2]).encode()).digest())


def find_omitted(items: list[pytest.Item], salt: str) -> set[pytest.Item]:
    """Return the cases that are outside the sample."""
    groups: dict[tuple[str, int, bool], list[pytest.Item]] = defaultdict(list)
    for item in items:
        if (family := family_of(item)) is not None:
            # Nightly cases form their own group. Otherwise they could be a function's whole sample in `make test-all`.
            groups[item.nodeid.partition("[")[0], family[1], tier_of(item) is Tier.NIGHTLY].append(item)
    omitted: set[pytest.Item] = set()
    for (_, rate, _), cases in groups.items():
        others = [item for item in cases if not any(map(item.get_closest_marker, ("core", "unsampled")))]
        others = rank_cases(others, salt)
        size = max(1, len(cases) // rate) - (len(cases) - len(others))
        omitted.update(others[max(0, size) :])
    return omitted


def is_essential(item: pytest.Item) -> bool:
    if item.get_closest_marker("essential") or item.get_closest_marker("unsampled"):
        return True
    return item.nodeid.startswith(RELEASE_TESTS) and RELEASES[-1] in item.name


def list_omitted_functions() -> list[str]:
    return [line for line in OMITTED_TESTS.read_text(encoding="utf-8").splitlines() if not line.startswith("#")]


def find_omitted_in_ci(sample: list[pytest.Item], salt: str) -> set[pytest.Item]:
    """Return the cases of ``sample`` that CI leaves to ``make test-all``."""
    functions: dict[tuple[str, str | None], list[pytest.Item]] = defaultdict(list)
    for item in sample:
        if tier_of(item) is Tier.ALL:
            functions[item.nodeid.partition("[")[0], backend_of(item)].append(item)
    omitted: set[pytest.Item] = set()
    too_slow = list_omitted_functions()
    for (function, _), cases in functions.items():
        others = rank_cases([item for item in cases if not is_essential(item)], salt)
        has_essential_case = len(others) < len(cases)
        omitted.update(others if has_essential_case or function in too_slow else others[1:])
    return omitted


def find_outside_sample(config: pytest.Config, items: list[pytest.Item]) -> set[pytest.Item]:
    """Return the cases that this run leaves out, given its options and ``OVN_SAMPLE``."""
    salt = os.environ.get(VARIABLE, "")
    if salt == EVERY or config.getoption("tier") == "nightly":
        return set()
    exempt = find_exempt_files(config)
    omitted = find_omitted([item for item in items if item.path not in exempt], salt)
    if config.getoption("tier") == "ci":
        omitted |= find_omitted_in_ci([item for item in items if item not in omitted], salt)
    return omitted


def describe(counts: Counts) -> str:
    """Return a line with the size of the sample, or an empty string if every case ran."""
    selected, total = (sum(count[index] for count in counts.values()) for index in (0, 1))
    return f"sampled: {selected} of {total} expensive cases; make nightly runs all" if selected < total else ""


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", MARKER)
    config.stash[COUNTS] = {}


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> Generator[None]:
    """Choose the sample before ``--tier``, ``-m`` and ``-k`` apply, so that they cannot change it."""
    omitted = find_outside_sample(config, items)
    yield
    families = {item: family[0] for item in items if (family := family_of(item)) is not None}
    selected = Counter(name for item, name in families.items() if item not in omitted)
    config.stash[COUNTS] = {name: (selected[name], total) for name, total in Counter(families.values()).items()}
    config.hook.pytest_deselected(items=[item for item in items if item in omitted])
    items[:] = [item for item in items if item not in omitted]
    if hasattr(config, "workeroutput"):
        config.workeroutput["sampled"] = config.stash[COUNTS]


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    """Copy the counts from an xdist worker. All workers select the same sample."""
    node.config.stash[COUNTS].update(getattr(node, "workeroutput", {}).get("sampled", {}))


@pytest.hookimpl(trylast=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    counts = config.stash[COUNTS]
    report = config.getoption("ovn_report")
    if report:
        Path(report).mkdir(parents=True, exist_ok=True)
        Path(report, FILE).write_text(json.dumps(counts) + "\n", encoding="utf-8")
    if line := describe(counts):
        terminalreporter.write_line(line)
