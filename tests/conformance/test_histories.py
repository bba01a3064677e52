"""Tests that the trace validator accepts real and simulated histories, and rejects tampered ones."""

import copy
import dataclasses
from collections.abc import Callable

import pytest

from fake_raft import by_version
from fake_raft.disk import CommitRecord, EntryRecord, LeaderRecord, NoteRecord, Record, TermRecord
from tests.support.conformance.histories.evidence import (
    CommandEvent,
    Event,
    FileEvent,
    History,
    LogEvent,
    ServerHistory,
    StatusEvent,
    Written,
)
from tests.support.conformance.histories.recorder import record_real, record_simulated
from tests.support.conformance.histories.validator import Verdict, validate
from tests.support.conformance.interpreter import formation_steps, run_script
from tests.support.conformance.language import (
    Call,
    ChangeTimer,
    Compact,
    FailureTest,
    Heal,
    Join,
    Kick,
    Kill,
    Leave,
    OneWay,
    Partition,
    Pause,
    Resume,
    Run,
    Script,
    Start,
    Stop,
    Until,
    Wait,
    Wipe,
    Write,
)
from tests.support.conformance.ovs_installations import Installation
from tests.support.conformance.raft_backends import FakeRaftBackend, RealRaftBackend, SeededChoices, SyntheticNames

pytestmark = pytest.mark.slow

THREE = formation_steps(3)
SCRIPTS: dict[str, Script] = {
    "restart": (
        *(*THREE, Write(1, "a"), Kill(2), Write(1, "b"), Start(2), Until("formed", (1, 2, 3)), Stop(1)),
        *(Call("new", "leader", (2, 3)), Write(2, "c"), Start(1), Until("formed", (1, 2, 3))),
    ),
    "zombie": (
        *(*THREE, Kill(3), Kick(1, 3), Until("size", (1, 2), 2), Start(3), Until("disconnected", (3,)), Run(2)),
        *(Leave(3), Until("gone", (3,), seconds=3)),  # The members may ignore the request.
    ),
    "snapshot": (
        *(*THREE, Kill(3), Write(1, "a"), Write(1, "b"), Compact(1), Write(1, "c"), Start(3)),
        *(Until("serves", (3,), "c"), Until("formed", (1, 2, 3))),
    ),
    "stalled kick": (*THREE, Kill(3), Kick(1, 2), Until("disconnected", (1, 2)), Start(3), Wait()),
    "leader kicked": (
        *(*THREE, Join(4, (1,)), Join(5, (2,)), Until("formed", (1, 2, 3, 4, 5)), Kick(2, 1), Until("gone", (1,))),
        Until("formed", (2, 3, 4, 5)),
    ),
    "transfer": (
        *(*THREE, FailureTest(1, "transfer-leadership"), Run(1), Call("new", "leader", (1, 2, 3)), Write(1, "x")),
        *(Leave("new"), Until("gone", ("new",))),
    ),
    "wiped": (*THREE, Wipe(2), Join(2, (1, 3)), Until("size", (1, 2, 3), 4), Kick(1, 2, life=0), Wait()),
    "pause": (
        *(*THREE, Pause(1), Call("new", "leader", (2, 3)), Write("new", "x"), Resume(1)),
        Until("formed", (1, 2, 3)),
    ),
    "timer": (
        *(*formation_steps(3, 500), ChangeTimer(1, 1000), Until("timer", (1, 2, 3), 1000), Kill(1)),
        Call("new", "leader", (2, 3)),
    ),
    "alone": (*formation_steps(1), Write(1, "x"), Leave(1), Run(1), Kill(1), Start(1), Until("leads", (1,))),
}
PARTITION_SCRIPTS: dict[str, Script] = {
    "leader partitioned": (
        *(*THREE, Partition(((1,), (2, 3))), Call("new", "leader", (2, 3)), Write("new", "x"), Heal()),
        Until("formed", (1, 2, 3)),
    ),
    "one way": (*THREE, OneWay(1, 3), Run(4), Heal(), Until("formed", (1, 2, 3))),
}


def explain(verdict: Verdict) -> str:
    return f"{verdict.explained} of {verdict.total} events; {verdict.unexplained}"


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("name", SCRIPTS)
def test_validator_accepts_history_of_real_servers(
    real: RealRaftBackend, installation: Installation, name: str
) -> None:
    recorder = record_real(real)
    run_script(recorder, SCRIPTS[name])
    verdict = validate(recorder.history(), by_version(installation.version))
    assert verdict.allowed, explain(verdict)


@pytest.mark.sampled("histories", 4)
@pytest.mark.parametrize("release", ["3.1.0", "3.5.0", "newest"])
@pytest.mark.parametrize("name", [*SCRIPTS, *PARTITION_SCRIPTS])
def test_validator_accepts_history_of_simulator(name: str, release: str) -> None:
    for seed in range(3):
        recorder = record_simulated(FakeRaftBackend(SyntheticNames(), release, SeededChoices(seed)))
        run_script(recorder, (SCRIPTS | PARTITION_SCRIPTS)[name])
        verdict = validate(recorder.history(), by_version(release))
        assert verdict.allowed, f"seed {seed}: {explain(verdict)}"


