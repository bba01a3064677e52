"""Tests for the bounded model checker of Raft membership changes: its counterexamples, proofs and soundness."""

import os
import re
import subprocess
import sys
from dataclasses import replace
from functools import cache
from itertools import permutations

import pytest

from bench.model_checker.checker import GATED, OVSDB, Certificate, Violation, explore
from bench.model_checker.model import FIRST_LOG, SAFETY, Bounds, MembershipModel, MoveKind, Property, Rules, State
from bench.model_checker.text import rendered
from tests.support import reference_model
from tests.support.messages import mentions, numbers_in
from tests.support.paths import ROOT

COMPLETENESS = (Property.COMPLETENESS, Property.STATE_MACHINE)


def replay_violation(violation: Violation) -> Property | None:
    """Replay a violation's actions without searching, and return the property that the last one violates, or None.

    Raise ValueError if an action is impossible or follows a violation.
    """
    model = MembershipModel(violation.rules, violation.bounds, violation.judged)
    state, broken = model.initial_state(), None
    for position, action in enumerate(violation.actions):
        possible = [step for step in model.transitions_from(state) if action.matches(step.move)]
        if broken is not None or len(possible) != 1:
            raise ValueError(f"action {position + 1} is not possible in this state: {action.text}")
        _, state, broken = possible[0]
    return broken


@cache
def expect_violation(rules: Rules, bounds: Bounds, properties: tuple[Property, ...] = SAFETY) -> Violation:
    result = explore(rules, bounds, properties)
    assert isinstance(result, Violation), result
    return result


@cache
def expect_proof(rules: Rules, bounds: Bounds, properties: tuple[Property, ...] = SAFETY) -> Certificate:
    result = explore(rules, bounds, properties)
    assert isinstance(result, Certificate), result.actions
    assert result.is_complete
    return result


# -- OVSDB's rules ----------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize(
    ("properties", "broken", "length"),
    [
        (SAFETY, Property.ONE_LEADER, 6),
        (COMPLETENESS, Property.COMPLETENESS, 7),
        ((Property.STATE_MACHINE,), Property.STATE_MACHINE, 9),
    ],
)
def test_ovsdb_rules_violate_safety_with_four_members(
    properties: tuple[Property, ...], broken: Property, length: int
) -> None:
    result = expect_violation(OVSDB, Bounds(members=4), properties)
    assert (result.broken, len(result.actions)) == (broken, length)
    changes = [action.servers for action in result.actions if action.kind is MoveKind.CHANGE]
    assert len({*changes}) == 2, "the counterexample needs two different configuration changes"


def test_two_leaders_commit_with_disjoint_quorums() -> None:
    result = expect_violation(OVSDB, Bounds(members=4), (Property.STATE_MACHINE,))
    commits = [action for action in result.actions if action.kind is MoveKind.COMMIT]
    assert len(commits) == 2
    assert not {*commits[0].servers} & {*commits[1].servers}
    assert [(action.kind, action.server, action.term, action.members, action.servers) for action in result.actions] == [
        (MoveKind.ELECT, 0, 1, (0, 1, 2, 3), (0, 1, 2)),
        (MoveKind.CHANGE, 0, 1, (0, 2, 3), (1,)),
        (MoveKind.ELECT, 1, 2, (0, 1, 2, 3), (1, 2, 3)),
        (MoveKind.CHANGE, 1, 2, (0, 1, 3), (2,)),
        (MoveKind.HAND, 1, 2, (0, 1, 3), (3,)),
        (MoveKind.COMMIT, 1, 2, (0, 1, 3), (1, 3)),
        (MoveKind.ELECT, 0, 3, (0, 2, 3), (0, 2)),
        (MoveKind.HAND, 0, 3, (0, 2, 3), (2,)),
        (MoveKind.COMMIT, 0, 3, (0, 2, 3), (0, 2)),
    ]
    numbers = [[1], [2], [2], [2], [2], [2], [3], [3], [3]]
    assert [numbers_in(action.text) for action in result.actions] == numbers, (
        "each description must mention its term or log index"
    )


def test_no_counterexample_is_shorter_than_six_actions() -> None:
    """Enumerate every path of five actions without using the checker's search."""
    model = MembershipModel(OVSDB, Bounds(members=4))
    level = {model.canonical_state(model.initial_state())}
    for _ in range(5):
        steps = [step for state in sorted(level) for step in model.transitions_from(state)]
        assert not [step for step in steps if step.broken]
        level = {model.canonical_state(step.state) for step in steps}


