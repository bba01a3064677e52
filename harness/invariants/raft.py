"""Raft's safety properties, which must hold regardless of the operator's actions."""

from collections.abc import Iterable
from typing import override

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.health import majority
from harness.cluster.problems import LOST_ROWS, READ_REGRESSION, Symptom
from harness.invariants.actions import Ending, OperatorAction
from harness.invariants.base import Damage, EndState, Grade, Invariant, Violation
from harness.invariants.raft_history import ServerHistory
from harness.invariants.raft_membership import (
    ChangeSize,
    FreshIds,
    OneBootstrap,
    OneClusterId,
    OnePendingConfiguration,
    OwnTermCommitted,
    QuorumOverlap,
)


class ElectionSafety(Invariant):
    """Checks that each term has at most one leader, even if the two leaders are active at different times."""

    id = "S1"
    statement = "Each term of a cluster has at most one leader."
    source = "Raft, figure 3.2 (Election Safety); ovsdb-tool check-cluster"
    damage = Damage.DATA

    @override
    def begin(self) -> None:
        self._first_leaders: dict[tuple[Database, str | None, int], str] = {}

    @override
    def on_leader(self, server: ServerHistory, term: int, sid: str, known: str) -> None:
        if known != sid:
            self._report_two_leaders(server.database, term, known, sid)

    @override
    def on_status(self, view: ClusterView) -> None:
        for database in DATABASES:
            for status in (
                leader for _, leader in view.leaders(database) if leader.server_id not in self.context.rivals
            ):
                first = self._first_leaders.setdefault((database, status.cluster_id, status.term), status.server_id)
                # If only the followers report the leader, its ID has just four digits.
                if not first.startswith(status.server_id) and not status.server_id.startswith(first):
                    self._report_two_leaders(database, status.term, first, status.server_id)

    def _report_two_leaders(self, database: Database, term: int, first: str, second: str) -> None:
        text = f"{database} had two leaders in term {term}: {first[:4]} and {second[:4]}"
        self.report_violation(text, database, once=f"{database} {second[:4]}")


class OneVote(Invariant):
    """Detects two different votes by one server in a term.

    A vote is ignored if a power failure discarded it before any peer learned of it. A disk that ignores syncs can also
    cause a second vote. That is attributed to the fault, and S1 and S6 check its consequences.
    """

    id = "S2"
    statement = "A server votes for at most one candidate per term, even across restarts."
    source = "Raft, figure 3.2 (RequestVote); ovsdb-tool check-cluster (RAFT_REC_VOTE)"
    damage = Damage.DATA

    @override
    def begin(self) -> None:
        self._first_votes: dict[tuple[Database, str, int], str] = {}

    @override
    def on_vote(self, server: ServerHistory, term: int, vote: str) -> None:
        self._check_vote(server.database, server.source.node, server.sid, term, vote)

    @override
    def on_stop(self, server: ServerHistory, lost_votes: tuple[tuple[int, str], ...]) -> None:
        for term, _ in lost_votes:
            self._first_votes.pop((server.database, server.sid, term), None)

    @override
    def on_status(self, view: ClusterView) -> None:
        for database in DATABASES:
            for node, status in view.statuses(database):
                vote = status.server_id if status.vote == "self" else status.vote
                if vote != "unknown":
                    self._check_vote(database, node, status.server_id, status.term, vote)

    def _check_vote(self, database: Database, node: str, sid: str, term: int, vote: str) -> None:
        """Check and record a vote. ``vote`` is a server ID, or the four-digit prefix that a status shows."""
        if node in self.context.forgetful:
            return
        first = self._first_votes.setdefault((database, sid, term), vote)
        if first[:4] != vote[:4]:
            text = f"{database} server {sid[:4]} on {node} voted for {first[:4]} and for {vote[:4]} in term {term}"
            self.report_violation(text, database, once=f"{database} {sid}")


class LogMatching(Invariant):
    """Compares each entry's data and preceding term with the first entry seen at the same index and term.

    If this holds for every entry, it follows by induction that the logs match up to that entry.
    """

    id = "S3"
    statement = (
        "Log entries with the same index and term are identical on all servers and follow entries of the same term. "
        "Terms never decrease within a log."
    )
    source = "Raft, figure 3.2 (Log Matching); etcd and CCF: LogMatchingInv; ovsdb-tool check-cluster"
    damage = Damage.DATA

    @override
    def on_append(self, server: ServerHistory, index: int, term: int, data: str | None, before: int) -> None:
        known = server.raft.entries[index, term]
        if known != (before, data):
            self.report_server_violation(server, f"disagrees with another server about entry {index} of term {term}")
        elif term < before:
            self.report_server_violation(
                server, f"has entry {index} of term {term} after an entry of the later term {before}"
            )


