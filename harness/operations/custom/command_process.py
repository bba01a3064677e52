"""Run a command's program so that it cannot outlive ovnswap."""

from __future__ import annotations

import os
import signal
import subprocess
import tempfile
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress

from harness.util.terminal_text import printable

_GRACE_SECONDS = 5.0
_POLL_SECONDS = 1.0
_MAX_OUTPUT_BYTES = 4096

# The script reads the program's PID, which is also the ID of its session. It then waits for the end of its input.
# It uses SIGKILL without a grace period, because another run can take over a dead process's lock immediately.
# It searches by session and by parent, because programs such as timeout(1) start their own process group.
_WATCHDOG_SCRIPT = """
trap '' HUP INT TERM
read -r leader || exit 0
read -r unused
sessions=" $leader " pids=' ' has_grown=yes
while [ -n "$has_grown" ]; do
  has_grown=''
  for file in /proc/[0-9]*/stat; do
    read -r line <"$file" || continue
    pid=${line%% *}
    case $pids in *" $pid "*) continue ;; esac
    set -- ${line##*) }
    [ "$#" -gt 20 ] || continue # A line break in the name has truncated the line.
    parent=$2 session=$4
    case $sessions in *" $session "*) ;; *)
      case $pids in *" $parent "*) ;; *) continue ;; esac ;;
    esac
    sessions="$sessions$session " pids="$pids$pid "
    # A stopped process cannot start another child during the search.
    kill -s STOP "$pid" && has_grown=yes
  done
done
kill -s KILL -- "-$leader" $pids
"""


class Watchdog:
    """A process that kills one program and its children when the pipe from ovnswap closes, even after SIGKILL.

    It is a shell in its own session, so a signal for ovnswap's process group or for Python does not reach it. It keeps
    the file descriptors ``held_files`` open until the program has ended.
    """

    def __init__(self, held_files: tuple[int, ...] = ()) -> None:
        self._process = subprocess.Popen(
            ["/bin/sh", "-c", _WATCHDOG_SCRIPT],
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            pass_fds=held_files,
            env={},
            start_new_session=True,
        )
        assert self._process.stdin is not None
        self._pipe = self._process.stdin
        self.pid = self._process.pid

    def register_child(self) -> None:
        """Report the calling process. Call this between fork and exec, so that the program never runs unwatched."""
        os.write(self._pipe.fileno(), b"%d\n" % os.getpid())

    def release(self) -> None:
        """End the watchdog without killing any process."""
        self._process.kill()
        self.close()

    def close(self) -> None:
        """Kill the program and its children, and wait for the watchdog to exit."""
        self._pipe.close()
        self._process.wait()


class CommandProcess:
    """A program in its own session, so that a timeout also ends its children, and the first Ctrl-C lets it finish."""

    def __init__(
        self,
        arguments: tuple[str, ...],
        watchdog: Watchdog,
        notify: Callable[[str], None],
        *,
        environment: Mapping[str, str] | None = None,
    ) -> None:
        self._watchdog, self._notify = watchdog, notify
        self.resources = ExitStack()
        """The files that the program needs. They are closed after it has ended."""
        self._output = tempfile.TemporaryFile()  # noqa: SIM115 - close() closes it
        try:
            self._process = subprocess.Popen(
                arguments,
                stdin=subprocess.DEVNULL,
                stdout=self._output,
                stderr=self._output,
                env=environment,
                start_new_session=True,
                preexec_fn=watchdog.register_child,  # noqa: PLW1509 - it takes no lock that another thread can hold
            )
        except OSError:
            self._output.close()
            raise

    def poll(self) -> int | None:
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(_POLL_SECONDS)
        return self._process.returncode

    def close(self) -> None:
        with self.resources:
            if self._process.poll() is None:
                self._terminate()
            else:
                self._watchdog.release()  # A finished program may have started a background process on purpose.
        with self._output as output:
            output.seek(max(0, output.seek(0, os.SEEK_END) - _MAX_OUTPUT_BYTES))
            for line in output.read(_MAX_OUTPUT_BYTES).decode(errors="replace").splitlines():
                self._notify(f"  | {printable(line)}")

    def _terminate(self) -> None:
        try:
            self._send_signal(signal.SIGTERM)
        finally:
            self._watchdog.close()
        self._send_signal(signal.SIGKILL)  # The watchdog itself may have been killed.

    def _send_signal(self, number: int) -> None:
        with suppress(OSError):
            os.killpg(self._process.pid, number)
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(_GRACE_SECONDS)
