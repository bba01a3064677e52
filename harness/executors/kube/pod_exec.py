"""Run a command in a container and report how it ended.

The ``stream`` function of the package ``kubernetes`` is not used. It loses exit codes, has no connection timeout, sends
no impersonation headers, and needs quadratic time for large output. Each command runs in a thread that can be
abandoned.

Shell fragments keep a command within the free memory of its container. ovsdb-tool parses a whole snapshot in memory,
which takes seven to ten times the file's size (bench/backup_memory.py). If that exceeds the container's limit, the
kernel may kill the servers in it. The ratio depends on the rows, so the fragments set a hard limit instead of relying
on an estimate.
"""

import json
import re
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from functools import partial
from urllib.parse import quote, urlencode

from websocket import ABNF, WebSocket, WebSocketException, WebSocketTimeoutException

from harness.cluster.failed_queries import is_container_stopped, is_kubelet_stopped
from harness.executors.backend import ApiRequestError
from harness.executors.kube.api import ApiServerClient
from harness.executors.kube.redaction import one_line

STDIN, STDOUT, STDERR, STATUS = 0, 1, 2, 3
PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io")

# Matches the errors for a command that never started. Kubernetes and the container runtimes have no code for that case.
_NOT_STARTED = re.compile(r"executable file not found|no such file or directory|container not found|not running", re.I)

# A kubelet error quotes the exec URL, whose query has the whole script. It would push the cause out of the message.
_URL_QUERY = re.compile(r'\?command=[^"\s]*')

_NOT_EXECUTABLE = (126, 127)
"""The shell's exit codes for a program that cannot be executed or is not found."""

STDIN_CHUNK_SIZE = 32_768
"""The chunk size for standard input, in bytes."""

FREE_MEMORY_SCRIPT = """free=$(cat /proc/meminfo 2>/dev/null | awk '/^MemAvailable:/ { print $2 }')
group=/sys/fs/cgroup
max=$(cat $group/memory.max $group/memory/memory.limit_in_bytes 2>/dev/null)
case $max in
  "" | *[!0-9]*) ;;
  *)
    used=$(cat $group/memory.current $group/memory/memory.usage_in_bytes 2>/dev/null)
    cache=$(cat $group/memory.stat $group/memory/memory.stat 2>/dev/null | awk '/^inactive_file/ { print $2 }')
    own=$(((max - used + cache) / 1024))
    [ "$own" -gt "$free" ] 2>/dev/null || free=$own
    ;;
esac
"""
"""A shell fragment that sets ``$free`` to the KiB left in the container's cgroup or on the node, whichever is less.

It reads the files of both cgroup v1 and v2. Errors are discarded because only the files of one version exist.
"""

LIMIT_MEMORY_SCRIPT = """if [ -n "$free" ]; then
  ulimit -c 0
  ulimit -v "$((free > 4 ? free * 3 / 4 : 1))" 2>/dev/null || true
fi
"""
"""A shell fragment that limits each later command to three quarters of ``$free`` (see :data:`FREE_MEMORY_SCRIPT`).

A command that needs more memory then fails instead of triggering the OOM killer. A failure of ``ulimit`` is ignored,
because it means that a lower limit is already in force.
"""


class ExecOutcome(Enum):
    """The outcome of a command.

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
    """The result of an exec. If the command's exit code is unknown, ``code`` is None and ``error`` gives the reason.

    ``container_stopped`` is True if Kubernetes reported that the pod or its container no longer runs.
    """

    verdict: ExecOutcome
    code: int | None
    stdout: bytes
    stderr: bytes
    error: str = ""
    container_stopped: bool = False

    @property
    def has_exec_failed(self) -> bool:
        """Whether the exec itself failed, although the container may be running.

        That is the case if exec was refused, could not be opened, was interrupted, or the program is missing.
        """
        return (self.code is None or self.code in _NOT_EXECUTABLE) and not self.container_stopped

    @property
    def ok(self) -> bool:
        return self.verdict is ExecOutcome.DONE

    @property
    def is_outcome_unknown(self) -> bool:
        """Whether the command may or may not have run, because the exec timed out or its connection failed."""
        return self.verdict in (ExecOutcome.BROKEN, ExecOutcome.TIMEOUT)

    @property
    def stdout_text(self) -> str:
        return self.stdout.decode(errors="replace")

    @property
    def text(self) -> str:
        """The command's output or, if there is none, the error, in human-readable form."""
        output = self.stdout if self.ok else self.stderr or self.stdout
        return output.decode(errors="replace").rstrip("\n") or self.error


@dataclass(frozen=True, slots=True)
class ContainerRef:
    """A container to run commands in."""

    namespace: str
    pod: str
    container: str


