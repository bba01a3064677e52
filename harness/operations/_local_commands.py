"""Execute the programs of command steps. No other module does, so nothing runs without :func:`allow_commands`."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from harness.cluster._commands import CommandLog, RunningCommand
from harness.errors import Refused
from harness.procedures._own_steps import list_commands
from harness.procedures.plan import Plan
from harness.procedures.steps._command import CommandFailed
from harness.util.terminal_text import printable

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

_GRACE_SECONDS = 5.0
_POLL_SECONDS = 1.0
_MAX_OUTPUT_BYTES = 4096
_LAB_CONTEXT = "ovnswap-lab"


def allow_commands(
    executor: KubernetesExecutor, plan: Plan, notify: Callable[[str], None], *, has_consent: bool, has_started: bool
) -> None:
    """Prepare ``executor`` for the commands of ``plan``. The cluster of ``ovnswap lab`` only records them.

    Raise :class:`Refused` without the operator's consent, or if a program is missing before the change has started.
    """
    if not (commands := list_commands(plan)):
        return
    if not has_consent:
        for step in commands:
            notify(f"command: {step.command_line}")
        raise Refused(
            "the saved plan runs commands on this machine",
            why="a file can name any program, so --yes does not allow that",
            todo="review the commands above, then add --allow-commands",
        )
    if executor.api.connection.context == _LAB_CONTEXT or executor.installation.uid == os.getenv("OVNSWAP_LAB_UID"):
        executor.command_runner = CommandLog(executor.now)
        return
    for step in commands:
        if not has_started and shutil.which(step.arguments[0]) is None:
            problem = f"{step.title}: program {step.arguments[0]} not found or not executable"
            raise Refused(problem, why="nothing was changed", todo="install it, or correct PATH")
    executor.command_runner = _LocalCommands(executor, notify)


class _LocalCommands:
    is_simulated = False

    def __init__(self, executor: KubernetesExecutor, notify: Callable[[str], None]) -> None:
        self._executor = executor
        self._notify = notify

    def start(self, title: str, arguments: tuple[str, ...], timeout: float) -> RunningCommand:
        assert self._executor.lock is not None, "commands run only under the lock"
        self._executor.lock.check()
        try:
            return _Process(arguments, self._notify)
        except OSError as error:
            raise CommandFailed(f"{title}: failed to start {arguments[0]}", why=error.strerror or "") from None


class _Process:
    """A program in its own session, so that a timeout also ends its children, and the first Ctrl-C lets it finish."""

    def __init__(self, arguments: tuple[str, ...], notify: Callable[[str], None]) -> None:
        self._notify = notify
        self._output = tempfile.TemporaryFile()  # noqa: SIM115 - close() closes it
        try:
            self._process = subprocess.Popen(
                arguments, stdin=subprocess.DEVNULL, stdout=self._output, stderr=self._output, start_new_session=True
            )
        except OSError:
            self._output.close()
            raise

    def poll(self) -> int | None:
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(_POLL_SECONDS)
        return self._process.returncode

    def close(self) -> None:
        if self._process.poll() is None:
            for number in (signal.SIGTERM, signal.SIGKILL):
                with suppress(OSError, subprocess.TimeoutExpired):
                    os.killpg(self._process.pid, number)
                    self._process.wait(_GRACE_SECONDS)
        with self._output as output:
            output.seek(max(0, output.seek(0, os.SEEK_END) - _MAX_OUTPUT_BYTES))
            for line in output.read(_MAX_OUTPUT_BYTES).decode(errors="replace").splitlines():
                self._notify(f"  | {printable(line)}")