@pytest.mark.sampled("proofs", 4)
def test_three_members_violate_safety_only_if_fourth_server_can_join() -> None:
    """A replacement that adds before it removes passes through a four-member configuration."""
    result = expect_violation(OVSDB, Bounds(members=3, spares=1, changes=3), COMPLETENESS)
    sizes = [len(action.members) for action in result.actions if action.kind is MoveKind.CHANGE]
    assert 4 in sizes
    expect_proof(OVSDB, Bounds(members=3, changes=3))


@pytest.mark.sampled("proofs", 4)
def test_five_members_are_safe_with_one_change() -> None:
    """Any two majorities of four-member subsets of five servers overlap."""
    expect_proof(OVSDB, Bounds(members=5, changes=1, entries=3), COMPLETENESS)


# -- The own-term gate ------------------------------------------------------------------------------------------------


@pytest.mark.sampled("proofs", 4)
@pytest.mark.parametrize(
    ("bounds", "states"),
    [
        (Bounds(members=3, spares=1), 19711),
        (Bounds(members=4), 12113),
        (Bounds(members=5, entries=5), None),
    ],
    ids=["3+1", "4", "5"],
)
def test_requiring_commit_in_current_term_prevents_all_violations(bounds: Bounds, states: int | None) -> None:
    result = expect_proof(GATED, bounds)
    assert states in (None, result.states)
    assert result.transitions > result.states > 10_000


def test_strict_quorum_check_alone_does_not_prevent_violation() -> None:
    strict = replace(OVSDB, strict=True)
    assert len(expect_violation(strict, Bounds(members=4)).actions) == 6


# -- Quorum of running servers ----------------------------------------------------------------------------------------


@pytest.mark.slow
def test_removing_live_member_while_another_is_down_loses_quorum() -> None:
    """Two of three servers still run, yet quorum is lost (see fake_raft/README.md). etcd prevents this."""
    bounds = Bounds(members=3, spares=1, terms=2, changes=2, entries=4, crashes=1)
    result = expect_violation(OVSDB, bounds, (Property.QUORUM_KEPT,))
    assert [action.kind for action in result.actions] == [MoveKind.ELECT, MoveKind.CRASH, MoveKind.CHANGE]
    assert result.actions[1].text.startswith(f"s{result.actions[1].server + 1} ")
    expect_proof(replace(OVSDB, strict=True), bounds, (Property.QUORUM_KEPT,))


# -- Injected bugs ----------------------------------------------------------------------------------------------------

MUTANT_RULES = {
    "concurrent changes": (replace(GATED, single_change=False), Bounds(members=4, terms=2, changes=3, entries=5)),
    "two servers in one change": (replace(GATED, change_size=2), Bounds(members=4, terms=2)),
    "configuration applied at commit": (
        replace(GATED, in_force="commit"),
        Bounds(members=4, terms=2, changes=3, writes=1, entries=6),
    ),
    "vote without log check": (replace(GATED, log_check=False), Bounds(members=3, terms=2)),
    "commits entries of earlier terms": (replace(GATED, own_term_commit=False), Bounds(members=3, terms=4, entries=4)),
    "longer log wins election": (replace(GATED, longer_wins=True), Bounds(members=3, terms=3, changes=0)),
    "joining servers count for quorum": (
        replace(GATED, counts_joiners=True),
        Bounds(members=3, spares=1, terms=2, changes=1),
    ),
    "acknowledges before persisting": (replace(GATED, answers_early=True), Bounds(members=3, terms=2, changes=0)),
}


@pytest.mark.sampled("proofs", 4)
@pytest.mark.parametrize("name", MUTANT_RULES)
def test_checker_detects_injected_rule_bug(name: str) -> None:
    rules, bounds = MUTANT_RULES[name]
    result = expect_violation(rules, bounds, COMPLETENESS)
    assert replay_violation(result) is result.broken
    assert result.states < 100_000
    correct_rules = Rules(own_term_gate=True)
    expect_proof(correct_rules, replace(bounds, changes=min(bounds.changes, 2), writes=0), COMPLETENESS)


# -- Replaying counterexamples ----------------------------------------------------------------------------------------

PROPERTY_SETS = [SAFETY, COMPLETENESS, (Property.STATE_MACHINE,)]


