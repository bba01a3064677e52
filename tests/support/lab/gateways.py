"""Mock proxies and gateways in front of the lab's API server.

All of them listen on loopback. They forward only to the lab's port, whichever host the client requests.
"""

import asyncio
import base64
import json
import ssl
import threading
from asyncio import StreamReader, StreamWriter
from collections.abc import Awaitable, Callable, Mapping
from contextlib import closing, suppress

LOOPBACK = "127.0.0.1"
Handler = Callable[[StreamReader, StreamWriter], Awaitable[None]]


class Gateways:
    """Mock servers in one background thread. Each factory method starts a server and returns its port.

    ``tunnels`` lists the hosts that clients requested from the proxies.
    """

    def __init__(self, lab_port: int, lab_authority: str) -> None:
        self.tunnels: list[str] = []
        self._lab_port = lab_port
        self._lab_tls = ssl.create_default_context(cadata=lab_authority)
        self._servers: list[asyncio.Server] = []
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

    def close(self) -> None:
        async def stop() -> None:
            for server in self._servers:
                server.close()
            tasks = asyncio.all_tasks() - {asyncio.current_task()}
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

        asyncio.run_coroutine_threadsafe(stop(), self._loop).result()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def http_proxy(self, login: str = "", tls: ssl.SSLContext | None = None) -> int:
        """Start a CONNECT proxy. ``login`` is the required ``user:password``."""

        async def handle(reader: StreamReader, writer: StreamWriter) -> None:
            line, headers = await _read_head(reader)
            if login and ("proxy-authorization", f"Basic {base64.b64encode(login.encode()).decode()}") not in headers:
                _respond(writer, 407, "")
                return
            self.tunnels.append(line.split()[1].rpartition(":")[0])
            writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
            await _relay(reader, writer, *await asyncio.open_connection(LOOPBACK, self._lab_port))

        return self._start(handle, tls)

    def socks_proxy(self, login: str = "") -> int:
        """Start a SOCKS5 proxy (RFC 1928 and RFC 1929). ``login`` is the required ``user:password``."""

        async def handle(reader: StreamReader, writer: StreamWriter) -> None:
            async def read_field() -> bytes:
                return await reader.readexactly((await reader.readexactly(1))[0])

            await reader.readexactly(1)
            await read_field()
            writer.write(b"\x05\x02" if login else b"\x05\x00")
            if login:
                await reader.readexactly(1)
                if await read_field() + b":" + await read_field() != login.encode():
                    writer.write(b"\x01\x01")
                    return
                writer.write(b"\x01\x00")
            is_name = (await reader.readexactly(4))[3] == 3
            host = (await read_field()).decode() if is_name else ".".join(map(str, await reader.readexactly(4)))
            await reader.readexactly(2)
            self.tunnels.append(host)
            writer.write(b"\x05\x00\x00\x01" + bytes(6))
            await _relay(reader, writer, *await asyncio.open_connection(LOOPBACK, self._lab_port))

        return self._start(handle, None)

    def gateway(
        self, tls: ssl.SSLContext, tokens: Mapping[str, str] | None = None, prefix: str = "", *, websocket: bool = True
    ) -> int:
        """Start a gateway that terminates TLS and serves the API below the path ``prefix``.

        The lab has no client certificate authentication, so ``tokens`` maps a certificate's common name to a token.
        """

        async def handle(reader: StreamReader, writer: StreamWriter) -> None:
            line, headers = await _read_head(reader)
            upgrade = dict(headers).get("upgrade", "").lower()
            if upgrade == "websocket" and not websocket:
                _respond(writer, 400, "this gateway does not support WebSocket")
                return
            if certificate := writer.get_extra_info("peercert"):
                name = dict(part[0] for part in certificate["subject"])["commonName"]
                headers = [header for header in headers if header[0] != "authorization"]
                headers.append(("authorization", f"Bearer {(tokens or {}).get(name, 'unknown')}"))
            if not upgrade:
                headers.append(("connection", "close"))  # Only the first request of a connection is rewritten.
            lab_reader, lab_writer = await asyncio.open_connection(LOOPBACK, self._lab_port, ssl=self._lab_tls)
            head = [line.replace(f" {prefix}/", " /", 1), *(f"{name}: {value}" for name, value in headers), "", ""]
            lab_writer.write("\r\n".join(head).encode())
            await _relay(reader, writer, lab_reader, lab_writer)

        return self._start(handle, tls)

    def identity_provider(self, id_token: str) -> int:
        """Start an OIDC provider that responds to every refresh with ``id_token``."""

        async def handle(reader: StreamReader, writer: StreamWriter) -> None:
            _, headers = await _read_head(reader)
            await reader.readexactly(int(dict(headers).get("content-length", 0)))
            endpoint = f"http://{LOOPBACK}:{writer.get_extra_info('sockname')[1]}/token"
            tokens = {"access_token": "unused", "id_token": id_token, "refresh_token": "rotated-refresh-token"}
            _respond(writer, 200, json.dumps({"token_endpoint": endpoint, **tokens}))

        return self._start(handle, None)

    def _start(self, handle: Handler, tls: ssl.SSLContext | None) -> int:
        async def serve(reader: StreamReader, writer: StreamWriter) -> None:
            with closing(writer), suppress(OSError, EOFError, asyncio.CancelledError):
                await handle(reader, writer)

        starting = asyncio.start_server(serve, LOOPBACK, 0, ssl=tls)
        self._servers.append(asyncio.run_coroutine_threadsafe(starting, self._loop).result())
        return self._servers[-1].sockets[0].getsockname()[1]


async def _read_head(reader: StreamReader) -> tuple[str, list[tuple[str, str]]]:
    line, *fields = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
    return line, [(name.lower(), value.strip()) for name, _, value in (field.partition(":") for field in fields)]


def _respond(writer: StreamWriter, status: int, body: str) -> None:
    head = f"HTTP/1.1 {status} Mock\r\nContent-Type: application/json\r\nConnection: close\r\n"
    writer.write(f"{head}Content-Length: {len(body)}\r\n\r\n{body}".encode())


async def _relay(client: StreamReader, to_client: StreamWriter, lab: StreamReader, to_lab: StreamWriter) -> None:
    async def copy(reader: StreamReader, writer: StreamWriter) -> None:
        with closing(writer), suppress(OSError):
            while data := await reader.read(65536):
                writer.write(data)
                await writer.drain()

    await asyncio.gather(copy(client, to_lab), copy(lab, to_client))
