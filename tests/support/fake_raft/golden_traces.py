"""Golden traces of fake_raft: a random sequence of operations for each seed, and hashes of the resulting events.

Optimizations must not change these hashes. If you change the simulator's behavior on purpose, regenerate them with
``python -m tests.support.fake_raft.golden_traces`` and mention this in the commit message.

The names of the operation functions are part of the hashes, so do not rename them.
"""

import hashlib
import json
import random
from collections.abc import Callable

from fake_raft import OVS_3_1, OVS_3_5, OVS_NEWEST, Process, StartRefused
from fake_raft.disk import Record
from tests.support.fake_raft.cluster import Cluster, host, sid
from tests.support.paths import RECORDINGS_DIR

GOLDEN = RECORDINGS_DIR / "golden_traces.json"
SEEDS = range(54)
PROFILES = (OVS_3_1, OVS_3_5, OVS_NEWEST)


class TraceHash:
    """A running hash of timestamped lines. ``count`` is the number of lines."""

    def __init__(self) -> None:
        self.digest = hashlib.sha256()
        self.count = 0
        self.now: Callable[[], int] = lambda: 0

    def add(self, *values: object) -> None:
        self.count += 1
        self.digest.update(f"{self.now()} {values}\n".encode())

    def hash(self) -> str:
        return self.digest.hexdigest()[:24]


class LoggedChoices:
    """A seeded choice source that logs each choice. It picks at random with probability ``often``, otherwise 0."""

    def __init__(self, seed: int, notes: TraceHash, often: float) -> None:
        self._random = random.Random(seed)
        self._notes = notes
        self._often = often

    def choose(self, name: str, n: int) -> int:
        value = self._random.randrange(n) if self._random.random() < self._often else 0
        self._notes.add("choice", name.partition(": ")[0], n, value)  # Omit the suffix that names the server.
        return value


