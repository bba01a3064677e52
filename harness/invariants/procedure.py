"""What a procedure has to keep, or to do in its order."""

from __future__ import annotations

from collections.abc import Iterable

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, MemberStatus, ServerEntry, health, rollout_order
from harness.cluster.addresses import host_of, split_list
from harness.cluster.event_tags import Outage
from harness.cluster.forecast import Standing
from harness.cluster.health import majority
from harness.cluster.nb_leader import is_membership_settled
from harness.cluster.problem_tags import Mismatch, ProblemKind
from harness.cluster.raft_status import TAKEN_ON
from harness.cluster.rollout_order import BRAKE
from harness.cluster.saved_fields import original_min_ready_seconds
from harness.invariants.actions import AUTOMATION, Act, Ending
from harness.invariants.base import EndState, Grade, Property
from harness.invariants.ghost_state import ServerHistory
from harness.invariants.run_context import AFTERMATH
from harness.util.tagged_text import tag


def server_of(act: Act) -> ServerEntry | None:
    """The configured server that the kick ``act`` means: by id, beginning of an id, or address; None if
    it means none or several."""
    assert act.database is not None, "a kick names its database"
    text = str(act.arguments[2])
    servers = health.members(act.view, act.database)
    exact = [entry for entry in servers if entry.address == text]
    alike = exact or [entry for entry in servers if entry.sid4.startswith(text[:4])]
    return alike[0] if len(alike) == 1 else None


def entry_of(act: Act) -> str | None:
    """The host of :func:`server_of`."""
    entry = server_of(act)
    return host_of(entry.address) if entry is not None else None


def is_ghost(act: Act) -> bool:
    """Whether the kick ``act`` means an old id beside the server that runs at its address."""
    server = server_of(act)
    if server is None or act.database is None:
        return False
    here, dead = health.ghosts_at(act.view, act.database, host_of(server.address))
    return server in dead and len(here) > 1


def removed(view: ClusterView, database: Database, gone: ServerEntry) -> bool:
    """Whether the leader and a majority of the members that it has now no longer have the server ``gone``, with nothing
    pending: "started removal" is not that (ovsdb/raft.c). Another server at its address is another one."""
    pair = view.leader(database)
    if pair is None or _has(pair[1], gone) or pair[1].removing or not pair[1].own_term_committed:
        return False
    members = {entry.sid4 for entry in pair[1].servers}
    told = [status for _, status in view.statuses(database) if status.server_id[:4] in members]
    without = sum(not _has(status, gone) for status in told)
    return without >= majority(len(members)) if members else False


def _has(status: MemberStatus, server: ServerEntry) -> bool:
    return any(one.sid4 == server.sid4 and one.address == server.address for one in status.servers)


class QuorumMargin(Property):
    """Judged before a kick, the deletion of a pod, the removal of files, and the resumption of a rollout, by the real
    state of the cluster."""

    id = "P1"
    statement = "Before each act that takes a server away, live members of the configuration after it are a majority."
    source = "Raft 4.4; etcd's strict reconfiguration check, which OVSDB lacks"
    end_grade = Grade.ORDER

    def on_act(self, act: Act) -> None:
        if self.world.waived or not act.own:
            return
        for database in DATABASES:
            after = _after(act, database)
            if after is not None and after.margin < 0 <= _now(act.view, database).margin:
                live = len(after.live & set(after.members))
                words = f"{live} of {len(after.members)} live, {after.needed} needed"
                self.broken(f"{act.actor}: {act}: leaves {database} with {words}", database)

    def at_end(self, end: EndState) -> Iterable[str]:
        found = []
        for database in DATABASES:
            standing = Standing(health.member_hosts(end.view, database), health.live_hosts(end.view, database))
            if not standing.members or standing.margin < 0:
                live = sum(1 for host in standing.members if host in standing.live)
                found.append(f"{database}: {live} of {len(standing.members)} members live, {standing.needed} needed")
        return found


def _now(view: ClusterView, database: Database) -> Standing:
    live = health.live_hosts(view, database) if view.leader(database) else health.running_hosts(view, database)
    return Standing(health.member_hosts(view, database), live)


