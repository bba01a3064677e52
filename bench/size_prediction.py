"""Predict the pauses that ``bench.large_database`` measures, with the simulator.

Run ``python bench/size_prediction.py NB_MIB SB_MIB``. Like the client of that benchmark, the one here writes directly
to both databases through every server. The columns "plan" are the stalls that ``ovnswap plan`` prints. Its stall of sb
is the time that a change in nb needs to reach sb.
"""

import argparse
from contextlib import closing
from functools import partial
from itertools import pairwise

from harness.cluster import DATABASES, Database, Versions
from harness.cluster.sizes import DatabaseSizes
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import guarded
from harness.rehearsal.durations import estimate_durations
from harness.rehearsal.lab_setup import apply_initial_faults
from harness.runner import run
from harness.tape import Tape

WRITE_INTERVAL_US = 500_000
OLD, NEW = "kube-ovn-control-plane2", "kube-ovn-control-plane4"


class DirectClient:
    """A client that keeps one write in flight on each server, and records when writes are committed."""

    def __init__(self, lab: SimulatedExecutor) -> None:
        self._lab = lab
        self._waiting = set()
        self._times = {database: [lab.now()] for database in DATABASES}
        self._write(0)

    def _write(self, number: int) -> None:
        for database in DATABASES:
            for machine, server in self._lab.machines.servers(database):
                if server not in self._waiting and server.connected and not server.is_busy:
                    self._waiting.add(server)
                    server.execute(f"{machine.name}-{database}-{number}", partial(self._finish, database, server))
        self._lab.machines.world.clock.call_later(WRITE_INTERVAL_US, self._write, number + 1)

    def _finish(self, database: Database, server: object, is_committed: bool | None) -> None:
        self._waiting.remove(server)
        if is_committed:
            self._times[database].append(self._lab.now())

    def longest_stall(self, database: Database) -> float:
        return max(after - before for before, after in pairwise([*self._times[database], self._lab.now()]))


def predict(spec: ClusterSpec) -> list[float]:
    """Return the plan's stalls, the direct stalls, the new terms of sb and the duration of one replacement."""
    with closing(SimulatedExecutor(spec, Tape(seed=None))) as lab:
        apply_initial_faults(lab, spec)
        lab.sleep(60)
        view = lab.view()
        plan = guarded.replace(view, OLD, NEW)
        client, started = DirectClient(lab), lab.now()
        run(lab, plan)
        terms = lab.view().leader(Database.SB)[1].term - view.leader(Database.SB)[1].term
        direct = [client.longest_stall(database) for database in DATABASES]
        return [*estimate_durations(plan, view).longest_stalls, *direct, terms, lab.now() - started]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("nb", type=int, help="the size of nb's file in MiB")
    parser.add_argument("sb", type=int, help="the size of sb's file in MiB")
    parser.add_argument("--election-timer", type=int, default=5000, help="the election timer in milliseconds")
    options = parser.parse_args()
    print("| OVS | Old member | Plan: nb | Plan: sb | Direct: nb | Direct: sb | New terms in sb | Seconds |")
    print("|---|---|---:|---:|---:|---:|---:|---:|")
    for ovs in ("3.1.0", "3.5.0"):
        for state, down in (("live", ()), ("dead", (OLD,))):
            versions, sizes = Versions((1, 30), "v1.13.15", ovs), DatabaseSizes(options.nb, options.sb)
            spec = ClusterSpec(3, 1, versions, options.election_timer, down=down, sizes=sizes)
            print(f"| {ovs} | {state} | {' | '.join(f'{round(value, 1):g}' for value in predict(spec))} |", flush=True)


if __name__ == "__main__":
    main()
