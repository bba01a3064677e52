"""Compare the answer of ``check stop`` with what happens when the nodes are stopped in the simulator.

Run ``python -m tests.support.maintenance.truth --count 2000`` to print the totals.

The truth does not use views or statuses. It reads the simulator's processes and files, and a client's writes.
"""

from __future__ import annotations

import argparse
import random
import sys
from collections import Counter
from contextlib import closing, suppress
from dataclasses import dataclass

from harness import executors
from harness.cluster import CENTRAL, DATABASES, Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import EXAMPLE_VERSIONS, TODAY, ClusterSpec
from harness.errors import OvnswapError
from harness.procedures._node_stop import check_live_stop
from harness.tape import Tape
from tests.support.generated.oracle import FileOracle

DOWNTIME = 90.0
RETURN_TIME = 420.0
"""The time that a rebooted member gets to start, in seconds. It covers the kubelet's longest back-off."""
MAX_STALL = 30.0
"""The longest write stall that counts as keeping quorum, in seconds. It allows several elections on slow links.

As in a rehearsal, it excludes ovn-northd's back-off by default, during which both databases accept writes.
"""

NODE_FAULTS = (
    *(FaultKind.CRASH, FaultKind.STOP, FaultKind.NODE_DOWN, FaultKind.PAUSE, FaultKind.PARTITION, FaultKind.ONE_WAY),
    *(FaultKind.NB_CUT, FaultKind.SB_CUT, FaultKind.DELAY, FaultKind.WIPE, FaultKind.NB_DAMAGED, FaultKind.SB_DAMAGED),
    *(FaultKind.DISK_FULL, FaultKind.SLOW_DISK, FaultKind.SLOW_START, FaultKind.SAYS_READY, FaultKind.SAYS_UNREADY),
)
OTHER_EVENTS = ("bridge", "reboot", "disk was full", "delete pod", "unlabel", "kick", "unlist", "rollout", "scale down")


@dataclass(frozen=True)
class Comparison:
    """The answer for one random state, and the harm that the stop did. ``harm`` is "" if it did none."""

    seed: int
    state: str
    is_allowed: bool
    harm: str
    reason: str = ""
    """The ID of the first check that refused the stop."""


def compare(seed: int, *, with_backoff: bool = False) -> Comparison:
    choice = random.Random(seed)
    members = choice.choice((1, 2, 3, 3, 3, 3, 3, 4, 5, 5))
    spec = ClusterSpec(members=members, spares=1, versions=choice.choice((TODAY, EXAMPLE_VERSIONS)))
    with closing(executors.create("sim", spec, Tape(seed=seed))) as lab:
        names = list(spec.node_names()[:members])
        lab.client().start()
        lab.sleep(5)
        events = []
        for _ in range(choice.choice((0, 1, 1, 1, 2, 2, 3))):
            event, node = choice.choice((*NODE_FAULTS, *OTHER_EVENTS)), choice.choice(names)
            with suppress(OvnswapError):  # An earlier event may have made this one impossible.
                _disturb(lab, event, node, choice.choice(names))
            lab.sleep(pause := choice.choice((3, 8, 15, 30, 70, 200)))
            events.append(f"{getattr(event, 'value', event)} {node}, {pause} s")
        stopping = choice.sample(names, 2 if members > 1 and choice.random() < 0.15 else 1)
        reason = next((check.id for check in check_live_stop(lab, stopping) if check.verdict == "refused"), "")
        state = f"{members} members; {'; '.join(events) or 'healthy'}; stop {', '.join(stopping)}"
        return Comparison(seed, state, not reason, _stop_and_find_harm(lab, stopping, with_backoff), reason)