def _after(act: Act, database: Database) -> Standing | None:
    """The members and the live servers after ``act``; None if it stops or removes none."""
    now = _now(act.view, database)
    if act.what == "kick" and act.database is database:
        entry = entry_of(act)
        if entry is None:
            return None
        hosts = list(now.members)
        hosts.remove(entry)
        return Standing(tuple(hosts), now.live)
    down = _stops(act)
    return Standing(now.members, now.live - down) if down & set(now.members) & now.live else None


def _stops(act: Act) -> frozenset[str]:
    """Hosts whose servers the act stops."""
    view = act.view
    central = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.address]
    if act.what == "delete_pod":
        return frozenset(pod.address or "" for pod in central if pod.name == act.arguments[0])
    if act.what == "resume" and act.arguments[0] == CENTRAL and (workload := view.workload(CENTRAL)) is not None:
        victim = rollout_order.next_victim(view, workload)
        return frozenset(() if victim is None or victim.address is None else (victim.address,))
    if act.what == "delete_pods" and act.arguments[0] == CENTRAL:
        return frozenset(pod.address or "" for pod in central)
    if act.what == "remove_directory":
        node = view.node(str(act.arguments[0]))
        return frozenset((node.address,)) if node is not None else frozenset()
    return frozenset()


class WorstMargin(Property):
    """A lost majority counts if it would have been lost even with all servers up that faults have hit (``forgiven`` of
    :class:`RunContext`). What a fault takes, and what the kubelet does because of it within three minutes, does not
    count; nor do restarts within three minutes after the servers are back, for probes failed until then."""

    id = "P2"
    statement = (
        "At every instant, apart from servers that a fault has taken, a majority of each database's members runs."
    )
    source = "Raft 4.4"

    def begin(self) -> None:
        self.margins: dict[Database, int] = {}
        self.lowest: dict[Database, int] = {}
        self.excused: set[Database] = set()

    def on_look(self, view: ClusterView) -> None:
        for database in DATABASES:
            members = health.member_hosts(view, database)
            if not members:
                continue
            up = health.running_hosts(view, database)
            margin = Standing(members, up).margin
            before = self.margins.get(database, 0)
            if margin < 0 <= before:
                self._lost(view.at, database, members, up)
            elif before < 0 <= margin and database in self.excused:
                self.excused.remove(database)
                self.world.excuse(view.at)
            self.margins[database] = margin
            self.lowest[database] = min(margin, self.lowest.get(database, margin))

    def _lost(self, at: float, database: Database, members: tuple[str, ...], up: frozenset[str]) -> None:
        """The majority is lost: find out whether the procedure is the cause."""
        words = f"{database}: {len(up & set(members))} of {len(members)} servers run: no majority"
        self.world.hear(at, tag(words, Outage.NO_QUORUM))
        forgiven = self.world.forgiven
        spared = Standing(members, frozenset(members) - forgiven)
        if spared.margin < 0 or Standing(members, up | forgiven).margin >= 0:
            self.excused.add(database)
            self.world.excuse(at)
        elif at > self.world.excused_until and not self.world.waived:
            self.broken(words, database)


class KickPrecondition(Property):
    """Judged by the real state of the cluster at the time of the kick, which an operator with an old view may not have
    seen."""

    id = "P3"
    statement = (
        "A kick is asked of the one leader, with no other change pending, for the server that is to leave, and not for "
        "the only one that has all that is committed."
    )
    source = "ovsdb-server(1), cluster/kick; raft.c; Kube-OVN documentation"

    def on_act(self, act: Act) -> None:
        if act.what != "kick" or not act.own or act.database is None:
            return
        host = entry_of(act)
        if host is None:
            return  # no such server, or no longer: the leader refuses
        database, view, leaves = act.database, act.view, self.world.leaves
        found = []
        if leaves and host != leaves and not is_ghost(act):
            found.append(f"{leaves} is the one that leaves")
        leaders = [pair for pair in view.leaders(database) if pair[1].cluster_id not in self.world.strangers]
        if len(leaders) != 1:
            claims = ", ".join(f"{node} in term {status.term}" for node, status in leaders) or "nobody"
            found.append(f"led by {claims}")
        else:
            leader = leaders[0][1]
            if leader.change_pending:
                found.append("another change is pending")
            committed = leader.log_end - 1 - leader.uncommitted  # as the leader counts what others have
            gone = {entry.sid4 for entry in leader.entry_at(host)}
            others = [entry for entry in leader.servers if entry.sid4 not in gone]
            if not any(entry.is_self or (entry.match_index or 0) >= committed for entry in others):
                found.append("no other live server has all that is committed")
        for problem in found:
            self.broken(f"{database}: kick of {host}: {problem}", database)


