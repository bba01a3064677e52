"""The properties that limit when a procedure may delete database files and nodes."""

from collections.abc import Iterable
from typing import override

from harness.cluster import CENTRAL, DATABASES, health
from harness.cluster.addresses import host_of
from harness.cluster.problems import Symptom
from harness.invariants.actions import Ending, OperatorAction
from harness.invariants.base import Damage, EndState, Grade, Invariant, SetBy, Violation, ViolationKind


class FilesAfterRemoval(Invariant):
    """Checks that files are deleted after a node's removal, and not before.

    Deleting a member's files destroys a copy that counts towards quorum, and leaves a stale member. Files that remain
    on a retired node restart the old server when the node is reused. Files that a fault restores after their deletion
    are exempt. So are the files on a node that was NotReady when the guarded procedure finished, because it cannot
    reach them, and asks the operator to clear them.
    """

    id = "P5"
    statement = (
        "A node's database files are deleted only after it has left both databases. At the end, a removed node that "
        "is reachable has no database file, saved Raft header or ovn-central pod."
    )
    source = (
        'Jepsen, membership nemesis: "Removing data is unsafe unless we can prove the node has been properly removed"; '
        "kube-ovn #6721"
    )
    describes_effects = True
    end_grade = Grade.ORDER

    @override
    def begin(self) -> None:
        self._cleared: dict[str, float] = {}
        self._left_to_operator: set[str] = set()

    @override
    def on_ending(self, ending: Ending) -> None:
        if self.context.gated and ending.how == "done":
            self._left_to_operator = {node.name for node in ending.view.nodes if not node.ready}

    @override
    def on_act(self, act: OperatorAction) -> None:
        if act.what != "remove_directory" or not act.is_own:
            return
        node = act.view.node(str(act.arguments[0]))
        if node is None:
            return
        self._cleared[node.name] = act.at
        file_names = act.arguments[1:2] and act.arguments[1]
        for database in DATABASES:
            if isinstance(file_names, tuple) and file_names and database.file not in file_names:
                continue
            if database in self.context.last_copies:
                continue  # No member can be removed without quorum. P14 checks that a copy remains.
            if any(host_of(entry.address) == node.address for entry in health.members(act.view, database)):
                text = f"{act.actor} deleted the database files on {node.name}, which is still a member of {database}"
                self.report_violation(text, database)

    @override
    def at_end(self, end: EndState) -> Iterable[Violation]:
        problems = []
        for name in end.retired:
            node, pod = end.view.node(name), end.view.central_pod(name)
            reachable = node is not None and node.ready
            if pod is not None and reachable and pod.phase == "Running":
                text = f"pod {pod.name} is still running on the removed node {name}"
                symptom = Symptom.on("pod left", name)
                problems.append(Violation(self.id, text, symptom=symptom, set_by=SetBy("scale", CENTRAL)))
            files = end.files.get(name)
            cleared_at = self._cleared.get(name)
            was_restored = cleared_at is not None and self.context.put_back.get(name, -1.0) >= cleared_at
            is_exempt = was_restored or name in self._left_to_operator
            if reachable and not is_exempt and files is not None and files.databases:
                text = f"the removed node {name} still has {', '.join(files.databases)}"
                symptom = Symptom.on("files left", name)
                problems.append(Violation(self.id, text, symptom=symptom, set_by=SetBy("remove_directory", name)))
        return problems


LAST_COPY_MESSAGE = "destroyed the last copy of the data"
"""The suffix of the violation message when one of the procedure's actions destroyed the last copy."""


class LastCopy(Invariant):
    """Checks that a recovery preserves the rows of a database that had no quorum when the procedure started.

    Without quorum, these rows cannot be replicated again. A copy counts on any disk and under any file name, even on a
    node that is powered off.
    """

    id = "P14"
    statement = (
        "If a database had lost quorum, its surviving rows exist on at least one disk after every action. At the end, "
        "every member serves them."
    )
    source = "ovsdb(7), recovering from permanent loss of a quorum; kube-ovn #5669"
    damage = Damage.DATA
    reports_lost_writes = True

    @override
    def on_answer(self, act: OperatorAction, answer: str | None) -> None:
        if not act.is_own or self.context.copies is None:
            return
        for database, rows in self.context.last_copies.items():
            if not any(rows <= copy for copy in self.context.copies(database)):
                text = f"{database}: {act} {LAST_COPY_MESSAGE}"
                self.report_violation(text, database, once=str(database), kind=ViolationKind.LAST_COPY_DESTROYED)

    @override
    def at_end(self, end: EndState) -> Iterable[str]:
        for database, rows in self.context.last_copies.items():
            for (queried, node), served in end.rows.items():
                if queried is database and served is not None and (lost := sorted(rows - served)):
                    yield f"{database} on {node} lost rows of the last copy ({len(lost)}, including {lost[0]})"


NODE_REMOVAL_ACTIONS = ("delete_node", "stop_machine")


class NodeAfterRemoval(Invariant):
    """Checks that a node is not deleted while it is a member, which would leave a permanently unresponsive member."""

    id = "P15"
    statement = "A node is shut down permanently, and its Node object deleted, only after it has left both databases."
    source = 'Kube-OVN, "Delete Work Node", which is for workers; kube-ovn #6815: one of three nodes deleted'
    describes_effects = True

    @override
    def on_act(self, act: OperatorAction) -> None:
        node = act.view.node(str(act.arguments[0])) if act.what in NODE_REMOVAL_ACTIONS and act.is_own else None
        if node is None:
            return
        for database in DATABASES:
            if any(host_of(entry.address) == node.address for entry in health.members(act.view, database)):
                self.report_violation(
                    f"{act.actor} decommissioned {node.name}, which is still a member of {database}", database
                )
