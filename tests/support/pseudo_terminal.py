"""Run a program in a pseudo-terminal without losing its last output."""

import os
import select
import signal
from collections.abc import Mapping, Sequence
from pathlib import Path

POLL_SECONDS = 0.02


class TerminalProgram:
    """A program with its own controlling terminal. Leaving the ``with`` block kills it if it is still running.

    The slave side stays open in this process. Otherwise the end of the output would be signaled by EIO, which a read
    can report while the last line is still in transit.
    """

    def __init__(self, command: Sequence[str], env: Mapping[str, str], directory: Path) -> None:
        self.master, self._slave = os.openpty()
        self.exit_code: int | None = None
        self._pid = os.fork()
        if self._pid == 0:
            try:
                os.login_tty(self._slave)
                os.chdir(directory)
                os.execvpe(command[0], list(command), env)
            finally:
                os._exit(127)

    def __enter__(self) -> TerminalProgram:
        return self

    def __exit__(self, *exception: object) -> None:
        if self.exit_code is None:
            os.kill(self._pid, signal.SIGKILL)
            self.exit_code = os.waitstatus_to_exitcode(os.waitpid(self._pid, 0)[1])
        os.close(self.master)
        os.close(self._slave)

    def read(self) -> bytes | None:
        """Return the available output, which may be empty, or None once the program has exited and all is read."""
        if self.exit_code is None:
            pid, status = os.waitpid(self._pid, os.WNOHANG)
            if pid:
                self.exit_code = os.waitstatus_to_exitcode(status)
        if select.select([self.master], [], [], POLL_SECONDS)[0] and (output := os.read(self.master, 65536)):
            return output
        return b"" if self.exit_code is None else None