class KickConfirmed(Property):
    """Checked at the same actor's next change, and when the actor reports success.

    Repeating the same kick is allowed. So is a leadership transfer once the leader has dropped the kick, because a
    member may be unable to start, and the kick cannot be repeated, until leadership has moved. A dropped kick also
    no longer binds the actor after a run has stopped with an error, because the next run plans from the actual members.
    """

    id = "P4"
    statement = "After a kick nothing else is done until the removal is committed on a majority of the members left."
    source = "raft.c, raft_unixctl_kick (it answers before anything is committed)"

    def begin(self) -> None:
        self._open: dict[Database, ServerEntry] = {}
        self._reported: set[Database] = set()

    def on_look(self, view: ClusterView) -> None:
        """A removal that was committed once stays so, whatever happens to the servers."""
        for database, gone in list(self._open.items()):
            if removed(view, database, gone):
                del self._open[database]

    def on_act(self, act: Act) -> None:
        if not act.own:
            return
        self.on_look(act.view)
        for database, gone in list(self._open.items()):
            if database in self._reported and is_membership_settled(act.view, database):
                del self._open[database]
                continue
            if act.what == "move_leadership" and is_membership_settled(act.view, database):
                continue
            again = server_of(act) if act.what == "kick" and act.database is database else None
            if again is None or (again.sid4, again.address) != (gone.sid4, gone.address):
                del self._open[database]
                text = f"{database}: {act} came before the removal of {host_of(gone.address)} was committed"
                self.broken(text, database)

    def on_answer(self, act: Act, answer: str | None) -> None:
        if act.what != "kick" or not act.own or act.database is None:
            return
        if (answer is None or answer.startswith(TAKEN_ON)) and (gone := server_of(act)) is not None:
            self._open[act.database] = gone
            self._reported.discard(act.database)

    def on_ending(self, ending: Ending) -> None:
        for database, gone in self._open.items():
            if ending.how == "done" and not removed(ending.view, database, gone):
                text = f"{database}: called done before the removal of {host_of(gone.address)} was committed"
                self.broken(text, database)
        if ending.how == "done":
            self._open.clear()
        elif ending.how == "stopped":
            self._reported.update(self._open)


class FilesAfterRemoval(Property):
    """Removing the files of a member loses a copy that counts, and leaves a ghost. Files that stay on a retired node
    bring a server back when the node is used again. Files that a fault puts back after they were removed are
    excused."""

    id = "P5"
    statement = (
        "A node's database files are deleted only when it is a member of neither database; a retired node that "
        "can be reached keeps no database file, no saved raft header and no ovn-central pod."
    )
    source = (
        'Jepsen, membership nemesis: "Removing data is unsafe unless we can prove the node has been properly removed"; '
        "kube-ovn #6721"
    )
    end_grade = Grade.ORDER

    def begin(self) -> None:
        self._cleared: dict[str, float] = {}

    def on_act(self, act: Act) -> None:
        if act.what != "remove_directory" or not act.own:
            return
        node = act.view.node(str(act.arguments[0]))
        if node is None:
            return
        self._cleared[node.name] = act.at
        only = act.arguments[1:2] and act.arguments[1]
        for database in DATABASES:
            if isinstance(only, tuple) and only and database.file not in only:
                continue
            if database in self.world.last_copies:
                continue  # its majority was lost, so that nobody can leave it: P14 sees that a copy stays
            if any(host_of(entry.address) == node.address for entry in health.members(act.view, database)):
                text = f"{act.actor} removes the files of {node.name}, where a configured {database} server lives"
                self.broken(text, database)

    def at_end(self, end: EndState) -> Iterable[str]:
        found = []
        for name in end.retired:
            node, pod = end.view.node(name), end.view.central_pod(name)
            reachable = node is not None and node.ready
            if pod is not None and reachable and pod.phase == "Running":
                found.append(f"pod {pod.name} is still on the retired node {name}")
            files = end.files.get(name)
            since = self._cleared.get(name)
            put_back = since is not None and self.world.put_back.get(name, -1.0) >= since
            if reachable and not put_back and files is not None and files.databases:
                found.append(f"{', '.join(files.databases)} left on the retired node {name}")
        return found


