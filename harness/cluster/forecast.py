"""Calculates how a plan changes the majority, step by step, before it is run."""

from __future__ import annotations

from dataclasses import dataclass, replace

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.health import majority, margin


@dataclass(frozen=True, slots=True)
class Standing:
    """Configured servers of one database (hosts, one for each server) and the hosts whose servers live."""

    members: tuple[str, ...]
    live: frozenset[str]

    @property
    def margin(self) -> int:
        """Live members minus majority: how many may still fail; negative without quorum.

        Where no configuration is known (nobody answered) there is none to lose: -1.
        """
        if not self.members:
            return -1
        return margin(len(self.live.intersection(self.members)), len(self.members))

    @property
    def needed(self) -> int:
        return majority(len(self.members)) if self.members else 1


@dataclass(frozen=True, slots=True)
class Forecast:
    """Both databases at one point of a plan."""

    nb: Standing
    sb: Standing

    @classmethod
    def of(cls, view: ClusterView) -> Forecast:
        """Where the plan starts: what the servers say now."""
        nb, sb = (Standing(health.member_hosts(view, db), health.live_hosts(view, db)) for db in DATABASES)
        return cls(nb, sb)

    def of_database(self, database: Database) -> Standing:
        return self.nb if database is Database.NB else self.sb

    def removed(self, database: Database, host: str) -> Forecast:
        """After the servers at ``host`` left the configuration."""
        old = self.of_database(database)
        return self.with_standing(database, replace(old, members=tuple(h for h in old.members if h != host)))

    def without_one(self, database: Database, host: str) -> Forecast:
        """After an old server at ``host`` left: one that runs there stays, else nobody does."""
        old = self.of_database(database)
        if old.members.count(host) < 2 or host not in old.live:
            return self.removed(database, host)
        members = list(old.members)
        members.remove(host)
        return self.with_standing(database, replace(old, members=tuple(members)))

    def added(self, host: str) -> Forecast:
        """After a live server at ``host`` joined both databases."""
        nb, sb = (
            Standing(old.members if host in old.members else (*old.members, host), old.live | {host})
            for old in (self.nb, self.sb)
        )
        return Forecast(nb, sb)

    def down(self, host: str) -> Forecast:
        """While (or since) the servers at ``host`` do not run."""
        nb, sb = (replace(old, live=old.live - {host}) for old in (self.nb, self.sb))
        return Forecast(nb, sb)

    def worst_restart(self, hosts: tuple[str, ...] | None = None) -> Forecast:
        """While the one of ``hosts`` (default: any member) restarts whose absence costs most."""
        candidates = hosts if hosts is not None else tuple(sorted({*self.nb.members, *self.sb.members}))
        return min((self.down(host) for host in candidates), key=lambda f: (f.worst, f.total), default=self)

    @property
    def worst(self) -> int:
        return min(self.nb.margin, self.sb.margin)

    @property
    def total(self) -> int:
        return self.nb.margin + self.sb.margin

    def with_standing(self, database: Database, standing: Standing) -> Forecast:
        return replace(self, nb=standing) if database is Database.NB else replace(self, sb=standing)


@dataclass(frozen=True, slots=True)
class Impact:
    """What one step does: the worst instant within it, and what it leaves behind."""

    during: Forecast
    after: Forecast
