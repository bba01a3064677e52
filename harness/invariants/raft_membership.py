"""Raft's safety properties for membership changes, server IDs and cluster IDs. :mod:`.raft` lists them."""

from collections.abc import Iterable, Mapping
from typing import override

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database
from harness.cluster.addresses import host_of
from harness.cluster.health import majority
from harness.cluster.problems import Symptom
from harness.cluster.raft_status import is_standalone_error
from harness.invariants.actions import OperatorAction
from harness.invariants.base import Damage, EndState, Invariant
from harness.invariants.raft_history import ServerHistory


class OnePendingConfiguration(Invariant):
    """Checks that at most one configuration is uncommitted.

    A leader writes the next configuration just before the record that commits the previous one
    (raft_update_commit_index in raft.c). Two uncommitted configurations are therefore allowed if the very next record
    in the leader's file commits the first.
    """

    id = "S10"
    statement = "A leader appends a new configuration only after the previous one is committed."
    source = "Raft 4.1; raft.c, raft_has_uncommitted_configuration"
    damage = Damage.DATA

    @override
    def begin(self) -> None:
        self._awaiting_commit: dict[tuple[Database, str], tuple[int, int]] = {}

    @override
    def on_configure(
        self, server: ServerHistory, index: int, servers: Mapping[str, str], before: Mapping[str, str]
    ) -> None:
        if server.leads == server.term and server.configuration_index > server.commit:
            self._awaiting_commit[server.database, server.sid] = (index, server.configuration_index)

    @override
    def on_append(self, server: ServerHistory, index: int, term: int, data: str | None, before: int) -> None:
        if self._awaiting_commit:
            self._check_previous_committed(server, 0)

    @override
    def on_commit(self, server: ServerHistory, before: int, index: int) -> None:
        if self._awaiting_commit:
            self._check_previous_committed(server, index)

    def _check_previous_committed(self, server: ServerHistory, commit: int) -> None:
        index, earlier = self._awaiting_commit.pop((server.database, server.sid), (0, 0))
        if commit < earlier:
            self.report_server_violation(
                server, f"appended configuration entry {index} before entry {earlier} was committed"
            )


class OwnTermCommitted(Invariant):
    """Checks that a kick is only sent to a leader that has committed an entry of its own term.

    OVSDB does not enforce this, so the check applies only to procedures that promise it, such as ovnswap's own.
    """

    id = "S11"
    statement = "A membership change is sent only to a leader that has committed an entry of its own term."
    source = "Ongaro 2015, raft-dev: bug in single-server membership changes; etcd: pendingConfIndex"

    @override
    def on_act(self, act: OperatorAction) -> None:
        if act.what != "kick" or not act.is_own or act.database is None or not self.context.gated:
            return
        leader = act.view.leader(act.database)
        if leader is not None and not leader[1].own_term_committed:
            text = f"{act.database} leader on {leader[0]} received a kick before it committed an entry of its term"
            self.report_violation(f"{text} {leader[1].term}", act.database)


class QuorumOverlap(Invariant):
    """Checks quorum overlap when a server becomes leader and when a leader appends a configuration.

    Leaders of older terms are skipped, because they can no longer commit.
    """

    id = "S12"
    statement = "Every quorum of a leader's configuration overlaps every quorum of the last committed configuration."
    source = "Raft 4.1 (safety of single-server changes)"
    damage = Damage.DATA

    @override
    def begin(self) -> None:
        self._deferred: dict[tuple[Database, str], Mapping[str, str]] = {}

    @override
    def on_lead(self, server: ServerHistory, term: int) -> None:
        if server.raft.settled_term < term:
            self._check_overlap(server, server.servers)

    @override
    def on_configure(
        self, server: ServerHistory, index: int, servers: Mapping[str, str], before: Mapping[str, str]
    ) -> None:
        if server.leads != server.term or server.raft.settled_at >= index:
            # Either the server is not the current leader, or this entry is already committed. The latter happens if
            # the peers' files were read first. The last committed configuration is then not the one that preceded this
            # entry, so comparing the two would be meaningless.
            return
        # The previous configuration is not committed yet (see S10), so run the check when it is.
        if server.configuration_index > server.commit:
            self._deferred[server.database, server.sid] = servers
        else:
            self._check_overlap(server, servers)

    @override
    def on_settle(
        self, server: ServerHistory, index: int, servers: Mapping[str, str], before: Mapping[str, str]
    ) -> None:
        waiting = self._deferred.pop((server.database, server.sid), None)
        if waiting is not None:
            self._check_overlap(server, waiting, servers)

    def _check_overlap(
        self, server: ServerHistory, servers: Mapping[str, str], last: Mapping[str, str] | None = None
    ) -> None:
        """Check that quorums of ``servers`` overlap those of the committed configuration, or of ``last`` if given.

        ``last`` is a configuration that is being committed now.
        """
        committed = last or server.raft.settled
        if not committed or not servers or server.raft.settled_term > server.term:
            return
        union_size = len({**committed, **servers})
        if majority(len(committed)) + majority(len(servers)) <= union_size:
            active_ids, committed_ids = (",".join(sorted(sid[:4] for sid in group)) for group in (servers, committed))
            problem = f"whose quorums may not overlap those of the committed members {committed_ids}"
            self.report_server_violation(server, f"leads term {server.term} with members {active_ids}, {problem}")


