"""Generate docs/run.svg for the README from the timeline that ``ovnswap apply --report`` draws for a replacement.

The run is simulated, so the output is deterministic. With ``--check``, the script writes nothing and exits with code 1
if the file is out of date.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

PICTURE = Path(__file__).parents[1] / "docs" / "run.svg"
COMMAND = "apply replace kube-ovn-control-plane2 --with kube-ovn-control-plane4 --backend sim"
LEGEND = {
    "role leader": "leader",
    "role follower": "follower",
    "role silent": "restarting or removed",
    "above m0": "tolerates no failure",
    "acked": "writes acknowledged",
}
"""The legend label for each CSS class of the report."""
HEAD, FOOT, WIDTH = 54, 38, 1014
"""The heights of the command header and the legend footer, and the total width, in pixels."""
STYLE = """
svg { font: 14px system-ui, -apple-system, 'Segoe UI', Roboto, 'Noto Sans', sans-serif; }
svg .small, svg .on { font-size: 13px; }
.paper { fill: var(--paper); stroke: var(--rule); }
.command { font: 600 17px ui-monospace, Menlo, Consolas, 'DejaVu Sans Mono', monospace; }
"""


def generate_report() -> str:
    """Run the replacement in the simulator and return its HTML report."""
    with tempfile.TemporaryDirectory() as directory:
        page = Path(directory, "run.html")
        files = ["--journal", str(Path(directory, "run.jsonl")), "--report", str(page)]
        subprocess.run(
            [sys.executable, "-m", "harness", *COMMAND.split(), *files], check=True, stdout=subprocess.DEVNULL
        )
        return page.read_text(encoding="utf-8")


def build_svg(page: str) -> str:
    """Build an SVG with the command, the report's timeline and a legend, in the report's light and dark colors."""
    style = re.search(r"<style>(.*?)</style>", page, re.DOTALL)
    timeline = re.search(r'<svg viewBox="0 0 1000 (\d+)" class="timeline"[^>]*>(.*?)</svg>', page, re.DOTALL)
    if style is None or timeline is None:
        raise SystemExit("timeline or style not found in the HTML report -> update the patterns in ci/picture.py")
    height = HEAD + int(timeline[1]) + FOOT
    x, legend = 40, []
    for colour, label in LEGEND.items():
        legend.append(f'<rect x="{x}" y="{height - 27}" width="16" height="12" class="{colour}"/>')
        legend.append(f'<text x="{x + 22}" y="{height - 16}">{label}</text>')
        x += 50 + 8 * len(label)
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" role="img">',
        f"<title>ovnswap {COMMAND}</title>",
        f"<style>{style[1]}{STYLE}</style>",
        f'<rect x="0.5" y="0.5" width="{WIDTH - 1}" height="{height - 1}" rx="8" class="paper"/>',
        f'<text x="24" y="32" class="command">$ ovnswap {COMMAND}</text>',
        f'<svg y="{HEAD}" width="1000" height="{timeline[1]}">',
        re.sub(r"<title>.*?</title>", "", timeline[2], flags=re.DOTALL),
        "</svg>",
        *legend,
        "</svg>",
    ]
    return "\n".join(lines) + "\n"


def main(arguments: list[str]) -> int:
    picture = build_svg(generate_report())
    if "--check" not in arguments:
        PICTURE.write_text(picture, encoding="utf-8")
    elif not PICTURE.is_file() or picture != PICTURE.read_text(encoding="utf-8"):
        print("docs/run.svg is out of date -> run python ci/picture.py", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
