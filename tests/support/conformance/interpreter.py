"""Run a script on a backend and return an outcome that is comparable between real and simulated servers."""

import re
from collections.abc import Callable, Sequence
from typing import Any

from harness.cluster import MemberStatus, PendingServer, ServerEntry
from tests.support.conformance import language
from tests.support.conformance.backends.protocol import NAME, CommandReply, RaftBackend

POLL_INTERVAL = 0.1
"""The polling interval of :class:`Wait` in seconds. It is much shorter than the quiet period."""

REFUSALS = (
    r"indicates server has left the cluster.*?new server\)",
    "server does not belong to cluster",
    r"attempts to truncate log from \d+ to \d+ entries, but commit index is already \d+",
)
"""Patterns for the errors of a server that rejects its file, limited to the text that all releases share."""


def run_script(
    backend: RaftBackend, script: Sequence[language.Operation], before_each: Callable[[], object] = lambda: None
) -> language.Outcome:
    """Run each operation, then query every server. ``before_each`` can add delays between operations.

    An operation on a stopped or paused server does nothing and replies with the server's state.
    """
    interpreter = Interpreter(backend)
    replies, settled = [], []
    for index, operation in enumerate(script):
        before_each()
        replies.append(interpreter.do(operation))
        if isinstance(operation, language.Wait) and interpreter.settled is not None:
            settled.append((index, interpreter.settled))
    before_each()
    return language.Outcome(tuple(replies), interpreter.views(), tuple(settled))


