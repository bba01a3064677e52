"""The fake_raft backend. It can reuse the IDs and addresses of a real run, so that the outputs compare directly."""

import random
import uuid
from collections.abc import Callable

from fake_raft import Disk, Network, Process, StartRefused, VirtualClock, by_version
from fake_raft.messages import AppendReply, AppendRequest, InstallSnapshot, Message, VoteRequest
from fake_raft.network import Choices, ConnectionEnd, MessageInFlight, StreamItem, split_address
from fake_raft.profile import Profile
from fake_raft.server import ElectionTimerArmed, Event
from harness.cluster import MemberStatus
from harness.executors.sim.executor import member_status
from tests.support.conformance.backends import files
from tests.support.conformance.backends.protocol import ACKNOWLEDGED, NAME, NO_ANSWER, REFUSED, CommandReply, Names

SECOND = 1_000_000


class DefaultChoices:
    def choose(self, name: str, n: int) -> int:
        return 0


class SeededChoices:
    """A seeded random choice source. With ``fixed_latency``, network and disk delays keep their defaults."""

    def __init__(self, seed: int, *, fixed_latency: bool = False) -> None:
        self._random = random.Random(seed)
        self._fixed_choices = ("delay", "fsync") if fixed_latency else ()

    def choose(self, name: str, n: int) -> int:
        return 0 if name.partition(": ")[0] in self._fixed_choices else self._random.randrange(n)


class SyntheticNames:
    """Generated server IDs and addresses, for runs that have no real counterpart."""

    def address(self, number: int) -> str:
        return f"tcp:127.0.1.{number}:6643"

    def sid(self, number: int, life: int = -1) -> str:
        return str(uuid.uuid5(uuid.NAMESPACE_URL, f"{number} {life}"))


class Server(Process):
    """A process that supports the ``delay-election`` failure test, which adds one timer period to each timeout."""

    delays_election = False

    def _handle_event(self, event: Event) -> None:
        if self.delays_election and isinstance(event, ElectionTimerArmed):
            event = ElectionTimerArmed(event.jitter + self._state.timer)
        super()._handle_event(event)


class KeywordFilterNetwork(Network):
    """A network that blocks a stream at the first message that contains a keyword.

    TCP behaves this way when a packet filter keeps dropping one segment. Other streams between the hosts continue.
    """

    def __init__(self, clock: VirtualClock, choices: Choices) -> None:
        super().__init__(clock, choices)
        self.keywords: dict[tuple[str, str, str], None] = {}
        self._stuck: dict[ConnectionEnd, None] = {}

    def heal(self, source: str | None = None, target: str | None = None) -> None:
        for word in [word for word in self.keywords if source is None or word[:2] == (source, target)]:
            del self.keywords[word]
        for end in [end for end in self._stuck if source is None or (end.host, end.peer.host) == (source, target)]:
            del self._stuck[end]
        super().heal(source, target)

    def stop_at(self, word: tuple[str, str, str]) -> None:
        """Add a filter, given as (source host, target host, keyword)."""
        self.keywords[word] = None

    def _deliver(self, in_flight: MessageInFlight) -> None:
        if self.keywords or self._stuck:
            self._handle_arrival(in_flight[0], in_flight[1:])
        else:
            super()._deliver(in_flight)

    def _handle_arrival(self, source: ConnectionEnd, item: StreamItem) -> None:
        if item is None or source.held or not self._is_filtered(source, item[1]):
            super()._handle_arrival(source, item)
            return
        source.blocked_since_us = self._clock.now
        source.held.append(item)
        self._stuck[source] = None
        self._start_probe_timers()

    def _is_filtered(self, source: ConnectionEnd, message: Message) -> bool:
        hosts = (source.host, source.peer.host)
        return any(word[:2] == hosts and contains(message, word[2]) for word in self.keywords)

    def _is_peer_unresponsive(self, end: ConnectionEnd) -> bool:
        return end.peer in self._stuck or super()._is_peer_unresponsive(end)