class ExecJob:
    """A command that runs in its own thread."""

    def __init__(
        self, api: ApiServerClient, place: ContainerRef, command: Sequence[str], timeout: float, stdin: bytes = b""
    ) -> None:
        self._deadline = time.monotonic() + timeout
        self._timeout = timeout
        self._result = ExecResult(ExecOutcome.TIMEOUT, None, b"", b"", f"no response within {timeout:g} s")
        # Use a daemon thread, so that a hung connection does not prevent the process from exiting.
        work = partial(self._run_exec, api, place, list(command), stdin)
        self._thread = threading.Thread(target=work, name=f"exec {place.pod}", daemon=True)
        self._thread.start()

    def wait(self, seconds: float) -> bool:
        """Wait at most ``seconds``, and return whether the command has finished or its deadline has passed."""
        self._thread.join(max(0.0, min(seconds, self._deadline - time.monotonic())))
        return not self._thread.is_alive() or time.monotonic() >= self._deadline

    def result(self) -> ExecResult:
        """Wait until the command finishes or the deadline passes, and return the result."""
        # Give the thread time to report its own timeout.
        self._thread.join(max(0.0, self._deadline - time.monotonic()) + 0.5)
        return self._result

    def _run_exec(self, api: ApiServerClient, container: ContainerRef, command: list[str], stdin: bytes) -> None:
        try:
            socket = api.transport.open_websocket(
                _exec_url_path(container, command, bool(stdin)), PROTOCOLS, self._deadline
            )
            try:
                for start in range(0, len(stdin), STDIN_CHUNK_SIZE):
                    socket.send_binary(bytes([STDIN]) + stdin[start : start + STDIN_CHUNK_SIZE])
                self._result = self._read_output(socket)
            finally:
                with suppress(WebSocketException, OSError):
                    socket.send_close()
                socket.shutdown()  # type: ignore[no-untyped-call, unused-ignore]
        except TimeoutError:
            pass  # The initial result already reports the timeout.
        except ApiRequestError as failure:
            self._result = _connection_failure_result(failure)
        except Exception as error:  # An exception must become a result, or the caller would wait for the deadline.
            self._result = ExecResult(ExecOutcome.BROKEN, None, b"", b"", one_line(error))

    def _read_output(self, socket: WebSocket) -> ExecResult:
        """Read one message at a time until the status arrives, the connection ends or the deadline passes."""
        parts = {STDOUT: bytearray(), STDERR: bytearray(), STATUS: bytearray()}
        connection_error = ""
        while not parts[STATUS]:
            remaining = self._deadline - time.monotonic()
            if remaining <= 0:
                output = bytes(parts[STDOUT]), bytes(parts[STDERR])
                return ExecResult(ExecOutcome.TIMEOUT, None, *output, f"timed out after {self._timeout:g} s")
            try:
                socket.settimeout(remaining)
                opcode, data = socket.recv_data(control_frame=True)
            except WebSocketTimeoutException:
                continue
            except (WebSocketException, OSError) as error:
                connection_error = one_line(error)
                break
            if opcode == ABNF.OPCODE_CLOSE:
                break
            if opcode in (ABNF.OPCODE_BINARY, ABNF.OPCODE_TEXT) and data and data[0] in parts:
                parts[data[0]] += data[1:]
        return parse_result(bytes(parts[STDOUT]), bytes(parts[STDERR]), bytes(parts[STATUS]), connection_error)


def _exec_url_path(container: ContainerRef, command: Sequence[str], has_stdin: bool) -> str:
    streams = ("stdin", "stdout", "stderr") if has_stdin else ("stdout", "stderr")
    query = {"container": container.container, "command": command, **dict.fromkeys(streams, "true")}
    pod = f"/api/v1/namespaces/{quote(container.namespace, safe='')}/pods/{quote(container.pod, safe='')}"
    return f"{pod}/exec?{urlencode(query, doseq=True)}"


def run(
    api: ApiServerClient, container: ContainerRef, command: Sequence[str], timeout: float, stdin: bytes = b""
) -> ExecResult:
    """Run ``command`` in the container ``container`` and wait at most ``timeout`` seconds.

    Failures are returned in the result, never raised.
    """
    return ExecJob(api, container, command, timeout, stdin).result()


def parse_result(stdout: bytes, stderr: bytes, status: bytes, stream_error: str = "") -> ExecResult:
    """Build the result of an exec from its output and from the Kubernetes Status, which contains the exit code."""
    if not status:
        return ExecResult(
            ExecOutcome.BROKEN, None, stdout, stderr, stream_error or "the connection ended without an exit code"
        )
    try:
        document = json.loads(status)
    except ValueError:
        document = None
    if not isinstance(document, dict):
        return ExecResult(ExecOutcome.BROKEN, None, stdout, stderr, f"invalid exec status {status[:100]!r}")
    if document.get("status") == "Success":
        return ExecResult(ExecOutcome.DONE, 0, stdout, stderr)
    for cause in (document.get("details") or {}).get("causes") or []:
        message = str(cause.get("message", ""))
        if cause.get("reason") == "ExitCode" and message.isdecimal():
            return ExecResult(ExecOutcome.NONZERO, int(message), stdout, stderr, f"exit code {message}")
    message = one_line(_URL_QUERY.sub("", str(document.get("message") or document.get("reason") or document)))
    was_rejected = _NOT_STARTED.search(message) is not None or is_kubelet_stopped(message)
    verdict = ExecOutcome.NOT_STARTED if was_rejected and not stdout else ExecOutcome.BROKEN
    return ExecResult(verdict, None, stdout, stderr, message, is_container_stopped(message))


def _connection_failure_result(failure: ApiRequestError) -> ExecResult:
    """Return the result of an exec whose WebSocket could not be opened."""
    verdict = ExecOutcome.BROKEN if failure.sent else ExecOutcome.NOT_STARTED
    is_stopped = failure.status in (400, 404, 500) and is_container_stopped(failure.reason)
    return ExecResult(verdict, None, b"", b"", f"exec: {failure.reason}", is_stopped)