class Interpreter:
    """Runs the operations of one script on one backend."""

    def __init__(self, backend: RaftBackend) -> None:
        self.backend = backend
        self.numbers: list[int] = []
        self.settled: language.Views | None = None  # The server views at the end of the latest Wait.
        self.named: dict[str, int] = {}
        self._stopped: dict[int, str] = {}
        self._paused: dict[int, None] = {}
        self._copied: dict[int, None] = {}

    def do(self, operation: language.Operation) -> str:
        return HANDLERS[type(operation)](self, operation)

    # -- names ------------------------------------------------------------------------------------------------------

    def number(self, server: do.Server) -> int:
        return self.named[server] if isinstance(server, str) else server

    def name(self, number: int, life: int = 0) -> str:
        name = next((name for name, known in self.named.items() if known == number), f"s{number}")
        return f"{name}.{life + 1}" if life else name

    def _ids(self) -> dict[str, str]:
        """Return the name of every current and former server ID."""
        lives = [(number, life) for number in self.numbers for life in range(self.backend.lives(number))]
        return {self.backend.sid(number, life): self.name(number, life) for number, life in lives}

    def name_for_prefix(self, sid4: str) -> str:
        """Return the name of the server with this four-digit ID prefix."""
        return next((name for sid, name in self._ids().items() if sid[:4] == sid4), sid4)

    def with_names(self, text: str) -> str:
        """Replace the IDs and addresses in ``text`` with server names."""
        for number in self.numbers:
            text = text.replace(self.backend.address(number), f"@{self.name(number)}")
        text = re.sub(r"\bcluster [0-9a-f]{4}\b", "cluster CID", text)
        for sid, name in self._ids().items():
            text = re.sub(rf"\b{sid}\b|\b{sid[:4]}\b", name, text)
        return text

    # -- processes ----------------------------------------------------------------------------------------------------

    def is_responsive(self, server: do.Server) -> bool:
        number = self.number(server)
        return self.backend.alive(number) and number not in self._paused

    def absence_reason(self, server: do.Server) -> str:
        return "paused" if self.number(server) in self._paused else "not running"

    def status(self, server: do.Server) -> MemberStatus | None:
        return self.backend.status(self.number(server)) if self.is_responsive(server) else None

    def _record_start(self, number: int, refusal: str) -> str:
        self._paused.pop(number, None)
        if not refusal:
            self._stopped.pop(number, None)
            return ""
        self._stopped[number] = f"refused: {normalize_error(refusal)}"
        return self._stopped[number]

    def _new(self, number: int) -> None:
        if number not in self.numbers:
            self.numbers.append(number)

    def create(self, op: do.Create) -> str:
        number = self.number(op.server)
        self._new(number)
        self.backend.create(number, op.timer)
        return self._record_start(number, "")

    def join(self, op: do.Join) -> str:
        number = self.number(op.server)
        self._new(number)
        via = (self.number(other) for other in op.via)
        self.backend.join(number, *via, cid=op.cid, database=op.database or NAME)
        return self._record_start(number, "")

    def start(self, op: do.Start) -> str:
        number = self.number(op.server)
        if self.backend.alive(number):
            return "running"
        if self._stopped.get(number) == "wiped":
            return "no file"
        return self._record_start(number, self.backend.start(number))

    def _end(self, server: do.Server, stop_process: Callable[[int], None], state: str = "stopped") -> str:
        number = self.number(server)
        crash_message = self.backend.death(number)
        if self.backend.alive(number) and not crash_message:
            stop_process(number)
        elif state == "stopped":
            return self.absence_reason(server)
        self._paused.pop(number, None)
        self._stopped[number] = state
        return ""

    def kill(self, op: do.Kill) -> str:
        return self._end(op.server, self.backend.kill)

    def stop(self, op: do.Stop) -> str:
        return (
            self._end(op.server, self.backend.stop) if self.is_responsive(op.server) else self.absence_reason(op.server)
        )

    def exit(self, op: do.Exit) -> str:
        return (
            self._end(op.server, self.backend.exit) if self.is_responsive(op.server) else self.absence_reason(op.server)
        )

    def pause(self, op: do.Pause) -> str:
        if not self.is_responsive(op.server):
            return self.absence_reason(op.server)
        self.backend.pause(self.number(op.server))
        self._paused[self.number(op.server)] = None
        return ""

    def resume(self, op: do.Resume) -> str:
        if self.number(op.server) not in self._paused:
            return "not paused"
        del self._paused[self.number(op.server)]
        self.backend.resume(self.number(op.server))
        return ""

    # -- files ------------------------------------------------------------------------------------------------------

    def wipe(self, op: do.Wipe) -> str:
        self._end(op.server, self.backend.kill, "wiped")
        self.backend.remove_file(self.number(op.server))
        return ""

    def copy(self, op: do.Copy) -> str:
        number = self.number(op.server)
        if self._stopped.get(number) == "wiped":
            return "no file"
        self.backend.copy(number)
        self._copied[number] = None
        return ""

    def restore(self, op: do.Restore | do.RestoreJoinFile) -> str:
        number = self.number(op.server)
        if isinstance(op, language.Restore) and number not in self._copied:
            return "no copy"
        self._end(op.server, self.backend.kill, "restored")
        self.backend.restore(number, pristine=isinstance(op, language.RestoreJoinFile))
        return ""

    # -- network ----------------------------------------------------------------------------------------------------

    def partition(self, op: do.Partition) -> str:
        for group in op.groups:
            for other in op.groups:
                if other is not group:
                    self._cut_all(group, other)
        return ""

    def bridge(self, op: do.Bridge) -> str:
        self._cut_all(op.left, op.right)
        self._cut_all(op.right, op.left)
        return ""

    def _cut_all(self, sources: Sequence[do.Server], targets: Sequence[do.Server]) -> None:
        for source in sources:
            for target in targets:
                self.backend.cut(self.number(source), self.number(target))

    def one_way(self, op: do.OneWay) -> str:
        self.backend.cut(self.number(op.source), self.number(op.target))
        return ""

    def cut_at(self, op: do.CutAt) -> str:
        self.backend.cut_at(self.number(op.source), self.number(op.target), op.word)
        return ""

    def heal(self, op: do.Heal) -> str:
        self.backend.heal(*(self.number(server) for server in op.between))
        return ""

    # -- commands and queries -----------------------------------------------------------------------------------------

    def _appctl(self, server: do.Server, command: str, *args: str) -> str:
        if not self.is_responsive(server):
            return self.absence_reason(server)
        return self._reply(self.backend.appctl(self.number(server), command, *args))

    def _reply(self, reply: CommandReply) -> str:
        code, text = reply
        return self.with_names(text) if code == 0 else f"error: {self.with_names(text)}"

    def kick(self, op: do.Kick) -> str:
        number = self.number(op.target)
        sid = self.backend.sid(number, op.life) if op.by != "text" else ""
        arguments = {
            "id": sid,
            "prefix": sid[:8],
            "ID": sid.upper(),
            "garbage": f"{sid[:8]}zz",
            "address": self.backend.address(number),
        }
        return self._appctl(op.at, "cluster/kick", arguments.get(op.by, op.text))

    def leave(self, op: do.Leave) -> str:
        return self._appctl(op.server, "cluster/leave")

    def change_timer(self, op: do.ChangeTimer) -> str:
        return self._appctl(op.server, "cluster/change-election-timer", str(op.milliseconds))

    def compact(self, op: do.Compact) -> str:
        return self._appctl(op.server, "ovsdb-server/compact")

    def failure_test(self, op: do.FailureTest) -> str:
        return self._appctl(op.server, "cluster/failure-test", op.scenario)

    def write(self, op: do.Write) -> str:
        if not self.is_responsive(op.server):
            return self.absence_reason(op.server)
        return self.backend.insert(self.number(op.server), op.row, op.seconds)

    def read(self, op: do.Read) -> str:
        if not self.is_responsive(op.server):
            return self.absence_reason(op.server)
        rows = self.backend.read(self.number(op.server), op.seconds)
        return rows if isinstance(rows, str) else " ".join(rows)

    def query_status(self, op: do.Look) -> str:
        status = self.status(op.server)
        if status is None:
            return self._appctl(op.server, "cluster/status")
        return "; ".join(f"{field} {self.field(op, status, field)}".rstrip() for field in op.fields)

    def field(self, op: do.Look, status: MemberStatus, field: str) -> str:
        known = FIELDS.get(field)
        if known is not None:
            return known(self, status)
        if field == "connected":
            return str(self.backend.connected(self.number(op.server)))
        return self.with_names(str(getattr(status, field)))

    def connections(self, status: MemberStatus) -> str:
        names = []
        for connection in status.connections:
            name = f"{'->' if connection.outgoing else '<-'}{self.name_for_prefix(connection.nickname)}"
            names.append(name if connection.connected else f"({name})")
        return " ".join(sorted(names))

    def members(self, status: MemberStatus) -> tuple[str, ...]:
        return tuple(sorted(self.entry(entry) for entry in status.servers))

    def entry(self, entry: ServerEntry) -> str:
        return self.name_for_prefix(entry.sid4) + (f" ({entry.phase})" if entry.phase else "")

    def pending(self, lines: Sequence[PendingServer]) -> list[str]:
        return sorted(f"{self.name_for_prefix(line.sid4)} ({line.phase})" for line in lines)

    def check_cluster(self, op: do.CheckCluster) -> str:
        error = self.backend.check_cluster(*(self.number(server) for server in op.servers))
        return "inconsistent" if error else "consistent"

    def call(self, op: do.Call) -> str:
        if op.role == "other":
            numbers = [n for n in map(self.number, op.among) if n not in self.named.values()]
            self.named[op.name] = numbers[0]
            return ""
        numbers = []

        def is_leader(number: int) -> bool:
            status = self.status(number)
            return status is not None and status.is_leader and (op.now or not status.uncommitted)

        def find_leader() -> bool:
            numbers[:] = [number for number in map(self.number, op.among) if is_leader(number)]
            return bool(numbers)

        succeeded = self.backend.until(find_leader, op.seconds)
        self.named[op.name] = numbers[0] if succeeded else self.number(op.among[0])
        return "" if succeeded else "no leader"

    # -- time -------------------------------------------------------------------------------------------------------

    def run(self, op: do.Run) -> str:
        self.backend.run(op.seconds)
        return ""

    def until(self, op: do.Until) -> str:
        succeeded = self.backend.until(lambda: CONDITIONS[op.condition](self, op), op.seconds)
        return "yes" if succeeded else "no"

    def wait(self, op: do.Wait) -> str:
        """Poll until no server view has changed for ``op.quiet`` seconds, or until the limit."""
        started_at = since = self.backend.now()
        self.settled = None
        last = self.views()
        while self.backend.now() < started_at + op.limit:
            self.backend.run(POLL_INTERVAL)
            current, now = self.views(), self.backend.now()
            if current != last:
                last, since = current, now
            elif now >= since + op.quiet:
                self.settled = current
                return "quiet"
        return "restless"

    # -- final state --------------------------------------------------------------------------------------------------

    def views(self) -> do.Views:
        return tuple((self.name(number), self.view(number)) for number in sorted(self.numbers))

    def view(self, number: int) -> do.View:
        crash_message = self.backend.death(number)
        if crash_message and number not in self._stopped:
            return language.View(f"died: {normalize_error(crash_message)}")
        if not self.is_responsive(number):
            return language.View("paused" if number in self._paused else self._stopped.get(number, "stopped"))
        status = self.backend.status(number)
        if status is None:
            return language.View("up", self._reply(self.backend.appctl(number, "cluster/status")))
        role = "leader" if status.is_leader else "follower" if status.has_leader else "leaderless"
        rows = self.backend.rows(number)
        return language.View(
            "up",
            status.status,
            role,
            self.name_for_prefix(status.leader) if role == "follower" else "",
            self.members(status),
            tuple(self.pending((*status.adding, *status.removing))),
            None if rows is None else tuple(rows),
        )


