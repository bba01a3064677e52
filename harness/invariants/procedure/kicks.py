"""The properties of kicks: their preconditions, their confirmation and their order."""

from typing import override

from harness.cluster import ClusterView, Database, MemberStatus, ServerEntry
from harness.cluster.addresses import host_of
from harness.cluster.health import is_foreign, majority
from harness.cluster.nb_leader import is_membership_settled
from harness.cluster.raft_status import KICK_ACCEPTED_PREFIXES
from harness.invariants.actions import (
    AUTOMATION,
    Ending,
    OperatorAction,
    kicked_host,
    kicked_server,
    kicks_stale_member,
)
from harness.invariants.base import Invariant, ViolationKind


def is_removal_committed(view: ClusterView, database: Database, gone: ServerEntry) -> bool:
    """Check whether the removal of ``gone`` is committed on the leader and known to a majority of the members.

    The response "started removal" does not guarantee this (ovsdb/raft.c). Another server at the same address is treated
    as a different server.
    """
    pair = view.leader(database)
    if pair is None or _lists_server(pair[1], gone) or pair[1].removing or not pair[1].own_term_committed:
        return False
    members = {entry.sid4 for entry in pair[1].servers}
    statuses = [status for _, status in view.statuses(database) if status.server_id[:4] in members]
    informed = sum(not _lists_server(status, gone) for status in statuses)
    return informed >= majority(len(members)) if members else False


def _lists_server(status: MemberStatus, server: ServerEntry) -> bool:
    return any(entry.sid4 == server.sid4 and entry.address == server.address for entry in status.servers)


class KickPrecondition(Invariant):
    """Checks the preconditions of each kick in the cluster's actual state, not in the operator's view of it.

    Kube-OVN's leader checker can kick a stale duplicate at any time, also right after a procedure's last check. That
    removal does not count as a pending change.
    """

    id = "P3"
    statement = (
        "A kick requires exactly one leader and no pending membership change. It must target the departing server, "
        "and another server must have all committed entries."
    )
    source = "ovsdb-server(1), cluster/kick; raft.c; Kube-OVN documentation"

    @override
    def begin(self) -> None:
        self._kicked_by_actors: set[tuple[str, str]] = set()
        """The short ID and the address of each server that the procedure or another actor has kicked."""

    @override
    def on_act(self, act: OperatorAction) -> None:
        if act.what != "kick" or act.database is None:
            return
        server = kicked_server(act)
        if server is None:
            return  # The leader rejects a kick of an unknown server.
        if act.is_own:
            self._check_kick(act, act.database, host_of(server.address))
        self._kicked_by_actors.add((server.sid4, server.address))

    def _check_kick(self, act: OperatorAction, database: Database, host: str) -> None:
        view, departing = act.view, self.context.leaves
        problems = []
        if departing and host != departing and not kicks_stale_member(act):
            problems.append(f"the member to remove is {departing}")
        leaders = [pair for pair in view.leaders(database) if pair[1].cluster_id not in self.context.strangers]
        # The leader of a second cluster has no part in this cluster's membership change. S15 reports that cluster.
        leaders = [pair for pair in leaders if not is_foreign(view, database, pair[1])]
        if self.context.has_unnoticed_fault:
            pass  # The fault may have changed the leader after the procedure checked it.
        elif len(leaders) != 1:
            leader_list = ", ".join(f"{node} in term {status.term}" for node, status in leaders)
            problems.append(f"there are several leaders: {leader_list}" if leaders else "there is no leader")
        else:
            problems += self._check_leader(leaders[0][1], host)
        for problem in problems:
            self.report_violation(f"{database}: unsafe kick of {host}: {problem}", database)

    def _check_leader(self, leader: MemberStatus, host: str) -> list[str]:
        """Return the reasons why ``leader`` must not kick the server at ``host`` now."""
        problems = []
        if leader.change_pending and not self._is_checker_kick_pending(leader):
            problems.append("another membership change is pending")
        # The leader's commit index. Another server must have stored the entries up to this index.
        committed = leader.log_end - 1 - leader.uncommitted
        kicked_ids = {entry.sid4 for entry in leader.entry_at(host)}
        others = [entry for entry in leader.servers if entry.sid4 not in kicked_ids]
        if not any(entry.is_self or (entry.match_index or 0) >= committed for entry in others):
            problems.append("no other live server has all committed entries")
        return problems

    def _is_checker_kick_pending(self, leader: MemberStatus) -> bool:
        """Return whether the only pending change removes a duplicate that no actor has kicked."""
        if leader.pending_additions or len(leader.removing) != 1 or any(entry.phase for entry in leader.servers):
            return False
        (removed,) = leader.removing
        has_successor = any(entry.address == removed.address and entry.sid4 != removed.sid4 for entry in leader.servers)
        return has_successor and (removed.sid4, removed.address) not in self._kicked_by_actors


