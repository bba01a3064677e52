"""Tests for the tier and sampling plugins, using a small generated suite."""

from __future__ import annotations

import sys

import hypothesis
import pytest
from hypothesis import settings

pytest_plugins = ["pytester"]

SUITE = """
import pytest

def test_fast(): pass

def test_listed(): pass

@pytest.mark.slow
def test_slow(): pass

@pytest.mark.skipif(False, reason="needs a program")
def test_program(): pass

@pytest.mark.needs_libraries
def test_library(): pass

@pytest.mark.sampled("expensive", 3)
@pytest.mark.parametrize("n", range({cases}))
def test_many(n): pass

@pytest.mark.sampled("expensive", 100)
def test_single(): pass
"""
PLUGINS = ("-p", "ci.tiers", "-p", "ci.sampling")


@pytest.fixture
def suite(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> pytest.Pytester:
    monkeypatch.delenv("OVN_SAMPLE", raising=False)
    monkeypatch.delenv("OVN_ALLOW_SKIPS", raising=False)
    pytester.makeini("[pytest]")
    pytester.makepyfile(**{"tests/test_suite": SUITE.format(cases=9)})
    write_selection(pytester, 'slow = ["tests/test_suite.py::test_listed"]')
    return pytester


def write_selection(suite: pytest.Pytester, text: str) -> None:
    (suite.path / "tests" / "tiers.toml").write_text(text, encoding="utf-8")


def select(suite: pytest.Pytester, *arguments: str) -> set[str]:
    """Return the names of the tests that pytest selects with these arguments."""
    recorder = suite.inline_run(*PLUGINS, "--collect-only", *arguments)
    assert recorder.ret == pytest.ExitCode.OK
    return {item.name for item in recorder.getcall("pytest_collection_finish").session.items}


def test_fast_tier_has_only_unmarked_tests(suite: pytest.Pytester) -> None:
    assert select(suite, "--tier", "fast") == {"test_fast"}


def test_fast_and_rest_tiers_together_equal_all_tier_without_overlap(suite: pytest.Pytester) -> None:
    write_selection(suite, 'core = ["tests/test_suite.py::test_many[4]", "tests/test_suite.py::test_s*w"]')
    fast, rest, everything = (select(suite, "--tier", tier) for tier in ("fast", "rest", "all"))
    assert fast == {"test_fast", "test_listed", "test_slow", "test_many[4]"}
    assert (fast & rest, fast | rest) == (set(), everything)
    assert len([name for name in everything if name.startswith("test_many")]) == 3


def test_tier_named_all_selects_every_test_function_except_nightly_ones(suite: pytest.Pytester) -> None:
    functions = {name.partition("[")[0] for name in select(suite, "--tier", "all")}
    assert functions == {"test_fast", "test_listed", "test_slow", "test_program", "test_many", "test_single"}


def test_integration_tests_run_in_fast_tier_only_if_they_are_core(suite: pytest.Pytester) -> None:
    suite.makepyfile(**{"tests/integration/test_whole": SUITE.format(cases=1)})
    write_selection(suite, 'core = ["tests/integration/test_whole.py::test_listed"]')
    assert select(suite, "tests/integration", "--tier", "fast") == {"test_listed"}
    assert "test_fast" in select(suite, "tests/integration", "--tier", "rest")


def test_unsampled_cases_all_run_in_rest_tier(suite: pytest.Pytester) -> None:
    write_selection(suite, 'unsampled = ["tests/test_suite.py::test_many"]')
    assert len(select(suite, "--tier", "rest", "-k", "many")) == 9


def test_nightly_tier_selects_everything(suite: pytest.Pytester) -> None:
    assert len(select(suite, "--tier", "nightly")) == 15


def test_nightly_cases_do_not_count_toward_sample_size(suite: pytest.Pytester) -> None:
    cases = [f"tests/test_suite.py::test_many[{n}]" for n in range(8)]
    write_selection(suite, f"needs_other_ovs = {cases}")
    assert "test_many[8]" in select(suite, "--tier", "all")


def test_sampled_cases_stay_same_when_tests_are_added(suite: pytest.Pytester) -> None:
    before = select(suite, "--tier", "all")
    suite.makepyfile(**{"tests/test_earlier": SUITE.format(cases=4).replace("def test_", "def test_new_")})
    assert {name for name in select(suite, "--tier", "all") if "new" not in name} == before
    suite.makepyfile(**{"tests/test_suite": SUITE.format(cases=10)})
    assert len(before - select(suite, "--tier", "all")) <= 1


def test_sample_survives_renaming(suite: pytest.Pytester) -> None:
    before = select(suite, "--tier", "all")
    write_selection(suite, "")
    (suite.path / "tests" / "test_suite.py").unlink()
    suite.makepyfile(**{"tests/test_renamed": SUITE.format(cases=9).replace("def test_", "def test_new_")})
    assert {name.replace("test_new_", "test_") for name in select(suite, "--tier", "all")} == before


def test_keyword_filter_does_not_change_sample(suite: pytest.Pytester) -> None:
    assert select(suite, "--tier", "all", "-k", "not 0 and not 1 and not 2") <= select(suite, "--tier", "all")


def test_sample_variable_selects_other_cases(suite: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    default = select(suite)
    monkeypatch.setenv("OVN_SAMPLE", "another")
    assert len(select(suite)) == len(default)
    assert select(suite) != default
    monkeypatch.setenv("OVN_SAMPLE", "all")
    assert len(select(suite)) == 15


def test_file_named_on_command_line_runs_completely_unless_tier_is_given(suite: pytest.Pytester) -> None:
    assert len(select(suite, "tests/test_suite.py")) == 15
    assert select(suite, "tests/test_suite.py", "--tier", "all") == select(suite, "--tier", "all")


def test_simulated_scenarios_are_never_left_out(suite: pytest.Pytester) -> None:
    suite.makepyfile(**{"scenarios/test_generated_scenario": SUITE.format(cases=9)})
    assert len(select(suite, "scenarios", "--tier", "fast")) == 15


@pytest.mark.parametrize(("rate", "expected"), [(24, 2), (3, 6)])
def test_real_servers_use_smaller_sample(suite: pytest.Pytester, rate: int, expected: int) -> None:
    real = SUITE.format(cases=48).replace('"expensive", 3', f'"own", {rate}') + "pytestmark = pytest.mark.real_ovsdb"
    suite.makepyfile(**{"tests/test_suite": real})
    assert len(select(suite, "--tier", "rest", "-k", "many")) == expected


@pytest.mark.parametrize(
    "pattern", ["tests/test_suite.py::test_gone", "tests/test_suite.py::test_many[9]", "tests/test_gone.py"]
)
def test_stale_entry_in_tiers_file_fails_run(suite: pytest.Pytester, pattern: str) -> None:
    write_selection(suite, f'slow = ["{pattern}"]')
    recorder = suite.inline_run(*PLUGINS, "--tier", "fast")
    assert recorder.ret != pytest.ExitCode.OK
    (report,) = recorder.getfailedcollections()
    assert pattern in str(report.longrepr)
    assert select(suite, "tests/test_suite.py::test_fast") == {"test_fast"}


@pytest.mark.slow
def test_stale_entry_in_tiers_file_fails_run_with_xdist(suite: pytest.Pytester, request: pytest.FixtureRequest) -> None:
    write_selection(suite, 'slow = ["tests/test_suite.py::test_gone"]')
    result = suite.runpytest_subprocess("-o", f"pythonpath={request.config.rootpath}", *PLUGINS, "-n", "1")
    assert result.ret != pytest.ExitCode.OK
    assert "test_gone" in result.stdout.str()


def test_unknown_marker_is_usage_error(suite: pytest.Pytester) -> None:
    write_selection(suite, 'slwo = ["tests/test_suite.py"]')
    assert suite.runpytest_inprocess(*PLUGINS).ret == pytest.ExitCode.USAGE_ERROR


@pytest.mark.parametrize("source", ["def test_it(): pytest.skip('no')", "pytest.importorskip('not_installed')"])
def test_skipped_test_fails_tier_run_unless_skips_are_allowed(
    suite: pytest.Pytester, monkeypatch: pytest.MonkeyPatch, source: str
) -> None:
    suite.makepyfile(**{"tests/test_skipping": f"import pytest\n{source}"})
    assert suite.inline_run(*PLUGINS, "--tier", "fast").ret != pytest.ExitCode.OK
    assert suite.inline_run(*PLUGINS).ret == pytest.ExitCode.OK
    monkeypatch.setenv("OVN_ALLOW_SKIPS", "1")
    assert suite.inline_run(*PLUGINS, "--tier", "fast").ret == pytest.ExitCode.OK


def test_expected_failure_is_not_skip(suite: pytest.Pytester) -> None:
    suite.makepyfile(**{"tests/test_generated_xfail": "import pytest\n@pytest.mark.xfail\ndef test_it(): assert False"})
    assert suite.inline_run(*PLUGINS, "--tier", "fast").ret == pytest.ExitCode.OK


def test_only_default_hypothesis_profile_is_derandomized() -> None:
    profiles = ("ovn-pr", "ovn-dev", "ovn-random", "ovn-nightly")
    assert [name for name in profiles if settings.get_profile(name).derandomize] == ["ovn-pr"]


def test_hypothesis_ignores_literals_of_project_modules() -> None:
    providers = sys.modules.get("hypothesis.internal.conjecture.providers")
    find_constants = getattr(providers, "_get_local_constants", None)
    if find_constants is None:
        assert hypothesis.__version_info__ < (6, 131, 1), "Hypothesis has moved the feature: update conftest.py"
    else:
        assert len(find_constants()) == 0
