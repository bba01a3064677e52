"""Runs a command in a container and finds out how it ended.

The client's own function loses the exit code or raises one of three kinds of exceptions, returns half of the output
when its timeout is over, has no timeout while it connects, and turns Ctrl-C into an ApiException. So each command runs
in a thread that can be abandoned, and the status channel is read here.
"""

from __future__ import annotations

import json
import re
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from functools import partial
from typing import Any

from kubernetes.client import CoreV1Api
from kubernetes.client.exceptions import ApiException
from kubernetes.stream import stream

from harness.executors.kube.api import Api, one_line

STDOUT, STDERR, STATUS = 1, 2, 3
_HANDSHAKE = re.compile(r"Handshake status (\d+)")
_BODY = re.compile(r"-\+-\+-\s*(?!.*-\+-\+-)(?:b?['\"])?(.*?)['\"]?$")
_NOT_STARTED = re.compile(r"executable file not found|no such file or directory|container not found|not running", re.I)

PART = 32_768
"""Bytes of standard input that are sent at once."""


class Verdict(Enum):
    """How a command ended.

    ``NOT_STARTED``: the API server or the kubelet refused, so it did not run. ``BROKEN``: the connection or the runtime
    failed, and it may have run. ``TIMEOUT``: it may have run, or be running still.
    """

    DONE = "done"
    NONZERO = "nonzero"
    NOT_STARTED = "not-started"
    BROKEN = "broken"
    TIMEOUT = "timeout"


@dataclass(frozen=True, slots=True)
class ExecResult:
    """``code`` is None unless the command's own exit code is known; ``error`` says why."""

    verdict: Verdict
    code: int | None
    stdout: bytes
    stderr: bytes
    error: str = ""

    @property
    def ok(self) -> bool:
        return self.verdict is Verdict.DONE

    @property
    def unknown(self) -> bool:
        """Whether it is not known if the command did its work."""
        return self.verdict in (Verdict.BROKEN, Verdict.TIMEOUT)

    @property
    def printed(self) -> str:
        return self.stdout.decode(errors="replace")

    @property
    def text(self) -> str:
        """What it printed, or why it could not, for people."""
        shown = self.stdout if self.ok else self.stderr or self.stdout
        return shown.decode(errors="replace").rstrip("\n") or self.error


@dataclass(frozen=True, slots=True)
class Place:
    """A container to run commands in."""

    namespace: str
    pod: str
    container: str


class Job:
    """A command that runs in a thread of its own."""

    def __init__(self, api: Api, place: Place, command: Sequence[str], timeout: float, stdin: bytes = b"") -> None:
        self._deadline = time.monotonic() + timeout
        self._timeout = timeout
        self._result = ExecResult(Verdict.TIMEOUT, None, b"", b"", f"no answer within {timeout:g} s")
        # A daemon thread, so that a hanging connection does not keep the program from ending.
        work = partial(self._work, api, place, list(command), stdin)
        self._thread = threading.Thread(target=work, name=f"exec {place.pod}", daemon=True)
        self._thread.start()

    def result(self) -> ExecResult:
        """Wait for the end, or for the deadline."""
        self._thread.join(max(0.0, self._deadline - time.monotonic()) + 0.5)  # the thread has a shorter limit
        return self._result

    def _work(self, api: Api, place: Place, command: list[str], stdin: bytes) -> None:
        streams = {"stdin": bool(stdin), "stdout": True, "stderr": True, "tty": False, "binary": True}
        try:
            asked = CoreV1Api(api.client()).connect_get_namespaced_pod_exec, place.pod, place.namespace
            socket = stream(*asked, container=place.container, command=command, _preload_content=False, **streams)
            try:
                for begin in range(0, len(stdin), PART):
                    socket.write_stdin(stdin[begin : begin + PART])
                result = self._follow(socket)
            finally:
                socket.close(timeout=1)
        except ApiException as error:
            result = _refused(error)
        except Exception as error:  # any exception of the websocket library
            result = ExecResult(Verdict.BROKEN, None, b"", b"", one_line(error))
        self._result = result

    def _follow(self, socket: Any) -> ExecResult:
        parts = {STDOUT: bytearray(), STDERR: bytearray(), STATUS: bytearray()}
        broken = ""
        while socket.is_open() and not (broken or parts[STATUS]):
            left = self._deadline - time.monotonic()
            if left <= 0:
                said = bytes(parts[STDOUT]), bytes(parts[STDERR])
                return ExecResult(Verdict.TIMEOUT, None, *said, f"not done within {self._timeout:g} s")
            try:
                socket.update(timeout=min(left, 1.0))
            except Exception as error:  # the connection was lost
                broken = one_line(error)
            for channel, part in parts.items():
                part.extend(socket._channels.pop(channel, b""))  # read_channel() would wait for more
        return ended(bytes(parts[STDOUT]), bytes(parts[STDERR]), bytes(parts[STATUS]), broken)


def run(api: Api, place: Place, command: Sequence[str], timeout: float, stdin: bytes = b"") -> ExecResult:
    """Run ``command`` in ``place`` and wait at most ``timeout`` seconds. Failures are in the result, never raised."""
    return Job(api, place, command, timeout, stdin).result()


def ended(stdout: bytes, stderr: bytes, status: bytes, broken: str = "") -> ExecResult:
    """Read the status channel: a Kubernetes Status object, with the exit code as a cause if there is one."""
    if not status:
        return ExecResult(Verdict.BROKEN, None, stdout, stderr, broken or "the connection ended without an exit code")
    try:
        told = json.loads(status)
    except ValueError:
        told = None
    if not isinstance(told, dict):
        return ExecResult(Verdict.BROKEN, None, stdout, stderr, f"unreadable status {status[:100]!r}")
    if told.get("status") == "Success":
        return ExecResult(Verdict.DONE, 0, stdout, stderr)
    for cause in (told.get("details") or {}).get("causes") or []:
        message = str(cause.get("message", ""))
        if cause.get("reason") == "ExitCode" and message.isdecimal():
            return ExecResult(Verdict.NONZERO, int(message), stdout, stderr, f"exit code {message}")
    message = one_line(told.get("message") or told.get("reason") or told)
    verdict = Verdict.NOT_STARTED if _NOT_STARTED.search(message) and not stdout else Verdict.BROKEN
    return ExecResult(verdict, None, stdout, stderr, message)


def _refused(error: ApiException) -> ExecResult:
    """The websocket was not opened. Only a clear refusal (4xx) proves that nothing was started."""
    text = one_line(error.reason or error, 100_000)  # the answer's body comes after its headers
    handshake = _HANDSHAKE.search(text)
    status = int(handshake[1]) if handshake is not None else int(error.status or 0)
    if (body := re.search(r"-\+-\+-\s*b?['\"](\{.*\})", text)) is not None:
        message = re.search(r'"message":"((?:[^"\\]|\\.)*)"', body[1].replace("\\n", ""))
        text = message[1].replace('\\"', '"') if message is not None else text
    elif handshake is not None and (told := _BODY.search(text)) is not None and told[1]:
        text = f"{told[1].removesuffix(chr(92) + 'n')} (HTTP {status})"  # the kubelet's own text, after the headers
    never = 400 <= status < 500 or "Connection refused" in text or "Name or service not known" in text
    return ExecResult(Verdict.NOT_STARTED if never else Verdict.BROKEN, None, b"", b"", f"exec: {text[:300]}")