class JoinSource(Property):
    """Judged when a server starts with a file that has not joined. A server whose disk was wiped by a fault comes back
    beside its own ghost; that is Kube-OVN's start script, with or without a procedure."""

    id = "P6"
    statement = (
        "A joining server asks at least one member of the cluster, and no other server id is configured at its address."
    )
    source = "ovsdb-tool(1), join-cluster; kube-ovn #6907; OVS adc588f96"

    def on_open(
        self, server: ServerHistory, last: ServerHistory | None, joining: bool, remotes: tuple[str, ...]
    ) -> None:
        members = self.world.chronicle.members(server.database, remotes)
        if not joining or not members or server.source.node in self.world.forgetful:
            return
        if not set(remotes) & set(members.values()):
            self.blame(server, f"joins through {','.join(remotes)}, none of which is a member")
        for sid, address in members.items():
            if address == server.address and sid != server.sid:
                self.blame(server, f"joins at {address}, where {sid[:4]} is still configured")


LEADING = ("move_leadership", "kick")
"""Changes that leave one database without a leader for some seconds."""
RESTARTING = ("delete_pod", "delete_pods", "set_env", "scale", "resume")
"""Changes that restart servers of both databases."""


class JoinedVotes(Property):
    """Judged when the procedure calls itself done, and before a kick if the newcomer is there already. A status that
    says "cluster member" is no proof (ovsdb/raft.c).

    A newcomer that has voted before may be without a leader at the very end because of a fault or of somebody else, who
    moves the leadership, restarts the leader, or restarts the newcomer. One that never voted is not excused.
    """

    id = "P7"
    statement = (
        "When a join counts as done, the newcomer is a caught-up voter of nb and of sb, as leader and itself say."
    )
    source = "kube-ovn #6907 (joining for 7 days, probes green)"
    grade = Grade.ORDER

    def begin(self) -> None:
        self._voted: set[Database] = set()
        self._others: dict[Database, float] = {}

    def on_look(self, view: ClusterView) -> None:
        if self.world.comes:
            for database in DATABASES:
                if database not in self._voted and health.is_voter(view, database, self.world.comes):
                    self._voted.add(database)

    def on_act(self, act: Act) -> None:
        self.on_look(act.view)
        if not act.own:
            about = DATABASES if act.what in RESTARTING else (act.database,) if act.what in LEADING else ()
            self._others.update({database: act.at for database in about if database is not None})
        comes = self.world.comes
        if act.what != "kick" or not act.own or not comes or act.database is None or is_ghost(act):
            return
        others = (health.member_hosts(act.view, database) for database in DATABASES if database is not act.database)
        if act.database in self._voted and any(hosts and entry_of(act) not in hosts for hosts in others):
            return  # the second half of a kick: waiting for a newcomer that is silent now would cost the majority
        pair = act.view.leader(act.database)
        present = [one.address for one in pair[1].servers] + [one.address for one in pair[1].adding] if pair else []
        if comes in map(host_of, present) and not health.is_voter(act.view, act.database, comes):
            self.broken(f"{act.database}: a kick before the newcomer at {comes} votes", act.database)

    def on_ending(self, ending: Ending) -> None:
        if ending.how != "done" or not ending.comes:
            return
        for database in DATABASES:
            if health.is_voter(ending.view, database, ending.comes) or self._unsettled(ending, database):
                continue
            self.broken(f"{database}: called done, and {ending.comes} is no caught-up voter", database)

    def _unsettled(self, ending: Ending, database: Database) -> bool:
        """Whether it has voted, and does not now because of a fault or of somebody else. P8 asks again at the end."""
        if database not in self._voted:
            return False
        if self.world.disturbed_lately:
            return True
        last = self._others.get(database)
        if last is None or ending.at - last >= AFTERMATH:
            return False
        pods = [pod for pod in ending.view.pods_of(CENTRAL) if pod.address == ending.comes and pod.active]
        pair = ending.view.leader(database)
        return pair is None or pair[1].change_pending or not any(pod.ready for pod in pods)


