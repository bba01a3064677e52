"""Tests for the terminal in which the other tests run exported scripts."""

from pathlib import Path

import psutil
import pytest

from tests.support.truth.console import ShellResult
from tests.support.truth.terminal import Terminal

pytestmark = pytest.mark.slow


class KillingTerminal(Terminal):
    """A terminal that kills the caller of ``kubectl kill PID`` before it responds."""

    def _run_request(self, arguments: list[str]) -> ShellResult:
        if arguments[1] != "kill":
            return ShellResult(7, "")
        process = psutil.Process(int(arguments[2]))
        process.kill()
        process.wait()
        return ShellResult(3, "")


def test_terminal_answers_next_request_if_caller_is_killed(tmp_path: Path) -> None:
    with KillingTerminal(None, tmp_path) as terminal:
        assert terminal.run(["sh", "-c", "sh -c 'exec kubectl kill $$'; kubectl version"]) == 7
    assert terminal.unknown == []
