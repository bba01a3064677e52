"""Replay the failure corpus and regenerate scenarios/corpus/README.md (``make track-record``).

The script records the date on which each entry was last reproduced on each backend. The arguments are the backends
(sim, ovsdb). Without arguments, it only regenerates the README. An entry that is not reproduced is reported and keeps
its previous date, and the exit code is 1.
"""

import json
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest

from harness.gate.report.track_record import page
from harness.rehearsal import corpus

ROOT = Path(__file__).parents[1]
DATES_FILE = ROOT / "scenarios" / "reproduced.json"
CORPUS = "scenarios/test_corpus.py"
CATALOGUE = "tests/conformance/test_catalogue.py"
RELEASES = "tests/conformance/test_releases.py"
CONFORMANCE_TEST_IDS = {
    "sim": (
        f"{CATALOGUE}::test_simulator_produces_all_allowed_replies_and_no_others[",
        f"{RELEASES}::test_simulated_ovs_release_produces_all_allowed_results_and_no_others[",
        "-",
    ),
    "ovsdb": (
        f"{CATALOGUE}::test_simulator_matches_live_servers[host-",
        f"{RELEASES}::test_real_release_matches_its_profile[host-",
        "]",
    ),
}
"""For each backend, the test ID prefixes of conformance cases and release scenarios, and the suffix after the name."""


class Outcomes:
    """A pytest plugin that records the collected tests and their results."""

    def __init__(self) -> None:
        self.collected: list[str] = []
        self.passed: set[str] = set()
        self.failed: set[str] = set()

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self.collected = [item.nodeid for item in session.items]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            self.failed.add(report.nodeid)
        elif report.when == "call" and report.passed:
            self.passed.add(report.nodeid)


def replay_test_prefixes(entry: corpus.CorpusEntry, backend: str) -> list[str]:
    """Return the ID prefixes of the tests that replay ``entry`` on ``backend``."""
    prefixes: list[str] = []
    for number, replay in enumerate(entry.replays, start=1):
        if backend not in replay.backends:
            continue
        if replay.kind == "rehearsal":
            suffix = "" if "ovsdb" in replay.backends else "_in_simulator_only"
            names = [f"{entry.name}-{number}-{rehearsal.procedure}" for rehearsal in replay.procedure_replays]
            prefixes += [
                f"{CORPUS}::test_known_failure_gives_expected_verdict{suffix}[{backend}-{name}]" for name in names
            ]
        elif replay.kind == "proof":
            prefixes.append(
                f"{CORPUS}::test_model_checker_gives_expected_result_for_known_failure[{entry.name}-{number}]"
            )
        elif replay.kind == "test":
            prefixes += replay.fields["tests"]
        elif replay.kind == "conformance":
            cases, releases = replay.fields["cases"], replay.fields.get("releases", ())
            prefixes += [
                f"{CONFORMANCE_TEST_IDS[backend][0]}{name}{CONFORMANCE_TEST_IDS[backend][2]}" for name in cases
            ]
            prefixes += [
                f"{CONFORMANCE_TEST_IDS[backend][1]}{name}{CONFORMANCE_TEST_IDS[backend][2]}" for name in releases
            ]
    return prefixes


def matches_prefix(test: str, prefix: str, backend: str) -> bool:
    """Return whether the ID ``test`` matches the given prefix and is not for the other backend."""
    other = {"sim": "[ovsdb", "ovsdb": "[sim"}[backend]
    is_match = test.startswith(prefix) if "[" in prefix else test.partition("[")[0] == prefix
    return is_match and other not in test


def is_reproduced(prefix: str, backend: str, outcomes: Outcomes) -> bool:
    """Return whether at least one test with the given ID prefix passed and none failed."""
    failed = any(matches_prefix(test, prefix, backend) for test in outcomes.failed)
    return not failed and any(matches_prefix(test, prefix, backend) for test in outcomes.passed)


def replay(entries: tuple[corpus.CorpusEntry, ...], backends: list[str]) -> list[str]:
    """Replay the entries and record the results. Return a line for each entry and backend that was not reproduced."""
    prefixes = {
        (prefix, backend)
        for entry in entries
        for backend in backends
        for prefix in replay_test_prefixes(entry, backend)
    }
    quiet = ["-q", "--no-header", "-p", "no:cacheprovider", "--ovn-backend", ",".join(backends)]
    outcomes = Outcomes()
    functions = sorted({prefix.partition("[")[0] for prefix, _ in prefixes})
    pytest.main([*quiet, "--collect-only", "-qq", *functions], plugins=[outcomes])
    tests = [test for test in outcomes.collected if any(matches_prefix(test, *prefix) for prefix in prefixes)]
    pytest.main([*quiet, *tests], plugins=[outcomes])
    dates = json.loads(DATES_FILE.read_text(encoding="utf-8")) if DATES_FILE.exists() else {}
    today, missing = datetime.now(UTC).date().isoformat(), []
    for entry in entries:
        for backend in (name for name in backends if name in entry.backends()):
            lacking = [
                prefix
                for prefix in replay_test_prefixes(entry, backend)
                if not is_reproduced(prefix, backend, outcomes)
            ]
            if lacking:
                missing.append(f"{entry.name} on {backend}: {lacking[0]}")
            else:
                dates.setdefault(entry.name, {})[backend] = today
    known = {entry.name for entry in entries}
    current = {name: dates[name] for name in sorted(dates) if name in known}
    DATES_FILE.write_text(json.dumps(current, indent=1, sort_keys=True) + "\n", encoding="utf-8")
    return missing


def main(backends: list[str]) -> int:
    entries = corpus.load(ROOT / "scenarios" / "corpus")
    missing = replay(entries, backends) if backends else []
    (ROOT / "scenarios" / "corpus" / "README.md").write_text(page(entries), encoding="utf-8")
    for line in missing:
        print(f"not reproduced: {line}")
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