class KickConfirmed(Invariant):
    """Checks that a kick is committed before the same operator makes its next change or reports success.

    Repeating the same kick is allowed. So is a kick of the same member from the other database, which is a separate
    Raft cluster. If the leader has dropped the kick, a leadership transfer is also allowed. The transfer may be needed
    so that a member's pod can start, and the kick cannot be repeated until that member is back.

    A dropped kick is also ignored after a run has stopped with an error, because the next run plans from the actual
    members.
    """

    id = "P4"
    statement = (
        "After a kick, the procedure makes no other change until a majority of the remaining members has committed "
        "the removal. It may kick the same member from the other database."
    )
    source = "raft.c, raft_unixctl_kick (it responds before the removal is committed)"

    @override
    def begin(self) -> None:
        self._pending_kicks: dict[Database, ServerEntry] = {}
        self._reported: set[Database] = set()
        self._dropped: set[Database] = set()

    @property
    def has_pending_kick(self) -> bool:
        return bool(self._pending_kicks)

    @override
    def on_look(self, view: ClusterView) -> None:
        """Stop tracking the kicks that are now committed. Later server failures cannot undo a committed removal."""
        for database, kicked in list(self._pending_kicks.items()):
            if is_removal_committed(view, database, kicked):
                del self._pending_kicks[database]

    @override
    def on_act(self, act: OperatorAction) -> None:
        if not act.is_own:
            return
        self.on_look(act.view)
        for database, kicked in list(self._pending_kicks.items()):
            if database in self._reported and is_membership_settled(act.view, database):
                del self._pending_kicks[database]
                continue
            # A transfer unsettles the membership, but a dropped kick stays dropped for the next transfer too.
            if is_membership_settled(act.view, database):
                self._dropped.add(database)
            if act.what == "move_leadership" and database in self._dropped:
                continue
            if act.what == "kick" and act.database is not database and kicked_host(act) == host_of(kicked.address):
                continue
            repeated = kicked_server(act) if act.what == "kick" and act.database is database else None
            if repeated is None or (repeated.sid4, repeated.address) != (kicked.sid4, kicked.address):
                del self._pending_kicks[database]
                text = f"{database}: {act} ran before the removal of {host_of(kicked.address)} was committed"
                self.report_violation(text, database)

    @override
    def on_answer(self, act: OperatorAction, answer: str | None) -> None:
        if act.what != "kick" or not act.is_own or act.database is None:
            return
        if (answer is None or answer.startswith(KICK_ACCEPTED_PREFIXES)) and (kicked := kicked_server(act)) is not None:
            self._pending_kicks[act.database] = kicked
            self._reported.discard(act.database)
            self._dropped.discard(act.database)

    @override
    def on_ending(self, ending: Ending) -> None:
        for database, kicked in self._pending_kicks.items():
            if ending.how == "done" and not is_removal_committed(ending.view, database, kicked):
                text = f"{database}: success was reported before the removal of {host_of(kicked.address)} committed"
                self.report_violation(text, database)
        if ending.how == "done":
            self._pending_kicks.clear()
        elif ending.how == "stopped":
            self._reported.update(self._pending_kicks)


class SerialActors(Invariant):
    """Detects overlapping kicks. Two different kicks on successive leaders can split a four-member cluster."""

    id = "P11"
    statement = "No actor kicks a server while another actor's kick of a different server is uncommitted."
    source = "ovn-kubernetes #1747 (automation that kicks members)"

    @override
    def begin(self) -> None:
        self._pending_kicks: dict[Database, tuple[str, ServerEntry]] = {}

    @override
    def on_look(self, view: ClusterView) -> None:
        for database, (_, kicked) in list(self._pending_kicks.items()):
            if is_removal_committed(view, database, kicked):
                del self._pending_kicks[database]

    @override
    def on_act(self, act: OperatorAction) -> None:
        database = act.database
        if act.what != "kick" or database is None:
            return
        server = kicked_server(act)
        if database in self._pending_kicks and server is not None:
            actor, earlier = self._pending_kicks[database]
            host, other = host_of(server.address), host_of(earlier.address)
            is_other = (server.sid4, host) != (earlier.sid4, other)
            if actor != act.actor and is_other and not is_removal_committed(act.view, database, earlier):
                text = f"{act.actor} kicked {host} from {database} before {actor}'s kick of {other} was committed"
                kind = ViolationKind.KICK_BY_AUTOMATION if act.actor == AUTOMATION else None
                self.report_violation(text, database, kind=kind)

    @override
    def on_answer(self, act: OperatorAction, answer: str | None) -> None:
        if act.what == "kick" and act.database is not None and (answer is None or "removal" in answer):
            server = kicked_server(act)
            if server is not None:
                self._pending_kicks[act.database] = (act.actor, server)
