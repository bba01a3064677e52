"""Faults to inject into the kind cluster during a step. The faults for the leader heal automatically."""

import subprocess
import threading
from collections.abc import Callable

from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.executors.backend import ApiRequestError
from harness.executors.kind.executor import KindExecutor
from scenarios import support

FaultInjector = Callable[[KindExecutor], None]


def _leader(lab: KindExecutor) -> str:
    return support.leader(lab, Database.NB)


def delete_leader_pod(lab: KindExecutor) -> None:
    pod = lab.view().central_pod(_leader(lab))
    if pod is not None:
        try:
            lab.api.request("core", "delete_namespaced_pod", pod.name, lab.installation.namespace)
        except ApiRequestError as failure:
            if failure.status != 404:  # The rollout may have deleted the pod already.
                raise


def kill_leader_servers(lab: KindExecutor) -> None:
    lab.inject(Fault(FaultKind.CRASH, (_leader(lab),)))


def _inject_temporarily(lab: KindExecutor, begin: FaultKind, end: FaultKind, seconds: float) -> None:
    node = _leader(lab)
    lab.inject(Fault(begin, (node,)))
    healed = Fault(end, () if end is FaultKind.HEAL else (node,))
    lab.arm(FaultPlan((TimedFault(seconds, healed),)))


def pause_leader_node(lab: KindExecutor) -> None:
    """Freeze the node, including its API server, etcd and kubelet, so that requests and execs time out."""
    _inject_temporarily(lab, FaultKind.PAUSE, FaultKind.RESUME, 25.0)


def stop_leader_node(lab: KindExecutor) -> None:
    """Power off the nb leader's node, which is also a control plane node, for 30 seconds."""
    _inject_temporarily(lab, FaultKind.NODE_DOWN, FaultKind.NODE_UP, 30.0)


def partition_leader(lab: KindExecutor) -> None:
    _inject_temporarily(lab, FaultKind.PARTITION, FaultKind.HEAL, 30.0)


def partition_leader_one_way(lab: KindExecutor) -> None:
    _inject_temporarily(lab, FaultKind.ONE_WAY, FaultKind.HEAL, 30.0)


def drop_some_leader_packets(lab: KindExecutor) -> None:
    _inject_temporarily(lab, FaultKind.LOSS, FaultKind.HEAL, 30.0)


def partition_leader_from_follower(lab: KindExecutor) -> None:
    """Block the traffic between the leader and one follower. Both can still reach the third member."""
    leader = _leader(lab)
    other = next(pod.node for pod in lab.view().pods_of("ovn-central") if pod.node not in (leader, None))
    lab.inject(Fault(FaultKind.BRIDGE, (leader, str(other))))
    lab.arm(FaultPlan((TimedFault(30.0, Fault(FaultKind.HEAL)),)))


def suspend_leader_servers(lab: KindExecutor) -> None:
    """Suspend the leader's ovsdb-server processes for 25 seconds, so that commands such as a kick time out."""
    node = _leader(lab)
    script = "p=$(pidof ovsdb-server); kill -STOP $p; sleep 25; kill -CONT $p"
    command = ["docker", "exec", node, "sh", "-c", script]
    threading.Thread(target=subprocess.run, args=(command,), kwargs={"check": False}, daemon=True).start()


def wipe_node(lab: KindExecutor, node: str) -> bool:
    """Delete the content of the database directory while the server runs."""
    return lab.inject(Fault(FaultKind.WIPE, (node,)))


FAULT_INJECTORS: dict[str, FaultInjector] = {
    "the leader's pod deleted": delete_leader_pod,
    "the leader's servers killed": kill_leader_servers,
    "the leader's node paused": pause_leader_node,
    "the leader cut off": partition_leader,
    "the leader's servers stopped": suspend_leader_servers,
    "the leader silenced": partition_leader_one_way,
    "the leader's links lossy": drop_some_leader_packets,
    "the leader and a follower parted": partition_leader_from_follower,
    "the leader's node without power": stop_leader_node,
}
