"""Tests for CI's selection of slow tests and for its record of durations, using a small generated suite."""

from __future__ import annotations

import json
import xml.etree.ElementTree as ET
from pathlib import Path

import pytest

from ci import durations, time_budget
from tests.support.releases import RELEASES

pytest_plugins = ["pytester"]

PLUGINS = ("-p", "ci.tiers", "-p", "ci.sampling", "-p", "ci.time_budget")
SUITE = """
import pytest
pytestmark = pytest.mark.slow

@pytest.mark.parametrize("n", range(6))
def test_{name}_many(n): pass

def test_{name}_single(): pass
"""
TOO_LONG = 1000


@pytest.fixture
def suite(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> pytest.Pytester:
    """Create two files whose cases take 10 s each, and set every budget to four cases."""
    monkeypatch.delenv("OVN_SAMPLE", raising=False)
    for stage in (durations.SIMULATED, durations.REAL_SERVERS):
        monkeypatch.setitem(time_budget.FIXED_SECONDS, stage, 40)
        monkeypatch.setitem(time_budget.CHANGED_SECONDS, stage, 40)
    pytester.makeini("[pytest]\naddopts = --import-mode=importlib")
    for name in ("a", "b"):
        add_file(pytester, name, SUITE.format(name=name), **{f"test_{name}_many": 10, f"test_{name}_single": 10})
    return pytester


def add_file(suite: pytest.Pytester, name: str, source: str, stage: str = "simulated", **seconds: float) -> None:
    suite.makepyfile(**{f"tests/test_{name}": source})
    record = durations.load(suite.path)
    record.setdefault(stage, {})[f"tests.test_{name}"] = seconds
    (suite.path / durations.FILE).write_text(json.dumps(record), encoding="utf-8")


def select(suite: pytest.Pytester, *arguments: str, tier: str = "ci", changed: str = "") -> set[str]:
    """Return the names of the selected tests. ``changed`` has one letter for each changed file."""
    (suite.path / "changed").write_text("".join(f"tests/test_{name}.py\n" for name in changed), encoding="utf-8")
    recorder = suite.inline_run(*PLUGINS, "--collect-only", f"--tier={tier}", "--changed-tests=changed", *arguments)
    assert recorder.ret == pytest.ExitCode.OK
    return {item.name for item in recorder.getcall("pytest_collection_finish").session.items}


def test_fixed_selection_fills_budget_with_one_case_of_each_function(suite: pytest.Pytester) -> None:
    functions = sorted(name.partition("[")[0] for name in select(suite))
    assert functions == ["test_a_many", "test_a_single", "test_b_many", "test_b_single"]


def test_stored_durations_do_not_shorten_test_all(suite: pytest.Pytester) -> None:
    assert len(select(suite, tier="rest")) == len(select(suite, tier="all")) == 14


def test_function_without_stored_duration_always_runs(suite: pytest.Pytester) -> None:
    before = select(suite)
    add_file(suite, "c", SUITE.format(name="c"), test_c_single=TOO_LONG)
    assert select(suite) == before | {f"test_c_many[{n}]" for n in range(6)}


def test_every_slow_test_runs_without_record(suite: pytest.Pytester) -> None:
    assert durations.FILE not in suite.runpytest(*PLUGINS, "--tier=ci").stdout.str()
    (suite.path / durations.FILE).unlink()
    result = suite.runpytest(*PLUGINS, "--tier=ci")
    result.assert_outcomes(passed=14)
    assert durations.FILE in result.stdout.str()


def test_every_slow_test_runs_if_all_cases_are_requested(suite: pytest.Pytester, monkeypatch) -> None:
    monkeypatch.setenv("OVN_SAMPLE", "all")
    assert len(select(suite)) == 14


@pytest.mark.parametrize("marker", ["essential", "unsampled"])
def test_marked_test_runs_regardless_of_budget(suite: pytest.Pytester, marker: str) -> None:
    add_file(suite, "c", SUITE.format(name="c"), test_c_many=TOO_LONG, test_c_single=TOO_LONG)
    before = select(suite)
    marked = SUITE.format(name="c").replace("def test_c_single", f"@pytest.mark.{marker}\ndef test_c_single")
    suite.makepyfile(**{"tests/test_c": marked})
    assert select(suite) - before == {"test_c_single"}
    assert len(select(suite)) == 5


def test_stored_files_of_only_last_release_run_regardless_of_budget(suite: pytest.Pytester) -> None:
    source = f"import pytest\n@pytest.mark.slow\n@pytest.mark.parametrize('n', {RELEASES})\ndef test_plan(n): pass"
    suite.makepyfile(**{"tests/migrations/test_released_example": source})
    record = {"simulated": {"tests.migrations.test_released_example": {"test_plan": TOO_LONG}}}
    (suite.path / durations.FILE).write_text(json.dumps(record), encoding="utf-8")
    assert select(suite, "-k", "test_plan") == {f"test_plan[{RELEASES[-1]}]"}


def test_changed_file_runs_completely_in_addition_to_fixed_selection(suite: pytest.Pytester, monkeypatch) -> None:
    monkeypatch.setitem(time_budget.CHANGED_SECONDS, "simulated", TOO_LONG)
    assert select(suite, changed="a") == select(suite) | {f"test_a_many[{n}]" for n in range(6)}


@pytest.mark.parametrize("changed", ["ab", "ba"])
def test_most_recently_changed_file_gets_limited_budget(suite: pytest.Pytester, changed: str) -> None:
    added = select(suite, changed=changed) - select(suite)
    assert [name.partition("[")[0] for name in added] == [f"test_{changed[0]}_many"] * 4


@pytest.mark.parametrize("workers", [0, pytest.param(1, marks=pytest.mark.slow)])
def test_summary_counts_changed_cases_that_exceed_budget(
    suite: pytest.Pytester, request: pytest.FixtureRequest, workers: int
) -> None:
    add_file(suite, "c", SUITE.format(name="c"), test_c_single=TOO_LONG)
    (suite.path / "changed").write_text("tests/test_c.py\n", encoding="utf-8")
    arguments = ("-o", f"pythonpath={request.config.rootpath}", *PLUGINS, "--tier=ci", "--changed-tests=changed")
    result = suite.runpytest(*arguments, f"-n{workers}")
    assert result.ret == pytest.ExitCode.OK
    result.stdout.fnmatch_lines(f"*changed files*simulated: 1 ({TOO_LONG} s)")


def test_real_servers_have_their_own_budget(suite: pytest.Pytester) -> None:
    before = select(suite)
    source = SUITE.format(name="c").replace("mark.slow", "mark.real_ovsdb")
    add_file(suite, "c", source, stage="ovsdb", test_c_many=TOO_LONG, test_c_single=40)
    assert select(suite) == before | {"test_c_single"}


def test_cases_outside_sample_use_no_budget(suite: pytest.Pytester) -> None:
    source = SUITE.format(name="a").replace("mark.slow", "mark.sampled('family', 6)")
    add_file(suite, "a", source, test_a_many=10, test_a_single=10)
    assert select(suite, changed="ab") <= select(suite, tier="rest")
    assert len(select(suite, changed="ab")) == 8


def test_keyword_filter_does_not_change_selection(suite: pytest.Pytester) -> None:
    assert select(suite, "-k", "many") == {name for name in select(suite) if "many" in name}


def write_report(suite: pytest.Pytester, source: str, seconds: float) -> Path:
    """Run a new test file, and return its JUnit report with every case's time set to ``seconds``."""
    suite.makepyfile(**{"tests/test_timed": source})
    report = suite.path / "junit.xml"
    suite.inline_run("tests/test_timed.py", f"--junitxml={report}")
    tree = ET.parse(report)
    for case in tree.iter("testcase"):
        case.set("time", str(seconds))
    tree.write(report)
    return report


def test_record_has_rounded_time_per_case_of_only_expensive_functions(suite: pytest.Pytester) -> None:
    durations.main(suite.path, [write_report(suite, SUITE.format(name="c"), 0.6)])
    assert durations.load(suite.path) == {"simulated": {"tests.test_timed": {"test_c_many": 0.5}}}


def test_update_changes_only_measured_functions(suite: pytest.Pytester) -> None:
    add_file(suite, "timed", "", test_c_many=64, test_c_single=64, test_not_measured=64)
    expected = durations.load(suite.path)
    expected["simulated"]["tests.test_timed"] = {"test_c_many": 0.5, "test_not_measured": 64}
    durations.main(suite.path, [write_report(suite, SUITE.format(name="c"), 0.6)], update=True)
    assert durations.load(suite.path) == expected


def test_record_is_found_by_test_id_and_stage(suite: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    # The generated test starts no server, so it must not be skipped on a machine without OVS.
    monkeypatch.setattr("harness.executors.unavailable_reason", lambda backend: None)
    source = """
        import pytest
        class TestGroup:
            @pytest.mark.real_ovsdb
            @pytest.mark.parametrize("text", ["a::b[c]"])
            def test_real(self, text): pass
        def test_skipped(): pytest.skip()
    """
    durations.main(suite.path, [write_report(suite, source, 9)])
    record, test_id = durations.load(suite.path), "tests/test_timed.py::TestGroup::test_real[a::b[c]]"
    assert durations.look_up(record, "ovsdb", test_id) == 8
    assert list(record) == ["ovsdb"]


@pytest.mark.parametrize("text", [None, "<testsuites", "<testsuites/>"], ids=["missing", "truncated", "empty"])
def test_unusable_report_leaves_record_unchanged(suite: pytest.Pytester, text: str | None) -> None:
    before, report = durations.load(suite.path), suite.path / "junit.xml"
    if text is not None:
        report.write_text(text, encoding="utf-8")
    with pytest.raises(SystemExit, match="make test-all"):
        durations.main(suite.path, [report])
    assert durations.load(suite.path) == before
