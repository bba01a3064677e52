"""Starts every process from one thread that lives as long as the run.

A child's parent-death signal is tied to the thread that started it, and a child inherits that thread's network
namespace: so one thread does all of it, and the children die with us even if we are killed.
"""

from __future__ import annotations

import os
import queue
import subprocess
import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, wait
from functools import partial
from pathlib import Path
from typing import IO, Any

from harness.executors.ovsdb import linux
from harness.executors.ovsdb.clock import ask
from harness.executors.ovsdb.requirements import search_path

RUN_VARIABLE = "OVNSWAP_RUN"
"""The environment variable that names the run directory; every child has it."""


class Spawner:
    """``mark`` is the value of :data:`RUN_VARIABLE`; with ``outlive`` children survive this process."""

    def __init__(self, mark: str, *, outlive: bool = False) -> None:
        self._environment = {**os.environ, "PATH": search_path(), RUN_VARIABLE: mark, "LC_ALL": "C.UTF-8"}
        self.real: Callable[[str], str] = str
        """Translates each word of a command, and each variable, before a program gets them."""
        self._prefix = () if outlive else ("setpriv", "--pdeathsig", "KILL", "--")
        self._orders: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._home: int | None = None
        self._thread = threading.Thread(target=self._work, name="spawner", daemon=True)
        self._thread.start()

    def start(
        self,
        command: Sequence[str],
        *,
        network: int | None = None,
        environment: Mapping[str, str] | None = None,
        stdin: int | IO[Any] = subprocess.DEVNULL,
        stdout: int | IO[Any] = subprocess.DEVNULL,
        stderr: int | IO[Any] = subprocess.DEVNULL,
        directory: Path | None = None,
    ) -> subprocess.Popen[bytes]:
        """Start ``command`` in the network namespace ``network`` (descriptor; None: ours), in a session of its own, so
        that Ctrl-C in a terminal does not reach it. Raises OSError."""

        def order() -> subprocess.Popen[bytes]:
            with linux.inside(network, self._home if network is not None else None):
                return subprocess.Popen(
                    [*self._prefix, *map(self.real, command)],
                    stdin=stdin,
                    stdout=stdout,
                    stderr=stderr,
                    cwd=directory,
                    env={**self._environment, **{name: self.real(text) for name, text in (environment or {}).items()}},
                    start_new_session=True,
                    restore_signals=False,  # SIGXFSZ stays ignored, so that write(2) fails on a full disk
                )

        started: Future[subprocess.Popen[bytes]] = Future()
        self._orders.put(partial(ask, order, started))
        while not started.done():
            if not self._thread.is_alive() and not started.done():
                raise OSError("nothing can be started any more: the run is over")
            wait([started], timeout=1.0)
        return started.result()

    def run(self, command: Sequence[str], text: str = "", *, network: int | None = None) -> str:
        """Run a command to its end with ``text`` as input; returns what it prints. Raises OSError with its words if it
        fails."""
        pipe = subprocess.PIPE
        process = self.start(command, network=network, stdin=pipe, stdout=pipe, stderr=pipe)
        out, complaint = process.communicate(text.encode(), timeout=30)
        if process.returncode != 0:
            raise OSError(f"{' '.join(command)}: {complaint.decode(errors='replace').strip()}")
        return out.decode(errors="replace")

    def stop(self) -> None:
        """End the thread, and with it children that still run (unless they may outlive us). Safe to call twice."""
        self._orders.put(None)
        self._thread.join()

    def _work(self) -> None:
        if Path("/proc/thread-self/ns/net").exists():
            self._home = linux.own_network()
        while (order := self._orders.get()) is not None:
            order()
        if self._home is not None:
            os.close(self._home)
            self._home = None


def output_of(process: subprocess.Popen[bytes], patience: float | None) -> tuple[bytes, bytes]:
    """What it prints and complains of. It is killed after ``patience`` real seconds."""
    try:
        return process.communicate(timeout=patience)
    except subprocess.TimeoutExpired:
        process.kill()
        return process.communicate()
