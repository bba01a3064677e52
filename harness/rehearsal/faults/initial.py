"""Inject faults before a procedure starts, so that recovery procedures have a broken cluster to work on.

A temporary fault is still active when the procedure starts. After any other fault, the cluster has had time to react.

The initial fault ``old-files`` makes a spare node a former member that still has its database files.
"""

import ipaddress
import re
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, WaitTimeout
from harness.executor import Capability, LabExecutor
from harness.executors.setup_transfers import transfer_for_setup
from harness.rehearsal.faults.catalogue import FAULTS, MISCONFIGURATIONS, GateOrder, NamedFault, node_fault
lazy from harness.executors.fake_kubernetes import FakeKubeExecutor

OLD_FILES = "old-files"
LEADS = "leads"
"""The initial condition that makes a node the leader. Like ``OLD_FILES``, it leaves the cluster healthy."""
MIN_MEMBERS = 2
"""The size of the smallest cluster that keeps quorum if an additional member stops."""
JOIN_TIMEOUT = 300.0

SETTLE_SECONDS = 60.0
"""The simulated seconds that Kubernetes, Raft and the start script need to react to a fault."""

INITIAL_ROWS = 3
"""The number of rows written to both databases before the faults are injected."""

ADDRESS_OFFSET = 100
"""The number that the ``new-address`` fault adds to a node's IP address."""

_MIN_MEMBERS_FOR_ELECTION = 3
"""The size of the smallest cluster that can elect a leader while one member is partitioned."""


def faulty_nodes(spec: ClusterSpec) -> tuple[str, ...]:
    """Return the nodes whose initial faults degrade the cluster. Old files and the choice of a leader do not."""
    return tuple(node for fault, node in spec.begin if fault not in (OLD_FILES, LEADS))


def add_stopped_member(lab: LabExecutor, node: str) -> None:
    """Let the spare ``node`` join both databases, then stop its servers. The caller must kick them.

    Raises :class:`BadInput` if ``node`` cannot join, or if the lab does not simulate Kubernetes.
    """
    option = f"--initial-fault {OLD_FILES}@{node}"
    if not isinstance(lab, FakeKubeExecutor):
        raise BadInput(f"{option}: not supported by {lab.name}", todo="use --backend sim or ovsdb")
    view = lab.view()
    members = [member.name for member in view.labelled()]
    if node in members or len(members) < MIN_MEMBERS or health.all_problems(view):
        raise BadInput(
            f"{option}: {node} is not a spare node of a healthy cluster with at least {MIN_MEMBERS} members",
            why="the node must join the cluster and be kicked again",
            todo="choose a spare node, and list this fault before the other initial faults",
        )
    _run_until_joined(lab, node)


def _run_until_joined(lab: FakeKubeExecutor[Any], node: str) -> None:
    """Run ovn-central on ``node`` outside Kubernetes, so that the labels, NODE_IPS and other pods do not change."""
    with lab.guard():
        address = lab.machines.require_machine(node).address
        member = lab.kube.pods_of(CENTRAL)[0]
        # copy.copy() fails for the classes of the compiled simulator, and this package may not import the models.
        pod = type(member)(member.item, f"{CENTRAL}-former-member", member.template, member.controller)
        pod.node, pod.address = node, address
        pod.env = {**member.env, "NODE_IPS": f"{member.env['NODE_IPS']},{address}"}
        lab.machines.start(pod, lambda _code: None)

    def has_joined() -> bool:
        view = lab.view()
        is_member = all(address in health.member_hosts(view, database) for database in DATABASES)
        return is_member and lab.machines.containers[pod.name].serving

    try:
        lab.wait(has_joined, JOIN_TIMEOUT, f"{node} to join both databases")
        with lab.guard():
            write_header = lab.machines.leader_checker_hooks().write_header
            if write_header is not None:
                write_header(pod)
    finally:
        with lab.guard():
            lab.machines.kill(pod)


def _initial_fault(name: str, description: str, *actions: tuple[float, FaultKind]) -> NamedFault:
    """Define a fault that exists only before a procedure, so the gate never has to order it."""
    return node_fault(name, description, *actions, order=GateOrder.NORMAL)