def normalize_error(text: str) -> str:
    """Return a process's exit message without file names, record numbers and source locations."""
    text = text.replace("\n", " ")
    for known in REFUSALS:
        match = re.search(known, text)
        if match:
            return match.group(0)
    return re.sub(r"^(ovsdb-server: )?\S+\.c:\d+: ", "", text.strip())


# -- conditions ------------------------------------------------------------------------------------------------------


def is_formed(interpreter: Interpreter, op: language.Until) -> bool:
    """Return whether exactly these servers form a cluster with a leader, equal logs and no pending changes."""
    statuses = [interpreter.status(server) for server in op.servers]
    expected = sorted(interpreter.backend.sid(interpreter.number(server))[:4] for server in op.servers)
    settled = all(
        s is not None
        and s.is_member
        and s.has_leader
        and not (s.uncommitted or s.unapplied or s.change_pending)
        and sorted(entry.sid4 for entry in s.servers) == expected
        for s in statuses
    )
    return settled and has_common_leader(interpreter, op) and len({s.log_end for s in statuses if s is not None}) == 1


def has_common_leader(interpreter: Interpreter, op: language.Until) -> bool:
    statuses = [interpreter.status(server) for server in op.servers]
    return (
        all(s is not None and s.has_leader for s in statuses) and len({s.term for s in statuses if s is not None}) == 1
    )


