"""Tests for the HTML report: its text, its charts, and that it is self-contained and has no scripts."""

import re
from dataclasses import replace

import pytest

from harness.cluster import Database
from harness.cluster.runs.events import StepReference
from harness.cluster.runs.explanation import Explanation
from harness.cluster.runs.recording import Margin, MarkKind, ServerState, ServerTimeline, TimelineEvent
from harness.report.page import DisplayedRecording, ReportRun, Table, render
from harness.report.page.charts import (
    LABEL_COLUMN_WIDTH,
    WIDTH,
    TimeScale,
    chart_end,
    configuration_intervals,
    draw_diagrams,
    draw_timeline,
    element,
)
from harness.report.wording import format_violation
from harness.util.durations import format_signed_clock
from tests.support.html_page import A, B, Reader, page, recording
from tests.support.messages import mentions


def test_report_states_all_facts_as_text() -> None:
    text = Reader(render(page(recording()))).text
    for expected in (
        "failed simulated remove node-a, documented procedure 1 of 2 runs failed",
        "plan's digest 0011223344556677",
        "ovnswap rehearse remove node-a --seed 7",
        "kubectl ko nb kick aaaa",
        "unknown server",
        "0:21 nb: 1 of 2 servers run: no quorum",
        "nb 0:00 node-a 3 aaaa nb 0:30 node-b 4 bbbb",
        "nb 0:00 2 node-a, node-b nb 0:30 1 node-b",
        "nb 0:19 12.0 s",
    ):
        assert expected in text, expected


def test_report_has_no_scripts_or_external_resources() -> None:
    reader = Reader(render(page(recording(), recording("ovsdb"))))
    tags = {tag for tag, _ in reader.elements}
    assert not tags & {"script", "link", "img", "iframe", "object", "embed", "base"}
    for _, attributes in reader.elements:
        assert not [name for name in attributes if name.startswith("on")]
        for name in ("src", "href", "xlink:href"):
            assert (attributes.get(name) or "#").startswith("#")
    assert "url(" not in render(page(recording()))


def test_report_links_resolve_and_ids_are_unique() -> None:
    both = replace(
        page(),
        runs=(
            ReportRun("a case", (DisplayedRecording(recording()), DisplayedRecording(recording("ovsdb")))),
            ReportRun("b", (DisplayedRecording(recording()),)),
        ),
    )
    reader = Reader(render(both))
    ids = [attributes["id"] for _, attributes in reader.elements if "id" in attributes]
    assert len(ids) == len(set(ids))
    targets = {(attributes["href"] or "").removeprefix("#") for attributes in reader.named("a")}
    assert targets
    assert targets <= set(ids)


def test_scrollable_elements_are_keyboard_focusable() -> None:
    reader = Reader(render(page(recording())))
    scrolling = [a for tag, a in reader.elements if "scroll" in (a.get("class") or "") or tag == "pre"]
    assert scrolling
    assert all(attributes.get("tabindex") == "0" for attributes in scrolling)


@pytest.mark.parametrize("hostile", ["<script>alert(1)</script>", '"><img src=x onerror=y>', "a & b <c>"])
def test_report_escapes_cluster_data(hostile: str) -> None:
    html = render(page(recording(description=hostile)))
    reader = Reader(html)
    assert {tag for tag, _ in reader.elements}.isdisjoint({"script", "img"})
    assert hostile in reader.text
    assert "onerror" not in " ".join(name for _, a in reader.elements for name in a)


def test_report_marks_steps_that_did_not_start() -> None:
    reader = Reader(render(page(recording())))
    assert len(reader.named("li", "untouched")) == 2
    assert len(reader.named("li", "done")) == 2  # Each step appears in the overview and in the command list.
    assert len(reader.named("li", "failed")) == 2


def test_header_style_reflects_verdict() -> None:
    assert Reader(render(page(verdict="passed"))).named("header", "good")
    assert Reader(render(page(verdict="partial"))).named("header", "open")
    assert Reader(render(page(verdict="stuck"))).named("header", "wrong")


# -- charts -----------------------------------------------------------------------------------------------------------


def titles(svg: str, class_: str) -> list[str]:
    """Return the tooltips of the rectangles with this CSS class."""
    return re.findall(rf'<rect [^>]*class="{class_}"[^>]*><title>([^<]*)</title>', svg)


def test_timeline_shows_leaders_with_their_terms() -> None:
    svg = draw_timeline(recording())
    assert titles(svg, "role leader") == [
        "node-a: leader, term 3, server aaaa, 0:00",
        "node-b: leader, term 4, server bbbb, 0:30",
    ]
    assert ">♛ 3<" in svg
    assert titles(svg, "role silent") == ["node-a: unresponsive, 0:20"]
    assert titles(svg, "members") == ["from 0:00: 2 members: node-a, node-b", "from 0:30: 1 member: node-b"]


def test_timeline_draws_quorum_loss_below_zero_line() -> None:
    svg = draw_timeline(recording())
    assert titles(svg, "below") == ["0:20: no quorum"]
    zero = float(re.search(r'y1="([\d.]+)"[^>]*class="zero"', svg)[1])  # type: ignore[index]
    top = float(re.search(r'y="([\d.]+)"[^>]*class="below"', svg)[1])  # type: ignore[index]
    assert top == zero


def test_timeline_shows_write_stall() -> None:
    (title,) = titles(draw_timeline(recording()), "stalled")
    assert mentions(title, "0:19", "12.0 s")


