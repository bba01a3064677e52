"""Tests for schedules (``Tape``): default choices, replay, edits and parsing."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.errors import BadInput
from harness.tape import VERSION, Edit, ScheduleSource, Tape, Turn, parse

NAMES = ("delay: a>b:6643", "delay: b>a:6643", "fsync: a/nb", "kube: object goes")


def draw_choices(tape: Tape, count: int = 400) -> list[int]:
    for number in range(count):
        tape.choose(NAMES[number % 4], 8)
    return tape.taken


def test_default_schedule_always_chooses_zero() -> None:
    assert set(draw_choices(Tape())) == {0}


@pytest.mark.parametrize(
    "source",
    [ScheduleSource(7), ScheduleSource(7, 3), ScheduleSource(7, 0, (Edit("fsync: a/nb", 3, 5),), (Turn(90, 2),))],
)
def test_random_schedule_can_be_replayed_from_deviations_or_choices(source: ScheduleSource) -> None:
    tape = Tape.of(source)
    taken = draw_choices(tape)
    assert draw_choices(Tape.of(source)) == taken, "the schedule should be deterministic"
    assert draw_choices(Tape.of(ScheduleSource(edits=tape.deviations()))) == taken
    assert draw_choices(Tape(tuple(taken))) == taken


def test_schedule_edit_changes_only_one_choice() -> None:
    plain = list(draw_choices(Tape(seed=7)))
    tape = Tape(seed=7, edits=[Edit("kube: object goes", 2, 3), Edit("nobody", 1, 1)])
    draw_choices(tape)
    assert [i for i, value in enumerate(tape.taken) if value != plain[i]] in ([7], [])
    assert tape.taken[7] == 3
    assert tape.unused == ("nobody#1",)


def test_switching_seed_midway_keeps_earlier_choices() -> None:
    plain, turned = draw_choices(Tape(seed=7)), draw_choices(Tape(seed=7, turns=[Turn(100, 8)]))
    assert turned[:100] == plain[:100]
    assert turned[100:] != plain[100:]


def test_priority_based_delays_stay_constant_without_change_points() -> None:
    constant, changed = Tape(seed=3, depth=1, length=400), Tape(seed=3, depth=4, length=400)
    draw_choices(constant)
    draw_choices(changed)
    for tape, slowest in ((constant, False), (changed, True)):
        spans = {name: {v for n, v in zip(tape.names, tape.taken, strict=True) if n == name} for name in NAMES}
        assert all(max(span) - min(span) <= 2 for span in spans.values()) is not slowest
    assert len({max(v for n, v in zip(constant.names, constant.taken, strict=True) if n == name) for name in NAMES}) > 1


NAME = st.text("abc: >0123./", min_size=1, max_size=20).map(str.strip).filter(bool)
SOURCES = st.builds(
    ScheduleSource,
    st.integers(0, 2**40) | st.none(),
    st.integers(0, 9),
    st.lists(st.builds(Edit, NAME, st.integers(1, 10**6), st.integers(0, 999)), max_size=4).map(tuple),
    st.lists(st.builds(Turn, st.integers(0, 10**6), st.integers(0, 2**40)), max_size=3).map(tuple),
)


@given(source=SOURCES)
def test_schedule_source_round_trips_through_text(source: ScheduleSource) -> None:
    back = parse(str(source))
    assert (back.seed, back.edits, back.turns) == (source.seed, source.edits, source.turns)
    assert back.depth == (source.depth if source.seed is not None else 0)
    assert parse(str(source).replace("; ", "\n")) == back


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("", f"''.*tape/{VERSION};"),
        ("random 7", f"'random 7'.*tape/{VERSION};"),
        (f"tape/{VERSION + 1}; happy", rf"version {VERSION + 1}\b.*version {VERSION}\b"),
        ("tape/1", "''.*pctDEPTH SEED"),
        ("tape/1; sideways 7", "'sideways 7'.*pctDEPTH SEED"),
        ("tape/1; pct0 7", "'pct0 7'.*pctDEPTH SEED"),
        ("tape/1; happy; delay=3", "'delay=3'.*NAME#NTH=VALUE"),
        ("tape/1; happy; delay#0=3", "'delay#0=3'.*NAME#NTH=VALUE"),
    ],
)
def test_parse_rejects_invalid_schedule(text: str, complaint: str) -> None:
    with pytest.raises(BadInput, match=complaint) as raised:
        parse(text)
    assert raised.value.todo


def test_choose_rejects_zero_options() -> None:
    with pytest.raises(ValueError, match=r"'x'.* 0"):
        Tape().choose("x", 0)
