"""Labs that begin in trouble, so that a recovery has something to recover from.

A fault that would end by itself is still active when the command begins; of any other one the consequences are there.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from harness.cluster import DATABASES, Database, health
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.executor import LabExecutor, WaitTimeout
from harness.rehearsal.faults.catalogue import FAULTS, NamedFault

SETTLES = 60.0
"""Cluster seconds until Kubernetes, raft and the start script have reacted to a fault."""

ROWS = 3
"""Rows that are in both databases before anything goes wrong."""

NEW = 100
"""How far a new address is from the old one."""

_F = FaultKind
_DAMAGED = (
    *(
        NamedFault(kind.value, f"{db}'s file is overwritten and the servers killed", ((0.0, kind), (0.0, _F.CRASH)))
        for db, kind in zip(DATABASES, (_F.NB_DAMAGED, _F.SB_DAMAGED), strict=True)
    ),
    NamedFault("kicked", "its servers are kicked from nb and sb, and its pod goes on starting"),
    NamedFault("new-address", "the machine has restarted with another address"),
    NamedFault("node-deleted", "the power goes for good, and its Node object is deleted", ((0.0, _F.NODE_DOWN),)),
)

BEGINNINGS = {**{name: one for name, one in FAULTS.items() if one.hands is None}, **{one.name: one for one in _DAMAGED}}
"""What can be wrong from the beginning: every fault of a node, and some that only a recovery can mend."""

_FORM = re.compile(r"(?P<fault>[a-z-]+)@(?P<node>[-.a-z0-9]+)")


def parse(text: str) -> tuple[str, str]:
    """``wipe@NODE`` as (fault, node). Raises :class:`BadInput` for anything else."""
    match = _FORM.fullmatch(text)
    if match is None:
        raise BadInput(f"--begin {text}: this names no fault of a node", todo="FAULT@NODE, as in --begin wipe@NODE")
    if match["fault"] not in BEGINNINGS:
        befalls = "it befalls the operator, not a node" if match["fault"] in FAULTS else ""
        todo = f"choose from {', '.join(BEGINNINGS)}"
        raise BadInput(f"--begin: there is no fault {match['fault']!r} to begin with", why=befalls, todo=todo)
    return match["fault"], match["node"]


def begin(lab: LabExecutor, spec: ClusterSpec) -> None:
    """Inject everything that ``spec`` says is wrong from the beginning, in order, and wait until it shows.

    Raises :class:`BadInput` for a node that is not there, and for a fault that this lab can't have.
    """
    if not spec.begin:
        return
    known = {node.name for node in lab.view().nodes}
    chosen = [(BEGINNINGS[fault], node) for fault, node in spec.begin]
    for one, node in chosen:
        if node not in known:
            todo = f"choose from {', '.join(sorted(known))}"
            raise BadInput(f"--begin {one.name}@{node}: there is no node {node}", todo=todo)
        if missing := sorted(kind.value for kind in one.kinds - lab.faults):
            raise BadInput(f"--begin {one.name}@{node}: {lab.name} can't do {', '.join(missing)} here")
    client = lab.client()  # writes rows that can be lost
    client.start()
    with suppress(WaitTimeout):
        lab.wait(lambda: len(client.history().acknowledged(Database.SB)) >= ROWS, SETTLES, "rows in sb")
    client.stop()
    if copies := [Fault(one.prepares, (node,)) for one, node in chosen if one.prepares is not None]:
        for fault in copies:
            lab.inject(fault)
        for database in DATABASES:  # another leader, so that old copies of files differ from what is there now
            if (pair := lab.view().leader(database)) is not None:
                lab.move_leadership(database, pair[0])
        lab.wait(lambda: not health.all_problems(lab.view()), 2 * SETTLES, "leadership to move")
    for one, node in chosen:
        _happen(lab, one, node)
    ends = [one.lasts / 2 for one, _ in chosen if one.lasts]
    lab.sleep(min([SETTLES, *ends]))


def _happen(lab: LabExecutor, one: NamedFault, node: str) -> None:
    for after, kind in one.faults:
        nodes: tuple[str, ...] = () if kind is FaultKind.HEAL else (node,)
        if kind is FaultKind.BRIDGE:
            nodes = (node, next(other.name for other in lab.view().labelled() if other.name != node))
        if after:
            lab.arm(FaultPlan((TimedFault(after, Fault(kind, nodes)),)))
        else:
            lab.inject(Fault(kind, nodes))
    if one.name in _BY_HAND:
        _BY_HAND[one.name](lab, node)


def _kick(lab: LabExecutor, node: str) -> None:
    def is_kicked(database: Database) -> bool:
        """Whether the leader has removed the node's server; if not, kick it."""
        view = lab.view()
        if (pair := view.leader(database)) is None or pair[1].change_pending:
            return False
        if entries := pair[1].entry_at(next(one.address for one in view.nodes if one.name == node)):
            lab.kick(database, pair[0], entries[0].address)
        return not entries

    for database in DATABASES:
        lab.wait(partial(is_kicked, database), 2 * SETTLES, f"{node} to be kicked from {database}")


def _readdress(lab: LabExecutor, node: str) -> None:
    readdress: Callable[[str, str], None] | None = getattr(lab, "readdress", None)
    if readdress is None:
        raise BadInput(f"--begin new-address@{node}: {lab.name} can't do this", todo="--backend sim or ovsdb")
    old = next(one.address for one in lab.view().nodes if one.name == node)
    readdress(node, str(ipaddress.ip_address(old) + NEW))


_BY_HAND: dict[str, Callable[..., None]] = {
    "kicked": _kick,
    "node-deleted": lambda lab, node: lab.delete_node(node),
    "new-address": _readdress,
}
