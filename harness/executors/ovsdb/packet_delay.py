"""Delay packets with a netfilter queue, which also works on kernels without netem.

``NFQUEUE`` passes each matching packet to this process and waits for a verdict. The protocol is that of
libnetfilter_queue over netlink (linux/netfilter/nfnetlink_queue.h). Every packet is accepted after its delay, so none
is lost, and the packets of one connection stay in order.
"""

from __future__ import annotations

import contextlib
import heapq
import itertools
import selectors
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterator

NFQUEUE_NUMBER = 1
"""The netfilter queue number. Each network namespace has its own set of queues."""

_NETLINK_NETFILTER = 12
_NFQUEUE_SUBSYSTEM = 3 << 8
_PACKET, _VERDICT, _CONFIG = (_NFQUEUE_SUBSYSTEM | number for number in range(3))
_REQUEST, _ACKNOWLEDGE = 1, 4
_BIND, _COPY_PACKET, _ACCEPT = 1, 2, 1
_PACKET_HEADER_BYTES = 60 + 20
"""The number of bytes to read from each packet, enough for the longest IP header and the TCP ports."""

DelayFunction = Callable[[tuple[int, int]], float]
"""A function that returns the delay for packets between two TCP ports, in real seconds."""


def parse_ports(packet: bytes) -> tuple[int, int]:
    """Return the source and destination ports of an IPv4 TCP packet."""
    length = (packet[0] & 15) * 4
    source, target = struct.unpack_from("!HH", packet, length)
    return source, target


class DelayQueue:
    """A thread that delays the packets sent to :data:`NFQUEUE_NUMBER` by the time that ``delay_of`` returns.

    Create it inside the target network namespace, because its socket belongs to that namespace. It runs until
    :meth:`stop`. The constructor raises OSError if the kernel lacks NFQUEUE support. ``delayed_count`` is the number of
    delayed packets.
    """

    def __init__(self, delay_of: DelayFunction) -> None:
        self.delayed_count = 0
        self._delay_of = delay_of
        self._pending: list[tuple[float, int, int]] = []
        self._serial = itertools.count()
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)
        try:
            self._socket.bind((0, 0))
            self._configure(1, struct.pack("!BBH", _BIND, 0, 0))
            self._configure(2, struct.pack("!IB", _PACKET_HEADER_BYTES, _COPY_PACKET))
        except BaseException:
            self._socket.close()
            raise
        self._wake, self._woken = socket.socketpair()
        self._thread = threading.Thread(target=self._work, name="packets", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Release all queued packets and stop the thread. It is safe to call this twice."""
        with contextlib.suppress(OSError):
            self._wake.send(b"x")
        self._thread.join()

    def _configure(self, kind: int, value: bytes) -> None:
        self._send(_CONFIG, _REQUEST | _ACKNOWLEDGE, kind, value)
        self._socket.settimeout(2.0)
        for kind_, payload in _parse_netlink_messages(self._socket.recv(65536)):
            error = struct.unpack_from("=i", payload)[0] if kind_ == 2 else 0
            if error:
                raise OSError(-error, "netfilter queue")
        self._socket.settimeout(None)

    def _send(self, message: int, flags: int, kind: int, value: bytes) -> None:
        attribute = struct.pack("=HH", 4 + len(value), kind) + value
        attribute += b"\0" * (-len(attribute) % 4)
        body = struct.pack("!BBH", 0, 0, NFQUEUE_NUMBER) + attribute
        self._socket.send(struct.pack("=IHHII", 16 + len(body), message, flags, 0, 0) + body)

    def _work(self) -> None:
        with selectors.DefaultSelector() as ready:
            ready.register(self._socket, selectors.EVENT_READ)
            ready.register(self._woken, selectors.EVENT_READ)
            stopped = False
            while not stopped:
                pause = max(0.0, self._pending[0][0] - time.monotonic()) if self._pending else None
                for key, _ in ready.select(pause):
                    if key.fileobj is self._woken:
                        stopped = True
                    else:
                        self._receive()
                while self._pending and (stopped or self._pending[0][0] <= time.monotonic()):
                    _, _, number = heapq.heappop(self._pending)
                    with contextlib.suppress(OSError):
                        self._send(_VERDICT, _REQUEST, 2, struct.pack("!II", _ACCEPT, number))
        for part in (self._socket, self._wake, self._woken):
            part.close()

    def _receive(self) -> None:
        with contextlib.suppress(OSError):  # ENOBUFS means that the kernel dropped packets, which TCP retransmits.
            for kind, payload in _parse_netlink_messages(self._socket.recv(1 << 20)):
                if kind == _PACKET:
                    self._queue_packet(dict(_parse_netlink_attributes(payload[4:])))

    def _queue_packet(self, attributes: dict[int, bytes]) -> None:
        number = struct.unpack_from("!I", attributes[1])[0]
        try:
            delay = self._delay_of(parse_ports(attributes[10]))
        except (KeyError, struct.error, IndexError):
            delay = 0.0
        self.delayed_count += 1
        heapq.heappush(self._pending, (time.monotonic() + delay, next(self._serial), number))


def _parse_netlink_messages(data: bytes) -> Iterator[tuple[int, bytes]]:
    while len(data) >= 16:
        length, kind = struct.unpack_from("=IH", data)
        yield kind, data[16:length]
        data = data[(length + 3) & ~3 :]


def _parse_netlink_attributes(data: bytes) -> Iterator[tuple[int, bytes]]:
    while len(data) >= 4:
        length, kind = struct.unpack_from("=HH", data)
        yield kind & 0x7FFF, data[4:length]
        data = data[(length + 3) & ~3 :]