def _tag_mismatch(text: str, observed: Iterable[str], expected: Iterable[str]) -> str:
    """Tag ``text`` with the addresses in which the two lists differ. A pod without an address does not count."""
    return tag(text, Mismatch(frozenset(host for host in {*observed} ^ {*expected} if host)))


class SameMembers(Property):
    id = "P8"
    statement = "On every member the configured servers are the expected addresses, each exactly once, in nb and in sb."
    source = "ovn-kubernetes #1717; kube-ovn #7112"
    grade = Grade.ORDER

    def at_end(self, end: EndState) -> Iterable[str]:
        expected = sorted(end.expected)
        for database in DATABASES:
            asked = {host_of(status.address): status for _, status in end.view.statuses(database)}
            for host in expected:
                if (status := asked.get(host)) is None:
                    yield f"{database} server at {host} does not answer"
                    continue
                if (known := sorted(host_of(server.address) for server in status.servers)) != expected:
                    text = f"{database} server at {host} knows {','.join(known)}, wanted {','.join(expected)}"
                    yield _tag_mismatch(text, [host, *known], expected)
                if not status.is_member:
                    yield f"{database} server at {host} says: {status.status}"


class AddressAgreement(Property):
    """Looks at each workload's list and at its running pods, which still have the list of the time when they were made.
    Pods on nodes that can't be reached are left out, as they can't be restarted."""

    id = "P9"
    statement = (
        "NODE_IPS and OVN_DB_IPS of every workload and of its running pods, labelled nodes and Ready ovn-central "
        "pods are the expected addresses, and ovn-central has a replica for each."
    )
    source = "kube-ovn #6721, #6815"
    grade = Grade.ORDER

    def at_end(self, end: EndState) -> Iterable[str]:
        found = []
        expected = sorted(end.expected)
        wanted = ",".join(expected)
        reachable = {node.name for node in end.view.nodes if node.ready}
        for workload in end.view.workloads:
            variable = "NODE_IPS" if workload.name == CENTRAL else "OVN_DB_IPS"
            running = [pod for pod in end.view.pods_of(workload.app) if pod.active and pod.node in reachable]
            old = [
                pod.name for pod in running if variable in pod.env and sorted(split_list(pod.env[variable])) != expected
            ]
            listed = sorted(split_list(workload.env.get(variable, "")))
            if variable in workload.env and listed != expected:
                text = f"{workload.ref} has {variable} {','.join(listed)}, wanted {wanted}"
                found.append(_tag_mismatch(text, listed, expected))
            elif old:
                found.append(f"{len(old)} pods of {workload.ref} still run with other {variable}, first {old[0]}")
        labelled = sorted(node.address for node in end.view.labelled())
        if labelled != expected:
            found.append(_tag_mismatch(f"the label is on {','.join(labelled)}, wanted {wanted}", labelled, expected))
        pods = [p for p in end.view.pods_of(CENTRAL) if not p.terminating and p.phase in ("Running", "Pending")]
        ready = sorted(pod.address or "" for pod in pods if pod.ready)
        if ready != expected:
            text = f"Ready ovn-central pods are at {','.join(ready)}, wanted {wanted}"
            found.append(_tag_mismatch(text, ready, expected))
        central = end.view.workload(CENTRAL)
        if central is not None and central.replicas != len(expected):
            found.append(tag(f"{central.ref} has {central.replicas} replicas, wanted {len(expected)}", Mismatch()))
        return found


