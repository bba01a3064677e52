"""The pytest plugin: options, markers and fixtures for scenarios, and a summary of the tests on each backend.

The plugin loads wherever ovnswap is installed, so it must not affect unrelated test runs. Every option starts with
``--ovn-``, and a backend is only imported when it is needed. Nothing is printed unless a test ran on a backend or an
``--ovn-`` option was given.
"""

import dataclasses
import enum
import json
import re
import shlex
import zlib
from collections.abc import Generator, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from _ovnswap_pytest import kind_options, project, step_times

if TYPE_CHECKING:
    from harness.cluster.client_history import History
    from harness.lab import Lab
    from harness.report.pytest_summary import BackendCount, RunLog

BACKENDS = ("sim", "ovsdb", "kind", "kube")
ALL_SELECTED_BACKENDS = "*"
RESERVED_PROPERTIES = ("backend", "seed", "unavailable", "kept", "installation")
"""The ``ovn.<name>`` user properties that the plugin uses to send test data to the xdist controller."""

MARKERS = (
    "ovn(backends=None, nodes=None): the backends that this scenario supports, and the default member count of `ovn()`",
    "real_ovsdb: runs real ovsdb-server processes; added automatically to scenarios on the ovsdb backend",
    "slow: takes longer than a few seconds; deselect with -m 'not slow'",
    (
        "further(unless_named=False): an additional scenario, which is deselected on kind unless --ovn-all is given; "
        "with unless_named=True, it also runs if the command line names its file or its ID"
    ),
)

SLOW_BACKENDS = ("kind",)
"""Backends on which a scenario takes minutes. Scenarios marked ``further`` are deselected on them by default."""


@dataclasses.dataclass(frozen=True, slots=True)
class PluginOptions:
    """The plugin's settings from the command line and the ini file.

    ``has_explicit_backends`` is True if the command line selects backends.
    """

    backends: tuple[str, ...]
    has_explicit_backends: bool
    required: tuple[str, ...]
    seed: int | None
    keep: bool
    report: Path | None
    time_scale: float | None
    runs_all_backends: bool


OPTIONS_KEY = pytest.StashKey[PluginOptions]()
DESELECTED_SUMMARY = pytest.StashKey[str]()
RUN_LOG = pytest.StashKey["RunLog"]()
RUN_LOG_ATTRIBUTE = "ovn_run_log"
"""The attribute of a pytest report that holds the measurements of the test's procedure runs.

Storing them on the report lets xdist send them from a worker to the controller.
"""


# -- options --------------------------------------------------------------------------------------------------------


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("ovn", "ovnswap: cluster backends for scenarios")
    add, names = group.addoption, ", ".join(BACKENDS)
    add(
        "--ovn-backend",
        action="append",
        metavar="NAME",
        help=f"run scenarios on this backend ({names}); repeatable or comma-separated (default: sim)",
    )
    add("--ovn-seed", type=int, metavar="N", help="use this value for the `ovn_seed` fixture in every test")
    add(
        "--ovn-require-backend",
        action="append",
        nargs="?",
        const=ALL_SELECTED_BACKENDS,
        metavar="NAME",
        help="fail if no test runs on this backend (without NAME: every selected backend)",
    )
    add(
        "--ovn-keep",
        action="store_true",
        help="keep clusters and their files after the tests, and print their locations",
    )
    add(
        "--ovn-report",
        metavar="DIR",
        help="write a JSON report for each scenario to DIR, and an HTML timeline for each failed one",
    )
    add(
        "--ovn-all",
        action="store_true",
        help="kind: run all scenarios, which takes hours (default: leave out those with the marker `further`)",
    )
    add(
        "--ovn-time-scale",
        type=float,
        metavar="X",
        help="ovsdb: real seconds per cluster second (default: set by each scenario)",
    )
    kind_options.add_options(group)
    parser.addini("ovn_backend", "backends that scenarios run on when --ovn-backend is not given", default="")


