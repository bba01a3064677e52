"""Stops a run at its next safe point: on a signal, on a condition, or because the operator says so."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from types import FrameType

from harness.cluster import DATABASES, ClusterView
from harness.cluster.client_history import Client
from harness.cluster.forecast import Forecast
from harness.errors import BadInput, StepFailed
from harness.procedures.diagnosis import forbidding
from harness.procedures.plan import Plan
from harness.procedures.planning.fingerprint import Binding
from harness.runner.write_probe import not_measured
from harness.util.quoting import clean
from harness.util.signals import handled

GENTLE = {
    signal.SIGINT: "Ctrl-C",
    signal.SIGTERM: "this process is to end (SIGTERM)",
    signal.SIGHUP: "the terminal was closed",
}
"""Signals after which a run goes on to its next safe point, and what they mean."""


ASK_CLIENT = 0.5
"""Seconds between two looks at the client's history, unless ``--max-stall`` depends on it."""


@dataclass(frozen=True, slots=True)
class Conditions:
    """What ends a run early. ``until``: the number of a step, or words of its title; ``ask``: before each step;
    ``stall``: seconds that a write may wait; ``no_majority``, ``finding``: whether these count."""

    until: str = ""
    ask: bool = False
    stall: float = 0.0
    no_majority: bool = False
    finding: bool = False


