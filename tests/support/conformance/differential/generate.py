"""Generate random scripts that form a cluster and then apply operator actions and faults."""

import random
from collections.abc import Callable

from tests.support.conformance import language

TIMER = 500
"""The election timer in ms. It is half the default, so that scripts run faster."""

SETTLE = language.Wait(quiet=2.2, limit=12.0)
END = language.Wait(quiet=4.2, limit=30.0)
"""The final wait. It outlasts both the step-down of a leader without quorum and any election that can succeed."""

MAX_SERVERS = 5
SETTLE_PROBABILITY = 0.65
"""The probability of waiting for the cluster to settle after an action. Otherwise, the next action races with it."""


class ScriptBuilder:
    """Builds one script. It tracks the approximate state of each server, so that most operations are meaningful."""

    def __init__(self, seed: int, *, cuts: bool) -> None:
        self.random = random.Random(seed)
        self.cuts = cuts
        self.size = self.random.choice((1, 2, 3, 3, 3, 3, 4, 5))
        self.known = list(range(1, self.size + 1))
        self.up = list(self.known)
        self.paused: list[int] = []
        self.copies: list[int] = []
        self.cut = False
        self.delayed: list[int] = []
        self.rows = 0
        self.steps: list[language.Operation] = []

    def script(self) -> language.Script:
        self.steps = [language.Create(1, TIMER), language.Until("leads", (1,))]
        for number in range(2, self.size + 1):
            self.steps += [language.Join(number, (1,)), language.Until("formed", tuple(range(1, number + 1)))]
        for _ in range(self.random.randint(3, 7)):
            self.random.choices(ACTIONS, WEIGHTS)[0](self)
            if self.random.random() < SETTLE_PROBABILITY:
                self.steps.append(SETTLE)
        for number in self.paused:
            self.steps.append(language.Resume(number))
        if self.cut:
            self.steps.append(language.Heal())
        self.steps.append(END)
        return tuple(self.steps)

    def pick_server(self) -> int:
        """Return the number of a random server, usually a running one."""
        return self.random.choice(self.up if self.up and self.random.random() < 0.85 else self.known)

    def mark_down(self, number: int) -> None:
        for servers in (self.up, self.paused):
            if number in servers:
                servers.remove(number)

    # -- actions ------------------------------------------------------------------------------------------------------

    def write(self) -> None:
        self.rows += 1
        self.steps.append(language.Write(self.pick_server(), f"r{self.rows}", 2.0))

    def read(self) -> None:
        self.steps.append(language.Read(self.pick_server()))

    def kill(self) -> None:
        number = self.pick_server()
        self.mark_down(number)
        self.steps.append(self.random.choice((language.Kill, language.Kill, language.Stop, language.Exit))(number))

    def start(self) -> None:
        absent = [number for number in self.known if number not in self.up and number not in self.paused]
        if absent:
            number = self.random.choice(absent)
            self.up.append(number)
            self.steps.append(language.Start(number))

    def pause(self) -> None:
        if self.paused:
            number = self.paused.pop(0)
            self.up.append(number)
            self.steps.append(language.Resume(number))
        elif len(self.up) > 1:
            number = self.random.choice(self.up)
            self.mark_down(number)
            self.paused.append(number)
            self.steps.append(language.Pause(number))

    def kick(self) -> None:
        target = self.random.choice(self.known)
        by = self.random.choice(("id", "id", "prefix", "address", "ID", "garbage"))
        life = 0 if self.random.random() < 0.1 else -1
        self.steps.append(language.Kick(self.pick_server(), target, by, life))

    def leave(self) -> None:
        self.steps.append(language.Leave(self.pick_server()))

    def join(self) -> None:
        free = [number for number in range(1, MAX_SERVERS + 1) if number not in self.known]
        if free and self.up:
            via = self.random.sample(self.up, min(len(self.up), self.random.choice((1, 1, 2))))
            self.known.append(free[0])
            self.up.append(free[0])
            self.steps.append(language.Join(free[0], tuple(via)))

    def wipe(self) -> None:
        number = self.pick_server()
        others = [other for other in self.up if other != number]
        self.mark_down(number)
        self.steps.append(language.Wipe(number))
        if others:
            self.up.append(number)
            self.steps.append(language.Join(number, (self.random.choice(others),)))

    def bootstrap_again(self) -> None:
        """Bootstrap a new cluster on a member, as the start script can do if the database file is missing."""
        number = self.pick_server()
        self.mark_down(number)
        self.up.append(number)
        self.steps.append(language.Create(number, TIMER))

    def copy(self) -> None:
        if not self.copies:
            self.copies.append(self.random.choice(self.known))
            self.steps.append(language.Copy(self.copies[0]))
            return
        number = self.copies.pop()
        self.restore_and_start(language.Restore(number), number)

    def restore_join_file(self) -> None:
        if len(self.known) > 1:
            number = self.random.choice([number for number in self.known if number != 1])
            self.restore_and_start(language.RestoreJoinFile(number), number)

    def restore_and_start(self, restore: language.Operation, number: int) -> None:
        self.mark_down(number)
        self.up.append(number)
        self.steps += [restore, language.Start(number)]

    def timer(self) -> None:
        self.steps.append(language.ChangeTimer(self.pick_server(), self.random.choice((300, 500, 800, 1500))))

    def compact(self) -> None:
        self.steps.append(language.Compact(self.pick_server()))

    def transfer(self) -> None:
        self.steps.append(language.FailureTest(self.pick_server(), "transfer-leadership"))

    def delay_election(self) -> None:
        if self.delayed:
            self.steps.append(language.FailureTest(self.delayed.pop(), "clear"))
        else:
            self.delayed.append(self.pick_server())
            self.steps.append(language.FailureTest(self.delayed[0], "delay-election"))

    def toggle_partition(self) -> None:
        """Start a full, one-way or partial partition, or heal the current one."""
        if not self.cuts or len(self.known) < 2:
            return
        if self.cut:
            self.steps.append(language.Heal())
        else:
            order = self.random.sample(self.known, len(self.known))
            middle = self.random.randint(1, len(order) - 1)
            left, right = tuple(order[:middle]), tuple(order[middle:])
            kinds: list[language.Operation] = [language.Partition((left, right)), language.OneWay(order[0], order[1])]
            if len(order) > 2:
                kinds.append(language.Bridge(left[:1], right[:-1] or right))
            self.steps.append(self.random.choice(kinds))
        self.cut = not self.cut


