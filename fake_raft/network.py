"""Simulate TCP between servers: ordered delivery, refused connections, partitions and late failure detection.

A partition (cut) does not lose data. The sender's kernel retransmits with exponential backoff, so the data arrives late
if the partition ends before an inactivity probe closes the connection. A one-way partition soon blocks the other
direction too, because acknowledgements are lost.

The kernel closes the connections of a killed process, but a host that loses power closes nothing. Probes on healthy
connections have no effect and are not simulated. The backoff follows RFC 6298, and the rest was measured
(see "Conformance" in docs/development.md).
"""

from collections.abc import Callable
from functools import lru_cache
from typing import Protocol

from fake_raft.clock import VirtualClock
from fake_raft.link_delays import LinkFaults
from fake_raft.messages import Envelope, Message
from fake_raft.state import State

US_PER_MS = 1000
LINK_DELAY_US = 300
EXTRA_DELAYS_US = (0, 100, 200, 400, 700, 1500, 4000, 12000)
"""The possible extra link delays, in microseconds. A random choice selects one, and the default adds none."""

RETRANSMIT_US = 200_000
"""The minimum retransmission timeout on Linux. It doubles with each attempt."""

SYN_RETRY_DELAYS_MS = (1000, 2000, 4000, 8000)
"""The intervals between the kernel's attempts to connect to an unresponsive host."""


class Choices(Protocol):
    """A source of nondeterministic choices in ``range(n)``, where 0 is the fault-free default.

    A name consists of the kind of choice, optionally followed by ": " and the component that it applies to.
    """

    def choose(self, name: str, n: int) -> int: ...


class NetworkProcess(Protocol):
    """The interface that the network requires of a server process.

    In the callbacks, ``number`` is the process's own ID for a connection, and ``end`` is its side of that connection.
    A process is ``blocked`` while it reads nothing, because it is paused or in a long operation.
    """

    address: str
    alive: bool
    blocked: bool
    port: str
    ends: dict[int, ConnectionEnd]

    def on_accepted(self, end: ConnectionEnd) -> None: ...

    def on_established(self, number: int, end: ConnectionEnd) -> None: ...

    def on_refused(self, number: int) -> None: ...

    def on_closed(self, end: ConnectionEnd) -> None: ...

    def on_received(self, end: ConnectionEnd, envelope: Envelope, message: Message) -> None: ...

    def lose_power(self) -> None: ...

    @property
    def probe_ms(self) -> int: ...

    @property
    def idle_state(self) -> State | None: ...


type StreamItem = tuple[Envelope, Message] | None
"""An item on a stream: a message, or None for the end of the stream."""

type MessageInFlight = "tuple[ConnectionEnd, Envelope, Message]"
"""A message in flight, with the connection end that sent it."""


@lru_cache(maxsize=1024)
def split_address(address: str) -> tuple[str, str]:
    """Split an address such as ``tcp:[10.0.0.1]:6643`` into host and port. A Unix socket counts as its own host."""
    scheme, _, rest = address.partition(":")
    if scheme not in ("tcp", "ssl"):
        return address, ""
    host, _, port = rest.rpartition(":")
    return host.strip("[]"), port


class ConnectionEnd:
    """One end of a connection.

    Attributes:
        owner: The process that uses this end.
        number: The owner's ID for the connection, or 0 until the owner has accepted it.
        open: True until the owner closes the connection or times out.
        powered_off: Whether the owner's host has lost power.
        held: Items sent from this end that a partition has blocked since ``blocked_since_us``.
        inbox: Items that arrived while the owner was stopped, with their arrival times.
        sends_left: How many more times the owner can send to a peer that has closed (see :mod:`fake_raft.backlog`).
        unacked: The number of items sent while acknowledgements were being lost.
        stall_at_us: The time at which the kernel stops sending without acknowledgements.
    """

    __slots__ = (
        *(
            "host",
            "port",
            "owner",
            "peer",
            "number",
            "open",
            "powered_off",
            "last_delivery_us",
            "last_heard_us",
            "held",
            "blocked_since_us",
        ),
        *("inbox", "sends_left", "has_probe_timer", "unacked", "stall_at_us", "choice"),
    )

    def __init__(self, owner: NetworkProcess, number: int, port: str, now: int) -> None:
        self.host = split_address(owner.address)[0]
        self.port = port
        self.owner = owner
        self.number = number
        self.peer: ConnectionEnd = self
        self.open = True
        self.powered_off = False
        self.last_delivery_us = now
        self.last_heard_us = now
        self.held: list[StreamItem] = []
        self.blocked_since_us = 0
        self.inbox: list[tuple[int, StreamItem]] = []
        self.sends_left = 0
        self.unacked = 0
        self.stall_at_us = 0
        self.has_probe_timer = False
        self.choice = "delay"


