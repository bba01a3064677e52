"""Tests for the plugin that runs a search on stored and new states, using a small generated suite."""

import json
import random
import shlex

import pytest

from ci import summary
from ci.searches.choices import RecordedRandom, StateDoesNotLoad
from tests.support.paths import ROOT

pytest_plugins = ["pytester"]
pytestmark = pytest.mark.slow

SEARCH = """
import pytest

@pytest.mark.search("colors", sample=2, new=6, at_least={{"bright": 0.3}}, max_failed=0.3)
def test_colors(search):
    size = search.cycle("size", [1, 2, 3])
    color = search.rng.choice({colors})
    search.count(bright=True)
    {check}
"""
PLUGINS = ("-p", "ci.tiers", "-p", "ci.searches.plugin", "-p", "no:cacheprovider")
EXPLORE = ("--ovn-seed", "9", "-k", "new-")
STUCK = 'search.expect(size != 2, "the log\\nstuck")'


def write_search(suite, check="pass", colors=("red", "green")):
    suite.makepyfile(**{"tests/test_suite": SEARCH.format(check=check, colors=list(colors))})


def run(suite, *arguments):
    return suite.runpytest(*PLUGINS, *arguments)


def read_states(suite):
    return (suite.path / "tests/data/states/colors.jsonl").read_text().splitlines()


@pytest.fixture
def suite(pytester, monkeypatch):
    """A search that has stored six states."""
    monkeypatch.delenv("OVN_SAMPLE", raising=False)
    monkeypatch.setattr("sys.dont_write_bytecode", True)  # A rewritten search can have the same size and time.
    pytester.makeini("[pytest]")
    write_search(pytester)
    run(pytester, "--ovn-seed", "1", "--store-states").assert_outcomes(passed=6)
    return pytester


@pytest.mark.parametrize(
    ("arguments", "cases"),
    [((), 2), (("--tier", "nightly"), 6), (("--ovn-seed", "2"), 8), (("--ovn-seed", "2", "--new-states", "1"), 3)],
)
def test_tier_and_seed_select_states(suite, arguments, cases):
    run(suite, *arguments).assert_outcomes(passed=cases)


def test_other_failure_of_stored_state_is_red(suite):
    write_search(suite, STUCK)
    run(suite, "--tier", "nightly").assert_outcomes(passed=4, failed=2)


@pytest.mark.parametrize("check", ["assert size != 2", "1 / (size - 2)"])
def test_assertion_or_crash_in_new_state_is_red(suite, check):
    write_search(suite, check)
    run(suite, *EXPLORE).assert_outcomes(passed=4, failed=2)


def test_other_failure_of_new_state_is_listed_and_saved_with_working_replay_command(suite, capsys):
    write_search(suite, STUCK)
    result = run(suite, *EXPLORE, "--ovn-report", "reports/sim")
    assert result.ret == pytest.ExitCode.OK
    [total] = json.loads((suite.path / "reports/sim/searches.json").read_text())
    assert [failure["state"]["size"] for failure in total["failures"]] == ["2", "2"]
    command = total["failures"][0]["replay"]
    assert command in result.stdout.str()
    capsys.readouterr()
    summary.main(suite.path / "reports")
    assert command in capsys.readouterr().out
    replay = run(suite, *shlex.split(command)[1:])
    replay.assert_outcomes(passed=1)
    assert "  stuck" in replay.outlines


@pytest.mark.parametrize(("selection", "is_red"), [("new-", True), ("new-1 or new-2 or new-4", False)])
def test_too_many_other_failures_fail_whole_search(suite, selection, is_red):
    write_search(suite, 'search.expect(size == 1, "stuck")')
    result = run(suite, "--ovn-seed", "9", "-k", selection)
    assert result.ret == (pytest.ExitCode.TESTS_FAILED if is_red else pytest.ExitCode.OK)
    assert ("4 of 6 states, but at most 2" in result.stdout.str()) == is_red