class RunControl:
    """Decides before each step whether the run goes on.

    Any thread that has a reason to stop the run calls :meth:`ask`; it is heeded where the cluster may be left.
    """

    def __init__(
        self,
        plan: Plan,
        conditions: Conditions,
        say: Callable[[str], None],
        confirm_step: Callable[[str], bool] | None = None,
    ) -> None:
        """Raises :class:`BadInput` if ``conditions.until`` matches no step, or if ``conditions.ask`` is set without
        ``confirm_step``."""
        if conditions.ask and confirm_step is None:
            raise BadInput("cannot ask before each step", why="no confirm_step callback is set", todo="set one")
        self._confirm_step = confirm_step
        self.plan = plan
        self.conditions = conditions
        self._say = say
        words, titles = conditions.until.casefold(), [step.title.casefold() for step in plan.steps]
        named = [n for n, title in enumerate(titles, 1) if words == title]
        named = named or [n for n, title in enumerate(titles, 1) if words in title]
        if words.isdecimal():
            named = [int(words)] * (1 <= int(words) <= len(titles))
        if words and not named:
            seen = f"--until {conditions.until}: the plan has no such step"
            raise BadInput(seen, todo=f"a number from 1 to {len(plan.steps)}, or words of a step's title")
        self._until = named[-1] if words else len(titles)
        self._resting: tuple[bool, ...] = ()
        self._known: frozenset[str] | None = None
        self.reason = ""
        """Why the run is to stop, "" if nobody wants it."""
        self.number = 1
        """The step that is under way."""
        self._bound: Binding | None = None
        self.view: ClusterView | None = None
        """The latest view of the cluster."""
        self.writes = ""
        """How long the writes of a client have waited, if there is one."""
        self._asked = 0.0
        self.gentle = False
        """Whether the first Ctrl-C only asks, as on a real cluster."""
        self.ends: Callable[[ClusterView], str] | None = None
        """If set, it alone says whether the run ends, and why."""

    def ask(self, reason: str) -> None:
        """Stop at the next safe point. The first reason counts."""
        if not self.reason:
            self.reason = reason
            self._say(f"stopping: {reason}; {self.how_far()}")

    def how_far(self) -> str:
        """Where the run will stop, if it is asked to now."""
        at = self.next_rest()
        if at is None:
            return "it stops before its first step" if not self._resting else "it stops when it is done"
        steps = self.plan.steps[self.number - 1 : at]
        if not steps:
            return "the cluster may be left as it is"
        return f"the next safe point is after step {at}, {clean(steps[-1].title)} ({len(steps)} to go)"

    def next_rest(self) -> int | None:
        """The step after which the cluster may be left next; None if none comes but the end."""
        return next((n for n in range(self.number, len(self._resting)) if self._resting[n]), None)

    def stopping(self) -> str:
        """Where the run will stop, in few words: a narrow terminal must have room for the step, too."""
        at = self.next_rest()
        where = f"after step {at}, {at - self.number + 1} to go" if at is not None else "when it is done"
        if self.reason:
            return f"it will, {where}: {self.reason}"
        if not self.gentle:
            return "Ctrl-C ends it at once, and removes the lab"
        if at == self.number:
            return "you may: Ctrl-C ends the run after this step"
        return f"not now: Ctrl-C ends the run {where}"

    def members(self) -> str:
        """How many members were alive at the last look."""
        if self.view is None:
            return ""
        found = [(db.value, Forecast.of(self.view).of_database(db)) for db in DATABASES]
        return "alive: " + "  ".join(
            f"{name} {len(one.live.intersection(one.members))} of {len(one.members)}" for name, one in found
        )

    def margins(self, values: Mapping[str, int]) -> None:
        """Note how many servers of each database may still fail."""
        gone = [name for name, value in values.items() if value < 0]
        if gone and self.conditions.no_majority:
            self.ask(f"{' and '.join(gone)} has no majority")

    def waits(self, client: Client) -> None:
        """Note how long the client's writes have waited."""
        if time.monotonic() - self._asked < ASK_CLIENT and not self.conditions.stall:
            return
        self._asked, history = time.monotonic(), client.history()
        if unable := not_measured(history):
            self.writes = "not measured"
            if self.conditions.stall:
                self.ask(f"--max-stall can't be measured: {unable}")
            return
        stalls = {database: history.longest_stall(database) for database in DATABASES}
        self.writes = "longest wait so far: " + "  ".join(f"{db} {stall:.1f} s" for db, stall in stalls.items())
        for database, stall in stalls.items():
            if 0 < self.conditions.stall < stall:
                self.ask(f"a write in {database} has waited for {stall:.0f} s")

    def before(self, number: int, view: ClusterView) -> str:
        """See :class:`harness.runner.runner.Control`."""
        self._bound = self._bound or Binding.of(view)
        if self.plan.verb != "recover" and (other := self._bound.is_other(view)):  # a recovery makes a new cluster
            todo = "ovnswap status says which cluster has the data, and what to do"
            raise StepFailed(other, why="this is another cluster than at the first step", todo=todo)
        self.number = number
        self._resting = self._resting or self.plan.resting_points(view)
        if self.conditions.finding:
            own = [target.address for target in (self.plan.old, self.plan.new) if target is not None]
            found = {f"{one.check.id}: {one.check.seen}" for one in forbidding(view, own)}
            new = sorted(found - self._known) if self._known is not None else []
            self._known = (self._known or frozenset()) | found
            if new:
                self.ask(f"something new is wrong: {new[0]}")
        if self.ends is not None:
            return self.ends(view)
        resting = self._resting[number - 1] and all(view.leader(database) is not None for database in DATABASES)
        if number > self._until and resting:
            return f"step {self._until} was the last one wanted"
        if self.conditions.ask and not self.reason and not self.plan.steps[number - 1].read_only:
            title = clean(self.plan.steps[number - 1].title)
            place = "the cluster may be left here" if resting else "do not stop here"
            question = f"step {number} of {len(self.plan.steps)}: {title} ({place}): go on?"
            if self._confirm_step is None or not self._confirm_step(question):
                self.ask("you said no")
        return self.reason if resting else ""


def gently(control: RunControl) -> AbstractContextManager[None]:
    """Handle the signals in :data:`GENTLE` by stopping the run at its next safe point.

    A second SIGTERM, or Ctrl-C while the run is already stopping, stops it immediately. SIGHUP never does, because a
    closed terminal can deliver it twice: once from the shell, and once from the kernel when the shell exits. A session
    that ends can also send SIGTERM and SIGHUP together (SendSIGHUP in systemd.kill(5)).
    """
    received = set[int]()

    def handle(number: int, _frame: FrameType | None) -> None:
        can_force = number != signal.SIGHUP
        if can_force and (number in received or (control.reason and number == signal.SIGINT)):
            raise KeyboardInterrupt
        received.add(number)
        if not control.reason:
            reason = GENTLE[signal.Signals(number)]
            control.ask(f"{reason}; once more ends it at once" if can_force else reason)
            control.reason = reason

    control.gentle = True
    return handled(handle, tuple(GENTLE))
