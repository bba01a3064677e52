"""Tests for the tier and sampling plugins, using a small generated suite."""

import sys

import hypothesis
import pytest
from hypothesis import settings

from ci import sampling
from ci.tiers import mark_cases
from tests.support.paths import ROOT
from tests.support.releases import RELEASES

pytest_plugins = ["pytester"]

SUITE = """
import pytest
from ci.tiers import mark_cases

def test_fast(): pass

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
    return pytester


def edit_suite(suite: pytest.Pytester, old: str, new: str) -> None:
    path = suite.path / "tests" / "test_suite.py"
    path.write_text(path.read_text(encoding="utf-8").replace(old, new), encoding="utf-8")


def select(suite: pytest.Pytester, *arguments: str) -> set[str]:
    """Return the names of the tests that pytest selects with these arguments."""
    recorder = suite.inline_run(*PLUGINS, "--collect-only", *arguments)
    assert recorder.ret == pytest.ExitCode.OK
    return {item.name for item in recorder.getcall("pytest_collection_finish").session.items}


def test_fast_tier_has_only_unmarked_tests(suite: pytest.Pytester) -> None:
    assert select(suite, "--tier", "fast") == {"test_fast"}


def test_fast_and_rest_tiers_together_equal_all_tier_without_overlap(suite: pytest.Pytester) -> None:
    edit_suite(suite, "range(9)", "mark_cases(range(9), pytest.mark.core, '4')")
    edit_suite(suite, "def test_slow", "@pytest.mark.core\ndef test_slow")
    fast, rest, everything = (select(suite, "--tier", tier) for tier in ("fast", "rest", "all"))
    assert fast == {"test_fast", "test_slow", "test_many[4]"}
    assert (fast & rest, fast | rest) == (set(), everything)
    assert len([name for name in everything if name.startswith("test_many")]) == 3


def test_tier_named_all_selects_every_test_function_except_nightly_ones(suite: pytest.Pytester) -> None:
    functions = {name.partition("[")[0] for name in select(suite, "--tier", "all")}
    assert functions == {"test_fast", "test_slow", "test_program", "test_many", "test_single"}


def test_unsampled_cases_all_run_in_rest_tier(suite: pytest.Pytester) -> None:
    edit_suite(suite, "def test_many", "@pytest.mark.unsampled\ndef test_many")
    assert len(select(suite, "--tier", "rest", "-k", "many")) == 9


def test_ci_tier_selects_one_case_of_every_slow_function(suite: pytest.Pytester) -> None:
    selected = select(suite, "--tier", "ci")
    assert sorted(name.partition("[")[0] for name in selected) == [
        "test_many",
        "test_program",
        "test_single",
        "test_slow",
    ]
    assert selected < select(suite, "--tier", "rest")
    assert select(suite, "--tier", "ci", "-k", "not 0 and not 1 and not 2") <= selected


@pytest.mark.parametrize("marker", ["essential", "unsampled"])
def test_ci_tier_selects_whole_sample_of_marked_function(suite: pytest.Pytester, marker: str) -> None:
    edit_suite(suite, "def test_many", f"@pytest.mark.{marker}\ndef test_many")
    assert select(suite, "--tier", "ci") == select(suite, "--tier", "rest")


def test_only_ci_tier_omits_listed_function(suite: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sampling, "list_omitted_functions", lambda: ["tests/test_suite.py::test_slow"])
    assert "test_slow" in select(suite, "--tier", "rest") - select(suite, "--tier", "ci")


def test_omitted_functions_exist() -> None:
    for line in sampling.list_omitted_functions():
        path, _, name = line.partition("::")
        assert f"\ndef {name}(" in (ROOT / path).read_text(encoding="utf-8"), line


def test_ci_tier_selects_function_on_each_backend(suite: pytest.Pytester) -> None:
    edit_suite(suite, "range(9)", "mark_cases(range(9), pytest.mark.real_ovsdb, '[0-3]')")
    for markers in ("real_ovsdb", "not real_ovsdb"):
        assert len(select(suite, "--tier", "ci", "-k", "many", "-m", markers)) == 1


def test_ci_tier_selects_stored_files_of_last_release(suite: pytest.Pytester) -> None:
    source = f"import pytest\n@pytest.mark.slow\n@pytest.mark.parametrize('n', {RELEASES})\ndef test_plan(n): pass"
    suite.makepyfile(**{"tests/migrations/test_released_example": source})
    assert select(suite, "--tier", "ci", "-k", "test_plan") == {f"test_plan[{RELEASES[-1]}]"}


def test_nightly_tier_selects_everything(suite: pytest.Pytester) -> None:
    assert len(select(suite, "--tier", "nightly")) == 14


def test_nightly_cases_do_not_count_toward_sample_size(suite: pytest.Pytester) -> None:
    edit_suite(suite, "range(9)", "mark_cases(range(9), pytest.mark.needs_other_ovs, '[0-7]')")
    assert "test_many[8]" in select(suite, "--tier", "all")


def test_sampled_cases_stay_same_when_tests_are_added(suite: pytest.Pytester) -> None:
    before = select(suite, "--tier", "all")
    suite.makepyfile(**{"tests/test_earlier": SUITE.format(cases=4).replace("def test_", "def test_new_")})
    assert {name for name in select(suite, "--tier", "all") if "new" not in name} == before
    suite.makepyfile(**{"tests/test_suite": SUITE.format(cases=10)})
    assert len(before - select(suite, "--tier", "all")) <= 1


def test_sample_survives_renaming(suite: pytest.Pytester) -> None:
    before = select(suite, "--tier", "all")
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
    assert len(select(suite)) == 14


def test_file_named_on_command_line_runs_completely_unless_tier_is_given(suite: pytest.Pytester) -> None:
    assert len(select(suite, "tests/test_suite.py")) == 14
    assert select(suite, "tests/test_suite.py", "--tier", "all") == select(suite, "--tier", "all")


def test_simulated_scenarios_are_never_left_out(suite: pytest.Pytester) -> None:
    suite.makepyfile(**{"scenarios/test_generated_scenario": SUITE.format(cases=9)})
    assert len(select(suite, "scenarios", "--tier", "fast")) == 14


@pytest.mark.parametrize(("rate", "expected"), [(24, 2), (3, 6)])
def test_real_servers_use_smaller_sample(suite: pytest.Pytester, rate: int, expected: int) -> None:
    real = SUITE.format(cases=48).replace('"expensive", 3', f'"own", {rate}') + "pytestmark = pytest.mark.real_ovsdb"
    suite.makepyfile(**{"tests/test_suite": real})
    assert len(select(suite, "--tier", "rest", "-k", "many")) == expected


def test_mark_cases_rejects_pattern_that_matches_no_case() -> None:
    with pytest.raises(ValueError, match="renamed"):
        mark_cases(["first", "second"], pytest.mark.core, "f*", "renamed")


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