def pytest_configure(config: pytest.Config) -> None:
    for marker in MARKERS:
        config.addinivalue_line("markers", marker)
    config.stash[OPTIONS_KEY] = options = read_options(config)
    kind_options.export_options(config)
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(BackendTally(options), "ovnswap-tally")


def read_options(config: pytest.Config) -> PluginOptions:
    """Parse the options. Raise :class:`pytest.UsageError` for an unknown backend or a time scale <= 0."""
    selected = config.getoption("ovn_backend")
    backends = backend_names(selected or [config.getini("ovn_backend")], "--ovn-backend") or ("sim",)
    require = config.getoption("ovn_require_backend") or []
    named = backend_names([value for value in require if value != ALL_SELECTED_BACKENDS], "--ovn-require-backend")
    required = tuple(dict.fromkeys(named + (backends if ALL_SELECTED_BACKENDS in require else ())))
    scale = config.getoption("ovn_time_scale")
    if scale is not None and scale <= 0:
        raise pytest.UsageError(f"--ovn-time-scale: {scale:g} is not a positive number")
    report = config.getoption("ovn_report")
    return PluginOptions(
        backends=backends,
        has_explicit_backends=bool(selected or require),
        required=required,
        seed=config.getoption("ovn_seed"),
        keep=config.getoption("ovn_keep"),
        report=Path(report) if report else None,
        time_scale=scale,
        runs_all_backends=config.getoption("ovn_all"),
    )


def backend_names(values: Iterable[str], option: str) -> tuple[str, ...]:
    """Return the unique backend names in ``values``. Raise :class:`pytest.UsageError` for an unknown name."""
    names = dict.fromkeys(name for value in values for name in re.split(r"[,\s]+", value) if name)
    for name in names:
        if name not in BACKENDS:
            hint = f"; paths go before {option}, or write {option}=NAME" if "/" in name or name.endswith(".py") else ""
            raise pytest.UsageError(f"{option}: unknown backend {name!r}, choose from {', '.join(BACKENDS)}{hint}")
    return tuple(names)


# -- which test runs where ------------------------------------------------------------------------------------------


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    """Fail if none of the selected backends can run, because skipping every scenario would look like a success."""
    config, options = session.config, session.config.stash[OPTIONS_KEY]
    if "sim" in options.backends or hasattr(config, "workerinput") or config.getoption("collectonly"):
        return
    if set(options.backends) <= set(options.required):
        return  # Required backends need no check here. Each scenario fails separately, and so appears in the reports.
    from harness import executors

    reasons = {backend: executors.unavailable_reason(backend) for backend in options.backends}
    if all(reasons.values()):
        lines = [f"  {backend}: {need}" for backend, reason in reasons.items() for need in str(reason).split("; ")]
        message = ["none of the selected backends can run here", *lines, "or use the simulator: --ovn-backend sim"]
        pytest.exit("\n".join(message), returncode=pytest.ExitCode.TESTS_FAILED)


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "ovn_backend" not in metafunc.fixturenames:
        return
    selected = metafunc.config.stash[OPTIONS_KEY].backends
    marker, location = metafunc.definition.get_closest_marker("ovn"), f"{metafunc.definition.nodeid}: marker ovn"
    named = marker.kwargs.get("backends") if marker else None
    try:
        allowed = BACKENDS if named is None else backend_names([named] if isinstance(named, str) else named, location)
    except pytest.UsageError as error:
        raise pytest.Collector.CollectError(str(error)) from error
    if not allowed:
        raise pytest.Collector.CollectError(f"{location} has an empty list of backends")
    chosen: list[Any] = [name for name in selected if name in allowed]
    if not chosen:
        reason = f"runs on {', '.join(allowed)} only: add --ovn-backend {allowed[0]}"
        chosen = [pytest.param(allowed[0], marks=pytest.mark.skip(reason=reason))]
    metafunc.parametrize("ovn_backend", chosen, indirect=True, ids=str)


