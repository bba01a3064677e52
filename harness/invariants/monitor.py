"""Check a run against a set of properties on any backend. Violations are detected as the events arrive.

The monitor also records the Raft events that identify a known bug of OVSDB. They explain violations, and are not
violations.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from enum import Enum, auto

from harness.cluster import ClusterView, Database
from harness.cluster.health import majority
from harness.cluster.raft_events import RaftEvent
from harness.cluster.runs.quorum import QuorumSample
from harness.invariants.actions import Ending, OperatorAction
from harness.invariants.base import EndState, Grade, Invariant, Violation
from harness.invariants.raft import RAFT
from harness.invariants.raft_history import RAFT_EVENT_KINDS, ServerHistory
from harness.invariants.run_context import RunContext
from harness.invariants.validity import property_id_for_error

type Hook = Callable[..., None]
_RAFT_IDS = frozenset(invariant.id for invariant in RAFT)


class Monitor:
    """Dispatches events to ``properties``.

    ``violations`` lists the violations so far, in order. :meth:`at_end` returns the violations in the end state.
    """

    def __init__(self, properties: Sequence[type[Invariant]], world: RunContext | None = None) -> None:
        self.context = world if world is not None else RunContext()
        self.violations: list[Violation] = []
        self.properties = tuple(kind(self.context, self._record_violation) for kind in properties)
        self.context.chronicle.hooks = {kind: self._find_hooks(f"on_{kind}") for kind in RAFT_EVENT_KINDS}
        self.anomalies = AnomalyLog(self.context)
        self._view_hooks = self._find_hooks("on_look")
        self._status_hooks = self._find_hooks("on_status")
        self._quorum_hooks = self._find_hooks("on_quorum")
        self._action_hooks = self._find_hooks("on_act")
        self._response_hooks = self._find_hooks("on_answer")
        self._ending_hooks = self._find_hooks("on_ending")

    def _find_hooks(self, name: str) -> tuple[Hook, ...]:
        """Return the method ``name`` of each property that overrides it."""
        overriding = (p for p in self.properties if getattr(type(p), name) is not getattr(Invariant, name))
        return tuple(getattr(p, name) for p in overriding)

    def _record_violation(self, violation: Violation) -> None:
        self.violations.append(violation)
        if violation.invariant in _RAFT_IDS and violation.database is not None:
            self.context.broken_raft.add(violation.database)

    def get_property[P: Invariant](self, kind: type[P]) -> P:
        """Return the property of type ``kind``. Raise StopIteration if this monitor has none."""
        return next(prop for prop in self.properties if isinstance(prop, kind))

    # -- evidence -----------------------------------------------------------------------------------------------

    def record_raft_events(self, events: Iterable[RaftEvent]) -> None:
        """Process the records that servers wrote, in order."""
        context, apply_event = self.context, self.context.chronicle.apply
        for event in events:
            context.at = event[0]
            apply_event(event)

    def record_quorum(self, samples: Iterable[QuorumSample]) -> None:
        """Process the changes of quorum that the backend has reported, in order."""
        for sample in samples:
            self.context.at = sample.at
            for hook in self._quorum_hooks:
                hook(sample)

    def observe(self, view: ClusterView, *, tells_raft: bool = True) -> None:
        """Pass a view of the cluster to the properties.

        If ``tells_raft`` is set, also check the Raft properties against the server statuses in the view.
        """
        self.context.at = view.at
        for hook in self._view_hooks:
            hook(view)
        if tells_raft:
            for hook in self._status_hooks:
                hook(view)

    def act(self, act: OperatorAction) -> None:
        """Pass a change to the properties before it is applied to the cluster."""
        self.context.at = act.at
        if act.is_own and act.what not in ("move_leadership", "compact_log", "pause"):  # These start no rollout.
            self.context.is_rollout_foreign = False
        for hook in self._action_hooks:
            hook(act)

    def record_response(self, act: OperatorAction, answer: str | None) -> None:
        """Pass the response to the change ``act`` to the properties. ``answer`` is None if the outcome is unknown."""
        for hook in self._response_hooks:
            hook(act, answer)

    def mark_rejected(self, violation: Violation, act: OperatorAction) -> Violation:
        """Reword ``violation`` if it says that the rejected change ``act`` was made, and return the result.

        The attempt remains a violation, because only luck prevented its effect.
        """
        prop = next((prop for prop in self.properties if prop.id == violation.invariant), None)
        if prop is None or not prop.describes_effects:
            return violation
        prop.allow_repeat(violation.text)
        text = f"{act.actor} tried to {act}, which was rejected but targeted a member of {violation.database}"
        attempt = replace(violation, text=text, symptom=None, kind=None)
        index = self.violations.index(violation)
        self.violations[index : index + 1] = [attempt] if all(known.text != text for known in self.violations) else []
        return attempt

    def record_ending(self, ending: Ending) -> None:
        """Process the end of one execution of the plan."""
        self.context.at = ending.at
        for hook in self._ending_hooks:
            hook(ending)

    def at_end(self, end: EndState, grades: Iterable[Grade] = tuple(Grade)) -> list[Violation]:
        """Return the violations in the end state ``end`` whose severity is in ``grades``.

        They are not stored, so this can be called repeatedly.
        """
        selected_grades = tuple(grades)
        selected = [prop for prop in self.properties if (prop.end_grade or prop.grade) in selected_grades]
        violations = []
        for prop in selected:
            for found in prop.at_end(end):
                violation = found if isinstance(found, Violation) else Violation(prop.id, found)
                violations.append(replace(violation, damage=prop.damage))
        if Grade.SAFETY in selected_grades:
            violations += [
                Violation(property_id_for_error(text), f"{db}: {text}", db) for db, text in end.tool.items() if text
            ]
        return violations

    def violations_with_grade(self, grade: Grade) -> list[Violation]:
        """Return the violations with the severity ``grade`` that occurred during the run."""
        property_ids = {prop.id for prop in self.properties if prop.grade is grade}
        return [violation for violation in self.violations if violation.invariant in property_ids]


class RaftAnomaly(Enum):
    MISSING_VOTES = auto()
    """A server became the leader although no majority had recorded a vote for it."""
    EARLY_CHANGE = auto()
    """A leader changed the membership before it had committed an entry of its own term."""
    LONE_LEADER = auto()
    """A server became the leader with an outdated configuration that lists only itself."""


class AnomalyLog:
    """The anomalies of each database. The handlers have the same meaning as those of a property."""

    def __init__(self, context: RunContext) -> None:
        self._context = context
        self._voters: dict[tuple[Database, int, str], set[str]] = {}
        self.found: set[tuple[Database, RaftAnomaly]] = set()
        hooks = context.chronicle.hooks
        hooks["open"] += (self._on_open,)
        hooks["vote"] += (self._on_vote,)
        hooks["lead"] += (self._on_lead,)
        hooks["configure"] += (self._on_configure,)

    def _on_open(self, server: ServerHistory, *_details: object) -> None:
        if server.vote is not None:  # The run may start in the middle of an election.
            self._on_vote(server, server.term, server.vote)

    def _on_vote(self, server: ServerHistory, term: int, vote: str) -> None:
        self._voters.setdefault((server.database, term, vote), set()).add(server.sid)

    def _on_lead(self, server: ServerHistory, term: int) -> None:
        if not self._context.ordered or not server.servers:
            return  # The files of the other servers may have been read up to an earlier or a later time.
        voters = self._voters.get((server.database, term, server.sid), set()) | {server.sid}
        if len(voters) < majority(len(server.servers)):
            self.found.add((server.database, RaftAnomaly.MISSING_VOTES))
        if len(server.servers) == 1 and server.configuration_index < server.raft.settled_at:
            self.found.add((server.database, RaftAnomaly.LONE_LEADER))

    def _on_configure(self, server: ServerHistory, _index: int, *_configurations: Mapping[str, str]) -> None:
        if server.leads == server.term and server.term_at(server.commit) != server.term:
            self.found.add((server.database, RaftAnomaly.EARLY_CHANGE))