def has_dropped_database(interpreter: Interpreter, op: language.Until) -> bool:
    return all(interpreter.is_responsive(server) and interpreter.status(server) is None for server in op.servers)


def has_crashed(interpreter: Interpreter, op: language.Until) -> bool:
    return all(interpreter.backend.death(interpreter.number(server)) for server in op.servers)


def check_row(interpreter: Interpreter, op: language.Until) -> bool:
    row_lists = [
        interpreter.backend.rows(interpreter.number(server))
        for server in op.servers
        if interpreter.is_responsive(server)
    ]
    present = [rows is not None and str(op.value) in rows for rows in row_lists]
    return len(row_lists) == len(op.servers) and all(is_present == (op.condition == "serves") for is_present in present)


def for_all_statuses(condition: Callable[[MemberStatus, int], object]) -> Callable[[Interpreter, language.Until], bool]:
    """Return a condition that holds if every server has a status that satisfies ``condition``."""

    def holds(interpreter: Interpreter, op: language.Until) -> bool:
        statuses = [interpreter.status(server) for server in op.servers]
        return all(s is not None and condition(s, int(op.value or 0)) for s in statuses)

    return holds


CONDITIONS: dict[str, Callable[[Interpreter, language.Until], bool]] = {
    "formed": is_formed,
    "follows": has_common_leader,
    "gone": has_dropped_database,
    "dead": has_crashed,
    "serves": check_row,
    "lacks": check_row,
    "member": for_all_statuses(lambda s, _: s.is_member and s.has_leader),
    "leads": for_all_statuses(lambda s, _: s.is_leader),
    "campaigns": for_all_statuses(lambda s, _: s.role == "candidate"),
    "no leader": for_all_statuses(lambda s, _: not s.has_leader),
    "disconnected": for_all_statuses(lambda s, _: s.status.startswith("disconnected")),
    "joining": for_all_statuses(lambda s, _: s.status == "joining cluster"),
    "committed": for_all_statuses(lambda s, _: not s.uncommitted and not s.unapplied),
    "stalled": for_all_statuses(lambda s, _: s.uncommitted),
    "adding": for_all_statuses(lambda s, _: s.adding),
    "removing": for_all_statuses(lambda s, _: s.removing),
    "size": for_all_statuses(lambda s, value: len(s.servers) == value),
    "caught up": for_all_statuses(
        lambda s, _: s.adding and all(joiner.phase.endswith("caught up") for joiner in s.adding)
    ),
    "idle": for_all_statuses(lambda s, _: not s.adding and not s.removing),
    "timer": for_all_statuses(lambda s, value: s.election_timer == value),
    "term": for_all_statuses(lambda s, value: s.term >= value),
    "remotes": for_all_statuses(lambda s, value: len(s.remotes) == value),
}