def pytest_itemcollected(item: pytest.Item) -> None:
    backend = backend_of(item)
    if backend is None:
        return
    from harness.scenario import kind_session
    from harness.util.hypothesis_settings import adapt_to_clusters

    if isinstance(item, pytest.Function):
        adapt_to_clusters(item.function)
    if backend == "ovsdb":
        item.add_marker("real_ovsdb")
    if backend == "kind":
        kind_session.extend_timeout(item)
    item.user_properties.append(("ovn.backend", backend))
    if uses_seed(item):
        item.user_properties.append(("ovn.seed", seed_of(item)))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the additional scenarios (marker ``further``) on slow backends, and count them for the summary."""
    deselected = [] if config.stash[OPTIONS_KEY].runs_all_backends else [item for item in items if is_deselected(item)]
    if deselected:
        slow = [backend_of(item) for item in items if backend_of(item) in SLOW_BACKENDS]
        config.stash[DESELECTED_SUMMARY] = (
            f"{', '.join(SLOW_BACKENDS)}: {len(deselected)} of {len(slow)} scenarios deselected"
        )
        config.hook.pytest_deselected(items=deselected)
        items[:] = [item for item in items if not is_deselected(item)]


def is_deselected(item: pytest.Item) -> bool:
    """Check whether the test only runs with ``--ovn-all``."""
    markers = list(item.iter_markers("further"))
    if backend_of(item) not in SLOW_BACKENDS or not markers:
        return False
    runs_if_named = all(marker.kwargs.get("unless_named") for marker in markers)
    return not (runs_if_named and _is_file_named(item))


def _is_file_named(item: pytest.Item) -> bool:
    """Check whether the command line names the test's file, alone or as part of a test ID."""
    directory = item.config.invocation_params.dir
    named = {Path(directory, argument.partition("::")[0]).resolve() for argument in item.config.args}
    return item.path.resolve() in named


def backend_of(item: pytest.Item) -> str | None:
    """Return the test's backend, or None if it does not use one."""
    callspec = getattr(item, "callspec", None)
    if callspec is not None and "ovn_backend" in callspec.params:
        return str(callspec.params["ovn_backend"])
    real = item.get_closest_marker("real_ovsdb") or "real_ovsdb" in getattr(item, "fixturenames", ())
    return "ovsdb" if real else None


def uses_seed(item: pytest.Item) -> bool:
    return "ovn_seed" in getattr(item, "fixturenames", ())


def seed_of(item: pytest.Item) -> int:
    """Return ``--ovn-seed`` if it is set, or else a stable seed derived from the test ID."""
    seed = item.config.stash[OPTIONS_KEY].seed
    return zlib.crc32(item.nodeid.encode()) if seed is None else seed


def pytest_runtest_setup(item: pytest.Item) -> None:
    backend = backend_of(item)
    if backend is None:
        return
    from harness import executors

    reason = executors.unavailable_reason(backend)
    if reason is None:
        return
    item.user_properties.append(("ovn.unavailable", reason))
    options = item.config.stash[OPTIONS_KEY]
    if backend in (*options.backends, *options.required):
        pytest.fail(f"backend {backend} is required, but is unavailable: {reason}", pytrace=False)
    pytest.skip(f"backend {backend} is unavailable: {reason}")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    if not (backend_of(item) or uses_seed(item)):
        return (yield)
    from harness.report import pytest_summary

    has_report = item.config.stash[OPTIONS_KEY].report is not None
    _, max_stall = project.read_statement(item.config)
    item.stash[RUN_LOG] = pytest_summary.RunLog(records_timelines=has_report, max_stall=max_stall)
    with pytest_summary.collect(item.stash[RUN_LOG]), _time_steps(item):
        return (yield)


@contextmanager
def _time_steps(item: pytest.Item) -> Iterator[None]:
    """On a slow backend, print each step with its duration, and record the durations as the metric ``step_times``."""
    if backend_of(item) not in SLOW_BACKENDS:
        yield
        return
    from harness.scenario import kind_session

    timer = step_times.StepTimer(kind_session.get_progress_reporter(item.config))
    try:
        with step_times.use_timer(timer):
            yield
    finally:
        if timer.steps:
            MetricsRecorder(item.user_properties)(step_times=timer.steps)


# -- fixtures -------------------------------------------------------------------------------------------------------


