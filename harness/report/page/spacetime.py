"""Draw space-time diagrams, with a vertical line per server and a row per message in chronological order.

Rows are evenly spaced and have their timestamps on the left. The arrow of a lost message stops midway.
"""

from __future__ import annotations

from markupsafe import Markup

from harness.cluster import DATABASES, Database
from harness.cluster.recording import MarkKind, RecordedMessage, Recording, TimelineEvent
from harness.report.page.svg import element, group, line, svg_root, text

LEFT_MARGIN = 90.0
COLUMN_WIDTH = 210.0
ROW_HEIGHT = 26.0
HEADER_HEIGHT = 30.0
ARROW_DROP = 8.0
"""The vertical drop of an arrow in pixels, which makes its direction visible."""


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
    height = HEADER_HEIGHT + ROW_HEIGHT * len(rows) + 10
    width = LEFT_MARGIN + COLUMN_WIDTH * len(hosts)
    parts = [line(x, HEADER_HEIGHT - 6, x, height, "world") for x in column.values()]
    parts += [text(x, 16, run.node_names.get(h, h), "head", text_anchor="middle") for h, x in column.items()]
    for number, row in enumerate(rows):
        y = HEADER_HEIGHT + ROW_HEIGHT * (number + 0.5)
        parts.append(text(LEFT_MARGIN - 8, y + 4, f"{row.at:.3f} s", "small", text_anchor="end"))
        if isinstance(row, RecordedMessage):
            parts.append(_draw_arrow(row, column, y))
        else:
            rule = line(LEFT_MARGIN, y, width, y, f"across {row.kind.value}")
            parts.append(group(rule, text(LEFT_MARGIN + 6, y - 3, row.description, f"words {row.kind.value}")))
    description = f"Raft messages between the {database} servers from {messages[0].at:.1f} s to {messages[-1].at:.1f} s"
    return svg_root("spacetime", description, width, height, *parts, style=f"width:{width:.0f}px")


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