@pytest.mark.parametrize("properties", PROPERTY_SETS)
def test_counterexample_replays_to_same_violation(properties: tuple[Property, ...]) -> None:
    result = expect_violation(OVSDB, Bounds(members=4), properties)
    assert replay_violation(result) is result.broken
    assert replay_violation(replace(result, actions=result.actions[:-1])) is None


@pytest.mark.parametrize("dropped", range(8))
def test_every_action_of_counterexample_is_necessary(dropped: int) -> None:
    result = expect_violation(OVSDB, Bounds(members=4), (Property.STATE_MACHINE,))
    rest = result.actions[:dropped] + result.actions[dropped + 1 :]
    try:
        broken = replay_violation(replace(result, actions=rest))
    except ValueError:
        broken = None
    assert broken is None


def test_requiring_commit_in_current_term_blocks_counterexample() -> None:
    result = expect_violation(OVSDB, Bounds(members=4))
    with pytest.raises(ValueError, match=r"action 2\b.*\bs1\b.*remove s2"):
        replay_violation(replace(result, rules=GATED))


def send_heartbeat(state_now: reference_model.State | None, leader: int, server: int) -> reference_model.State | None:
    """Send a heartbeat, because the model assumes that a server knows when an entry that it stores is committed."""
    assert state_now is not None
    return reference_model.replicate(
        state_now,
        leader,
        server,
        reference_model.common_prefix_length(state_now.servers[leader].log, state_now.servers[server].log),
    )


@pytest.mark.sampled("proofs", 4)
@pytest.mark.parametrize("properties", PROPERTY_SETS)
@pytest.mark.parametrize("members", [(4, 0, 2), (3, 1, 3)], ids=["4", "3+1"])
def test_counterexample_reproduces_in_reference_raft(
    properties: tuple[Property, ...], members: tuple[int, int, int]
) -> None:
    """The reference implementation uses none of the model's state-space reductions."""
    size, spares, changes = members
    result = expect_violation(OVSDB, Bounds(members=size, spares=spares, changes=changes), properties)
    state_now: reference_model.State | None = reference_model.initial_state(size, spares)
    for action in result.actions:
        assert state_now is not None, f"before {action.text}"
        if action.kind in (MoveKind.ELECT, MoveKind.RIVAL):
            state_now = reference_model.elect(state_now, action.server, action.term, action.servers)
        elif action.kind is MoveKind.CHANGE:
            state_now = reference_model.change(state_now, action.server, frozenset(action.members), gate=False)
        elif action.kind is MoveKind.HAND:
            state_now = reference_model.replicate(state_now, action.server, action.servers[0], action.length + 1)
        else:
            assert action.kind is MoveKind.COMMIT
            state_now = reference_model.commit(state_now, action.server)
            for other in action.servers:
                if other != action.server:
                    state_now = send_heartbeat(state_now, action.server, other)
    assert state_now is not None
    assert result.broken in state_now.broken
    assert state_now.broken - {result.broken} <= {*SAFETY} - {*properties}


# -- State-space reductions -------------------------------------------------------------------------------------------

LogState = tuple[tuple[tuple[int, str, frozenset[int]], ...], ...]


def canonical_logs(logs: list[list[tuple[int, str, frozenset[int]]]]) -> LogState:
    """Normalize logs by renumbering terms and choosing the smallest server numbering.

    The first log is the committed one.
    """
    terms = sorted({entry[0] for log in logs for entry in log})
    servers = len(logs) - 1

    def rename_servers(order: tuple[int, ...]) -> LogState:
        def log(entries: list[tuple[int, str, frozenset[int]]]) -> tuple[tuple[int, str, frozenset[int]], ...]:
            return tuple((terms.index(t), kind, frozenset(order[m] for m in members)) for t, kind, members in entries)

        positions = {order[server]: server for server in range(servers)}
        return (log(logs[0]), *(log(logs[positions[new] + 1]) for new in range(servers)))

    return min((rename_servers(order) for order in permutations(range(servers))), key=sort_key)


def sort_key(logs_state: LogState) -> list[list[tuple[int, str, list[int]]]]:
    return [[(term, kind, sorted(members)) for term, kind, members in log] for log in logs_state]