class MetricsRecorder:
    """Records a scenario's metrics for ``--ovn-report`` and as the JUnit properties ``ovn.<name>``."""

    def __init__(self, properties: list[tuple[str, object]]) -> None:
        self._properties = properties

    def __call__(self, **figures: object) -> None:
        """Record metrics, replacing earlier ones of the same name. Values are JSON data, dataclasses or enums.

        Raise ValueError for the reserved names in ``RESERVED_PROPERTIES``.
        """
        reserved = [name for name in figures if name in RESERVED_PROPERTIES]
        if reserved:
            raise ValueError(f"ovn_record: the name {reserved[0]!r} is reserved by the plugin")
        for name, value in figures.items():
            self._properties.append((f"ovn.{name}", json.loads(json.dumps(value, default=_to_json_value))))

    def history(self, history: History) -> None:
        """Record the test client's longest write stall, in seconds, and its number of writes for each database."""
        from harness.cluster import DATABASES

        stalls, writes = {}, {}
        for db in DATABASES:
            stalls[db.value] = history.longest_stall(db)
            invoked = sum(write.database is db for write in history.writes)
            writes[db.value] = {"invoked": invoked, "acknowledged": len(history.acknowledged(db))}
        self(stalls=stalls, writes=writes)


def _to_json_value(value: object) -> object:
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return dataclasses.asdict(value)
    return value.value if isinstance(value, enum.Enum) else str(value)


@pytest.fixture
def ovn_backend(request: pytest.FixtureRequest) -> str:
    """Return the test's backend. The test is parametrized over ``--ovn-backend``, with the backend name as its ID."""
    return str(request.param)


@pytest.fixture
def ovn(ovn_backend: str, request: pytest.FixtureRequest) -> Iterator[Lab]:
    """Provide ``ovn(spec, tape=None)``, which creates a cluster on the test's backend. Teardown removes the cluster."""
    from harness.lab import Lab
    from harness.scenario import kind_session

    marker = request.node.get_closest_marker("ovn")
    nodes = marker.kwargs.get("nodes") if marker else None
    options = request.config.stash[OPTIONS_KEY]
    if ovn_backend == "kind":
        request.getfixturevalue("ovn_kind_cluster")
    factory = kind_session.KindLab if ovn_backend == "kind" else Lab
    stated = project.read_statement(request.config)[0]
    lab = factory(
        ovn_backend, keep=options.keep, time_scale=options.time_scale, nodes=nodes, stated=stated, skip=pytest.skip
    )
    try:
        yield lab
    finally:
        lab.close()
        request.node.user_properties.extend(("ovn.kept", location) for location in lab.kept)


@pytest.fixture(scope="session")
def ovn_kind_cluster(request: pytest.FixtureRequest) -> Iterator[Any]:
    """Provide the session's kind cluster as pytest-kind's ``KindCluster``. On kind, ``ovn`` requests this fixture."""
    from harness.scenario import kind_session

    with kind_session.provide_cluster(request.config) as cluster:
        yield cluster


@pytest.fixture
def ovn_seed(request: pytest.FixtureRequest) -> int:
    """Return ``--ovn-seed``, or a stable seed for this test. A failure prints the seed and a replay command."""
    return seed_of(request.node)


@pytest.fixture
def ovn_record(request: pytest.FixtureRequest) -> MetricsRecorder:
    """Provide ``ovn_record(name=value, ...)`` and ``ovn_record.history(history)`` to add metrics to the report."""
    return MetricsRecorder(request.node.user_properties)


@pytest.fixture
def real_ovsdb() -> None:
    """Declare that a test starts real OVSDB processes. It is skipped or failed like a scenario on ``ovsdb``."""


