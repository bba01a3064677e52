"""Find the damage that a cluster suffers while an operator follows advice. The checks read the true state."""

import re

from harness.cluster import DATABASES, Database
from harness.cluster.client_history import History
from harness.executors.sim import database_files
from tests.support.truth.advice_follower import RunOutcome
from tests.support.truth.environment import CliEnvironment
from tests.support.truth.quorum_watch import QuorumWatch


def rows_on_disk(environment: CliEnvironment, database: Database) -> frozenset[str]:
    """Return the rows that are stored on any machine that is not permanently lost."""
    disks = [
        machine.disks.get(database) or machine.converted.get(database)
        for machine in environment.lab.machines
        if machine.name not in environment.lost_machines
    ]
    return frozenset(database_files.rows([disk for disk in disks if disk is not None and not disk.joining]))


class DamageCheck:
    """Remembers the state of a cluster when the operator starts. ``before`` has the writes that preceded the faults."""

    def __init__(self, environment: CliEnvironment, before: History) -> None:
        self._environment = environment
        self._members = environment.members_by_database()
        self._watch = QuorumWatch(environment.lab)
        self._earlier_rows = {db: rows_on_disk(environment, db) & set(before.acknowledged(db)) for db in DATABASES}
        self.started_at = environment.lab.now()

    def evaluate(self, outcome: RunOutcome, history: History) -> None:
        """Record lost rows, wrongly removed members and each loss of quorum in ``outcome``."""
        for database in DATABASES:
            self._check_rows(outcome, database, set(history.acknowledged(database, since=self.started_at)))
        if outcome.kind == "healthy":
            outcome.damage += [f"healthy member {name} was removed" for name in self._find_removed_members()]
        for loss in self._watch.losses:
            is_announced = any(start <= loss.at <= end for start, end in outcome.announced_stalls)
            if loss.at >= outcome.first_change_at and not is_announced:
                outcome.damage.append(str(loss))

    def _check_rows(self, outcome: RunOutcome, database: Database, later_rows: set[str]) -> None:
        def record_loss(rows: frozenset[str], description: str) -> None:
            if rows:
                damage = f"{database}: {len(rows)} {description}"
                outcome.damage.append(damage)
                outcome.lost_rows[damage] = frozenset((str(database), row) for row in rows)

        environment, earlier_rows = self._environment, self._earlier_rows[database]
        leader = environment.lab.view().leader(database)
        served = environment.lab.rows(database, leader[0]) if leader is not None else None
        missing = earlier_rows - rows_on_disk(environment, database) - (served or frozenset())
        record_loss(missing, "earlier rows are missing from every database file")
        if leader is None or served is None:
            return
        node, status = leader
        outcome.events.append(
            f"{database}: the leader {node} has {len(earlier_rows & served)} of {len(earlier_rows)} earlier rows"
        )
        if not missing and earlier_rows - served:
            outcome.remaining_problems.append(f"the leader of {database} lacks rows that another file has")
        # The writes to two clusters cannot be merged, so only those that reached the remaining cluster must survive.
        cluster_ids = {cid for rows_database, cid in environment.rows_ever_seen if rows_database is database}
        if cluster_ids - {status.cluster_id, None}:  # The file of a joining server has no cluster ID.
            later_rows = later_rows & environment.rows_ever_seen.get((database, status.cluster_id), frozenset())
        record_loss(frozenset(later_rows - served), "rows that were acknowledged during the run are lost")

    def _find_removed_members(self) -> list[str]:
        view, members = self._environment.lab.view(), self._environment.members_by_database()
        removed = {name for database, before in self._members.items() for name in before - members[database]}
        return sorted(name for name in removed - self._environment.removable_members if view.node(name) is not None)


def exempt_damage(outcome: RunOutcome, control: RunOutcome) -> None:
    """Move the damage that also occurred in ``control`` from ``outcome.damage`` to ``outcome.control_damage``."""
    lost_in_control = frozenset().union(*control.lost_rows.values())

    def occurs_in_control(damage: str) -> bool:
        if damage in outcome.lost_rows:
            return outcome.lost_rows[damage] <= lost_in_control
        return _without_time(damage) in map(_without_time, control.damage)

    outcome.control_damage = [damage for damage in outcome.damage if occurs_in_control(damage)]
    outcome.damage = [damage for damage in outcome.damage if not occurs_in_control(damage)]


def _without_time(damage: str) -> str:
    return re.sub(r" at \d+ s", "", damage)