class LeaderAppendOnly(Invariant):
    """Checks that a leader never truncates its own log.

    Only entries from another leader can cause a truncation. A term has only one leader, so a server must move to a
    later term before it truncates its log.
    """

    id = "S4"
    statement = "A server never truncates its log during a term in which it was the leader."
    source = 'Raft, figure 3.2 (Leader Append-Only); check-cluster "truncates log while server is leader"'
    damage = Damage.DATA

    @override
    def on_cut(self, server: ServerHistory, index: int, end: int) -> None:
        if server.leads == server.term != 0:
            self.report_server_violation(
                server, f"truncated entries {index} to {end - 1} as the leader of term {server.term}"
            )


class LeaderCompleteness(Invariant):
    """Checks that a leader's log contains the entries that were committed in earlier terms.

    Only the last such entry is compared, because log matching (S3) covers the entries before it.
    """

    id = "S5"
    statement = "A leader's log contains every entry that was committed in an earlier term."
    source = "Raft, figure 3.2 (Leader Completeness); CCF and etcd: LeaderCompletenessInv"
    damage = Damage.DATA
    reports_lost_writes = True

    @override
    def on_lead(self, server: ServerHistory, term: int) -> None:
        committed = server.raft.committed
        index = server.raft.last
        while index > 1 and committed.get(index, 0) >= term:
            index -= 1
        entry_term = committed.get(index)
        if entry_term is not None and not server.has_entry(index, entry_term):
            self._report_missing_entry(server, term, index, entry_term)

    @override
    def on_commit(self, server: ServerHistory, before: int, index: int) -> None:
        raft = server.raft
        if server.leads != server.term or raft.led <= server.term or index <= raft.last:
            return
        term = server.term_at(index)
        # A leader of an old term has committed an entry. Every leader of a later term must have that entry too.
        for other in self.context.chronicle.replicas.values():
            if (
                other.raft is raft
                and other.leads > server.term
                and term is not None
                and not other.has_entry(index, term)
            ):
                self._report_missing_entry(other, other.leads, index, term)

    def _report_missing_entry(self, server: ServerHistory, term: int, index: int, entry_term: int) -> None:
        self.report_server_violation(
            server, f"is the leader of term {term} but lacks the committed entry {index} of term {entry_term}"
        )


class StateMachineSafety(Invariant):
    """Checks that all servers commit the same entry at each index.

    A server that truncates its own committed entries is also reported, because its clients have seen them.
    """

    id = "S6"
    statement = (
        "All servers commit the same entry at each index, and no server truncates an entry that it has committed."
    )
    source = "Raft, figure 3.2 (State Machine Safety); etcd and CCF: LogInv"
    damage = Damage.DATA
    reports_lost_writes = True

    @override
    def on_conflict(self, server: ServerHistory, index: int, term: int, known: int) -> None:
        text = f"committed entry {index} with term {term}, but another server committed term {known}"
        self.report_server_violation(server, text)

    @override
    def on_cut(self, server: ServerHistory, index: int, end: int) -> None:
        if index <= server.commit:
            self.report_server_violation(
                server, f"truncated its log at index {index} although its commit index was {server.commit}"
            )


class QuorumLog(Invariant):
    """Checks that a leader only commits entries that a majority of its active configuration has stored.

    A server whose disk has lost data through a fault is assumed to have stored the entry.
    """

    id = "S7"
    statement = "A leader commits an entry only if a majority of its configuration has stored it."
    source = "CCF and etcd: QuorumLogInv, at the moment of commitment"
    damage = Damage.DATA

    @override
    def on_commit(self, server: ServerHistory, before: int, index: int) -> None:
        if server.leads != server.term or index <= server.raft.last or not self.context.ordered:
            return
        term = server.term_at(index)
        if term is None:
            return
        replicas, database = self.context.chronicle.replicas, server.source[0]
        servers = server.servers
        copies = 0
        for sid in servers:
            other = replicas.get((database, sid))
            if other is None or other.has_entry(index, term) or other.source[1] in self.context.forgetful:
                copies += 1
        needed = majority(len(servers)) if servers else 0
        if copies < needed:
            self.report_server_violation(
                server, f"committed entry {index} with {copies} of {len(servers)} copies ({needed} required)"
            )


