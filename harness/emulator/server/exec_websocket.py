"""Serve exec requests over a WebSocket.

The first byte of each frame is its channel number (the v4.channel.k8s.io and v5.channel.k8s.io protocols;
tools/remotecommand in client-go).
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from typing import Any

from aiohttp import WSMsgType

from harness.shell.interpreter import Shell, Streams, read_nothing

STDIN, STDOUT, STDERR, STATUS, RESIZE, CLOSE = 0, 1, 2, 3, 4, 255
PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io")
MAX_FRAME_SIZE = 16 * 1024
"""The maximum payload of a frame, in bytes."""

INTERRUPT, END, BACKSPACE = "\x03", "\x04", ("\x7f", "\b")
"""Terminal control characters."""


class ExecChannels:
    """The server side of the exec channels on a WebSocket or a compatible socket.

    The ``disconnected`` event is set when the client disconnects.
    """

    def __init__(self, socket: Any, *, reads: bool) -> None:
        self.disconnected = asyncio.Event()
        self._socket = socket
        self._reads = reads
        self._input: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._output: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._tasks = [asyncio.create_task(self._receive()), asyncio.create_task(self._send())]

    def writer(self, channel: int) -> Callable[[bytes], None]:
        def write(data: bytes) -> None:
            for offset in range(0, len(data), MAX_FRAME_SIZE):
                self._output.put_nowait(bytes([channel]) + data[offset : offset + MAX_FRAME_SIZE])

        return write

    async def line(self) -> bytes | None:
        """Return the next chunk of standard input, or None at the end of the input."""
        return await self._input.get()

    async def read(self, min_bytes: int = 0) -> bytes:
        """Read all standard input, or stop after at least ``min_bytes`` bytes, because clients may leave it open."""
        content = bytearray()
        while self._reads and (data := await self._input.get()) is not None:
            content += data
            if min_bytes and len(content) >= min_bytes:
                break
        return bytes(content)

    def streams(self) -> Streams:
        return Streams(self.writer(STDOUT), self.writer(STDERR), self.read)

    async def end(self, code: int | None, problem: str = "") -> None:
        """Send the exit code, or the ``problem`` that prevented the command from running, and close the socket."""
        status: dict[str, Any] = {"metadata": {}, "status": "Success"}
        if problem:
            status = {"metadata": {}, "status": "Failure", "reason": "InternalError", "message": problem, "code": 500}
        elif code:
            causes = [{"reason": "ExitCode", "message": str(code)}]
            message = f"command terminated with non-zero exit code: exit status {code}"
            status = {"metadata": {}, "status": "Failure", "reason": "NonZeroExitCode", "message": message}
            status["details"] = {"causes": causes}
        self.writer(STATUS)(json.dumps(status).encode())
        self._output.put_nowait(None)
        await self._tasks[1]
        await self._socket.close()

    def drop(self) -> None:
        """Cancel the tasks that send and receive frames."""
        for task in self._tasks:
            task.cancel()

    async def _send(self) -> None:
        while (frame := await self._output.get()) is not None:
            try:
                await self._socket.send_bytes(frame)
            except (ConnectionError, RuntimeError):
                return

    async def _receive(self) -> None:
        async for message in self._socket:
            if message.type is not WSMsgType.BINARY or not message.data:
                continue
            channel, data = message.data[0], message.data[1:]
            if channel == STDIN:
                self._input.put_nowait(data)
            elif channel == CLOSE and data[:1] == bytes([STDIN]):
                self._input.put_nowait(None)
        self._input.put_nowait(None)
        self.disconnected.set()


async def run_interactive_shell(channels: ExecChannels, shell: Shell, host: str) -> int:
    """Run an interactive shell (``kubectl exec -it POD -- bash``) and return its exit code.

    Echo the input and run it line by line until ``exit`` or Ctrl-D.
    """
    write = channels.writer(STDOUT)

    def echo(data: bytes) -> None:
        write(data.replace(b"\n", b"\r\n"))

    def show_prompt() -> None:
        echo(f"root@{host}:{shell.files.cwd}# ".encode())

    streams = Streams(echo, echo, read_nothing)
    line = ""
    show_prompt()
    while (chunk := await channels.line()) is not None:
        for char in chunk.decode(errors="replace"):
            if char in "\r\n":
                echo(b"\n")
                line, command = "", line.strip()
                if command.split(maxsplit=1)[:1] == ["exit"]:
                    return int(command[4:].strip() or shell.last_exit_code)
                shell.last_exit_code = await shell.run(command, streams) if command else shell.last_exit_code
                show_prompt()
            elif char == END and not line:
                echo(b"exit\n")
                return shell.last_exit_code
            elif char == INTERRUPT:
                echo(b"^C\n")
                line = ""
                show_prompt()
            elif char in BACKSPACE:
                echo(b"\b \b" if line else b"")
                line = line[:-1]
            elif char.isprintable():
                line += char
                echo(char.encode())
    return shell.last_exit_code