class ChangeSize(Invariant):
    id = "S13"
    statement = "Each configuration in a log differs from the previous one by exactly one server."
    source = "Raft 4.1 (single-server changes)"
    damage = Damage.DATA

    @override
    def on_configure(
        self, server: ServerHistory, index: int, servers: Mapping[str, str], before: Mapping[str, str]
    ) -> None:
        changed = sum(sid not in before for sid in servers) + sum(sid not in servers for sid in before)
        if before and changed != 1:
            self.report_server_violation(
                server, f"has configuration entry {index}, which changes {changed} servers instead of one"
            )


class FreshIds(Invariant):
    """Detects the reuse of a removed server ID.

    A server that lost its file may restart with its old ID, which Kube-OVN saves in a separate file. This is allowed
    while that ID is still configured. If a fault takes the file just before a kick, the server's request to join can
    arrive after the kick, and no procedure can prevent that. The end of the run must still have the right members.

    Statuses show only four digits of an ID, so the address is also compared.
    """

    id = "S14"
    statement = "A server ID is never added again after its removal is committed."
    source = 'ovsdb(7): "Once a server leaves a cluster, it may never rejoin it"'
    damage = Damage.DATA

    @override
    def begin(self) -> None:
        self._configured: dict[str | None, frozenset[tuple[str, str]]] = {}
        self._removed: dict[str | None, set[tuple[str, str]]] = {}

    @override
    def on_settle(
        self, server: ServerHistory, index: int, servers: Mapping[str, str], before: Mapping[str, str]
    ) -> None:
        for sid, address in servers.items():
            if sid not in before and sid in server.raft.gone:
                self._report_reuse(server.database, sid, address)

    @override
    def on_status(self, view: ClusterView) -> None:
        for database in DATABASES:
            pair = view.leader(database)
            if pair is None or pair[1].change_pending or not pair[1].own_term_committed:
                continue
            current = frozenset((entry.sid4, entry.address) for entry in pair[1].servers)
            removed = self._removed.setdefault(pair[1].cluster_id, set())
            for sid4, address in sorted(current & removed):
                self._report_reuse(database, sid4, address)
            removed |= self._configured.get(pair[1].cluster_id, frozenset()) - current
            self._configured[pair[1].cluster_id] = current

    def _report_reuse(self, database: Database, sid: str, address: str) -> None:
        if host_of(address) in self.context.forgetful_hosts:
            return
        text = f"{database} server {sid[:4]} at {address} was removed but rejoined with the same server ID"
        self.report_violation(text, database)