class UpToDateVote(Invariant):
    """Checks that a server only votes for a candidate that has every entry which the voter knows to be committed.

    The check applies only if the candidate's configuration includes the voter, and only on backends that report the
    events of all servers in chronological order.
    """

    id = "S8"
    statement = (
        "A server votes only for a candidate whose log contains every entry that the voter knows to be committed."
    )
    source = "CCF: MoreUpToDateCorrect, for candidates; Raft 3.6.1"
    damage = Damage.DATA

    @override
    def on_vote(self, server: ServerHistory, term: int, vote: str) -> None:
        candidate = self.context.chronicle.replicas.get((server.database, vote))
        if candidate is None or candidate is server or candidate.raft is not server.raft or not self.context.ordered:
            return
        committed_term = server.term_at(server.commit)
        if (
            committed_term is None
            or server.sid not in candidate.servers
            or candidate.has_entry(server.commit, committed_term)
        ):
            return
        self.report_server_violation(server, f"voted for {vote[:4]}, which lacks the committed entry {server.commit}")


class MonotonicTermAndCommit(Invariant):
    """Checks that a server's term and commit index never decrease.

    A power failure may lose a commit index, because raft.c does not wait until that record is synced to disk. It must
    not lose a term that the server may have sent to its peers. A server is exempt if its disk was restored from a
    copy, was wiped, was full or ignored syncs.
    """

    id = "S9"
    statement = (
        "A server's term and commit index never decrease, even across restarts. Its log contains its commit index."
    )
    source = 'Raft, figure 3.2; CCF: MonotonicTermProp; check-cluster "regresses commit index"'
    damage = Damage.DATA

    @override
    def begin(self) -> None:
        self._terms: dict[tuple[Database, str], int] = {}

    @override
    def on_term(self, server: ServerHistory, term: int) -> None:
        if term < server.term and server.source.node not in self.context.forgetful:
            self.report_server_violation(server, f"decreased its term from {server.term} to {term}")

    @override
    def on_commit(self, server: ServerHistory, before: int, index: int) -> None:
        if server.source.node in self.context.forgetful:
            return
        if index < before:
            self.report_server_violation(server, f"decreased its commit index from {before} to {index}")
        elif index >= server.end:
            self.report_server_violation(server, f"has commit index {index}, but its log ends at {server.end - 1}")

    @override
    def on_open(
        self, server: ServerHistory, last: ServerHistory | None, joining: bool, remotes: tuple[str, ...]
    ) -> None:
        if last is None or joining or server.source.node in self.context.forgetful:
            return
        if server.term < last.term:
            self.report_server_violation(
                server, f"restarted in term {server.term}, below its previous term {last.term}"
            )
        if server.commit < last.commit:
            self.report_server_violation(
                server, f"restarted with commit index {server.commit}, below the previous {last.commit}"
            )

    @override
    def on_status(self, view: ClusterView) -> None:
        for database in DATABASES:
            for node, status in view.statuses(database):
                key = database, status.server_id
                before = self._terms.get(key, 0)
                if status.term < before and node not in self.context.forgetful:
                    name = f"{database} server {status.server_id[:4]} on {node}"
                    self.report_violation(f"{name} decreased its term from {before} to {status.term}", database)
                self._terms[key] = status.term


RESTORE_SECONDS = 30.0
"""The time, in seconds on the executor's clock, allowed for a restore to replace all rows."""


class NoLostWrite(Invariant):
    """Checks that acknowledged writes are durable.

    An unacknowledged write may be applied any number of times, including zero (OVSDB is at-least-once). The leader and
    every caught-up server must serve all acknowledged rows. L1 covers followers that are behind.

    If a database was split into two Raft clusters, a recovery keeps one and does not merge the rows of the other.
    Those rows must still exist in a renamed file.
    """

    id = "S17"
    statement = "Every caught-up member of nb and sb serves every acknowledged row."
    source = "ovsdb(7) on durability"
    damage = Damage.DATA
    reports_lost_writes = True

    @override
    def begin(self) -> None:
        self._staged_backups: set[object] = set()
        """The names of the files from which a bootstrap restores a backup."""

    @override
    def on_act(self, act: OperatorAction) -> None:
        """Exempt the writes that restoring a backup discards on purpose.

        A restore of nb also exempts sb, because ovn-northd deletes the sb rows whose nb rows are gone.
        """
        if act.what == "stage_backup":
            self._staged_backups.add(act.arguments[-1])
        is_offline_restore = act.what == "found_cluster" and act.arguments[-1] in self._staged_backups
        if is_offline_restore or act.what in ("restore", "restore_rows"):
            databases = DATABASES if act.database is Database.NB else (Database.SB,)
            self.context.restored.update(dict.fromkeys(databases, act.at + RESTORE_SECONDS))

    @override
    def at_end(self, end: EndState) -> Iterable[Violation]:
        if end.history is None:
            return [Violation(self.id, "there is no client history to check", symptom=Symptom("no history"))]
        problems = []
        for database in DATABASES:
            acknowledged = end.history.acknowledged(database, since=self.context.restored.get(database, 0.0))
            abandoned = frozenset[str]().union(*self.context.abandoned_rows(end.view, database).values())
            for (queried, node), rows in end.rows.items():
                if queried is not database or rows is None or _is_lagging(end.view, database, node):
                    continue
                lost = [row for row in acknowledged if row not in rows and row not in abandoned]
                if lost:
                    text = f"{database} on {node} {LOST_ROWS.format(count=len(lost), row=lost[0])}"
                    problems.append(Violation(self.id, text, symptom=Symptom.on("lost rows", node)))
        return problems