class Network:
    """All links between hosts, all listeners and all connections."""

    def __init__(self, clock: VirtualClock, choices: Choices, link_delay_us: int = LINK_DELAY_US) -> None:
        self._clock = clock
        self._choose = choices.choose
        self.delay_us = link_delay_us
        self._listeners: dict[str, NetworkProcess] = {}
        self._ends: dict[ConnectionEnd, None] = {}
        self._cuts: dict[tuple[str, str], dict[str, None]] = {}
        self._down: dict[str, None] = {}
        self._has_faults = False
        self.fault_free = True
        """Whether no partition, link fault, power loss or pause can affect delivery.

        This only enables a fast path, so False is always safe.
        """
        self.messages = 0
        self.changes = 0
        """A counter of process events.

        While it stays the same, statuses change only in elapsed times such as ``last msg``.
        """
        self.drop: Callable[[str, str, Message], bool] | None = None
        """A test hook called with (source address, target address, message). Returning True drops the message."""
        self.tap: Callable[[str, str, Message, bool], None] | None = None
        """An observer called with (source address, target address, message, whether the direction is blocked)."""
        self.on_server_change: Callable[[str], None] | None = None
        """An observer called with a server's address when it starts, stops, or changes its role or configuration."""
        self.link_faults = LinkFaults(clock, self._deliver_or_hold)

    # -- reachability -------------------------------------------------------------------------------------------

    def cut(self, source: str, target: str, port: str | int = "") -> None:
        """Block traffic from host ``source`` to host ``target``, on all connections or only on one Raft port."""
        self._cuts.setdefault((source, target), {})[str(port)] = None
        self._has_faults, self.fault_free = True, False
        self._start_probe_timers()

    def add_link_fault(self, host: str, kind: str) -> None:
        """Apply the link fault ``kind`` (see :mod:`fake_raft.link_delays`) to all traffic to and from ``host``."""
        self.link_faults.hosts[host] = kind
        self._has_faults, self.fault_free = True, False

    def heal(self, source: str | None = None, target: str | None = None) -> None:
        """Remove all partitions and link faults, or only the partitions from ``source`` to ``target``."""
        if source is None or target is None:
            self._cuts.clear()
            self.link_faults.clear()
        else:
            self._cuts.pop((source, target), None)
        self._update_after_recovery()

    def host_down(self, host: str) -> None:
        """Power off a host. Its processes lose unsynced data and do not close their connections.

        Peers detect the failure through their inactivity probes.
        """
        self._down[host] = None
        self._has_faults = True
        for end in self._ends:
            if end.host == host:
                end.powered_off, end.open = True, False
        for process in [p for p in self._listeners.values() if split_address(p.address)[0] == host]:
            process.lose_power()
        self._start_probe_timers()
        self._update_fault_free()

    def host_up(self, host: str) -> None:
        """Power on a host. Connections to its former processes are reset when the peer next sends data."""
        self._down.pop(host, None)
        self._update_after_recovery()

    def is_blocked(self, source: str, target: str, port: str) -> bool:
        """Return whether traffic from host ``source`` to host ``target`` is blocked on the connections of ``port``."""
        if not self._has_faults:
            return False
        if source in self._down or target in self._down:
            return True
        ports = self._cuts.get((source, target))
        return ports is not None and ("" in ports or port in ports)

    def _update_after_recovery(self) -> None:
        self._has_faults = bool(self._cuts or self._down or self.link_faults.hosts)
        for end in list(self._ends):
            if end.unacked and not self.is_blocked(end.peer.host, end.host, end.port):
                end.unacked = 0
            if end.held and not end.powered_off and not self._is_obstructed(end):
                self._retransmit_later(end)
            if end.has_probe_timer and not self._is_peer_unresponsive(end):
                end.last_heard_us = self._clock.now
        self._update_fault_free()

    def _update_fault_free(self) -> None:
        """Recompute ``fault_free``. A powered-off host is ignored once all connections to it are gone."""
        self.fault_free = not (self._cuts or self.link_faults.hosts or any(map(self._can_block_delivery, self._ends)))

    def _can_block_delivery(self, end: ConnectionEnd) -> bool:
        """Return whether the state of this end could prevent a message from being delivered."""
        if not (end.open or end.peer.open):
            return end.owner.blocked and end.owner.alive
        return bool(end.powered_off or end.held) or end.owner.blocked or (end.open and not end.number)

    # -- connecting -----------------------------------------------------------------------------------------------

    def listen(self, process: NetworkProcess) -> bool:
        """Bind the process to its address. Return False if another live process is using it."""
        holder = self._listeners.get(process.address)
        if holder is not None and holder is not process and holder.alive:
            return False
        self._listeners[process.address] = process
        return True

    def unlisten(self, process: NetworkProcess) -> None:
        if self._listeners.get(process.address) is process:
            del self._listeners[process.address]

    def connect(self, process: NetworkProcess, number: int, address: str, until_us: int, attempt: int = 0) -> None:
        """Try to connect until ``until_us``.

        The result is a call to ``process.on_established`` or ``process.on_refused``. Neither is called on a timeout.
        """
        host, port = split_address(address)
        local_host = split_address(process.address)[0]
        now = self._clock.now
        if self.is_blocked(local_host, host, port) or self.is_blocked(host, local_host, port):
            retry_at = now + SYN_RETRY_DELAYS_MS[min(attempt, len(SYN_RETRY_DELAYS_MS) - 1)] * US_PER_MS
            if retry_at < until_us:
                self._clock.call_at(retry_at, self._connect_again, (process, number, address, until_us, attempt + 1))
            return
        handshake_delay_us = self.link_faults.handshake_us(local_host, host) if self._has_faults else 0
        self._clock.call_at(
            now + 2 * self.delay_us + handshake_delay_us, self._complete_handshake, (process, number, address)
        )

    def _connect_again(self, call: tuple[NetworkProcess, int, str, int, int]) -> None:
        if call[0].alive:
            self.connect(*call)

    def _complete_handshake(self, call: tuple[NetworkProcess, int, str]) -> None:
        process, number, address = call
        if not process.alive:
            return
        server = self._listeners.get(address)
        if server is None or not server.alive:
            process.on_refused(number)
            return
        now = self._clock.now
        port = split_address(address)[1]
        near, far = ConnectionEnd(process, number, port, now), ConnectionEnd(server, 0, port, now)
        near.peer, far.peer = far, near
        near.choice, far.choice = f"delay: {near.host}>{far.host}:{port}", f"delay: {far.host}>{near.host}:{port}"
        self._ends[near] = self._ends[far] = None
        if not server.blocked:
            server.on_accepted(far)
        process.on_established(number, near)
        if server.blocked:
            self._start_probe_timers()  # The kernel has accepted the connection, but the stopped process has not.

    # -- delivery ---------------------------------------------------------------------------------------------------

    def send(self, end: ConnectionEnd, envelope: Envelope, message: Message, routine: bool) -> None:
        """Deliver a message after all earlier ones on its connection.

        The message may get a random extra delay, unless it is ``routine``: a repeated heartbeat or its reply.
        """
        if not end.open:
            end.sends_left -= 1
            return
        if (self.drop or self.tap) and self._run_hooks(end, message):
            return
        clock = self._clock
        at = clock.now + self.delay_us
        if not routine:
            extra = self._choose(end.choice, 8)
            if extra:
                at += EXTRA_DELAYS_US[extra]
        if at < end.last_delivery_us:
            at = end.last_delivery_us
        else:
            end.last_delivery_us = at
        self.messages += 1
        clock.call_at(at, self._deliver, (end, envelope, message))

    def _run_hooks(self, end: ConnectionEnd, message: Message) -> bool:
        """Pass a message to the ``drop`` and ``tap`` hooks, and return whether it is dropped."""
        if self.drop is not None and self.drop(end.owner.address, end.peer.owner.address, message):
            return True
        if self.tap is not None:
            cut = bool(end.held) or self.is_blocked(end.host, end.peer.host, end.port)
            self.tap(end.owner.address, end.peer.owner.address, message, cut)
        return False

    def close(self, end: ConnectionEnd) -> None:
        """Close this end. The peer sees the end of the stream after all messages sent so far."""
        if not end.open:
            return
        end.open = False
        end.last_delivery_us = max(end.last_delivery_us, self._clock.now + self.delay_us)
        self._clock.call_at(end.last_delivery_us, self._deliver_end_of_stream, end)

    def _deliver(self, parcel: MessageInFlight) -> None:
        """Deliver a message directly in the common fault-free case, otherwise through :meth:`_handle_arrival`."""
        source, envelope, message = parcel
        end = source.peer
        if self.fault_free and end.open:
            end.last_heard_us = self._clock.now
            end.owner.on_received(end, envelope, message)
        else:
            self._handle_arrival(source, (envelope, message))

    def _deliver_end_of_stream(self, source: ConnectionEnd) -> None:
        self._handle_arrival(source, None)
        if not self.fault_free:
            self._update_fault_free()

    def _handle_arrival(self, source: ConnectionEnd, item: StreamItem) -> None:
        """Pass an item on to the peer, unless a link fault delays it."""
        if not (
            self.link_faults.hosts and self.link_faults.delay_if_affected(source, source.host, source.peer.host, item)
        ):
            self._deliver_or_hold(source, item)

    def _deliver_or_hold(self, source: ConnectionEnd, item: StreamItem) -> None:
        """Deliver an item to the peer. If the direction is blocked, the sender's kernel holds it instead."""
        end = source.peer
        if source.powered_off:
            return
        if source.held or (
            self._has_faults and (self.is_blocked(source.host, end.host, source.port) or self._should_stall(source))
        ):
            if not source.held:
                source.blocked_since_us = self._clock.now
            source.held.append(item)
            return
        if not end.open:
            if item is None or not source.open:
                self._ends.pop(source, None)
                self._ends.pop(end, None)
            # The peer's host lost power, or the peer died and a partition still holds its data. Reset the connection.
            elif end.powered_off or end.held:
                self._clock.call_at(self._clock.now + self.delay_us, self._reset, source)
            return
        end.last_heard_us = self._clock.now
        owner = end.owner
        if owner.blocked or not end.number:
            end.inbox.append((self._clock.now, item))
        elif item is None:
            self.end_of_stream(end)
        else:
            owner.on_received(end, item[0], item[1])

    def _is_obstructed(self, end: ConnectionEnd) -> bool:
        """Return whether either direction is blocked. TCP cannot make progress without acknowledgements."""
        return self.is_blocked(end.host, end.peer.host, end.port) or self.is_blocked(end.peer.host, end.host, end.port)

    def _should_stall(self, source: ConnectionEnd) -> bool:
        """Return whether the sender's kernel holds new data because acknowledgements are being lost.

        The kernel keeps sending until a retransmission is due, 200 ms after the first or second unacknowledged segment.
        In measurements on Linux, three more heartbeats arrived if they were sent every 167 ms, and one if they were
        sent every 333 ms.
        """
        if not self.is_blocked(source.peer.host, source.host, source.port):
            return False
        now = self._clock.now
        if source.unacked and now >= source.stall_at_us:
            return True
        source.unacked += 1
        if source.unacked <= 2:
            source.stall_at_us = now + RETRANSMIT_US
        return False

    def end_of_stream(self, end: ConnectionEnd) -> None:
        """Close this end and notify its owner that the stream has ended."""
        if end.open:
            end.open = False
            self._ends.pop(end, None)
            self._ends.pop(end.peer, None)
            if end.owner.alive:
                end.owner.on_closed(end)

    def _reset(self, end: ConnectionEnd) -> None:
        """Deliver a TCP reset to ``end``, whose peer no longer knows the connection.

        A partition can block the reset.
        """
        if not self.is_blocked(end.peer.host, end.host, end.port):
            self.end_of_stream(end)

    def _retransmit_later(self, end: ConnectionEnd) -> None:
        """Schedule the next retransmission. The timeout has doubled with each attempt during the partition."""
        pause, at = RETRANSMIT_US, end.blocked_since_us + RETRANSMIT_US
        while at <= self._clock.now:
            pause *= 2
            at += pause
        self._clock.call_at(at, self._retransmit, end)

    def _retransmit(self, end: ConnectionEnd) -> None:
        if not end.held:
            return
        if self._is_obstructed(end):
            return
        held, end.held = end.held, []
        for item in held:
            self._deliver_or_hold(end, item)
        self._update_fault_free()

    # -- processes ----------------------------------------------------------------------------------------------------

    def on_process_exit(self, process: NetworkProcess) -> None:
        """Close the listener and connections of a terminated process, as its kernel would."""
        self.unlisten(process)
        for end in [end for end in self._ends if end.owner is process]:
            self.close(end)

    def on_process_paused(self) -> None:
        """Start the inactivity timeouts after a process was paused, because it no longer replies to probes."""
        self.fault_free = False
        self._start_probe_timers()

    def connection_ends_of(self, process: NetworkProcess) -> list[ConnectionEnd]:
        """Return the process's open connection ends, oldest first."""
        return [end for end in self._ends if end.owner is process and end.open]

    def on_process_resumed(self) -> None:
        """Recheck connections after a process resumes, because peers may have become unresponsive meanwhile."""
        self._update_fault_free()
        self._start_probe_timers()

    # -- inactivity probes --------------------------------------------------------------------------------------------

    def _is_peer_unresponsive(self, end: ConnectionEnd) -> bool:
        """Return whether the peer is powered off, paused or partitioned."""
        peer = end.peer
        return peer.powered_off or peer.owner.blocked or (self._has_faults and self._is_obstructed(end))

    def _start_probe_timers(self) -> None:
        """Schedule a timeout of two probe intervals for each open end whose peer has become unresponsive."""
        now = self._clock.now
        for end in list(self._ends):
            if end.open and not end.has_probe_timer and self._is_peer_unresponsive(end):
                interval = end.owner.probe_ms * US_PER_MS
                # Probes are not simulated. Until now the peer would have replied to each one, so it was last heard from
                # at most one probe interval ago.
                shortest = min(interval, end.peer.owner.probe_ms * US_PER_MS)
                heard = now - (now - end.last_heard_us) % shortest
                end.last_heard_us = max(end.last_heard_us, heard)
                end.has_probe_timer = True
                self._clock.call_at(max(now, end.last_heard_us + 2 * interval), self._on_probe_timeout, end)

    def _on_probe_timeout(self, end: ConnectionEnd) -> None:
        end.has_probe_timer = False
        if not end.open or not end.owner.alive or end.owner.blocked or not self._is_peer_unresponsive(end):
            return
        due = end.last_heard_us + 2 * end.owner.probe_ms * US_PER_MS
        if due > self._clock.now:
            end.has_probe_timer = True
            self._clock.call_at(due, self._on_probe_timeout, end)
            return
        self.close(end)
        end.owner.on_closed(end)