class OneClusterId(Invariant):
    """Checks that each database has only one cluster ID.

    The check runs throughout the run, because a second cluster may accept writes and disappear before the end.
    A Ready standalone server beside a clustered one counts as a second cluster, because its pod gets the leader labels
    and the Services then send clients to it.
    """

    id = "S15"
    statement = (
        "All servers that have joined a database have the same cluster ID, and no server changes its cluster ID."
    )
    source = "ovsdb(7) on clustered databases; check-cluster"
    damage = Damage.DATA
    reports_lost_writes = True

    @override
    def begin(self) -> None:
        self._bootstrapped: set[Database] = set()
        """The databases that the operator has bootstrapped from a copy (ovsdb(7), permanent loss of a quorum)."""
        self._initial_standalone: frozenset[tuple[Database, str]] | None = None
        """The standalone servers in the first view, which the run did not start."""

    @override
    def on_look(self, view: ClusterView) -> None:
        standalone = _find_standalone_servers(view)
        if self._initial_standalone is None:
            self._initial_standalone = frozenset(standalone)
        for database, node in standalone:
            has_cluster = any(status.is_member for _, status in view.statuses(database))
            if has_cluster and (database, node) not in self._initial_standalone and _is_ready(view, node):
                text = f"{database} has a Ready standalone server on {node} beside its cluster"
                self.report_violation(text, database, symptom=Symptom.on("standalone server", node))

    @override
    def on_act(self, act: OperatorAction) -> None:
        if act.what == "found_cluster" and act.is_own and act.database is not None:
            self._bootstrapped.add(act.database)

    @override
    def on_open(
        self, server: ServerHistory, last: ServerHistory | None, joining: bool, remotes: tuple[str, ...]
    ) -> None:
        if last is None or last.raft.cid in self.context.strangers or server.database in self._bootstrapped:
            return
        if last.raft.cid and server.raft.cid and last.raft is not server.raft:
            text = f"changed its cluster ID from {last.raft.cid} to {server.raft.cid}"
            self.report_server_violation(server, text, Symptom("changed cluster ID"))

    @override
    def on_found(self, server: ServerHistory, first: bool) -> None:
        others = [o for o in self.context.chronicle.replicas.values() if o.raft.cid not in self.context.strangers]
        cluster = server.raft
        if cluster.cid in self.context.strangers | self.context.discarded or server.database in self._bootstrapped:
            return
        if any(o.running and o.raft.cid and o.raft is not cluster and o.database is server.database for o in others):
            ids = sorted({o.raft.cid for o in others if o.raft.cid and o.database is server.database})
            text = f"{server.database} has {len(ids)} cluster ids: {', '.join(ids)}"
            self.report_violation(text, server.database)

    @override
    def on_status(self, view: ClusterView) -> None:
        # A recovery stops all servers before its first bootstrap, so a discarded cluster must not run after that.
        discarded = frozenset[str]() if self._bootstrapped else self.context.discarded
        for text in cluster_id_conflicts(view, self.context.strangers | discarded):
            self.report_violation(text)

    @override
    def at_end(self, end: EndState) -> Iterable[str]:
        return cluster_id_conflicts(end.view)


def _find_standalone_servers(view: ClusterView) -> list[tuple[Database, str]]:
    """Return the database and the node of each server that responds, but has no clustered database."""
    unclustered = (report for report in view.reports if report.status is None and is_standalone_error(report.error))
    return [(report.database, report.node) for report in unclustered]


def _is_ready(view: ClusterView, node: str) -> bool:
    return any(pod.node == node and pod.active and pod.ready for pod in view.pods_of(CENTRAL))


def cluster_id_conflicts(view: ClusterView, known: frozenset[str] = frozenset()) -> list[str]:
    """Return a message for each database that has several cluster IDs, ignoring the ``known`` IDs."""
    problems = []
    for database in DATABASES:
        ids = sorted({s.cluster_id for _, s in view.statuses(database) if s.cluster_id is not None} - known)
        if len(ids) > 1:
            problems.append(f"{database} has {len(ids)} cluster ids: {', '.join(ids)}")
    return problems


class OneBootstrap(Invariant):
    """Checks that a database is bootstrapped again only after all its old servers have stopped.

    This is the order of a manual recovery (ovsdb(7)).
    """

    id = "S16"
    statement = "A database is bootstrapped again only after all of its servers have stopped."
    source = "ovsdb(7), recovering from permanent loss of a quorum, step 1"
    damage = Damage.DATA

    @override
    def begin(self) -> None:
        self._bootstrapped: set[Database] = set()
        """The databases that the operator has bootstrapped from a copy."""

    @override
    def on_act(self, act: OperatorAction) -> None:
        """Report a bootstrap that starts while a server of the same database is still running.

        This uses the polled statuses, because database files do not record when their server stopped.
        """
        if act.what != "found_cluster" or act.database is None:
            return
        self._bootstrapped.add(act.database)
        running = [node for node, _ in act.view.statuses(act.database)]
        if running:
            text = f"{act.database} was bootstrapped again while it ran on {running[0]}"
            self.report_violation(text, act.database, symptom=Symptom("bootstrap by operator"))

    @override
    def on_found(self, server: ServerHistory, first: bool) -> None:
        existed_before_run = server.raft.cid in self.context.strangers | self.context.discarded
        if first or server.database in self._bootstrapped or existed_before_run:
            return
        replicas = self.context.chronicle.replicas.values()
        old = [o for o in replicas if o.database is server.database and o.raft is not server.raft]
        old = [o for o in old if o.raft.cid not in self.context.strangers]
        if any(o.running and not o.left and not o.joining for o in old):
            text = f"{server.database} was bootstrapped again on {server.source.node} while old servers were running"
            self.report_violation(text, server.database)
