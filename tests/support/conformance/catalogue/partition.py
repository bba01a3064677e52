"""Conformance cases for full, one-way and partial network partitions (see fake_raft/README.md)."""

from __future__ import annotations

from tests.support.conformance import language as do
from tests.support.conformance.catalogue.case import LASTING, Case, expect, ignore_reply
from tests.support.conformance.interpreter import formation_steps

ALL = (1, 2, 3)

CASES = (
    Case(
        "P1",
        "P1, upstream 972",
        (
            *formation_steps(3),
            do.Partition(((3,), (1, 2))),
            expect(do.Until("disconnected", (3,)), "yes"),
            expect(do.Until("term", (3,), 3, seconds=6), p31="yes", p35="no", newest="no"),
            expect(do.Look(1, ("role", "term")), "role leader; term 1"),
            do.Heal(),
            expect(do.Until("member", (3,), seconds=60), "yes"),
            expect(do.Until("follows", ALL, seconds=60), "yes"),
            expect(do.Until("term", (1,), 2, seconds=4), p31="yes", p35=("yes", "no"), newest="no"),
            expect(do.Until("formed", ALL, seconds=60), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "P2-leader-unheard",
        "measured",
        (
            *formation_steps(3),
            do.OneWay(1, 3),
            expect(do.Until("no leader", (3,)), "yes"),
            do.Run(2),
            expect(do.Look(1, ("role", "term")), "role leader; term 1"),
            do.Heal(),
            expect(do.Until("follows", ALL, seconds=60), "yes"),
            expect(do.Until("formed", ALL, seconds=60), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "P3-bridge",
        "measured",
        (
            *formation_steps(3),
            do.Bridge((1,), (3,)),
            expect(do.Until("no leader", (3,)), "yes"),
            expect(do.Look(2, ("leader",)), "leader s1"),
            do.Heal(),
            expect(do.Until("formed", ALL, seconds=60), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "P4-halves",
        "point 9",
        (
            *formation_steps(5),
            do.Write(1, "before"),
            expect(do.Until("serves", (1, 2, 3, 4, 5), "before"), "yes"),
            do.Partition(((1, 2), (3, 4, 5))),
            expect(do.Write(1, "lost", 1), "no answer"),
            do.Call("new", "leader", (3, 4, 5)),
            expect(do.Write("new", "kept"), "acknowledged"),
            expect(do.Until("no leader", (1, 2)), "yes"),
            expect(do.Read(1, 1), "no answer"),  # Reads block while the log has an unapplied command.
            expect(do.Read(2, 1), "no answer"),
            do.Heal(),
            expect(do.Until("formed", (1, 2, 3, 4, 5), seconds=60), "yes"),
            expect(do.Read(1), "before kept"),
            expect(do.Read("new"), "before kept"),
            expect(do.CheckCluster((1, 2, 3, 4, 5)), "consistent"),
        ),
        end=LASTING,
    ),
    Case(
        "P5-removed-meanwhile",
        "point 5, point 27",
        (
            *formation_steps(3),
            do.Partition(((1,), (2, 3))),
            do.Call("new", "leader", (2, 3)),
            expect(do.Until("disconnected", (1,)), "yes"),
            expect(do.Kick("new", 1), "started removal"),
            expect(do.Until("formed", (2, 3)), "yes"),
            do.Heal(),
            ignore_reply(do.Wait()),
            ignore_reply(do.Leave(1)),
            expect(do.Until("gone", (1,)), "yes"),
            expect(do.Until("formed", (2, 3)), "yes"),
        ),
    ),
    Case(
        "P6-two-leaders",
        "measured",
        (
            *formation_steps(3, 2000),
            do.Partition(((1,), (2, 3))),
            do.Call("new", "leader", (2, 3), now=True),
            expect(do.Look(1, ("role", "term")), "role leader; term 2"),
            do.Heal(),
            expect(do.Until("formed", ALL, seconds=60), "yes"),
        ),
        end=LASTING,
    ),
)