class Resumable(Property):
    """That both ways end in the same state is judged by P8, P9 and P13."""

    id = "P10"
    statement = "After a cut the same command ends in done or in a refusal; after done it changes nothing."
    source = "ours: what operators expect of a tool that they type again"
    grade = Grade.ORDER

    def begin(self) -> None:
        self._cut = False
        self._last = ""

    def on_ending(self, ending: Ending) -> None:
        if self._last == "done" and ending.acts:
            self.broken(f"typed again after it was done, it made {ending.acts} changes")
        self._cut = self._cut or ending.how == "died"
        self._last = ending.how

    def at_end(self, end: EndState) -> Iterable[str]:
        if self._cut and self._last not in ("done", "refused"):
            return [f"a run that was cut off is not brought to an end by the same command: {self._last}"]
        return []


class SerialActors(Property):
    """Two different kicks, given to two leaders in turn, can split a cluster of four."""

    id = "P11"
    statement = "Nobody kicks a server while the kick of another actor, for another server, is not committed."
    source = "ovn-kubernetes #1747 (automation that kicks by itself)"

    def begin(self) -> None:
        self._open: dict[Database, tuple[str, ServerEntry]] = {}

    def on_look(self, view: ClusterView) -> None:
        for database, (_, gone) in list(self._open.items()):
            if removed(view, database, gone):
                del self._open[database]

    def on_act(self, act: Act) -> None:
        database = act.database
        if act.what != "kick" or database is None:
            return
        server = server_of(act)
        if database in self._open and server is not None:
            actor, earlier = self._open[database]
            host, other = host_of(server.address), host_of(earlier.address)
            is_other = (server.sid4, host) != (earlier.sid4, other)
            if actor != act.actor and is_other and not removed(act.view, database, earlier):
                text = f"{act.actor} kicks {host} from {database} while {actor}'s kick of {other} is not committed"
                self.broken(tag(text, ProblemKind.KICK_BY_AUTOMATION) if act.actor == AUTOMATION else text, database)

    def on_answer(self, act: Act, answer: str | None) -> None:
        if act.what == "kick" and act.database is not None and (answer is None or "removal" in answer):
            server = server_of(act)
            if server is not None:
                self._open[act.database] = (act.actor, server)


class Landmarks(Property):
    """A run that found nothing to do, or during which no client wrote, would satisfy every other property."""

    id = "P12"
    statement = "A run that calls itself done has changed something, in both databases, while a client wrote to them."
    source = 'CCF: DebugInv*; stateright and Antithesis: "sometimes"'
    grade = Grade.RUN

    def begin(self) -> None:
        self._acts = 0
        self._taken: set[tuple[Database, str]] = set()
        self._brought: set[str] = set()
        self._last: Ending | None = None

    def on_act(self, act: Act) -> None:
        """Also counts what others do meanwhile: kicking the leaver from both databases, or listing the newcomer."""
        if act.own:
            return
        if act.what == "kick" and act.database is not None and (host := entry_of(act)) is not None:
            self._taken.add((act.database, host))
        elif act.what == "set_env" and act.arguments[1:3] == ("ovn-central", "NODE_IPS"):
            self._brought.update(split_list(str(act.arguments[3])))

    def on_ending(self, ending: Ending) -> None:
        self._acts += ending.acts
        self._last = ending

    def at_end(self, end: EndState) -> Iterable[str]:
        last, before = self._last, end.before
        if last is None or last.how != "done" or before is None or not (last.leaves or last.comes):
            return []
        found = [] if self._acts or self._by_others(last, before) else ["it calls itself done and has changed nothing"]
        for database in DATABASES:
            then = health.member_hosts(before, database)
            if (not last.leaves or last.leaves not in then) and (not last.comes or last.comes in then):
                found.append(f"{database} had nothing to change when it began")
            if end.history is not None and not end.history.acknowledged(database):
                found.append(f"no client's write to {database} was acknowledged all along")
        return found

    def _by_others(self, last: Ending, before: ClusterView) -> bool:
        """Whether others have made the whole change, so that nothing was left to do."""
        members = {database: health.member_hosts(before, database) for database in DATABASES}
        out = all((db, last.leaves) in self._taken for db in DATABASES if last.leaves in members[db])
        here = all(last.comes in members[db] for db in DATABASES) or last.comes in self._brought
        return (not last.leaves or out) and (not last.comes or here)


