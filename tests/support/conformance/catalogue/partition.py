"""Conformance cases for full, one-way and partial network partitions (see fake_raft/README.md)."""

from tests.support.conformance import language
from tests.support.conformance.catalogue.case import LASTING, Case, expect, ignore_reply
from tests.support.conformance.interpreter import formation_steps

ALL = (1, 2, 3)

CASES = (
    Case(
        "P1",
        "P1, upstream 972",
        (
            *formation_steps(3),
            language.Partition(((3,), (1, 2))),
            expect(language.Until("disconnected", (3,)), "yes"),
            expect(language.Until("term", (3,), 3, seconds=6), p31="yes", p35="no", newest="no"),
            expect(language.Look(1, ("role", "term")), "role leader; term 1"),
            language.Heal(),
            expect(language.Until("member", (3,), seconds=60), "yes"),
            expect(language.Until("follows", ALL, seconds=60), "yes"),
            expect(language.Until("term", (1,), 2, seconds=4), p31="yes", p35=("yes", "no"), newest="no"),
            expect(language.Until("formed", ALL, seconds=60), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "P2-leader-unheard",
        "measured",
        (
            *formation_steps(3),
            language.OneWay(1, 3),
            expect(language.Until("no leader", (3,)), "yes"),
            language.Run(2),
            expect(language.Look(1, ("role", "term")), "role leader; term 1"),
            language.Heal(),
            expect(language.Until("follows", ALL, seconds=60), "yes"),
            expect(language.Until("formed", ALL, seconds=60), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "P3-bridge",
        "measured",
        (
            *formation_steps(3),
            language.Bridge((1,), (3,)),
            expect(language.Until("no leader", (3,)), "yes"),
            expect(language.Look(2, ("leader",)), "leader s1"),
            language.Heal(),
            expect(language.Until("formed", ALL, seconds=60), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "P4-halves",
        "point 9",
        (
            *formation_steps(5),
            language.Write(1, "before"),
            expect(language.Until("serves", (1, 2, 3, 4, 5), "before"), "yes"),
            language.Partition(((1, 2), (3, 4, 5))),
            expect(language.Write(1, "lost", 1), "no answer"),
            language.Call("new", "leader", (3, 4, 5)),
            expect(language.Write("new", "kept"), "acknowledged"),
            expect(language.Until("no leader", (1, 2)), "yes"),
            expect(language.Read(1, 1), "no answer"),  # Reads block while the log has an unapplied command.
            expect(language.Read(2, 1), "no answer"),
            language.Heal(),
            expect(language.Until("formed", (1, 2, 3, 4, 5), seconds=60), "yes"),
            expect(language.Read(1), "before kept"),
            expect(language.Read("new"), "before kept"),
            expect(language.CheckCluster((1, 2, 3, 4, 5)), "consistent"),
        ),
        end=LASTING,
    ),
    Case(
        "P5-removed-meanwhile",
        "point 5, point 27",
        (
            *formation_steps(3),
            language.Partition(((1,), (2, 3))),
            language.Call("new", "leader", (2, 3)),
            expect(language.Until("disconnected", (1,)), "yes"),
            expect(language.Kick("new", 1), "started removal"),
            expect(language.Until("formed", (2, 3)), "yes"),
            language.Heal(),
            ignore_reply(language.Wait()),
            ignore_reply(language.Leave(1)),
            expect(language.Until("gone", (1,)), "yes"),
            expect(language.Until("formed", (2, 3)), "yes"),
        ),
    ),
    Case(
        "P6-two-leaders",
        "measured",
        (
            *formation_steps(3, 2000),
            language.Partition(((1,), (2, 3))),
            language.Call("new", "leader", (2, 3), now=True),
            expect(language.Look(1, ("role", "term")), "role leader; term 2"),
            language.Heal(),
            expect(language.Until("formed", ALL, seconds=60), "yes"),
        ),
        end=LASTING,
    ),
)
