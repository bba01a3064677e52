"""Cases for the subtle behaviors in ``labels.py`` that no other case covers (see fake_raft/README.md)."""

from __future__ import annotations

from tests.support.conformance import language as do
from tests.support.conformance.catalogue.case import LASTING, Case, expect
from tests.support.conformance.interpreter import formation_steps

ALL = (1, 2, 3)

CASES = (
    Case(
        "timeouts-spread-over-a-second",
        "point 8",
        (
            *formation_steps(2),
            expect(do.ChangeTimer(1, 100), "change of election timer initiated."),
            expect(do.Until("timer", (1, 2), 100), "yes"),
            do.Run(0.5),
            do.Kill(1),
            # The timeout is 100 ms plus up to 1000 ms. If the random part scaled with the timer, the reply would always
            # be "yes".
            expect(do.Until("no leader", (2,), seconds=0.5), "yes", "no"),
            expect(do.Until("no leader", (2,), seconds=3), "yes"),
        ),
    ),
    Case(
        "what-a-server-once-had-counts",
        "point 20",
        (
            *formation_steps(3),
            do.Copy(3),
            expect(do.Write(1, "once"), "acknowledged"),
            expect(do.Until("serves", ALL, "once"), "yes"),
            expect(do.Until("committed", ALL), "yes"),
            do.Run(0.5),
            expect(do.Look(1, ("indexes",)), "indexes s1:2/5 s2:6/5 s3:6/5"),
            do.CutAt(1, 3, "once"),
            do.Restore(3),
            expect(do.Start(3), ""),
            expect(do.Until("member", (3,)), "yes"),
            do.Run(0.5),
            expect(do.Look(3, ("log",)), "log [2, 5]"),
            expect(do.Look(1, ("indexes", "role")), "indexes s1:2/5 s2:6/5 s3:5/5; role leader"),
            do.Heal(),
            expect(do.Until("serves", (3,), "once"), "yes"),
            expect(do.Until("formed", ALL), "yes"),
        ),
    ),
    Case(
        "no-answer-to-who-is-behind",
        "point 12",
        (
            *formation_steps(3),
            do.Kill(3),
            expect(do.Write(1, "x"), "acknowledged"),
            expect(do.Until("serves", (2,), "x"), "yes"),
            expect(do.Until("committed", (1, 2)), "yes"),
            do.Kill(1),
            expect(do.FailureTest(2, "delay-election"), "test engaged"),
            do.Start(3),
            expect(do.Until("leads", (2,), seconds=40), "yes"),
            expect(do.Until("serves", (2, 3), "x"), "yes"),
            expect(do.Look(2, ("members",)), "members s1 s2 s3"),
        ),
        end=LASTING,
    ),
    Case(
        "two-clusters-to-join",
        "point 26",
        (
            do.Create(1),
            do.Create(2),
            expect(do.Until("formed", (1,)), "yes"),
            expect(do.Until("formed", (2,)), "yes"),
            expect(do.Write(1, "one"), "acknowledged"),
            expect(do.Write(2, "two"), "acknowledged"),
            do.Join(3, (1, 2)),
            expect(do.Until("member", (3,)), "yes"),
            do.Run(1),
            expect(do.Read(3), "one", "two"),
            expect(do.Look(3, ("configuration",)), "configuration s1 s3", "configuration s2 s3"),
        ),
    ),
    Case(
        "leaves-while-joining-is-stuck",
        "point 17",
        (
            *formation_steps(2),
            do.Kill(2),
            expect(do.Until("no leader", (1,)), "yes"),
            do.Join(3, (1,)),
            expect(do.Until("joining", (3,)), "yes"),
            expect(do.Leave(3), "error: can't leave while join in progress"),
            expect(do.Kick(3, 3), "error: unknown server"),
        ),
    ),
    Case(
        "replies-keep-a-leader",
        "point 13",
        (
            *formation_steps(3),
            # The leader receives no replies. Any reply would have counted toward its quorum check.
            do.OneWay(2, 1),
            do.OneWay(3, 1),
            expect(do.Until("no leader", (1,)), "yes"),
            do.Heal(),
            expect(do.Until("formed", ALL, seconds=60), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "an-uninformed-server-votes",
        "point 5, point 7",
        (
            *formation_steps(4),
            do.Kill(4),
            expect(do.Kick(1, 4), "started removal"),
            expect(do.Until("formed", ALL), "yes"),
            do.Start(4),
            expect(do.Until("no leader", (4,)), "yes"),
            do.Partition(((1,), (2, 3, 4))),
            expect(do.Until("term", (2, 3), 2), "yes"),
            expect(do.Until("follows", (2, 3), seconds=40), "yes"),
            expect(do.Look(4, ("configuration", "leader")), "configuration s1 s2 s3 s4; leader unknown"),
            expect(do.Until("leads", (4,), seconds=3), "no"),
        ),
        end=LASTING,
    ),
    Case(
        "voters-do-not-ask-who-is-a-member",
        "point 7",
        (
            *formation_steps(3, 3000),
            expect(do.Compact(1), ""),
            do.CutAt(1, 2, "servers"),
            do.CutAt(1, 3, "servers"),
            do.Join(4, (1,)),
            # The join is confirmed while it is uncommitted, so only servers 1 and 4 know about it.
            expect(do.Until("member", (4,), seconds=3), "yes"),
            expect(do.Look(2, ("configuration",)), "configuration s1 s2 s3"),
            expect(do.FailureTest(2, "delay-election"), "test engaged"),
            expect(do.FailureTest(3, "delay-election"), "test engaged"),
            do.Kill(1),
            expect(do.Until("leads", (4,), seconds=40), "yes"),
            do.Heal(),
            expect(do.Until("follows", (2, 3, 4), seconds=40), "yes"),
            expect(do.Until("committed", (2, 3, 4)), "yes"),
            expect(do.Look(2, ("configuration",)), "configuration s1 s2 s3 s4"),
        ),
        end=LASTING,
    ),
    Case(
        "two-servers-stand-or-fall-together",
        "point 23",
        (
            *formation_steps(2),
            do.Kill(2),
            expect(do.Write(1, "x", 1), "no answer"),
            expect(do.Until("disconnected", (1,)), "yes"),
            expect(do.Read(1, 1), "no answer"),
            do.Start(2),
            expect(do.Until("formed", (1, 2), seconds=60), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "a-sleeper-loses-what-was-sent",
        "point 27; measured on 3.1, 3.5 and 4.0",
        (
            *formation_steps(3),
            do.Pause(3),
            # Let heartbeats queue up first. When the server replies to them, it finds the connection closed and stops
            # reading.
            do.Run(1.5),
            expect(do.Write(1, "lost"), "acknowledged"),
            expect(do.Until("serves", (2,), "lost"), "yes"),
            do.Kill(1),
            do.Kill(2),
            do.Run(0.2),
            do.Resume(3),
            do.Run(0.3),
            expect(do.Look(3, ("log", "leader")), "log [2, 5]; leader s1"),
        ),
    ),
    Case(
        "a-sleeper-reads-on",
        "point 27; measured on 3.1, 3.5 and 4.0",
        (
            *formation_steps(3),
            do.Pause(3),
            do.Run(1.2),
            expect(do.Write(1, "kept"), "acknowledged"),
            expect(do.Until("serves", (2,), "kept"), "yes"),
            do.Resume(3),
            expect(do.Until("serves", (3,), "kept"), "yes"),
            expect(do.Until("formed", (1, 2, 3)), "yes"),
            expect(do.Look(1, ("role", "term")), "role leader; term 1"),
        ),
    ),
)