def _disturb(lab, event, node: str, other: str) -> None:
    if isinstance(event, FaultKind):
        lab.inject(Fault(event, (node,)))
    elif event == "bridge" and other != node:
        lab.inject(Fault(FaultKind.BRIDGE, (node, other)))
    elif event in ("reboot", "disk was full"):
        start, end = (
            (FaultKind.NODE_DOWN, FaultKind.NODE_UP) if event == "reboot" else (FaultKind.DISK_FULL, FaultKind.MEND)
        )
        lab.inject(Fault(start, (node,)))
        lab.sleep(60 if event == "reboot" else 4)
        lab.inject(Fault(end, (node,)))
    elif event == "delete pod" and (pod := lab.view().central_pod(node)) is not None:
        lab.delete_pod(pod.name)
    elif event == "unlabel":
        lab.label_node(node, lab.spec.label[0], None)
    elif event == "kick" and (leader := lab.view().leader(Database.NB)) is not None:
        for entry in leader[1].entry_at(lab.spec.address(node)):
            lab.kick(Database.NB, leader[0], entry.sid4)
    elif event == "unlist":
        remaining = [address for address in lab.view().node_ips if address != lab.spec.address(node)]
        lab.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(remaining or ["192.0.2.1"]))
    elif event == "rollout":
        lab.restart_rollout("Deployment", CENTRAL)
    elif event == "scale down":
        lab.scale(CENTRAL, lab.spec.members - 1)


def _stop_and_find_harm(lab, stopping: list[str], with_backoff: bool) -> str:
    """Reboot the nodes, and return what went wrong, or "" if quorum held and the running members came back."""
    machines = [machine for name in stopping if _has_active_server(machine := lab.machines.hosts[name])]
    servers = [(machine, db, machine.disks[db].header.sid) for machine in machines for db in machine.disks]
    oracle, started = FileOracle(lab), lab.now()
    lab.inject(Fault(FaultKind.NODE_DOWN, tuple(stopping)))
    lab.sleep(DOWNTIME)
    history = lab.client().stop()
    if not with_backoff:
        history = history.without_backoff()
    if oracle.seconds_without_quorum:
        return f"no quorum for {oracle.seconds_without_quorum:.0f} s"
    for database in DATABASES:
        stall = max(end - max(start, started) for start, end in history.gaps(database))
        if stall > MAX_STALL:
            return f"{database} stalled for {stall:.0f} s"
    del lab.sleep  # The oracle's clock is slow, and is no longer needed.
    lab.inject(Fault(FaultKind.NODE_UP, tuple(stopping)))
    for _ in range(round(RETURN_TIME / 30)):
        lab.sleep(30)
        if len(servers) == len(machines) * len(DATABASES) and all(_is_running(*server) for server in servers):
            return ""
    return "a member did not start again from its files"


def _has_active_server(machine) -> bool:
    return any(process.state is not None and not process.paused for process in machine.servers.values())


def _is_running(machine, database: Database, server_id: str) -> bool:
    process = machine.servers.get(database)
    return process is not None and process.state is not None and process.disk.header.sid == server_id


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=200)
    parser.add_argument("-v", action="store_true", help="also list the unnecessary refusals")
    parser.add_argument("--with-backoff", action="store_true", help="count ovn-northd's back-off as a stall")
    options = parser.parse_args()
    totals, reasons = Counter(), Counter()
    for seed in range(options.first, options.first + options.count):
        result = compare(seed, with_backoff=options.with_backoff)
        kind = {(True, True): "wrong yes", (True, False): "right yes", (False, True): "right no"}.get(
            (result.is_allowed, bool(result.harm)), "unnecessary no"
        )
        totals[kind] += 1
        reasons[result.reason] += kind == "unnecessary no"
        if kind == "wrong yes" or (options.v and kind == "unnecessary no"):
            print(f"{kind}: seed {seed}: {result.state}: {result.harm or 'no harm'}", flush=True)
    print(dict(totals))
    print("unnecessary refusals by reason:", dict((+reasons).most_common()))
    return int(totals["wrong yes"] > 0)


if __name__ == "__main__":
    sys.exit(main())
