"""Serve exec requests over a WebSocket, or over SPDY/3.1, which older Go clients use.

On a WebSocket, the first byte of each frame is its channel number (the v4.channel.k8s.io and v5.channel.k8s.io
protocols). With SPDY (draft 3), each channel has its own stream, and :class:`SpdySocket` provides the WebSocket
interface that :class:`ExecChannels` expects. See tools/remotecommand in client-go for both.
"""

import asyncio
import json
import re
import zlib
from collections.abc import AsyncIterator, Callable, Collection
from typing import Any, NamedTuple

from aiohttp import WSMsgType, web

from harness.shell.interpreter import Shell, Streams, read_nothing

STDIN, STDOUT, STDERR, STATUS, RESIZE, CLOSE = 0, 1, 2, 3, 4, 255
PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io")
MAX_FRAME_SIZE = 16 * 1024
"""The maximum payload of a frame, in bytes."""

INTERRUPT, END, BACKSPACE = "\x03", "\x04", ("\x7f", "\b")
"""Terminal control characters."""

CHANNELS_BY_STREAM_TYPE = {"stdin": STDIN, "stdout": STDOUT, "stderr": STDERR, "error": STATUS, "resize": RESIZE}
SYN_STREAM, SYN_REPLY, PING, FIN = 1, 2, 6, 1
UPGRADE_RESPONSE = (
    b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n"
    b"X-Stream-Protocol-Version: v4.channel.k8s.io\r\n\r\n"
)
DICTIONARY_HEADER_NAMES = (
    "options,head,post,put,delete,trace,accept,accept-charset,accept-encoding,accept-language,accept-ranges,age,allow,"
    "authorization,cache-control,connection,content-base,content-encoding,content-language,content-length,"
    "content-location,content-md5,content-range,content-type,date,etag,expect,expires,from,host,if-match,"
    "if-modified-since,if-none-match,if-range,if-unmodified-since,last-modified,location,max-forwards,pragma,"
    "proxy-authenticate,proxy-authorization,range,referer,retry-after,server,te,trailer,transfer-encoding,upgrade,"
    "user-agent,vary,via,warning,www-authenticate,method,get,status,200 OK,version,HTTP/1.1,url,public,set-cookie,"
    "keep-alive,origin"
)
DICTIONARY_TAIL = (
    "100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505203 Non-Authoritative "
    "Information204 No Content301 Moved Permanently400 Bad Request401 Unauthorized403 Forbidden404 Not Found500 "
    "Internal Server Error501 Not Implemented503 Service UnavailableJan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec "
    "00:00:00 Mon, Tue, Wed, Thu, Fri, Sat, Sun, GMTchunked,text/html,image/png,image/jpg,image/gif,application/xml,"
    "application/xhtml+xml,text/plain,text/javascript,publicprivatemax-age=gzip,deflate,sdchcharset=utf-8charset="
    "iso-8859-1,utf-,*,enq=0."
)
ZLIB_DICTIONARY = (
    b"".join(len(name).to_bytes(4) + name.encode() for name in DICTIONARY_HEADER_NAMES.split(","))
    + DICTIONARY_TAIL.encode()
)
"""The zlib dictionary for header compression (section 2.6.10.1 of the draft)."""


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
            except ConnectionError, RuntimeError:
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


class Message(NamedTuple):
    type: WSMsgType
    data: bytes


class SpdySocket:
    """The SPDY connection for an exec ``request``, with one stream for each of the ``channels``."""

    def __init__(self, request: web.Request, channels: Collection[str]) -> None:
        self._request = request
        self._channels = channels
        self._streams: dict[int, int] = {}
        self._complete = asyncio.Event()
        self._messages: asyncio.Queue[Message | None] = asyncio.Queue()
        self._unread = b""
        self._reader, self._writer = zlib.decompressobj(zdict=ZLIB_DICTIONARY), zlib.compressobj(zdict=ZLIB_DICTIONARY)

    async def prepare(self) -> None:
        """Wait until the client has opened all its streams."""
        self._write(UPGRADE_RESPONSE)
        self._request.protocol.set_parser(self)  # type: ignore[arg-type]
        await self._complete.wait()

    def _write(self, data: bytes) -> None:
        if self._request.transport is not None:
            self._request.transport.write(data)

    async def send_bytes(self, frame: bytes) -> None:
        if frame[0] in self._streams:
            self._send_frame(self._streams[frame[0]], 0, frame[1:])

    def _send_frame(self, first: int, flags: int, data: bytes) -> None:
        self._write(first.to_bytes(4) + bytes([flags]) + len(data).to_bytes(3) + data)

    async def close(self) -> None:
        for stream in self._streams.values():
            self._send_frame(stream, FIN, b"")
        if self._request.transport is not None:
            self._request.transport.close()

    async def __aiter__(self) -> AsyncIterator[Message]:
        while (message := await self._messages.get()) is not None:
            yield message

    # -- aiohttp's parser interface -----------------------------------------------------------------------------------

    def feed_data(self, data: bytes) -> tuple[bool, bytes]:
        self._unread += data
        while len(self._unread) >= 8 and len(self._unread) >= (end := 8 + int.from_bytes(self._unread[5:8])):
            frame, self._unread = self._unread[:end], self._unread[end:]
            self._handle_frame(int.from_bytes(frame[:4]), frame[4], frame[8:])
        return False, b""

    def feed_eof(self) -> None:
        self._messages.put_nowait(None)

    def _handle_frame(self, first: int, flags: int, data: bytes) -> None:
        control, kind = first >> 31, first & 0xFFFF
        if not control:
            channel = next((number for number, stream in self._streams.items() if stream == first), RESIZE)
            if data:
                self._messages.put_nowait(Message(WSMsgType.BINARY, bytes([channel]) + data))
            if flags & FIN:
                self._messages.put_nowait(Message(WSMsgType.BINARY, bytes([CLOSE, channel])))
        elif kind == PING:
            self._send_frame(first, flags, data)
        elif kind == SYN_STREAM:
            name = re.search(rb"streamtype\0\0\0.(\w+)", self._reader.decompress(data[10:]))
            self._streams[CHANNELS_BY_STREAM_TYPE[name[1].decode()] if name else RESIZE] = int.from_bytes(data[:4])
            nothing = self._writer.compress(bytes(4)) + self._writer.flush(zlib.Z_SYNC_FLUSH)
            self._send_frame(0x80030000 | SYN_REPLY, 0, data[:4] + nothing)
            if len(self._streams) == len(self._channels):
                self._complete.set()