_F = FaultKind
_RECOVERY_FAULTS = (
    *(
        _initial_fault(
            kind.value, f"the {db} file is corrupted and the servers are killed", (0.0, kind), (0.0, _F.CRASH)
        )
        for db, kind in zip(DATABASES, (_F.NB_DAMAGED, _F.SB_DAMAGED), strict=True)
    ),
    *(
        _initial_fault(
            kind.value, f"the {db} file is truncated and the servers are killed", (0.0, kind), (0.0, _F.CRASH)
        )
        for db, kind in zip(DATABASES, (_F.NB_TRUNCATED, _F.SB_TRUNCATED), strict=True)
    ),
    *(
        _initial_fault(
            f"{db}-deleted", f"the {db} file and its Raft header are moved aside, and the servers are killed"
        )
        for db in DATABASES
    ),
    _initial_fault("kicked", "the servers are kicked from nb and sb, and the pod keeps restarting"),
    _initial_fault("new-address", "the node restarts with a different IP address"),
    _initial_fault("node-deleted", "the node is powered off and its Node object is deleted", (0.0, _F.NODE_DOWN)),
    _initial_fault("retried-write", "the node loses the nb leadership during a write, which the client then retries"),
)

INITIAL_FAULTS = {
    **{name: fault for name, fault in FAULTS.items() if fault.operator_fault is None},
    **{fault.name: fault for fault in (*MISCONFIGURATIONS, *_RECOVERY_FAULTS)},
    OLD_FILES: _initial_fault(OLD_FILES, "the spare node is a former member and still has its database files"),
    LEADS: _initial_fault(LEADS, "the member leads nb and sb, or the spare node wins its first election in nb"),
}
"""The faults that can be injected before a procedure: all node faults, plus some that only a recovery can fix."""

_FAULT_AT_NODE = re.compile(r"(?P<fault>[a-z-]+)@(?P<node>[-.a-z0-9]+)")


def parse(text: str) -> tuple[str, str]:
    """Parse a string such as ``wipe@NODE`` into (fault, node). Raises :class:`BadInput` if it is invalid."""
    match = _FAULT_AT_NODE.fullmatch(text)
    if match is None:
        raise BadInput(f"invalid initial fault {text!r}", todo="use FAULT@NODE, as in --initial-fault wipe@NODE")
    if match["fault"] not in INITIAL_FAULTS:
        reason = "it is an operator fault, not a node fault" if match["fault"] in FAULTS else ""
        todo = f"choose from {', '.join(INITIAL_FAULTS)}"
        raise BadInput(f"unknown initial fault {match['fault']!r}", why=reason, todo=todo)
    return match["fault"], match["node"]


def inject_initial_faults(lab: LabExecutor, spec: ClusterSpec) -> None:
    """Inject the initial faults of ``spec`` in order, and wait for them to take effect.

    Raises :class:`BadInput` if a node does not exist or the lab does not support a fault.
    """
    if not spec.begin:
        return
    known = {node.name for node in lab.view().nodes}
    selected = [(INITIAL_FAULTS[fault], node) for fault, node in spec.begin]
    for named_fault, node in selected:
        if node not in known:
            todo = f"choose from {', '.join(sorted(known))}"
            raise BadInput(f"--initial-fault {named_fault.name}@{node}: node {node} not found", todo=todo)
        if missing := sorted(kind.value for kind in named_fault.kinds - lab.faults):
            raise BadInput(
                f"--initial-fault {named_fault.name}@{node}: "
                f"{lab.name} cannot inject {', '.join(missing)} on this machine"
            )
    client = lab.client()  # Write some rows, so that data loss is detectable.
    client.start()
    with suppress(WaitTimeout):
        lab.wait(
            lambda: len(client.history().acknowledged(Database.SB)) >= INITIAL_ROWS,
            SETTLE_SECONDS,
            "the initial rows to reach sb",
        )
    client.stop()
    if copies := [
        Fault(named_fault.setup_fault, (node,)) for named_fault, node in selected if named_fault.setup_fault is not None
    ]:
        for fault in copies:
            lab.inject(fault)
        for database in DATABASES:  # Change the leader, so that the saved file copies become outdated.
            if (pair := lab.view().leader(database)) is not None:
                transfer_for_setup(lab, database, pair[0])
        lab.wait(lambda: not health.all_problems(lab.view()), 2 * SETTLE_SECONDS, "leadership to move")
    for named_fault, node in selected:
        _inject(lab, named_fault, node)
    midpoints = [named_fault.duration / 2 for named_fault, _ in selected if named_fault.duration]
    lab.sleep(min([SETTLE_SECONDS, *midpoints]))


