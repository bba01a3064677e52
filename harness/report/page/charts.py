"""Draw the charts of an HTML report as escaped SVG elements.

A timeline shows a run's steps, faults, server roles, fault tolerance and client writes on one time axis.

A space-time diagram has a vertical line per server, and a row per message in chronological order. Rows are evenly
spaced and have their timestamps on the left. The arrow of a lost message stops midway.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import groupby

from markupsafe import Markup, escape

from harness.cluster import DATABASES, Database
from harness.cluster.runs.recording import (
    MarkKind,
    RecordedMessage,
    Recording,
    ServerState,
    ServerTimeline,
    TimelineEvent,
)
from harness.report.wording import TOLERANCE, format_count
from harness.runner.write_probe import probe_failure
from harness.util.durations import format_signed_clock

TICK_INTERVALS = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1200, 1800, 3600, 7200, 14400)
"""The candidate intervals between axis ticks, in seconds. They are the usual divisions of minutes and hours."""
MAX_TICKS = 10
"""The maximum number of tick intervals on an axis."""


WIDTH = 1000.0
LABEL_COLUMN_WIDTH = 210.0
"""The width in pixels of the label column to the left of the plot."""
TIMELINE_ROW_HEIGHT = 22.0
BAR_HEIGHT = 16.0
SERVER_HEIGHT = 18.0
"""The height in pixels of one tolerated server failure in the fault tolerance chart."""
CHARACTER_WIDTH = 7.0
"""The approximate width of a character in pixels. A label that is wider than its bar appears only in the tooltip."""
MIN_STALL_SECONDS = 3.0
"""The minimum gap between acknowledgements, in seconds, that is drawn as a stall. The client writes once per second."""
ROLES = ("leader", "follower", "candidate", "joining", "leaving", "disconnected")

LEFT_MARGIN = 90.0
COLUMN_WIDTH = 210.0
DIAGRAM_ROW_HEIGHT = 26.0
HEADER_HEIGHT = 30.0
ARROW_DROP = 8.0
"""The vertical drop of an arrow in pixels, which makes its direction visible."""


def element(name: str, *children: object, **attributes: object) -> Markup:
    """Build ``<name a="b">children</name>``, escaping every value that is not Markup.

    The keyword ``class_`` becomes the attribute ``class``, and ``a_b`` becomes ``a-b``.
    """
    attribute_text = "".join(
        f' {escape(key.rstrip("_").replace("_", "-"))}="{escape(_format_number(value))}"'
        for key, value in attributes.items()
        if value is not None
    )
    inner = Markup("").join(escape(child) for child in children)
    return Markup(f"<{name}{attribute_text}>{inner}</{name}>")


def _format_number(value: object) -> object:
    """Round a float to one decimal place to keep the HTML small. Return other values unchanged."""
    return f"{value:.1f}".removesuffix(".0") if isinstance(value, float) else value


def _svg_root(
    class_: str, description: str, width: float, height: float, *children: Markup, style: str | None = None
) -> Markup:
    """Build an ``svg`` element with ``description`` as its accessible description."""
    title, area = element("title", description), f"0 0 {width:.0f} {height:.0f}"
    return element(
        "svg", title, *children, viewBox=area, style=style, class_=class_, role="img", aria_label=description
    )


def group(*children: object, **attributes: object) -> Markup:
    return element("g", *children, **attributes)


def text(x: float, y: float, description: str, class_: str = "", **attributes: object) -> Markup:
    return element("text", description, x=x, y=y, class_=class_ or None, **attributes)


def box(x: float, y: float, width: float, height: float, class_: str, description: str = "") -> Markup:
    """Build a rectangle with ``description`` as its tooltip."""
    title = [element("title", description)] if description else []
    return element("rect", *title, x=x, y=y, width=max(width, 0.0), height=height, class_=class_)


def line(x1: float, y1: float, x2: float, y2: float, class_: str, **attributes: object) -> Markup:
    return element("line", x1=x1, y1=y1, x2=x2, y2=y2, class_=class_, **attributes)


@dataclass(frozen=True, slots=True)
class TimeScale:
    """A linear mapping from the time range ``began`` to ``ended`` onto the pixel range ``left`` to ``right``."""

    began: float
    ended: float
    left: float
    right: float

    def __call__(self, at: float) -> float:
        span = max(self.ended - self.began, 1e-9)
        inside = min(max(at, self.began), self.ended)
        return self.left + (inside - self.began) / span * (self.right - self.left)

    def ticks(self) -> Iterator[float]:
        """Yield evenly spaced round times within the scale's range."""
        span = self.ended - self.began
        step = next((s for s in TICK_INTERVALS if span / s <= MAX_TICKS), TICK_INTERVALS[-1])
        at = -(-self.began // step) * step
        while at <= self.ended:
            yield at
            at += step


def draw_timeline(run: Recording) -> Markup:
    """Return the timeline as an ``svg`` element that scales with the page."""
    return _Chart(run).draw()


class _Chart:
    """A builder that adds chart rows from top to bottom. ``_y`` is the top of the next row."""

    def __init__(self, run: Recording) -> None:
        self._run = run
        self._end_time = chart_end(run)
        self._x = TimeScale(run.started, max(self._end_time, run.started + 1), LABEL_COLUMN_WIDTH, WIDTH - 14)
        self._y = 8.0
        self._parts: list[Markup] = []

    def draw(self) -> Markup:
        bars = []
        for step in self._run.steps:
            left, right = self._x(step.started), self._x(step.ended if step.ended is not None else self._end_time)
            description = f"step {step.number}: {step.title}: {step.outcome}, {format_signed_clock(step.started)}"
            width = max(right - left, 2.0)
            bars.append(box(left, self._y, width, BAR_HEIGHT, f"step {step.outcome}", description))
            if width > CHARACTER_WIDTH * len(str(step.number)) + 4:
                bars.append(text(left + width / 2, self._y + 12, str(step.number), "on", text_anchor="middle"))
        self._add_row("steps", *bars)
        kinds = {MarkKind.FAULT: "fault", MarkKind.OPERATOR: "hands", MarkKind.BAD: "bad"}
        flags = []
        for mark in self._run.marks:
            if mark.kind in kinds:
                at = self._x(mark.at)
                title = element("title", f"{format_signed_clock(mark.at)} {mark.description}")
                points = f"{at - 5:.1f},{self._y} {at + 5:.1f},{self._y} {at:.1f},{self._y + 11}"
                flags.append(element("polygon", title, points=points, class_=kinds[mark.kind]))
        if flags:
            self._add_row("faults and failures", *flags)
        for database in DATABASES:
            self._draw_database(database)
        self._y += 4
        ticks = [(self._x(at), format_signed_clock(at)) for at in self._x.ticks()]
        self._parts[:0] = [line(x, 4, x, self._y, "grid") for x, _ in ticks]
        times = [text(x, self._y + 14, at, "small", text_anchor="middle") for x, at in ticks]
        self._add_row("minutes:seconds", *times, class_="name small")
        description = (
            f"Timeline of the run on {self._run.backend}: steps, faults, server roles, fault tolerance and writes"
        )
        return _svg_root("timeline", description, WIDTH, self._y, *self._parts)

    # -- Rows --

    def _add_row(self, name: str, *marks: Markup, class_: str = "name", height: float = TIMELINE_ROW_HEIGHT) -> None:
        label = text(LABEL_COLUMN_WIDTH - 24, self._y + 12, name, class_, text_anchor="end")
        self._parts.append(group(label, *marks))
        self._y += height

    def _draw_database(self, database: Database) -> None:
        lanes = [lane for lane in self._run.server_timelines if lane.database is database]
        if not lanes:
            return
        self._y += 8
        self._parts.append(line(0, self._y - 4, WIDTH, self._y - 4, "rule"))
        bars = []
        for start, end, state in configuration_intervals(lanes, self._end_time):
            left, width = self._x(start), self._x(end) - self._x(start)
            names = ", ".join(self._run.node_names.get(host, host) for host in state.members)
            tooltip = f"from {format_signed_clock(start)}: {format_count(len(state.members), 'member')}: {names}"
            bars.append(box(left, self._y, width, BAR_HEIGHT, "members", tooltip))
            if width > 12:
                bars.append(text(left + 4, self._y + 12, str(len(state.members)), "on"))
        self._add_row(f"{database}: members", *bars, class_="name strong")
        for lane in lanes:
            self._add_row(lane.node, *self._draw_lane(lane))
        self._draw_tolerance(database)
        self._draw_writes(database)

    def _draw_lane(self, lane: ServerTimeline) -> Iterator[Markup]:
        changes = [
            next(same_states)
            for _, same_states in groupby(lane.states, lambda state: (state.role, state.term, state.sid))
        ]
        for start, end, state in _state_intervals(changes, self._end_time):
            left, width = self._x(start), self._x(end) - self._x(start)
            role = state.role if state.role in ROLES else "left" if state.role else "silent"
            role_text = state.role or "unresponsive"
            tooltip = (
                f"{lane.node}: {role_text}{f', term {state.term}, server {state.sid}' if state.role else ''}, "
                f"{format_signed_clock(start)}"
            )
            yield box(left, self._y, width, BAR_HEIGHT, f"role {role}", tooltip)
            term_label = f"♛ {state.term}" if role == "leader" else str(state.term) if role == "candidate" else ""
            if term_label and width > CHARACTER_WIDTH * len(term_label) + 4:
                yield text(left + 3, self._y + 12, term_label, "on")
            elif role == "leader":
                yield text(left, self._y + 12, "♛", "on")

    def _draw_tolerance(self, database: Database) -> None:
        """Draw the database's fault tolerance over time as a step chart. Periods without quorum extend below zero."""
        margins = self._run.margins.get(database, ())
        known = [margin.tolerated_failures for margin in margins if margin.tolerated_failures is not None]
        if not known:
            return
        top, bottom = max(1, *known), min(0 if len(known) == len(margins) else -1, *known)
        zero = self._y + top * SERVER_HEIGHT + 4
        marks = [line(LABEL_COLUMN_WIDTH, zero, WIDTH - 14, zero, "zero")]
        for value in range(bottom, top + 1):
            marks.append(
                text(LABEL_COLUMN_WIDTH - 4, zero - value * SERVER_HEIGHT + 4, str(value), "small", text_anchor="end")
            )
        for start, end, tolerated in _to_intervals([(m.at, m.tolerated_failures) for m in margins], self._end_time):
            left, height = self._x(start), abs(tolerated or 0) * SERVER_HEIGHT
            width = max(self._x(end) - left, 1.5)
            if tolerated is None:
                marks.append(
                    box(left, zero, width, SERVER_HEIGHT, "unknown", f"{format_signed_clock(start)}: quorum is unknown")
                )
            elif tolerated < 0:
                marks.append(box(left, zero, width, height, "below", f"{format_signed_clock(start)}: no quorum"))
            else:
                tooltip = f"{format_signed_clock(start)}: {TOLERANCE}: {tolerated}"
                height = max(height, 5.0)  # Draw a thin bar for zero tolerance, which would otherwise be invisible.
                marks.append(box(left, zero - height - 1, width, height + 2, f"above m{min(tolerated, 2)}", tooltip))
        self._add_row(TOLERANCE, *marks, height=(top - bottom) * SERVER_HEIGHT + 14)

    def _draw_writes(self, database: Database) -> None:
        history = self._run.history
        if history is None or probe_failure(history):
            return
        marks = [
            box(
                self._x(history.started),
                self._y,
                self._x(history.stopped) - self._x(history.started),
                BAR_HEIGHT,
                "acked",
            )
        ]
        for start, end in history.stalls(database, MIN_STALL_SECONDS):
            left, width = self._x(start), self._x(end) - self._x(start)
            tooltip = f"{format_signed_clock(start)}: no write was acknowledged for {end - start:.1f} s"
            marks.append(box(left, self._y, width, BAR_HEIGHT, "stalled", tooltip))
            label = f"{end - start:.0f} s"
            if width > CHARACTER_WIDTH * len(label) + 4:
                marks.append(text(left + width / 2, self._y + 12, label, "on", text_anchor="middle"))
        self._add_row("client writes" if database is Database.NB else "writes reaching sb", *marks)


def chart_end(run: Recording) -> float:
    """Return the time at which the chart ends, which is late enough to include every step and event of the run."""
    steps = [step.ended if step.ended is not None else step.started for step in run.steps]
    return max([run.ended, *steps, *(mark.at for mark in run.marks)])


def _state_intervals(states: Iterable[ServerState], ended: float) -> Iterator[tuple[float, float, ServerState]]:
    """Return (start, end, state) for each observed state of one server."""
    return _to_intervals([(item.at, item) for item in states], ended)


def configuration_intervals(
    lanes: Iterable[ServerTimeline], ended: float
) -> Iterator[tuple[float, float, ServerState]]:
    """Return (start, end, leader state) for each membership configuration, ignoring leaders of outdated terms."""
    leader_states = [state for lane in lanes for state in lane.states if state.role == "leader"]
    changes: list[tuple[float, ServerState]] = []
    highest_term = 0
    for state in sorted(leader_states, key=lambda state: (state.at, state.term)):
        if state.term >= highest_term and (not changes or state.members != changes[-1][1].members):
            changes.append((state.at, state))
        highest_term = max(highest_term, state.term)
    return _to_intervals(changes, ended)


def _to_intervals[T](changes: list[tuple[float, T]], ended: float) -> Iterator[tuple[float, float, T]]:
    """Convert (time, new value) pairs to (start, end, value) intervals. The last interval ends at ``ended``."""
    times = [*(at for at, _ in changes[1:]), ended]
    return ((start, end, value) for (start, value), end in zip(changes, times, strict=False))


def draw_diagrams(run: Recording) -> list[tuple[Database, Markup]]:
    """Return a diagram of the recorded Raft messages for each database that has any."""
    messages_by_database = {
        database: [message for message in run.messages if message.database is database] for database in DATABASES
    }
    return [
        (database, _draw_diagram(run, database, messages))
        for database, messages in messages_by_database.items()
        if messages
    ]


def _draw_diagram(run: Recording, database: Database, messages: list[RecordedMessage]) -> Markup:
    lane_hosts = [lane.host for lane in run.server_timelines if lane.database is database]
    active_hosts = [host for message in messages for host in (message.source, message.target)]
    hosts = list(dict.fromkeys(h for h in (*lane_hosts, *active_hosts) if h in active_hosts))
    column = {host: LEFT_MARGIN + COLUMN_WIDTH * (0.5 + number) for number, host in enumerate(hosts)}
    marks = [
        mark for mark in run.marks if messages[0].at <= mark.at <= messages[-1].at and mark.kind is not MarkKind.RAFT
    ]
    rows: list[RecordedMessage | TimelineEvent] = sorted([*messages, *marks], key=lambda row: row.at)
    height = HEADER_HEIGHT + DIAGRAM_ROW_HEIGHT * len(rows) + 10
    width = LEFT_MARGIN + COLUMN_WIDTH * len(hosts)
    parts = [line(x, HEADER_HEIGHT - 6, x, height, "world") for x in column.values()]
    parts += [text(x, 16, run.node_names.get(h, h), "head", text_anchor="middle") for h, x in column.items()]
    for number, row in enumerate(rows):
        y = HEADER_HEIGHT + DIAGRAM_ROW_HEIGHT * (number + 0.5)
        parts.append(text(LEFT_MARGIN - 8, y + 4, f"{row.at:.3f} s", "small", text_anchor="end"))
        if isinstance(row, RecordedMessage):
            parts.append(_draw_arrow(row, column, y))
        else:
            rule = line(LEFT_MARGIN, y, width, y, f"across {row.kind.value}")
            parts.append(group(rule, text(LEFT_MARGIN + 6, y - 3, row.description, f"words {row.kind.value}")))
    description = f"Raft messages between the {database} servers from {messages[0].at:.1f} s to {messages[-1].at:.1f} s"
    return _svg_root("spacetime", description, width, height, *parts, style=f"width:{width:.0f}px")


def _draw_arrow(message: RecordedMessage, column: dict[str, float], y: float) -> Markup:
    source, target = column[message.source], column[message.target]
    direction = 1.0 if target > source else -1.0
    end_x = source + (target - source) * 0.55 if message.is_link_down else target
    top, bottom = y - ARROW_DROP / 2, y + ARROW_DROP / 2
    body = line(source, top, end_x, bottom, "letter held" if message.is_link_down else "letter")
    if message.is_link_down:
        tip = text(end_x + direction * 6, bottom + 4, "✕", "lost", text_anchor="middle")
    else:
        points = (
            f"{end_x:.1f},{bottom} {end_x - direction * 9:.1f},{bottom - 5} {end_x - direction * 9:.1f},{bottom + 3}"
        )
        tip = element("polygon", points=points, class_="tip")
    middle = source + direction * COLUMN_WIDTH / 2
    label = text(
        middle,
        y - 4,
        message.description + (" (not delivered)" if message.is_link_down else ""),
        "words",
        text_anchor="middle",
    )
    return group(body, tip, label)
