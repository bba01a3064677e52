"""Keep the end of a program's output in memory, so that endless output fills neither the disk nor the memory."""

import os
import selectors
import subprocess
import threading

_PIPE_CAPACITY = 1 << 20
"""The size of the largest pipe that an unprivileged process can create, so one read empties the pipe."""


class OutputTail:
    """A pipe whose last ``size`` bytes are kept. Pass :meth:`fileno` to programs as their stdout and stderr."""

    def __init__(self, size: int) -> None:
        self.is_truncated = False
        self._size, self._kept, self._lock = size, bytearray(), threading.Lock()
        self._reader, self._writer = os.pipe()
        self._stop_reader, self._stop_writer = os.pipe()
        os.set_blocking(self._reader, False)
        self._thread = threading.Thread(target=self._drain_until_closed, name="output-tail", daemon=True)
        self._thread.start()

    def fileno(self) -> int:
        return self._writer

    def drain(self) -> bool:
        """Empty the pipe, and return whether it had data. In that case, a program may have been blocked on it."""
        with self._lock:
            try:
                data = os.read(self._reader, _PIPE_CAPACITY)
            except BlockingIOError:
                return False
            self._kept += data
            self.is_truncated |= len(self._kept) > self._size
            del self._kept[: -self._size]
            return bool(data)

    def read_bytes(self, size: int | None = None) -> bytes:
        """Return the kept output, or its last ``size`` bytes. It includes every write that has completed."""
        self.drain()
        with self._lock:
            return bytes(self._kept[-(size or self._size) :])

    def read(self, size: int | None = None) -> str:
        """Return :meth:`read_bytes` as text for a report."""
        return self.read_bytes(size).decode(errors="replace")

    def clear(self) -> None:
        self.drain()
        with self._lock:
            self._kept.clear()
            self.is_truncated = False

    def discard_later_output(self) -> None:
        """Start a process that reads the pipe until its last writer exits, even if ovnswap exits earlier.

        Without a reader, a background process would be killed by SIGPIPE. Call :meth:`close` afterwards.
        """
        self._stop_thread()
        os.set_blocking(self._reader, True)
        # The shell gives a background command /dev/null as its input, unless the command redirects it.
        command = ["/bin/sh", "-c", "exec 3<&0; cd /; command -p cat <&3 >/dev/null 2>&1 &"]
        quiet = subprocess.DEVNULL
        subprocess.run(command, stdin=self._reader, stdout=quiet, stderr=quiet, start_new_session=True, check=False)

    def close(self) -> None:
        self._stop_thread()
        for descriptor in (self._reader, self._writer, self._stop_reader, self._stop_writer):
            os.close(descriptor)

    def _stop_thread(self) -> None:
        os.write(self._stop_writer, b"!")
        self._thread.join()

    def _drain_until_closed(self) -> None:
        with selectors.DefaultSelector() as selector:
            selector.register(self._reader, selectors.EVENT_READ)
            selector.register(self._stop_reader, selectors.EVENT_READ)
            while all(key.fd == self._reader for key, _ in selector.select()):
                self.drain()