# -- failure reports ------------------------------------------------------------------------------------------------


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    if backend_of(item) == "kind":
        from harness.scenario import kind_session

        kind_session.record_installation(item)
    report = yield
    if call.when == "call" and backend_of(item) and RUN_LOG in item.stash:
        setattr(report, RUN_LOG_ATTRIBUTE, item.stash[RUN_LOG].to_data())
    if report.failed and (backend_of(item) or uses_seed(item)):
        lines = [f"backend: {backend_of(item)}"] if backend_of(item) else []
        lines += [f"seed: {seed_of(item)}"] if uses_seed(item) else []
        lines.append(f"replay: {replay_line(item)}")
        if call.when == "call" and (timeline := _write_timeline(item, report)) is not None:
            lines.append(f"timeline: {timeline}")
        report.sections.append(("ovn", "\n".join(lines)))
    if call.when == "call" and RUN_LOG in item.stash:
        item.stash[RUN_LOG].build_timeline = None  # pytest keeps every item, and this refers to a whole cluster.
    return report


def _write_timeline(item: pytest.Item, report: pytest.TestReport) -> Path | None:
    """Write the HTML timeline of a failed test's last run, and return its path. Return None if it was not recorded."""
    directory, log = item.config.stash[OPTIONS_KEY].report, item.stash.get(RUN_LOG, None)
    if directory is None or log is None or log.build_timeline is None:
        return None
    from harness.report.scenario_page import render_scenario_page  # Imported lazily because it is slow to load.

    html = render_scenario_page(item.nodeid, _report_reason(report), replay_line(item), log.build_timeline())
    directory.mkdir(parents=True, exist_ok=True)
    path = directory / f"{_report_stem(item.nodeid)}.html"
    path.write_text(html, encoding="utf-8")
    return path


def _report_stem(test_id: str) -> str:
    """Return the name of a test's report files, without the extension."""
    slug = re.sub(r"[^A-Za-z0-9.]+", "-", test_id).strip("-")[-100:]
    return f"{slug}-{zlib.crc32(test_id.encode()):08x}"


def replay_line(item: pytest.Item) -> str:
    """Return the shell command that reruns this test with the same settings."""
    options = item.config.stash[OPTIONS_KEY]
    arguments = ["pytest", item.nodeid]
    if uses_seed(item):
        arguments += ["--ovn-seed", str(seed_of(item))]
    if (backend_of(item) or "sim") != "sim":
        arguments += ["--ovn-backend", str(backend_of(item))]
    if backend_of(item) == "kind":
        arguments += kind_options.replay_options(item.config)
    if is_deselected(item):
        arguments.append("--ovn-all")
    if options.time_scale is not None:
        arguments += ["--ovn-time-scale", f"{options.time_scale:g}"]
    return " ".join(f"'{word}'" if "[" in word and "'" not in word else shlex.quote(word) for word in arguments)


# -- summary by backend ---------------------------------------------------------------------------------------------