class RolloutRestored(Property):
    """A rollout that stays paused shows in no other property. One that was paused before is somebody else's, unless it
    has the minReadySeconds of a run of ours, which was cut off: the next run is to remove that value."""

    id = "P13"
    statement = "At the end no workload is paused, and each has the minReadySeconds that it had."
    source = "Kubernetes: a paused Deployment ignores every later change of its template"
    grade = Grade.ORDER

    def at_end(self, end: EndState) -> Iterable[str]:
        found = []
        for workload in end.view.workloads:
            before = end.before.workload(workload.name) if end.before is not None else None
            if workload.paused and (before is None or not before.paused or before.min_ready_seconds == BRAKE):
                found.append(f"{workload.ref} is left paused")
            if before is None or workload.min_ready_seconds == original_min_ready_seconds(before):
                continue
            if workload.min_ready_seconds != before.min_ready_seconds:
                was = f"{before.min_ready_seconds} before"
                found.append(f"{workload.ref} is left with minReadySeconds {workload.min_ready_seconds}, {was}")
        return found


TOOK_IT = "took the last copy"
"""How a violation ends that an act of the procedure has caused."""


class LastCopy(Property):
    """Judged where a database has no majority when the procedure begins: then nobody can send a row again. Copies count
    wherever they lie on a disk, under whatever name, also on nodes that have no power."""

    id = "P14"
    statement = (
        "What a server held of a database that had lost its majority is on some disk after each act, and is served by "
        "every member at the end."
    )
    source = "ovsdb(7), recovering from permanent loss of a quorum; kube-ovn #5669"

    def on_answer(self, act: Act, answer: str | None) -> None:
        if not act.own or self.world.copies is None:
            return
        for database, rows in self.world.last_copies.items():
            if not any(rows <= copy for copy in self.world.copies(database)):
                text = tag(f"{database}: {act} {TOOK_IT}", ProblemKind.LAST_COPY_DESTROYED)
                self.broken(text, database, once=str(database))

    def at_end(self, end: EndState) -> Iterable[str]:
        for database, rows in self.world.last_copies.items():
            for (asked, node), served in end.rows.items():
                if asked is database and served is not None and (lost := sorted(rows - served)):
                    yield f"{database} on {node} lacks {len(lost)} rows of the last copy, first {lost[0]}"


LEAVES = ("delete_node", "stop_machine")


class NodeAfterRemoval(Property):
    """A member whose node is deleted stays configured and never answers again."""

    id = "P15"
    statement = (
        "A machine is stopped for good, and its Node object deleted, only when it is a member of neither database."
    )
    source = 'Kube-OVN, "Delete Work Node", which is for workers; kube-ovn #6815: one of three nodes deleted'

    def on_act(self, act: Act) -> None:
        node = act.view.node(str(act.arguments[0])) if act.what in LEAVES and act.own else None
        if node is None:
            return
        for database in DATABASES:
            if any(host_of(entry.address) == node.address for entry in health.members(act.view, database)):
                self.broken(f"{act.actor} takes {node.name} out, where a configured {database} server lives", database)


PROCEDURE: tuple[type[Property], ...] = (
    *(QuorumMargin, WorstMargin, KickPrecondition, KickConfirmed, FilesAfterRemoval, JoinSource, JoinedVotes),
    *(SameMembers, AddressAgreement, Resumable, SerialActors, Landmarks, RolloutRestored, LastCopy),
    NodeAfterRemoval,
)
"""P1 to P15."""