class Run:
    """The random run for one seed. If ``watched`` is true, every network message is hashed too."""

    def __init__(self, seed: int, *, watched: bool) -> None:
        self.random = random.Random(1000 + seed)
        self.notes = TraceHash()
        self.messages = TraceHash()
        is_fault_free = seed % 3 == 0  # A third of the runs have no faults. They cover several sizes and releases.
        choices = LoggedChoices(seed, self.notes, 0.05 if is_fault_free else 0.6)
        self.cluster = Cluster(PROFILES[seed // 18 % 3], choices, timer=(1000, 1000, 3000, 700)[seed % 4])
        self.notes.now = self.messages.now = lambda: self.cluster.clock.now
        if watched:
            self.cluster.network.drop = self.record_message
        self.size = (3, 3, 5, 1, 4, 7)[seed // 3 % 6]
        self.steps = 40 if is_fault_free else 60
        self.faults = not is_fault_free

    def record_message(self, source: str, target: str, message: object) -> bool:
        self.messages.add(source, target, message)
        return False

    def play(self) -> Run:
        cluster, rng = self.cluster, self.random
        cluster.create(1)
        cluster.run(rng.random())
        for number in range(2, self.size + 1):
            cluster.join(number)
            cluster.run(rng.random() * 4)
        operations = (*NORMAL_OPERATIONS, *FAULTS) if self.faults else NORMAL_OPERATIONS
        for step in range(self.steps):
            operation = rng.choice(operations)
            number = rng.choice(list(cluster.processes))
            self.notes.add(step, operation.__name__, number)
            operation(self, number)
            self.pause()
        self.sample_state("the end")
        return self

    def pause(self) -> None:
        """Advance the clock, sampling the state at random times during the interval and at its end."""
        cluster, rng = self.cluster, self.random
        seconds = rng.choice((0.0003, 0.0007, 0.05, 0.5, 2.0, 5.0 if self.faults else 20.0)) * rng.random()
        for _ in range(rng.randrange(3)):
            cluster.clock.call_later(round(rng.random() * seconds * 1_000_000), self.sample_state, "inside")
        if rng.random() < 0.2:
            end = cluster.clock.now + round(seconds * 1_000_000)
            cluster.clock.run_while(
                lambda: cluster.clock.now < end and not cluster.processes[min(cluster.processes)].is_leader,
                round(seconds * 1_000_000),
            )
        else:
            cluster.run(seconds)
        self.sample_state("after")

    def sample_state(self, when: str) -> None:
        """Add the current observable state of every server to the trace."""
        self.notes.add(when, self.cluster.network.messages)
        for number, process in self.cluster.processes.items():
            self.notes.add(number, *observable_state(process))


def observable_state(process: Process) -> tuple[object, ...]:
    disk = process.disk
    return (
        *(process.alive, process.paused, process.death, process.error, process.is_leader, process.connected),
        *(process.term, process.rows(), process.can_serve_reads, process.configuration(), process.probe_ms),
        *(process.status(), disk.header, [record_fields(record) for record in disk.records], disk.synced),
    )


def record_fields(record: Record) -> tuple[object, ...]:
    """Return a record's type and set fields, so that adding an optional field does not change the hashes."""
    return (type(record).__name__, *(field for field in record if field is not None))


# -- normal operations ------------------------------------------------------------------------------------------------


def write(run: Run, number: int) -> None:
    row = f"row {run.random.randrange(10**6)}"
    run.cluster.processes[number].execute(row, lambda committed: run.notes.add("answer", row, committed))


def nothing(_run: Run, _number: int) -> None:
    return


def compact(run: Run, number: int) -> None:
    # Skip joining servers. Compaction crashes them, which would soon leave a small cluster with no servers.
    if run.cluster.processes[number].rows() is not None:
        run.notes.add(run.cluster.processes[number].compact())


def transfer(run: Run, number: int) -> None:
    run.notes.add(run.cluster.processes[number].transfer_leadership())


def change_timer(run: Run, number: int) -> None:
    run.notes.add(run.cluster.processes[number].change_election_timer(run.random.choice((500, 1000, 1700, 2500))))


# -- faults and membership changes ------------------------------------------------------------------------------------


def kick(run: Run, number: int) -> None:
    victim = run.random.choice(list(run.cluster.processes))
    run.notes.add(run.cluster.processes[number].kick(sid(victim, run.cluster.lives[victim])))


def leave(run: Run, number: int) -> None:
    run.notes.add(run.cluster.processes[number].leave())


def join(run: Run, _number: int) -> None:
    cluster = run.cluster
    if len(cluster.processes) < 8:
        number = max(cluster.processes) + 1
        cluster.join(number, *sorted(run.random.sample(list(cluster.processes), min(2, len(cluster.processes)))))


def join_anew(run: Run, number: int) -> None:
    cluster = run.cluster
    if len(cluster.processes) > 1:
        cluster.processes[number].kill()
        cluster.run(0.01)
        cluster.join(number, *(other for other in cluster.processes if other != number))


def kill(run: Run, number: int) -> None:
    run.cluster.processes[number].kill()


def leave_politely(run: Run, number: int) -> None:
    run.cluster.processes[number].exit()


def start(run: Run, _number: int) -> None:
    for number, process in list(run.cluster.processes.items()):
        if not process.alive:
            try:
                run.cluster.start(number)
            except StartRefused as refused:
                run.notes.add(number, str(refused))


def pause(run: Run, number: int) -> None:
    run.cluster.processes[number].pause()


def unpause(run: Run, _number: int) -> None:
    for process in list(run.cluster.processes.values()):
        process.unpause()


def power_off(run: Run, number: int) -> None:
    run.cluster.network.host_down(host(number))


def power_on(run: Run, _number: int) -> None:
    for number in list(run.cluster.processes):
        run.cluster.network.host_up(host(number))
    start(run, 0)


def cut(run: Run, number: int) -> None:
    other = run.random.choice(list(run.cluster.processes))
    run.cluster.network.cut(host(number), host(other))


def isolate(run: Run, number: int) -> None:
    run.cluster.isolate(number)


def heal(run: Run, _number: int) -> None:
    run.cluster.network.heal()


NORMAL_OPERATIONS: tuple[Callable[[Run, int], None], ...] = (
    nothing,
    nothing,
    nothing,
    write,
    compact,
    transfer,
    change_timer,
)
FAULTS: tuple[Callable[[Run, int], None], ...] = (
    *(kick, leave, join, join_anew, kill, leave_politely, pause, power_off, cut, isolate),
    *(start, start, start, unpause, unpause, power_on, power_on, heal, heal),
)


def record() -> None:
    """Regenerate the golden trace file."""
    golden = {}
    for seed in SEEDS:
        run = Run(seed, watched=True).play()
        golden[str(seed)] = [run.notes.hash(), run.messages.hash()]
        print(seed, run.cluster.profile.name, run.size, run.notes.count, run.messages.count)
    GOLDEN.write_text(json.dumps(golden, indent=0) + "\n")


if __name__ == "__main__":
    record()