def _inject(lab: LabExecutor, fault: NamedFault, node: str) -> None:
    for delay, kind in fault.faults:
        nodes: tuple[str, ...] = () if kind is FaultKind.HEAL else (node,)
        if kind is FaultKind.BRIDGE:
            nodes = (node, next(other.name for other in lab.view().labelled() if other.name != node))
        if delay:
            lab.arm(FaultPlan((TimedFault(delay, Fault(kind, nodes)),)))
        else:
            # A node that is down from the start failed long ago, so its ovn-northd no longer holds the lock.
            lab.inject(Fault(kind, nodes, is_clean=True))
    if fault.name in _CUSTOM_INJECTORS:
        _CUSTOM_INJECTORS[fault.name](lab, node)


def _kick(lab: LabExecutor, node: str) -> None:
    def is_kicked(database: Database) -> bool:
        """Return whether the leader has removed the node's server. Kick the server if it is still a member."""
        view = lab.view()
        if (pair := view.leader(database)) is None or pair[1].change_pending:
            return False
        if entries := pair[1].entry_at(next(candidate.address for candidate in view.nodes if candidate.name == node)):
            lab.kick(database, pair[0], entries[0].address)
        return not entries

    for database in DATABASES:
        lab.wait(partial(is_kicked, database), 2 * SETTLE_SECONDS, f"{node} to be kicked from {database}")


def _remove_database(lab: LabExecutor, node: str, *, database: Database) -> None:
    lab.set_aside(node, (database.file, database.header))
    lab.inject(Fault(FaultKind.CRASH, (node,)))


def _readdress(lab: LabExecutor, node: str) -> None:
    if Capability.NODE_COMMANDS not in lab.capabilities:
        raise BadInput(
            f"--initial-fault new-address@{node}: not supported by {lab.name}", todo="use --backend sim or ovsdb"
        )
    old = next(candidate.address for candidate in lab.view().nodes if candidate.name == node)
    lab.readdress(node, str(ipaddress.ip_address(old) + ADDRESS_OFFSET))


def _retry_write(lab: LabExecutor, node: str) -> None:
    option = f"--initial-fault retried-write@{node}"
    if Capability.SIMULATED_SERVERS not in lab.capabilities:
        raise BadInput(f"{option}: not supported by {lab.name}", todo="use --backend sim")
    view = lab.view()
    members = [name for name, status in view.statuses(Database.NB) if status.is_member]
    if node not in members or len(members) < _MIN_MEMBERS_FOR_ELECTION or health.all_problems(view):
        raise BadInput(
            f"{option}: {node} is not a member of a healthy cluster with at least {_MIN_MEMBERS_FOR_ELECTION} members",
            why="the other members must elect a new leader",
            todo="choose a member, and list this fault before the other initial faults",
        )
    lab.retry_write(node)


def _leave_old_files(lab: LabExecutor, node: str) -> None:
    add_stopped_member(lab, node)
    _kick(lab, node)


def _choose_leader(lab: LabExecutor, node: str) -> None:
    option = f"--initial-fault {LEADS}@{node}"
    if Capability.SIMULATED_SERVERS not in lab.capabilities:
        raise BadInput(f"{option}: not supported by {lab.name}", todo="use --backend sim")
    if health.all_problems(lab.view()):
        raise BadInput(f"{option}: the cluster is not healthy", todo="list this fault before the other initial faults")
    lab.choose_leader(node)


_CUSTOM_INJECTORS: dict[str, Callable[..., None]] = {
    LEADS: _choose_leader,
    OLD_FILES: _leave_old_files,
    **{f"{database}-deleted": partial(_remove_database, database=database) for database in DATABASES},
    "kicked": _kick,
    "node-deleted": lambda lab, node: lab.delete_node(node),
    "new-address": _readdress,
    "retried-write": _retry_write,
}
