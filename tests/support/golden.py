"""Helpers for the golden files in ``tests/data/transcripts``. Set OVN_REWRITE=1 to regenerate the files."""

import os

from harness.cluster import ClusterView
from harness.export.commands import step_command_lines
from harness.procedures.plan import Plan
from tests.support.paths import TRANSCRIPTS_DIR

REWRITE = os.environ.get("OVN_REWRITE") == "1"


def check(name: str, intent: str, text: str) -> None:
    """Assert that the golden file ``name`` consists of a comment line with ``intent``, followed by ``text``."""
    path = TRANSCRIPTS_DIR / name
    expected = f"# {intent}\n{text}"
    if REWRITE:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(expected, encoding="utf-8")
    assert path.read_text(encoding="utf-8") == expected, f"{path} differs; if intended, run make regenerate"


def commands(name: str) -> tuple[str, ...]:
    """Return the lines of a transcript, without comments and blank lines."""
    lines = (TRANSCRIPTS_DIR / name).read_text(encoding="utf-8").splitlines()
    return tuple(line for line in lines if line and not line.startswith("#"))


def render(plan: Plan, view: ClusterView) -> str:
    """Render each step with its commands and the failures that nb and sb tolerate (worst case > afterwards)."""
    lines = [f"order: {plan.order}"]
    lines += [f"note: {note}" for note in plan.notes]
    lines += [f"refused: {check.id}: {check.seen}" for check in plan.refusals]
    step_lines = step_command_lines(plan.steps, view)
    for number, row in enumerate(plan.forecast(view), start=1):
        margins = "  ".join(f"{db} {_span(row.during[db], row.after[db])}" for db in ("nb", "sb"))
        lines.append(f"{number:2} {row.step.title}  [{margins}]")
        lines += [f"     {line}" for line in step_lines[number - 1]]
    return "\n".join(lines) + "\n"


def _span(during: int, after: int) -> str:
    return str(after) if during == after else f"{during}>{after}"
