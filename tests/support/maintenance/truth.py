"""Compare the answer of ``check stop`` with what happens when the nodes are stopped in the simulator.

Run ``python -m tests.support.maintenance.truth --count 2000`` to print the totals.

The truth does not use views or statuses. It reads the simulator's processes and files, and a client's writes.
"""

import argparse
import random
import sys
from collections import Counter
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness import executors
from harness.cluster import CENTRAL, DATABASES, Database, Versions
from harness.cluster.client_history import History
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import OvnswapError
from harness.procedures.stop.live import check_live_stop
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
class Effect:
    """The consequences of a stop. Each description is "" if that problem did not occur."""

    harm: str
    """A loss of quorum, a stall without ovn-northd's back-off, or a member that did not start again."""
    stall_with_backoff: str
    lost_rows: frozenset[str]


@dataclass(frozen=True)
class Comparison:
    """The answer of ``check stop`` for one state, and the effect of the stop."""

    reason: str
    """The ID of the first check that refused the stop, or "" if the stop was allowed."""
    effect: Effect

    @property
    def is_allowed(self) -> bool:
        return not self.reason


def choose_state(seed: int) -> dict[str, Any]:
    """Return a random cluster, the events that disturb it, and the nodes to stop."""
    rng = random.Random(seed)
    members = rng.choice((1, 2, 3, 3, 3, 3, 3, 4, 5, 5))
    versions = rng.choice((V1_16_2, V1_13_OVS_3_1))
    names = ClusterSpec(members=members, versions=V1_13_OVS_3_1).node_names()[:members]
    events = []
    for _ in range(rng.choice((0, 1, 1, 1, 2, 2, 3))):
        kind = rng.choice((*(fault.value for fault in NODE_FAULTS), *OTHER_EVENTS))
        node, other = rng.choice(names), rng.choice(names)
        events.append({"kind": kind, "node": node, "other": other, "pause": rng.choice((3, 8, 15, 30, 70, 200))})
    return {
        "members": members,
        "versions": {"kubernetes": versions.kubernetes, "kube_ovn": versions.kube_ovn, "ovs": versions.ovs},
        "events": events,
        "stop": rng.sample(names, 2 if members > 1 and rng.random() < 0.15 else 1),
    }


def describe_state(state: dict[str, Any]) -> str:
    events = "; ".join(f"{event['kind']} {event['node']}, {event['pause']} s" for event in state["events"])
    return f"{state['members']} members; {events or 'healthy'}; stop {', '.join(state['stop'])}"


def compare(state: dict[str, Any], *, seed: int) -> Comparison:
    """Run ``check stop`` in ``state``, then stop the nodes whatever it answers. ``seed`` selects the schedule."""
    stored = state["versions"]
    versions = Versions(tuple(stored["kubernetes"]), stored["kube_ovn"], stored["ovs"])
    spec = ClusterSpec(members=state["members"], spares=1, versions=versions)
    with closing(executors.create("sim", spec, Tape(seed=seed))) as lab:
        lab.client().start()
        lab.sleep(5)
        for event in state["events"]:
            with suppress(OvnswapError):  # An earlier event may have made this one impossible.
                _disturb(lab, event["kind"], event["node"], other=event["other"])
            lab.sleep(event["pause"])
        reason = next((check.id for check in check_live_stop(lab, state["stop"]) if check.verdict == "refused"), "")
        return Comparison(reason, _reboot(lab, state["stop"]))


def _disturb(lab, event: str, node: str, *, other: str) -> None:
    if event not in OTHER_EVENTS:
        lab.inject(Fault(FaultKind(event), (node,)))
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


def _reboot(lab, stopping: list[str]) -> Effect:
    machines = [machine for name in stopping if _has_active_server(machine := lab.machines.hosts[name])]
    servers = [(machine, db, machine.disks[db].header.sid) for machine in machines for db in machine.disks]
    oracle, started = FileOracle(lab), lab.now()
    lost_before = _find_lost_rows(oracle, lab.client().history())
    lab.inject(Fault(FaultKind.NODE_DOWN, tuple(stopping)))
    lab.sleep(DOWNTIME)
    history = lab.client().stop()
    del lab.sleep  # The oracle's clock is slow, and is no longer needed.
    if oracle.seconds_without_quorum:
        harm = f"no quorum for {oracle.seconds_without_quorum:.0f} s"
    else:
        harm = _describe_stall(history.without_backoff(), since=started)
    if not harm:
        lab.inject(Fault(FaultKind.NODE_UP, tuple(stopping)))
        has_all_files = len(servers) == len(machines) * len(DATABASES)
        if not (has_all_files and _wait_for_servers(lab, servers)):
            harm = "a member did not start again from its files"
    return Effect(harm, _describe_stall(history, since=started), _find_lost_rows(oracle, history) - lost_before)


def _describe_stall(history: History, *, since: float) -> str:
    for database in DATABASES:
        stall = max(end - max(start, since) for start, end in history.gaps(database))
        if stall > MAX_STALL:
            return f"{database} stalled for {stall:.0f} s"
    return ""


def _find_lost_rows(oracle: FileOracle, history: History) -> frozenset[str]:
    return frozenset(f"{db}: {row}" for db in DATABASES for row in oracle.find_lost_rows(db, history.acknowledged(db)))


def _wait_for_servers(lab, servers) -> bool:
    for _ in range(round(RETURN_TIME / 30)):
        lab.sleep(30)
        if all(_is_running(*server) for server in servers):
            return True
    return False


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
        state = choose_state(seed)
        result = compare(state, seed=seed)
        harm = result.effect.harm
        if options.with_backoff and not harm:
            harm = result.effect.stall_with_backoff
        kind = {(True, True): "wrong yes", (True, False): "right yes", (False, True): "right no"}.get(
            (result.is_allowed, bool(harm)), "unnecessary no"
        )
        totals[kind] += 1
        reasons[result.reason] += kind == "unnecessary no"
        if kind == "wrong yes" or (options.v and kind == "unnecessary no"):
            print(f"{kind}: seed {seed}: {describe_state(state)}: {harm or 'no harm'}", flush=True)
    print(dict(totals))
    print("unnecessary refusals by reason:", dict((+reasons).most_common()))
    return int(totals["wrong yes"] > 0)


if __name__ == "__main__":
    sys.exit(main())
