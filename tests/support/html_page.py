"""Sample recordings and an HTML parser for the tests of the HTML report."""

from html.parser import HTMLParser

from harness.cluster import Database
from harness.cluster.client_history import History, Write
from harness.cluster.runs.recording import (
    Margin,
    MarkKind,
    RecordedAttempt,
    RecordedMessage,
    RecordedStep,
    Recording,
    ServerState,
    ServerTimeline,
    TimelineEvent,
)
from harness.report.page import DisplayedRecording, Page, ReportRun, Table

A, B, C = "10.0.0.1", "10.0.0.2", "10.0.0.3"


def recording(backend: str = "sim", description: str = "nb: 1 of 2 servers run: no quorum") -> Recording:
    """Return a recording in which the leader fails at 20 s, and writes stall until a new one is elected at 30 s."""
    lanes = (
        ServerTimeline(Database.NB, "node-a", A, (ServerState(0, "leader", 3, "aaaa", (A, B)), ServerState(20, ""))),
        ServerTimeline(
            Database.NB,
            "node-b",
            B,
            (ServerState(0, "follower", 3, "bbbb", (A, B)), ServerState(30, "leader", 4, "bbbb", (B,))),
        ),
    )
    steps = (
        RecordedStep(1, "show nb status", ("kubectl ko nb status",), 0, 0, "done", "Role: leader"),
        RecordedStep(2, "kick node-a from nb", ("kubectl ko nb kick aaaa",), 0, 40, "failed", "unknown server"),
    )
    marks = (
        TimelineEvent(0, MarkKind.RUN, "step 1: show nb status"),
        TimelineEvent(20, MarkKind.FAULT, "node-a: permanent power loss"),
        TimelineEvent(21, MarkKind.BAD, description),
        TimelineEvent(30, MarkKind.RAFT, "nb: node-b leads"),
    )
    acknowledged = [*range(1, 20), *range(31, 60)]
    writes = tuple(Write(Database.NB, f"m{at}", at - 0.5, float(at)) for at in acknowledged)
    letters = (
        RecordedMessage(20.5, Database.NB, B, A, "vote for me term 4, log 7", True),
        RecordedMessage(20.6, Database.NB, A, B, "vote: bbbb, term 4"),
    )
    return Recording(
        backend=backend,
        verdict="unsafe",
        reasons=("P2: no quorum",),
        started=0.0,
        ended=60.0,
        attempts=(RecordedAttempt(steps, 4, "stopped"),),
        server_timelines=lanes,
        margins={Database.NB: (Margin(0, 0), Margin(20, -1), Margin(30, 0)), Database.SB: ()},
        marks=marks,
        history=History(0.0, 60.0, writes),
        messages=letters,
        node_names={A: "node-a", B: "node-b"},
    )


def page(*recordings: Recording, verdict: str = "failed") -> Page:
    return Page(
        title="remove node-a, documented procedure",
        verdict=verdict,
        summary="1 of 2 runs failed",
        facts=(("procedure", "documented"), ("plan's digest", "0011223344556677")),
        replay=("ovnswap rehearse remove node-a --seed 7",),
        tables=(Table("Faults", ("fault", "unsafe"), (("crash", "1"), ("pause", "-")), frozenset({0})),),
        runs=tuple(
            ReportRun(f"way {n}", (DisplayedRecording(sample, "here", "ovnswap rehearse"),))
            for n, sample in enumerate(recordings)
        ),
    )


class Reader(HTMLParser):
    """An HTML parser that collects the text of a page, and its elements with their attributes."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.elements: list[tuple[str, dict[str, str | None]]] = []
        self.text_parts: list[str] = []
        self._style = False
        self.feed(html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.elements.append((tag, dict(attrs)))
        self._style = tag == "style"

    def handle_endtag(self, tag: str) -> None:
        self._style = False

    def handle_data(self, data: str) -> None:
        if not self._style:
            self.text_parts.append(data.strip())

    @property
    def text(self) -> str:
        return " ".join(filter(None, self.text_parts))

    def named(self, tag: str, class_: str = "") -> list[dict[str, str | None]]:
        """Return the attributes of each ``tag`` element, optionally filtered by CSS class."""
        return [a for t, a in self.elements if t == tag and class_ in [*(a.get("class") or "").split(), ""]]
