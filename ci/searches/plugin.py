"""Give each search its cases, and collect their results. The checkout's conftest.py loads this pytest plugin."""

import os
import shlex
from collections.abc import Generator, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path

import pytest

from ci import sampling
from ci.searches import summary
from ci.searches.choices import StateDoesNotLoad
from ci.searches.state import DIRECTORY, SearchCase, State, append_states, load_states
from ci.searches.summary import CaseResult

MARKER = (
    "search(name, sample, new, at_least, max_failed): a random search. `make test-all` runs the first `sample` of its "
    "stored states. `make nightly` runs all of them, and `new` new ones"
)
SEEDS_PER_RUN = 100_000
"""The distance between the states of two values of ``--ovn-seed``. It exceeds every search, so they share no state."""

CASE = pytest.StashKey[SearchCase]()


@dataclass(frozen=True)
class Search:
    """The arguments of the marker."""

    name: str
    sample: int
    new: int
    at_least: Mapping[str, float] = field(default_factory=dict)
    """For each label of ``SearchCase.count``, the share of the states that must have it."""
    max_failed: float = 0.01
    """The share of the new states that may fail ``SearchCase.expect``. It is rounded up to whole states."""


@dataclass(frozen=True)
class Parameter:
    search: Search
    seed: int
    stored: State | None
    planned: int
    """The number of stored states in this run, or of new states if this one is new."""


def list_stored_cases(search: Search, config: pytest.Config) -> dict[str, Parameter]:
    try:
        states = load_states(config.rootpath, search.name)
    except StateDoesNotLoad as error:
        raise pytest.fail.Exception(f"{error} -> restore that line from Git", pytrace=False) from None
    if len(states) < search.sample and not config.getoption("store_states"):
        path = f"{DIRECTORY}/{search.name}.jsonl"
        pytest.fail(
            f"{path} has fewer than {search.sample} states -> add some with --ovn-seed N --store-states", pytrace=False
        )
    # A case that is named on the command line must exist, even if it is outside the sample.
    is_any_named = any("[stored-" in argument for argument in config.args)
    runs_all = os.environ.get(sampling.VARIABLE) == sampling.EVERY or config.getoption("tier") == "nightly"
    if not (runs_all or is_any_named):
        states = states[: search.sample]
    return {
        f"stored-{line}": Parameter(search, state["seed"], stored=state, planned=len(states))
        for line, state in enumerate(states, start=1)
    }


def list_new_cases(search: Search, config: pytest.Config) -> dict[str, Parameter]:
    run_seed = config.getoption("ovn_seed")
    if run_seed is None:
        return {}
    count = config.getoption("new_states") or search.new
    return {
        f"new-{number}": Parameter(search, run_seed * SEEDS_PER_RUN + number, stored=None, planned=count)
        for number in range(1, count + 1)
    }


def format_replay_command(item: pytest.Item, *, is_stored: bool) -> str:
    arguments = [".venv/bin/pytest", item.nodeid]
    if not is_stored:
        arguments += ["--ovn-seed", str(item.config.getoption("ovn_seed"))]
        if count := item.config.getoption("new_states"):
            arguments += ["--new-states", str(count)]
    return shlex.join(arguments)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--new-states", type=int, metavar="N", help="with --ovn-seed: run N new states in each search")
    parser.addoption("--store-states", action="store_true", help=f"add the new states that pass to {DIRECTORY}")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", MARKER)
    if config.getoption("store_states") and config.getoption("ovn_seed") is None:
        raise pytest.UsageError("--store-states has no new states to store -> add --ovn-seed N")
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(Collector(config))


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    marker = metafunc.definition.get_closest_marker("search")
    if marker is not None:
        search = Search(*marker.args, **marker.kwargs)
        cases = list_stored_cases(search, metafunc.config) | list_new_cases(search, metafunc.config)
        metafunc.parametrize("search", list(cases.values()), ids=list(cases), indirect=True)


@pytest.fixture
def search(request: pytest.FixtureRequest) -> SearchCase:
    """Return the stored or new state of this case."""
    case = request.node.stash[CASE] = SearchCase(request.param.seed, request.param.stored)
    return case


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    if CASE not in item.stash:
        return (yield)
    try:
        yield
        item.stash[CASE].check_regression()
    except StateDoesNotLoad as error:
        path = f"{DIRECTORY}/{item.callspec.params['search'].search.name}.jsonl"
        message = (
            f"{item.callspec.id} no longer loads ({error}) -> if that line of {path} was edited, restore it; "
            "otherwise keep the generator compatible, or convert the file"
        )
        raise pytest.fail.Exception(message, pytrace=False) from None
    return None


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.when == "call" and CASE in item.stash and not report.skipped:
        case, parameter = item.stash[CASE], item.callspec.params["search"]
        result = CaseResult(
            search=parameter.search.name,
            is_stored=case.is_stored,
            planned=parameter.planned,
            at_least=dict(parameter.search.at_least),
            max_failed=parameter.search.max_failed,
            state=case.state,
            labels=sorted(case.labels),
            is_red=report.failed,
            other_failures=case.other_failures,
            replay=format_replay_command(item, is_stored=case.is_stored),
        )
        report.search_result = asdict(result)  # xdist sends plain attributes of a report to the controller.
    return report


class Collector:
    """Receives the results of all workers, and evaluates each search as a whole."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._results: list[CaseResult] = []

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if hasattr(report, "search_result"):
            self._results.append(CaseResult(**report.search_result))

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        self._results.sort(key=lambda result: result.state["seed"])
        totals = summary.add_up(self._results)
        if any(total.unmet_bounds for total in totals) and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
        if totals and (directory := self._config.getoption("ovn_report")):
            summary.save(totals, Path(directory))
        if self._config.getoption("store_states"):
            self._store_passed_states()

    def _find_passed_new_cases(self) -> list[CaseResult]:
        return [result for result in self._results if not result.is_stored and not result.has_failed]

    def _store_passed_states(self) -> None:
        passed = self._find_passed_new_cases()
        for name in sorted({result.search for result in passed}):
            append_states(self._config.rootpath, name, [result.state for result in passed if result.search == name])

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        for line in summary.describe(summary.add_up(self._results)):
            terminalreporter.write_line(line)
        if self._config.getoption("store_states"):
            terminalreporter.write_line(
                f"{len(self._find_passed_new_cases())} new states passed, and are in {DIRECTORY}"
            )
