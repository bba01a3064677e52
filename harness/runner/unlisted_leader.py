"""Detect that a write client cannot write, because its OVN_DB_IPS does not list a leader."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from harness.cluster import DATABASES, ClusterView, Workload, health, nb_leader
from harness.cluster.addresses import split_list
from harness.cluster.transfer_risk import is_sb_stalled_by_lists
from harness.errors import StepFailed
from harness.procedures.diagnosis.conditions.clients import detect_unserved_client
from harness.procedures.plan import find_write_clients
from harness.procedures.steps import SetEnv, Step
from harness.procedures.steps.leadership import find_leader_hosts


def _describe_blocked_client(view: ClusterView, clients: Iterable[Workload]) -> str:
    """Return the finding ``client-cannot-connect`` for the first of ``clients`` that has it, or ""."""
    findings = detect_unserved_client.find(replace(view, workloads=tuple(clients)), {})
    return next((finding.seen for finding in findings), "")


class RevertGuard:
    """Stops a run if another tool has removed a leader from a write client's OVN_DB_IPS.

    No step can end that stall by waiting, but the runner transfers leadership when it stops. A list that was already
    incomplete at the start of the run does not count, because the plan is about to correct it.
    """

    def __init__(self) -> None:
        self._listed: dict[str, set[str]] = {}
        """The addresses that each client's template has listed since the plan last set it."""
        self._updating = ""
        """The client whose list the current step sets."""

    def start_step(self, step: Step) -> None:
        self._updating = ""
        if isinstance(step, SetEnv) and step.variable == "OVN_DB_IPS":
            self._updating = step.workload

    def observe(self, view: ClusterView) -> None:
        """Record the clients' current lists."""
        for client in find_write_clients(view):
            if client.name == self._updating:
                self._listed.pop(client.name, None)
            self._listed.setdefault(client.name, set()).update(split_list(client.env["OVN_DB_IPS"]))

    def has_dropped_member(self, view: ClusterView) -> bool:
        """Return whether another tool has removed a current member from a client's list."""
        members = health.all_member_hosts(view)
        return any(self._find_dropped_hosts(client) & members for client in find_write_clients(view))

    def check(self, view: ClusterView) -> None:
        """Raise :class:`StepFailed` if a client cannot write, because a leader was removed from its list."""
        leaders = set(find_leader_hosts(view).values())
        reverted = [client for client in find_write_clients(view) if self._find_dropped_hosts(client) & leaders]
        if not reverted or _is_kick_in_progress(view):
            return
        if problem := _describe_blocked_client(view, reverted):
            raise StepFailed(
                problem,
                why="another tool or operator has changed that list during the run",
                todo="find and stop the tool that sets OVN_DB_IPS, then run `ovnswap status` and fix the problems it "
                "reports; to continue from the current state: ovnswap resume",
            )

    def _find_dropped_hosts(self, client: Workload) -> set[str]:
        return self._listed.get(client.name, set()).difference(split_list(client.env["OVN_DB_IPS"]))


def is_stalled_by_lists(view: ClusterView) -> bool:
    """Return whether a client or every ovn-northd does not list a leader, and no kick prevents a transfer."""
    is_stalled = bool(_describe_blocked_client(view, find_write_clients(view))) or is_sb_stalled_by_lists(view)
    return is_stalled and not _is_kick_in_progress(view)


def _is_kick_in_progress(view: ClusterView) -> bool:
    """Return whether a stop could leave a member in only one database, or a transfer could drop its removal."""
    nb_members, sb_members = (set(health.member_hosts(view, database)) for database in DATABASES)
    is_between_kicks = not sb_members.issubset(nb_members)
    return is_between_kicks or not all(nb_leader.is_membership_settled(view, database) for database in DATABASES)


@dataclass(frozen=True, slots=True)
class UnlistedPeriod:
    """A period in which a write client did not list a leader. ``problem`` names the client and the leader."""

    start: float
    end: float
    problem: str


class UnlistedLeaderLog:
    """A record of the periods in which a write client did not list a leader, accurate to one poll."""

    def __init__(self) -> None:
        self.periods: list[UnlistedPeriod] = []
        self._is_blocked = False

    def observe(self, view: ClusterView) -> None:
        problem = _describe_blocked_client(view, find_write_clients(view))
        if self._is_blocked:
            self.periods[-1] = replace(self.periods[-1], end=view.at)
        elif problem:
            self.periods.append(UnlistedPeriod(view.at, view.at, problem))
        self._is_blocked = bool(problem)
