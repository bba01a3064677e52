"""An independent judge of a simulated run, which reads only the simulator's processes and files.

It uses no statuses, views, events or invariants. It inspects every process after each event of the simulator's clock.
"""

SECOND = 1_000_000


class FileOracle:
    """A watcher that takes over the clock of the simulated ``lab``, and measures the time without quorum."""

    def __init__(self, lab) -> None:
        self.seconds_without_quorum = 0.0
        self._lab = lab
        self._clock = lab.machines.world.clock
        self._machines = list(lab.machines.hosts.values())
        self._clusters = {db: disk.header.cid for machine in self._machines for db, disk in machine.disks.items()}
        self._files: dict[object, tuple[object, int, list]] = {}
        lab.sleep = self._sleep

    def _sleep(self, seconds: float) -> None:
        clock = self._clock
        end = clock.now + round(seconds * SECOND)
        self._lab._cached_view = None
        while True:
            until = min(clock._heap[0][0], end) if clock._heap else end
            if until > clock.now and not all(map(self._has_quorum, self._clusters)):
                self.seconds_without_quorum += (until - clock.now) / SECOND
            clock.run_until(until)
            if until == end:
                return

    def _has_quorum(self, database) -> bool:
        """Check whether a majority of the newest configuration in a running server's file is running."""
        processes = [machine.servers.get(database) for machine in self._machines]
        files = [process.disk for process in processes if process and process.state and not process.paused]
        files = [file for file in files if file.header.cid == self._clusters[database]]
        running = {file.header.sid for file in files}
        _, members = max(map(self._read_configuration, files), default=(0, set()), key=lambda pair: pair[0])
        return 2 * len(members & running) > len(members)

    def _read_configuration(self, file) -> tuple[int, set[str]]:
        """Return the length of the file's log and its last configuration. Only new records are read."""
        header, count, entries = self._files.get(file, (None, 0, []))
        if header is not file.header or count > len(file.records):
            count, entries = 0, [(file.header.prev_index, {sid for sid, _ in file.header.servers})]
        for record in file.records[count:]:
            if hasattr(record, "entry"):
                while len(entries) > 1 and entries[-1][0] >= record.position:
                    entries.pop()
                servers = record.entry.servers
                entries.append((record.position, entries[-1][1] if servers is None else set(servers)))
        self._files[file] = file.header, len(file.records), entries
        return entries[-1]

    def find_lost_rows(self, database, acknowledged) -> set[str]:
        """Return the ``acknowledged`` rows that are in none of the files from which a server could start."""
        stored = set()
        for file in (machine.disks[database] for machine in self._machines if database in machine.disks):
            log: dict[int, str | None] = {}
            for record in file.records:
                if getattr(record, "note", "") == "left":
                    break
                if hasattr(record, "entry"):
                    if record.position in log:
                        log = {index: data for index, data in log.items() if index < record.position}
                    log[record.position] = record.entry.data
            else:
                stored |= {*file.header.data, *log.values()}
        return set(acknowledged) - stored
