"""Keep simulated servers busy for as long as real servers would be with databases of a given size."""

from dataclasses import dataclass
from functools import partial

from fake_raft import Process
from harness.cluster import Database
from harness.cluster.costs import CostProfile
from harness.cluster.sizes import DatabaseSizes

_US_PER_SECOND = 1_000_000

YIELD_SHARE_OF_TIMER = 1.1 / 3
"""The fraction of the election timer after which a long operation runs Raft, if it can (``raft_run`` in raft.c)."""

TIMED_SHARE_OF_LOAD = 0.5
"""The fraction of a server's start during which its election timer already runs.

The server first parses its file, then starts the timer, and then builds the rows (``open_db`` in
ovsdb/ovsdb-server.c). If the timer expires meanwhile, it starts an election before it has contacted the leader.
"""

STORING_SHARE_OF_JOIN = 0.5
"""The estimated fraction of a join in which the server parses and stores the snapshot, before it builds the rows.

Its file has not joined until then, which fails the probes of some Kube-OVN releases. The model stores a snapshot as
soon as it arrives, so it spends this time before the server asks to join.
"""


@dataclass(frozen=True, slots=True)
class SizeModel:
    """The sizes of the databases, and the costs of the simulated OVS release."""

    sizes: DatabaseSizes
    costs: CostProfile

    def load_seconds(self, database: Database) -> float:
        """Return the time from the start of a server until it accepts connections."""
        return self.costs.load * self.sizes.of(database)

    def timer_head_start_us(self, database: Database) -> int:
        """Return the time for which the election timer has run when a server has finished loading."""
        return round(self.load_seconds(database) * TIMED_SHARE_OF_LOAD * self.costs.blocking_share * _US_PER_SECOND)

    def parse_seconds(self, database: Database) -> float:
        """Return the time that ovn-northd needs to read a downloaded database."""
        return self.costs.northd_parse * self.sizes.of(database)

    def recompute_seconds(self) -> float:
        return self.costs.northd_recompute * self.sizes.sb

    def catch_up_seconds(self) -> float:
        return self.costs.northd_catch_up * self.sizes.sb

    def attach(self, server: Process, database: Database) -> None:
        """Make each snapshot that ``server`` receives occupy both that server and the sender."""
        server.on_snapshot = partial(self._transfer_snapshot, server, database)
        if server.disk.joining:
            seconds = self.costs.install_snapshot * STORING_SHARE_OF_JOIN * self.sizes.of(database)
            server.occupy(round(seconds * _US_PER_SECOND))

    def _transfer_snapshot(self, receiver: Process, database: Database, sender: Process) -> None:
        self._occupy(sender, database, self.costs.send_snapshot)
        share = 1 - STORING_SHARE_OF_JOIN if receiver.disk.joining else 1.0
        self._occupy(receiver, database, self.costs.install_snapshot * share)

    def compact(self, server: Process, database: Database) -> None:
        self._occupy(server, database, self.costs.compaction)

    def dump(self, server: Process, database: Database) -> float:
        """Occupy ``server`` with ``ovsdb-client backup``, and return the seconds until it replies."""
        return self._occupy(server, database, self.costs.dump)

    def download(self, server: Process, database: Database) -> float:
        """Occupy ``server`` with sending all rows to an ovn-northd, and return the seconds until it replies."""
        return self._occupy(server, database, self.costs.download)

    def _occupy(self, server: Process, database: Database, seconds_per_mib: float) -> float:
        """Queue an operation in the slices between which the server runs Raft, and return the seconds until it ends."""
        if (state := server.state) is None:
            return 0.0
        remaining_us = round(seconds_per_mib * self.sizes.of(database) * _US_PER_SECOND)
        interval_us = round(state.timer * 1000 * YIELD_SHARE_OF_TIMER)
        slice_us = max(interval_us, round(remaining_us * self.costs.blocking_share))
        ends_in_us = 0
        while remaining_us > 0:
            ends_in_us = server.occupy(min(slice_us, remaining_us))
            remaining_us -= slice_us
            slice_us = interval_us
        return ends_in_us / _US_PER_SECOND
