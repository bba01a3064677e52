"""Browser tests for the HTML report: screen sizes, color schemes and keyboard access."""

from pathlib import Path

import pytest

from harness.report.page import render
from tests.support.browser import measure_page, take_screenshot
from tests.support.html_page import page, recording
from tests.support.rehearsal_page import build_page

pytestmark = pytest.mark.needs_system

LAPTOP, PHONE = 1366, 390


@pytest.fixture(scope="module")
def html() -> str:
    return render(page(recording(), recording("ovsdb")))


@pytest.mark.parametrize("width", [LAPTOP, PHONE])
def test_report_fits_screen_width(tmp_path: Path, html: str, width: int) -> None:
    """Only charts, tables and commands may scroll horizontally. The verdict must be at the top."""
    metrics = measure_page(
        tmp_path,
        html,
        width,
        """(d, w) => ({
            wide: d.documentElement.scrollWidth, window: w.innerWidth,
            verdict: d.querySelector('h1').getBoundingClientRect().top,
            size: parseFloat(w.getComputedStyle(d.body).fontSize),
            chart: d.querySelector('svg.timeline').getBoundingClientRect().width})""",
    )
    assert metrics["window"] == width
    assert metrics["wide"] == width
    assert metrics["verdict"] < 100
    assert metrics["size"] >= 16
    assert metrics["chart"] >= 600  # A narrower chart would be unreadable.


def test_report_has_high_contrast_in_light_and_dark_mode(tmp_path: Path, html: str) -> None:
    """WCAG 2 level AAA requires a contrast ratio of at least 7:1."""
    script = """(d, w) => {
        const c = d.createElement('canvas').getContext('2d');
        const lum = colour => { c.fillStyle = colour; const [r, g, b] = c.fillStyle.match(/[0-9a-f]{2}/gi).map(h => {
            const v = parseInt(h, 16) / 255; return v <= 0.03928 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4; });
            return 0.2126 * r + 0.7152 * g + 0.0722 * b; };
        const s = w.getComputedStyle(d.body), paper = lum(s.backgroundColor), ink = lum(s.color);
        return { paper, contrast: (Math.max(paper, ink) + 0.05) / (Math.min(paper, ink) + 0.05) }; }"""
    light = measure_page(tmp_path, html, LAPTOP, script)
    dark = measure_page(tmp_path, html, LAPTOP, script, dark=True)
    assert light["paper"] > 0.9
    assert dark["paper"] < 0.1
    assert min(light["contrast"], dark["contrast"]) >= 7  # type: ignore[type-var]


def test_every_control_can_receive_focus(tmp_path: Path, html: str) -> None:
    metrics = measure_page(
        tmp_path,
        html,
        LAPTOP,
        """(d, w) => { const all = [...d.querySelectorAll('a, summary, [tabindex]')];
            const reached = all.filter(e => { e.focus(); return d.activeElement === e; });
            d.querySelectorAll('details').forEach(e => { e.open = true; });
            const hidden = [...d.querySelectorAll('.commands li, table')].filter(e => !e.getClientRects().length);
            return { all: all.length, reached: all.filter(e => { e.focus(); return d.activeElement === e; }).length,
                first: reached.length, hidden: hidden.length }; }""",
    )
    assert metrics["all"] == metrics["reached"]
    assert metrics["first"] > 10
    assert metrics["hidden"] == 0  # All content is visible once the <details> elements are open.


def test_report_renders_to_screenshot(tmp_path: Path, html: str) -> None:
    for width, dark in ((LAPTOP, False), (LAPTOP, True), (500, False)):
        png = take_screenshot(tmp_path, html, width, 1000, dark=dark).read_bytes()
        assert png.startswith(b"\x89PNG")
        assert int.from_bytes(png[16:20], "big") == width
        assert len(png) > 20_000  # A blank page is about a tenth of this size.


@pytest.mark.parametrize("width", [LAPTOP, PHONE])
def test_grid_shows_whole_command_of_focused_cell(tmp_path: Path, width: int) -> None:
    metrics = measure_page(
        tmp_path,
        render(build_page()),
        width,
        """(d, w) => {
            const shown = () => [...d.querySelectorAll('textarea')].filter(e => e.getClientRects().length);
            const before = shown().length, frame = d.querySelector('.results-grid .wide');
            d.querySelector('input[name=step-9]').focus();
            shown()[0].focus();
            const [command] = shown(), box = command.getBoundingClientRect();
            return { before, commands: shown().map(e => e.value), wide: d.documentElement.scrollWidth,
                scrolls: frame.scrollWidth > frame.clientWidth,
                whole: box.top >= 0 && box.bottom <= w.innerHeight && box.right <= w.innerWidth
                    && command.scrollHeight <= command.offsetHeight }; }""",
    )
    assert metrics["before"] == 0
    (command,) = metrics["commands"]  # type: ignore[misc]
    assert command.endswith("--at 9:during:bridge@ams-1")
    assert metrics["whole"]
    assert metrics["wide"] == width
    assert metrics["scrolls"] == (width == PHONE)
