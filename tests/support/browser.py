"""Helpers that take screenshots and measure the layout of a page in headless Chromium."""

import json
import os
import re
import shutil
import subprocess
from html import escape, unescape
from pathlib import Path

import pytest

INSTALL = "apt-get install -y --no-install-recommends chromium"
_FLAGS = (
    *("--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--disable-background-networking"),
    *("--disable-component-update", "--disable-sync", "--disable-quic", "--hide-scrollbars"),
)
_MEASURE = """<!doctype html><body style="margin:0">
<iframe id="f" style="border:0;width:{width}px;height:{height}px" srcdoc="{page}"></iframe>
<pre id="out"></pre><script>
document.getElementById('f').onload = event => {{
  const inner = event.target.contentDocument, view = event.target.contentWindow;
  document.getElementById('out').textContent = JSON.stringify((({function}))(inner, view));
}};
</script></body>"""


def chromium() -> str:
    """Return the browser's path. If there is no browser, skip the test, or fail it if OVN_BROWSER=1 is set."""
    path = shutil.which("chromium") or shutil.which("chromium-browser") or shutil.which("google-chrome")
    if path is None:
        (pytest.fail if os.environ.get("OVN_BROWSER") == "1" else pytest.skip)(f"Chromium not found; run: {INSTALL}")
    return path


def _run(directory: Path, *arguments: str, dark: bool = False) -> str:
    """Run Chromium with a one-minute timeout, and return its stdout."""
    scheme = ["--blink-settings=preferredColorScheme=0"] if dark else ["--blink-settings=preferredColorScheme=1"]
    profile = directory / "profile"
    command = [chromium(), *_FLAGS, *scheme, f"--user-data-dir={profile}", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True)
    shutil.rmtree(profile, ignore_errors=True)
    return done.stdout


def measure_page(directory: Path, html: str, width: int, function: str, *, dark: bool = False) -> dict[str, object]:
    """Load ``html`` in a frame ``width`` pixels wide, and return the result of ``function(document, window)``."""
    outer = directory / "measure.html"
    outer.write_text(_MEASURE.format(width=width, height=900, page=escape(html, quote=True), function=function))
    dom = _run(directory, "--virtual-time-budget=5000", "--dump-dom", outer.as_uri(), dark=dark)
    match = re.search(r'<pre id="out">(.+?)</pre>', dom, re.S)
    assert match, dom[-500:]
    measures: dict[str, object] = json.loads(unescape(match[1]))
    return measures


def take_screenshot(directory: Path, html: str, width: int, height: int, *, dark: bool = False) -> Path:
    """Save a screenshot of the top of the page, and return the path of the PNG file."""
    source, target = directory / "page.html", directory / f"page-{width}{'-dark' if dark else ''}.png"
    source.write_text(html)
    _run(directory, f"--window-size={width},{height}", f"--screenshot={target}", source.as_uri(), dark=dark)
    return target