class FakeRaftBackend:
    """A simulated cluster of the given OVS release. Without ``choices``, every choice takes its default."""

    partitions = True

    def __init__(self, names: Names, release: str | Profile, choices: Choices | None = None) -> None:
        self._names = names
        self._profile = release if isinstance(release, Profile) else by_version(release)
        self._choices = choices or DefaultChoices()
        self._clock = VirtualClock()
        self._network = KeywordFilterNetwork(self._clock, self._choices)
        self._lives: dict[int, int] = {}
        self._disks: dict[int, Disk] = {}
        self._kept: dict[tuple[int, bool], Disk] = {}
        self._processes: dict[int, Server] = {}

    # -- names ------------------------------------------------------------------------------------------------------

    def address(self, number: int) -> str:
        return self._names.address(number)

    def sid(self, number: int, life: int = -1) -> str:
        return self._names.sid(number, self._lives[number] - 1 if life == -1 else life)

    def lives(self, number: int) -> int:
        return self._lives.get(number, 0)

    def _cid(self, number: int) -> str:
        return f"{number:04x}{self._lives[number]:04x}-0000-4000-8000-000000000000"

    # -- files ------------------------------------------------------------------------------------------------------

    def create(self, number: int, timer: int | None = None) -> None:
        self.remove_file(number)
        self._lives[number] = self.lives(number) + 1
        self._disks[number] = Disk.create_cluster(
            NAME, self.address(number), self.sid(number), self._cid(number), election_timer_ms=timer
        )
        assert not self.start(number)

    def join(self, number: int, *via: int, cid: str = "", database: str = NAME) -> None:
        self.remove_file(number)
        self._lives[number] = self.lives(number) + 1
        remotes = tuple(self.address(other) for other in via)
        disk = Disk.join_cluster(database, self.address(number), remotes, self.sid(number), cid or None)
        self._disks[number] = disk
        self._kept[number, True] = disk.clone()
        assert not self.start(number)

    def remove_file(self, number: int) -> None:
        if self.alive(number):
            self.kill(number)
        self._disks.pop(number, None)

    def disk(self, number: int) -> Disk | None:
        """Return a server's file, whether or not the server is running."""
        return self._disks.get(number)

    def copy(self, number: int) -> None:
        self._kept[number, False] = self._disks[number].clone()

    def restore(self, number: int, *, pristine: bool) -> None:
        self.remove_file(number)
        self._disks[number] = self._kept[number, pristine].clone()

    # -- processes --------------------------------------------------------------------------------------------------

    def start(self, number: int) -> str:
        process = Server(
            self._clock,
            self._network,
            self._choices,
            self._profile,
            self._disks[number],
            self.address(number),
            name=f"s{number}",
        )
        try:
            process.start()
        except StartRefused as refused:
            return str(refused)
        self._processes[number] = process
        return ""

    def kill(self, number: int) -> None:
        self._processes.pop(number).kill()

    def stop(self, number: int) -> None:
        self.kill(number)

    def exit(self, number: int) -> None:
        self._processes.pop(number).exit()

    def pause(self, number: int) -> None:
        self._processes[number].pause()

    def resume(self, number: int) -> None:
        self._processes[number].unpause()

    def alive(self, number: int) -> bool:
        return number in self._processes and self._processes[number].alive

    def death(self, number: int) -> str:
        process = self._processes.get(number)
        return process.death or "" if process is not None else ""

    # -- network ----------------------------------------------------------------------------------------------------

    def isolate(self, number: int) -> None:
        for other in self._processes:
            self.cut(number, other)
            self.cut(other, number)

    def rejoin(self, number: int) -> None:
        for other in self._processes:
            self._network.heal(self._host(number), self._host(other))
            self._network.heal(self._host(other), self._host(number))

    def cut(self, source: int, target: int) -> None:
        self._network.cut(self._host(source), self._host(target))

    def cut_at(self, source: int, target: int, word: str) -> None:
        self._network.stop_at((self._host(source), self._host(target), word))

    def heal(self, *between: int) -> None:
        if not between:
            self._network.heal()
        for source in between:
            for target in between:
                self._network.heal(self._host(source), self._host(target))

    def _host(self, number: int) -> str:
        return split_address(self.address(number))[0]

    # -- control commands ---------------------------------------------------------------------------------------------

    def appctl(self, number: int, command: str, *args: str) -> CommandReply:
        process = self._processes[number]
        if command == "cluster/failure-test":
            return self._failure_test(process, *args)
        reply = {
            "cluster/kick": lambda: process.kick(args[0]),
            "cluster/leave": process.leave,
            "cluster/change-election-timer": lambda: process.change_election_timer(int(args[0])),
            "ovsdb-server/compact": process.compact,
            "cluster/status": lambda: process.kick(""),
        }[command]()
        return reply.code, reply.text

    def _failure_test(self, process: Server, scenario: str) -> CommandReply:
        if scenario == "transfer-leadership":
            reply = process.transfer_leadership()
            return reply.code, reply.text
        assert scenario in ("delay-election", "clear"), f"not modelled: {scenario}"
        process.delays_election = scenario == "delay-election"
        return 0, "test engaged" if process.delays_election else "test dismissed"

    def status(self, number: int) -> MemberStatus | None:
        status = self._processes[number].status()
        return member_status(status) if status is not None else None

    # -- clients ----------------------------------------------------------------------------------------------------

    def insert(self, number: int, row: str, seconds: float) -> str:
        process = self._processes[number]
        if process.rows() is None:
            return REFUSED
        results: list[bool | None] = []
        done = results.append
        process.execute(row, done)
        self.until(lambda: results, seconds)
        if not results:
            process.disconnect_client(done)
        return NO_ANSWER if not results else ACKNOWLEDGED if results[0] else REFUSED

    def write(self, number: int, row: str, seconds: float) -> bool:
        return self.insert(number, row, seconds) == ACKNOWLEDGED

    def read(self, number: int, seconds: float) -> list[str] | str:
        process = self._processes[number]
        if process.rows() is None:
            return REFUSED
        self.until(lambda: process.can_serve_reads, seconds)
        rows = self.rows(number)
        return NO_ANSWER if rows is None else rows

    def rows(self, number: int) -> list[str] | None:
        process = self._processes[number]
        return sorted(process.rows() or ()) if process.can_serve_reads else None

    def connected(self, number: int) -> bool:
        return self._processes[number].connected

    def check_cluster(self, *numbers: int) -> str:
        return files.check([self._disks[number] for number in numbers])

    # -- time -------------------------------------------------------------------------------------------------------

    def now(self) -> float:
        return self._clock.now / SECOND

    def run(self, seconds: float) -> None:
        self._clock.run_until(self._clock.now + round(seconds * SECOND))

    def until(self, condition: Callable[[], object], seconds: float) -> bool:
        return self._clock.run_while(lambda: not condition(), round(seconds * SECOND))


MESSAGE_TYPES: dict[str, type] = {
    "append_request": AppendRequest,
    "append_reply": AppendReply,
    "install_snapshot_request": InstallSnapshot,
    "vote_request": VoteRequest,
}


def contains(message: Message, word: str) -> bool:
    """Return whether the real message would contain this keyword (see :class:`language.CutAt`)."""
    if word == "servers":
        return isinstance(message, AppendRequest) and any(entry.servers is not None for entry in message.entries)
    if word in MESSAGE_TYPES:
        return isinstance(message, MESSAGE_TYPES[word])
    return isinstance(message, AppendRequest) and any(entry.data == word for entry in message.entries)
