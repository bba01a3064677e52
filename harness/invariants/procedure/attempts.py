"""The properties of a command's attempts: a rerun is safe, and a success has changed something."""

from collections.abc import Iterable
from typing import override

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.addresses import split_list
from harness.cluster.problems import Symptom
from harness.invariants.actions import Ending, OperatorAction, kicked_host
from harness.invariants.base import EndState, Grade, Invariant, Violation


class Resumable(Invariant):
    """Checks that rerunning the command is safe. P8, P9 and P13 check that a resumed run has the same end state."""

    id = "P10"
    statement = (
        "Rerunning an interrupted command completes it or is refused. Rerunning a completed command changes nothing."
    )
    source = "ovnswap's own requirement: commands are idempotent"
    grade = Grade.ORDER

    @override
    def begin(self) -> None:
        self._was_interrupted = False
        self._last = ""

    @override
    def on_ending(self, ending: Ending) -> None:
        if self._last == "done" and ending.acts:
            self.report_violation(f"rerunning the completed command changed the cluster (changes: {ending.acts})")
        self._was_interrupted = self._was_interrupted or ending.how == "died"
        self._last = ending.how

    @override
    def at_end(self, end: EndState) -> Iterable[Violation]:
        if self._was_interrupted and self._last not in ("done", "refused"):
            text = f"rerunning the command did not finish the interrupted run (outcome: {self._last})"
            return [Violation(self.id, text, symptom=Symptom("not resumed"))]
        return []


class NotVacuous(Invariant):
    """Rejects vacuous runs. A run with no changes or no client writes would satisfy every other property."""

    id = "P12"
    statement = "A successful run has changed the membership of both databases while a client was writing to them."
    source = 'CCF: DebugInv*; stateright and Antithesis: "sometimes"'
    grade = Grade.RUN

    @override
    def begin(self) -> None:
        self._action_count = 0
        self._kicked_by_others: set[tuple[Database, str]] = set()
        self._added_by_others: set[str] = set()
        self._last: Ending | None = None

    @override
    def on_act(self, act: OperatorAction) -> None:
        """Track other actors that kick a member or add an address to NODE_IPS."""
        if act.is_own:
            return
        if act.what == "kick" and act.database is not None and (host := kicked_host(act)) is not None:
            self._kicked_by_others.add((act.database, host))
        elif act.what == "set_env" and act.arguments[1:3] == ("ovn-central", "NODE_IPS"):
            self._added_by_others.update(split_list(str(act.arguments[3])))

    @override
    def on_ending(self, ending: Ending) -> None:
        self._action_count += ending.acts
        self._last = ending

    @override
    def at_end(self, end: EndState) -> Iterable[Violation]:
        last, before = self._last, end.before
        if last is None or last.how != "done" or before is None or not (last.leaves or last.comes):
            return []
        problems = (
            []
            if self._action_count or self._was_done_by_others(last, before)
            else [Violation(self.id, "the run succeeded without any change")]
        )
        for database in DATABASES:
            initial_members = health.member_hosts(before, database)
            if (not last.leaves or last.leaves not in initial_members) and (
                not last.comes or last.comes in initial_members
            ):
                problems.append(Violation(self.id, f"{database} already had the requested members before the run"))
            if end.history is not None and not end.history.acknowledged(database):
                text = f"{database} acknowledged no client writes during the run"
                problems.append(Violation(self.id, text, symptom=Symptom("no writes")))
        return problems

    def _was_done_by_others(self, last: Ending, before: ClusterView) -> bool:
        """Check whether other actors made the entire change, which left the procedure nothing to do."""
        members = {database: health.member_hosts(before, database) for database in DATABASES}
        is_removed = all((db, last.leaves) in self._kicked_by_others for db in DATABASES if last.leaves in members[db])
        is_added = all(last.comes in members[db] for db in DATABASES) or last.comes in self._added_by_others
        return (not last.leaves or is_removed) and (not last.comes or is_added)
