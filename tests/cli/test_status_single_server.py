"""Tests for input that only has one server's status, which is often the first thing that users paste."""

from harness.errors import ExitCode
from tests.support.cli import ovnswap
from tests.support.messages import mentions
from tests.support.paths import TRANSCRIPTS_DIR

TRANSCRIPT = TRANSCRIPTS_DIR / "page" / "nb.txt"


def test_status_of_single_server_names_missing_input() -> None:
    result = ovnswap("status", str(TRANSCRIPT))
    assert result.exit_code == ExitCode.OK
    assert mentions(result.stdout.partition("\n\n")[0], "sb", "pods")
    assert "unknown" in next(line for line in result.stdout.splitlines() if line.startswith("sb "))


def test_plan_rejects_single_status_and_asks_for_pods() -> None:
    result = ovnswap("plan", "remove", "172.18.0.5", str(TRANSCRIPT))
    assert result.exit_code == ExitCode.USAGE
    assert "kubectl -n kube-system get pod -o wide" in result.stderr