def test_results_of_xdist_workers_reach_summary(suite, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    write_search(suite, STUCK)
    result = suite.runpytest_subprocess(*PLUGINS, *EXPLORE, "-n", "1")
    assert (result.ret, result.outlines.count("  stuck")) == (pytest.ExitCode.OK, 2)


def test_only_passing_states_are_stored_once(suite):
    before = read_states(suite)
    write_search(suite, STUCK)
    for _ in range(2):
        run(suite, *EXPLORE, "--store-states")
    assert (read_states(suite)[:6], len(read_states(suite))) == (before, 10)


def test_stored_state_keeps_its_meaning_if_generator_gets_more_options(suite):
    write_search(suite, 'assert color in ("red", "green")', colors=("blue", "black", "green", "red"))
    run(suite, "--tier", "nightly").assert_outcomes(passed=6)


@pytest.mark.parametrize(
    "edit",
    [{"colors": ("blue",)}, {"check": "search.rng.random()"}, {"check": 'search.keep("shape", list)'}],
    ids=["option removed", "choice added", "value added"],
)
def test_stored_state_fails_if_it_no_longer_loads(suite, edit):
    write_search(suite, **edit)
    result = run(suite)
    result.assert_outcomes(failed=2)
    assert "no longer loads" in result.stdout.str()


def test_stored_state_fails_if_test_ignores_part_of_it(suite):
    path = suite.path / "tests/test_suite.py"
    path.write_text(path.read_text().replace("search.rng.choice", "min"))
    run(suite).assert_outcomes(failed=2)


@pytest.mark.parametrize("line", ["", "{", "[]", "{}"])
def test_damaged_line_is_reported_with_its_number(suite, line):
    (suite.path / "tests/data/states/colors.jsonl").write_text("\n".join([*read_states(suite), line, ""]))
    result = run(suite)
    result.assert_outcomes(errors=1)
    assert "line 7 of tests/data/states/colors.jsonl" in result.stdout.str()


def test_search_without_stored_states_fails(suite):
    (suite.path / "tests/data/states/colors.jsonl").unlink()
    run(suite).assert_outcomes(errors=1)


@pytest.mark.parametrize(
    ("condition", "selection", "is_vacuous"),
    [("size == 2", "new-", False), ("False", "new-", True), ("False", "new-1", False)],
    ids=["a third", "none", "part of the search"],
)
def test_vacuity_bound_applies_to_whole_search(suite, condition, selection, is_vacuous):
    path = suite.path / "tests/test_suite.py"
    path.write_text(path.read_text().replace("bright=True", f"bright={condition}"))
    result = run(suite, "--ovn-seed", "9", "-k", selection)
    assert result.ret == (pytest.ExitCode.TESTS_FAILED if is_vacuous else pytest.ExitCode.OK)


def make_choices(rng):
    items = ["a", "a", (1, None), len, lambda: 1, lambda: 2, "x" * 200]
    positions = list(range(9))
    rng.shuffle(positions)
    chosen = [rng.choice(items), *rng.sample(items, 3), *rng.choices(items, range(1, 8), k=9)]
    numbers = [rng.random(), rng.uniform(2, 3), rng.randint(4, 9), rng.randrange(5), rng.choice(range(10**9))]
    return positions, [items.index(item) for item in chosen], numbers, rng.randbytes(3)


@pytest.mark.parametrize("seed", range(5))
def test_recorded_choices_match_plain_generator_and_replay_with_any_seed(seed):
    rng = RecordedRandom(seed)
    values = make_choices(rng)
    assert values == make_choices(random.Random(seed))
    assert values == make_choices(RecordedRandom(seed + 1, json.loads(json.dumps(rng.recorded))))


def test_stored_number_outside_range_does_not_load():
    with pytest.raises(StateDoesNotLoad):
        RecordedRandom(0, [7]).randint(1, 6)