def test_timeline_shows_quorum_loss_long_after_last_step() -> None:
    late = replace(recording(), ended=5000.0, margins={Database.NB: (Margin(0, 0), Margin(4000, -1), Margin(4500, 0))})
    assert chart_end(late) == 5000.0
    (loss,) = Reader(draw_timeline(late)).named("rect", "below")
    assert float(loss["width"] or 0) == pytest.approx((WIDTH - 14 - LABEL_COLUMN_WIDTH) / 10, abs=0.1)


def test_timeline_marks_interval_in_which_no_server_reports_members() -> None:
    outage = replace(recording(), margins={Database.NB: (Margin(0, 0), Margin(20, None), Margin(30, 0))})
    assert len(Reader(draw_timeline(outage)).named("rect", "unknown")) == 1


def test_configuration_comes_from_leader_with_highest_term() -> None:
    """A deposed leader may still consider itself the leader, but its configuration is outdated."""
    old = ServerTimeline(
        Database.NB, "a", A, (ServerState(0, "leader", 3, "aaaa", (A, B)), ServerState(9, "leader", 3, "aaaa", (A,)))
    )
    new = ServerTimeline(Database.NB, "b", B, (ServerState(5, "leader", 4, "bbbb", (A, B)),))
    assert [seen.members for _, _, seen in configuration_intervals((old, new), 20)] == [(A, B)]


def test_timeline_leaves_gap_for_unknown_margin() -> None:
    gap = replace(recording(), margins={Database.NB: (Margin(0, 1), Margin(10, None), Margin(20, 1)), Database.SB: ()})
    assert titles(draw_timeline(gap), "above m1") == ["0:00: fault tolerance: 1", "0:20: fault tolerance: 1"]


def test_message_diagram_shows_delivered_and_blocked_messages_in_order() -> None:
    [(database, svg)] = draw_diagrams(recording())
    assert database is Database.NB
    assert svg.count('class="letter"') == 1
    assert svg.count('class="letter held"') == 1
    assert "vote for me term 4, log 7 (not delivered)" in svg
    assert svg.index("20.500 s") < svg.index("20.600 s")


def test_message_diagram_shows_fault_between_messages() -> None:
    with_fault = replace(recording(), marks=(TimelineEvent(20.55, MarkKind.FAULT, "partitioned for 45 s"),))
    [(_, svg)] = draw_diagrams(with_fault)
    assert svg.index("20.500 s") < svg.index("partitioned for 45 s") < svg.index("20.600 s")


def test_report_renders_empty_recording() -> None:
    empty = replace(recording(), server_timelines=(), margins={}, marks=(), history=None, messages=(), attempts=())
    assert "<svg" in render(page(empty))


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [(0, "0:00"), (59.4, "0:59"), (59.6, "1:00"), (600, "10:00"), (-5, "-0:05"), (3723, "62:03")],
)
def test_format_time_shows_minutes_and_seconds(seconds: float, expected: str) -> None:
    assert format_signed_clock(seconds) == expected


def test_time_scale_has_few_round_ticks() -> None:
    assert list(TimeScale(3, 17, 0, 100).ticks()) == [4, 6, 8, 10, 12, 14, 16]
    assert len(list(TimeScale(0, 90_000, 0, 100).ticks())) <= 11


def test_element_escapes_text_and_attributes() -> None:
    assert (
        element("a", "<b>", element("c"), class_="x", text_anchor='"')
        == '<a class="x" text-anchor="&#34;">&lt;b&gt;<c></c></a>'
    )


@pytest.mark.parametrize(
    ("reason", "expected"),
    [
        ("P2: 150 s: nb: 1 of 2 servers run: no quorum", "nb: 1 of 2 servers run: no quorum (at 2:30, P2)"),
        ("P1: 4 s: operator: kick sb a: leaves 1 of 2", "kick sb a: leaves 1 of 2 (at 0:04, P1)"),
        ("P10: it would kick a", "it would kick a (P10)"),
        ("nb has no leader", "nb has no leader"),
    ],
)
def test_format_violation_puts_description_first(reason: str, expected: str) -> None:
    assert format_violation(reason) == expected


def test_table_with_long_cells_uses_card_layout() -> None:
    heads, row = ("line", "rule", "seen", "what to write"), ("1", "X", "a" * 41, "b")
    text = render(replace(page(recording()), tables=(Table("lint", heads, (row,)), Table("n", heads, (("1",) * 4,)))))
    assert text.count('<table class="cards">') == 1
    assert '<td data-head="what to write">b</td>' in text


@pytest.mark.parametrize(("backend", "label"), [("sim", "simulated"), ("ovsdb", "lab"), ("kind", "lab"), ("kube", "")])
def test_banner_labels_every_result_except_that_of_real_cluster(backend: str, label: str) -> None:
    html = render(page(recording(backend), verdict="done"))
    banner = Reader(html.partition("</header>")[0])
    assert len(banner.named("p", "lab")) == bool(label)
    assert f"done {label}" in banner.text
    assert ("simulated" in banner.text) == (backend in ("sim", "ovsdb"))


def test_report_shows_explanation_as_text_at_top_and_above_timeline() -> None:
    explanation = Explanation("nb lost quorum", StepReference(2, "kick <i>node-a</i>", "ours.py", 23), fix="kick last")
    top, _, rest = render(page(replace(recording(), explanation=explanation))).partition("<table")
    for part in (Reader(top), Reader(rest.partition("<svg")[0])):
        assert str(explanation) in part.text
        assert not part.named("i")