FREQUENCIES: dict[Callable[[ScriptBuilder], None], int] = {
    ScriptBuilder.write: 4,
    ScriptBuilder.read: 1,
    ScriptBuilder.kill: 5,
    ScriptBuilder.start: 4,
    ScriptBuilder.pause: 2,
    ScriptBuilder.kick: 5,
    ScriptBuilder.leave: 2,
    ScriptBuilder.join: 3,
    ScriptBuilder.wipe: 1,
    ScriptBuilder.copy: 3,
    ScriptBuilder.restore_join_file: 1,
    ScriptBuilder.timer: 1,
    ScriptBuilder.compact: 2,
    ScriptBuilder.transfer: 1,
    ScriptBuilder.bootstrap_again: 1,
    ScriptBuilder.delay_election: 1,
    ScriptBuilder.toggle_partition: 4,
}
ACTIONS = tuple(FREQUENCIES)
WEIGHTS = tuple(FREQUENCIES.values())


def generate(seed: int, *, cuts: bool) -> language.Script:
    """Return the script for a seed. With ``cuts``, scripts with even seeds may include partitions."""
    return ScriptBuilder(seed, cuts=cuts and seed % 2 == 0).script()


def needs_filters(script: language.Script) -> bool:
    return any(isinstance(operation, language.Partition | language.OneWay | language.Bridge) for operation in script)
