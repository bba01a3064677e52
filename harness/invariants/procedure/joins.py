"""The properties of a member that joins the cluster."""

from typing import override

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.addresses import host_of
from harness.cluster.problems import Symptom
from harness.invariants.actions import Ending, OperatorAction, kicked_host, kicks_stale_member
from harness.invariants.base import Grade, Invariant
from harness.invariants.outages import FAULT_GRACE_SECONDS
from harness.invariants.raft_history import ServerHistory


class JoinSource(Invariant):
    """Checks how a server with a new database file joins its cluster.

    A server whose disk was wiped by a fault is exempt. Regardless of the procedure, Kube-OVN's start script makes it
    join with a new ID while its old ID is still a member.
    """

    id = "P6"
    statement = (
        "A joining server contacts at least one current member, and no other server ID is configured at its address."
    )
    source = "ovsdb-tool(1), join-cluster; kube-ovn #6907; OVS adc588f96"

    @override
    def on_open(
        self, server: ServerHistory, last: ServerHistory | None, joining: bool, remotes: tuple[str, ...]
    ) -> None:
        members = self.context.chronicle.members(server.database, remotes)
        if not joining or not members or server.source.node in self.context.forgetful:
            return
        if not set(remotes) & set(members.values()):
            self.report_server_violation(server, f"tried to join through non-members only: {','.join(remotes)}")
        for sid, address in members.items():
            if address == server.address and sid != server.sid:
                text = f"tried to join at {address}, which the stale member {sid[:4]} still uses"
                self.report_server_violation(server, text, Symptom("address in use"))


LEADERSHIP_ACTIONS = ("move_leadership", "kick")
"""The mutations that can leave one database without a leader for a few seconds."""
RESTARTING_ACTIONS = ("delete_pod", "delete_pods", "set_env", "scale", "resume")
"""The mutations that restart servers of both databases."""


class NewMemberVotes(Invariant):
    """Checks that the new member is a voter when the procedure reports success.

    If the new member has started to join, it must also be a voter before the old member is kicked. The status "cluster
    member" does not prove that a server is a voter (ovsdb/raft.c).

    A new member that has been a voter may temporarily lack a leader at the end. This is exempt if the cause is a
    fault, or another actor that transfers leadership or restarts the leader or the new member. A member that has never
    been a voter is not exempt.
    """

    id = "P7"
    statement = (
        "When a join is reported complete, the leader and the new member agree that it is a caught-up voter in nb and "
        "sb."
    )
    source = "kube-ovn #6907 (a server was joining for 7 days while its probes passed)"
    grade = Grade.ORDER

    @override
    def begin(self) -> None:
        self._voted: set[Database] = set()
        self._last_interference: dict[Database, float] = {}

    @override
    def on_look(self, view: ClusterView) -> None:
        if self.context.comes:
            for database in DATABASES:
                if database not in self._voted and health.is_voter(view, database, self.context.comes):
                    self._voted.add(database)

    @override
    def on_act(self, act: OperatorAction) -> None:
        self.on_look(act.view)
        if not act.is_own:
            self._record_interference(act)
            return
        new_address = self.context.comes
        if act.what != "kick" or not new_address or act.database is None or kicks_stale_member(act):
            return
        others = (health.member_hosts(act.view, database) for database in DATABASES if database is not act.database)
        if act.database in self._voted and any(hosts and kicked_host(act) not in hosts for hosts in others):
            # The old member was already kicked from the other database, so this kick completes the removal. Waiting
            # for a new member that has since become unresponsive would lose quorum.
            return
        pair = act.view.leader(act.database)
        present = (
            [server.address for server in pair[1].servers] + [server.address for server in pair[1].adding]
            if pair
            else []
        )
        if new_address in map(host_of, present) and not health.is_voter(act.view, act.database, new_address):
            text = f"{act.database}: kick sent before the new member {new_address} became a voter"
            self.report_violation(text, act.database, symptom=Symptom.on("early kick", new_address))

    def _record_interference(self, act: OperatorAction) -> None:
        """Record the time at which another actor restarted servers or changed the leader."""
        if act.what in RESTARTING_ACTIONS:
            for database in DATABASES:
                self._last_interference[database] = act.at
        elif act.what in LEADERSHIP_ACTIONS and act.database is not None:
            self._last_interference[act.database] = act.at

    @override
    def on_ending(self, ending: Ending) -> None:
        if ending.how != "done" or not ending.comes:
            return
        for database in DATABASES:
            if health.is_voter(ending.view, database, ending.comes) or self._is_exempt(ending, database):
                continue
            text = f"{database}: success was reported, but {ending.comes} is not a caught-up voter"
            self.report_violation(text, database, symptom=Symptom.on("not a voter", ending.comes))

    def _is_exempt(self, ending: Ending, database: Database) -> bool:
        """Check whether a fault or another actor explains why the new member, which was a voter, is not one now.

        Property P8 checks the member again in the end state.
        """
        if database not in self._voted:
            return False
        if self.context.has_recent_fault:
            return True
        last = self._last_interference.get(database)
        if last is None or ending.at - last >= FAULT_GRACE_SECONDS:
            return False
        pods = [pod for pod in ending.view.pods_of(CENTRAL) if pod.address == ending.comes and pod.active]
        pair = ending.view.leader(database)
        return pair is None or pair[1].change_pending or not any(pod.ready for pod in pods)