def model_logs(model: MembershipModel, state: State) -> LogState:
    logs = model.logs

    def decode_log(number: int) -> list[tuple[int, str, frozenset[int]]]:
        entries = [logs.entry(prefix) for prefix in logs.path[number]]
        kinds = ("nothing", "write", "configuration")
        return [(t, kinds[kind], frozenset(s for s in model.servers if m >> s & 1)) for t, kind, m in entries]

    return canonical_logs([decode_log(number) for number in (state[0], *state[FIRST_LOG:])])


@pytest.mark.sampled("proofs", 4)
@pytest.mark.parametrize("gate", [False, True])
@pytest.mark.parametrize(("members", "spares", "terms", "entries"), [(3, 0, 2, 3), (2, 1, 2, 3), (2, 0, 3, 4)])
def test_reduced_search_reaches_same_logs_as_exhaustive_search(
    members: int, spares: int, terms: int, entries: int, gate: bool
) -> None:
    states = reference_model.reachable(members, spares, terms, 2, entries, gate=gate)
    assert not any(reference.broken for reference in states)
    expected = {
        canonical_logs([[*reference.committed], *([*server.log] for server in reference.servers)])
        for reference in states
    }
    model = MembershipModel(Rules(own_term_gate=gate), Bounds(members, spares, terms, 2, 0, entries))
    seen = {model.canonical_state(model.initial_state())}
    pending = [*seen]
    while pending:
        for step in model.transitions_from(pending.pop()):
            canonical_state = model.canonical_state(step.state)
            if canonical_state not in seen:
                seen.add(canonical_state)
                pending.append(canonical_state)
    assert {model_logs(model, state) for state in seen} == expected
    assert len(seen) < len(states) / 3


def test_canonical_state_is_independent_of_server_names() -> None:
    model = MembershipModel(OVSDB, Bounds(members=3, spares=1, terms=99, changes=9, entries=99))
    state = model.initial_state()
    for step in range(30):
        steps = model.transitions_from(state)
        state = steps[(step * 7) % len(steps)].state
        canonical_forms = {
            model.canonical_state(model._rename_servers(state, order)) for order in permutations(range(4))
        }
        assert len(canonical_forms) == 1


# -- certificates -----------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_certificate_digest_is_independent_of_hash_seed() -> None:
    code = (
        "from bench.model_checker.checker import *; from bench.model_checker.model import Bounds;"
        "print(explore(GATED, Bounds(members=4, terms=2)).digest)"
    )
    digests = {
        subprocess.run(
            [sys.executable, "-c", code],
            env={**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": str(ROOT)},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for seed in ("1", "2")
    }
    assert digests == {explore(GATED, Bounds(members=4, terms=2)).digest + "\n"}  # type: ignore[union-attr]


def test_explore_is_incomplete_when_state_limit_is_reached() -> None:
    result = explore(GATED, Bounds(members=4), limit=100)
    assert isinstance(result, Certificate)
    assert result.unexplored_states > 0
    assert not result.is_complete


def test_rendered_report_has_rules_bounds_and_verdict() -> None:
    proof = explore(GATED, Bounds(members=3, terms=2)), explore(GATED, Bounds(members=3), limit=50)
    head, verdict = rendered(proof[0]).splitlines()
    assert mentions(head, "own term gate: True")
    assert numbers_in(head) == [3, 2, 2, 0, 6], "expected members, terms, changes, writes and log length"
    assert verdict.startswith("proved: ")
    assert mentions(verdict, "S1", "S5", "S6")
    assert numbers_in(verdict)[0] == proof[0].states
    assert re.search(r"\nnot proved: .*S1, S5, S6", rendered(proof[1]))
    head, verdict, *actions = rendered(expect_violation(OVSDB, Bounds(members=4))).splitlines()
    assert head.startswith("OVSDB's rules; 4 members, ")
    assert re.match(r"violated in 6 actions: S1, .*one leader", verdict)
    assert re.fullmatch(r"  6\. s2 .*leader of term 3\b.*\bs2 s4 \(.*s1 s2 s4\)", actions[-1])


def test_state_count_grows_with_term_bound() -> None:
    sizes = [expect_proof(GATED, Bounds(members=3, terms=terms)).states for terms in (1, 2, 3)]
    assert sizes == sorted({*sizes})


@pytest.mark.parametrize("bounds", [{"members": 0}, {"spares": -1}, {"terms": -1}])
def test_invalid_bounds_are_rejected(bounds: dict[str, int]) -> None:
    with pytest.raises(ValueError, match=r"Bounds\("):
        Bounds(**bounds)
