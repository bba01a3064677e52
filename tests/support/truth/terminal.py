"""Run a real shell in a pseudo-terminal, with ``kubectl`` and ``sleep`` redirected to a simulated cluster.

Both commands are stub scripts that send their arguments through a named pipe to a thread of this process. The thread
runs them on the lab. Simulated time advances only during these calls.
"""

import os
import re
import select
import shlex
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from types import TracebackType

from fake_kube.objects import EPOCH
from tests.support.pseudo_terminal import TerminalProgram
from tests.support.truth.console import ShellResult, run_command, run_on_node
from tests.support.truth.lab import Lab

PROGRAM = """#!/bin/sh
trap '' INT  # A request that Ctrl-C interrupts still gets its response.
exec 9>'{at}/lock'
flock 9
# The thread opens 'asked' only after its previous response, so this process cannot receive that response.
{{ exec 8<>'{at}/code'; printf '%s\\036' "${{0##*/}}" "$@"; }} >'{at}/asked'
read -r code <&8
cat '{at}/out'
exit "$code"
"""
_STOP_REQUEST = "\0"
SILENCE_TIMEOUT_SECONDS = 120
READY = "READY$ "
PROMPT = "Type go to continue: "
TAKES = 0.2
"""The simulated duration of one kubectl call, in seconds."""


class Terminal:
    """A terminal session. ``calls`` has the arguments of each kubectl call, and ``screen`` has all output."""

    def __init__(self, lab: Lab, path: Path) -> None:
        self.lab, self.path = lab, path
        self.calls: list[list[str]] = []
        self.screen = ""
        self.unknown: list[str] = []
        self.interrupt_after = ""
        """If set, Ctrl-C is pressed during the first kubectl call that contains this text."""
        self._terminal, self._interrupted = -1, threading.Event()
        for name in ("asked", "code"):
            os.mkfifo(path / name)
        (path / "bin").mkdir()
        for name in ("kubectl", "sleep", "date"):
            (path / "bin" / name).write_text(PROGRAM.format(at=path))
            (path / "bin" / name).chmod(0o755)
        self._thread = threading.Thread(target=self._serve_requests)

    def __enter__(self) -> Terminal:
        self._thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        (self.path / "asked").write_text(_STOP_REQUEST)
        self._thread.join()

    def _serve_requests(self) -> None:
        """Answer requests until the session ends. A stub can be killed at any time, such as when its shell exits."""
        while _STOP_REQUEST not in (request := (self.path / "asked").read_text()):
            arguments = request.split("\036")[:-1]
            if not arguments:
                continue
            try:
                result = self._run_request(arguments)
            except Exception as error:
                self.unknown.append(f"{arguments}: {error!r}")
                result = ShellResult(99, f"{error!r}\n")
            (self.path / "out").write_text(result.out)
            # A pipe that is also open for reading neither blocks nor breaks if the stub has exited.
            with (self.path / "code").open("r+b", buffering=0) as pipe:
                pipe.write(f"{result.code}\n".encode())

    def _run_request(self, arguments: list[str]) -> ShellResult:
        if arguments[0] == "sleep":
            self.lab.sleep(float(arguments[1]))
            return ShellResult(0, "")
        if arguments == ["date", "+%s"]:  # A script compares the lock's expiry with this clock.
            return ShellResult(0, f"{int(EPOCH.timestamp() + self.lab.now())}\n")
        if arguments[0] == "date":
            return run_command(self.lab, shlex.join(arguments))
        self.calls.append(arguments[1:])
        self.lab.sleep(0.0 if "can-i" in arguments else TAKES)
        if self.interrupt_after and self.interrupt_after in " ".join(arguments):
            self.interrupt_after = ""
            os.write(self._terminal, b"\x03")
            assert self._interrupted.wait(60)
        return run_command(self.lab, shlex.join(arguments))

    def run(self, command: Sequence[str], pasted: Sequence[str] = (), go: int = 1000, *, old: bool = False) -> int:
        """Run ``command`` in the terminal and return its exit code.

        Args:
            command: The program and its arguments.
            pasted: Text to paste, one item at each shell prompt.
            go: How many confirmation prompts to accept before pressing Ctrl-C. Any command that a prompt asks the
                operator to run on a node is run first.
            old: Whether to simulate a terminal without bracketed paste, which sends pasted text as keystrokes.
        """
        env = {
            "PATH": f"{self.path / 'bin'}:{os.environ['PATH']}",
            "PS1": READY,
            "TERM": "dumb" if old else "xterm",
            "LC_ALL": "C",
        }
        with TerminalProgram(command, env, self.path) as program:
            self._terminal = program.master
            self._interact(program, pasted, go, old=old)
        return program.exit_code

    def _interact(self, program: TerminalProgram, pasted: Sequence[str], go: int, *, old: bool) -> None:
        """Answer the program's prompts until it exits, and add its output to the screen."""
        output, left, keystrokes = "", list(pasted), b""
        deadline = time.monotonic() + SILENCE_TIMEOUT_SECONDS
        while (received := program.read()) is not None and time.monotonic() < deadline:
            if keystrokes and select.select([], [program.master], [], 0)[1]:
                keystrokes = keystrokes[os.write(program.master, keystrokes[:512]) :]
            if not received:
                continue
            deadline = time.monotonic() + SILENCE_TIMEOUT_SECONDS
            output += received.decode(errors="replace")
            if "^C" in output:
                self._interrupted.set()
            if output.endswith(PROMPT):
                # Skip quoted matches, which are the echo of a pasted script.
                node_command = r"(?<!['\"])On ([a-z0-9.-]+),(?: [^:\r\n]*,)? run: +([^\r\n]+)"
                for node, line in re.findall(node_command, output):
                    run_on_node(self.lab, node, line)
                go -= 1
                keystrokes = b"go\n" if go >= 0 else b"\x03"
            elif output.endswith(READY) and not keystrokes:
                paste = left.pop(0) if left else "exit"
                keystrokes = f"{paste}\r".encode() if old else f"\x1b[200~{paste}\x1b[201~\r".encode()
            else:
                continue
            self.screen += output
            output = ""
        self.screen += output