def test_validator_accepts_unobserved_pre_vote() -> None:
    """A pre-vote writes no record, and on a busy machine it can also fall between two status queries.

    The next status then reports "disconnected" in a term that another server started. In the transfer with seed 5, a
    former leader learns of the new term from the reply to its last heartbeat. Both were observed on OVS 3.5.0.
    """
    relevant_trails = 0
    for name, seed in (*(("stalled kick", seed) for seed in range(4)), ("transfer", 5)):
        recorder = record_simulated(FakeRaftBackend(SyntheticNames(), "3.5.0", SeededChoices(seed)))
        run_script(recorder, SCRIPTS[name])
        history = recorder.history()
        for trail in history.trails.values():
            trail.replies[:] = [
                reply for reply in trail.replies if not (isinstance(reply, StatusEvent) and is_candidate(reply))
            ]
            relevant_trails += any(
                isinstance(reply, StatusEvent) and is_disconnected_follower(reply) for reply in trail.replies
            )
        verdict = validate(history, by_version("3.5.0"))
        assert verdict.allowed, f"{name}, seed {seed}: {explain(verdict)}"
    assert relevant_trails


def is_candidate(reply: StatusEvent) -> bool:
    return reply.status.role == "candidate"


def is_disconnected_follower(reply: StatusEvent) -> bool:
    return reply.status.role == "follower" and reply.status.status.startswith("disconnected")


# -- tampered histories -----------------------------------------------------------------------------------------------

ELECTION: Script = (
    *(
        *THREE,
        Write(1, "a"),
        Until("serves", (1, 2, 3), "a"),
        Kill(1),
        Call("new", "leader", (2, 3)),
        Write("new", "b"),
    ),
    *(Start(1), Until("formed", (1, 2, 3)), Kick("new", 1), Until("gone", (1,)), Wait(1.0)),
)


class ElectionHistory:
    """A history with one election, for tests to tamper with.

    ``old`` is the first leader, which restarts. ``new`` is its successor, and ``voter`` is the third member.
    """

    def __init__(self) -> None:
        recorder = record_simulated(FakeRaftBackend(SyntheticNames(), "3.1.0"))
        run_script(recorder, ELECTION)
        self.history: History = copy.deepcopy(recorder.history())
        trails = list(self.history.trails.values())
        self.old = trails[0]
        self.new = next(t for t in trails[1:] if any(r == LeaderRecord(2, t.sid) for r in records(t)))
        self.voter = next(t for t in trails[1:] if t is not self.new)

    def put(self, trail: ServerHistory, after: Callable[[Record], bool], record: Record) -> FileEvent:
        event = Written(record)
        trail.file.insert(find_index(trail, after) + 1, event)
        return event

    def change(self, trail: ServerHistory, predicate: Callable[[Record], bool], record: Record) -> FileEvent:
        event = Written(record)
        trail.file[find_index(trail, predicate)] = event
        return event


def records(trail: ServerHistory) -> list[Record]:
    return [event.record for event in trail.file if isinstance(event, Written)]


def find_index(trail: ServerHistory, predicate: Callable[[Record], bool]) -> int:
    return next(i for i, event in enumerate(trail.file) if isinstance(event, Written) and predicate(event.record))


def event_of(trail: ServerHistory, predicate: Callable[[Record], bool]) -> FileEvent:
    return trail.file[find_index(trail, predicate)]


def entry(data: str) -> Callable[[Record], bool]:
    return lambda r: isinstance(r, EntryRecord) and r.entry.data == data


def is_equal_to(record: Record) -> Callable[[Record], bool]:
    return lambda r: type(r) is type(record) and r == record


def second_vote(election: ElectionHistory) -> Event:
    vote = TermRecord(2, election.new.sid)
    return election.put(election.voter, is_equal_to(vote), TermRecord(2, election.voter.sid))


def second_leader(election: ElectionHistory) -> Event:
    return election.put(
        election.voter, is_equal_to(TermRecord(2, election.new.sid)), LeaderRecord(2, election.voter.sid)
    )


def term_regresses(election: ElectionHistory) -> Event:
    return election.put(election.new, entry("b"), TermRecord(1, None))


def commit_index_regresses(election: ElectionHistory) -> Event:
    return election.put(election.new, entry("b"), CommitRecord(3))


def commit_beyond_log_end(election: ElectionHistory) -> Event:
    return election.put(election.voter, entry("b"), CommitRecord(40))


