"""Predict how each step of a plan affects quorum."""

from dataclasses import dataclass, replace

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.health import majority, margin
from harness.cluster.rollouts import RolloutState


@dataclass(frozen=True, slots=True)
class Standing:
    """The membership of one database: the host of each configured server, and the hosts with a live server."""

    members: tuple[str, ...]
    live: frozenset[str]

    @property
    def margin(self) -> int:
        """The number of further failures that the database can tolerate. It is negative without quorum.

        It is -1 if the configuration is unknown because no server responded.
        """
        if not self.members:
            return -1
        return margin(len(self.live.intersection(self.members)), len(self.members))

    @property
    def needed(self) -> int:
        """The number of live members that quorum requires."""
        return majority(len(self.members)) if self.members else 1


@dataclass(frozen=True, slots=True)
class Forecast:
    """The predicted membership of both databases at one point in a plan.

    If ``rollout`` is None, the forecast omits the restarts that Kubernetes performs in response to kubectl commands.
    """

    nb: Standing
    sb: Standing
    rollout: RolloutState | None = None

    @classmethod
    def from_view(cls, view: ClusterView) -> Forecast:
        """Return the initial state, based on the server statuses and the Deployment in ``view``."""
        nb, sb = (Standing(health.member_hosts(view, db), health.live_hosts(view, db)) for db in DATABASES)
        return cls(nb, sb, RolloutState.from_view(view))

    def standing(self, database: Database) -> Standing:
        return self.nb if database is Database.NB else self.sb

    def with_member_removed(self, database: Database, host: str) -> Forecast:
        """Return the state after all servers at ``host`` are removed from the configuration."""
        old = self.standing(database)
        return self.with_standing(database, replace(old, members=tuple(h for h in old.members if h != host)))

    def without_stale_member(self, database: Database, host: str) -> Forecast:
        """Return the state after a stale member at ``host`` is removed. A live server on that host stays a member."""
        old = self.standing(database)
        if old.members.count(host) < 2 or host not in old.live:
            return self.with_member_removed(database, host)
        members = list(old.members)
        members.remove(host)
        return self.with_standing(database, replace(old, members=tuple(members)))

    def with_member_added(self, host: str) -> Forecast:
        """Return the state after a live server at ``host`` joins both databases."""
        nb, sb = (
            Standing(old.members if host in old.members else (*old.members, host), old.live | {host})
            for old in (self.nb, self.sb)
        )
        return replace(self, nb=nb, sb=sb)

    def with_host_up(self, host: str) -> Forecast:
        """Return the state in which the servers at ``host`` run again, without changing the membership."""
        nb, sb = (replace(old, live=old.live | {host}) for old in (self.nb, self.sb))
        return replace(self, nb=nb, sb=sb)

    def with_host_down(self, host: str) -> Forecast:
        """Return the state in which the servers at ``host`` are down."""
        nb, sb = (replace(old, live=old.live - {host}) for old in (self.nb, self.sb))
        return replace(self, nb=nb, sb=sb)

    def worst_restart(self, hosts: tuple[str, ...] | None = None) -> Forecast:
        """Return the worst state that restarting one of ``hosts`` can cause. The default is all members."""
        candidates = hosts if hosts is not None else tuple(sorted({*self.nb.members, *self.sb.members}))
        return min(
            (self.with_host_down(host) for host in candidates),
            key=lambda f: (f.worst_margin, f.total_margin),
            default=self,
        )

    @property
    def worst_margin(self) -> int:
        return min(self.nb.margin, self.sb.margin)

    @property
    def total_margin(self) -> int:
        return self.nb.margin + self.sb.margin

    def with_standing(self, database: Database, standing: Standing) -> Forecast:
        return replace(self, nb=standing) if database is Database.NB else replace(self, sb=standing)


@dataclass(frozen=True, slots=True)
class Impact:
    """The effect of one step: the worst state during the step, and the state after it."""

    during: Forecast
    after: Forecast