FIELDS: dict[str, Callable[[Interpreter, MemberStatus], str]] = {
    "members": lambda p, s: " ".join(p.members(s)),
    "configuration": lambda p, s: " ".join(sorted(p.name_for_prefix(entry.sid4) for entry in s.servers)),
    "order": lambda p, s: " ".join(p.name_for_prefix(entry.sid4) for entry in s.servers),
    "voted": lambda p, s: " ".join(
        sorted(f"{p.name_for_prefix(e.sid4)}>{p.name_for_prefix(e.voted_for)}" for e in s.servers if e.voted_for)
    ),
    "indexes": lambda p, s: " ".join(
        sorted(f"{p.name_for_prefix(e.sid4)}:{e.next_index}/{e.match_index}" for e in s.servers)
    ),
    "log": lambda _, s: f"[{s.log_start}, {s.log_end}]",
    "remotes": lambda p, s: " ".join(sorted(p.with_names(remote) for remote in s.remotes)),
    "adding": lambda p, s: " ".join(p.pending(s.adding)),
    "removing": lambda p, s: " ".join(p.pending(s.removing)),
    "connections": Interpreter.connections,
    "leader": lambda p, s: p.name_for_prefix(s.leader),
    "vote": lambda p, s: p.name_for_prefix(s.vote),
    "cluster_id": lambda _, s: "known" if s.cluster_id else "unknown",
}

HANDLERS: dict[type[Any], Callable[[Interpreter, Any], str]] = {
    language.Create: Interpreter.create,
    language.Join: Interpreter.join,
    language.Start: Interpreter.start,
    language.Stop: Interpreter.stop,
    language.Exit: Interpreter.exit,
    language.Kill: Interpreter.kill,
    language.Pause: Interpreter.pause,
    language.Resume: Interpreter.resume,
    language.Kick: Interpreter.kick,
    language.Leave: Interpreter.leave,
    language.ChangeTimer: Interpreter.change_timer,
    language.Compact: Interpreter.compact,
    language.Write: Interpreter.write,
    language.Read: Interpreter.read,
    language.FailureTest: Interpreter.failure_test,
    language.Partition: Interpreter.partition,
    language.OneWay: Interpreter.one_way,
    language.Bridge: Interpreter.bridge,
    language.CutAt: Interpreter.cut_at,
    language.Heal: Interpreter.heal,
    language.Wipe: Interpreter.wipe,
    language.Copy: Interpreter.copy,
    language.Restore: Interpreter.restore,
    language.RestoreJoinFile: Interpreter.restore,
    language.Run: Interpreter.run,
    language.Wait: Interpreter.wait,
    language.Until: Interpreter.until,
    language.Look: Interpreter.query_status,
    language.CheckCluster: Interpreter.check_cluster,
    language.Call: Interpreter.call,
}


def formation_steps(size: int, timer: int | None = None) -> language.Script:
    """Return the operations that form a cluster of servers 1 to ``size``, with server 1 as the leader."""
    steps: list[language.Operation] = [language.Create(1, timer), language.Until("formed", (1,))]
    for number in range(2, size + 1):
        steps += [language.Join(number, (1,)), language.Until("formed", tuple(range(1, number + 1)))]
    return tuple(steps)
