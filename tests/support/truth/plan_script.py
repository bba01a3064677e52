"""Run the script of a plan in a real shell against a simulated cluster."""

from pathlib import Path

from harness.cluster import health
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import Watch
from tests.support.truth.terminal import Terminal

BASH = ("bash", "--norc", "--noprofile", "-i")


def run(lab: Lab, text: str, path: Path, pasted: list[str] | None = None) -> Terminal:
    """Run the script, or paste the pieces in ``pasted``. Assert that it completes without losing quorum."""
    (path / "plan.sh").write_text(text)
    watch = Watch(lab)
    with Terminal(lab, path) as terminal:
        code = terminal.run(BASH if pasted else ("sh", "plan.sh"), pasted or ())
    lab.watches.clear()
    assert terminal.unknown == []
    assert code == 0, terminal.screen[-2000:]
    assert "steps are done" in terminal.screen
    assert watch.lost == {}
    assert health.all_problems(lab.view()) == []
    return terminal
