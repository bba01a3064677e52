"""The content model of an HTML report, and its rendering from a template with inline CSS and charts."""

import re
from dataclasses import dataclass
from functools import cache
from importlib import resources
from itertools import groupby
from typing import TYPE_CHECKING

import jinja2
from markupsafe import Markup

from harness.cluster import DATABASES
from harness.cluster.runs.recording import Recording
from harness.report.page.charts import MIN_STALL_SECONDS, configuration_intervals, draw_diagrams, draw_timeline
from harness.report.wording import format_violation
from harness.util.durations import format_signed_clock
from harness.util.quoting import clean

if TYPE_CHECKING:
    from harness.report.rehearsal.decision import Decision

STOPPED_ON_REQUEST = "stopped on request"
"""The verdict of a run that stopped at a safe point at the user's request."""
PASSED_SAMPLE = "passed a sample"
"""The verdict of a gate that did not test every fault type at every step."""
PASSING_VERDICTS = ("passed", "done", "ok")
VERDICT_MARKS = {
    **dict.fromkeys(PASSING_VERDICTS, ("good", "✓")),
    **dict.fromkeys(
        (STOPPED_ON_REQUEST, PASSED_SAMPLE, "interrupted", "incomplete", "partial", "inconclusive"), ("open", "–")
    ),
}
"""The CSS class and symbol for each verdict. Any other verdict is shown as a failure."""
_LAB_LABELS = {
    "sim": "simulated",
    "ovsdb": "lab: real database servers, simulated Kubernetes",
    "kind": "lab: temporary kind cluster",
}
"""The label in the banner for each backend that is not a real cluster."""
_COMMAND_IN_TEXT = re.compile(r"`(ovnswap [^`]*)`")


@dataclass(frozen=True, slots=True)
class GridCell:
    """A cell of the grid, or an entry of its legend.

    Attributes:
        style: The CSS class.
        mark: The text in the cell. It must identify the result without color.
        result: A short description of the result.
        details: The lines that appear when the cell is selected.
        replay: The command that repeats the cell's worst run, or "" if the cell has no runs.
    """

    style: str
    mark: str
    result: str
    details: tuple[str, ...] = ()
    replay: str = ""


@dataclass(frozen=True, slots=True)
class GridRow:
    """A step with one cell for each fault type. ``worst`` is the cell with the step's worst run, if it has any runs."""

    number: int
    title: str
    cells: tuple[GridCell, ...]
    worst: GridCell | None


@dataclass(frozen=True, slots=True)
class Grid:
    """A grid of steps and fault types. ``groups`` has the heading and the fault names of each group of columns."""

    groups: tuple[tuple[str, tuple[str, ...]], ...]
    rows: tuple[GridRow, ...]
    legend: tuple[GridCell, ...]
    note: str

    @property
    def columns(self) -> list[str]:
        return [name for _, names in self.groups for name in names]


@dataclass(frozen=True, slots=True)
class Table:
    """A text table. ``bad`` holds the zero-based indexes of the rows to highlight as problems.

    ``note`` is an explanation that appears below the table.
    """

    caption: str
    heads: tuple[str, ...]
    rows: tuple[tuple[str, ...], ...]
    bad: frozenset[int] = frozenset()
    note: str = ""

    @property
    def wordy(self) -> bool:
        """Return whether the table is too wide for a phone, in which case each row is shown as a card."""
        return len(self.heads) > 3 and any(len(cell) > 40 for row in self.rows for cell in row)


@dataclass(frozen=True, slots=True)
class DisplayedRecording:
    """The recorded events of one run, with the environment that it ran in (``where``) and its ``replay`` command."""

    recording: Recording
    where: str = ""
    replay: str = ""
    heading: tuple[str, str] | None = None
    """The result and its CSS class (good, wrong or open), if they differ from the recording's own verdict."""

    @property
    def result(self) -> tuple[str, str]:
        return self.heading or (self.recording.verdict, "wrong" if self.recording.bad else "good")


@dataclass(frozen=True, slots=True)
class ReportRun:
    """One section of the report, such as a distinct failure.

    ``shown`` holds the recorded runs to display side by side, for example on sim and on ovsdb. ``note`` is an
    additional remark, such as how often the failure occurred.
    """

    title: str
    shown: tuple[DisplayedRecording, ...]
    note: str = ""


@dataclass(frozen=True, slots=True)
class PageSection:
    """A part of a report with its own heading. ``points`` are shown as a list, and ``replay`` is a command.

    ``commands`` are (label, command) pairs below the tables. With ``folds_commands``, the reader has to expand them.
    """

    title: str
    facts: tuple[tuple[str, str], ...] = ()
    points: tuple[str, ...] = ()
    tables: tuple[Table, ...] = ()
    replay: str = ""
    commands: tuple[tuple[str, str], ...] = ()
    folds_commands: bool = False