def _is_lagging(view: ClusterView, database: Database, node: str) -> bool:
    """Check whether the server on ``node`` is behind its leader by more than the entries that can be in flight."""
    own_status = next((status for name, status in view.statuses(database) if name == node), None)
    if own_status is None or own_status.is_leader:
        return False
    leaders = [
        s
        for _, s in view.leaders(database)
        if s.nickname == own_status.leader and s.cluster_id == own_status.cluster_id
    ]
    return any(leader.log_end - own_status.log_end > health.MAX_LAG for leader in leaders)


class MonotonicReads(Invariant):
    """Checks that reads are monotonic.

    Like OVN's clients (``min_index`` in the IDL), the lab's client remembers the ``_Server`` index of its last read and
    rejects servers with a lower index.
    """

    id = "S18"
    statement = (
        "A client that rejects servers behind its last seen index always sees the rows that it has already read."
    )
    source = "ovsdb(7) on consistency; ovsdb-server(5), _Server.Database.index"
    damage = Damage.DATA
    reports_lost_writes = True

    @override
    def at_end(self, end: EndState) -> Iterable[str]:
        regressions = end.history.regressions if end.history is not None else ()
        for database in DATABASES:
            restored = self.context.restored.get(database, 0.0)  # A restore discards earlier rows on purpose.
            # If a recovery has discarded a second Raft cluster, the rows of that cluster are expected to disappear.
            abandoned = frozenset[str]().union(*self.context.abandoned_rows(end.view, database).values())
            relevant = [
                regression
                for regression in regressions
                if regression.database is database and regression.row not in abandoned
            ]
            missed = [regression for regression in relevant if regression.seen >= restored]
            if missed:
                when = f"read at {missed[0].seen:.0f} s and absent at {missed[0].missed:.0f} s"
                regression = READ_REGRESSION.format(count=len(missed), details=f"including {missed[0].row}, {when}")
                yield f"{database}: a client {regression}"


class IndependentDatabases(Invariant):
    """Checks that both nb and sb were changed when a procedure reports success. They are separate Raft clusters."""

    id = "S19"
    statement = "When a procedure reports success, the servers of both nb and sb confirm the membership change."
    source = "Kube-OVN documentation, Replace ovn-central Node (two databases, two kicks)"
    grade = Grade.ORDER
    damage = Damage.DATA

    @override
    def on_ending(self, ending: Ending) -> None:
        if ending.how != "done":
            return
        members = {database: health.member_hosts(ending.view, database) for database in DATABASES}
        departing, joining = ending.leaves, ending.comes
        done = {
            db: (not departing or departing not in current) and (not joining or joining in current)
            for db, current in members.items()
        }
        if done[Database.NB] != done[Database.SB]:
            behind = next(database for database in DATABASES if not done[database])
            hosts = ",".join(members[behind]) or "none"
            other = next(database for database in DATABASES if done[database])
            text = f"success was reported, but only {other} changed ({behind} members: {hosts})"
            self.report_violation(text, behind, symptom=Symptom.on("one database changed", *members[behind]))


RAFT: tuple[type[Invariant], ...] = (
    *(ElectionSafety, OneVote, LogMatching, LeaderAppendOnly, LeaderCompleteness, StateMachineSafety, QuorumLog),
    *(
        UpToDateVote,
        MonotonicTermAndCommit,
        OnePendingConfiguration,
        OwnTermCommitted,
        QuorumOverlap,
        ChangeSize,
        FreshIds,
        OneClusterId,
        OneBootstrap,
    ),
    *(NoLostWrite, MonotonicReads, IndependentDatabases),
)
"""The properties S1 to S19."""