def changed_entry_data(election: ElectionHistory) -> Event:
    original = next(r for r in records(election.voter) if isinstance(r, EntryRecord) and r.entry.data == "b")
    return election.change(election.voter, entry("b"), original._replace(entry=original.entry._replace(data="c")))


def elected_without_votes(election: ElectionHistory) -> Event:
    election.voter.file.remove(event_of(election.voter, is_equal_to(TermRecord(2, election.new.sid))))
    return event_of(election.new, is_equal_to(LeaderRecord(2, election.new.sid)))


def commit_without_quorum(election: ElectionHistory) -> Event:
    """Remove the entry "b" from every server except the leader of term 2."""
    for trail in (election.old, election.voter):
        index = find_index(trail, entry("b"))
        del trail.file[index:]
        trail.replies[:] = [
            reply for reply in trail.replies if reply.after <= index and reply.life == trail.replies[0].life
        ]
    position = next(r.position for r in records(election.new) if isinstance(r, EntryRecord) and r.entry.data == "b")
    return event_of(election.new, is_equal_to(CommitRecord(position)))


def removal_without_request(election: ElectionHistory) -> Event:
    election.new.replies[:] = [reply for reply in election.new.replies if not isinstance(reply, CommandEvent)]
    last = [r for r in records(election.new) if isinstance(r, EntryRecord) and r.entry.servers is not None][-1]
    return event_of(election.new, is_equal_to(last))


def removal_entry_on_removed_server(election: ElectionHistory) -> Event:
    """Give the removed server the entry that removes it, which a real leader never sends."""
    last = [r for r in records(election.new) if isinstance(r, EntryRecord) and r.entry.servers is not None][-1]
    index = find_index(election.old, is_equal_to(NoteRecord("left")))
    event = Written(last)
    election.old.file.insert(index, event)
    return event


def left_without_removal(election: ElectionHistory) -> Event:
    return election.put(election.voter, entry("b"), NoteRecord("left"))


def status_with_unknown_term(election: ElectionHistory) -> Event:
    last = max(i for i, reply in enumerate(election.voter.replies) if isinstance(reply, StatusEvent))
    shown = election.voter.replies[last]
    assert isinstance(shown, StatusEvent)
    election.voter.replies[last] = shown._replace(status=dataclasses.replace(shown.status, term=7))
    return election.voter.replies[last]


def removal_started_by_follower(election: ElectionHistory) -> Event:
    election.voter.replies.append(
        CommandEvent(1, len(election.voter.file), "cluster/kick", (election.new.sid,), 0, "started removal")
    )
    return election.voter.replies[-1]


def election_before_timeout(election: ElectionHistory) -> Event:
    election.new.log.append(LogEvent("term 2: 700 ms timeout expired, starting election"))
    return election.new.log[-1]


TAMPERINGS = (
    *(second_vote, second_leader, term_regresses, commit_index_regresses, commit_beyond_log_end, changed_entry_data),
    *(elected_without_votes, commit_without_quorum, removal_without_request),
    *(
        removal_entry_on_removed_server,
        left_without_removal,
        status_with_unknown_term,
        removal_started_by_follower,
        election_before_timeout,
    ),
)


def test_validator_accepts_unmodified_history() -> None:
    verdict = validate(ElectionHistory().history, by_version("3.1.0"))
    assert verdict.allowed, explain(verdict)


@pytest.mark.sampled("histories", 4)
@pytest.mark.parametrize("tamper", TAMPERINGS, ids=lambda tamper: tamper.__name__)
def test_validator_rejects_history_at_tampered_event(tamper: Callable[[ElectionHistory], Event]) -> None:
    election = ElectionHistory()
    tampered = tamper(election)
    verdict = validate(election.history, by_version("3.1.0"))
    assert verdict.unexplained is not None
    assert verdict.unexplained.event is tampered, explain(verdict)


def test_validator_rejects_vote_for_outdated_log() -> None:
    script = (*THREE, Kill(3), Write(1, "a"), Kill(1), Start(3), Until("leads", (2,)), Wait(1.0))
    for seed in range(40):
        recorder = record_simulated(FakeRaftBackend(SyntheticNames(), "3.1.0", SeededChoices(seed)))
        run_script(recorder, script)
        history = recorder.history()
        _, voter, candidate = history.trails.values()
        campaigns = [r.term for r in records(candidate) if isinstance(r, TermRecord) and r.vote == candidate.sid]
        refused = [term for term in campaigns if TermRecord(term, None) in records(voter)]
        if refused:
            break
    else:
        raise AssertionError("no seed produced a candidate with an outdated log")
    assert validate(history, by_version("3.1.0")).allowed
    vote = Written(TermRecord(refused[0], candidate.sid))
    voter.file.insert(find_index(voter, is_equal_to(TermRecord(refused[0], None))) + 1, vote)
    verdict = validate(history, by_version("3.1.0"))
    assert verdict.unexplained is not None
    assert verdict.unexplained.event is vote, explain(verdict)
