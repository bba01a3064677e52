"""The pytest plugin in a project that has none of this repository's configuration."""

import importlib.util
import shutil

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from harness import executors
from harness.executors.kind import requirements
from harness.report.pytest_summary import RunConditions, RunLog, RunMetrics, format_summary
from harness.util.hypothesis_settings import SETTINGS_ATTRIBUTE, adapt_to_clusters
from tests.support.cli import ovnswap
from tests.support.paths import ROOT

pytest_plugins = ["pytester"]


@pytest.fixture
def project(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> pytest.Pytester:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    for variable in ("PYTEST_ADDOPTS", "CI", "GITHUB_ACTIONS"):  # In CI, Hypothesis has no deadline by default.
        monkeypatch.delenv(variable, raising=False)
    pytester.makeini("[pytest]\naddopts = -p harness.pytest_plugin -p _hypothesis_pytestplugin --strict-markers\n")
    return pytester


@pytest.mark.slow
def test_only_hypothesis_tests_that_use_cluster_get_adapted_settings(project: pytest.Pytester) -> None:
    project.makepyfile(
        """
        from hypothesis import HealthCheck, given, settings, strategies as st
        from harness import ClusterSpec

        ORIGINAL = settings.default.deadline, settings.default.suppress_health_check

        @given(members=st.integers(1, 2))
        def test_with_cluster(ovn, members):
            assert settings.default.deadline is None
            with ovn.closing(ClusterSpec(members)) as cluster:
                assert len(cluster.view().nodes) == members

        class TestMethod:
            @given(st.none())
            def test_with_cluster(self, ovn, value):
                assert settings.default.deadline is None

        @given(st.none())
        def test_without_cluster(value):
            assert (settings.default.deadline, settings.default.suppress_health_check) == ORIGINAL
            assert HealthCheck.function_scoped_fixture not in settings.default.suppress_health_check
        """
    )
    project.runpytest_subprocess().assert_outcomes(passed=3)


def test_adapting_hypothesis_settings_keeps_explicit_values() -> None:
    @settings(deadline=5000, max_examples=7, suppress_health_check=[HealthCheck.filter_too_much])
    @given(st.none())
    def users_test(value): ...

    adapt_to_clusters(users_test)
    adapted = getattr(users_test, SETTINGS_ATTRIBUTE)
    assert (adapted.deadline.total_seconds(), adapted.max_examples) == (5, 7)
    assert {HealthCheck.filter_too_much, HealthCheck.function_scoped_fixture} <= set(adapted.suppress_health_check)


@pytest.mark.slow
def test_scenarios_from_init_pass_and_are_summarized_under_xdist(project: pytest.Pytester) -> None:
    assert ovnswap("init", str(project.path)).exit_code == 0
    result = project.runpytest_subprocess("scenarios", "-p", "xdist", "-n", "1")
    result.assert_outcomes(passed=3)
    result.stdout.re_match_lines([r"custom replace +faults injected +\d+ "])
    result.stdout.re_match_lines([r"custom remove +no faults +20 +0 +[\d.]+ s", r"custom replace +no faults +\d+ +\d "])


def test_pytest_fails_and_lists_all_problems_if_no_backend_can_run(project, monkeypatch) -> None:
    monkeypatch.setattr(executors, "unavailable_reason", {"kind": "lacks A; lacks B", "ovsdb": "lacks C"}.get)
    project.makepyfile("def test_scenario(ovn): pass\ndef test_plain(): pass")
    result = project.runpytest_inprocess("--ovn-backend", "kind,ovsdb")
    assert result.ret == pytest.ExitCode.TESTS_FAILED
    assert all(need in result.stderr.str() for need in ("kind: lacks A", "kind: lacks B", "ovsdb: lacks C"))
    assert project.runpytest_inprocess("--ovn-backend", "kind", "--collect-only").ret == pytest.ExitCode.OK
    assert project.runpytest_inprocess("--ovn-backend", "kind,sim").ret == pytest.ExitCode.TESTS_FAILED


def test_kind_backend_reports_every_missing_requirement(monkeypatch, tmp_path) -> None:
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: None)
    monkeypatch.setattr(shutil, "which", lambda name: None)
    monkeypatch.setattr(requirements, "LAB_SCRIPT", tmp_path / "lab.sh")
    reason = executors.unavailable_reason("kind")
    assert all(name in reason for name in ("kubernetes", "pytest-kind", "ci/lab.sh", "docker"))


def test_summary_shows_worst_values_for_each_procedure_and_condition() -> None:
    log = RunLog(
        [
            RunMetrics("sim", "guarded add", RunConditions.FAULTS, -1, 40.0),
            RunMetrics("sim", "guarded add", RunConditions.NO_FAULTS, 1, 2.5),
            RunMetrics("sim", "guarded add", RunConditions.NO_FAULTS, 0, 1.0),
            RunMetrics("ovsdb", "guarded add", RunConditions.NO_FAULTS, 0, 9.0),
        ],
    )
    ovsdb, sim = format_summary(log).values()
    assert [line.split()[-4:-1] for line in sim[1:3]] == [["2", "0", "2.5"], ["1", "-1", "40.0"]]
    assert ovsdb[1].split()[-4:-1] == ["1", "0", "9.0"]


@pytest.mark.slow
def test_failed_scenario_is_explained_and_gets_timeline(project: pytest.Pytester) -> None:
    project.makepyfile(
        test_ours="""
        from dataclasses import replace
        from harness import procedures, scenario
        from harness.procedures import steps

        MISTAKE = steps.Scale("ovn-central", 1), steps.Sleep(9), steps.AwaitInOrder()

        def run(ovn, **changes):
            cluster = scenario.cluster(ovn, members=3)
            plan = procedures.guarded.remove(cluster.view(), scenario.target(cluster, "leads-neither"))
            scenario.swap(cluster, replace(plan, **changes))

        def test_fails(ovn):
            run(ovn, procedure="", steps=MISTAKE)

        def test_passes(ovn):
            run(ovn)
        """
    )
    result = project.runpytest_subprocess("--ovn-report", "out")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.re_match_lines(
        [r"E +\w\w lost quorum", r"E +caused by step 1, .*\(test_ours.py:5\)", "custom remove"]
    )
    result.stdout.no_re_match_line(r".*harness/.*\.py:\d+")
    (page,) = (project.path / "out").glob("*.html")
    result.stdout.fnmatch_lines([f"timeline: out/{page.name}"])
    assert "test_ours.py:5" in page.read_text()
    assert "<svg" in page.read_text()