class BackendTally:
    """Counts tests by backend and writes the report. With xdist it runs in the controller, which gets all results."""

    def __init__(self, options: PluginOptions) -> None:
        self._options = options
        self._scenarios: dict[str, dict[str, Any]] = {}
        self._kept: list[str] = []
        self._installation: Mapping[str, str] | None = None
        self._shows_summary = options.has_explicit_backends

    @cached_property
    def counts(self) -> dict[str, BackendCount]:
        from harness.report.pytest_summary import BackendCount

        options = self._options
        return {
            name: BackendCount(asked=name in options.backends, required=name in options.required) for name in BACKENDS
        }

    @cached_property
    def _run_log(self) -> RunLog:
        from harness.report.pytest_summary import RunLog

        return RunLog()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        properties = dict(report.user_properties)
        backend = properties.get("ovn.backend")
        if not isinstance(backend, str):
            return
        self._shows_summary = True
        if hasattr(report, RUN_LOG_ATTRIBUTE):
            self._run_log.extend(getattr(report, RUN_LOG_ATTRIBUTE))
        if isinstance(installation := properties.get("ovn.installation"), dict):
            self._installation = installation
        count = self.counts[backend]
        count.reason = count.reason or str(properties.get("ovn.unavailable", ""))
        if report.when == "call" and (not report.skipped or hasattr(report, "wasxfail")):
            count.ran += 1
        elif report.skipped:
            count.skipped += 1
        self._scenarios[report.nodeid] = update_report_entry(self._scenarios.get(report.nodeid), report)
        if report.when == "teardown":
            self._kept += [str(value) for name, value in report.user_properties if name == "ovn.kept"]
            self._write(self._scenarios.pop(report.nodeid))

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        for scenario in self._scenarios.values():
            self._write(scenario)
        if self._options.report is not None:
            counts = {name: dataclasses.asdict(count) for name, count in self.counts.items()}
            self._write_file("ran-on.json", counts)
        if (
            exitstatus == pytest.ExitCode.OK
            and self._unused_required_backends()
            and not session.config.getoption("collectonly")
        ):
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        deselected = terminalreporter.config.stash.get(DESELECTED_SUMMARY, "")
        if not (self._shows_summary or deselected):
            return
        from harness.report.pytest_summary import format_summary, summary_line
        from harness.report.rehearsal.lab import format_releases
        from harness.scenario import kind_session

        for title, lines in format_summary(self._run_log).items():
            terminalreporter.write_sep("-", title)
            for line in lines:
                terminalreporter.write_line(line)
        for location in dict.fromkeys(self._kept):
            terminalreporter.write_line(f"kept: {location}")
        if deselected:
            terminalreporter.write_line(f"{deselected} because each takes minutes; use --ovn-all to run them")
        if not self._shows_summary or terminalreporter.config.getoption("collectonly"):
            return
        for name in self._unused_required_backends():
            terminalreporter.write_line(f"backend {name} is required, but no test ran on it", red=True)
        if self._installation is not None:
            terminalreporter.write_line(kind_session.format_installation(self._installation))
        if statement := project.describe_statement(terminalreporter.config):
            terminalreporter.write_line(statement)
        is_emulated = self._installation is not None and not self._installation["chart"]
        has_real_image = self._installation is not None and not is_emulated
        for line in format_releases(self._run_log.versions, is_emulated=is_emulated, has_real_image=has_real_image):
            terminalreporter.write_line(line)
        terminalreporter.write_line(summary_line(self.counts))

    def _unused_required_backends(self) -> list[str]:
        return [name for name in self._options.required if not self.counts[name].ran]

    def _write(self, scenario: Mapping[str, Any]) -> None:
        self._write_file(f"{_report_stem(str(scenario['id']))}.json", scenario)

    def _write_file(self, name: str, value: object) -> None:
        if self._options.report is not None:
            self._options.report.mkdir(parents=True, exist_ok=True)
            (self._options.report / name).write_text(json.dumps(value, indent=2) + "\n", encoding="utf-8")


def update_report_entry(before: Mapping[str, Any] | None, report: pytest.TestReport) -> dict[str, Any]:
    """Return the test's report entry, updated with the result of one more phase (setup, call or teardown)."""
    properties = dict(report.user_properties)
    outcome = str(report.outcome)
    if hasattr(report, "wasxfail"):
        outcome = "xfailed" if report.skipped else "xpassed"
    elif report.failed and report.when != "call":
        outcome = "error"
    before = before or {"outcome": "passed", "reason": "", "seconds": 0.0}
    metrics = {name.removeprefix("ovn."): value for name, value in properties.items() if name.startswith("ovn.")}
    return {
        "format": 1,
        "id": report.nodeid,
        "backend": properties.get("ovn.backend"),
        **({"installation": properties["ovn.installation"]} if "ovn.installation" in properties else {}),
        "seed": properties.get("ovn.seed"),
        "outcome": outcome if before["outcome"] == "passed" else before["outcome"],
        "reason": _report_reason(report) or before["reason"],
        "seconds": round(before["seconds"] + report.duration, 3),
        "stalls": metrics.pop("stalls", None),
        "figures": {name: value for name, value in metrics.items() if name not in RESERVED_PROPERTIES},
    }


def _report_reason(report: pytest.TestReport) -> str:
    if isinstance(report.longrepr, tuple):
        return str(report.longrepr[2]).removeprefix("Skipped: ")
    crash = getattr(report.longrepr, "reprcrash", None)
    return str(crash.message).partition("\n")[0] if crash else str(report.longrepr or "").partition("\n")[0]
