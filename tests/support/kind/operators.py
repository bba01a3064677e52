"""Runs ``ovnswap`` commands against the kind cluster, each in its own process and directory.

The test follows a run's journal while it is written. Steps are timestamped with the lab's clock, so they can be
compared with client writes and faults.
"""

import json
import multiprocessing
import os
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.cluster import Database
from harness.cluster.client_history import History
from harness.executors.kind.executor import KindExecutor
from tests.support.paths import ROOT

RUN_TIMEOUT = 1800.0
"""The timeout for one run, in seconds. A replacement without faults takes 5 to 8 minutes."""

POLL_INTERVAL = 0.05

_PROCESSES = multiprocessing.get_context("forkserver")
"""The fork server preloads the ``kubernetes`` package, which takes seconds to import."""
_PROCESSES.set_forkserver_preload(
    ["pytest", "harness.cli.app", "harness.cli.commands.apply", "harness.executors.kube.executor"]
)


def _command(words: tuple[str, ...], env: dict[str, str], directory: Path, out: Path, err: Path) -> None:
    """Run ``ovnswap`` with these arguments. This is the entry point of the child process."""
    os.environ.clear()
    os.environ.update(env)
    os.chdir(directory)
    tempfile.tempdir = str(directory)  # A killed or forked process does not delete its temporary key files.
    for number, path, flags in ((0, os.devnull, os.O_RDONLY), (1, out, os.O_WRONLY), (2, err, os.O_WRONLY)):
        os.dup2(os.open(path, flags), number)
    sys.argv = ["ovnswap", *words]
    from harness.__main__ import main

    main()


@dataclass(frozen=True, slots=True)
class CommandResult:
    """The arguments, exit code and output of a finished command."""

    words: tuple[str, ...]
    code: int
    out: str
    err: str

    @property
    def complaint(self) -> str:
        """The error message, which must be a single line and no traceback."""
        assert "Traceback" not in self.err, self.err
        lines = [line for line in self.err.splitlines() if line.startswith("ovnswap: ")]
        assert len(lines) == 1, self.err
        return lines[0]


@dataclass(slots=True)
class ObservedStep:
    """A step from the journal, with times on the lab's clock. ``ended`` is None if the step did not finish."""

    number: int
    key: str
    title: str
    commands: list[str]
    started: float
    ended: float | None = None
    outcome: str = "begun"


class RunningCommand:
    """A running command and the steps that its journal has recorded so far."""

    def __init__(self, lab: KindExecutor, words: tuple[str, ...], journal: Path, env: Mapping[str, str]) -> None:
        self._lab = lab
        self._journal = journal
        self._read = journal.stat().st_size if journal.exists() else 0
        self._out, self._err = journal.with_suffix(".out"), journal.with_suffix(".err")
        for path in (self._out, self._err):
            path.touch()
        self.words = words
        self.steps: list[ObservedStep] = []
        arguments = (words, dict(env), journal.parent, self._out, self._err)
        self.process = _PROCESSES.Process(target=_command, args=arguments, daemon=True)
        self.process.start()

    def events(self, within: float = RUN_TIMEOUT) -> Iterator[dict[str, Any]]:
        """Yield journal events as they are written, until the process exits."""
        deadline = time.monotonic() + within
        while True:
            over = not self.process.is_alive()
            for event in self._read_new_events():
                self._note(event)
                yield event
            if over:
                return
            assert time.monotonic() < deadline, f"{' '.join(self.words)} did not end within {within:g} s"
            time.sleep(POLL_INTERVAL)

    def _read_new_events(self) -> Iterator[dict[str, Any]]:
        """Yield the complete lines that are still unread. If the caller stops early, the rest stay unread."""
        if not self._journal.exists():
            return
        with self._journal.open("rb") as file:
            file.seek(self._read)
            whole, newline, _ = file.read().rpartition(b"\n")
        for line in (whole + newline).splitlines(keepends=True):
            self._read += len(line)
            yield json.loads(line)

    def _note(self, event: dict[str, Any]) -> None:
        now = self._lab.now()
        if event["event"] == "step":
            step = event["step"]
            key = json.dumps(step, sort_keys=True)
            self.steps.append(ObservedStep(event["number"], key, step["step"], event["commands"], now))
        elif event["event"].startswith("step-") and self.steps and self.steps[-1].number == event["number"]:
            self.steps[-1].ended, self.steps[-1].outcome = now, event["event"].removeprefix("step-")

    def stalls(self, history: History, database: Database) -> list[float]:
        """Return, for each step, the longest write stall that started between that step and the next."""
        ends = [step.started for step in self.steps[1:]] + [history.stopped]
        return [
            history.longest_stall_starting_within(database, step.started, end)
            for step, end in zip(self.steps, ends, strict=True)
        ]

    def kill_within(self, seconds: float) -> None:
        """Kill the process after ``seconds``, or once the journal has an unread event, so that no step is missed."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and self._journal.stat().st_size == self._read:
            time.sleep(POLL_INTERVAL)
        self.kill()

    def kill(self) -> None:
        """Send SIGKILL, which gives the process no chance to clean up."""
        self.process.kill()
        self.process.join()
        for _ in self.events():  # Read the remaining events.
            continue

    def end(self) -> CommandResult:
        """Wait for the process to exit, and return its result."""
        for _ in self.events():
            continue
        code = self.process.exitcode
        assert code is not None
        return CommandResult(self.words, code, self._out.read_text("utf-8"), self._err.read_text("utf-8"))

    def close(self) -> None:
        if self.process.is_alive():
            self.kill()


@dataclass(slots=True)
class Operator:
    """A user who runs commands. ``env`` selects the cluster, and ``state`` stores journals and output."""

    lab: KindExecutor
    env: dict[str, str]
    state: Path
    _runs: list[RunningCommand] = field(default_factory=list)

    def begin(self, *words: str) -> RunningCommand:
        """Start a command. Add ``--yes`` and ``--journal`` to ``apply`` and ``resume``."""
        journal = self.state / f"{len(self._runs):03d}" / "journal.jsonl"
        journal.parent.mkdir(parents=True)
        more = ("--yes", "--journal", str(journal)) if words[0] in ("apply", "resume") else ()
        env = {**os.environ, "PYTHONPATH": str(ROOT), "XDG_STATE_HOME": str(self.state), "COLUMNS": "150", **self.env}
        running = RunningCommand(self.lab, (*words, *more), journal, env)
        self._runs.append(running)
        return running

    def type(self, *words: str) -> CommandResult:
        return self.begin(*words).end()

    def elsewhere(self) -> Operator:
        """Return an operator with a separate state directory, like a colleague on another machine."""
        return Operator(self.lab, self.env, self.state.with_name(f"{self.state.name}-{time.time_ns()}"))

    def close(self) -> None:
        for running in self._runs:
            running.close()


def cli_environment(lab: KindExecutor, kubeconfig: Path | None = None) -> dict[str, str]:
    """Return the environment variables that let ``ovnswap`` reach ``lab`` through the ``kube`` backend."""
    connection = lab.api.connection
    return {
        "OVNSWAP_BACKEND": "kube",
        "OVNSWAP_KUBECONFIG": str(kubeconfig or connection.source),
        "OVNSWAP_CONTEXT": connection.context,
        "OVNSWAP_ALLOW_CLUSTER": lab.installation.uid,
    }
