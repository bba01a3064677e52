"""Makes the cluster that a case begins with."""

from __future__ import annotations

from contextlib import suppress
from typing import cast

from harness import executors
from harness.cluster import DATABASES, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executor import LabExecutor, NodeCommands, WaitTimeout
from harness.rehearsal.case import Case
from harness.rehearsal.faults.initial import begin
from harness.tape import Tape

SETTLE_TIMEOUT = 300.0
"""Cluster seconds within which leadership must have moved, and everything be in order again."""
REACTION_DELAY = 60.0
"""Cluster seconds until Kubernetes and the other members have reacted to the loss of a node."""
MAX_HANDOVERS = 4
"""Attempts to move the leadership: OVSDB chooses the new leader, which may be the old one."""


def opened(case: Case, backend: str = "sim", tape: Tape | None = None) -> LabExecutor:
    """A new lab for ``case``, which the caller closes. Raises as :func:`harness.executors.create` does, and
    :class:`harness.executor.WaitTimeout` if leadership does not move."""
    lab = executors.create(backend, case.spec, tape=tape if tape is not None else case.tape())
    try:
        if case.moved:
            move(lab)
        go_wrong(lab, case.spec)
    except BaseException:
        lab.close()
        raise
    return lab


def go_wrong(lab: LabExecutor, spec: ClusterSpec) -> None:
    """Let everything happen that ``spec`` says is wrong before anybody works on the cluster."""
    if spec.down:
        _take_down(lab, spec.down, spec.deleted)
    begin(lab, spec)


def _take_down(lab: LabExecutor, nodes: tuple[str, ...], deleted: tuple[str, ...]) -> None:
    """Take these nodes' power, and wait until Kubernetes has noticed and leaders are elected. Then delete the Node
    objects of the nodes in ``deleted``. Without a majority the kubelet starts the others' servers again and again: wait
    until they run."""
    for node in nodes:
        lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))

    def noticed() -> bool:
        view = lab.view()
        down = [node for node in view.nodes if node.name in nodes]
        led = all(view.leader(database) is not None for database in DATABASES)
        return not any(node.ready for node in down) and (led or len(nodes) * 2 >= len(view.labelled()))

    lab.wait(noticed, SETTLE_TIMEOUT, f"{', '.join(nodes)} to be NotReady")
    for node in nodes:
        if node in deleted:
            cast(NodeCommands, lab).delete_node(node)
    lab.sleep(REACTION_DELAY)

    def answering() -> bool:
        view = lab.view()
        left = {node.name for node in view.labelled() if node.ready}
        return all(left <= {name for name, _ in view.statuses(database)} for database in DATABASES)

    with suppress(WaitTimeout):
        lab.wait(answering, SETTLE_TIMEOUT, "the servers that are left to answer")


def move(lab: LabExecutor) -> None:
    """Let another member than the first lead both databases."""
    first = lab.view().labelled()[0].name

    def moved() -> bool:
        view = lab.view()
        pairs = [view.leader(database) for database in DATABASES]
        return all(pair is not None and pair[0] != first for pair in pairs) and not health.all_problems(view)

    for _ in range(MAX_HANDOVERS):
        view = lab.view()
        for database in DATABASES:
            pair = view.leader(database)
            if pair is not None and pair[0] == first:
                lab.move_leadership(database, first)
        lab.wait(lambda: not health.all_problems(lab.view()), SETTLE_TIMEOUT, "leadership to move")
        if moved():
            return
    lab.wait(moved, SETTLE_TIMEOUT, f"leadership to leave {first}")