@dataclass(frozen=True, slots=True)
class Page:
    """The content of an HTML report.

    ``verdict`` is a short result, and ``summary`` is the sentence that follows it. ``facts`` are (name, value) pairs
    such as the procedure and digest, and ``replay`` lists commands. They are followed by ``tables``, ``sections``,
    ``runs`` and the (title, text) pairs in ``texts``. ``backend`` is the backend that produced the result. It defaults
    to the backend of the first recording.
    """

    title: str
    verdict: str
    summary: str
    facts: tuple[tuple[str, str], ...] = ()
    replay: tuple[str, ...] = ()
    tables: tuple[Table, ...] = ()
    runs: tuple[ReportRun, ...] = ()
    notes: tuple[str, ...] = ()
    texts: tuple[tuple[str, str], ...] = ()
    backend: str = ""
    sections: tuple[PageSection, ...] = ()
    conclusion: tuple[str, ...] = ()
    """The lines below ``summary``, with the cause of a failure or the limits of a pass."""
    grid: Grid | None = None
    """The results by step and fault type, which appear before ``tables``."""
    highlights: tuple[PageSection, ...] = ()
    """The sections between the facts and the grid."""
    decision: Decision | None = None
    """The first screen of a rehearsal's report."""

    @property
    def lab_label(self) -> str:
        """Return the label that marks the result of a lab, or "" for a real cluster or if nothing was run."""
        recorded = (shown.recording.backend for run in self.runs for shown in run.shown)
        return _LAB_LABELS.get(self.backend or next(recorded, ""), "")

    @property
    def mark(self) -> tuple[str, str]:
        return VERDICT_MARKS.get(self.verdict.lower(), ("wrong", "✕"))


def render(page: Page) -> str:
    """Render the report as self-contained HTML, with inline CSS and charts and no scripts or external resources."""
    templates = resources.files("harness.report.page").joinpath("templates")
    style = templates.joinpath("page.css").read_text("utf-8")
    if page.decision is not None:
        style += templates.joinpath("decision.css").read_text("utf-8")
    if page.grid is not None:
        style += templates.joinpath("grid.css").read_text("utf-8")
    sections = [RunSection(number, run, tuple(map(_build_panel, run.shown))) for number, run in enumerate(page.runs, 1)]
    failures = [section for section in sections if any(shown.result[1] == "wrong" for shown in section.run.shown)]
    # Repeat the first explanation at the top, if tables would otherwise push it off the first screen.
    explanation = None
    if failures and (page.tables or page.sections):
        explanation = failures[0].run.shown[0].recording.explanation
    # The stylesheet contains no user input, so it does not need escaping.
    return _load_template().render(
        page=page, style=Markup(style), sections=sections, failures=failures, explanation=explanation
    )


@dataclass(frozen=True, slots=True)
class RunSection:
    """The template data for one run."""

    number: int
    run: ReportRun
    panels: tuple[Panel, ...]


@dataclass(frozen=True, slots=True)
class Panel:
    """The template data for one recorded run.

    ``picture`` is its timeline chart, ``messages`` holds each database's Raft message diagram, and ``story`` is its
    event log. ``tables`` repeat the chart's information as text.
    """

    shown: DisplayedRecording
    picture: Markup
    messages: tuple[tuple[str, Markup], ...]
    story: tuple[tuple[str, str, str], ...]
    tables: tuple[Table, ...]


def _build_panel(shown: DisplayedRecording) -> Panel:
    recording, history = shown.recording, shown.recording.history
    event_log = []  # Each entry is (time, kind, text). Three or more steps that start at the same time share one entry.
    for (at, are_steps), group in groupby(recording.marks, lambda mark: (mark.at, mark.is_step_start)):
        marks = list(group)
        if are_steps and len(marks) > 2:
            event_log.append(
                (
                    format_signed_clock(at),
                    marks[0].kind.value,
                    clean(f"{marks[0].description} ... {marks[-1].description}"),
                )
            )
        else:
            event_log += [(format_signed_clock(at), mark.kind.value, clean(mark.description)) for mark in marks]
    members, leaders, stalls = (list[tuple[str, ...]]() for _ in range(3))
    for database in DATABASES:
        lanes = [lane for lane in recording.server_timelines if lane.database is database]
        for start, _, state in configuration_intervals(lanes, recording.ended):
            names = ", ".join(recording.node_names.get(host, host) for host in state.members)
            members.append((str(database), format_signed_clock(start), str(len(state.members)), names))
        elected = [
            (state, lane.node)
            for lane in lanes
            for previous, state in zip((None, *lane.states), lane.states, strict=False)
            if state.role == "leader" and (previous is None or previous.role != "leader" or previous.term != state.term)
        ]
        for state, node in sorted(elected, key=lambda pair: pair[0].at):
            leaders.append((str(database), format_signed_clock(state.at), node, str(state.term), state.sid))
        for start, end in history.stalls(database, MIN_STALL_SECONDS) if history is not None else ():
            stalls.append((str(database), format_signed_clock(start), f"{end - start:.1f} s"))
    tables = (
        Table("Membership according to the leader", ("database", "since", "members", "nodes"), tuple(members)),
        Table("Leaders", ("database", "elected at", "node", "term", "server"), tuple(leaders)),
        Table("Write stalls", ("database", "start", "duration"), tuple(stalls)),
    )
    messages = tuple((str(database), diagram) for database, diagram in draw_diagrams(recording))
    return Panel(
        shown, draw_timeline(recording), messages, tuple(event_log), tuple(table for table in tables if table.rows)
    )


@cache
def _load_template() -> jinja2.Template:
    environment = jinja2.Environment(
        loader=jinja2.PackageLoader("harness.report.page"),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters.update(
        clock=format_signed_clock, format_violation=format_violation, split_commands=_COMMAND_IN_TEXT.split
    )
    return environment.get_template("page.html.j2")
