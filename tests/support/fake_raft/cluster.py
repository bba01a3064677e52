"""A test cluster of simulated Raft servers. Server N is named sN and has the address 10.0.0.N."""

import random
from collections.abc import Callable

from fake_raft import Disk, Network, Process, Profile, ServerStatus, VirtualClock

SECOND = 1_000_000
CID = "c1c1c1c1-0000-4000-8000-000000000000"
DATABASE = "OVN_Northbound"


class DefaultChoices:
    """A choice source that always picks 0, the default behavior."""

    def choose(self, name: str, n: int) -> int:
        return 0


class SeededChoices:
    """A seeded random choice source. If ``only`` is set, all choices not named in it are 0."""

    def __init__(self, seed: int, only: tuple[str, ...] = ()) -> None:
        self._random = random.Random(seed)
        self._only = only

    def choose(self, name: str, n: int) -> int:
        return self._random.randrange(n) if not self._only or name.partition(": ")[0] in self._only else 0


def sid(number: int, life: int = 1) -> str:
    """Return a readable server ID: ``1a1a...`` for the first incarnation of s1, ``1b1b...`` for the second."""
    return f"{number:x}{9 + life:x}" * 4 + "-0000-4000-8000-000000000000"


def host(number: int) -> str:
    return f"10.0.0.{number}"


def address(number: int) -> str:
    return f"tcp:{host(number)}:6643"


class Cluster:
    """Simulated servers, indexed by number. ``processes`` holds their processes and ``disks`` their database files."""

    def __init__(self, profile: Profile, choices: object | None = None, timer: int = 1000) -> None:
        self.choices = choices if choices is not None else DefaultChoices()
        self.clock = VirtualClock()
        self.network = Network(self.clock, self.choices)  # type: ignore[arg-type]
        self.profile = profile
        self.timer = timer
        self.disks: dict[int, Disk] = {}
        self.processes: dict[int, Process] = {}
        self.lives: dict[int, int] = {}
        self.acknowledged: list[str] = []

    # -- setup --------------------------------------------------------------------------------------------------------

    def create(self, number: int = 1, cid: str = CID) -> Process:
        self.lives[number] = self.lives.get(number, 0) + 1
        timer = None if self.timer == 1000 else self.timer
        self.disks[number] = Disk.create_cluster(
            DATABASE, address(number), sid(number, self.lives[number]), cid, election_timer_ms=timer, data=("base",)
        )
        return self.start(number)

    def join_file(self, number: int, *via: int, cid: str | None = None, name: str = DATABASE) -> Disk:
        self.lives[number] = self.lives.get(number, 0) + 1
        remotes = tuple(address(other) for other in via or (1,))
        disk = Disk.join_cluster(name, address(number), remotes, sid(number, self.lives[number]), cid)
        self.disks[number] = disk
        return disk

    def join(self, number: int, *via: int, cid: str | None = None) -> Process:
        self.join_file(number, *via, cid=cid)
        return self.start(number)

    def start(self, number: int) -> Process:
        process = Process(
            self.clock,
            self.network,
            self.choices,  # type: ignore[arg-type]
            self.profile,
            self.disks[number],
            address(number),
            name=f"s{number}",
        )
        process.start()
        self.processes[number] = process
        return process

    def form(self, size: int) -> Cluster:
        """Bootstrap s1 as the leader, join the other servers one at a time, and let the cluster settle."""
        self.create(1)
        for number in range(2, size + 1):
            self.join(number)
            assert self.until(lambda n=number: self.is_member(n), 5), f"s{number} did not join"  # type: ignore[misc]
        self.run(2)
        assert [self.status(n).status for n in range(1, size + 1)] == ["cluster member"] * size
        return self

    # -- time ------------------------------------------------------------------------------------------------------

    def run(self, seconds: float) -> None:
        self.clock.run_until(self.clock.now + round(seconds * SECOND))

    def until(self, condition: Callable[[], bool], seconds: float) -> bool:
        return self.clock.run_while(lambda: not condition(), round(seconds * SECOND))

    # -- queries ------------------------------------------------------------------------------------------------------

    def status(self, number: int) -> ServerStatus:
        status = self.processes[number].status()
        assert status is not None, f"s{number}: {self.processes[number].error}"
        return status

    def is_member(self, number: int) -> bool:
        return self.status(number).status == "cluster member"

    def role(self, number: int) -> str:
        return self.status(number).role

    def leaders(self) -> list[int]:
        return [number for number, process in self.processes.items() if process.is_leader]

    def leader(self) -> int:
        (number,) = self.leaders()
        return number

    def members(self, number: int) -> list[int]:
        """Return the numbers of the servers in this server's configuration."""
        addresses = self.processes[number].configuration().values()
        return sorted(int(a.split(":")[1].rpartition(".")[2]) for a in addresses)

    def rows(self, number: int) -> tuple[str, ...] | None:
        return self.processes[number].rows()

    # -- faults and writes --------------------------------------------------------------------------------------------

    def isolate(self, number: int) -> None:
        for other in range(1, 10):
            if other != number:
                self.partition([number], [other])

    def partition(self, side: list[int], other: list[int]) -> None:
        for a in side:
            for b in other:
                self.network.cut(host(a), host(b))
                self.network.cut(host(b), host(a))

    def write(self, number: int, data: str) -> list[bool | None]:
        """Start a write through this server, and return a list that receives the result when the write ends."""
        results: list[bool | None] = []

        def done(committed: bool | None) -> None:
            results.append(committed)
            if committed:
                self.acknowledged.append(data)

        self.processes[number].execute(data, done)
        return results

    def write_and_wait(self, number: int, data: str, seconds: float = 5) -> bool:
        results = self.write(number, data)
        self.until(lambda: bool(results), seconds)
        return results == [True]
